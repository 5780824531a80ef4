//go:build linux && (integration || slow)

package main

import (
	"strings"
	"testing"
)

func TestFigures(t *testing.T) {
	tests := map[string]struct {
		values           []float64
		min, median, max float64
		goal             string
	}{
		"one value below the goal":         {[]float64{2}, 2, 2, 2, "< 3: met"},
		"an odd number of unsorted values": {[]float64{9, 1, 4}, 1, 4, 9, "< 3: missed"},
		"an even number of values":         {[]float64{1, 9, 3, 2}, 1, 2.5, 9, "< 3: met"},
		"a median equal to the goal":       {[]float64{3, 3}, 3, 3, 3, "< 3: missed"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			first := tt.values[0]
			f := newFigure("x", "s", 3, tt.values...)
			if f.Min != tt.min || f.Median != tt.median || f.Max != tt.max || f.formatGoal() != tt.goal {
				t.Errorf("newFigure(%v) = %+v, goal %q; want %v, %v, %v, %q", tt.values, f, f.formatGoal(), tt.min, tt.median, tt.max, tt.goal)
			}
			if f.Values[0] != first {
				t.Errorf("values = %v; want them in their original order", f.Values)
			}
		})
	}
	var out strings.Builder
	withoutGoal := report{Bench: "b", Figures: []figure{newFigure("x", "s", 0, 1)}}
	if err := withoutGoal.write(&out, "table"); err != nil || !strings.HasSuffix(out.String(), "s     -\n") {
		t.Errorf("write() = %q, %v; want a row without a goal", out.String(), err)
	}
}

func TestRatiosCompareSameRounds(t *testing.T) {
	took := map[string][]float64{"old owner": {100, 400, 100}, "new owner": {50, 100, 60}}
	f := runTimeRatioFigure(took, "new", "old", " owner")
	if f.Min != 0.25 || f.Median != 0.5 || f.Max != 0.6 || f.formatGoal() != "< 1: met" {
		t.Errorf("ratios = %+v, %s; want 0.25, 0.5 and 0.6, and the goal met", f, f.formatGoal())
	}
}
