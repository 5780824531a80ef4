//go:build integration || slow

package talosapi

import (
	"testing"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
)

func TestMachineConfigIsRawYAMLBeforeTalos112(t *testing.T) {
	const addr = "127.0.0.1"
	const text = "version: v1alpha1\nmachine: {type: worker}\n---\napiVersion: v1alpha1\nkind: NetworkDefaultActionConfig\ningress: block\n"
	for version, wantRaw := range map[string]bool{"v1.8.4": true, "v1.11.6": true, "v1.12.0": false} {
		cfg, err := configloader.NewFromBytes([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		c := newFleetOfVersion(t, version, addr)
		if err := c.nodes[addr].state.Create(t.Context(), config.NewMachineConfig(cfg)); err != nil {
			t.Fatal(err)
		}
		req := &cosiv1alpha1.GetRequest{Namespace: config.NamespaceName, Type: config.MachineConfigType, Id: config.ActiveID}
		resp, err := cosiv1alpha1.NewStateClient(c.client(addr, "os:admin").Conn()).Get(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		spec, annotations := resp.GetResource().GetSpec().GetYamlSpec(), resp.GetResource().GetMetadata().GetAnnotations()
		if (spec == text) != wantRaw || (len(annotations) == 0) != wantRaw {
			t.Errorf("%s: spec = %q, annotations = %v; want the file without annotations: %t", version, spec, annotations, wantRaw)
		}
	}
}
