//go:build linux

package e2etest

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/pkg/commands/labcmd"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/labtest"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/report"
)

// Lab is a lab that runs until its test ends.
type Lab struct {
	*lab.Lab
	T *testing.T
	// Resolution is the resolution that drills must report. The default is that of the default flags.
	Resolution time.Duration
}

var labCount atomic.Int32

// UniqueLabName returns a lab name that no other running test uses.
func UniqueLabName() string {
	return fmt.Sprintf("test-%d-%d", os.Getpid(), labCount.Add(1))
}

// NewLab starts a lab with the flags of "vipctl lab run". The lab's command reads a pipe from this process,
// so the lab stops however this process exits.
func NewLab(t *testing.T, flags ...string) *Lab {
	t.Helper()
	labtest.RequireLab(t)
	l := &Lab{T: t, Lab: &lab.Lab{Name: UniqueLabName()}}
	// If a flag is given twice, the last one counts.
	run := Command(t, slices.Concat([]string{"lab", "run", "--name", l.Name, "--boot-time", "500ms"}, flags, []string{"--", "sh", "-c", "echo up; cat"})...)
	var stderr bytes.Buffer
	run.Stderr = &stderr
	run.Cancel = func() error { return nil } // other cleanups still need the lab
	in, inErr := run.StdinPipe()
	out, outErr := run.StdoutPipe()
	if err := errors.Join(inErr, outErr, run.Start()); err != nil {
		t.Fatal(err)
	}
	output, _ := bufio.NewReader(out).ReadString('\n')
	t.Cleanup(func() {
		_ = in.Close()
		if _ = run.Wait(); !run.ProcessState.Success() {
			t.Errorf("lab run: %s\n%s", run.ProcessState, &stderr)
		}
	})
	if output != "up\n" {
		t.Fatal("the lab failed to start")
	}
	return l
}

// ForSubtest returns a handle to the lab that reports failures to t.
func (l *Lab) ForSubtest(t *testing.T) *Lab { return &Lab{T: t, Lab: l.Lab} }

// Run runs a command on the lab's workstation, like "vipctl lab exec" but without the extra process.
func (l *Lab) Run(args ...string) Result {
	l.T.Helper()
	null, nullErr := os.Open(os.DevNull)
	out, outErr := os.CreateTemp(l.T.TempDir(), "")
	stderr, stderrErr := os.CreateTemp(l.T.TempDir(), "")
	if err := errors.Join(nullErr, outErr, stderrErr); err != nil {
		l.T.Fatal(err)
	}
	read := func(f *os.File) string {
		text, err := os.ReadFile(f.Name())
		if err := errors.Join(err, f.Close()); err != nil {
			l.T.Fatal(err)
		}
		return string(text)
	}
	defer func() { _ = null.Close() }()
	code, err := l.Exec(l.T.Context(), lab.Command{Args: args, Env: CleanEnv(l.T), Dir: "/", Stdin: null, Stdout: out, Stderr: stderr})
	if err != nil {
		l.T.Fatalf("%q: %v", args, err)
	}
	return Result{Args: args, Stdout: read(out), Stderr: read(stderr), Code: code}
}

// RunVipctl runs "vipctl args..." on the workstation.
func (l *Lab) RunVipctl(args ...string) Result {
	l.T.Helper()
	return l.Run(append([]string{"vipctl"}, args...)...)
}

// Shell runs a shell command on the workstation.
func (l *Lab) Shell(line string) Result {
	l.T.Helper()
	return l.Run("sh", "-c", line)
}

// Fault runs "vipctl lab fault inject" or "vipctl lab fault undo", in this process.
func (l *Lab) Fault(verb string, args ...string) {
	l.T.Helper()
	cmd := labcmd.New(&cli.Streams{Out: io.Discard, Err: io.Discard})
	cmd.SetArgs(append([]string{"fault", verb, "--name", l.Name}, args...))
	if err := cmd.ExecuteContext(l.T.Context()); err != nil {
		l.T.Fatalf("%s %q: %v", verb, args, err)
	}
}

// EventLog returns the lab's event log in chronological order.
func (l *Lab) EventLog() (all []truth.Event) {
	l.T.Helper()
	if err := l.Events(l.T.Context(), false, func(e truth.Event) error { all = append(all, e); return nil }); err != nil {
		l.T.Fatal(err)
	}
	return all
}

