//go:build integration || slow

package rules_test

import (
	"fmt"
	"hash/crc32"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// unknownReasons lists every reason why a requested fact can be unknown.
var unknownReasons = []cluster.Reason{
	cluster.Unauthorized, cluster.Unsupported, cluster.Absent, cluster.Silent, cluster.Failed, cluster.Refused,
	cluster.NoConnection, cluster.WrongCertificate, cluster.Expired, cluster.WrongName, cluster.Maintenance,
}

// factLoss makes one fact unknown.
type factLoss struct {
	owner  string // the field of cluster.Snapshot that lists the nodes or VIPs
	field  string
	reason cluster.Reason
	node   string // "" for every node or VIP
}

func (l factLoss) String() string {
	return fmt.Sprintf("%s[%s].%s is unknown (%q)", l.owner, l.node, l.field, l.reason)
}

// everyFact returns a loss for each fact of a node or VIP. Other tests cover unreachable nodes.
func everyFact() (losses []factLoss) {
	for _, owner := range []string{"Nodes", "VIPs"} {
		list, _ := reflect.TypeFor[cluster.Snapshot]().FieldByName(owner)
		for field := range list.Type.Elem().Fields() {
			if strings.HasPrefix(field.Type.Name(), "Fact[") && field.Name != "Reachable" {
				losses = append(losses, factLoss{owner: owner, field: field.Name})
			}
		}
	}
	return losses
}

// apply returns a copy of the snapshot without the fact, and whether the copy differs.
func (l factLoss) apply(s *cluster.Snapshot) (reduced *cluster.Snapshot, differs bool) {
	reduced = new(*s)
	reduced.Nodes, reduced.VIPs = slices.Clone(s.Nodes), slices.Clone(s.VIPs)
	if s.Earlier != nil {
		reduced.Earlier, _ = l.apply(s.Earlier)
	}
	for i, owner := range reflect.ValueOf(reduced).Elem().FieldByName(l.owner).Seq2() {
		fact := owner.FieldByName(l.field)
		was := cluster.Reason(fact.FieldByName("Reason").String())
		isTimeout := was == cluster.Silent // which is itself evidence of load
		if was == cluster.NotAsked || isTimeout || (l.node != "" && s.Nodes[i.Int()].Name != l.node) {
			continue
		}
		fact.SetZero()
		fact.FieldByName("Reason").SetString(string(l.reason))
		fact.FieldByName("Detail").SetString("the test removed the fact")
		differs = differs || was != l.reason
	}
	return reduced, differs
}

// isRoutine reports whether most workstations lack the fact for this reason. Only a privileged process on the nodes'
// network can use ARP and the neighbor table.
func (l factLoss) isRoutine() bool {
	needsLink := l.field == "ARP" || l.field == "Neighbour"
	return needsLink && (l.reason == cluster.Unauthorized || l.reason == cluster.Unsupported)
}

// TestMissingFactsNeverImproveAResult removes one fact at a time from every snapshot with a problem. A check that reported
// the problem must not pass, and can-i must not turn from no to a plain yes. If this test fails, add the fact to the
// Evidence of the check. A fact that can-i relies on must also state what it Confirms.
func TestMissingFactsNeverImproveAResult(t *testing.T) {
	files, err := filepath.Glob(sharedTestdata + "*/*.json")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		t.Run(strings.TrimPrefix(file, sharedTestdata), func(t *testing.T) {
			t.Parallel()
			s := snap.Load(t, file)
			problems := findProblems(s)
			if len(problems.checks)+len(problems.unsafeNodes) == 0 {
				return
			}
			for _, fact := range everyFact() {
				turn := int(crc32.ChecksumIEEE([]byte(filepath.Base(file)+fact.field)) >> 8) // independent of other files and facts
				for _, loss := range varyLoss(fact, s, turn) {
					if reduced, differs := loss.apply(s); differs && !loss.isRoutine() {
						problems.checkNoneIsHidden(t, checks.Assess(reduced), loss)
					}
				}
			}
		})
	}
}

// varyLoss returns the variants of a loss that the current tier tests. The turn selects the reasons.
func varyLoss(fact factLoss, s *cluster.Snapshot, turn int) (losses []factLoss) {
	for i := range reasonsPerFact {
		fact.reason = unknownReasons[(turn+i*len(unknownReasons)/reasonsPerFact)%len(unknownReasons)]
		losses = append(losses, fact)
	}
	if reasonsPerFact == 1 || fact.owner != "Nodes" {
		return losses
	}
	for i, n := range s.Nodes {
		fact.node, fact.reason = n.Name, unknownReasons[(turn+i)%len(unknownReasons)]
		losses = append(losses, fact)
	}
	return losses
}

// knownProblems are the checks that warn or fail, and the nodes that must not be rebooted, with all facts.
type knownProblems struct {
	checks      []checks.Check
	unsafeNodes []string
}

func findProblems(s *cluster.Snapshot) (known knownProblems) {
	a, all := checks.Assess(s), checks.All()
	for i, r := range a.Run(all) {
		if r.Status == checks.Fail || r.Status == checks.Warn {
			known.checks = append(known.checks, all[i])
		}
	}
	permissions, _ := a.InOrder(checks.Reboot)
	for _, p := range permissions {
		if p.Answer == checks.No {
			known.unsafeNodes = append(known.unsafeNodes, p.Node)
		}
	}
	return known
}

// caveatAboutLoss matches a caveat that quotes the detail of the removed fact. Another caveat does not excuse a yes.
var caveatAboutLoss = regexp.MustCompile(`could not check [^;]*the test removed the fact`)

func (known knownProblems) checkNoneIsHidden(t *testing.T, a *checks.Assessment, loss factLoss) {
	t.Helper()
	results := a.Run(known.checks)
	for _, r := range results {
		isNamed := slices.ContainsFunc(a.Unchecked(results), func(u checks.Unchecked) bool { return u.Check == r.ID })
		switch {
		case r.Status == checks.Pass:
			t.Errorf("%s passes if %s", r.ID, loss)
		case r.Status == checks.Skip && !isNamed:
			t.Errorf("%s is skipped without notice if %s: %s", r.ID, loss, r.Message)
		}
	}
	for _, node := range known.unsafeNodes {
		p, err := a.CanI(checks.Reboot, node)
		if err == nil && p.Answer == checks.Yes && !caveatAboutLoss.MatchString(p.Reason) {
			t.Errorf("can-i reboot %s is a plain yes if %s: %s", node, loss, p.Reason)
		}
	}
}

// reasonsPerFact is the number of reasons for which each fact is removed from each snapshot.
var reasonsPerFact = testenv.Count(1, 2)
