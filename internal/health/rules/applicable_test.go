package rules_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// notStartedStates are the forms in which Talos reports a service whose process it has not launched. The zero value
// stands for a service that is not listed.
var notStartedStates = map[string]cluster.Service{
	"unlisted":           {},
	"initialized":        {State: "Initialized"},
	"waiting":            {State: "Waiting", Why: "Waiting for time sync"},
	"preparation failed": {State: "Failed", Why: "Failed to run pre stage: context deadline exceeded"},
}

// resetService puts a node into the boot stage, with the service in one of notStartedStates.
func resetService(n *cluster.Node, id string, state cluster.Service) {
	services := slices.DeleteFunc(slices.Clone(n.Services.Value), func(s cluster.Service) bool { return s.ID == id })
	if state.ID = id; state.State != "" {
		services = append(services, state)
	}
	n.Services, n.Stage = cluster.Got(services), cluster.Got(cluster.Stage{Stage: "booting"})
	if id == "etcd" {
		n.Etcd, n.Members = snap.Missing[cluster.EtcdStatus](cluster.Absent), snap.Missing[[]cluster.Member](cluster.Absent)
		n.EtcdLater, n.EtcdError = cluster.Fact[cluster.EtcdStatus]{Reason: cluster.NotAsked}, cluster.Fact[string]{Reason: cluster.NotAsked}
		n.Digests, n.Logs = nil, nil // the logs show that etcd has run
		n.Alarms = snap.Missing[[]cluster.Alarm](cluster.Absent)
	}
}

var (
	serviceQueryPattern = regexp.MustCompile(`(?m)do talosctl -n (\S+) (logs|service) (etcd|kubelet)$`)
	pastEtcdPattern     = regexp.MustCompile(`etcd backup[^"]|etcd has lost quorum|etcd back up|is down until etcd regains`)
)

// isNotLaunched reports whether a service's status shows that the service has no process and no log.
func isNotLaunched(n *cluster.Node, id string) (notLaunched, unlisted bool) {
	i := slices.IndexFunc(n.Services.Value, func(s cluster.Service) bool { return s.ID == id })
	if i < 0 {
		unlisted = n.Services.Known() && n.Stage.Value.Stage == "booting"
		return unlisted, unlisted
	}
	s := n.Services.Value[i]
	isHeld := strings.HasPrefix(s.Why, "Waiting for") || strings.HasPrefix(s.Why, "Failed to run pre stage")
	return s.EndedAt == "" && (isHeld || s.State == "Initialized" || (id == "etcd" && s.State == "Preparing")), false
}

func expectApplicableAdvice(t *testing.T, name string, s *cluster.Snapshot) {
	t.Helper()
	output, problems := doctorOutput(s)
	verifyFixes(t, name, problems)
	hasEtcdRun := len(s.Nodes) == 0
	for _, n := range s.Each() {
		notLaunched, _ := isNotLaunched(n, "etcd")
		hasEtcdRun = hasEtcdRun || !notLaunched || n.LatestEtcd().Known()
		for _, query := range serviceQueryPattern.FindAllStringSubmatch(output, -1) {
			notLaunched, unlisted := isNotLaunched(n, query[3])
			fails := unlisted || (notLaunched && query[2] == "logs")
			if fails && slices.Contains(strings.Split(query[1], ","), n.At()) {
				t.Errorf("%s: %q fails on %s, where the service has not started", name, query[0], n.Name)
			}
		}
	}
	if match := pastEtcdPattern.FindString(output); match != "" && !hasEtcdRun {
		t.Errorf("%s: %q, although etcd has not run:\n%s", name, match, output)
	}
}

func TestAdviceForReportedIncidents(t *testing.T) {
	for _, tt := range []struct {
		snapshot     string
		want, reject []string
	}{
		{"kubelet-image-is-damaged", []string{"image on cp-3 is damaged", "image remove", "service kubelet restart"}, []string{"machine.kubelet"}},
		{"etcd-has-never-run", []string{"until etcd starts"}, []string{"restore", "regains", "again"}},
		{"file-outside-var-stops-the-boot", []string{"10.5.0.4 dmesg", "Do not reboot another node"}, []string{"service etcd", "controller-runtime"}},
		{"load-balancer-not-in-the-certificate", []string{"certificate is not valid for 10.5.0.1", "Add 10.5.0.1 to"}, []string{"unknown host"}},
		{"liveness-probe-kills-kube-apiservers", []string{"770 times", "code 137"}, []string{"fail apiserver-ready"}},
	} {
		output, _ := doctorOutput(snapshot(t, "../reported/"+tt.snapshot))
		for _, phrase := range slices.Concat(tt.want, tt.reject) {
			if want := slices.Contains(tt.want, phrase); strings.Contains(output, phrase) != want {
				t.Errorf("%s: contains %q = %t, want %t:\n%s", tt.snapshot, phrase, !want, want, output)
			}
		}
	}
}
