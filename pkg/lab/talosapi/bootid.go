package talosapi

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/protobuf"
	"github.com/cosi-project/runtime/pkg/resource/typed"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
)

// BootID is the boot ID resource that Talos v1.14 introduced. It is defined here because the v1.13 machinery
// module does not include it.
type BootID = typed.Resource[BootIDSpec, bootIDKind]

// BootIDSpec is the spec of a BootID.
type BootIDSpec struct {
	BootID string `yaml:"bootID" protobuf:"1"`
}

// DeepCopy returns a copy.
func (s BootIDSpec) DeepCopy() BootIDSpec { return s }

type bootIDKind struct{}

const bootIDType = resource.Type("BootIDs.runtime.talos.dev")

// ResourceDefinition returns Talos's definition of the resource.
func (bootIDKind) ResourceDefinition() meta.ResourceDefinitionSpec {
	return meta.ResourceDefinitionSpec{Type: bootIDType, DefaultNamespace: runtime.NamespaceName, PrintColumns: []meta.PrintColumn{{Name: "Boot ID", JSONPath: "{.bootID}"}}}
}

// NewBootID returns an empty BootID resource.
func NewBootID() *BootID {
	return typed.NewResource[BootIDSpec, bootIDKind](resource.NewMetadata(runtime.NamespaceName, bootIDType, "boot-id", resource.VersionUndefined), BootIDSpec{})
}

func init() {
	if err := protobuf.RegisterDynamic[BootIDSpec](bootIDType, &BootID{}); err != nil {
		panic(err) // indicates a programming error
	}
}
