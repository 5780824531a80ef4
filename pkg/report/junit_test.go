package report

import (
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/chaos"
)

func TestJUnitFailureStartsWithTheDowntimeAndTheLimit(t *testing.T) {
	for result, objective := range map[chaos.Result]string{
		chaos.ResultObjectiveMissed: "missed", chaos.ResultNotRecovered: "missed", chaos.ResultInconclusive: "unknown",
	} {
		d := passedDrill("hard", 65.5)
		d.Outage = passedDrill("hard", 62.5).Outage
		d.Result, d.Objective, d.ObjectiveSeconds = result, objective, 65.4
		testcase := runOf(d).Suites()[0].Testcases[0]
		found := testcase.Failure
		if found == nil {
			found = testcase.Error
		}
		if first, _, _ := strings.Cut(found.Message, ";"); !strings.Contains(first, "65.5s ±0.3s") || !strings.Contains(first, "65.4s") {
			t.Errorf("%s: the message is %q; want the downtime and the limit first", result, found.Message)
		}
	}
}

func TestJUnitCasesHaveDistinctNames(t *testing.T) {
	graceful, hard := passedDrill("graceful", 0.4), passedDrill("hard", 62.5)
	roll := runOf(graceful, graceful)
	roll.Roll = &Roll{}
	for r, want := range map[*DrillReport][]string{
		runOf(hard):                     {"hard, round 1"},
		runOf(graceful, hard, graceful): {"graceful, round 1", "hard, round 1", "graceful, round 2"},
		roll:                            {"cp-1", "cp-1, round 2"},
	} {
		var names []string
		for _, testcase := range r.Suites()[0].Testcases {
			names = append(names, testcase.Name)
		}
		if !slices.Equal(names, want) {
			t.Errorf("names = %q; want %q", names, want)
		}
	}
}
