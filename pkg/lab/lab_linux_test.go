//go:build integration || slow

package lab

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/labtest"
	"github.com/vipctl/vipctl/pkg/lab/process"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

func TestExec(t *testing.T) {
	l := useSharedLab(t)
	for name, row := range map[string]struct {
		args       []string
		wantOutput string
		wantCode   int
	}{
		"an exit code":             {args: []string{"sh", "-c", "exit 7"}, wantCode: 7},
		"exit code after a signal": {args: []string{"sh", "-c", "kill -9 $$"}, wantCode: 128 + 9},
		"lab environment variables": {
			args:       []string{"sh", "-c", "echo $VIPCTL_LAB_VIP $VIPCTL_LAB_NODES"},
			wantOutput: "10.5.0.50 10.5.0.2,10.5.0.3,10.5.0.4\n",
			wantCode:   0,
		},
		"readable files": {
			args: []string{
				"sh",
				"-c",
				"cat $TALOSCONFIG $TALOSCONFIG-reader $TALOSCONFIG-operator $KUBECONFIG $VIPCTL_CONFIG >/dev/null",
			},
			wantCode: 0,
		},
		"this binary as vipctl": {
			args:       []string{"vipctl", process.Command, "nonsense", "x"},
			wantOutput: "error: invalid lab process \"nonsense\" with 1 arguments\n",
			wantCode:   2,
		},
		"a missing program": {
			args:       []string{"no-such-program"},
			wantOutput: "error: no-such-program: executable file not found in $PATH\n",
			wantCode:   127,
		},
	} {
		t.Run(name, func(t *testing.T) {
			out, code, err := runOnWorkstation(t.Context(), t, l, nil, row.args...)
			if err != nil || out != row.wantOutput || code != row.wantCode {
				t.Errorf("Exec(%q) = %q, %d, %v; want %q, %d", row.args, out, code, err, row.wantOutput, row.wantCode)
			}
		})
	}
}

func TestExecPassesEachSignalOnce(t *testing.T) {
	l := useSharedLab(t)
	dir := t.TempDir()
	ready := filepath.Join(dir, "ready")
	script := `n=0; trap 'n=$((n+1))' INT; trap 'exit $((40+n))' TERM; : >"$1"; while :; do sleep 0.05; done`
	signals := make(chan os.Signal, 2)
	var wg sync.WaitGroup
	wg.Go(func() {
		eventually(t, "the command is ready", func() bool { _, err := os.Stat(ready); return err == nil })
		signals <- os.Interrupt
		time.Sleep(300 * time.Millisecond) // leave time for a duplicate interrupt to arrive
		signals <- unix.SIGTERM
	})
	_, code, err := runOnWorkstation(t.Context(), t, l, signals, "sh", "-c", script, "sh", ready)
	wg.Wait()
	if err != nil || code != 41 {
		t.Errorf("Exec with one interrupt and SIGTERM = %d, %v; want 41", code, err)
	}
}

func TestExecEndsWithItsClient(t *testing.T) {
	l := useSharedLab(t)
	mark := fmt.Sprintf("4%d.25", os.Getpid()) // a unique sleep duration that identifies these processes
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		eventually(t, "two sleep processes are running", func() bool { return countProcesses("sleep", mark) == 2 })
		cancel()
	}()
	if _, _, err := runOnWorkstation(ctx, t, l, nil, "sh", "-c", "sleep "+mark+" & sleep "+mark); !errors.Is(err, context.Canceled) {
		t.Errorf("Exec with a canceled context = %v; want %v", err, context.Canceled)
	}
	eventually(t, "both sleep processes have exited", func() bool { return countProcesses("sleep", mark) == 0 })
}

// countProcesses counts the host's processes with the given command line.
func countProcesses(args ...string) (n int) {
	paths, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	want := strings.Join(args, "\x00") + "\x00"
	for _, p := range paths {
		if line, err := os.ReadFile(p); err == nil && string(line) == want {
			n++
		}
	}
	return n
}

