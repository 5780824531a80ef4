package remedy

import (
	"testing"

	"github.com/vipctl/vipctl/internal/health/quorum"
)

func TestDisrupt(t *testing.T) {
	reboot := Run("talosctl -n {node} reboot")
	for _, tt := range []struct {
		name  string
		proof Proof
		rest  quorum.Answer
		want  string // the first step
	}{
		{"no proof", Proof{}, quorum.Won, ""},
		{"the rest does not cope", Seen(), quorum.Lost, ""},
		{"whether the rest copes is unknown", Seen(), quorum.Pending, ""},
		{"proven", Seen(), quorum.Won, "talosctl -n 192.0.2.1 reboot"},
		{"to be proven", OnlyIf("its console is frozen"), quorum.Won, "Do the following only if its console is frozen:"},
	} {
		got := ""
		if steps := Disrupt("192.0.2.1", tt.proof, tt.rest, reboot); len(steps) > 0 {
			got = steps[0].Text()
		}
		if got != tt.want {
			t.Errorf("%s: %q; want %q", tt.name, got, tt.want)
		}
	}
}

func TestValuesAreNotPlaceholders(t *testing.T) {
	steps := Disrupt("a b", OnlyIf("%s is off", "{node}"), quorum.Won,
		Say("%s and %s", "%s", "{0}"),
		Run("talosctl -n {node} logs %s", "{node}").WithArgs([]string{"it's", "{1}"}),
	)
	want := []string{
		"Do the following only if {(}node} is off:",
		"%s and {(}0}",
		`talosctl -n 'a b' logs '{(}node}' 'it'\''s' '{(}1}'`,
	}
	if len(steps) != len(want) {
		t.Fatalf("got %d steps, want %d", len(steps), len(want))
	}
	for i, step := range steps {
		if step.Text() != want[i] {
			t.Errorf("step %d is %q, want %q", i, step.Text(), want[i])
		}
	}
}
