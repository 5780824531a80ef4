package observer

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// maxIndexSkew is the number of log entries by which healthy members may differ in one sample, because the members are
// not queried at the same instant. It covers two client writes, and the entry that the alarm query of each of up to five
// nodes appends.
const maxIndexSkew = 2 + 5

// needsSecondSample reports whether one sample leaves the health of etcd in question. A second sample shows whether an
// election is in progress, and whether a lagging member is catching up.
func needsSecondSample(etcd *checks.EtcdState) bool {
	if etcd.Verdict != checks.EtcdHealthy {
		return true
	}
	return slices.ContainsFunc(etcd.Members, func(m checks.EtcdMember) bool {
		return m.Behind > maxIndexSkew || m.Term != etcd.Members[0].Term
	})
}

// resampleEtcd adds a second sample of the etcd status to snap, at least o.EtcdResampleDelay after firstSample. It skips the members
// that already timed out, which would double the wait.
func (o *Observer) resampleEtcd(ctx context.Context, snap *cluster.Snapshot, firstSample time.Time) error {
	if err := pause.For(ctx, max(0, time.Until(firstSample.Add(o.EtcdResampleDelay)))); err != nil {
		return err
	}
	snap.EtcdLaterAfter = time.Since(firstSample).Seconds()
	var sampling sync.WaitGroup
	for _, n := range snap.Each() {
		if n.Reachable.Known() && n.Etcd.Reason != cluster.Silent {
			sampling.Go(func() { o.Talos.ResampleEtcd(ctx, n) })
		}
	}
	sampling.Wait()
	return ctx.Err()
}
