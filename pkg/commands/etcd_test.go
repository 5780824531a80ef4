package commands

import (
	"testing"
	"testing/synctest"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"

	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/pkg/talos"
)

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
