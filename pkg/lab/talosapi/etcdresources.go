package talosapi

import (
	"slices"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/protoenc"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"
)

// This file defines the etcd resources of Talos v1.15, which the machinery module does not include. Each spec
// encodes itself instead of using COSI's global registry. vipctl runs in the same binary, and must decode these
// resources without the lab's help.

// EtcdPhase is the phase of a node's etcd membership (Talos v1.15
// pkg/machinery/resources/etcd/membership_phase.go).
type EtcdPhase int

// The phases of an etcd membership, with Talos's protobuf values.
const (
	EtcdPreparing EtcdPhase = iota
	EtcdJoining             // also while the node waits for a bootstrap request
	EtcdLearner
	EtcdMember
	EtcdLeaving
	EtcdLeft
)

// MarshalYAML returns the name of the phase.
func (p EtcdPhase) MarshalYAML() (any, error) {
	return [...]string{"preparing", "joining", "learner", "member", "leaving", "left"}[p], nil
}

// EtcdMembership is the EtcdMembershipStatus resource.
type EtcdMembership = typed.Resource[EtcdMembershipSpec, etcdMembershipKind]

// EtcdMembershipSpec is the spec of an EtcdMembership.
type EtcdMembershipSpec struct {
	Phase    EtcdPhase `yaml:"phase" protobuf:"1"`
	MemberID string    `yaml:"memberID,omitempty" protobuf:"2"`
	Error    string    `yaml:"error,omitempty" protobuf:"3"`
}

// DeepCopy returns a copy.
func (s EtcdMembershipSpec) DeepCopy() EtcdMembershipSpec { return s }

// MarshalProto encodes the spec.
func (s EtcdMembershipSpec) MarshalProto() ([]byte, error) { return protoenc.Marshal(&s) }

type etcdMembershipKind struct{}

// ResourceDefinition returns Talos's definition of the resource.
func (etcdMembershipKind) ResourceDefinition() meta.ResourceDefinitionSpec {
	return meta.ResourceDefinitionSpec{
		Type: "EtcdMembershipStatuses.etcd.talos.dev", DefaultNamespace: etcd.NamespaceName,
		PrintColumns: []meta.PrintColumn{
			{Name: "Phase", JSONPath: "{.phase}"},
			{Name: "Member ID", JSONPath: "{.memberID}"},
			{Name: "Error", JSONPath: "{.error}"},
		},
	}
}

// NewEtcdMembership returns an empty EtcdMembership resource.
func NewEtcdMembership() *EtcdMembership {
	return newEtcdResource[EtcdMembershipSpec, etcdMembershipKind]()
}

// EtcdService is the EtcdServiceSpec resource. It exists while etcd should be running.
type EtcdService = typed.Resource[EtcdServiceSpec, etcdServiceKind]

// EtcdServiceSpec holds the image and the command line with which etcd was started.
type EtcdServiceSpec struct {
	Image string   `yaml:"image" protobuf:"1"`
	Args  []string `yaml:"args" protobuf:"2"`
}

// DeepCopy returns a copy.
func (s EtcdServiceSpec) DeepCopy() EtcdServiceSpec {
	s.Args = slices.Clone(s.Args)
	return s
}

// MarshalProto encodes the spec.
func (s EtcdServiceSpec) MarshalProto() ([]byte, error) { return protoenc.Marshal(&s) }

type etcdServiceKind struct{}

// ResourceDefinition returns Talos's definition of the resource.
func (etcdServiceKind) ResourceDefinition() meta.ResourceDefinitionSpec {
	return meta.ResourceDefinitionSpec{
		Type: "EtcdServiceSpecs.etcd.talos.dev", DefaultNamespace: etcd.NamespaceName,
		PrintColumns: []meta.PrintColumn{{Name: "Image", JSONPath: "{.image}"}},
	}
}

// NewEtcdService returns an empty EtcdService resource.
func NewEtcdService() *EtcdService { return newEtcdResource[EtcdServiceSpec, etcdServiceKind]() }

// EtcdRoot is the EtcdRootSecret resource with the field that Talos v1.15 adds.
type EtcdRoot = typed.Resource[EtcdRootSpec, secrets.EtcdRootExtension]

// EtcdRootSpec is the spec of an EtcdRoot.
type EtcdRootSpec struct {
	EtcdCA *x509.PEMEncodedCertificateAndKey `yaml:"etcdCA" protobuf:"1"`
	// AcceptedCAs starts with the issuing CA.
	AcceptedCAs []*x509.PEMEncodedCertificate `yaml:"acceptedCAs" protobuf:"2"`
}

// DeepCopy returns a copy that shares the certificates, which are never modified.
func (s EtcdRootSpec) DeepCopy() EtcdRootSpec {
	s.AcceptedCAs = slices.Clone(s.AcceptedCAs)
	return s
}

// MarshalProto encodes the spec.
func (s EtcdRootSpec) MarshalProto() ([]byte, error) { return protoenc.Marshal(&s) }

// NewEtcdRoot returns an empty EtcdRoot resource.
func NewEtcdRoot() *EtcdRoot { return newEtcdResource[EtcdRootSpec, secrets.EtcdRootExtension]() }

// newEtcdResource returns an empty resource with the ID "etcd".
func newEtcdResource[S typed.DeepCopyable[S], K typed.Extension]() *typed.Resource[S, K] {
	var (
		spec S
		kind K
	)
	rd := kind.ResourceDefinition()
	return typed.NewResource[S, K](resource.NewMetadata(rd.DefaultNamespace, rd.Type, "etcd", resource.VersionUndefined), spec)
}
