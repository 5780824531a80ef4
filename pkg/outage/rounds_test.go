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
		{"single rounds within the predicted range", rounds(41), rounds(59), Same},
		{"the later round exceeds the predicted range", rounds(45), rounds(90), Worse},
		{"the earlier round exceeds the predicted range", rounds(90), rounds(45), Better},
		{"both runs exceed the predicted range", rounds(90, 70), rounds(80), Unclear},
		{"six rounds each without overlap", rounds(41, 42, 43, 44, 45, 46), rounds(50, 51, 52, 53, 54, 55), Worse},
		{"six rounds that overlap", rounds(41, 42, 43, 44, 45, 52), rounds(50, 51, 52, 53, 54, 55), Same},
		{"nine rounds ignore one outlier on each side", rounds(41, 42, 43, 44, 45, 46, 47, 48, 59), rounds(40, 51, 52, 53, 54, 55, 56, 57, 58), Worse},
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
