//go:build linux && slow

package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/report"
)

// undetectableFaults lists the faults that cannot be detected before the VIP moves.
var undetectableFaults = []string{"port-security", "lose-garp"}

// healthyShapes lists the cluster configurations in which the owner is rebooted without a fault.
var healthyShapes = []string{
	"--control-planes 2", "--control-planes 3", "--control-planes 5",
	"--subnets 2", "--vip fd10:5::50", "--vlan 100 --vip 10.6.0.50",
}

// pollTolerance is the amount by which an outage may be overestimated, because a failed poll takes time.
const pollTolerance = 3 * time.Second

// TestPromises runs can-i for the owner while the next owner has a fault, and then reboots the owner. After a
// yes, the VIP must be serving within the predicted time. A no or "cannot tell" without a subsequent outage
// is unnecessary, which is allowed in at most 10% of the cases.
func TestPromises(t *testing.T) {
	promises, shaped := nextOwnerFaults(), make([]promise, len(healthyShapes))
	const labs = 2
	t.Run("labs", func(t *testing.T) {
		for n := range labs {
			t.Run(fmt.Sprint(n), func(t *testing.T) {
				t.Parallel()
				lab, dir := newPromiseLab(t, ""), withTalosctl(t)
				for i := n; i < len(promises); i += labs {
					t.Run(promises[i].about, func(t *testing.T) { lab.forSubtest(t).testPromise(&promises[i], promises[i].about, dir) })
				}
			})
		}
		for i, shape := range healthyShapes {
			shaped[i].about = shape
			t.Run(shape, func(t *testing.T) {
				t.Parallel()
				newPromiseLab(t, shape).testPromise(&shaped[i], "", withTalosctl(t))
			})
		}
	})
	times, quick := map[string]int{}, map[string]int{} // by answer
	for _, p := range append(promises, shaped...) {
		times[p.said.Answer]++
		if p.downtime < pollTolerance {
			quick[p.said.Answer]++
		}
	}
	careful, noes := quick[checks.No], times[checks.No]
	t.Logf("answers: %v; with an outage of less than %s: %v", times, pollTolerance, quick)
	if careful*10 > noes {
		t.Errorf("%d of %d noes were followed by no outage; want one of ten at most", careful, noes)
	}
}

// promise is an answer of can-i and the actual outcome.
type promise struct {
	about    string // the fault or the shape
	said     checks.Permission
	downtime time.Duration // the downtime of the VIP, capped at servedLimit
}

// maxDowntime returns the longest outage that a yes allows. Rebooting one of two simultaneous owners may
// cause no outage.
func (p promise) maxDowntime() (longest time.Duration) {
	for _, v := range p.said.VIPs {
		if v.Seconds != nil {
			longest = max(longest, seconds(*v.Seconds))
		}
	}
	return longest
}

// nextOwnerFaults returns the faults that can be injected on the next VIP owner.
func nextOwnerFaults() (list []promise) {
	for _, x := range faultCases {
		fault := strings.ReplaceAll(x.fault, "OWNER", "NODE")
		done := slices.ContainsFunc(list, func(p promise) bool { return p.about == fault })
		if x.then == "" && !done {
			list = append(list, promise{about: fault})
		}
	}
	return list
}

func newPromiseLab(t *testing.T, shape string) *testLab {
	return newLab(t, append([]string{"--lease-ttl", "5s", "--boot-time", "10s"}, strings.Fields(shape)...)...)
}

const servedLimit = time.Minute

// testPromise injects the fault, if any, on the next owner. It then runs can-i for the owner and reboots the
// owner.
func (l *testLab) testPromise(p *promise, fault, dir string) {
	l.t.Helper()
	if fault != "" { // some configurations always have findings
		l.waitForNoProblems()
	}
	_, doc := l.owner("--election")
	owner, next := doc.VIPs[0].Owner, ""
	for _, c := range doc.VIPs[0].Election.Candidates {
		if c.Role == "next" {
			next = c.Node
		}
	}
	at := l.address(owner)
	if fault != "" {
		l.fault("inject", strings.Fields(strings.ReplaceAll(fault, "NODE", next))...)
		defer l.waitForNoProblems()
		defer l.fault("undo", "--all")
	}
	time.Sleep(10 * time.Second) // an operator does not act at the instant of the fault
	r := l.runVipctl("can-i", "reboot", owner, "-o", "json")
	var said report.Permission
	if err := json.Unmarshal([]byte(r.stdout), &said); err != nil {
		l.t.Fatalf("%v\n%s", err, r)
	}
	before := l.bootCount(owner)
	l.talosctl(dir, "-n "+at+" reboot")
	p.said, p.downtime = said.Permission, l.measureDowntime(func() bool { return l.bootCount(owner) > before })
	l.t.Logf("%s: %s; gone for %s", said.Answer, said.Reason, p.downtime)
	excused := fault != "" && slices.Contains(undetectableFaults, strings.Fields(fault)[0])
	if said.Answer == checks.Yes && !excused && p.downtime > p.maxDowntime()+pollTolerance {
		l.t.Errorf("the VIP was gone for %s, where %s was promised\n%s", p.downtime, p.maxDowntime(), r)
	}
}

// bootCount returns the number of times that the node has booted.
func (l *testLab) bootCount(node string) (count int) {
	l.t.Helper()
	for _, e := range l.events() {
		if e.Node == node && e.Kind == "booted" {
			count++
		}
	}
	return count
}

// measureDowntime polls until the owner is back and the VIP has been serving for several seconds. It returns
// the longest continuous downtime, capped at servedLimit.
func (l *testLab) measureDowntime(isBack func() bool) (longest time.Duration) {
	l.t.Helper()
	const steady = 4 * time.Second
	for serves, since := true, time.Now(); ; time.Sleep(100 * time.Millisecond) {
		asked := time.Now()
		r := l.runVipctl("doctor", "--only", "vip-answers", "-o", "json", "--timeout", "1s")
		if now := r.code == 0; now != serves {
			if now {
				longest = max(longest, asked.Sub(since))
			}
			serves, since = now, asked
		}
		switch lasts := asked.Sub(since); {
		case !serves && lasts >= servedLimit:
			return servedLimit
		case serves && lasts >= steady && isBack():
			return longest
		}
	}
}
