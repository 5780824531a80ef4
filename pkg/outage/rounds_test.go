package outage

import (
	"testing"
	"time"
)

func TestCompare(t *testing.T) {
	const s = time.Second
	crash := Bounds{40 * s, 60 * s}
	rounds := func(seconds ...int) (list []Bounds) {
		for _, n := range seconds {
			list = append(list, Bounds{time.Duration(n) * s, time.Duration(n)*s + s/10})
		}
		return list
	}
	for _, tt := range []struct {
		name          string
		before, after []Bounds
		want          Change
	}{
		{name: "single rounds within the predicted range", before: rounds(41), after: rounds(59), want: Same},
		{name: "the later round exceeds the predicted range", before: rounds(45), after: rounds(90), want: Worse},
		{name: "the earlier round exceeds the predicted range", before: rounds(90), after: rounds(45), want: Better},
		{name: "both runs exceed the predicted range", before: rounds(90, 70), after: rounds(80), want: Unclear},
		{
			name:   "six rounds each without overlap",
			before: rounds(41, 42, 43, 44, 45, 46),
			after:  rounds(50, 51, 52, 53, 54, 55),
			want:   Worse,
		},
		{
			name:   "six rounds that overlap",
			before: rounds(41, 42, 43, 44, 45, 52),
			after:  rounds(50, 51, 52, 53, 54, 55),
			want:   Same,
		},
		{
			name:   "nine rounds ignore one outlier on each side",
			before: rounds(41, 42, 43, 44, 45, 46, 47, 48, 59),
			after:  rounds(40, 51, 52, 53, 54, 55, 56, 57, 58),
			want:   Worse,
		},
	} {
		if got := Compare(Sum(tt.before, crash), Sum(tt.after, crash)); got != tt.want {
			t.Errorf("%s: %s; want %s", tt.name, got, tt.want)
		}
	}
}

// The expected ranks come from the tables for the 95% confidence interval of a median.
func TestConfidenceRank(t *testing.T) {
	for n, want := range map[int]int{6: 0, 8: 0, 9: 1, 10: 1, 12: 2, 20: 5, 50: 17} {
		if got := confidenceRank(n); got != want {
			t.Errorf("confidenceRank(%d) = %d; want %d", n, got, want)
		}
	}
}

// The expected ranks were calculated with exact integer arithmetic.
func TestConfidenceRankOfManyRounds(t *testing.T) {
	for rounds, want := range map[int]int{6: 0, 9: 1, 100: 39, 1075: 504, 2000: 955} {
		if got := confidenceRank(rounds); got != want {
			t.Errorf("confidenceRank(%d) = %d; want %d", rounds, got, want)
		}
	}
}
