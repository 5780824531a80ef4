//go:build linux && slow

package doctor

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// undetectableFaults lists the faults that cannot be detected before the VIP moves.
var undetectableFaults = []string{"port-security", "lose-garp"}

// undetectableBootFaults lists the faults that keep a node from returning, and why they cannot be detected before its reboot.
// Each is a limit in docs/safety.md.
var undetectableBootFaults = map[string]string{
	"etcd-firewall": "the firewall spares the established connections between etcd members",
}

// healthyTopologies lists the cluster configurations in which the owner is rebooted without a fault.
var healthyTopologies = []string{
	"--control-planes 2", "--control-planes 3", "--control-planes 5",
	"--subnets 2", "--vip fd10:5::50", "--vlan 100 --vip 10.6.0.50",
}

// pollTolerance is the amount by which an outage may be overestimated, because a failed poll takes time.
const pollTolerance = 3 * time.Second

// rebootLimit is how long a reboot may take. A node whose etcd member cannot reach its peers never finishes booting.
const rebootLimit = time.Minute

// TestCanIMatchesOutcome runs can-i for the owner while the next owner has a fault, and then reboots the owner. After a
// yes, the VIP must be serving within the predicted time, and the node must return. A no is unnecessary if the reboot
// causes no outage and the node rejoins the election. At most 10% of the refusals may be unnecessary.
//
// Each case has its own lab, because can-i also considers the reboots of earlier cases.
func TestCanIMatchesOutcome(t *testing.T) {
	t.Parallel()
	cases, healthy := nextOwnerFaults(), make([]canICase, len(healthyTopologies))
	t.Run("labs", func(t *testing.T) {
		for i := range cases {
			t.Run(cases[i].name, func(t *testing.T) {
				t.Parallel()
				testCanI(newCanILab(t, ""), &cases[i], cases[i].name, e2etest.TalosctlDir(t))
			})
		}
		for i, topology := range healthyTopologies {
			healthy[i].name = topology
			t.Run(topology, func(t *testing.T) {
				t.Parallel()
				testCanI(newCanILab(t, topology), &healthy[i], "", e2etest.TalosctlDir(t))
			})
		}
	})
	times, harmless := map[string]int{}, map[string]int{} // by answer
	for _, p := range append(cases, healthy...) {
		times[p.permission.Answer]++
		if p.isHarmless {
			harmless[p.permission.Answer]++
		}
	}
	unnecessary, refusals := harmless[checks.No], times[checks.No]
	t.Logf("answers: %v; followed by a harmless reboot: %v", times, harmless)
	if unnecessary*10 > refusals {
		t.Errorf("%d of %d refusals were unnecessary; want at most 10%%", unnecessary, refusals)
	}
}

// canICase is an answer of can-i and the actual outcome.
type canICase struct {
	name       string // the fault or the topology
	permission checks.Permission
	downtime   time.Duration // the downtime of the VIP, measured until it decides the case
	isHarmless bool          // the VIP stayed up, and the node rejoined the election
}

// maxDowntime returns the longest outage that a yes allows. Rebooting one of two simultaneous owners may
// cause no outage.
func (p canICase) maxDowntime() (longest time.Duration) {
	for _, v := range p.permission.VIPs {
		if v.Seconds != nil {
			longest = max(longest, e2etest.Seconds(*v.Seconds))
		}
	}
	return longest
}

// nextOwnerFaults returns the faults that can be injected on the next VIP owner.
func nextOwnerFaults() (list []canICase) {
	for _, x := range faultCases {
		fault := strings.ReplaceAll(x.fault, "OWNER", "NODE")
		done := slices.ContainsFunc(list, func(p canICase) bool { return p.name == fault })
		if x.trigger == "" && !done {
			list = append(list, canICase{name: fault})
		}
	}
	return list
}

// newCanILab starts a lab in which a reboot takes much longer than pollTolerance, so that a cluster that depends on the
// rebooting node has a measurable outage.
func newCanILab(t *testing.T, topology string) *e2etest.Lab {
	return e2etest.NewLab(t, append([]string{"--lease-ttl", "5s", "--boot-time", "10s"}, strings.Fields(topology)...)...)
}

