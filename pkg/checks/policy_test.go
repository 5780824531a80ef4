package checks

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func blockerIDs(blockers []Blocker) []string {
	var ids []string
	for _, b := range blockers {
		ids = text.AppendUnique(ids, b.ID)
	}
	return ids
}

func rebootOfOwner(procedure Procedure) Request {
	return Request{Action: Reboot, Procedure: procedure, Node: "cp-1", VIPs: []netip.Addr{snap.TestVIP}}
}

// onlyOwnerHasVIP removes the VIP from the machine configuration of cp-2 and cp-3.
func onlyOwnerHasVIP(s *cluster.Snapshot) {
	for i := 2; i <= 3; i++ {
		snap.SetConfiguredVIPs(i)(s)
		snap.SetCampaigningLinks(i)(s)
	}
}

func TestOverrideLeavesOtherBlockers(t *testing.T) {
	noSpace, badArgument := snap.RaiseAlarm("a1", "NOSPACE"), snap.SetEtcdArgument(1, "enable-v2")
	for _, tt := range []struct {
		name      string
		snapshot  *cluster.Snapshot
		procedure Procedure
		accept    string
		want      []string
	}{
		{
			name:      "an alarm does not hide a missing successor",
			snapshot:  snap.Healthy(3, onlyOwnerHasVIP, noSpace),
			procedure: Drill,
			accept:    etcd.AlarmsID,
			want:      []string{BlockerSuccessor},
		},
		{
			name:      "a missing successor does not hide a failing boot",
			snapshot:  snap.Healthy(3, onlyOwnerHasVIP, badArgument),
			procedure: Drill,
			accept:    BlockerSuccessor,
			want:      []string{BlockerReturn},
		},
		{
			name:      "a missing successor does not hide a failing handover",
			snapshot:  snap.Healthy(5, snap.InOtherSubnet(2), snap.SetEtcdLeader(1, "")),
			procedure: Manual,
			accept:    BlockerSuccessor,
			want:      []string{BlockerOwner},
		},
		{
			name:      "quorum does not hide a failing boot",
			snapshot:  snap.Healthy(2, badArgument),
			procedure: Roll,
			accept:    BlockerQuorum,
			want:      []string{BlockerReturn},
		},
		{
			name:      "a roll of one node needs only quorum",
			snapshot:  snap.Healthy(1),
			procedure: Roll,
			accept:    BlockerQuorum,
		},
		{
			name:      "a roll of two nodes needs only quorum",
			snapshot:  snap.Healthy(2),
			procedure: Roll,
			accept:    BlockerQuorum,
		},
		{
			name:      "a drill cannot override quorum",
			snapshot:  snap.Healthy(2),
			procedure: Drill,
			accept:    BlockerQuorum,
			want:      []string{BlockerQuorum},
		},
		{
			name:      "a roll of three nodes cannot override quorum",
			snapshot:  snap.Healthy(3, snap.Partitioned(2, 3)),
			procedure: Roll,
			accept:    BlockerQuorum,
			want:      []string{etcd.PeersID, BlockerQuorum},
		},
	} {
		_, remaining := Override(Assess(tt.snapshot).Blockers(rebootOfOwner(tt.procedure)), []string{tt.accept})
		if got := blockerIDs(remaining); !slices.Equal(got, tt.want) {
			t.Errorf("%s: --accept %s leaves %+v; want %v", tt.name, tt.accept, remaining, tt.want)
		}
	}
}

func TestCanIListsEveryBlocker(t *testing.T) {
	p, err := Assess(snap.Healthy(3, onlyOwnerHasVIP, snap.RaiseAlarm("a1", "NOSPACE"))).CanI(Reboot, "cp-1")
	if want := []string{etcd.AlarmsID, BlockerSuccessor}; err != nil || !slices.Equal(blockerIDs(p.Blockers), want) {
		t.Fatalf("CanI = %+v, %v; want the blockers %v", p, err, want)
	}
	if p.Answer != No || p.Reason != p.Blockers[0].Reason {
		t.Errorf("CanI = %+v; want no, with the reason of the first blocker", p)
	}
}

func TestCertainBlockerTakesPrecedence(t *testing.T) {
	p := Permission{Answer: Yes, VIPs: []MovedVIP{{Seconds: new(1.0)}}}
	p.Block(Blocker{ID: BlockerQuorum, Reason: "first"})
	p.Block(Blocker{ID: BlockerDrill, Reason: "second", Certain: true})
	if p.Answer != No || p.Reason != "second" || p.VIPs[0].Seconds != nil {
		t.Errorf("permission = %+v; want no for the second reason, without a failover time", p)
	}
	if got, want := blockerIDs(p.Blockers), []string{BlockerDrill, BlockerQuorum}; !slices.Equal(got, want) {
		t.Errorf("blockers = %v; want %v", got, want)
	}
}

func TestRefusalText(t *testing.T) {
	var got strings.Builder
	for _, s := range []*cluster.Snapshot{snap.Healthy(3, onlyOwnerHasVIP, snap.RaiseAlarm("a1", "NOSPACE")), snap.Healthy(3, snap.PoweredOff(3))} {
		refusal := &BlockedError{Blockers: Assess(s).Blockers(rebootOfOwner(Drill))}
		fmt.Fprintf(&got, "%s\nhint: %s\nas one line: %v\n\n", strings.Join(refusal.Lines(), "\n"), refusal.Hint(), refusal)
	}
	golden.Compare(t, "testdata/refusals.txt", got.String())
}

func TestDocsListOverridableBlockers(t *testing.T) {
	page, err := os.ReadFile("../../docs/safety.md")
	if err != nil {
		t.Fatal(err)
	}
	var documented []string
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(line, "|")
		if len(cells) > 2 && strings.TrimSpace(cells[2]) == "yes" {
			documented = append(documented, strings.Split(strings.ReplaceAll(strings.TrimSpace(cells[1]), "`", ""), ", ")...)
		}
	}
	slices.Sort(documented)
	if want := slices.Sorted(slices.Values(Acceptable())); !slices.Equal(documented, want) {
		t.Errorf("docs/safety.md lists %v as overridable; want %v", documented, want)
	}
}
