package analysis

import (
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// PreparingLimit is how long an etcd that has data can be Preparing: Talos waits for its certificates, and pulls its
// image if the node does not have it (PreFunc in v1.14.1 internal/app/machined/pkg/system/services/etcd.go).
const PreparingLimit = 30 * time.Second

// JoiningLimit is how long a node may take to join etcd.
const JoiningLimit = 10 * time.Minute

// IsOutForGood reports whether the etcd of a node can only join a majority, and not make one: it has no data, or was removed.
func (s *Etcd) IsOutForGood(n *cluster.Node) bool {
	return s.LacksData(n) || EtcdTrouble(n) == OldData
}

// LacksData reports whether the etcd of a node has no data, and so waits to join others.
func (s *Etcd) LacksData(n *cluster.Node) bool {
	service := Service(n, "etcd")
	hasWaited := service.State == "Preparing" && !service.Since.IsZero() && s.Ago(n, service.Since) > PreparingLimit
	foundNone := strings.Contains(service.Why, "failed to build initial etcd cluster") // argsForControlPlane in system/services/etcd.go
	return foundNone || hasWaited && !s.FetchesImages(n)
}

// IsJoiningLate reports whether a node should have joined etcd long ago.
func (s *Etcd) IsJoiningLate() bool {
	return slices.ContainsFunc(s.Outsiders, func(o Outsider) bool { return s.WaitsToJoin(o) > JoiningLimit })
}

// WaitsToJoin is for how long a node has waited to join etcd, 0 if it does not or that is not known.
func (s *Nodes) WaitsToJoin(o Outsider) time.Duration {
	if since := Service(o.Node, "etcd").Since; o.State == Joining && !since.IsZero() {
		return s.Ago(o.Node, since)
	}
	return 0
}

// IsLocked reports whether the etcd of a node waits for its disk: its data is there, but Talos cannot unlock or mount it.
func IsLocked(n *cluster.Node) bool { return EtcdTrouble(n) == NoVolume }

// MostData is the node that has most of etcd's data, nil if none is known to have any: the one with the longest log, or else one
// whose etcd starts at all, or else one that has data.
func (s *Etcd) MostData() (best *cluster.Node) {
	var most uint64
	for _, n := range s.nodes {
		worth := uint64(0)
		switch {
		case IsLocked(n), s.LacksData(n):
		case s.hasStartedEtcd(n):
			worth = n.LatestEtcd().Value.Index + 2
		case n.Services.Known() && Service(n, "etcd").State != "Preparing":
			worth = 1
		}
		if worth > most {
			best, most = n, worth
		}
	}
	return best
}
