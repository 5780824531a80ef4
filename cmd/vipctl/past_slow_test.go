//go:build linux && slow

package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// past is trouble that is over, and what doctor says of it a minute later. OWNER has the VIP, LEADER leads etcd, NODE does neither.
type past struct {
	name  string
	steps []string // see does
	note  string   // a regular expression for its beginning, without the time
	waits bool     // can-i does not let LEADER be upgraded yet
}

// settle is longer than doctor mistrusts what a node logs of others after its own boot.
const settle = "wait 65s"

var allPast = []past{
	{"all were rebooted by one command", []string{"reboot NODE OWNER LEADER"}, "ALL shut down at about the same time", false},
	{"all lost power", []string{"power-off NODE", "power-off OWNER", "power-off LEADER", "wait 5s", "undo --all"},
		"ALL booted at about the same time", false},
	{"the switch was off", []string{settle, "link-down NODE", "link-down OWNER", "link-down LEADER", "wait 45s", "undo --all"},
		"several etcd members lost contact with each other", false},
	{"one hung", []string{settle, "freeze NODE", "wait 2m", "undo --all"}, "other etcd members could not reach NODE, which did not reboot", false},
	{"the leader of etcd hung", []string{settle, "freeze LEADER", "wait 1m", "undo --all"}, "other etcd members could not reach LEADER, which did not reboot", false},
	{"one rebooted soon after another", []string{"reboot NODE", "wait 25s", "reboot OWNER"},
		`OWNER rebooted \d+s after NODE`, true},
	{"one crashed twice", []string{"power-off NODE", "undo --all", "sound", "wait 30s", "power-off NODE", "undo --all"},
		"NODE crashed within minutes of the previous boot", true},
	{"a disk was full", []string{settle, "etcd-kill NODE --disk-full"}, "etcd on NODE restarted because its disk was full", false},
	{"the database of etcd was full", []string{"etcd-nospace NODE", "wait 10s", "undo --all"}, "etcd on NODE reached its quota", false},
	{"etcd was killed", []string{settle, "etcd-kill NODE"}, "etcd on NODE exited for an unknown reason and restarted", false},
	{"a kube-apiserver was killed", []string{"apiserver-kill NODE --once --memory"}, "the kube-apiserver on NODE was OOM-killed", false},
	{"a certificate had expired", []string{settle, "etcd-kill NODE --expired-cert", "wait 45s", "undo --all"}, "etcd peer connections of NODE failed certificate validation", false},
}

// TestPast makes trouble, ends it, and waits a minute. Doctor must say that all is well, what happened, and nothing else. With -artifacts
// the snapshots remain.
func TestPast(t *testing.T) {
	for _, x := range allPast {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			l, dir := newLab(t, "--boot-time", "3s", "--lease-ttl", "5s"), withTalosctl(t)
			in, out := l.partsApart(dir)
			for _, step := range x.steps {
				l.does(strings.Fields(in.Replace(step)), dir)
			}
			l.untilSound()
			time.Sleep(time.Minute)

			r := l.on("doctor", "--save", filepath.Join(t.ArtifactDir(), "snapshot.json"))
			isNoted := regexp.MustCompile(`^NOTE  (\w{3} \d\d:\d\d( to \d\d:\d\d)?: )?` + x.note + `[^\n]*\n(  [^\n]*\n)*\nNo problems found[^\n]*\n$`).MatchString
			if _, afterSummary, _ := strings.Cut(out.Replace(r.stdout), "\n\n"); !isNoted(afterSummary) {
				t.Errorf("want only the note %q\n%s", x.note, r)
			}
			if r := l.on("can-i", "upgrade", in.Replace("LEADER")); x.waits != strings.HasPrefix(r.stdout, "cannot tell\n") || !x.waits && r.code != 0 {
				t.Errorf("has to wait: %v\n%s", x.waits, r)
			}
		})
	}
}

// partsApart moves the VIP if its owner leads etcd, and returns what fills in the nodes, and what takes their names out.
func (l *testLab) partsApart(dir string) (in, out *strings.Replacer) {
	l.t.Helper()
	owner, leader, other := l.parts()
	if owner == leader {
		l.talosctl(dir, "-n "+l.address(owner)+" service kubelet restart")
		l.ownerAfter(owner)
		l.untilSound()
		owner, leader, other = l.parts()
	}
	return strings.NewReplacer("OWNER", owner, "LEADER", leader, "NODE", other),
		strings.NewReplacer("cp-1, cp-2 and cp-3", "ALL", owner, "OWNER", leader, "LEADER", other, "NODE")
}

// does does a step: "reboot" with nodes, "wait" with a duration, "sound" to wait until all is well, "undo" with a fault, or a fault.
func (l *testLab) does(step []string, dir string) {
	l.t.Helper()
	switch step[0] {
	case "reboot":
		var addresses []string // while all nodes respond
		for _, node := range step[1:] {
			addresses = append(addresses, l.address(node))
		}
		for _, address := range addresses {
			l.talosctl(dir, "-n "+address+" reboot")
		}
	case "wait":
		pause, err := time.ParseDuration(step[1])
		if err != nil {
			l.t.Fatal(err)
		}
		time.Sleep(pause)
	case "sound":
		l.untilSound()
	case "undo":
		l.fault("undo", step[1:]...)
	default:
		l.fault("inject", step...)
	}
}
