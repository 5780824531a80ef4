package rules_test

import (
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const talos115 = "v1.15.0-beta.0"

func onRelease(tag string) snap.Change {
	return func(s *cluster.Snapshot) {
		for _, n := range s.Each() {
			if n.Version.Known() {
				n.Version.Value.Tag = tag
			}
		}
	}
}

// outdatedAdvice matches the advice that is wrong on Talos 1.15.
var outdatedAdvice = regexp.MustCompile(
	`(containers|logs) -k|[Rr]eboot the nodes|only a reboot restarts etcd|(at the|after its) next reboot|cluster\.etcd\.\w+\b($|[^ ]| [^(])`,
)

// editedNodes returns the addresses of the nodes whose machine configuration a fix edits.
func editedNodes(p checks.Problem) (addresses []string) {
	for _, command := range slices.Concat(p.Commands, p.Alternatives) {
		if strings.HasSuffix(command, " edit machineconfig") {
			addresses = append(addresses, strings.Split(strings.Fields(command)[2], ",")...)
		}
	}
	return addresses
}

func TestEtcdChangeRespectsQuorum(t *testing.T) {
	nearlyFull := func(s *cluster.Snapshot) {
		for i := range s.Nodes {
			snap.SetDatabaseSize(i+1, 1900)(s)
		}
	}
	for name, tt := range map[string]struct {
		snapshot    *cluster.Snapshot
		wantEdited  string
		wantsReboot bool
	}{
		"Talos 1.14":               {snap.Healthy(3, nearlyFull, onRelease("v1.14.5")), "192.0.2.1 192.0.2.2 192.0.2.3", true},
		"VIP owner is not first":   {snap.Healthy(3, nearlyFull, onRelease(talos115)), "192.0.2.2", false},
		"during the upgrade":       {snap.Healthy(3, nearlyFull, onRelease("v1.14.5"), snap.SetTalosRelease(3, talos115)), "192.0.2.2", true},
		"stopped member is first":  {snap.Healthy(3, nearlyFull, onRelease(talos115), snap.EtcdStopped(3)), "192.0.2.3", false},
		"affected member is first": {snap.Healthy(3, snap.SetDatabaseSize(3, 1900), onRelease(talos115)), "192.0.2.3", false},
		"another node is down":     {snap.Healthy(3, nearlyFull, onRelease(talos115), snap.PoweredOff(3)), "", false},
		"single node":              {snap.Healthy(1, nearlyFull, onRelease(talos115)), "192.0.2.1", false},
		"two nodes":                {snap.Healthy(2, nearlyFull, onRelease(talos115)), "192.0.2.2", false},
	} {
		problems := problemsOf(tt.snapshot)
		i := slices.IndexFunc(problems, func(p checks.Problem) bool { return p.ID == "etcd-alarms" })
		if i < 0 {
			t.Fatalf("%s: problems = %+v; want etcd-alarms", name, problems)
		}
		fix := strings.Join(problems[i].Do, "\n")
		if got := strings.Join(editedNodes(problems[i]), " "); got != tt.wantEdited || strings.Contains(fix, "reboot") != tt.wantsReboot {
			t.Errorf("%s: edited nodes = %q; want %q, and a reboot: %t\n%s", name, got, tt.wantEdited, tt.wantsReboot, fix)
		}
	}
}

// Since Talos 1.15, etcd also listens on the advertised subnets, and may restart when its node acquires a VIP in them.
func TestAdviceOnEtcdSubnetsExcludesEachVIP(t *testing.T) {
	files, err := filepath.Glob(sharedTestdata + "*/*.json")
	if err != nil {
		t.Fatal(err)
	}
	advised := 0
	for _, file := range files {
		s := snap.Load(t, file)
		for _, p := range problemsOf(s) {
			fix := strings.Join(p.Do, "\n")
			if !strings.Contains(fix, "advertisedSubnets") {
				continue
			}
			advised++
			for _, v := range s.VIPs {
				if exclusion := "!" + netip.PrefixFrom(v.Addr, v.Addr.BitLen()).String(); strings.Count(fix, exclusion) != 1 {
					t.Errorf("%s: want %s once in:\n%s", file, exclusion, fix)
				}
			}
		}
	}
	if advised == 0 {
		t.Error("no snapshot has advice on advertisedSubnets")
	}
}
