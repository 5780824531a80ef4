package power

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/deadline"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// script is a fake power controller that stores its state in a file and records its input.
const script = `#!/bin/sh
dir=$(dirname "$0")
input=$(cat)
case $1 in
on | off)
	env >"$dir/environment"
	echo "$input" >"$dir/input"
	echo "$@" >"$dir/arguments"
	echo "$1" >"$dir/state" ;;
status) echo "The power is: $(cat "$dir/state" | tr a-z A-Z)" ;;
broken) echo "first"; echo "the outlet is locked: $input" >&2; echo "the outlet is locked" >&2; exit 3 ;;
silent) ;;
complain) echo "Error, status 401."; exit 1 ;;
hang) touch "$dir/hanging"; exec sleep 60 ;;
esac
`

// newScriptSettings returns settings for the script, and its directory.
func newScriptSettings(t *testing.T) (s Settings, dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range map[string]string{"pdu": script, "state": "on"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	s = Settings{
		Driver:        "exec",
		OnCommand:     []string{"./pdu", "on", "outlet 4; $(x)"},
		OffCommand:    []string{"./pdu", "off"},
		StatusCommand: []string{"./pdu", "status"},
	}
	s.From(dir)
	return s, dir
}

func TestExecPowerCycle(t *testing.T) {
	t.Setenv("BMC_PASSWORD", password)
	s, dir := newScriptSettings(t)
	checkPowerCycle(t, open(t, s), cluster.Machine{})
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(text))
	}
	if got := read("input"); got != password {
		t.Errorf("stdin = %q; want the password", got)
	}
	if got, want := read("arguments"), "on outlet 4; $(x)"; got != want {
		t.Errorf("arguments = %q; want %q", got, want)
	}
	if got := read("environment"); strings.Contains(got, password) || !strings.Contains(got, "PATH=") {
		t.Errorf("environment = %q; want $PATH, and no password", got)
	}
}

func TestExecErrors(t *testing.T) {
	s, _ := newScriptSettings(t)
	program := s.OffCommand[0]
	for _, tt := range []struct {
		name        string
		off, status []string
		unsure      bool
		want        string
	}{
		{
			name:   "offCommand fails",
			off:    []string{program, "broken"},
			unsure: true,
			want:   "exit status 3: the outlet is locked",
		},
		{
			name:   "offCommand fails with a message on stdout",
			off:    []string{program, "complain"},
			unsure: true,
			want:   "exit status 1: Error, status 401.",
		},
		{name: "offCommand does not exist", off: []string{"/nowhere/pdu"}, want: "no such file"},
		{name: "statusCommand fails", status: []string{program, "broken"}, want: "exit status 3"},
		{name: "statusCommand prints nothing", status: []string{program, "silent"}, want: "statusCommand"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := s
			if tt.off != nil {
				s.OffCommand = tt.off
			}
			if tt.status != nil {
				s.StatusCommand = tt.status
			}
			checkSetFails(t, open(t, s), false, tt.unsure, tt.want, "")
		})
	}
}

func TestExecTimesOut(t *testing.T) {
	s, dir := newScriptSettings(t)
	s.OffCommand = []string{s.OffCommand[0], "hang"}
	err := open(t, s).Set(deadline.WhenFileExists(t, filepath.Join(dir, "hanging")), false)
	if failure, ok := errors.AsType[*Error](err); !ok || !failure.Unsure || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Set(false) = %#v; want a timeout of a request that may have taken effect", err)
	}
}

func TestTakesFailureForOff(t *testing.T) {
	s, dir := newScriptSettings(t)
	for line, want := range map[string]bool{
		"cat state":                                            false,
		"[ on = on ] && echo on || echo off":                   false, // calls no other program
		"grep -q on state && echo on || echo off":              true,
		"if grep -q on state; then echo on; else echo off; fi": true,
	} {
		s.StatusCommand = []string{"sh", "-c", "cd " + dir + " && " + line}
		sw := open(t, s)
		if got, err := sw.Read(t.Context()); err != nil || !got.On {
			t.Fatalf("%s: Read() = %+v, %v", line, got, err)
		}
		if got := TakesFailureForOff(t.Context(), sw); got != want {
			t.Errorf("%s: %t; want %t", line, got, want)
		}
	}
}
