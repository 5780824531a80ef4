package talos

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/internal/logs/redact"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// maxServiceLogs limits the number of service logs to read from one node.
const maxServiceLogs = 12

// digestQuery returns a query that adds the results of read to the node's digests.
func digestQuery(n *cluster.Node, read readFunc[[]cluster.LogDigest]) query {
	return query{Complete, func(ctx context.Context, c *connection) (func(), error) {
		ctx, cancel := stall.WithTimeout(ctx, slowQueryTimeout)
		defer cancel()
		digests, err := read(ctx, c)
		return func() { addDigests(n, digests) }, c.classifyError(err)
	}}
}

// ReadLogs returns the digests that the facts Past include, for a node that was read without them. It reuses the
// node's digest of a failing etcd. It returns nil if it cannot connect to the node.
func (c *Client) ReadLogs(ctx context.Context, n cluster.Node) []cluster.LogDigest {
	conn, ctx, err := c.connectToNode(ctx, n)
	if err != nil {
		return nil
	}
	defer conn.close()
	conn.readsAllLogs = true
	var read cluster.Node
	pending := digestQueries(&read)
	if i := slices.IndexFunc(n.Digests, func(d cluster.LogDigest) bool { return d.Log == "etcd" }); i >= 0 {
		read.Digests = []cluster.LogDigest{n.Digests[i]}
	} else {
		pending = append(pending, etcdLogQuery(&read))
	}
	stores := make([]func(), len(pending))
	var wg sync.WaitGroup
	for i, q := range pending {
		wg.Go(func() { stores[i], _ = q.run(ctx, conn) }) // a digest records its own error
	}
	wg.Wait()
	for _, store := range stores {
		store()
	}
	return redact.Node(read).Digests
}

// digestQueries returns the queries for every log except that of etcd.
func digestQueries(n *cluster.Node) []query {
	return []query{digestQuery(n, digestKernelLog), digestQuery(n, digestServiceLogs), digestQuery(n, digestStaticPodLogs)}
}

// addDigests keeps the digests sorted by name. It allocates a new slice, because earlier readings share the old slice.
func addDigests(n *cluster.Node, digests []cluster.LogDigest) {
	n.Digests = slices.Concat(n.Digests, digests)
	slices.SortFunc(n.Digests, func(a, b cluster.LogDigest) int { return strings.Compare(a.Log, b.Log) })
}

// newEmptyLogError returns the error for a log that cannot be empty. A forwarding node returns an empty log if the target is down.
func newEmptyLogError() error { return newMissingError(cluster.Silent, "the node returned no log") }

// digestLog returns the digest of a log that was read with the given error, or nothing if the program has never started.
func (c *connection) digestLog(source logline.Source, log logTail, err error) []cluster.LogDigest {
	result := cluster.See(true, c.classifyError(err))
	if source.Name != cluster.KernelLog && err != nil && (result.Reason == cluster.Absent || strings.Contains(err.Error(), "was not registered")) {
		return nil
	}
	source.HasExited = source.HasExited || log.hasExited
	digest := logline.Digest(source, string(log.text))
	digest.Truncated = log.truncated
	if err != nil {
		digest.Error = result.Detail
	}
	return []cluster.LogDigest{digest}
}

func digestKernelLog(ctx context.Context, c *connection) ([]cluster.LogDigest, error) {
	log, err := c.readKernelLog(ctx)
	if err == nil && len(log.text) == 0 {
		err = newEmptyLogError()
	}
	return c.digestLog(logline.Source{Name: cluster.KernelLog}, log, err), err
}

// digestServiceLogs digests the logs of the services that are unhealthy, waiting or restarted. etcdLogQuery covers etcd.
func digestServiceLogs(ctx context.Context, c *connection) ([]cluster.LogDigest, error) {
	services, err := readServices(ctx, c)
	var sources []logline.Source
	for _, s := range services {
		switch exits := s.EndedAt.List(); {
		case s.ID == "etcd" || s.State == cluster.ServiceFinished || s.State == cluster.ServiceSkipped:
		case s.State != cluster.ServiceRunning:
			sources = append(sources, logline.Source{Name: s.ID, HasExited: true})
		case s.HealthKnown && !s.Healthy, s.ID == "kubelet" && isNodeOrStaticPodNotReady(ctx, c):
			sources = append(sources, logline.Source{Name: s.ID})
		case len(exits) > 0:
			sources = append(sources, logline.Source{Name: s.ID, RecoveredAt: exits[len(exits)-1].Add(time.Second)})
		}
	}
	return c.readAndDigestLogs(sources[:min(len(sources), maxServiceLogs)], func(source logline.Source) (logTail, error) {
		return c.readServiceLog(ctx, source.Name, tailLines)
	}), err
}

// isNodeOrStaticPodNotReady reports whether the node or a control plane pod is not ready. The kubelet passes its health check
// even if it cannot register the node or start a pod.
func isNodeOrStaticPodNotReady(ctx context.Context, c *connection) bool {
	statuses, _ := listPodStatuses(ctx, c)
	for _, name := range controlPlanePods {
		if pod, isReported := findPodStatus(statuses, name); !pod.Ready && (isReported || name == k8s.APIServerID) {
			return true
		}
	}
	isReady, err := newNodeStatusFlagReader(func(r *k8s.NodeStatus) bool { return r.TypedSpec().NodeReady })(ctx, c)
	return (err == nil && !isReady) || cluster.See(true, c.classifyError(err)).Reason == cluster.Absent
}

// digestStaticPodLogs digests the logs of the control plane pods that are not ready or have restarted since the
// boot, and that of the kube-apiserver.
func digestStaticPodLogs(ctx context.Context, c *connection) ([]cluster.LogDigest, error) {
	statuses, err := listPodStatuses(ctx, c)
	if err != nil {
		return nil, err
	}
	var sources []logline.Source
	for _, name := range controlPlanePods {
		switch pod, isReported := findPodStatus(statuses, name); {
		case !isReported && len(statuses) > 0: // without any status, Talos cannot query the kubelet, but the containers can exist
		case !pod.Ready:
			sources = append(sources, logline.Source{Name: name})
		case pod.Ended.Reason != "" && pod.Ended.Reason != cluster.ContainerUnknown: // a reboot leaves the reason Unknown
			sources = append(sources, logline.Source{Name: name, RecoveredAt: exitTime(pod.Ended)})
		case name == k8s.APIServerID: // a ready kube-apiserver can still reject every request of some clients
			sources = append(sources, logline.Source{Name: name, IsHealthy: true})
		}
	}
	return c.readAndDigestLogs(sources, func(source logline.Source) (logTail, error) {
		if source.IsHealthy {
			return c.readContainerLog(ctx, source.Name, containerRunning)
		}
		return c.readContainerLog(ctx, source.Name, containerExited)
	}), nil
}

// exitTime returns the latest time at which a container can have exited. Kubernetes rounds down to seconds.
func exitTime(end cluster.ContainerEnd) time.Time {
	if end.At.IsZero() {
		return time.Time{}
	}
	return end.At.Add(time.Second)
}

// readAndDigestLogs reads and digests logs in parallel.
func (c *connection) readAndDigestLogs(sources []logline.Source, read func(logline.Source) (logTail, error)) []cluster.LogDigest {
	digests := make([][]cluster.LogDigest, len(sources))
	var wg sync.WaitGroup
	for i, source := range sources {
		wg.Go(func() {
			log, err := read(source)
			digests[i] = c.digestLog(source, log, err)
		})
	}
	wg.Wait()
	return slices.Concat(digests...)
}
