package vip

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

func TestTracker(t *testing.T) {
	type sample struct {
		at        time.Duration // since the start
		witnesses []Witness
	}
	type change struct {
		At        time.Duration
		Ownership Ownership
		Owners    []string
		Lasted    time.Duration // of the previous state
	}
	start := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	owned := sample{at: 0, witnesses: []Witness{hasVIP("cp-1"), lacksVIP("cp-2"), lacksVIP("cp-3")}}
	for _, tt := range []struct {
		name    string
		samples []sample
		want    []change
	}{
		{
			name:    "the first observation is a change",
			samples: []sample{owned},
			want:    []change{{At: 0, Ownership: Owned, Owners: []string{"cp-1"}}},
		},
		{
			name: "nothing changes",
			samples: []sample{
				owned,
				{at: 500 * time.Millisecond, witnesses: []Witness{hasVIP("cp-1"), lacksVIP("cp-2"), lacksVIP("cp-3")}},
			},
			want: []change{{At: 0, Ownership: Owned, Owners: []string{"cp-1"}}},
		},
		{
			name: "a node is temporarily unreachable",
			samples: []sample{
				owned,
				{
					at:        500 * time.Millisecond,
					witnesses: []Witness{hasVIP("cp-1"), unreachable("cp-2"), lacksVIP("cp-3")},
				},
			},
			want: []change{{At: 0, Ownership: Owned, Owners: []string{"cp-1"}}},
		},
		{
			name: "a handover without an owner in between",
			samples: []sample{
				owned,
				{at: time.Second, witnesses: []Witness{lacksVIP("cp-1"), lacksVIP("cp-2")}},
				{at: 1012 * time.Millisecond, witnesses: []Witness{lacksVIP("cp-1"), hasVIP("cp-2")}},
				{at: 5 * time.Second, witnesses: []Witness{hasVIP("cp-1"), lacksVIP("cp-2")}},
			},
			want: []change{
				{At: 0, Ownership: Owned, Owners: []string{"cp-1"}},
				{At: time.Second, Ownership: Unowned},
				{
					At:        1012 * time.Millisecond,
					Ownership: Owned,
					Owners:    []string{"cp-2"},
					Lasted:    12 * time.Millisecond,
				},
				{At: 5 * time.Second, Ownership: Owned, Owners: []string{"cp-1"}, Lasted: 3988 * time.Millisecond},
			},
		},
		{
			name: "a handover with two owners in between",
			samples: []sample{
				owned,
				{at: time.Second, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")}},
				{at: 1900 * time.Millisecond, witnesses: []Witness{lacksVIP("cp-1"), hasVIP("cp-2")}},
			},
			want: []change{
				{At: 0, Ownership: Owned, Owners: []string{"cp-1"}},
				{At: time.Second, Ownership: Disputed, Owners: []string{"cp-1", "cp-2"}},
				{
					At:        1900 * time.Millisecond,
					Ownership: Owned,
					Owners:    []string{"cp-2"},
					Lasted:    900 * time.Millisecond,
				},
			},
		},
		{
			name: "two owners for two seconds are a split brain",
			samples: []sample{
				owned,
				{at: time.Second, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")}},
				{at: 2999 * time.Millisecond, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")}},
				{at: 3 * time.Second, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")}},
				{at: 9 * time.Second, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")}},
			},
			want: []change{
				{At: 0, Ownership: Owned, Owners: []string{"cp-1"}},
				{At: time.Second, Ownership: Disputed, Owners: []string{"cp-1", "cp-2"}},
				{At: 3 * time.Second, Ownership: SplitBrain, Owners: []string{"cp-1", "cp-2"}, Lasted: 2 * time.Second},
			},
		},
		{
			name: "two owners in the first observation",
			samples: []sample{
				{at: 0, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")}},
				{at: 2 * time.Second, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")}},
			},
			want: []change{
				{At: 0, Ownership: Disputed, Owners: []string{"cp-1", "cp-2"}},
				{At: 2 * time.Second, Ownership: SplitBrain, Owners: []string{"cp-1", "cp-2"}},
			},
		},
		{
			name: "two handovers in a row",
			samples: []sample{
				{at: 0, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")}},
				{at: 1500 * time.Millisecond, witnesses: []Witness{hasVIP("cp-2"), hasVIP("cp-3")}},
				{at: 3 * time.Second, witnesses: []Witness{hasVIP("cp-2"), hasVIP("cp-3")}},
			},
			want: []change{
				{At: 0, Ownership: Disputed, Owners: []string{"cp-1", "cp-2"}},
				{At: 1500 * time.Millisecond, Ownership: Disputed, Owners: []string{"cp-2", "cp-3"}},
			},
		},
		{
			name: "two owners, then one, then two again",
			samples: []sample{
				{at: 0, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")}},
				{at: time.Second, witnesses: []Witness{hasVIP("cp-1"), lacksVIP("cp-2")}},
				{at: 2500 * time.Millisecond, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")}},
			},
			want: []change{
				{At: 0, Ownership: Disputed, Owners: []string{"cp-1", "cp-2"}},
				{At: time.Second, Ownership: Owned, Owners: []string{"cp-1"}},
				{
					At:        2500 * time.Millisecond,
					Ownership: Disputed,
					Owners:    []string{"cp-1", "cp-2"},
					Lasted:    1500 * time.Millisecond,
				},
			},
		},
		{
			name: "two owners for a minute, then a third",
			samples: []sample{
				{at: 0, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")}},
				{at: 2 * time.Second, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")}},
				{at: 60 * time.Second, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2"), hasVIP("cp-3")}},
				{at: 61 * time.Second, witnesses: []Witness{hasVIP("cp-2"), hasVIP("cp-3")}},
				{at: 62 * time.Second, witnesses: []Witness{hasVIP("cp-2"), hasVIP("cp-3")}},
			},
			want: []change{
				{At: 0, Ownership: Disputed, Owners: []string{"cp-1", "cp-2"}},
				{At: 2 * time.Second, Ownership: SplitBrain, Owners: []string{"cp-1", "cp-2"}},
				{
					At:        60 * time.Second,
					Ownership: SplitBrain,
					Owners:    []string{"cp-1", "cp-2", "cp-3"},
					Lasted:    58 * time.Second,
				},
				{At: 61 * time.Second, Ownership: Disputed, Owners: []string{"cp-2", "cp-3"}, Lasted: time.Second},
				{At: 62 * time.Second, Ownership: SplitBrain, Owners: []string{"cp-2", "cp-3"}, Lasted: time.Second},
			},
		},
		{
			name: "three owners, then two",
			samples: []sample{
				{at: 0, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2"), hasVIP("cp-3")}},
				{at: 2 * time.Second, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2"), hasVIP("cp-3")}},
				{at: 5 * time.Second, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")}},
			},
			want: []change{
				{At: 0, Ownership: Disputed, Owners: []string{"cp-1", "cp-2", "cp-3"}},
				{At: 2 * time.Second, Ownership: SplitBrain, Owners: []string{"cp-1", "cp-2", "cp-3"}},
				{At: 5 * time.Second, Ownership: SplitBrain, Owners: []string{"cp-1", "cp-2"}, Lasted: 3 * time.Second},
			},
		},
	} {
		var tracker Tracker
		var got []change
		for _, s := range tt.samples {
			before, at := tracker.Verdict.Ownership, start.Add(s.at)
			c := tracker.Next(at, s.witnesses)
			if c == nil {
				continue
			}
			got = append(got, change{At: s.at, Ownership: c.After.Ownership, Owners: c.After.Owners, Lasted: c.Lasted})
			if !c.At.Equal(at) {
				t.Errorf("%s: time of the change = %v; want %v", tt.name, c.At, at)
			}
			if c.Before.Ownership != before {
				t.Errorf("%s: previous ownership = %q; want %q", tt.name, c.Before.Ownership, before)
			}
		}
		if diff := cmp.Diff(tt.want, got, cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s: changes (-want +got):\n%s", tt.name, diff)
		}
	}
}

func TestTrackerDue(t *testing.T) {
	start := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	var tracker Tracker
	for _, tt := range []struct {
		after     time.Duration
		witnesses []Witness
		want      time.Time
	}{
		{after: 0, witnesses: []Witness{hasVIP("cp-1"), lacksVIP("cp-2")}, want: time.Time{}},
		{after: time.Second, witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")}, want: start.Add(3 * time.Second)},
		{
			after:     2 * time.Second,
			witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")},
			want:      start.Add(3 * time.Second),
		},
		{
			after:     3 * time.Second,
			witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")},
			want:      time.Time{}, // the split brain is confirmed
		},
		{after: 4 * time.Second, witnesses: []Witness{hasVIP("cp-1"), lacksVIP("cp-2")}, want: time.Time{}},
		{
			after:     5 * time.Second,
			witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-3")},
			want:      start.Add(7 * time.Second),
		},
		{
			after:     6 * time.Second,
			witnesses: []Witness{hasVIP("cp-2"), hasVIP("cp-3")},
			want:      start.Add(8 * time.Second),
		},
	} {
		tracker.Next(start.Add(tt.after), tt.witnesses)
		if got := tracker.Due(); !got.Equal(tt.want) {
			t.Errorf("after %v: Due() = %v; want %v", tt.after, got, tt.want)
		}
	}
}
