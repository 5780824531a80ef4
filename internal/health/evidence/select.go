package evidence

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Select returns the current message that best explains the failure of a component on the given nodes, or on all nodes if
// none are given. It returns nil if there is none. A message that the other nodes also log is background.
func (l *Logs) Select(source *Source, nodes []string) *Group {
	var current []Group
	isBackground := map[identity]bool{}
	for _, g := range l.groups {
		switch {
		case !g.isCurrent, source.rank(g) < 0, l.isWarningOfStoppedService(g):
		case len(nodes) == 0 || slices.Contains(nodes, g.Nodes[0]):
			current = append(current, g)
		case !g.isCritical() && !source.isAlwaysRelevant:
			isBackground[g.identity()] = true
		}
	}
	candidates := slices.DeleteFunc(merge(current), func(g Group) bool {
		return isBackground[g.identity()] || (g.isRoutine() && !source.isAlwaysRelevant)
	})
	if len(candidates) == 0 {
		return nil
	}
	// Of equal candidates, the first to occur wins. The count is ignored, because the consequences of a fault are
	// usually logged more often than the fault.
	return new(slices.MinFunc(candidates, func(a, b Group) int {
		byRelevance := cmp.Or(
			compareTrueFirst(a.isCritical(), b.isCritical()),
			compareTrueFirst(!a.Secondary, !b.Secondary),
			cmp.Compare(source.rank(a), source.rank(b)),
		)
		if byRelevance != 0 { // CauseInError is expensive
			return byRelevance
		}
		return cmp.Or(
			compareTrueFirst(analysis.CauseInError(a.Line) != "", analysis.CauseInError(b.Line) != ""),
			cmp.Compare(severity(b.Level), severity(a.Level)),
			compareTrueFirst(!isTruncated(a.Line), !isTruncated(b.Line)),
		)
	}))
}

// IsConclusive reports whether the current messages of a source on a node show a fault that can explain other failures
// now. One old line does not, unless it reports a permanent failure.
func (l *Logs) IsConclusive(source *Source, node string) bool {
	const maxAge = time.Minute
	warnings, failures := 0, 0
	for _, g := range l.groups {
		if g.Nodes[0] != node || !g.isCurrent || source.rank(g) < 0 {
			continue
		}
		isFresh := g.Last.IsZero() || l.snapshot.TakenAt.Sub(g.Last).Round(time.Second) <= maxAge
		if isFresh || logline.IsPermanentDiskError(g.Line) {
			return true
		}
		if g.Level == cluster.LogWarning {
			warnings += g.finalCount
		} else {
			failures += g.finalCount
		}
	}
	return failures > 1 || warnings+failures >= repeatedErrors
}

// isTruncated reports whether a line has lost its end, as long lines in older snapshots have.
func isTruncated(line string) bool { return strings.HasSuffix(line, "...") }

// isWarningOfStoppedService reports whether an unmerged group is too mild to explain why its service is not running.
func (l *Logs) isWarningOfStoppedService(g Group) bool {
	if g.Level != cluster.LogWarning || !analysis.HasExitedUnexpectedly(analysis.Service(l.snapshot.Node(g.Nodes[0]), g.Log)) {
		return false
	}
	namesCause := g.isCritical() || (!g.Secondary && analysis.CauseInError(g.Line) != "")
	return !namesCause
}

// IsQuotedIn reports whether a text has the end of the message. Other text can shorten the start of a line and change
// its quoting, and Talos copies the last line of a service's log to the service's events.
func (g Group) IsQuotedIn(screen string) bool {
	const minLength, maxLength = 20, 60 // a shorter text can match by chance
	end := stripNonAlphanumeric(analysis.ShortenError(trailingFields.ReplaceAllString(g.Line, "")))
	return len(end) >= minLength && strings.Contains(stripNonAlphanumeric(screen), end[max(0, len(end)-maxLength):])
}

func stripNonAlphanumeric(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return r
		}
		return -1
	}, s)
}
