package checks

import (
	"slices"
	"testing"

	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
)

func TestOverrideAcceptsOnlyConsequencesOfListedCauses(t *testing.T) {
	cause := Blocker{ID: etcd.VotersID, Overridable: true}
	consequence := Blocker{ID: nodes.ReadyID, Overridable: true}.Restating(cause.ID)
	for accept, want := range map[string][]Blocker{
		cause.ID:       {cause, consequence},
		consequence.ID: {consequence},
		etcd.AlarmsID:  nil,
		"":             nil,
	} {
		if got, _ := Override([]Blocker{cause, consequence}, []string{accept}); !slices.Equal(got, want) {
			t.Errorf("--accept %q accepts %+v; want %+v", accept, got, want)
		}
	}
}

func TestScopeCoversOnlyBlockersThatWereListed(t *testing.T) {
	scope := Scope{}.With(Blocker{ID: etcd.VotersID, Certain: true}, Blocker{ID: etcd.PeersID})
	for name, tt := range map[string]struct {
		blocker Blocker
		want    bool
	}{
		"same blocker":             {blocker: Blocker{ID: etcd.VotersID, Certain: true}, want: true},
		"has become uncertain":     {blocker: Blocker{ID: etcd.VotersID}, want: true},
		"has become certain":       {blocker: Blocker{ID: etcd.PeersID, Certain: true}},
		"another ID":               {blocker: Blocker{ID: etcd.AlarmsID}},
		"lagging machine status":   {blocker: Blocker{ID: nodes.ReadyID}.Restating(etcd.VotersID), want: true},
		"unrelated machine status": {blocker: Blocker{ID: nodes.ReadyID}},
		"another new consequence":  {blocker: Blocker{ID: etcd.LeaderID}.Restating(etcd.VotersID)},
	} {
		if got := scope.Covers(tt.blocker); got != tt.want {
			t.Errorf("%s: Covers = %t; want %t", name, got, tt.want)
		}
	}
}

func TestScopeWithReturnsACopyWithoutDuplicates(t *testing.T) {
	base, alarm := make(Scope, 0, 2), Blocker{ID: etcd.AlarmsID}
	got := base.With(alarm, alarm)
	base.With(Blocker{ID: etcd.PeersID})
	if want := (Scope{{ID: alarm.ID}}); !slices.Equal(got, want) {
		t.Errorf("scope = %+v; want %+v", got, want)
	}
}

func TestScopeOverridesOnlyAcceptedAndCoveredBlockers(t *testing.T) {
	blockers, accept := []Blocker{{ID: etcd.AlarmsID, Overridable: true}}, []string{etcd.AlarmsID}
	scope := Scope{}.With(blockers...)
	if got := scope.Remaining(blockers, accept); len(got) > 0 {
		t.Errorf("accepted and covered: %+v remain; want none", got)
	}
	if got := scope.Remaining(blockers, nil); !slices.Equal(got, blockers) {
		t.Errorf("not accepted: %+v remain; want %+v", got, blockers)
	}
	if got := (Scope{}).Remaining(blockers, accept); len(got) != 1 || got[0].Overridable || got[0].Fix() == "" {
		t.Errorf("not covered: %+v remain; want one blocker that explains why it is not overridable", got)
	}
}
