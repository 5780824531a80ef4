package runstate

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/pkg/checks"
)

// "roll --continue" can accept a blocker with a new ID, but repeating an ID does not widen its scope.
func TestSavedOverridesBindEachIDOnce(t *testing.T) {
	successor := checks.Blocker{ID: checks.BlockerSuccessor, Overridable: true}
	noReturn := checks.Blocker{ID: checks.BlockerReturn, Overridable: true}
	election := checks.Blocker{ID: checks.BlockerElection, Overridable: true}

	var first Progress
	first.Overrides.Bind([]checks.Blocker{successor}, []string{checks.BlockerSuccessor})
	saved, err := json.Marshal(first)
	if err != nil {
		t.Fatal(err)
	}
	var continued Progress
	if err := json.Unmarshal(saved, &continued); err != nil {
		t.Fatal(err)
	}
	continued.Overrides.Bind([]checks.Blocker{noReturn, election}, []string{checks.BlockerSuccessor, checks.BlockerElection})

	want := checks.Scope{{ID: checks.BlockerSuccessor}, {ID: checks.BlockerElection}}
	if diff := cmp.Diff(want, continued.Overrides.Scope); diff != "" {
		t.Errorf("scope (-want +got):\n%s", diff)
	}
}