// Ownership holds the fields of report.Ownership that scripts read.
type Ownership struct {
	VIPs []struct {
		VIP, Verdict, Owner, Reason string
		Owners                      []string
		Witnesses                   []Witness
		Election                    *struct {
			Candidates []struct{ Node, Hostname, Role string }
			Predicted  *struct {
				OwnerIsEtcdLeader bool
				Now               struct{ LowerSeconds, UpperSeconds float64 }
			}
		}
	}
	Nodes []struct{ Node, Address string }
}

// Witness is the observation of one source of VIP ownership.
type Witness struct{ Witness, From, Owner, Error string }

// Owner runs "vipctl owner -o json args...".
func (l *Lab) Owner(args ...string) (Result, Ownership) {
	l.T.Helper()
	r := l.RunVipctl(append([]string{"owner", "-o", "json"}, args...)...)
	r.AssertSchema(l.T, "ownership")
	var doc Ownership
	r.Decode(l.T, &doc)
	if len(doc.VIPs) != 1 {
		l.T.Fatalf("%d VIPs; want one\n%s", len(doc.VIPs), r)
	}
	return r, doc
}

// Eventually repeats check until it succeeds, and returns its last value. It fails the test after a minute.
func Eventually[T any](t *testing.T, want string, check func() (T, bool)) T {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		seen, ok := check()
		if ok {
			return seen
		}
		if time.Now().After(end) {
			t.Fatalf("after a minute: want %s\n%v", want, seen)
		}
	}
}

// WaitForExitCode repeats "vipctl args..." until it exits with code, because an election may be in progress.
func (l *Lab) WaitForExitCode(code int, args ...string) Result {
	l.T.Helper()
	return Eventually(l.T, fmt.Sprintf("exit code %d", code), func() (Result, bool) {
		r := l.RunVipctl(args...)
		return r, r.Code == code
	})
}

// WaitForRecovery waits until every node is reachable and owner owns the VIP.
func (l *Lab) WaitForRecovery(owner string) {
	l.T.Helper()
	Eventually(l.T, "every node to be reachable, and "+owner+" to own the VIP", func() (Result, bool) {
		r, doc := l.Owner("--timeout", "2s")
		unreachable := slices.ContainsFunc(doc.VIPs[0].Witnesses, func(w Witness) bool { return w.Error != "" })
		return r, !unreachable && doc.VIPs[0].Owner == owner
	})
}

// WaitForNewOwner waits until a node other than old owns the VIP, and returns its name.
func (l *Lab) WaitForNewOwner(old string) string {
	l.T.Helper()
	return Eventually(l.T, "another owner than "+old, func() (string, bool) {
		_, doc := l.Owner("--timeout", "2s")
		now := doc.VIPs[0].Owner
		return now, now != "" && now != old
	})
}

// Roles returns the VIP owner, the etcd leader, and a node that is neither and can fail without causing an
// election.
func (l *Lab) Roles() (owner, leader, bystander string) {
	l.T.Helper()
	l.WaitForExitCode(0, "owner")
	_, doc := l.Owner()
	var etcd struct{ Leader string }
	l.RunVipctl("etcd", "-o", "json").Decode(l.T, &etcd)
	for _, n := range doc.Nodes {
		if n.Node != doc.VIPs[0].Owner && n.Node != etcd.Leader {
			return doc.VIPs[0].Owner, etcd.Leader, n.Node
		}
	}
	l.T.Fatalf("no bystander: owner %q, leader %q, nodes %+v", doc.VIPs[0].Owner, etcd.Leader, doc.Nodes)
	return
}

// Address returns the IP address of a node.
func (l *Lab) Address(node string) string {
	l.T.Helper()
	var doc report.Ownership
	l.RunVipctl("owner", "-o", "json").Decode(l.T, &doc)
	i := slices.IndexFunc(doc.Nodes, func(n report.Node) bool { return n.Node == node })
	return doc.Nodes[i].Address
}

// NewLabFromSpec is like NewLab, for settings that have no flag.
func NewLabFromSpec(t *testing.T, spec lab.Spec) *Lab {
	t.Helper()
	labtest.RequireLab(t)
	spec.Name = UniqueLabName()
	started, err := lab.Up(t.Context(), spec.Default(), lab.Options{Bound: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := started.Down(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	})
	return &Lab{T: t, Lab: started}
}
