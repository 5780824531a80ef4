//go:build integration || slow

package labtest

import (
	"net"
	"testing"
)

func TestInNamespace(t *testing.T) {
	InNamespace(t, func(t *testing.T) {
		links, err := net.Interfaces()
		if err != nil || len(links) != 1 || links[0].Name != "lo" {
			t.Errorf("Interfaces() = %v, %v; want only lo", links, err)
		}
	})
}