// testCanI injects the fault, if any, on the next owner. It then runs can-i for the owner and reboots the
// owner.
func testCanI(l *e2etest.Lab, p *canICase, fault, dir string) {
	l.T.Helper()
	if fault != "" { // some configurations always have findings
		l.WaitForNoProblems()
	}
	_, doc := l.Owner("--election")
	owner, next := doc.VIPs[0].Owner, ""
	for _, c := range doc.VIPs[0].Election.Candidates {
		if c.Role == "next" {
			next = c.Node
		}
	}
	at := l.Address(owner)
	if fault != "" {
		l.Fault("inject", strings.Fields(strings.ReplaceAll(fault, "NODE", next))...)
		time.Sleep(faultSettleTime(fault))
	}
	r := l.RunVipctl("can-i", "reboot", at, "-o", "json") // the fault can give another node the owner's hostname
	var answer report.Permission
	if err := json.Unmarshal([]byte(r.Stdout), &answer); err != nil {
		l.T.Fatalf("%v\n%s", err, r)
	}
	before := bootCount(l, owner)
	l.Talosctl(dir, "-e "+at+" -n "+at+" reboot") // another endpoint could be the node with the fault
	p.permission = answer.Permission
	limit := pollTolerance
	if answer.Answer == checks.Yes {
		limit += p.maxDowntime()
	}
	deadline := time.Now().Add(rebootLimit)
	p.downtime = measureDowntime(l, limit, func() bool { return bootCount(l, owner) > before || time.Now().After(deadline) })
	isYes, isBrief := answer.Answer == checks.Yes, p.downtime < pollTolerance
	hasReturned := (isYes || isBrief) && rejoinsElection(l, owner, before)
	p.isHarmless = isBrief && hasReturned
	faultName, _, _ := strings.Cut(fault, " ")
	if isYes && !hasReturned && undetectableBootFaults[faultName] == "" {
		l.T.Errorf("%s did not return after a yes\n%s", owner, r)
	}
	l.T.Logf("%s: %s; down for %s", answer.Answer, answer.Reason, p.downtime)
	if isYes && !slices.Contains(undetectableFaults, faultName) && p.downtime > limit {
		l.T.Errorf("the VIP was down for %s; can-i predicted at most %s\n%s", p.downtime, p.maxDowntime(), r)
	}
}

// faultSettleTime returns how long an operator waits after a fault before running can-i.
func faultSettleTime(fault string) time.Duration {
	if strings.HasPrefix(fault, "wrong-link") || strings.HasPrefix(fault, "maintenance") {
		return 20 * time.Second // these faults reboot the node
	}
	return 6 * time.Second // the read timeout of a connection between etcd members, plus a second
}

// rejoinsElection reports whether a node completes another boot and becomes a candidate in the VIP election.
func rejoinsElection(l *e2etest.Lab, node string, bootsBefore int) bool {
	l.T.Helper()
	for deadline := time.Now().Add(rebootLimit); time.Now().Before(deadline); time.Sleep(time.Second) {
		_, doc := l.Owner("--election")
		if doc.VIPs[0].Election == nil || bootCount(l, node) == bootsBefore {
			continue
		}
		for _, c := range doc.VIPs[0].Election.Candidates {
			if c.Hostname == node { // Node is empty if two nodes share the hostname
				return true
			}
		}
	}
	return false
}

// bootCount returns the number of times that the node has booted.
func bootCount(l *e2etest.Lab, node string) (count int) {
	l.T.Helper()
	for _, e := range l.EventLog() {
		if e.Node == node && e.Kind == "booted" {
			count++
		}
	}
	return count
}

// measureDowntime polls until the reboot is over and the VIP has been serving for several seconds. It returns
// the longest continuous downtime, and stops as soon as a downtime exceeds limit.
func measureDowntime(l *e2etest.Lab, limit time.Duration, isRebootOver func() bool) (longest time.Duration) {
	l.T.Helper()
	const steady = 4 * time.Second
	for serves, since := true, time.Now(); ; time.Sleep(100 * time.Millisecond) {
		polledAt := time.Now()
		r := l.RunVipctl("doctor", "--only", "vip-answers", "-o", "json", "--timeout", "1s")
		if now := r.Code == 0; now != serves {
			if now {
				longest = max(longest, polledAt.Sub(since))
			}
			serves, since = now, polledAt
		}
		switch lasts := polledAt.Sub(since); {
		case !serves && lasts > limit:
			return lasts
		case serves && lasts >= steady && isRebootOver():
			return longest
		}
	}
}
