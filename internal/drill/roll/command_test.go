package roll

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/adrg/xdg"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == killedRoll {
		rollAndDie(os.Args[2:])
	}
	os.Exit(testenv.Run(m.Run))
}

// newCommandRoll returns a roll that runs script, with its own run directory, on a cluster that consists of cp-1.
func newCommandRoll(t *testing.T, script string) (o *Roll, run *runs.Run, snapshot *cluster.Snapshot) {
	t.Helper()
	run, err := runs.Begin()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = run.Close() })
	cp1 := cluster.Node{Name: "cp-1", Cluster: cluster.Got(snap.UniqueClusterID(t))}
	snapshot = &cluster.Snapshot{Nodes: []cluster.Node{cp1}}
	o = &Roll{Cluster: runstate.ClusterID(snapshot), Command: []string{"sh", "-c", script}}
	o.SetAttempt(cp1.Name, &runstate.Attempt{Node: &cp1, HasSucceeded: true})
	return o, run, snapshot
}

// The command's talosconfig targets only its node and is deleted when the command exits.
func TestRollCommand(t *testing.T) {
	defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
	xdg.StateHome = t.TempDir()
	o, run, snapshot := newCommandRoll(t, `grep -c cp-1 "$TALOSCONFIG"; cat; echo bye {} $VIPCTL_ROLL; exit 4`)
	cfg, err := talos.Load(talos.Options{Talosconfig: talostest.New(t).WriteTalosconfig(time.Hour, "10.5.0.2", "10.5.0.3")})
	if err != nil {
		t.Fatal(err)
	}
	lock, err := clusterlock.AcquireHostLock(snapshot, netip.Addr{})
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Release()
	command := Command{Args: o.Command, RunDirectory: run.Path, Talosconfig: cfg, Lock: lock}
	exited, err := command.Start(t.Context(), snapshot.Nodes[0])
	if err != nil {
		t.Fatal(err)
	}
	if err := <-exited; err == nil || err.Error() != "the command failed: exit status 4: bye cp-1 1" {
		t.Errorf("command error = %v; want its exit code and last output line", err)
	}
	if output, _ := os.ReadFile(runstate.CommandLogPath(run.Path, "cp-1")); string(output) != "1\nbye cp-1 1\n" {
		t.Errorf("command output = %q; want a talosconfig that names the node, and empty stdin", output)
	}
	if _, err := os.Stat(filepath.Join(run.Path, "talosconfig")); err == nil {
		t.Error("the talosconfig still exists after the command exited")
	}
}

