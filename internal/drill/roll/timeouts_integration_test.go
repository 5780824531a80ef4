//go:build integration || slow || race

package roll

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
)

func TestTimeoutsPauseARoll(t *testing.T) {
	for name, timeouts := range timeoutPatterns {
		for when, start := range map[string]time.Duration{"plan": 0, "check": pollInterval / 2, "command": 3 * time.Second, "verification": 13 * time.Second} {
			simulate(t, name+" during the "+when, func(t *testing.T, c *simulation) {
				end := start + time.Minute
				c.during(start, end, timeouts)
				c.commandTime, c.command = 10*time.Second, func(*simulation, int) error {
					if isNow([2]time.Duration{start, end}) {
						t.Error("the command ran while the nodes could not be observed")
					}
					return nil
				}
				r := c.newRoll(patch)
				r.All, r.Left = false, []string{"cp-2"}
				if result, err := c.run(t.Context(), r); result != chaos.ResultPass {
					t.Errorf("result = %s, %v; want a pass", result, err)
				}
				c.expectNoAccusation(t)
			})
		}
	}
}

func TestLastingTimeoutsStopARoll(t *testing.T) {
	for when, start := range map[string]time.Duration{"check": pollInterval / 2, "command": 3 * time.Second} {
		simulate(t, when, func(t *testing.T, c *simulation) {
			c.during(start, forever, timeoutPatterns["every node"])
			c.commandTime, c.command = 10*time.Second, rebootsInto(noChange)
			result, err := c.run(t.Context(), c.newRoll(reboot))
			if result == chaos.ResultPass || len(c.acted) > 0 || !strings.Contains(fmt.Sprint(err), "could not observe") {
				t.Errorf("result = %s, %v after %q; want no action, because the nodes could not be observed", result, err, c.acted)
			}
			c.expectNoAccusation(t)
		})
	}
}
