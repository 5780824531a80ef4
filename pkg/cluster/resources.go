package cluster

import (
	"slices"
	"time"
)

// Diagnostic is a problem that Talos itself has detected on a node.
type Diagnostic struct {
	// ID identifies the type of problem, such as address-overlap or kubelet-csr.
	ID      string   `json:"id"`
	Message string   `json:"message"`
	Details []string `json:"details,omitempty"`
}

// The IDs of the Talos volumes that a control plane node depends on.
const (
	StateVolume     = "STATE"     // holds the machine configuration
	EphemeralVolume = "EPHEMERAL" // mounted on /var
	EtcdVolume      = "ETCD"      // a directory on EPHEMERAL, or optionally a partition since Talos 1.14
	KubeletVolume   = "KUBELET"   // like EtcdVolume, for the kubelet
	CRIVolume       = "CRI"       // like EtcdVolume, for the container runtime
)

// VolumeFailed is the phase of a volume that Talos could not provision, unlock or format.
const VolumeFailed = "failed"

// Volume is the status of a Talos volume.
type Volume struct {
	ID string `json:"id"`
	// Phase is waiting, failed, missing, located, provisioned, prepared, ready or closed.
	Phase string `json:"phase"`
	// Error is the reason why the volume failed.
	Error string `json:"error,omitempty"`
	Size  uint64 `json:"sizeBytes,omitempty"`
	// Disk is the device that contains the volume's partition, such as /dev/sda.
	Disk string `json:"disk,omitempty"`
	// DiskSize is the size of Disk. It is collected only for EphemeralVolume.
	DiskSize uint64 `json:"diskSizeBytes,omitempty"`
}

// DiskUsage is the usage of the file systems that etcd and the kubelet write to.
type DiskUsage struct {
	Ephemeral Capacity `json:"ephemeral"`
	// Etcd is zero unless etcd has its own partition.
	Etcd Capacity `json:"etcd,omitzero"`
	// Kubelet and CRI are zero unless the kubelet and the container runtime have their own partitions.
	Kubelet Capacity `json:"kubelet,omitzero"`
	CRI     Capacity `json:"cri,omitzero"`
}

// Capacity is the total and the available amount of disk space or memory.
type Capacity struct {
	Total     uint64 `json:"totalBytes"`
	Available uint64 `json:"availableBytes"`
}

// StaticPod is a control plane pod, such as kube-scheduler.
type StaticPod struct {
	Name string `json:"name"`
	// ChangedAt is when Talos last changed the pod's manifest, by the node's clock. It is zero for the first manifest.
	ChangedAt time.Time `json:"changedAt,omitzero"`
	// Version is the image tag in the manifest, such as v1.36.3. It is "" in the snapshots of earlier releases.
	Version string `json:"version,omitempty"`
	// Status is zero if the kubelet does not report the pod.
	Status APIServerPod `json:"status,omitzero"`
	// NoLeaderElection is true if the manifest has the argument --leader-elect=false, or may have it and Talos hides the value.
	NoLeaderElection bool `json:"noLeaderElection,omitempty"`
}

// EtcdMembership is the state of a node's etcd membership, according to Talos.
type EtcdMembership struct {
	// Phase is preparing, joining, learner, member, leaving or left. A node that awaits the bootstrap is joining.
	Phase string `json:"phase"`
	// MemberID is "" if the node has no etcd member, or if Talos has not learned the ID yet.
	MemberID string `json:"memberID,omitempty"`
	// Error is why the last attempt to reach the next phase failed.
	Error string `json:"error,omitempty"`
	// ManagedSince is when Talos began to manage the membership during this boot, by the node's clock.
	ManagedSince time.Time `json:"managedSince,omitzero"`
}

// LacksData reports whether Talos found no etcd data, and is waiting to join a cluster or to be bootstrapped. A joining node with
// a member ID is an interrupted learner, which keeps its data if it has been promoted.
func (m EtcdMembership) LacksData() bool { return m.Phase == "joining" && m.MemberID == "" }

// TokenSettings are the arguments of a kube-apiserver that decide which service account tokens it accepts.
type TokenSettings struct {
	// Issuers has the values of --service-account-issuer. The first one issues new tokens.
	Issuers []string `json:"issuers"`
	// Audiences has the entries of --api-audiences.
	Audiences []string `json:"audiences"`
}

// Equal reports whether both have the same issuers and audiences, in the same order.
func (s TokenSettings) Equal(other TokenSettings) bool {
	return slices.Equal(s.Issuers, other.Issuers) && slices.Equal(s.Audiences, other.Audiences)
}

// RejectsTokensOf reports whether a kube-apiserver is known to reject the tokens that another kube-apiserver issues.
func (s TokenSettings) RejectsTokensOf(issuing TokenSettings) bool {
	if len(s.Issuers) == 0 || len(issuing.Issuers) == 0 {
		return false
	}
	sharesAudience := slices.ContainsFunc(issuing.Audiences, func(audience string) bool { return slices.Contains(s.Audiences, audience) })
	return !slices.Contains(s.Issuers, issuing.Issuers[0]) || (len(issuing.Audiences) > 0 && !sharesAudience)
}

// ConfigLayout holds the properties of a machine configuration that determine the form of a patch.
type ConfigLayout struct {
	// Kinds lists the kinds of the documents, except for the v1alpha1 document.
	Kinds []string `json:"kinds,omitempty"`
	// CertSANs lists the extra names and addresses for the kube-apiserver's certificate.
	CertSANs []string `json:"certSANs,omitempty"`
	// HasTokenArguments is true if the kube-apiserver's extraArgs set the token issuer or the audiences.
	HasTokenArguments bool `json:"hasTokenArguments,omitempty"`
	// Interfaces lists the interfaces that are known to have an entry in machine.network.interfaces, by name or by selector.
	Interfaces []string `json:"interfaces,omitempty"`
	// EtcdImage is the etcd image that the configuration for the next boot pins, or "" if it has none.
	EtcdImage string `json:"etcdImage,omitempty"`
}
