//go:build linux && slow

package doctor

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// pastIncident is a resolved fault and what doctor prints about it a minute later. OWNER is the VIP owner,
// LEADER is the etcd leader, and NODE is neither.
type pastIncident struct {
	name          string
	steps         []string // see runStep
	note          string   // a regular expression for the start of the only note, without the time
	event         string   // a regular expression for an event in the timeline
	blocksUpgrade bool     // whether can-i still withholds permission to upgrade LEADER
}

// settle separates an incident from the boot of the lab.
const settle = "wait 65s"

var pastIncidents = []pastIncident{
	{
		name: "all nodes rebooted together", steps: []string{"reboot NODE OWNER LEADER"},
		note: "ALL shut down at about the same time", event: "NODE: shut down",
	},
	{
		name: "all nodes lost power", steps: []string{"power-off NODE", "power-off OWNER", "power-off LEADER", "wait 5s", "undo --all"},
		note: "ALL booted at about the same time", event: "NODE: booted after a crash or power loss",
	},
	{
		name: "network switch was down", steps: []string{settle, "link-down NODE", "link-down OWNER", "link-down LEADER", "wait 45s", "undo --all"},
		note: "several etcd members lost contact with each other", event: `etcd lost its leader LEADER \(`,
	},
	{
		name: "follower froze", steps: []string{settle, "freeze NODE", "wait 2m", "undo --all"},
		note: "other etcd members could not reach NODE", event: "etcd could not reach its peer NODE",
	},
	{
		name: "etcd leader froze", steps: []string{settle, "freeze LEADER", "wait 1m", "undo --all"},
		note: "other etcd members could not reach LEADER", event: "etcd lost its leader LEADER",
	},
	{
		name: "two reboots in quick succession", steps: []string{"reboot NODE", "wait 25s", "reboot OWNER"},
		note: `OWNER rebooted \d+s after NODE`, event: "(?s)NODE: shut down.*OWNER: shut down",
	},
	{
		name: "node crashed twice", steps: []string{"power-off NODE", "undo --all", "healthy", "wait 30s", "power-off NODE", "undo --all"},
		note: "NODE crashed within minutes of the previous boot", event: "NODE: booted after a crash or power loss", blocksUpgrade: true,
	},
	{
		name: "disk was full", steps: []string{settle, "etcd-kill NODE --disk-full"},
		note: "etcd on NODE restarted because its disk was full", event: "NODE: etcd exited and was restarted: .*no space left on device",
	},
	{
		name: "etcd reached its quota", steps: []string{"etcd-nospace NODE", "wait 10s", "undo --all"},
		note: "etcd on NODE reached its quota", event: "NODE: etcd reached its quota",
	},
	{
		name: "etcd was killed", steps: []string{settle, "etcd-kill NODE"},
		note: "etcd on NODE exited and restarted", event: "NODE: etcd exited and was restarted",
	},
	{
		name: "kube-apiserver was OOM-killed", steps: []string{"apiserver-kill NODE --once --memory"},
		note: "the kube-apiserver on NODE was OOM-killed", event: `NODE: kube-apiserver exited with code 137 \(OOMKilled\)`,
	},
	{
		name: "etcd certificate had expired", steps: []string{settle, "etcd-kill NODE --expired-cert", "wait 45s", "undo --all"},
		note: "etcd peer connections of NODE failed certificate validation", event: "etcd could not reach its peer .*certificate",
	},
}

// TestPastIncidents injects and undoes faults, and then waits a minute. Doctor must report no problem, and its timeline
// must show the incident. With -artifacts, the snapshots are kept.
func TestPastIncidents(t *testing.T) {
	t.Parallel()
	notes := regexp.MustCompile(`(?m)^NOTE  (?:\w{3} \d\d:\d\d(?: to \d\d:\d\d)?: )?(.*)`)
	for _, x := range pastIncidents {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			l, dir := e2etest.NewLab(t, "--boot-time", "3s", "--lease-ttl", "5s"), e2etest.TalosctlDir(t)
			in, out := separateRoles(l, dir)
			for _, step := range x.steps {
				runStep(l, strings.Fields(in.Replace(step)), dir)
			}
			l.WaitForNoProblems()
			time.Sleep(time.Minute)

			r := l.RunVipctl("doctor", "--since", "1h", "--save", filepath.Join(t.ArtifactDir(), "snapshot.json"))
			findings, timeline, _ := strings.Cut(out.Replace(r.Stdout), "\nTimeline since ")
			var noted []string
			for _, match := range notes.FindAllStringSubmatch(findings, -1) {
				noted = append(noted, match[1])
			}
			hasOnlyNote := len(noted) == 1 && regexp.MustCompile("^"+x.note).MatchString(noted[0])
			if r.Code != 0 || !hasOnlyNote {
				t.Errorf("want exit code 0 and only the note %q\n%s", x.note, r)
			}
			if !regexp.MustCompile(x.event).MatchString(timeline) {
				t.Errorf("want %q in the timeline\n%s", x.event, r)
			}
			upgrade := l.RunVipctl("can-i", "upgrade", in.Replace("LEADER"))
			if x.blocksUpgrade != strings.HasPrefix(upgrade.Stdout, "cannot tell\n") || (!x.blocksUpgrade && upgrade.Code != 0) {
				t.Errorf("want the upgrade blocked: %v\n%s", x.blocksUpgrade, upgrade)
			}
		})
	}
}

// separateRoles moves the VIP if its owner is the etcd leader. It returns replacers from placeholders to node
// names and back.
func separateRoles(l *e2etest.Lab, dir string) (in, out *strings.Replacer) {
	l.T.Helper()
	owner, leader, other := l.Roles()
	if owner == leader {
		l.Talosctl(dir, "-n "+l.Address(owner)+" service kubelet restart")
		l.WaitForNewOwner(owner)
		l.WaitForNoProblems()
		owner, leader, other = l.Roles()
	}
	return strings.NewReplacer("OWNER", owner, "LEADER", leader, "NODE", other),
		strings.NewReplacer("cp-1, cp-2 and cp-3", "ALL", owner, "OWNER", leader, "LEADER", other, "NODE")
}

// runStep runs one step: "reboot" with nodes, "wait" with a duration, "healthy" to wait until the cluster is
// healthy, "undo" with a fault, or a fault to inject.
func runStep(l *e2etest.Lab, step []string, dir string) {
	l.T.Helper()
	switch step[0] {
	case "reboot":
		var addresses []string // resolved while all nodes are reachable
		for _, node := range step[1:] {
			addresses = append(addresses, l.Address(node))
		}
		for _, address := range addresses {
			l.Talosctl(dir, "-n "+address+" reboot")
		}
	case "wait":
		pause, err := time.ParseDuration(step[1])
		if err != nil {
			l.T.Fatal(err)
		}
		time.Sleep(pause)
	case "healthy":
		l.WaitForNoProblems()
	case "undo":
		l.Fault("undo", step[1:]...)
	default:
		l.Fault("inject", step...)
	}
}
