//go:build integration || slow

package lab

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/pkg/lab/pki"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// TestEtcdLifecycleOfTalos115 follows a node from before the bootstrap through two configuration changes.
func TestEtcdLifecycleOfTalos115(t *testing.T) {
	l := start(t, func(s *Spec) {
		s.TalosVersion, s.ControlPlanes, s.NoBootstrap, s.APIServerStartTime = "v1.15.0-beta.0", 2, true, -1
	})
	w := watchNodes(t, l)
	w.awaitEtcdPhase(patchedNode, "joining")
	list, err := w.api[patchedNode].ServiceList(t.Context())
	w.requireNoError(err)
	isEtcd := func(s *machineapi.ServiceInfo) bool { return s.GetId() == "etcd" }
	if slices.ContainsFunc(list.GetMessages()[0].GetServices(), isEtcd) {
		t.Error("the etcd service is listed before the bootstrap")
	}
	w.requireNoError(w.api[patchedNode].Bootstrap(t.Context(), &machineapi.BootstrapRequest{}))
	for _, name := range w.names {
		w.awaitEtcdPhase(name, "member")
	}

	w.requireEtcdRestart("kind: EtcdMemberConfig", "extraArgs: {log-level: warn}")
	if spec := w.rawSpec(patchedNode, talosapi.NewEtcdService()); !strings.Contains(spec, "--log-level=warn") {
		t.Errorf("EtcdServiceSpec = %s; want the new flag", spec)
	}

	other, err := pki.New("v1.15.0", time.Now())
	w.requireNoError(err)
	w.requireEtcdRestart("kind: EtcdCAConfig", "acceptedCAs: ["+strconv.Quote(string(other.Bundle().Certs.Etcd.Crt))+"]")
	var root talosapi.EtcdRootSpec
	w.requireNoError(yaml.Unmarshal([]byte(w.rawSpec(patchedNode, talosapi.NewEtcdRoot())), &root))
	if len(root.AcceptedCAs) != 2 || !slices.Equal(root.AcceptedCAs[0].Crt, root.EtcdCA.Crt) {
		t.Errorf("%d accepted CAs; want the issuing CA and one more", len(root.AcceptedCAs))
	}
	w.awaitOwner()

	err = upgradeWithLifecycleAPI(t, w.api[patchedNode], "registry.test/installer:v1.14.5")
	if err == nil || !strings.Contains(err.Error(), "error loading machine configuration") {
		t.Errorf("downgrade with the etcd documents = %v; want a configuration error", err)
	}
}

// rawSpec returns the YAML spec of a resource without decoding the resource, or "" if the query fails.
func (w *watcher) rawSpec(node string, r resource.Resource) string {
	skipDecoding := state.WithGetUnmarshalOptions(state.WithSkipProtobufUnmarshal())
	found, err := w.api[node].COSI.Get(w.t.Context(), r.Metadata(), skipDecoding)
	if err != nil {
		return ""
	}
	return marshalSpec(w.t, found)
}

func (w *watcher) awaitEtcdPhase(node, phase string) {
	eventually(w.t, node+" is in the etcd phase "+phase, func() bool {
		spec := w.rawSpec(node, talosapi.NewEtcdMembership())
		return strings.Contains(spec, "phase: "+phase) && strings.Contains(spec, "memberID") == (phase == "member")
	})
}

// requireEtcdRestart adds a field after a line of the machine configuration, and waits until etcd has restarted.
func (w *watcher) requireEtcdRestart(line, field string) {
	var text string
	w.requireNoError(yaml.Unmarshal([]byte(w.rawSpec(patchedNode, config.NewMachineConfig(nil))), &text))
	before := truth.Now()
	req := &machineapi.ApplyConfigurationRequest{Data: []byte(strings.Replace(text, line, line+"\n"+field, 1))}
	_, err := w.api[patchedNode].ApplyConfiguration(w.t.Context(), req)
	w.requireNoError(err)
	eventually(w.t, "etcd restarts after a change of "+line, func() bool {
		return slices.ContainsFunc(events(w.t, w.lab), func(e truth.Event) bool {
			return e.Node == patchedNode && e.Kind == truth.ProcessStarted && e.Detail == "etcd" && e.At > before
		})
	})
}
