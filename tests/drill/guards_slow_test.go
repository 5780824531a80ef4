//go:build linux && slow

package drill

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestDrillSafetyChecks checks that each safety check refuses a drill, names itself and changes nothing.
func TestDrillSafetyChecks(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "2s")
	swapped := e2etest.WriteTempFile(t, "config.yaml", lab.Shell(`sed 's/cp-1:/cp-9:/; s/cp-2:/cp-1:/; s/cp-9:/cp-2:/' "$VIPCTL_CONFIG"`).Stdout)
	for _, tt := range []struct {
		blocker string
		faults  string // comma-separated
		flags   string
		want    string
	}{
		{"nodes-answer", "api-refuse NODE", "", "Talos API"},
		{"apiserver-ready", "apiserver-absent NODE", "", ""},
		{"hostnames-differ", "duplicate-hostname NODE", "", ""},
		{"etcd-learners", "learner NODE", "", ""},
		{"etcd-alarms", "etcd-nospace NODE", "", "NOSPACE"},
		{"etcd-members-agree", "member-removed NODE", "", ""},
		{"etcd-peer-addresses", "etcd-peer-address NODE", "", ""},
		{"etcd-voters-healthy", "etcd-kill NODE --hold", "", ""},
		{"quorum", "power-off NODE", "", ""},
		{"successor", "apiserver-unready NODE,apiserver-unready LEADER", "", ""},
		{"election", "ghost NODE", "", "stale election key"},
		{"owner", "foreign-host", "", "10.5.0.50: foreign host"},
		{"", "", "--target nobody", `"nobody"`},
		{"", "", "--mode hard --config " + swapped, "different machine"},
		{"", "", "--talosconfig $TALOSCONFIG-reader", "os:operator"},
	} {
		t.Run(tt.blocker+" "+tt.want, func(t *testing.T) {
			lab := lab.ForSubtest(t)
			lab.WaitForNoProblems()
			owner, leader, other := lab.Roles()
			if leader == owner { // use any node other than the owner
				leader = strings.Trim(strings.NewReplacer(owner, "", other, "").Replace("cp-1 cp-2 cp-3"), " ")
			}
			if tt.faults != "" {
				defer func() { lab.Fault("undo", "--all"); lab.WaitForNoProblems() }()
			}
			for fault := range strings.SplitSeq(tt.faults, ",") {
				if fault != "" {
					lab.Fault("inject", strings.Fields(strings.NewReplacer("NODE", other, "LEADER", leader).Replace(fault))...)
				}
			}
			assertNodeUndisrupted(lab, owner, func() {
				for range 20 { // a fault does not take effect immediately
					r := lab.Shell("vipctl failover-test --yes --mode soft --dry-run " + tt.flags)
					if r.Code == 4 && strings.Contains(r.Stderr, tt.blocker) && strings.Contains(r.Stderr, tt.want) {
						r = lab.Shell("vipctl failover-test --yes --mode soft " + tt.flags)
						if r.Code != 4 || !strings.Contains(r.Stderr, tt.blocker) {
							t.Errorf("the dry run was refused, but the drill was not\n%s", r)
						}
						return
					}
				}
				t.Errorf("want it refused by %q\n%s", tt.blocker, lab.Shell("vipctl failover-test --yes --mode soft --dry-run "+tt.flags))
			})
		})
	}
}

// TestOneDrillAtATime starts two concurrent drills from different state directories, on the same VIP and on
// different VIPs. In both cases, one drill must be refused.
func TestOneDrillAtATime(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "2s", "--vip", "10.5.0.50,10.5.0.51")
	drill := func(addr string) *e2etest.Process {
		return lab.Start("", append(slices.Clone(e2etest.TolerantFlags), "--mode", "soft", "--vip", addr, "--baseline", "10m")...)
	}
	for i := range 20 {
		first, second := drill("10.5.0.50"), drill([]string{"10.5.0.50", "10.5.0.51"}[i%2])
		select {
		case <-first.StderrClosed:
			first, second = second, first
		case <-second.StderrClosed:
		case <-time.After(time.Minute):
			t.Fatal("neither drill was refused")
		}
		if r := second.Wait(); r.Code != 4 || !strings.Contains(r.Stderr, "is running on this cluster") {
			t.Errorf("want one of two refused\n%s", r)
		}
		first.WaitForStderr("Probing ")
		first.Signal(syscall.SIGINT)
		if r := first.Wait(); r.Code != 130 {
			t.Errorf("want the other drill to run until it is interrupted\n%s", r)
		}
	}
}
