package drillenv

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/probe"
)

func TestNodeWithMAC(t *testing.T) {
	hw := net.HardwareAddr{2, 0, 0, 0, 0, 2}
	nodes := []cluster.Node{
		{Name: "cp-1", Links: cluster.Got([]cluster.Link{{Name: "lo"}, {Name: "eth0", HardwareAddr: "02:00:00:00:00:01"}})},
		{Name: "cp-2", Links: cluster.Got([]cluster.Link{{Name: "lo"}, {Name: "eth0", HardwareAddr: hw.String()}})},
	}
	for want, hw := range map[string]net.HardwareAddr{"cp-2": hw, "": nil} {
		if got := nodeWithMAC(hw, nodes); got != want {
			t.Errorf("got node %q for MAC address %q; want %q", got, hw, want)
		}
	}
	if got := nodeWithMAC(net.HardwareAddr{2, 0, 0, 0, 0, 9}, nodes); got != "" {
		t.Errorf("got node %q for an unknown MAC address; want none", got)
	}
}

// A failed watch is retried unless it was unauthorized. Events that could not be observed are reported.
func TestKeepWatching(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &watcher{clock: probe.NewClock(), watched: map[string]bool{}, failed: map[string]error{}}
		ctx, cancel := context.WithTimeout(t.Context(), 9500*time.Millisecond)
		defer cancel()
		var unauthorizedCalls, failingCalls int
		w.keepWatching(ctx, chaos.ElectionWon, func() error {
			unauthorizedCalls++
			return &cluster.MissingError{Reason: cluster.Unauthorized, Detail: "not authorized"}
		})
		w.keepWatching(ctx, chaos.LeadsEtcd, func() error {
			failingCalls++
			return errors.New("no answer")
		})
		w.keepWatching(ctx, chaos.Announced, func() error {
			w.recordEventIfChanged(chaos.Announced, "") // marks the event as observable
			w.recordEventIfChanged(chaos.Announced, "cp-2")
			w.recordEventIfChanged(chaos.Announced, "cp-2")
			<-ctx.Done()
			return ctx.Err()
		})
		w.running.Wait()
		if unauthorizedCalls != 1 || failingCalls != 10 {
			t.Errorf("the unauthorized watch ran %d times and the failing watch %d times; want once, and every second", unauthorizedCalls, failingCalls)
		}
		if want := map[string]string{chaos.ElectionWon: "not authorized", chaos.LeadsEtcd: "no answer"}; !maps.Equal(w.unobservedEvents(), want) {
			t.Errorf("unobserved events: %v; want %v", w.unobservedEvents(), want)
		}
		if want := []chaos.Moment{{What: chaos.Announced, Node: "cp-2"}}; !slices.Equal(w.moments, want) {
			t.Errorf("timeline events: %v; want %v", w.moments, want)
		}
	})
}
