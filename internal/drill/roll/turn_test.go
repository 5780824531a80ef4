package roll

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
)

// Without a query after the action, nothing shows that the node has recovered.
func TestTimeoutBeforeFirstQueryIsNotRecovered(t *testing.T) {
	r, start := &Roll{NodeTimeout: 10 * time.Second}, time.Now()
	current := newTurn(r.task(), "cp-2", nil, start)
	current, _ = current.next(start.Add(time.Second), started{})
	current, _ = current.next(start.Add(r.NodeTimeout), exited{})
	if current.result != chaos.ResultNotRecovered {
		t.Errorf("result = %s, %v; want %s", current.result, current.failure, chaos.ResultNotRecovered)
	}
}
