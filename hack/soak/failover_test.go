//go:build linux

package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/hack/failover"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/outage"
)

func TestEvaluateFailoverOutcome(t *testing.T) {
	const fault = time.Minute
	after := func(node string, kind truth.Kind, detail string) truth.Event {
		return truth.Event{At: fault + time.Second, Node: node, Kind: kind, Detail: detail}
	}
	taken := []truth.Event{after("cp-2", truth.KeyDeleted, "vip/a1 (cp-1)"), after("cp-2", truth.Elected, "vip/b1")}
	for _, tt := range []struct {
		name     string
		events   []truth.Event // with fast failover
		downtime time.Duration // with fast failover; 3 s without it
		served   bool          // whether the owner served the API
		wrong    string
	}{
		{"nothing happened", nil, 0, true, ""},
		{"the VIP moved away from a dead node", taken, time.Second, false, ""},
		{"the VIP moved away from a node that serves the API", taken, time.Second, true, "cp-1 lost the VIP while it was serving the API"},
		{"a node that serves the API resigned", append([]truth.Event{after("cp-1", truth.Resigned, "vip/a1")}, taken...), 0, true, ""},
		{"a lease expired", append([]truth.Event{after("cp-3", truth.LeaseExpired, "a1")}, taken...), time.Minute, true, ""},
		{"the outage was longer", taken, 5 * time.Second, false, "increased the API downtime"},
		{"the outage was longer, and no monitor did anything", nil, 5 * time.Second, false, ""},
		{"the VIP moved twice", append(taken, after("cp-3", truth.Elected, "vip/c1")), 0, false, ""},
		{
			name:   "the VIP moved three times",
			events: append(taken, after("cp-3", truth.Elected, "vip/c1"), after("cp-2", truth.Elected, "vip/b2")),
			wrong:  "changed owners too often",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			fast, alone := outcome{downtime: tt.downtime, owners: []string{"cp-1"}}, outcome{downtime: 3 * time.Second, owners: []string{"cp-1"}}
			fast.analyzeEvents(tt.events, fault, func(string, time.Duration) bool { return tt.served })
			err := scenario{}.checkFastFailoverOutcome(fast, alone)
			if (err == nil) != (tt.wrong == "") || err != nil && !strings.Contains(err.Error(), tt.wrong) {
				t.Errorf("judge(%v, %v) = %v; want %q", fast, alone, err, tt.wrong)
			}
		})
	}
	again := append(slices.Clone(taken), after("cp-3", truth.KeyDeleted, "vip/b1 (cp-2)"), after("cp-3", truth.Elected, "vip/c1"))
	for movesAgain, want := range map[bool]string{true: "", false: "cp-2"} {
		fast := outcome{owners: []string{"cp-1"}, movesAgain: movesAgain}
		fast.analyzeEvents(again, fault, func(node string, _ time.Duration) bool { return node != "cp-1" })
		if fast.wronglyRevoked != want {
			t.Errorf("movesAgain %t: wronglyRevoked = %q; want %q", movesAgain, fast.wronglyRevoked, want)
		}
	}
	for again, want := range map[time.Duration]bool{time.Second: false, 2 * time.Second: true} {
		err := scenario{}.checkFastFailoverOutcome(outcome{revoked: []string{"cp-1"}, relapse: again}, outcome{downtime: time.Minute})
		if got := err != nil && strings.Contains(err.Error(), "again for"); got != want {
			t.Errorf("after a cut, clients were without the API again for %v: %v; want a complaint: %t", again, err, want)
		}
	}
	moved := outcome{revoked: []string{"cp-1"}, owners: []string{"cp-1", "cp-2", "cp-3"}}
	if err := (scenario{fault: "partition"}).checkFastFailoverOutcome(moved, outcome{downtime: time.Minute, owners: []string{"cp-1", "cp-2"}}); err == nil {
		t.Error("after a cut, agents moved the VIP twice, and that is fine; want a complaint")
	}
	withFastFailover := outcome{wronglyRevoked: "cp-1", revoked: []string{"cp-1"}, owners: []string{"cp-1"}}
	without := outcome{revoked: []string{"cp-1"}, owners: []string{"cp-1"}}
	if err := (scenario{}).checkFastFailoverOutcome(withFastFailover, without); err != nil {
		t.Errorf("the fault itself ends the lease, with fast failover and without: %v; want no complaint", err)
	}
}

func TestRegressionCases(t *testing.T) {
	for _, m := range regressionCases {
		if err := m.labSpec(failoverSetups[m.by], "/vipctl").Validate(); err != nil {
			t.Errorf("%s: %v", m, err)
		}
		roles := failover.Roles{Owner: "cp-1", Leader: "cp-2", Queue: []string{"cp-1", "cp-2", "cp-3"}}
		if m.owns == m.leads {
			roles.Leader = roles.Owner
		}
		first, fault := m.faultRequests(roles)
		for _, f := range []lab.FaultRequest{first, fault} {
			if err := lab.CheckFault(f); err != nil && f.Fault != "" {
				t.Errorf("%s: %v", m, err)
			}
		}
	}
}

func TestRelapseSince(t *testing.T) {
	c := &clients{}
	for i, answered := range []string{"xxx-----xx-----------", "xxx-xxx--------------", "---------------------", "------xxx------x-x---"} {
		c.replies = nil
		for at, r := range answered {
			result := outage.OK
			if r == 'x' {
				result = outage.Timeout
			}
			c.replies = append(c.replies, reply{From: workstation, At: time.Second + time.Duration(at)*vipProbeInterval, Result: result})
		}
		if got, want := c.downtimeAfterRecovery(0), time.Duration([]int{2, 0, 0, 2}[i])*vipProbeInterval; got != want {
			t.Errorf("again() for %s = %v; want %v", answered, got, want)
		}
	}
}

func TestScenarioLimits(t *testing.T) {
	alone := outcome{downtime: time.Minute}
	for _, tt := range []struct {
		limits scenario
		fast   outcome
	}{
		{scenario{maxDowntime: crashDowntime}, outcome{downtime: 20 * time.Second}},
		{scenario{forbidsRelapse: true}, outcome{downtime: time.Second, relapse: vipProbeInterval}},
	} {
		if err := (scenario{}).checkFastFailoverOutcome(tt.fast, alone); err != nil {
			t.Errorf("%+v without limits: %v; want no error", tt.fast, err)
		}
		if tt.limits.checkFastFailoverOutcome(tt.fast, alone) == nil {
			t.Errorf("%+v with limits: no error", tt.fast)
		}
	}
}
