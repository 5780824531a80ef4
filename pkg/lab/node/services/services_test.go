//go:build linux && (integration || slow)

package services

import (
	"io"
	"log"
	"testing"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/v1alpha1"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
)

func TestHealthOfStoppingServiceIsIgnored(t *testing.T) {
	st, err := talosapi.NewState(t.Context(), node.Release{})
	if err != nil {
		t.Fatal(err)
	}
	clock := &talosapi.Clock{}
	state := &resources.Store{State: st, Log: log.New(t.Output(), "", 0)}
	s, _ := New(state, talosapi.NewEventLog(clock), clock, &Journal{Logs: talosapi.NewLogs(), console: io.Discard})
	s.MarkRunning("trustd")
	ptr := v1alpha1.NewService("trustd").Metadata()
	s.SetHealth("trustd", Bad, "it is slow")
	if !resources.Exists(state, ptr) {
		t.Fatal("the resource of a running service is missing")
	}
	s.SetState("trustd", machineapi.ServiceStateEvent_STOPPING, "", Unknown)
	s.SetHealth("trustd", Good, "")
	if resources.Exists(state, ptr) {
		t.Error("the resource of a service that is being stopped is back")
	}
	s.MarkFinished("nobody")
	for _, info := range s.List() {
		if info.GetId() == "nobody" {
			t.Errorf("a service that never ran = %v after its stop; want none", info)
		}
	}
}
