//go:build linux && slow

package main

import (
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/report"
)

var seed = flag.Uint64("seed", uint64(time.Now().Unix()), "which faults TestShuffledFaults makes") //nolint:gosec // a number of seconds

// intermittentFaults lists the faults that flap or add latency. Detecting them takes more than one poll.
var intermittentFaults = []faultCase{
	{fault: "loss NODE --percent 40", first: "nodes-answer"},
	{fault: "delay NODE --delay 200ms", first: "nodes-answer"},
	{fault: "partition NODE", first: "nodes-answer", then: "on and off"},
	{fault: "apiserver-kill NODE", first: "apiserver-ready", then: "on and off"},
	{fault: "etcd-kill NODE --hold", first: "etcd-voters-healthy", then: "on and off"},
	{fault: "api-refuse NODE", first: "nodes-answer", then: "on and off"},
}

// TestShuffledFaults injects one or two random faults, some of them intermittent. Doctor must identify each
// fault, and its suggested commands must fix the faults that commands can fix.
func TestShuffledFaults(t *testing.T) {
	const rounds = 12
	t.Logf("-seed %d makes the same faults", *seed)
	random := rand.New(rand.NewPCG(*seed, 0)) //nolint:gosec // only to choose
	lab, dir := newLab(t, "--lease-ttl", "2s"), withTalosctl(t)
	shown := slices.DeleteFunc(slices.Concat(faultCases, intermittentFaults), func(x faultCase) bool {
		isReboot := x.then == "reboot" || slices.Contains([]string{"wrong-link", "maintenance"}, strings.Fields(x.fault)[0])
		return x.first == "" || isReboot // a reboot cannot be undone immediately
	})
	for range rounds {
		chosen := []faultCase{shown[random.IntN(len(shown))]}
		if other := shown[random.IntN(len(shown))]; random.IntN(2) == 0 && other.first != chosen[0].first && !strings.Contains(other.fault+chosen[0].fault, "port-security") {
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
			names = append(names, strings.TrimSpace(x.fault+" "+x.then))
		}
		if !t.Run(strings.Join(names, " and "), func(t *testing.T) { lab.forSubtest(t).diagnoseAndFix(chosen, dir) }) {
			lab, dir = newLab(t, "--lease-ttl", "2s"), withTalosctl(t)
		}
	}
}

// diagnoseAndFix injects the faults, waits until doctor reports each, applies the fixes, and waits until the
// cluster is healthy.
func (l *testLab) diagnoseAndFix(faults []faultCase, dir string) {
	l.t.Helper()
	l.waitForNoProblems()
	in, _ := l.placeholders()
	defer l.waitForNoProblems()
	defer l.fault("undo", "--all")
	var unnamed []string
	for _, x := range faults {
		l.fault("inject", strings.Fields(in.Replace(x.fault))...)
		unnamed = append(unnamed, x.first)
	}
	var doc report.DoctorReport
	for end, isOn := time.Now().Add(time.Minute), true; len(unnamed) > 0; isOn = !isOn {
		var r result
		r, doc = l.runDoctor()
		unnamed = slices.DeleteFunc(unnamed, func(id string) bool {
			return slices.ContainsFunc(doc.Problems, func(p checks.Problem) bool { return p.ID == id || slices.Contains(p.Explains, id) })
		})
		if len(unnamed) > 0 && time.Now().After(end) {
			l.t.Fatalf("the doctor does not name %v\n%s", unnamed, r)
		}
		for _, x := range faults {
			if x.then == "" {
				continue
			}
			verb, words := "inject", strings.Fields(in.Replace(x.fault))
			if isOn {
				verb, words = "undo", words[:2]
			}
			l.fault(verb, words...)
		}
	}
	if len(faults) > 1 || faults[0].why != "" || slices.ContainsFunc(intermittentFaults, func(x faultCase) bool { return x.fault == faults[0].fault }) {
		return // requires manual repair
	}
	for _, line := range doc.Problems[0].Do {
		if args, ok := strings.CutPrefix(line, "talosctl "); ok {
			l.talosctl(dir, args)
		}
	}
	l.waitForNoProblems()
}
