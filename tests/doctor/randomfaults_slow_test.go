//go:build linux && slow

package doctor

import (
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// The default seed is fixed so that a run is repeatable. It draws a pair that canCombine must reject.
var seed = flag.Uint64("seed", 1798347245, "random seed for TestRandomFaults")

// intermittentFaults lists the faults that flap or add latency. Detecting them takes more than one poll.
var intermittentFaults = []faultCase{
	{fault: "loss NODE --percent 40", checkID: "nodes-answer"},
	{fault: "delay NODE --delay 200ms", checkID: "nodes-answer"},
	{fault: "partition NODE", checkID: "nodes-answer", trigger: "flapping"},
	{fault: "apiserver-kill NODE", checkID: "apiserver-ready", trigger: "flapping"},
	{fault: "etcd-kill NODE --hold", checkID: "etcd-voters-healthy", trigger: "flapping"},
	{fault: "api-refuse NODE", checkID: "nodes-answer", trigger: "flapping"},
}

// TestRandomFaults injects one or two random faults, some of them intermittent. Doctor must identify each
// fault, and its suggested commands must fix the faults that commands can fix.
func TestRandomFaults(t *testing.T) {
	t.Parallel()
	const rounds = 12
	t.Logf("-seed %d reproduces these faults", *seed)
	random := rand.New(rand.NewPCG(*seed, 0)) // only to choose
	lab := newOperator(t)
	detectable := slices.DeleteFunc(slices.Concat(faultCases, intermittentFaults), func(x faultCase) bool {
		isReboot := strings.HasPrefix(x.trigger, "reboot") || slices.Contains([]string{"wrong-link", "maintenance"}, strings.Fields(x.fault)[0])
		return x.checkID == "" || isReboot // a reboot cannot be undone immediately
	})
	for range rounds {
		chosen := []faultCase{detectable[random.IntN(len(detectable))]}
		if other := detectable[random.IntN(len(detectable))]; random.IntN(2) == 0 && canCombine(chosen[0], other) {
			if !strings.Contains(chosen[0].fault, "OWNER") { // put the two faults on different nodes
				other.fault = strings.Replace(other.fault, "NODE", "OWNER", 1)
			} else {
				other.fault = strings.Replace(other.fault, "OWNER", "NODE", 1)
			}
			chosen = append(chosen, other)
		}
		var names []string
		for i, x := range chosen {
			if strings.HasPrefix(x.fault, "duplicate-hostname") { // the second fault can make a node unreachable, which hides its hostname
				chosen[i].fault += " --as OTHER"
				x = chosen[i]
			}
			names = append(names, strings.TrimSpace(x.fault+" "+x.trigger))
		}
		if !t.Run(strings.Join(names, " and "), func(t *testing.T) { diagnoseAndFix(lab.forSubtest(t), chosen) }) {
			lab = newOperator(t)
		}
	}
}

var (
	// memberChanges lists the faults that change an etcd member, which requires a quorum of the other members.
	memberChanges = []string{"new-address", "member-removed", "own-etcd", "learner-stuck"}
	// memberLosses lists the faults that leave etcd with two working voters.
	memberLosses = []string{"power-off", "freeze", "partition", "link-down", "etcd-kill", "member-removed", "own-etcd", "learner-stuck"}
)

// canCombine reports whether two faults can be injected on different nodes and detected separately.
func canCombine(first, second faultCase) bool {
	if first.checkID == second.checkID || strings.Contains(first.fault+second.fault, "port-security") {
		return false
	}
	if slices.Contains(memberLosses, strings.Fields(first.fault)[0]) && slices.Contains(memberChanges, strings.Fields(second.fault)[0]) {
		return false
	}
	// The second fault goes to the owner unless the first one does, and the owner cannot get the VIP a second time.
	return second.checkID != "vip-one-owner" || strings.Contains(first.fault, "OWNER")
}

// diagnoseAndFix injects the faults, waits until doctor reports each, applies the fixes, and waits until the
// cluster is healthy.
func diagnoseAndFix(o operator, faults []faultCase) {
	l := o.Lab
	l.T.Helper()
	l.WaitForNoProblems()
	in, _ := placeholders(l)
	defer l.WaitForNoProblems()
	defer l.Fault("undo", "--all")
	var unreported []string
	for _, x := range faults {
		l.Fault("inject", strings.Fields(in.Replace(x.fault))...)
		unreported = append(unreported, x.checkID)
	}
	var doc report.DoctorReport
	for end, isOn := time.Now().Add(time.Minute), true; len(unreported) > 0; isOn = !isOn {
		var r e2etest.Result
		r, doc = l.RunDoctor()
		unreported = slices.DeleteFunc(unreported, func(id string) bool {
			return slices.ContainsFunc(doc.Problems, func(p checks.Problem) bool { return p.ID == id || slices.Contains(p.Explains, id) })
		})
		if len(unreported) > 0 && time.Now().After(end) {
			l.T.Fatalf("doctor does not report %v\n%s", unreported, r)
		}
		for _, x := range faults {
			if x.trigger == "" {
				continue
			}
			verb, words := "inject", strings.Fields(in.Replace(x.fault))
			if isOn {
				verb, words = "undo", words[:2]
			}
			l.Fault(verb, words...)
		}
	}
	if len(faults) > 1 || faults[0].reason != "" || slices.ContainsFunc(intermittentFaults, func(x faultCase) bool { return x.fault == faults[0].fault }) {
		return // requires manual repair
	}
	o.applyFix(l.CurrentProblems(doc)[0], in.Replace("OWNER"), in.Replace(faults[0].edit))
	l.WaitForNoProblems()
}
