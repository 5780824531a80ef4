package talos

import (
	"cmp"
	"context"
	"path"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// readDiagnostics reads the problems that Talos has detected. It requires Talos 1.8 or later.
var readDiagnostics = listResources(func(r *runtime.Diagnostic) cluster.Diagnostic {
	return cluster.Diagnostic{ID: r.Metadata().ID(), Message: r.TypedSpec().Message, Details: r.TypedSpec().Details}
})

// readVolumes reads the volumes that are on a block device or have failed. It requires Talos 1.8 or later.
// Like readSpec, it decodes YAML, because the resource changes with every Talos release.
func readVolumes(ctx context.Context, c *connection) ([]cluster.Volume, error) {
	kind := resource.NewMetadata(block.NamespaceName, block.VolumeStatusType, "", resource.VersionUndefined)
	found, err := c.COSI.List(ctx, kind, state.WithListUnmarshalOptions(state.WithSkipProtobufUnmarshal()))
	if err != nil {
		return nil, err
	}
	volumes := []cluster.Volume{}
	for _, r := range found.Items {
		volume, err := decodeVolume(r)
		if err != nil {
			return nil, err
		}
		if volume.ID == cluster.EphemeralVolume && volume.Disk != "" {
			volume.DiskSize = readDiskSize(ctx, c, volume.Disk)
		}
		if volume.Size > 0 || volume.Phase == cluster.VolumeFailed {
			volumes = append(volumes, volume)
		}
	}
	return volumes, nil
}

func decodeVolume(r resource.Resource) (cluster.Volume, error) {
	var spec struct {
		Phase          string `yaml:"phase"`
		ParentLocation string `yaml:"parentLocation"`
		Size           uint64 `yaml:"size"`
		ErrorMessage   string `yaml:"errorMessage"`
	}
	data, err := yaml.Marshal(r.Spec())
	if err == nil {
		err = yaml.Unmarshal(data, &spec)
	}
	return cluster.Volume{
		ID: r.Metadata().ID(), Phase: spec.Phase, Error: spec.ErrorMessage, Size: spec.Size, Disk: spec.ParentLocation,
	}, err
}

// readDiskSize returns the size of a disk such as /dev/sda, or 0 if the size is unavailable.
func readDiskSize(ctx context.Context, c *connection, device string) uint64 {
	disk, _, _ := readSpec[struct{ Size uint64 }](ctx, c, block.NamespaceName, block.DiskType, path.Base(device))
	return disk.Size
}

// readMemory reads MemTotal and MemAvailable from /proc/meminfo, which Talos reports in KiB.
func readMemory(ctx context.Context, c *connection) (cluster.Capacity, error) {
	m, err := firstMessage(c.Memory(ctx))
	if err != nil {
		return cluster.Capacity{}, err
	}
	info := m.GetMeminfo()
	if info.GetMemtotal() == 0 {
		return cluster.Capacity{}, errEmpty
	}
	return cluster.Capacity{Total: info.GetMemtotal() << 10, Available: info.GetMemavailable() << 10}, nil
}

// readSchematic reads the schematic ID, which Image Factory records as the version of an extension.
func readSchematic(ctx context.Context, c *connection) (string, error) {
	ids, err := listResources(func(r *runtime.ExtensionStatus) string {
		if extension := r.TypedSpec().Metadata; extension.Name == "schematic" {
			return extension.Version
		}
		return ""
	})(ctx, c)
	return cmp.Or(ids...), err
}

// readConfigChangeTime reads when the active or staged machine configuration last changed. It does not decode the content, which holds keys.
func readConfigChangeTime(ctx context.Context, c *connection) (last time.Time, err error) {
	kind := resource.NewMetadata(config.NamespaceName, config.MachineConfigType, "", resource.VersionUndefined)
	found, err := c.COSI.List(ctx, kind, state.WithListUnmarshalOptions(state.WithSkipProtobufUnmarshal()))
	for _, r := range found.Items {
		if updated := r.Metadata().Updated(); updated.After(last) {
			last = updated
		}
	}
	return last, err
}
