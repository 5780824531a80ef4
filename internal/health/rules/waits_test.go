package rules_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	waitPattern  = regexp.MustCompile(`(?:^|\. |, (?:and )?)(?:[Ww]ait\b|Check again|Retry in)`)
	limitPattern = regexp.MustCompile(`Wait up to (\d\w+)\. If the problem remains:$`)
)

// defectOfWait returns how a fix can leave the operator waiting forever, or "".
func defectOfWait(p checks.Problem) string {
	for _, step := range p.Do {
		if waitPattern.MatchString(step) && !limitPattern.MatchString(step) {
			return "advises to wait without a limit and a next step: " + step
		}
	}
	if slices.Equal(p.Do, []string{"vipctl doctor"}) {
		return "only repeats doctor"
	}
	isPrintedByEtcd := slices.ContainsFunc(slices.Concat(p.Explains, []string{p.ID}), func(id string) bool { return strings.HasPrefix(id, "etcd-") })
	if i := slices.Index(p.Do, "vipctl etcd"); isPrintedByEtcd && i > 0 && !strings.HasSuffix(p.Do[i-1], "Then get the next step:") {
		return "refers to vipctl etcd, which prints the same advice: " + p.Do[i-1]
	}
	watches := func(command string) bool { return strings.HasSuffix(command, " -w") }
	if i := slices.IndexFunc(p.Commands, watches); i >= 0 {
		return "has a command that never exits: " + p.Commands[i]
	}
	return ""
}

// waitOf returns the limit of the first wait that doctor advises, or "".
func waitOf(s *cluster.Snapshot) string {
	for _, p := range problemsOf(s) {
		for _, step := range p.Do {
			if match := limitPattern.FindStringSubmatch(step); match != nil {
				return match[1]
			}
		}
	}
	return ""
}

// setServiceAge sets how long a service on node i has been in its state.
func setServiceAge(i int, id string, age time.Duration) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		for k := range n.Services.Value {
			if n.Services.Value[k].ID == id {
				n.Services.Value[k].Since = snap.TestTime.Add(-age)
			}
		}
	})
}

func TestAdviceToWaitExpires(t *testing.T) {
	const age = 20 * time.Second
	apiServerRestarts := snap.EditNode(3, func(n *cluster.Node) {
		n.StaticPods = cluster.Got([]cluster.StaticPod{{Name: "kube-apiserver", ChangedAt: snap.TestTime.Add(-age)}})
	})
	etcdHasStarted := func(i int) snap.Change { return setServiceAge(i, "etcd", age) }
	kubeletIsStopping := withService(3, cluster.Service{ID: "kubelet", State: cluster.ServiceStopping, Since: snap.TestTime.Add(-age)})
	for name, tt := range map[string]struct {
		changes   []snap.Change
		remaining string
	}{
		"a node is joining etcd":      {[]snap.Change{snap.NonMember(3, cluster.ServicePreparing), setServiceAge(3, "etcd", 4*time.Minute)}, "6m"},
		"a kube-apiserver restarts":   {[]snap.Change{snap.SetNodeResponse(3, snap.APIServerResponse(3, 500)), apiServerRestarts}, "2m"},
		"no member has a leader yet":  {[]snap.Change{snap.ForEachNode(snap.Leaderless), snap.ForEachNode(etcdHasStarted)}, "40s"},
		"a node is about to shut off": {[]snap.Change{snap.SetStage(3, cluster.Stage{Stage: cluster.StageRebooting}), kubeletIsStopping}, "10m"},
	} {
		s := snap.Healthy(3, tt.changes...)
		if got := waitOf(s); got != tt.remaining {
			output, _ := doctorOutput(s)
			t.Errorf("%s: doctor advises to wait for %q; want %q:\n%s", name, got, tt.remaining, output)
		}
		s.TakenAt = s.TakenAt.Add(11 * time.Minute)
		if output, _ := doctorOutput(s); waitPattern.MatchString(output) {
			t.Errorf("%s: doctor still advises to wait after the limit:\n%s", name, output)
		}
	}
}
