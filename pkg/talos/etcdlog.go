package talos

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// etcdLogLines is the number of etcd log lines to read, about 1 MB. An idle member logs about 500 lines a day, but a 40s
// partition produces over 1,000 lines about slow requests.
const etcdLogLines = 3000

// etcdLogQuery returns a query that reads the node's etcd log once, for its error, its digest and its past events. Unless
// all logs are requested, the log of a healthy etcd is not read.
func etcdLogQuery(n *cluster.Node) query {
	return query{Complete, func(ctx context.Context, c *connection) (func(), error) {
		ctx, cancel := stall.WithTimeout(ctx, slowQueryTimeout)
		defer cancel()
		services, err := readServices(ctx, c)
		service := cluster.Service{State: cluster.ServiceRunning}
		if i := slices.IndexFunc(services, func(s cluster.Service) bool { return s.ID == "etcd" }); i >= 0 {
			service = services[i]
		}
		isFailing := service.State != cluster.ServiceRunning || (service.HealthKnown && !service.Healthy)
		if err = c.classifyError(err); !isFailing && !c.readsAllLogs {
			return func() {}, err
		}
		log, err := c.readServiceLog(ctx, "etcd", etcdLogLines)
		if err == nil && len(log.text) == 0 {
			err = newEmptyLogError()
		}
		digests := c.digestLog(logline.Source{Name: "etcd"}, log, err)
		events, err := parsePastEvents(log.text), c.classifyError(err)
		return func() {
			if c.readsAllLogs {
				n.Past = cluster.See(append([]cluster.Event{}, events...), err) // the schema has no null list
			}
			if isFailing {
				n.EtcdError = cluster.Got(etcdError(service, log, digests))
			}
			addDigests(n, digests)
		}, err
	}}
}

// RecentEtcdEvents is like cluster.Node.Past, for only the end of the etcd log. It returns nil if the log cannot be read.
func (c *Client) RecentEtcdEvents(ctx context.Context, n cluster.Node) []cluster.Event {
	log, _ := c.Log(ctx, n, "etcd")
	return parsePastEvents([]byte(log))
}

// etcdError returns the fatal error in the log of a failing etcd, or else the last message of Talos about the service,
// or else a current rejection by the peers.
func etcdError(service cluster.Service, log logTail, digests []cluster.LogDigest) string {
	line, isFatal := logline.ExitReason(string(log.text))
	if isFatal {
		return line
	}
	if _, why, isRestart := strings.Cut(service.Why, "going to restart forever: "); isRestart {
		return why
	}
	return cmp.Or(service.Why, findPeerRejection(digests))
}

// peerRejection matches the errors that keep a running etcd out of its cluster. None of them is fatal.
var peerRejection = text.LazyRegexp(`bad certificate|signed by unknown authority|cluster ID mismatch`)

// findPeerRejection returns a message from the last minute of an etcd log that matches peerRejection, or "" if there is none.
func findPeerRejection(digests []cluster.LogDigest) string {
	for _, digest := range digests {
		for _, g := range digest.Groups {
			isCurrent := digest.To.Sub(g.Last) < time.Minute
			if isCurrent && peerRejection().MatchString(g.Line) && !strings.Contains(g.Line, "client endpoint") {
				return g.Line
			}
		}
	}
	return ""
}
