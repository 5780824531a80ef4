//go:build integration || slow

package lab

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// recordFailover streams the event log while the owner is powered off. The returned function waits for the next
// owner and checks that the log contains every event of the failover in the right order.
func recordFailover(t *testing.T, l *Lab, owner string) (check func()) {
	var followed []truth.Event
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- l.Events(ctx, true, func(e truth.Event) error { followed = append(followed, e); return nil })
	}()
	stop := startProber(t, l, "10.5.0.50:6443", 20*time.Millisecond)
	return func() {
		m := failoverRecord{trigger: "power cut", from: owner, began: lastEventTime(events(t, l), owner, truth.LinkCut)}
		m.to = awaitNewOwner(t, l, m)
		stop()
		all := events(t, l)
		cancel()
		<-ended
		if i := slices.IndexFunc(all, func(e truth.Event) bool { return e.Seq == 0 || e.At == 0 }); i >= 0 {
			t.Errorf("%+v; want a sequence number and a timestamp", all[i])
		}
		if !slices.IsSortedFunc(all, func(a, b truth.Event) int { return int(a.At - b.At) }) {
			t.Error("events are not sorted by time")
		}
		for i, e := range followed {
			if i > 0 && (e.Seq != followed[i-1].Seq+1 || e.At < followed[i-1].At && !e.Late) {
				t.Errorf("streamed %+v after %+v; want the next sequence number and a later time", e, followed[i-1])
			}
		}
		checkFailoverEvents(t, m, all)
	}
}

// checkFailoverEvents checks that the log has all events of a failover, in the right order.
func checkFailoverEvents(t *testing.T, m failoverRecord, all []truth.Event) {
	t.Helper()
	lease := ""
	for _, e := range all {
		if strings.HasSuffix(e.Detail, "("+m.from+")") && e.Kind == truth.KeyWritten {
			_, id, _ := strings.Cut(e.Detail, "/")
			lease, _, _ = strings.Cut(id, " ")
		}
	}
	findEventTime := func(kind truth.Kind, detail string, since time.Duration) time.Duration {
		i := slices.IndexFunc(all, func(e truth.Event) bool {
			return e.Kind == kind && e.At >= since && strings.Contains(e.Detail, detail)
		})
		if i < 0 {
			t.Fatalf("no %s of %q since %v", kind, detail, since)
		}
		return all[i].At
	}
	kept := findEventTime(truth.LeaseKeptAlive, lease, 0)
	expired := findEventTime(truth.LeaseExpired, lease, m.began)
	deleted := findEventTime(truth.KeyDeleted, "/"+lease+" ("+m.from+")", m.began)
	elected := firstEventTime(all, m.began, m.to, truth.Elected)
	added := firstEventTime(all, m.began, m.to, truth.AddressAdded)
	const slack = 500 * time.Millisecond // the member that reported the deletion first can be late
	if kept >= m.began || expired <= m.began || elected+slack <= deleted || added <= elected {
		t.Errorf("kept alive at %v, cut at %v, expired at %v, key deleted at %v, %s elected at %v and with the address at %v; want that order",
			kept, m.began, expired, deleted, m.to, elected, added)
	}
	if apart := (expired - deleted).Abs(); apart > 1500*time.Millisecond {
		testenv.TimingErrorf(t, "the lease expired at %v and its key was deleted at %v; want both at the same time", expired, deleted)
	}
	if n := len(slices.DeleteFunc(slices.Clone(all), func(e truth.Event) bool {
		return e.Kind != truth.KeyDeleted || !strings.Contains(e.Detail, lease)
	})); n != 1 {
		t.Errorf("%d members reported the deletion of the key; want one report", n)
	}
}

// TestProcessesDoNotWaitForTheLog checks that no lab process can block on the event log pipe. Each writer must
// reopen the pipe in non-blocking mode.
func TestProcessesDoNotWaitForTheLog(t *testing.T) {
	l := useSharedLab(t)
	supervisor, err := supervisorPID(l.Name)
	if err != nil {
		t.Fatal(err)
	}
	writers := 0
	for pid := range snapshotProcesses(supervisor).startTimes {
		cmdline, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if role := strings.Split(string(cmdline), "\x00"); len(role) < 3 || !slices.Contains([]string{"machine", "etcd", "apiserver"}, role[2]) {
			continue
		}
		writers++
		if !hasNonblockingLogPipe(pid) {
			t.Errorf("process %d (%q) can block until the log is read", pid, cmdline)
		}
	}
	if writers != 9 {
		t.Errorf("checked %d processes; want three on each of three nodes", writers)
	}
}

// hasNonblockingLogPipe reports whether the process has reopened its inherited pipe for writing in non-blocking
// mode (O_NONBLOCK, 04000 in proc_pid_fdinfo(5)).
func hasNonblockingLogPipe(pid int) bool {
	inherited, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/3", pid))
	if err != nil {
		return false
	}
	fds, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for _, fd := range fds {
		to, _ := os.Readlink(fd)
		info, err := os.Open(fmt.Sprintf("/proc/%d/fdinfo/%s", pid, filepath.Base(fd)))
		if err != nil {
			continue
		}
		var pos, flags int
		_, err = fmt.Fscanf(io.Reader(info), "pos:\t%d\nflags:\t%o\n", &pos, &flags)
		_ = info.Close()
		if err == nil && to == inherited && filepath.Base(fd) != "3" && flags&0o4000 != 0 && flags&0o3 == os.O_WRONLY {
			return true
		}
	}
	return false
}
