package eventloop

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

// slowCollector requests a collection every second, although each takes three.
type slowCollector struct {
	start, next time.Time
	began       []time.Duration
}

var errDone = errors.New("done")

func (c *slowCollector) NextTick() time.Time       { return time.Time{} }
func (c *slowCollector) NextCollection() time.Time { return c.next }

func (c *slowCollector) BeginCollection() Collection {
	c.began = append(c.began, time.Since(c.start))
	c.next = time.Now().Add(time.Second)
	count := len(c.began)
	return func(context.Context) any {
		time.Sleep(3 * time.Second)
		return count
	}
}

func (c *slowCollector) Handle(_ context.Context, input any) error {
	if input == 3 {
		return errDone
	}
	return nil
}

func TestCollectionsDoNotOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &slowCollector{start: time.Now(), next: time.Now().Add(time.Second)}
		if err := New().Run(t.Context(), c); !errors.Is(err, errDone) {
			t.Errorf("Run() = %v; want the handler's error", err)
		}
		if want := []time.Duration{time.Second, 4 * time.Second, 7 * time.Second}; !slices.Equal(c.began, want) {
			t.Errorf("collections began at %v; want %v", c.began, want)
		}
	})
}

// watchRecorder receives the context of each watch.
type watchRecorder chan context.Context

func (r watchRecorder) Watch(ctx context.Context, _ cluster.Node, _ func(talos.AddressChange)) {
	r <- ctx
}

func TestWatchNodeRestartsOnlyOnChange(t *testing.T) {
	loop, client := New(), make(watchRecorder)
	node := cluster.Node{Name: "cp-1", Addr: netip.MustParseAddr("10.5.0.2")}
	loop.WatchNode(t.Context(), client, node, "old")
	first := <-client
	if loop.WatchNode(t.Context(), client, node, "old") || first.Err() != nil {
		t.Fatal("the watch of an unchanged node was restarted")
	}
	if !loop.WatchNode(t.Context(), client, node, "new") || first.Err() == nil {
		t.Fatal("a new revision did not replace the watch")
	}
	second := <-client
	loop.RetainNodes(func(string) bool { return false })
	if second.Err() == nil {
		t.Error("the watch of a removed node is still running")
	}
}
