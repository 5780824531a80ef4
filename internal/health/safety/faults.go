package safety

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
)

// faultKubeletStopped is the fingerprint of the one BlockerReturn fault that no symptom reports. Stopped rolls store it, so
// the value must never change.
const faultKubeletStopped = "6989294a6d67394b "

// FaultsOf returns a fingerprint for each fault behind a blocker, or a single "" if the ID and the nodes identify it.
func FaultsOf(b Blocker) (faults []string, isWarning bool) {
	return strings.Split(strings.TrimSpace(b.faults), " "), b.isWarning
}

// CauseOf returns a blocker that stands for any fault of the blocker that b restates.
func CauseOf(b Blocker) Blocker {
	b.ID, b.faults, b.isWarning = b.restates, "", true
	return b
}

// FollowsConfig reports whether a blocker clears as soon as the node's active configuration is corrected.
func FollowsConfig(b Blocker) bool { return b.followsConfig }

// ConcernsEtcd reports whether a blocker is known to be about the node's etcd member.
func ConcernsEtcd(b Blocker) bool { return b.concernsEtcd }

// ConcernsImage reports whether a blocker is about the image that an upgrade or a rollback would boot.
func ConcernsImage(b Blocker) bool { return b.concernsImage || (b.ID == Upgrade.Name && b.Certain) }

// configChecks are the checks whose symptoms block a boot because of the active configuration.
var configChecks = []string{etcd.ArgumentsID, kubernetes.KubeletID, nodes.ControllersID, nodes.DiagnosticsID, nodes.TimeServersID}

// identifiedBy returns the blocker with the faults of a symptom. A component that is down is a single fault, because a
// crash loop cycles through several symptoms.
func (b Blocker) identifiedBy(s *diagnosis.AnalyzedSymptom) Blocker {
	b.isWarning = s.IsWarning()
	b.followsConfig = slices.Contains(configChecks, s.Check) || s.Is(&etcd.FirewallBlocksPeers)
	b.concernsEtcd = s.Check == etcd.ArgumentsID || s.Check == etcd.PeersID
	isDown := !b.isWarning && slices.Contains([]string{etcd.VotersID, etcd.LeaderID, kubernetes.APIServerID}, b.ID)
	if isDown || s.IsMissingFact() {
		return b
	}
	return b.withFaults(s.Faults()...)
}

// withFaults hashes the faults, because rolls store them, and an error can quote a secret.
func (b Blocker) withFaults(faults ...string) Blocker {
	for _, fault := range faults {
		b.faults += fmt.Sprintf("%.8x ", sha256.Sum256([]byte(fault)))
	}
	return b
}

// appendOrMerge appends a blocker, or adds its faults to a blocker that reads the same.
func appendOrMerge(blockers []Blocker, b Blocker) []Blocker {
	i := slices.IndexFunc(blockers, b.isDuplicateOf)
	if i < 0 {
		return append(blockers, b)
	}
	blockers[i].faults += b.faults
	return blockers
}
