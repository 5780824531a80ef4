package drillcmd

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
)

func TestParseUntil(t *testing.T) {
	now := time.Date(2026, 5, 1, 23, 30, 0, 0, time.Local) // users specify local time
	past := now.Add(-time.Minute)
	for value, want := range map[string]time.Time{
		"":                        {},
		"23:45":                   now.Add(15 * time.Minute),
		"04:00":                   now.Add(4*time.Hour + 30*time.Minute),
		"17:00":                   now.Add(17*time.Hour + 30*time.Minute),
		past.Format(time.RFC3339): past,
	} {
		if got, err := parseUntil(value, now); err != nil || !got.Equal(want) {
			t.Errorf("parseUntil(%q) = %v, %v; want %v", value, got, err, want)
		}
	}
}

// A job that starts late must not take the window of the next night.
func TestClosedWindow(t *testing.T) {
	now := time.Date(2026, 5, 1, 4, 10, 0, 0, time.UTC)
	_, err := parseUntil("04:00", now)
	if hint := usererr.HintOf(err); !errors.As(err, new(*usererr.RefusedError)) || !strings.Contains(hint, "2026-05-02T04:00:00Z") {
		t.Errorf("parseUntil(04:00) at ten past = %v (%s); want a refusal, and a hint with the next day's timestamp", err, hint)
	}
}

func TestPlanQuotesTheCommand(t *testing.T) {
	o := rollOptions{Progress: progressWithLeft("cp-2")}
	o.Command = []string{"sh", "-c", "echo {}; true"}
	lines := o.describePlan(chaos.State{Snapshot: snap.Healthy(3), Owner: "cp-1"})
	if want := `$ sh -c 'echo {}; true'`; !slices.Contains(lines, want) {
		t.Errorf("plan = %q; want the line %q", lines, want)
	}
}

func TestPlanExplainsTheOrderOnlyOfSeveralNodes(t *testing.T) {
	for nodes, want := range map[string]bool{"cp-1": false, "cp-2 cp-1": true} {
		o := rollOptions{Progress: progressWithLeft(strings.Fields(nodes)...)}
		plan := strings.Join(o.describePlan(chaos.State{Snapshot: snap.Healthy(3), Owner: "cp-1"}), "\n")
		if got := strings.Contains(plan, "goes last"); got != want {
			t.Errorf("the plan for %s explains the order = %t; want %t:\n%s", nodes, got, want, plan)
		}
	}
}
