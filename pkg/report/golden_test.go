package report

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// snapshotDir is the directory of lab snapshots, each named after its fault.
const snapshotDir = "../checks/testdata/snapshots/"

// loadSnapshot loads the named snapshot.
func loadSnapshot(t *testing.T, name string) *cluster.Snapshot {
	t.Helper()
	data, err := os.ReadFile(snapshotDir + name + ".json")
	if err != nil {
		t.Fatal(err)
	}
	snap, err := cluster.Parse(data)
	if err != nil {
		t.Fatal(err)
	}
	return snap
}

// snapshotNames returns the names of all snapshots.
func snapshotNames(t *testing.T) (names []string) {
	t.Helper()
	files, err := filepath.Glob(snapshotDir + "*.json")
	if err != nil || len(files) < 20 {
		t.Fatalf("%d snapshots, %v; want at least 20", len(files), err)
	}
	for _, f := range files {
		names = append(names, strings.TrimSuffix(filepath.Base(f), ".json"))
	}
	return names
}

func ownershipOf(s *cluster.Snapshot) *Ownership { return NewOwnership(checks.Assess(s)) }
func etcdOf(s *cluster.Snapshot) *EtcdReport     { return NewEtcd(checks.Assess(s)) }
func doctorOf(s *cluster.Snapshot) *DoctorReport {
	a := checks.Assess(s)
	return NewDoctor(a, a.Run(checks.All()), false)
}

// etcdWithout returns the etcd report with the effect of losing the named nodes.
func etcdWithout(t *testing.T, s *cluster.Snapshot, names ...string) *EtcdReport {
	t.Helper()
	a := checks.Assess(s)
	doc := NewEtcd(a)
	var err error
	if doc.Without, err = a.Without(names...); err != nil {
		t.Fatal(err)
	}
	return doc
}

// candidate returns an election key with the given time left on a 60s lease.
func candidate(host, lease string, left float64) cluster.Candidate {
	return cluster.Candidate{Hostname: host, Lease: lease, TTL: cluster.Got(60.0), Remaining: cluster.Got(left)}
}

// snapshotWithQueue returns the healthy cluster with the given election queue, as reported by etcd on cp-1.
// cp-3 owns the VIP, cp-1 is the etcd leader, and etcd on cp-2 is unreachable.
func snapshotWithQueue(t *testing.T, queue ...cluster.Candidate) *cluster.Snapshot {
	t.Helper()
	s := loadSnapshot(t, "healthy")
	s.VIPs[0].Elections = []cluster.ElectionView{
		{Node: "cp-1", Election: cluster.Got(cluster.Election{Revision: 42, Candidates: queue})},
		{Node: "cp-2", Election: cluster.Fact[cluster.Election]{Reason: cluster.Silent, Detail: "no answer from 10.5.0.3:2379 within 5s"}},
	}
	return s
}

func sampleQueue() []cluster.Candidate {
	return []cluster.Candidate{candidate("cp-3", "a3", 41), candidate("cp-1", "a1", 52), candidate("cp-2", "a2", 47)}
}

