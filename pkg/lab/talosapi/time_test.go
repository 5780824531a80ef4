//go:build integration || slow

package talosapi

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestReaderQueriesOnlyTheFirstTimeServer(t *testing.T) {
	c := newFleetOfVersion(t, "v1.14.5", "127.0.0.1")
	cfg, err := configloader.NewFromBytes([]byte("apiVersion: v1alpha1\nkind: TimeSyncConfig\nntp: {servers: [a.test, b.test]}\n"))
	if err != nil {
		t.Fatal(err)
	}
	if err := c.nodes["127.0.0.1"].state.Create(t.Context(), config.NewMachineConfig(cfg)); err != nil {
		t.Fatal(err)
	}
	reader := c.client("127.0.0.1", "os:reader")
	if resp, err := reader.Time(t.Context()); err != nil || resp.GetMessages()[0].GetServer() != "a.test" {
		t.Errorf("Time = %v, %v; want the time of a.test", resp, err)
	}
	if _, err := reader.TimeCheck(t.Context(), "b.test"); status.Code(err) != codes.PermissionDenied {
		t.Errorf("TimeCheck as os:reader = %v; want PermissionDenied", err)
	}
	if _, err := c.client("127.0.0.1", "os:admin").TimeCheck(t.Context(), "b.test"); err != nil {
		t.Errorf("TimeCheck as os:admin = %v", err)
	}
}
