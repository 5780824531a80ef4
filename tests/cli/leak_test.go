//go:build linux && (integration || slow)

package cli

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/labtest"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// Regardless of how "lab run" exits, its lab leaves no process, namespace, mount, interface, socket or file
// behind.
func TestLabRunLeavesNothing(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		end  func(t *testing.T, client *e2etest.Process, supervisor, command int)
		code int
	}{
		{"command exits", func(t *testing.T, _ *e2etest.Process, _, command int) { kill(t, command, syscall.SIGINT) }, 130},
		{"command is killed", func(t *testing.T, _ *e2etest.Process, _, command int) { kill(t, command, syscall.SIGKILL) }, 137},
		{"client is killed", func(t *testing.T, client *e2etest.Process, _, _ int) { client.Signal(syscall.SIGKILL) }, -1},
		{"supervisor is killed", func(t *testing.T, _ *e2etest.Process, supervisor, _ int) { kill(t, supervisor, syscall.SIGKILL) }, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			labtest.RequireLab(t)
			before := hostState(t)
			name := e2etest.UniqueLabName()
			drill := slices.Concat(e2etest.TolerantFlags, []string{"--mode", "graceful", "--baseline", "10m"})
			client := e2etest.Start(t, "", slices.Concat([]string{"lab", "run", "--name", name, "--", "vipctl"}, drill)...)
			client.WaitForStderr("Probing ")
			lab := processTreeOf(client.Cmd.Process.Pid)
			if len(lab.started) < 12 || len(lab.namespaces) < 20 || len(lab.supervisor) != 1 || len(lab.drill) != 1 || !hasLabSocket(t, name) {
				t.Fatalf("a running lab is %+v; want a client, a supervisor, a drill and nine processes of three nodes, in 20 namespaces", lab)
			}
			tt.end(t, client, lab.supervisor[0], lab.drill[0])
			if ended := client.Wait(); ended.Code != tt.code {
				t.Errorf("want exit code %d\n%s", tt.code, ended)
			}
			var left []string
			for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
				if left = lab.survivors(); len(left) == 0 && !hasLabSocket(t, name) {
					break
				}
			}
			if len(left) > 0 || hasLabSocket(t, name) {
				t.Errorf("left: processes %q, socket %v", left, hasLabSocket(t, name))
			}
			if after := hostState(t); after != before {
				t.Errorf("mounts, links and files before:\n%s\nand after:\n%s", before, after)
			}
			if files, err := os.ReadDir(client.TempDir); err != nil || len(files) > 0 {
				t.Errorf("TMPDIR has %v, %v; want nothing", files, err)
			}
		})
	}
}

// Ctrl-C terminates a test binary without running its cleanups. Its lab must still stop.
func TestLabOfAnInterruptedTest(t *testing.T) {
	const holding = "VIPCTL_TEST_HOLDS_A_LAB"
	if os.Getenv(holding) != "" {
		fmt.Println(e2etest.NewLab(t, "--control-planes", "1").Name)
		select {}
	}
	t.Parallel()
	labtest.RequireLab(t)
	tests := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$")
	tests.Env = append(os.Environ(), holding+"=1", "TMPDIR="+t.TempDir()) // the child cannot clean up its temporary files
	out, noOut := tests.StdoutPipe()
	if err := errors.Join(noOut, tests.Start()); err != nil {
		t.Fatal(err)
	}
	name, _ := bufio.NewReader(out).ReadString('\n')
	lab := processTreeOf(tests.Process.Pid)
	if name = strings.TrimSpace(name); !hasLabSocket(t, name) {
		t.Errorf("there is no lab %q", name)
	}
	kill(t, tests.Process.Pid, syscall.SIGKILL) // SIGINT is ignored if a script runs the tests in the background
	_ = tests.Wait()
	for end := time.Now().Add(30 * time.Second); hasLabSocket(t, name) || len(lab.survivors()) > 0; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("left: processes %q, socket %v", lab.survivors(), hasLabSocket(t, name))
		}
	}
}

// kill sends a signal to the process with the given host PID.
func kill(t *testing.T, pid int, s syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(pid, s); err != nil {
		t.Fatal(err)
	}
}

// processTree is a "lab run" client and all its descendants.
type processTree struct {
	started    map[int]string // start times by PID
	supervisor []int          // the client's children
	drill      []int          // the descendants that run failover-test
	namespaces map[string]bool
}

func processTreeOf(client int) processTree {
	f := processTree{started: map[int]string{}, namespaces: map[string]bool{}}
	children := map[int][]int{}
	for _, pid := range processes() {
		parent, _ := stat(pid)
		children[parent] = append(children[parent], pid)
	}
	f.supervisor = children[client]
	pids := []int{client}
	for i := 0; i < len(pids); i++ { // pids grows during the loop
		pid := pids[i]
		pids = append(pids, children[pid]...)
		_, f.started[pid] = stat(pid)
		maps.Copy(f.namespaces, namespaces(pid))
		if words := commandLine(pid); pid != client && len(words) > 1 && words[1] == "failover-test" {
			f.drill = append(f.drill, pid)
		}
	}
	for space := range namespaces(os.Getpid()) {
		delete(f.namespaces, space)
	}
	return f
}

// survivors returns the processes of the tree that are still running. The tree includes the init process of
// every PID namespace, whose exit kills the rest of that namespace. Namespace IDs cannot be used instead,
// because other labs reuse them.
func (f processTree) survivors() (list []string) {
	for pid, started := range f.started {
		if _, now := stat(pid); started != "" && now == started {
			list = append(list, fmt.Sprint(pid, commandLine(pid)))
		}
	}
	return list
}

func processes() (pids []int) {
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// stat returns the parent PID of a process and its start time in ticks since boot. The start time is "" if
// the process has exited or is a zombie.
func stat(pid int) (parent int, started string) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:])) // fields 3 and later, see proc_pid_stat(5)
	if len(fields) < 20 || fields[0] == "Z" {
		return 0, ""
	}
	parent, _ = strconv.Atoi(fields[1])
	return parent, fields[19]
}

func commandLine(pid int) []string {
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return strings.Split(string(line), "\x00")
}

func namespaces(pid int) map[string]bool {
	spaces := map[string]bool{}
	links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/ns/*", pid))
	for _, l := range links {
		if space, err := os.Readlink(l); err == nil {
			spaces[space] = true
		}
	}
	return spaces
}

// hasLabSocket reports whether the lab's abstract socket exists.
func hasLabSocket(t *testing.T, lab string) bool {
	t.Helper()
	sockets, err := os.ReadFile("/proc/net/unix")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(string(sockets), "-"+lab+"\n")
}

// hostState describes the state that a lab must not change: the mounts and interfaces of the host, and the
// directories that a lab mounts over.
func hostState(t *testing.T) string {
	t.Helper()
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	b.Write(mounts)
	for _, dir := range []string{"/sys/class/net", "/media", "/mnt", "/srv", "/run", "/dev/shm"} {
		files, _ := os.ReadDir(dir)
		for _, f := range files {
			fmt.Fprintln(&b, filepath.Join(dir, f.Name()))
		}
	}
	return b.String()
}
