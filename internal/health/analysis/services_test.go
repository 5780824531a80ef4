package analysis

import "testing"

func TestRejectedJoinIsNotAttributedToAnUpgrade(t *testing.T) {
	for message, want := range map[string]FailureCause{
		"discovery failed: membership: too many learner members in cluster":    TooManyLearners,
		"error adding member: etcdserver: too many learner members in cluster": "",
	} {
		if got := CauseInError(message); got != want {
			t.Errorf("CauseInError(%q) = %q; want %q", message, got, want)
		}
	}
}
