//go:build unix

package shim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

// writeTalosctl returns the path of a new talosctl with the given content.
func writeTalosctl(t testing.TB, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), programName)
	if err := os.WriteFile(path, []byte(content), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

func install(t testing.TB, original string, handle Handler) *Shim {
	t.Helper()
	s, err := Install(original, handle)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// replaceScriptWithLink gives the shim the form that it has on a file system that is mounted noexec.
func replaceScriptWithLink(t *testing.T, s *Shim) {
	t.Helper()
	self, err := os.Executable()
	if err := errors.Join(err, os.Remove(s.Path()), os.Symlink(self, s.Path())); err != nil {
		t.Fatal(err)
	}
}

func allow(context.Context, Invocation) (Plan, error) { return Plan{}, nil }

// shell runs a script whose PATH starts with the directories of the programs, and returns its output and exit status.
func shell(t testing.TB, script string, programs ...string) string {
	t.Helper()
	path := ""
	for _, program := range programs {
		path += filepath.Dir(program) + ":"
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "PATH="+path+"/usr/bin:/bin")
	output, err := cmd.CombinedOutput()
	return fmt.Sprint(string(output), err)
}

func TestShimIsInvisible(t *testing.T) {
	for name, tt := range map[string]struct{ talosctl, script string }{
		"arguments":         {`printf '[%s]' "$@"`, `talosctl '' 'a b' '*' "$(printf '\377\n.')" --help`},
		"standard streams":  {`cat; echo error >&2`, `echo input | talosctl 2>&1 >out | tr a-z A-Z; cat out`},
		"open files":        {`cat <&7`, `echo text >file; talosctl 7<file`},
		"exit code":         {`exit 42`, `talosctl`},
		"signal":            {`kill -TERM $$`, `exec talosctl`},
		"signal of Go":      {`kill -USR1 $$`, `exec talosctl`},
		"caught signal":     {`trap 'echo caught; exit 3' TERM; kill $1; while :; do sleep 0.1; done`, `exec talosctl $$`},
		"ignored signal":    {`kill -HUP $$; echo survived`, `trap '' HUP; talosctl`},
		"process ID":        {`test $$ = $1`, `exec talosctl $$`},
		"environment":       {`echo "$PATH $NAME"`, `NAME=value talosctl`},
		"empty environment": {`echo ran`, `env -i "$(command -v talosctl)"`},
		"resolved path":     {`echo "$@"`, `"$(readlink -f "$(command -v talosctl)")" -n node`},
		"only PATH":         {`echo ran`, `env -i PATH="$PATH" talosctl`},
		"other directory":   {`pwd`, `cd /; talosctl`},
		"parallel calls":    {`echo ran`, `talosctl & talosctl & talosctl & wait`},
	} {
		t.Run(name, func(t *testing.T) {
			var isReported, isSupervised atomic.Bool
			original := writeTalosctl(t, "#!/bin/sh\n"+tt.talosctl)
			s := install(t, original, func(context.Context, Invocation) (Plan, error) {
				isReported.Store(true)
				return Plan{IsSupervised: isSupervised.Load()}, nil
			})
			got, want := shell(t, tt.script, s.Path(), original), shell(t, tt.script, original)
			if got != want || !isReported.Load() {
				t.Errorf("result = %q, reported: %t; want %q and a report", got, isReported.Load(), want)
			}
			isSupervised.Store(name != "process ID")
			if got := shell(t, tt.script, s.Path(), original); got != want {
				t.Errorf("supervised result = %q; want %q", got, want)
			}
			if name == "resolved path" { // only the script supports this case
				return
			}
			replaceScriptWithLink(t, s)
			isReported.Store(false)
			if got := shell(t, tt.script, s.Path(), original); got != want || !isReported.Load() {
				t.Errorf("result with a link = %q, reported: %t; want %q and a report", got, isReported.Load(), want)
			}
		})
	}
}

func TestShimRunsTheHiddenTalosctl(t *testing.T) {
	original := writeTalosctl(t, "#!/bin/sh\necho original")
	other := writeTalosctl(t, "echo other") // without a #! line
	wrapper := writeTalosctl(t, "#!/bin/sh\n"+`PATH=$(echo "$PATH" | sed "s|${0%/*}:||") exec talosctl`)
	supervised := install(t, original, func(context.Context, Invocation) (Plan, error) { return Plan{IsSupervised: true}, nil }).Path()
	outer := install(t, original, allow).Path()
	inner := install(t, outer, allow).Path()
	for name, tt := range map[string]struct {
		path []string
		want string
	}{
		"PATH was changed":        {[]string{outer, other, original}, "other"},
		"supervised script":       {[]string{supervised, other, original}, "other"},
		"PATH repeats the shim":   {[]string{outer, outer, original}, "original"},
		"wrapper searches PATH":   {[]string{outer, wrapper, original}, "original"},
		"roll inside of a roll":   {[]string{inner, outer, original}, "original"},
		"PATH lacks the original": {[]string{outer}, "original"},
	} {
		if got := shell(t, "talosctl", tt.path...); got != tt.want+"\n<nil>" {
			t.Errorf("%s: result = %q; want %q", name, got, tt.want)
		}
	}
}

func TestRefusedCallDoesNotRun(t *testing.T) {
	original := writeTalosctl(t, "#!/bin/sh\necho ran")
	s := install(t, original, func(_ context.Context, call Invocation) (Plan, error) {
		if !slices.Equal(call.Args, []string{"-n", "a b", "reboot"}) || call.Directory != "/" || call.Env["TALOSCONFIG"] != "file" {
			t.Errorf("call = %+v; want its arguments, directory and talosconfig", call)
		}
		return Plan{}, errors.New("unsafe")
	})
	got := shell(t, "cd /; TALOSCONFIG=file talosctl -n 'a b' reboot", s.Path(), original)
	if want := "error: vipctl refused this talosctl call: unsafe\nexit status 1"; got != want {
		t.Errorf("result = %q; want %q", got, want)
	}
}

func TestCallRunsWithoutTheRoll(t *testing.T) {
	original := writeTalosctl(t, "#!/bin/sh\necho ran")
	s := install(t, original, func(context.Context, Invocation) (Plan, error) { return Plan{}, errors.New("unsafe") })
	s.cancel()
	_ = s.listener.Close()
	if got := shell(t, "talosctl reboot", s.Path(), original); got != "ran\n<nil>" {
		t.Errorf("result = %q; want the call to run", got)
	}
}

func TestHandlerLearnsThatTheCallerHasExited(t *testing.T) {
	received, canceled := make(chan struct{}), make(chan struct{})
	s := install(t, "/bin/false", func(ctx context.Context, _ Invocation) (Plan, error) {
		close(received)
		<-ctx.Done()
		close(canceled)
		return Plan{}, ctx.Err()
	})
	cmd := exec.CommandContext(t.Context(), s.Path())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	<-received
	_, _ = cmd.Process.Kill(), cmd.Wait()
	<-canceled
}

func TestHandlerLearnsWhetherTheCallHasFinished(t *testing.T) {
	const waitForSignal = `while :; do sleep 0.1; done`
	supervised, split := Plan{IsSupervised: true}, Plan{Replacements: [][]string{{"part"}, {"part"}}}
	for name, tt := range map[string]struct {
		plan     Plan
		talosctl string // $SHIM is the process that the script has started
		want     bool
	}{
		"success":                  {supervised, `true`, true},
		"failure":                  {supervised, `exit 1`, true},
		"closed output":            {supervised, `kill -PIPE $$`, true},
		"success despite a signal": {supervised, `trap 'exit 0' TERM; kill $SHIM;` + waitForSignal, true},
		"caught signal":            {supervised, `trap 'exit 1' TERM; kill $SHIM;` + waitForSignal, false},
		"killed talosctl":          {supervised, `kill -KILL $$`, false},
		"killed shim":              {supervised, `kill -KILL $SHIM`, false},
		"killed without a parent":  {Plan{}, `kill -KILL $$`, true},
		"split call":               {split, `true`, true},
		"failed part":              {split, `exit 1`, true},
		"killed part":              {split, `kill -KILL $$`, false},
		"killed split call":        {split, `kill -KILL $SHIM`, false},
	} {
		t.Run(name, func(t *testing.T) {
			original, received := writeTalosctl(t, "#!/bin/sh\n"+tt.talosctl), make(chan context.Context, 1)
			s := install(t, original, func(ctx context.Context, call Invocation) (Plan, error) {
				if len(call.Args) > 0 { // a part
					return supervised, nil
				}
				received <- ctx
				return tt.plan, nil
			})
			output := shell(t, "SHIM=$$ exec talosctl", s.Path(), original)
			ctx := <-received
			<-ctx.Done()
			if got := errors.Is(context.Cause(ctx), ErrFinished); got != tt.want {
				t.Errorf("finished = %t with the output %q; want %t", got, output, tt.want)
			}
		})
	}
}

func TestInstallAvoidsUnusableTemporaryDirectories(t *testing.T) {
	original, base := writeTalosctl(t, "#!/bin/sh\necho ran"), t.TempDir()
	for _, name := range []string{strings.Repeat("long", 30), "a:b", "it's"} {
		parent := filepath.Join(base, name)
		if err := os.Mkdir(parent, 0o700); err != nil {
			t.Fatal(err)
		}
		t.Setenv("TMPDIR", parent)
		s := install(t, original, func(context.Context, Invocation) (Plan, error) { return Plan{}, errors.New("unsafe") })
		if got := shell(t, "talosctl", s.Path(), original); !strings.Contains(got, "unsafe") {
			t.Errorf("TMPDIR=%s: result = %q; want a refusal", name, got)
		}
		if info, err := os.Stat(s.directory); err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("the directory is not private: %v, %v", info, err)
		}
		s.Close()
		left, _ := os.ReadDir(parent)
		if _, err := os.Stat(s.directory); err == nil || len(left) > 0 {
			t.Errorf("TMPDIR=%s: a directory still exists after Close", name)
		}
	}
}

func TestShimRunsTheReplacements(t *testing.T) {
	original := writeTalosctl(t, `#!/bin/sh
echo "$1 $(cat "${2#@}" "$3")"; test "$1" != fails`)
	s := install(t, original, func(_ context.Context, call Invocation) (plan Plan, _ error) {
		for name := range strings.SplitSeq(call.Args[0], ",") {
			plan.Replacements = append(plan.Replacements, append([]string{strings.TrimPrefix(name, "old-")}, call.Args[1:]...))
		}
		return plan, nil
	})
	for script, want := range map[string]string{
		`talosctl old-a /dev/null /dev/null`:                                       "a \n<nil>",
		`printf 1 | { exec 7<&0; printf 2 | talosctl a,b @/dev/stdin /dev/fd/7; }`: "a 21\nb 21\n<nil>",
		`printf 1 | talosctl a,fails,c - /dev/null`:                                "a 1\nfails 1\nexit status 1",
	} {
		if got := shell(t, script, s.Path(), original); got != want {
			t.Errorf("%s: output = %q; want %q", script, got, want)
		}
	}
}

func TestHeldCallDoesNotRunWithoutAVerdict(t *testing.T) {
	original := writeTalosctl(t, "#!/bin/sh\necho rebooted")
	s := install(t, original, func(context.Context, Invocation) (Plan, error) {
		runtime.Goexit() // closes the connection, as SIGKILL does
		return Plan{}, nil
	})
	if got := shell(t, "talosctl reboot", s.Path(), original); !strings.Contains(got, "refused") || strings.Contains(got, "rebooted") {
		t.Errorf("result = %q; want a refusal", got)
	}
}
