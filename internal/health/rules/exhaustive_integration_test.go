//go:build integration || slow

package rules_test

import (
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TestOverridesOnSavedSnapshots also raises an etcd alarm in each snapshot. Accepting the alarm must leave all the
// blockers that the snapshot had without the alarm.
func TestOverridesOnSavedSnapshots(t *testing.T) {
	files, err := filepath.Glob(sharedTestdata + "*/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("snapshots: %d, %v; want some", len(files), err)
	}
	for _, file := range files {
		before := checkOverrides(t, file, snap.Load(t, file))
		s := snap.Load(t, file)
		for _, n := range s.Each() {
			if n.Alarms.Known() {
				n.Alarms.Value = append(n.Alarms.Value, cluster.Alarm{MemberID: n.LatestEtcd().Value.MemberID, Alarm: "NOSPACE"})
			}
		}
		for node, blockers := range checkOverrides(t, file+" with an alarm", s).blockers {
			_, remaining := checks.Override(blockers, []string{etcd.AlarmsID})
			for _, id := range idsOf(before.blockers[node]) {
				if id != etcd.AlarmsID && !slices.Contains(idsOf(remaining), id) {
					t.Errorf("%s: an accepted alarm removes the blocker %s of %s; %v remain", file, id, node, idsOf(remaining))
				}
			}
		}
	}
}

func TestNoUpgradeIsAdvisedDuringFailure(t *testing.T) {
	for name, s := range allSnapshots(t) {
		problems := problemsOf(s)
		if !slices.ContainsFunc(problems, func(p checks.Problem) bool { return p.Severity == string(checks.Fail) }) {
			continue
		}
		for _, p := range problems {
			if isAboutRelease := p.ID == "vip-release" || p.ID == "versions-alike"; isAboutRelease && upgradeAdvice.MatchString(strings.Join(p.Do, " ")) {
				t.Errorf("%s: %q advises %q", name, p.What, p.Do)
			}
		}
	}
}

// TestMissingFactsCauseNoFalseClaims removes facts from saved snapshots and makes requests fail at random layers. A
// result may become "unknown", but must not change otherwise. No step may be added that stops, wipes or restores
// anything.
func TestMissingFactsCauseNoFalseClaims(t *testing.T) {
	files, err := filepath.Glob(sharedTestdata + "snapshots/*.json")
	files = slices.DeleteFunc(files, func(file string) bool {
		reason := singleFactSnapshots[filepath.Base(file)]
		return reason != "" && reason != needsDirectProbe // the latter are tested with all other losses
	})
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	lossNames := slices.Sorted(maps.Keys(factLosses))
	snapshots, baselines := map[string]*cluster.Snapshot{}, map[string]evaluation{}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".json")
		snapshots[name] = snapshot(t, name)
		baselines[name] = evaluate(checks.Assess(snapshots[name]))
	}
	reported := map[string]bool{}
	for i := range testenv.Count(500, 10_000) {
		file := files[i%len(files)]
		name := strings.TrimSuffix(filepath.Base(file), ".json")
		// Each snapshot has its own seeds, so that a new snapshot does not change the cases of the others.
		rng := rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(name))), uint64(i/len(files))))
		reduced, lost := *snapshots[name], ""
		reduced.Nodes, reduced.VIPs = slices.Clone(reduced.Nodes), slices.Clone(reduced.VIPs) // a shallow copy suffices: facts are replaced, not mutated
		for range 1 + rng.IntN(2) {
			lossName, n := lossNames[rng.IntN(len(lossNames))], &reduced.Nodes[rng.IntN(len(reduced.Nodes))]
			if lossName == apiPortFiltered && singleFactSnapshots[filepath.Base(file)] == needsDirectProbe {
				continue
			}
			factLosses[lossName](&reduced, n)
			lost += fmt.Sprintf(" %s (%s);", lossName, n.Name)
		}
		for _, claim := range unfoundedClaims(baselines[name], evaluate(checks.Assess(&reduced))) {
			if kind, _, _ := strings.Cut(claim, ": "); !reported[name+kind] {
				reported[name+kind] = true
				t.Errorf("%s, where%s: %s", name, lost, claim)
			}
		}
	}
}

// TestTwoFaultsAreBothReported injects each pair of unrelated faults into random nodes of healthy clusters. The
// doctor must report both.
func TestTwoFaultsAreBothReported(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4)) // fixed seed for reproducibility
	for range testenv.Count(1, 30) {
		for _, one := range injectedFaults {
			for _, other := range injectedFaults {
				if one.component != "vip" { // a VIP fault is always injected second
					expectBothReported(t, rng, one, other)
				}
			}
		}
	}
}

func TestSavedSnapshotsGetSafeAdviceOnTalos115(t *testing.T) {
	files, err := filepath.Glob(sharedTestdata + "*/*.json")
	if err != nil {
		t.Fatal(err)
	}
	etcdEdits := 0
	for _, file := range files {
		s := edited(snap.Load(t, file), onRelease(talos115))
		if !slices.ContainsFunc(s.Each(), func(n *cluster.Node) bool { return n.Version.Known() }) {
			continue
		}
		problems := problemsOf(s)
		verifyFixes(t, file, problems)
		for _, p := range problems {
			advice := strings.Join(append([]string{p.Evidence, p.So}, p.Do...), "\n")
			if found := outdatedAdvice.FindString(advice); found != "" {
				t.Errorf("%s: %s has the outdated advice %q:\n%s", file, p.ID, found, advice)
			}
			if !strings.Contains(p.What, "etcd") && !strings.Contains(advice, "cluster.etcd") {
				continue
			}
			nodes := editedNodes(p)
			etcdEdits += len(nodes)
			if len(nodes) > 1 {
				t.Errorf("%s: %s restarts etcd on %v together:\n%s", file, p.ID, nodes, advice)
			}
		}
	}
	if etcdEdits == 0 {
		t.Error("no snapshot gets the advice to edit the etcd configuration")
	}
}