func TestCommandUsesSelectedDirectoryAndContext(t *testing.T) {
	cfg, err := talos.Load(talos.Options{Talosconfig: talostest.New(t).WriteTalosconfig(time.Hour, "10.5.0.2")})
	if err != nil {
		t.Fatal(err)
	}
	lock, err := hostlock.Acquire("test", snap.UniqueClusterID(t))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Release()
	t.Chdir(t.TempDir())
	if err := os.WriteFile("config", []byte(`{current-context: staging, contexts: [{name: "admin@prod: 1"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"admin@prod: 1", "staging"} {
		command := Command{
			Args: []string{"sh", "-c", `cp "$KUBECONFIG" {}`}, Directory: t.TempDir(), RunDirectory: t.TempDir(),
			Talosconfig: cfg, Lock: lock, Kubeconfig: "config", KubeContext: name,
		}
		exited, err := command.Start(t.Context(), cluster.Node{Name: "cp-1"})
		if err != nil {
			t.Fatal(err)
		}
		if err := <-exited; err != nil {
			t.Fatalf("$KUBECONFIG is not a single file: %v", err)
		}
		seen, err := clientcmd.LoadFromFile(filepath.Join(command.Directory, "cp-1"))
		if err != nil || seen.CurrentContext != name || seen.Contexts["admin@prod: 1"] == nil {
			t.Errorf("the command's kubeconfig is %+v, %v; want the context %q", seen, err, name)
		}
		if _, err := os.Stat(runstate.CommandKubeconfigPath(command.RunDirectory)); err == nil {
			t.Error("the copy of the kubeconfig still exists after the command exited")
		}
	}
}

func TestQuoteError(t *testing.T) {
	const decoding = "error decoding document: unknown keys found during decoding:\n"
	for output, want := range map[string]string{
		"":                    "no output",
		"draining\nno room\n": "no room",
		decoding + "machine:\n  registrys:\n    password: hunter2\n":        "unknown keys found",
		decoding + "pasword: hunter2\n":                                     "unknown keys found",
		"1 error occurred:\n\t* 10.5.0.2: connection refused\n\n":           "connection refused",
		"login failed, password: hunter2\n":                                 "login failed",
		"unknown flag: --imag\n\nUsage:\n  talosctl upgrade\n\nFlags:\n -h": "unknown flag: --imag",
	} {
		if got := quoteError(output); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("quoteError(%q) = %q; want %q and no password", output, got, want)
		}
	}
}

// The outputs are those of talosctl 1.12.6.
func TestQuoteErrorNamesUnknownKeys(t *testing.T) {
	const (
		reason   = "unknown keys found during decoding:"
		v1alpha1 = "error decoding document /v1alpha1/ (line 1): " + reason + "\n"
		auth     = v1alpha1 + "machine:\n    registries:\n        config:\n            ghcr.io:\n                auth:\n                    "
	)
	document := func(kind string) string {
		return "error decoding document v1alpha1/" + kind + "/eth0 (line 1): " + reason + "\n"
	}
	for name, tt := range map[string]struct{ output, want string }{
		"mapping": {v1alpha1 + "machine:\n    kubelet:\n        extraArg:\n            hunter2: x\n\n", "machine.kubelet.extraArg"},
		"list": {
			v1alpha1 + "machine:\n    network:\n        interfaces:\n            - dhcpp: true\n              vip:\n                ipp: 1.2.3.4\n\n",
			"machine.network.interfaces.dhcpp, machine.network.interfaces.vip.ipp",
		},
		"block scalar":      {v1alpha1 + "cluster:\n    tokn: |\n        a: b\n\n        hunter2: x\ndebugg: true\n\n", "cluster.tokn, debugg"},
		"missing space":     {auth + "password:hunter2:\n\n", "machine.registries.config.*.auth.*"},
		"missing colon":     {auth + "password hunter2: x\n\n", "machine.registries.config.*.auth.*"},
		"value with comma":  {auth + "hunter2:\n\n", "machine.registries.config.*.auth.*"},
		"random key":        {auth + "aGk3Zx9QpL2mVb7T: x\n\n", "machine.registries.config.*.auth.*"},
		"other document":    {document("Layer2VIPConfig") + "foo: [a, b]\nlnk:\n    hunter2: x\n\n", "foo, lnk"},
		"repeated key":      {document("LinkConfig") + "addresses:\n    - ip: a\n    - ip: b\n\n", "addresses.ip"},
		"newer document":    {document("FutureConfig") + "spec:\n    pasword: hunter2\n\n", "spec.pasword"},
		"many keys":         {v1alpha1 + "a: 1\nb: 1\nc: 1\nd: 1\ne: 1\nf: 1\ng: 1\n\n", "a, b, c, d, e and 2 more"},
		"output of a task":  {"task: [patch] talosctl\n" + v1alpha1 + "debugg: true\n\ntask: Failed to run task\n", "debugg"},
		"output is no YAML": {v1alpha1 + "a: [hunter2\n", ""},
	} {
		if _, got, _ := strings.Cut(quoteError(tt.output), reason); strings.TrimSpace(got) != tt.want {
			t.Errorf("%s: keys = %q; want %q", name, got, tt.want)
		}
	}
}

// killedRoll is the argument that makes the test binary start the command of a roll and then send itself SIGKILL.
const killedRoll = "killed-roll"

func rollAndDie(args []string) {
	talosconfig, record, dir := args[0], args[1], args[2]
	o := &Roll{}
	cfg, err := talos.Load(talos.Options{Talosconfig: talosconfig})
	if err := errors.Join(err, json.Unmarshal([]byte(record), &o.Progress)); err != nil {
		panic(err)
	}
	lock, err := clusterlock.AcquireHostLock(&cluster.Snapshot{Nodes: []cluster.Node{*o.Attempt().Node}}, netip.Addr{})
	if err != nil {
		panic(err)
	}
	command := Command{Args: o.Command, RunDirectory: dir, Talosconfig: cfg, Lock: lock}
	if _, err := command.Start(context.Background(), *o.Attempt().Node); err != nil {
		panic(err)
	}
	self, _ := os.FindProcess(os.Getpid())
	_ = self.Kill()
	select {}
}

// A command keeps running if vipctl is killed. Until the command exits, no user of this host can disrupt
// another node, regardless of the state directory and of which files the command has closed.
func TestRollCommandHoldsLockAfterVipctlIsKilled(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("on Windows, a lock is released when its process exits")
	}
	defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
	config := talostest.New(t).WriteTalosconfig(time.Hour, "10.5.0.2", "10.5.0.3")
	for name, closing := range map[string]string{"nothing": "", "its output": "exec >/dev/null 2>&1", "descriptor 3, as ssh does,": "exec 3>&-"} {
		own := t.TempDir()
		xdg.StateHome = own
		exitFile := filepath.Join(own, "go on")
		o, run, snapshot := newCommandRoll(t, closing+"\nwhile ! test -e '"+exitFile+"'; do sleep 0.05; done # {}")
		record, err := json.Marshal(o.Progress)
		if err := errors.Join(err, run.KeepRoll(o.Progress)); err != nil {
			t.Fatal(err)
		}
		killed := exec.CommandContext(t.Context(), os.Args[0], killedRoll, config, string(record), run.Path)
		if out, err := killed.CombinedOutput(); killed.ProcessState.Exited() {
			t.Fatalf("%v, %s", err, out)
		}
		for _, xdg.StateHome = range []string{own, t.TempDir()} {
			if lock, err := clusterlock.AcquireHostLock(snapshot, netip.Addr{}); err == nil {
				lock.Release()
				t.Errorf("the command closed %s and is still running, but the host lock was released", name)
			} else if cli.CodeOf(err) != cli.ExitRefused {
				t.Errorf("AcquireHostLock = %v; want a refusal", err)
			}
		}
		xdg.StateHome = own
		if err := os.WriteFile(exitFile, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		await(t, func() error {
			lock, err := clusterlock.AcquireHostLock(snapshot, netip.Addr{})
			if err != nil {
				return err
			}
			if lock.Release(); !strings.Contains(lock.DeadHolder, fmt.Sprintf("(PID %d,", killed.ProcessState.Pid())) {
				t.Errorf("DeadHolder = %q; want the killed roll, which identifies its Lease", lock.DeadHolder)
			}
			return nil
		})
		if _, err := os.Stat(filepath.Join(run.Path, "talosconfig")); err == nil {
			t.Error("the talosconfig of the exited command still exists after the lock was reacquired")
		}
	}
}

// await waits until ok returns nil.
func await(t *testing.T, ok func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for err := ok(); err != nil; err = ok() {
		select {
		case <-ctx.Done():
			t.Fatal(errors.Join(ctx.Err(), err))
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func TestCommandThatCannotStartIsRejected(t *testing.T) {
	cfg, err := talos.Load(talos.Options{Talosconfig: talostest.New(t).WriteTalosconfig(time.Hour, "192.0.2.1")})
	if err != nil {
		t.Fatal(err)
	}
	lock, err := hostlock.Acquire("test", snap.UniqueClusterID(t))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Release()
	for name, tt := range map[string]struct{ program, unwritable string }{
		"program is missing":        {program: "./missing"},
		"log is unwritable":         {program: "true", unwritable: runstate.CommandLogPath("", "cp-1")},
		"talosconfig is unwritable": {program: "true", unwritable: runstate.CommandTalosconfigPath("")},
	} {
		dir := t.TempDir()
		if err := os.MkdirAll(filepath.Join(dir, tt.unwritable, "obstacle"), 0o700); err != nil {
			t.Fatal(err)
		}
		command := Command{Args: []string{tt.program}, RunDirectory: dir, Talosconfig: cfg, Lock: lock, Kubeconfig: "config"}
		if _, err := command.Start(t.Context(), cluster.Node{Name: "cp-1"}); !errors.As(err, new(*chaos.RejectedError)) {
			t.Errorf("%s: Start = %v; want a RejectedError", name, err)
		}
		if _, err := os.ReadFile(runstate.CommandTalosconfigPath(dir)); err == nil {
			t.Errorf("%s: the talosconfig still exists", name)
		}
	}
}

func TestSuspendedCommandMakesNoProgress(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("reads the process state from /proc")
	}
	cfg, err := talos.Load(talos.Options{Talosconfig: talostest.New(t).WriteTalosconfig(time.Hour, "10.5.0.2")})
	if err != nil {
		t.Fatal(err)
	}
	lock, err := hostlock.Acquire("test", snap.UniqueClusterID(t))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Release()
	dir := t.TempDir()
	command := Command{Args: []string{"sh", "-c", "until test -e go; do :; done"}, Directory: dir, RunDirectory: dir, Talosconfig: cfg, Lock: lock}
	exited, err := command.Start(t.Context(), cluster.Node{Name: "cp-1"})
	if err != nil {
		t.Fatal(err)
	}
	command.Suspend(true)
	for status := []byte{}; !strings.Contains(string(status), "stopped"); time.Sleep(time.Millisecond) {
		status, _ = os.ReadFile(fmt.Sprintf("/proc/%d/status", command.started.Process.Pid))
	}
	if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	command.Suspend(false)
	if err := <-exited; err != nil {
		t.Errorf("the resumed command failed: %v", err)
	}
}