// TestPower exercises every way to power a lab node on and off.
func TestPower(t *testing.T) {
	l := start(t)
	t.Run("a power cut moves the VIP and keeps the disk", func(t *testing.T) { testOwnerPowerCut(t, l) })
	t.Run("Redfish powers a node on and off", func(t *testing.T) { testRedfishPowerControl(t, l) })
	t.Run("undo waits for a booting node", func(t *testing.T) { testUndoWaitsForBoot(t, l) })
	t.Run("switch faults persist across a power cut", func(t *testing.T) { testFaultsPersistAcrossPowerCuts(t, l) })
}

func testOwnerPowerCut(t *testing.T, l *Lab) {
	st, _ := status(t, l, "")
	if !st.Ready || len(st.VIPs) != 1 || len(st.VIPs[0].Holders) != 1 {
		t.Fatalf("Status() = %+v; want one VIP owner", st)
	}
	owner := st.VIPs[0].Holders[0]
	checkEventLog := recordFailover(t, l, owner)
	if err := l.Inject(t.Context(), FaultRequest{Fault: "power-off", Node: Owner}); err != nil {
		t.Fatal(err)
	}
	all := events(t, l)
	cut, off := lastEventTime(all, owner, truth.LinkCut), lastEventTime(all, owner, truth.PowerOff)
	if cut == 0 || off <= cut {
		t.Errorf("link cut at %v, power off at %v; want the link cut first", cut, off)
	}
	if removed := lastEventTime(all, owner, truth.AddressRemoved); removed != 0 {
		t.Errorf("the owner removed its address at %v; want no removal, because the node has no power", removed)
	}
	if _, n := status(t, l, owner); n.Power != PowerOff || !slices.Equal(n.Faults, []string{"power-off"}) || len(n.VIPs) != 0 {
		t.Errorf("node = %+v; want it off with the fault and without the VIP", n)
	}
	checkEventLog()
	if err := l.Undo(t.Context(), FaultRequest{Fault: "power-off"}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the node has booted with its etcd data", func() bool {
		return lastEventTime(events(t, l), owner, truth.Booted) > off
	})
	if _, n := status(t, l, owner); n.Power != PowerOn || len(n.Faults) != 0 {
		t.Errorf("node after undo = %+v; want it on without faults", n)
	}
}

func testRedfishPowerControl(t *testing.T, l *Lab) {
	reset := func(kind string) {
		t.Helper()
		out, code, err := runOnWorkstation(t.Context(), t, l, nil, "vipctl", "test-redfish", "http://10.5.0.103", kind)
		if err != nil || code != 0 {
			t.Fatalf("reset %s = %q, %d, %v", kind, out, code, err)
		}
	}
	power := func() PowerState { _, n := status(t, l, "cp-2"); return n.Power }
	if err := l.Inject(t.Context(), FaultRequest{Fault: "power-off", Node: "cp-2"}); err != nil {
		t.Fatal(err)
	}
	reset("On")
	eventually(t, "cp-2 is on, and the power cut is over", func() bool {
		active, err := l.Faults(t.Context())
		return err == nil && len(active) == 0 && power() == PowerOn
	})
	reset("ForceOff")
	if got := power(); got != PowerOff {
		t.Errorf("power after ForceOff = %s; want off", got)
	}
	reset("On")
	before := lastEventTime(events(t, l), "cp-2", truth.PowerOff)
	eventually(t, "cp-2 has booted", func() bool { return lastEventTime(events(t, l), "cp-2", truth.Booted) > before })
	reset("GracefulShutdown")
	eventually(t, "cp-2 is off", func() bool { return power() == PowerOff })
	if cut := lastEventTime(events(t, l), "cp-2", truth.LinkCut); cut > before {
		t.Errorf("the link was cut at %v; want a graceful shutdown not to cut it", cut)
	}
	if err := l.Undo(t.Context(), FaultRequest{Fault: "power-off", Node: "cp-2"}); err != nil {
		t.Errorf("Undo(power-off) after a shutdown = %v; want the node powered on", err)
	}
	eventually(t, "cp-2 is on again", func() bool { return power() == PowerOn })
}