// render returns the printed form of a document.
func render(t *testing.T, s Style, format string, doc any) string {
	t.Helper()
	var out bytes.Buffer
	if err := s.Write(&out, format, doc); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// screen is a document and the command that prints it.
type screen struct {
	command string
	style   Style
	format  string
	doc     Tabular
}

// TestScreens compares the table output of each document with testdata. The terminal has 80 columns unless
// the command ends in "| cat".
func TestScreens(t *testing.T) {
	terminal, pipe := Style{Width: 80}, Style{}
	var owner, etcd, doctor []screen
	snapshots := []string{
		"healthy",
		"power-off-owner",
		"api-hang-owner",
		"leftover-vip-other",
		"foreign-host",
		"port-security-owner",
		"apiserver-kill-owner",
	}
	for _, name := range snapshots {
		owner = append(owner, screen{"owner --from " + name, terminal, Table, ownershipOf(loadSnapshot(t, name))})
		doctor = append(doctor, screen{"doctor --from " + name, terminal, Table, doctorOf(loadSnapshot(t, name))})
	}
	unowned := loadSnapshot(t, "healthy")
	unowned.Nodes[2].Addresses.Value = nil
	noVIP := loadSnapshot(t, "healthy")
	noVIP.VIPs = nil
	relayed := loadSnapshot(t, "healthy")
	relayed.Nodes[1].Via, relayed.Nodes[1].ViaReason = "10.5.0.2", "no answer from 10.5.0.3:50000 within 1.7s"
	stale := append([]cluster.Candidate{candidate("cp-3", "a3", 41), candidate("cp-9", "a9", 58)}, sampleQueue()[1:]...)
	leaseExpired := sampleQueue()
	leaseExpired[1].TTL, leaseExpired[1].Remaining = cluster.Fact[float64]{}, cluster.Fact[float64]{Reason: cluster.Absent, Detail: "the lease has ended"}
	owner = append(owner,
		screen{"owner --from no-owner", terminal, Table, ownershipOf(unowned)},
		screen{"owner --from no-vip", terminal, Table, ownershipOf(noVIP)},
		screen{"owner --from proxied-node", terminal, Table, ownershipOf(relayed)},
		screen{"owner --from power-off-owner | cat", pipe, Table, ownershipOf(loadSnapshot(t, "power-off-owner"))},
		screen{"owner -o wide --from foreign-host", terminal, Wide, ownershipOf(loadSnapshot(t, "foreign-host"))},
		screen{"owner --from election", terminal, Table, ownershipOf(snapshotWithQueue(t, sampleQueue()...))},
		screen{"owner --from stale-key", terminal, Table, ownershipOf(snapshotWithQueue(t, stale...))},
		screen{"owner --from lease-expired", terminal, Table, ownershipOf(snapshotWithQueue(t, leaseExpired...))},
		screen{"owner --from no-other-candidates", terminal, Table, ownershipOf(snapshotWithQueue(t, sampleQueue()[0]))},
		screen{"owner -o wide --from no-queue", terminal, Wide, ownershipOf(snapshotWithQueue(t))},
	)
	for _, name := range []string{"healthy", "power-off-owner", "etcd-kill-other", "learner-owner", "member-removed-owner", "etcd-nospace-owner"} {
		etcd = append(etcd, screen{"etcd --from " + name, terminal, Table, etcdOf(loadSnapshot(t, name))})
	}
	etcd = append(etcd,
		screen{"etcd --from power-off-owner | cat", pipe, Table, etcdOf(loadSnapshot(t, "power-off-owner"))},
		screen{"etcd -o wide --from healthy | cat", pipe, Wide, etcdOf(loadSnapshot(t, "healthy"))},
		screen{"etcd -o wide --from two-etcd-clusters | cat", pipe, Wide, etcdOf(loadSnapshot(t, "two-etcd-clusters"))},
		screen{"etcd --from not-collected", terminal, Table, etcdOf(&cluster.Snapshot{Nodes: []cluster.Node{{Name: "cp-1"}}})},
		screen{"etcd --without cp-1 --from healthy", terminal, Table, etcdWithout(t, loadSnapshot(t, "healthy"), "cp-1")},
		screen{"etcd --without cp-3 --from healthy", terminal, Table, etcdWithout(t, loadSnapshot(t, "healthy"), "cp-3")},
		screen{"etcd --without cp-1,cp-3 --from healthy", terminal, Table, etcdWithout(t, loadSnapshot(t, "healthy"), "cp-1", "cp-3")},
		screen{"etcd --without cp-1 --from power-off-owner", terminal, Table, etcdWithout(t, loadSnapshot(t, "power-off-owner"), "cp-1")},
		screen{"etcd --without cp-1,cp-3 --from two-of-three-down", terminal, Table, etcdWithout(t, loadSnapshot(t, "two-of-three-down"), "cp-1", "cp-3")},
	)
	all := doctorOf(loadSnapshot(t, "apiserver-kill-owner"))
	all.all = true
	a := checks.Assess(loadSnapshot(t, "healthy"))
	only, err := checks.Choose(checks.Choice{Only: []string{"etcd-quorum"}})
	if err != nil {
		t.Fatal(err)
	}
	doctor = append(doctor,
		screen{"doctor --only etcd-quorum --from healthy", terminal, Table, NewDoctor(a, a.Run(only), false)},
		screen{"doctor --all --from apiserver-kill-owner", terminal, Table, all},
		screen{"doctor --from power-off-owner | cat", pipe, Table, doctorOf(loadSnapshot(t, "power-off-owner"))},
	)
	for name, screens := range map[string][]screen{"owner": owner, "etcd": etcd, "doctor": doctor} {
		var out bytes.Buffer
		for _, s := range screens {
			out.WriteString("$ vipctl " + s.command + "\n" + render(t, s.style, s.format, s.doc) + "\n")
		}
		golden.Compare(t, "testdata/"+name+".txt", out.String())
	}
}

func TestPermissionAndStatusScreens(t *testing.T) {
	terminal := Style{Width: 80}
	var out strings.Builder
	var clusters []ClusterStatus
	for _, name := range []string{"healthy", "power-off-owner", "etcd-kill-other"} {
		a := checks.Assess(loadSnapshot(t, name))
		clusters = append(clusters, NewClusterStatus(name, a, a.Problems(a.Run(checks.All()))))
		for _, node := range [][]string{nil, {"cp-1"}} {
			doc, err := NewPermissions(a, checks.Reboot, node...)
			if err != nil {
				t.Fatal(err)
			}
			command := strings.Join(append([]string{"$ vipctl can-i --from", name, "reboot"}, node...), " ")
			out.WriteString(command + "\n" + render(t, terminal, Table, doc) + "\n")
		}
	}
	golden.Compare(t, "testdata/can-i.txt", out.String())
	golden.Compare(t, "testdata/status.txt", render(t, terminal, Table, NewStatus(clusters)))
}

// The output of doctor must fit on one screen, for the engineer on call.
func TestDoctorFitsOneScreen(t *testing.T) {
	for name, limit := range map[string]int{
		"power-off-owner": 15, "power-off-other": 15, "talos-cp-3-just-off": 15, "api-hang-owner": 15, "partition-owner": 15, "maintenance-owner": 15,
		"talos-two-of-three-off": 24, "talos-two-of-three-off-for-a-minute": 24, // with the steps of a restore
	} {
		if got := render(t, Style{Width: 80}, Table, doctorOf(loadSnapshot(t, name))); strings.Count(got, "\n") > limit {
			t.Errorf("%s: %d lines; want %d at most:\n%s", name, strings.Count(got, "\n"), limit, got)
		}
	}
}

func sortedWords(s string) []string { return slices.Sorted(strings.FieldsSeq(s)) }

// stripColor removes the color escape sequences (ESC [ ... m).
func stripColor(s string) string {
	var out strings.Builder
	for {
		before, rest, found := strings.Cut(s, "\x1b[")
		out.WriteString(before)
		if !found {
			return out.String()
		}
		_, s, _ = strings.Cut(rest, "m")
	}
}

var sampleTime = time.Date(2026, 3, 1, 12, 0, 0, 123456789, time.UTC)
