package kube

import (
	"net"
	"testing"
	"time"
)

func TestAcceptedAndRefusedConnectionsAreNotLost(t *testing.T) {
	for _, tt := range []struct {
		name        string
		isListening bool
	}{
		{name: "accepted", isListening: true},
		{name: "refused", isListening: false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = listener.Close() }()
			at := listener.Addr().(*net.TCPAddr).AddrPort()
			if !tt.isListening {
				_ = listener.Close()
			}

			// The number of attempts varies, because other programs may use some of the source ports.
			if tries := countLostConnections(t.Context(), at); tries.Tried == 0 || tries.Lost != 0 {
				t.Errorf("countLostConnections() = %+v; want attempts, and none lost", tries)
			}
			if tt.isListening {
				return // Try would wait for a certificate until its timeout
			}
			client, err := New(&Config{}, time.Second)
			if err != nil {
				t.Fatal(err)
			}
			if tries := client.Try(t.Context(), at); tries.Tried == 0 || tries.Lost != 0 {
				t.Errorf("Try() = %+v; want attempts, and none lost", tries)
			}
		})
	}
}
