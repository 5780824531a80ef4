//go:build integration || slow

package roll

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/internal/util/text"
)

func TestObedientOperator(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(testenv.Count(100, 1000)) {
		simulate(t, fmt.Sprint("seed ", seed), func(t *testing.T, c *simulation) {
			o, w := newOperator(t, c), &walk{random: rand.New(rand.NewPCG(seed, 0))}
			name := pick(w, slices.Sorted(maps.Keys(mistakes))...)
			m, command := mistakes[name], pick(w, patchFile, patchFile, stageFile, patchScript, patchAndReboot)
			pickStop := func() stop {
				o.delay = time.Duration(pick(w, 1050, 1500, 4000, 9000, 15000, 30000, 80000)) * time.Millisecond
				return pick(w, atPrompt, atPrompt, byCtrlC, byTwoCtrlC, byKill, byUntilFlag)
			}
			how, isRepaired, rest := pickStop(), w.oneIn(2), pick(w, 0, 10*time.Minute)
			t.Logf("mistake: %s, command: %s, stop: %s after %s, repair: %t, rest: %s", name, command, how, o.delay, isRepaired, rest)

			if o.writePatch(m.wrong); o.start(command, how) {
				return // the roll has finished before the operator stopped it
			}
			if isRepaired && how != byKill {
				o.pasteRepair(m.wrong)
			}
			o.writePatch(m.corrected)
			time.Sleep(rest)
			again := pick(w, noStop, noStop, atPrompt, byCtrlC, byUntilFlag)
			isFinished := o.pasteResume(again)
			if rest > 0 && o.planTime > 0 {
				t.Errorf("the roll waited for %s, although nothing was restarting", o.planTime)
			}
			if !isFinished && (again == noStop || !o.pasteResume(noStop)) {
				t.Fatalf("the corrected roll failed: %+v\n%s", o.outcomes, strings.Join(o.progress, "\n"))
			}

			if unnamed := text.Without(o.lacking(m.corrected), o.skipped()...); len(unnamed) > 0 {
				t.Errorf("%q lack the corrected change, but the result does not name them", unnamed)
			}
			isVerifiable := (command == patchFile || command == stageFile) && m.corrected["obsolete"] == "" && how != byKill && how != byTwoCtrlC
			if isVerifiable && len(o.roll.Problems()) > 0 {
				t.Errorf("the roll has left a problem that it could have repaired: %s", describeProblems(o.roll))
			}
			seen[name]++
			seen[string(how)]++
		})
	}
	if len(seen) != len(mistakes)+5 {
		t.Errorf("the operator has resumed after %v; want every mistake and every stop", seen)
	}
}
