package power

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// TestMain lets this program act as nc -U SOCKET, for the tests that log in by SSH.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) != "nc" {
		os.Exit(testenv.Run(m.Run))
	}
	conn, err := net.Dial("unix", os.Args[2])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	go func() { _, _ = io.Copy(conn, os.Stdin); os.Exit(0) }()
	_, _ = io.Copy(os.Stdout, conn)
}

// fakeSSH replaces ssh in $PATH. It records its arguments and runs the command on this machine.
const fakeSSH = `#!/bin/sh
dir=$(dirname "$0")
echo "$@" >"$dir/arguments"
while [ "$1" != -- ]; do shift; done
[ "$2" = unknown ] && { echo "Warning: ..." >&2; echo "Host key verification failed." >&2; exit 255; }
shift 2
exec sh -c "$*"
`

func TestLibvirtOverSSH(t *testing.T) {
	s := (&libvirtServer{on: true}).start(t)
	_, socket, _ := strings.Cut(s.URL, "?socket=")
	dir := t.TempDir()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(self, filepath.Join(dir, "nc")); err != nil {
		t.Fatal(err)
	}
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	write("ssh", fakeSSH)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))

	s.URL, s.Username = "qemu+ssh://kvm.example:2222/system?keyfile=/k&socket="+socket, "vipctl"
	checkPowerCycle(t, open(t, s), libvirtMachine)
	got, err := os.ReadFile(filepath.Join(dir, "arguments"))
	if want := "-T -e none -o BatchMode=yes -p 2222 -l vipctl -i /k -- kvm.example sh -c "; err != nil || !strings.HasPrefix(string(got), want) {
		t.Errorf("ssh arguments = %q, %v; want the prefix %q", got, err, want)
	}

	write("virt-ssh-helper", `[ "$1" = qemu:///system ] && exec nc -U `+socket)
	s.URL, s.Username = "qemu+ssh://alias/system", ""
	checkPowerCycle(t, open(t, s), libvirtMachine)

	s.URL = "qemu+ssh://unknown/system"
	checkSetFails(t, open(t, s), false, false, "ssh: Host key verification failed.", "ssh unknown")
}

func TestLibvirtSocket(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"libvirt-sock", "virtqemud-sock", "libvirt-sock"} {
		if got, want := libvirtSocket(dir, "qemu"), filepath.Join(dir, name); got != want {
			t.Errorf("the socket is %s; want %s", got, want)
		}
		_ = os.WriteFile(filepath.Join(dir, map[string]string{"libvirt-sock": "virtqemud-sock", "virtqemud-sock": "libvirt-sock"}[name]), nil, 0o600)
	}
}
