package nodes

import (
	"cmp"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// VolumesID is the ID of VolumesCheck.
const VolumesID = "talos-volumes"

// VolumesCheck verifies that no Talos volume has failed.
var VolumesCheck = diagnosis.Check{
	ID:       VolumesID,
	Category: diagnosis.CategoryNodes,
	Title:    "no Talos volume has failed",
	Impact:   "Services and pods that use the volume cannot start. Talos may wait for the volume during boot.",
	Evidence: []diagnosis.Evidence{
		diagnosis.FromEachNode("volume status", func(n *cluster.Node) cluster.Fact[[]cluster.Volume] { return n.Volumes }).RequiredIfReadable(),
	},
	Rules: []diagnosis.Rule{checkVolumes},
	Details: []string{
		"A volume fails if Talos cannot provision, unlock or format it. A failed `STATE`, `EPHEMERAL` or `ETCD` volume " +
			"fails the check, and any other failed volume is a warning. The check is skipped before Talos 1.8.",
	},
}

var volumeFailed = diagnosis.Type{
	Check: VolumesID, Severity: diagnosis.Warn,
	Summary:     "volume {volume} failed on {nodes}",
	Evidence:    "Talos reports: {error}",
	BlockReason: "the node's {volume} volume has failed, so the node may not recover",
	Fix: []string{
		"Compare the volume's disk selector, size and encryption settings in the machine configuration with the disks:",
		"$ talosctl -n {addresses} get volumestatus {volume} -o yaml",
		"$ talosctl -n {addresses} get discoveredvolumes",
	},
}

// componentsByVolume holds the components that cannot start without a volume.
var componentsByVolume = map[string]diagnosis.Components{
	cluster.StateVolume:     diagnosis.AllOfNode &^ diagnosis.Network,
	cluster.EphemeralVolume: diagnosis.AllOfNode &^ diagnosis.Network,
	cluster.EtcdVolume:      diagnosis.EtcdStorage,
}

func checkVolumes(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		for _, volume := range n.Volumes.Value {
			if volume.Phase != cluster.VolumeFailed {
				continue
			}
			s := found.Add(&volumeFailed, n.Name).With("volume", volume.ID).With("error", cmp.Or(volume.Error, "no error message"))
			if s.Breaks = componentsByVolume[volume.ID]; s.Breaks != 0 {
				s.Severity, s.MayBlock = diagnosis.Fail, diagnosis.WithBoot
			}
		}
	}
}
