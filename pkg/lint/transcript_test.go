package lint

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/golden"
)

// transcript is the set of messages that a test produced. Tests assert positions and rule IDs themselves, and leave the
// wording to a golden file.
type transcript map[string]bool

// newTranscript returns a transcript that is compared with its golden file when the test ends.
func newTranscript(t *testing.T) transcript {
	t.Helper()
	messages := transcript{}
	t.Cleanup(func() {
		golden.Compare(t, "testdata/messages/"+t.Name()+".txt", strings.Join(slices.Sorted(maps.Keys(messages)), ""))
	})
	return messages
}

// add records the findings and the skipped files of a result.
func (tr transcript) add(result *Result) {
	for _, f := range result.Findings {
		entry := fmt.Sprintf("%s:%d:%d: %s: %s [%s]\n", f.File, f.Line, f.Column, f.Severity, f.What, f.ID)
		if fix := f.Fix(); fix.Advice != "" {
			entry += "  Fix: " + fix.Advice + "\n"
			for line := range strings.Lines(fix.YAML + fix.Command) {
				entry += "    " + strings.TrimSuffix(line, "\n") + "\n"
			}
		}
		tr[entry] = true
	}
	for _, left := range result.Left {
		if left.Why != "" {
			tr[fmt.Sprintf("skipped %s: %s\n", left.Name, left.Why)] = true
		}
	}
}

// lintDirectory lints the files as a directory and records the result.
func (tr transcript) lintDirectory(all files) ([]string, *Result) {
	list, result := lintDirectory(all)
	tr.add(result)
	return list, result
}
