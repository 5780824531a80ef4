package downtime

import (
	"testing"
	"time"
)

func TestRate(t *testing.T) {
	for name, tt := range map[string]struct {
		downtime Duration
		want     Rating
	}{
		"measured":                       {FromSeconds(new(59.0), 58, new(61.0)), Normal},
		"only bounds":                    {AtMost(time.Minute), Normal},
		"value above the prediction":     {FromSeconds(new(60.5), 60, new(61.0)), WithinMargin},
		"wide margin of error":           {FromSeconds(new(59.0), 58, new(76.1)), Imprecise},
		"only bounds, upper bound above": {FromSeconds(nil, 58, new(61.0)), Imprecise},
		"unknown":                        {AtLeast(0), Imprecise},
		"lower bound above":              {FromSeconds(new(77.0), 76, new(78.0)), Slow},
		"lower bound far above":          {AtLeast(77 * time.Second), FarTooSlow},
	} {
		if got := tt.downtime.Rate(time.Minute); got != tt.want {
			t.Errorf("%s: rating = %d; want %d", name, got, tt.want)
		}
	}
}