// testUndoWaitsForBoot undoes a node's power cut together with a fault that only a running node can undo.
func testUndoWaitsForBoot(t *testing.T, l *Lab) {
	for _, fault := range []string{"apiserver-unready", "static-vip", "power-off"} {
		if err := l.Inject(t.Context(), FaultRequest{Fault: fault, Node: "cp-3"}); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Undo(t.Context(), FaultRequest{All: true}); err != nil {
		t.Errorf("Undo(all) = %v; want nil", err)
	}
	wantActiveFaults(t, l)
}

// testFaultsPersistAcrossPowerCuts cuts the power repeatedly, because a power-on event can be handled late and
// must not clear a later power-off fault.
func testFaultsPersistAcrossPowerCuts(t *testing.T, l *Lab) {
	for _, f := range []string{"delay", "api-hang"} {
		if err := l.Inject(t.Context(), FaultRequest{Fault: f, Node: "cp-3"}); err != nil {
			t.Fatal(err)
		}
	}
	for range 5 {
		if err := l.Inject(t.Context(), FaultRequest{Fault: "power-off", Node: "cp-3"}); err != nil {
			t.Fatal(err)
		}
		wantActiveFaults(t, l, ActiveFault{Fault: "delay", Node: "cp-3"}, ActiveFault{Fault: "power-off", Node: "cp-3"})
		if err := l.Undo(t.Context(), FaultRequest{Fault: "power-off"}); err != nil {
			t.Fatal(err)
		}
	}
	wantActiveFaults(t, l, ActiveFault{Fault: "delay", Node: "cp-3"})
}

// processSnapshot records the processes that a lab could leak, as start times keyed by PID. It also records their
// namespaces, which show that the lab had started completely.
type processSnapshot struct {
	startTimes map[int]string
	namespaces map[string]bool
}

// snapshotProcesses records a process and all its descendants.
func snapshotProcesses(root int) processSnapshot {
	tr := processSnapshot{startTimes: make(map[int]string), namespaces: make(map[string]bool)}
	all := listProcesses()
	pids := []int{root}
	for i := 0; i < len(pids); i++ {
		for _, p := range all {
			if p.parent == pids[i] {
				pids = append(pids, p.pid)
			}
		}
		tr.startTimes[pids[i]] = processStartTime(pids[i])
		maps.Copy(tr.namespaces, listNamespaces(pids[i]))
	}
	for space := range listNamespaces(os.Getpid()) {
		delete(tr.namespaces, space)
	}
	return tr
}

func listNamespaces(pid int) map[string]bool {
	spaces := make(map[string]bool)
	links, _ := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/ns/*")
	for _, l := range links {
		if to, err := os.Readlink(l); err == nil {
			spaces[to] = true
		}
	}
	return spaces
}

// processStartTime returns the start time of a process in clock ticks since boot (field 22 of proc_pid_stat(5)),
// or "" if the process has exited.
func processStartTime(pid int) string {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return ""
	}
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	if len(fields) < 20 || fields[0] == "Z" {
		return ""
	}
	return fields[19]
}

// stillRunning returns the recorded processes that have not exited. The snapshot includes the init process of
// every PID namespace, and when that process exits, the kernel kills the rest of the namespace. Checking namespace
// IDs would prove nothing, because other labs reuse them.
func (tr processSnapshot) stillRunning() (pids []int) {
	for pid, started := range tr.startTimes {
		if started != "" && processStartTime(pid) == started {
			pids = append(pids, pid)
		}
	}
	return pids
}

// hostState returns the parts of the host's state that a lab must not change.
func hostState(t *testing.T) string {
	t.Helper()
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	b.Write(mounts)
	for _, dir := range mountPoints {
		files, _ := os.ReadDir(dir)
		for _, f := range files {
			fmt.Fprintln(&b, filepath.Join(dir, f.Name()))
		}
	}
	links, err := os.ReadDir("/sys/class/net")
	if err == nil {
		for _, l := range links {
			fmt.Fprintln(&b, "link", l.Name())
		}
	}
	return b.String()
}

func TestNothingIsLeft(t *testing.T) {
	t.Parallel()
	labtest.RequireLab(t)
	bound := func(t *testing.T, name string) *exec.Cmd {
		cmd := exec.Command("/proc/self/exe", "test-bound", name)
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		line := make([]byte, 200)
		if n, err := out.Read(line); err != nil || string(line[:n]) != "up\n" {
			t.Fatalf("the client printed %q, %v; want up", line[:n], err)
		}
		return cmd
	}
	for name, end := range map[string]func(t *testing.T, name string, client *exec.Cmd) error{
		"down": func(_ *testing.T, name string, _ *exec.Cmd) error {
			return (&Lab{Name: name}).Down(context.Background())
		},
		"supervisor killed": func(_ *testing.T, name string, _ *exec.Cmd) error { return killSupervisor(name) },
		"client killed":     func(_ *testing.T, _ string, client *exec.Cmd) error { return client.Process.Kill() },
	} {
		t.Run(name, func(t *testing.T) {
			before := hostState(t)
			name := testName(t)
			client := bound(t, name)
			defer func() { _ = client.Process.Kill(); _ = client.Wait() }()
			pid, err := supervisorPID(name)
			if err != nil {
				t.Fatal(err)
			}
			tr := snapshotProcesses(pid)
			// Expect a supervisor and a machine with etcd and an apiserver. The supervisor and the machine have five
			// namespaces each.
			if len(tr.startTimes) < 4 || len(tr.namespaces) < 2*5 {
				t.Fatalf("a running lab has %d processes in %d namespaces; want at least 4 and 10", len(tr.startTimes), len(tr.namespaces))
			}
			if err := end(t, name, client); err != nil {
				t.Fatal(err)
			}
			eventually(t, "all lab processes have exited", func() bool { return len(tr.stillRunning()) == 0 })
			eventually(t, "the lab is not listed", func() bool {
				names, err := List()
				return err == nil && !slices.Contains(names, name)
			})
			if after := hostState(t); after != before {
				t.Errorf("mounts, files and links before:\n%s\nand after:\n%s", before, after)
			}
		})
	}
}

func TestClientKilledWhileTheLabComesUp(t *testing.T) {
	t.Parallel()
	labtest.RequireLab(t)
	name := testName(t)
	client := exec.Command("/proc/self/exe", "test-starting", name)
	out, err := client.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := client.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Process.Kill(); _ = client.Wait() }()
	line := make([]byte, 200)
	if n, err := out.Read(line); err != nil || string(line[:n]) != "starting\n" {
		t.Fatalf("the client printed %q, %v; want starting", line[:n], err)
	}
	pid, err := supervisorPID(name)
	if err != nil {
		t.Fatal(err)
	}
	tr := snapshotProcesses(pid)
	if err := client.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "all lab processes have exited", func() bool { return len(tr.stillRunning()) == 0 })
}

func TestUpReportsStartupErrors(t *testing.T) {
	l := useSharedLab(t)
	_, err := Up(t.Context(), testSpec(l.Name), Options{})
	if err == nil || !strings.Contains(err.Error(), "already running") || hintOf(err) == "" {
		t.Errorf("Up(the same name) = %v, hint %q; want an already-running error with a hint", err, hintOf(err))
	}
	bad := testSpec("bad")
	bad.VIPs = []netip.Addr{netip.MustParseAddr("10.5.0.2")}
	if _, err := Up(t.Context(), bad, Options{}); err == nil {
		t.Error("Up(a VIP on a node) = nil; want an error")
	}
	if _, err := (&Lab{Name: "no-such-lab"}).Status(t.Context()); !errors.Is(err, errNoLab) || hintOf(err) == "" {
		t.Errorf("Status of no-such-lab = %v; want %v and a hint", err, errNoLab)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	name := testName(t) + "-late"
	if _, err := Up(ctx, testSpec(name), Options{}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Up(20ms timeout) = %v; want %v", err, context.DeadlineExceeded)
	}
	eventually(t, "the lab that timed out has stopped", func() bool {
		_, err := (&Lab{Name: name}).Status(t.Context())
		return errors.Is(err, errNoLab)
	})
}
