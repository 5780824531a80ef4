//go:build linux && (integration || slow)

package kubelet

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// recorder gets the events of the truth log.
type recorder chan truth.Event

func (r recorder) Record(e truth.Event) { r <- e }

func TestRecordListening(t *testing.T) {
	cfg := node.Config{Addr: netip.MustParsePrefix("127.0.77.1/8")}
	addr := cfg.APIServerAddr().String()
	events := make(recorder, 1)
	up, down := newListenEventHooks(t.Context(), cfg, events, func(context.Context) error { return nil })
	up()
	down(true) // it died before it listened
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	if err := ln.(*net.TCPListener).SetDeadline(time.Now().Add(10 * listenPollInterval)); err != nil {
		t.Fatal(err)
	}
	if _, err := ln.Accept(); err == nil {
		t.Error("a server that is not running is still checked")
	}
	up()
	select {
	case e := <-events:
		if e.Kind != truth.Listening || e.Detail != addr {
			t.Errorf("event %+v; want that the server listens on %s", e, addr)
		}
	case <-time.After(time.Minute):
		t.Fatal("there is no event that the server listens")
	}
	if e := <-events; e.Kind != truth.APIServerReady {
		t.Errorf("event %+v; want %s", e, truth.APIServerReady)
	}
}
