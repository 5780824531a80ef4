package outage

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

// Span is a period of time.
type Span struct{ From, To time.Duration }

// Length returns the duration of the span.
func (s Span) Length() time.Duration { return s.To - s.From }

// Spans is a set of instants. Its spans are in chronological order and do not overlap. Methods never modify the set.
type Spans []Span

// Union returns the set of the instants in any of the spans, which may overlap and be in any order.
func Union(lists ...Spans) Spans {
	all := slices.DeleteFunc(slices.Concat(lists...), func(s Span) bool { return s.Length() < 0 })
	slices.SortFunc(all, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	return all.join(1)
}

// join merges the spans that are less than distance apart.
func (ss Spans) join(distance time.Duration) (joined Spans) {
	for _, s := range ss {
		if last := len(joined) - 1; last >= 0 && s.From-joined[last].To < distance {
			joined[last].To = max(joined[last].To, s.To)
		} else {
			joined = append(joined, s)
		}
	}
	return joined
}

// Outages merges the spans that are less than Apart from each other.
func (ss Spans) Outages() Spans { return ss.join(Apart) }

// Within returns the part of the set that lies in a period.
func (ss Spans) Within(period Span) (part Spans) {
	first := sort.Search(len(ss), func(i int) bool { return ss[i].To > period.From })
	for _, s := range ss[first:] {
		if s.From >= period.To {
			break
		}
		part = append(part, Span{From: max(s.From, period.From), To: min(s.To, period.To)})
	}
	return part
}

// Without returns the part of the set that is not in other.
func (ss Spans) Without(other Spans) (rest Spans) {
	for _, s := range ss {
		removed := other.Within(s)
		for _, hole := range removed {
			if hole.From > s.From {
				rest = append(rest, Span{From: s.From, To: hole.From})
			}
			s.From = hole.To
		}
		if s.Length() > 0 || len(removed) == 0 {
			rest = append(rest, s)
		}
	}
	return rest
}

// Total returns the combined length of the spans.
func (ss Spans) Total() (total time.Duration) {
	for _, s := range ss {
		total += s.Length()
	}
	return total
}

// Longest returns the longest span, or the zero value if the set is empty.
func (ss Spans) Longest() (longest Span) {
	for _, s := range ss {
		if s.Length() > longest.Length() {
			longest = s
		}
	}
	return longest
}
