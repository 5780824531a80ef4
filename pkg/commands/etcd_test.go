package commands

import (
	"context"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"

	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

func makeEtcdHealthy(nodes []*talostest.Node) {
	for _, n := range nodes {
		var sockets []*machineapi.ConnectRecord
		for _, peer := range nodes {
			const established = machineapi.ConnectRecord_ESTABLISHED
			sockets = append(sockets,
				&machineapi.ConnectRecord{Localip: n.Addr, Localport: 40000, Remoteip: peer.Addr, Remoteport: 2380, State: established},
				&machineapi.ConnectRecord{Localip: n.Addr, Localport: 2380, Remoteip: peer.Addr, Remoteport: 40000, State: established})
		}
		n.SetSockets(sockets...)
		n.DisarmAlarms()
		n.PutResources(etcd.NewSpec(etcd.NamespaceName, etcd.SpecID))
		n.SetLog("etcd", "{}\n")
	}
}

func TestEtcdQueriesDetailsOnlyIfNeeded(t *testing.T) {
	for name, tt := range map[string]struct {
		line      string
		hasLeader bool
		want      bool
	}{
		"healthy":   {line: "etcd", hasLeader: true},
		"wide":      {line: "etcd -o wide", hasLeader: true},
		"no leader": {line: "etcd", want: true},
		"--without": {line: "etcd --without cp-1", hasLeader: true, want: true},
		"--save":    {line: "etcd --save " + os.DevNull, hasLeader: true, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHarness(t)
				nodes := h.SetUpCluster()
				makeEtcdHealthy(nodes)
				if !tt.hasLeader {
					nodes[1].SetEtcdStatus(&machineapi.EtcdMemberStatus{MemberId: 2, RaftTerm: 2})
				}
				var wasRead atomic.Bool
				nodes[0].SetResponseHook(func(_ context.Context, request string) error {
					if request == "Memory" {
						wasRead.Store(true)
					}
					return nil
				})
				if stdout, stderr, _ := h.RunLine(tt.line); wasRead.Load() != tt.want {
					t.Errorf("the memory was queried: %t; want %t\n%s%s", wasRead.Load(), tt.want, stdout, stderr)
				}
			})
		})
	}
}

func TestSecondSampleDetectsElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t)
		nodes := h.SetUpCluster()
		nodes[1].SetEtcdStatus(&machineapi.EtcdMemberStatus{MemberId: 2, RaftTerm: 2}) // no leader
		time.AfterFunc(etcdResampleDelay/2, func() {
			for i, n := range nodes {
				n.SetEtcdStatus(&machineapi.EtcdMemberStatus{MemberId: uint64(i + 1), Leader: 2, RaftTerm: 3})
			}
		})
		h.F.Flags.Timeout = 5 * time.Second
		assessment, err := h.F.Collect(t.Context(), observer.CollectOptions{
			Facts:                talos.Agents,
			NodesOnly:            true,
			EtcdResampleDelay:    etcdResampleDelay,
			ResampleOnlyIfNeeded: true,
		})
		if err != nil {
			t.Fatal(err)
		}
		if raft := assessment.Etcd().Raft; raft == nil || raft.TermBefore != 2 || raft.TermAfter != 3 || raft.Seconds != etcdResampleDelay.Seconds() {
			t.Errorf("Raft = %+v; want terms 2 and 3, sampled 1s apart", raft)
		}
	})
}
