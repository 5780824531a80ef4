package roll

import (
	"testing"

	"github.com/vipctl/vipctl/internal/drill/runstate"
)

func TestDecide(t *testing.T) {
	var (
		done        = runstate.Record{Status: runstate.Done, Change: &runstate.Change{HasSucceeded: true}}
		declined    = runstate.Record{Status: runstate.Remaining, Change: done.Change}
		interrupted = runstate.Record{Status: runstate.Remaining, Change: done.Change, Attempt: &runstate.Attempt{}}
	)
	const remaining, omitted = runstate.Remaining, runstate.Omitted
	for name, tt := range map[string]struct {
		record     runstate.Record
		evidence   evidence
		want       runstate.Status
		wantReason bool
	}{
		"has the change":              {record: done, evidence: evidence{isVerified: true}, want: runstate.Done},
		"cannot be verified":          {record: done, want: runstate.Done, wantReason: true},
		"edited":                      {record: done, evidence: evidence{isEdited: true}, want: runstate.Done, wantReason: true},
		"edited, with a problem":      {record: done, evidence: evidence{isEdited: true, hasNewProblem: true}, want: remaining, wantReason: true},
		"undone":                      {record: done, evidence: evidence{isUndone: true}, want: remaining, wantReason: true},
		"undone and overwritten":      {record: done, evidence: evidence{isUndone: true, isOverwritten: true}, want: runstate.Done, wantReason: true},
		"undone, but harmful":         {record: done, evidence: evidence{isUndone: true, harm: "would fail"}, want: omitted, wantReason: true},
		"declined, and now kept":      {record: declined, evidence: evidence{isVerified: true}, want: runstate.Done},
		"declined, and unverified":    {record: declined, want: remaining},
		"interrupted, and failing":    {record: interrupted, evidence: evidence{isVerified: true}, want: remaining},
		"interrupted, and complete":   {record: interrupted, evidence: evidence{isAttemptComplete: true, isVerified: true}, want: runstate.Done},
		"interrupted, and unverified": {record: interrupted, evidence: evidence{isAttemptComplete: true}, want: remaining},
		"interrupted, and rebooted": {
			record: interrupted, evidence: evidence{isAttemptComplete: true, expectsReboot: true}, want: runstate.Done, wantReason: true,
		},
	} {
		tt.evidence.isConfigChange = true
		if got := decide(tt.record, tt.evidence); got.status != tt.want || (got.reason != "") != tt.wantReason {
			t.Errorf("%s: decision = %+v; want status %d, with a reason: %t", name, got, tt.want, tt.wantReason)
		}
	}
}
