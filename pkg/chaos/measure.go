package chaos

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

// Names of the probers that run less often than Limits.Interval. See Pace.
const (
	HTTPS  = "https"  // performs a full TLS handshake per probe, which dominates this host's CPU use
	Reused = "reused" // sends all its requests over one connection, like a busy client
)

// Pace returns the probe interval of the named prober. node is the node whose address is probed, or "" for
// the VIP. The Reused prober runs once per second, because a connection with too many pending requests is
// abandoned.
func Pace(name, node, target string, interval time.Duration) time.Duration {
	probesTarget := node != "" && node == target
	switch {
	case name == Reused:
		return time.Second
	case name == HTTPS || probesTarget:
		return 5 * interval
	default:
		return interval
	}
}

// RequestTimeout is how long a probe waits for the response of a kube-apiserver. A small or busy node often takes
// longer than the timeout of a TCP probe, and clients do not notice that.
const RequestTimeout = 3 * time.Second

// ProbeTimeout returns the timeout of the named prober, given the timeout of a TCP probe.
func ProbeTimeout(name string, timeout time.Duration) time.Duration {
	if name == HTTPS || name == Reused {
		return max(timeout, RequestTimeout)
	}
	return timeout
}

// proberConfig adapts cfg to the prober with the given name and node.
func proberConfig(name, node, target string, cfg outage.Config) outage.Config {
	cfg.Interval, cfg.Timeout = Pace(name, node, target, cfg.Interval), ProbeTimeout(name, cfg.Timeout)
	switch {
	case name == Reused: // a single successful response ends the outage
		cfg.Settle = 0
	case node == "" && strings.HasPrefix(name, "tcp "): // another VIP, which moves independently
		cfg.Moved = 0
	case node != "": // only the VIP must prove to be stable
		cfg.Settle = min(cfg.Settle, outage.Apart)
	}
	return cfg
}

// Changes lists the changes to the evaluation of samples, oldest first. A report records the length of this
// list when it is written, so every change to Measure requires a new entry.
var Changes = []string{
	"probes of node addresses and of open connections no longer wait for the settle time",
	"the target node's own address is probed less often",
	"an open connection counts as stalled from the start of the VIP outage, not from its next request",
	"if there are several outages, the failover is the one in which the VIP moved, not the first",
	"the downtime is inconclusive if the other nodes were also unreachable for most of the outage",
	"a failed VIP probe is ignored only if all other nodes were also unreachable, and outages after the VIP is up on its new owner are reported separately",
	"a request to the kube-apiserver fails only after 3s",
	"a few probes that time out count as packet loss, and a failed request counts even if the other nodes refuse connections",
}

// Measure evaluates the samples of each probe for a fault on target, and stores the results in probes.
func Measure(probes []Probe, target string, cfg outage.Config) {
	var nodeFailures [][]outage.Sample // the failed and suspect samples of each undisrupted node
	for _, p := range probes {
		if p.Node != "" && p.Node != target {
			nodeFailures = append(nodeFailures, slices.DeleteFunc(slices.Clone(p.Samples), func(s outage.Sample) bool {
				succeeded := !s.Suspect && s.Result == outage.OK
				return succeeded || s.Done < cfg.Fault
			}))
		}
	}
	pace, timeout := cfg.Interval, cfg.Timeout
	for i := range probes {
		p := &probes[i]
		cfg := proberConfig(p.Name, p.Node, target, cfg)
		if p.Node != "" {
			samples, lost := excludePacketLoss(p.Samples, 0)
			p.Measurement = outage.Measure(samples, cfg)
			p.Suspect -= lost
			continue
		}
		shared := nodeFailures
		if p.Name == HTTPS {
			shared = withoutRefusals(nodeFailures)
		}
		samples, excused := excludeSharedFailures(p.Samples, shared, pace, timeout)
		lost := 0
		if p.Name != Reused { // TCP retransmits the lost packets of an open connection
			samples, lost = excludePacketLoss(samples, cfg.Moved)
		}
		p.Measurement, p.Excused = measureFailover(samples, cfg), excused
		p.Suspect -= lost
		if p.isTooImprecise(cfg) {
			p.State = outage.Inconclusive
		}
		if tcp, _ := vipProbes(probes); p.Name == Reused && len(tcp.Windows) > 0 {
			p.alignOutageStartWithVIP(tcp.Windows[0])
		}
	}
}

// measureFailover measures the outage of the VIP. If the first failure occurred well after the VIP moved, the
// failover itself lost no probe. The failure is then reported as a later outage, and only the earlier samples
// bound the failover time.
func measureFailover(samples []outage.Sample, cfg outage.Config) outage.Measurement {
	m := outage.Measure(samples, cfg)
	over := latestFailoverOutageStart(cfg)
	lostProbesInFailover := m.Outage.Lost > 0 && m.Outage.Start <= over
	if cfg.Moved == 0 || lostProbesInFailover {
		return m
	}
	if m.Outage.Lost > 0 {
		m.Later = slices.Insert(m.Later, 0, m.Outage)
	}
	cfg.Settle = 0
	move := outage.Measure(slices.DeleteFunc(slices.Clone(samples), func(s outage.Sample) bool { return s.Sent > over }), cfg)
	m.State, m.Outage, m.Windows, m.Flapping, m.Partial = move.State, move.Outage, nil, false, false
	return m
}

// latestFailoverOutageStart returns the latest time at which an outage can begin and still count as part of the failover.
// cfg.Moved must be set.
func latestFailoverOutageStart(cfg outage.Config) time.Duration {
	return cfg.Moved + outage.Apart + cfg.Interval
}

// alignOutageStartWithVIP moves the start of a persistent connection's outage back to the start of the VIP outage. The
// connection is probed only once per second, but it cannot have worked while the VIP was down.
func (p *Probe) alignOutageStartWithVIP(vipOutage outage.Window) {
	lastSuccess := p.Outage.End - p.Outage.Upper
	if p.State != outage.Closed || vipOutage.Start >= p.Outage.Start || vipOutage.Start < lastSuccess {
		return
	}
	for _, w := range []*outage.Window{&p.Outage, &p.Windows[0]} {
		w.Start, w.Value = vipOutage.Start, w.End-vipOutage.Start
		w.Lower = max(w.Lower, min(vipOutage.Lower, w.Value))
	}
}

// isTooImprecise reports whether so many samples were discarded that the outage may have been much shorter
// than measured. The outage may have begun or ended during the discarded samples.
func (p *Probe) isTooImprecise(cfg outage.Config) bool {
	exact := 2 * (cfg.Interval + cfg.Timeout) // the distance between the bounds if no sample is discarded
	measured := p.State == outage.Closed || p.State == outage.None
	return measured && p.Outage.Upper-p.Outage.Lower > max(exact, outage.Apart) && p.Outage.Lower < p.Outage.Upper/2
}

// excludeSharedFailures returns a copy of samples in which a failed sample is marked as suspect if all
// undisrupted nodes were unreachable at the same time. The cause may then be Kubernetes, the network or this
// host rather than the VIP. It also returns the number of samples marked.
//
// nodeFailures holds one list per undisrupted node, with the node's failed samples and its suspect samples,
// which prove neither success nor failure. Each of these samples is widened by pace on both sides. Otherwise
// two probes that are refused immediately would never overlap. A request that waits longer than the timeout of a
// node's probe counts only for that timeout, so that an unrelated lost probe does not excuse it.
func excludeSharedFailures(samples []outage.Sample, nodeFailures [][]outage.Sample, pace, timeout time.Duration) (marked []outage.Sample, excused int) {
	marked = slices.Clone(samples)
	for i, s := range marked {
		if s.Result == outage.OK || s.Suspect {
			continue
		}
		if s.Done-s.Sent >= RequestTimeout {
			s.Done = s.Sent + timeout
		}
		overlaps := func(o outage.Sample) bool { return o.Sent-pace <= s.Done && s.Sent <= o.Done+pace }
		failed := func(o outage.Sample) bool { return !o.Suspect && overlaps(o) }
		wasReachable := func(node []outage.Sample) bool { return !slices.ContainsFunc(node, overlaps) }
		hasFailed := func(node []outage.Sample) bool { return slices.ContainsFunc(node, failed) }
		if slices.ContainsFunc(nodeFailures, hasFailed) && !slices.ContainsFunc(nodeFailures, wasReachable) {
			marked[i].Suspect = true
			excused++
		}
	}
	return marked, excused
}

// withoutRefusals removes the refused connections, which prove that this host can reach the node.
func withoutRefusals(nodeFailures [][]outage.Sample) (rest [][]outage.Sample) {
	for _, samples := range nodeFailures {
		rest = append(rest, slices.DeleteFunc(slices.Clone(samples), func(s outage.Sample) bool { return s.Result == outage.Refused }))
	}
	return rest
}

// Probes that time out are an outage only if this many fail in a row, over this period. At the default interval, that
// takes six probes, which 1% packet loss does not cause in years of probing.
const (
	minOutageProbes = 3
	minOutagePeriod = 90 * time.Millisecond
)

// excludePacketLoss returns a copy of samples in which the timeouts that are not an outage are marked as suspect, and the
// number of those timeouts. They still widen the upper bound. A graceful failover loses only a few probes, so the probes
// that were in flight when the VIP moved always count. moved is 0 if the VIP did not move.
func excludePacketLoss(samples []outage.Sample, moved time.Duration) (marked []outage.Sample, lost int) {
	marked = slices.SortedStableFunc(slices.Values(samples), func(a, b outage.Sample) int { return cmp.Compare(a.Sent, b.Sent) })
	isProof := func(s *outage.Sample) bool {
		isTimeout := s.Result == outage.Timeout || s.Result == outage.Late
		return !isTimeout || (s.Sent < moved && moved <= s.Done)
	}
	for _, run := range consecutiveFailures(marked) {
		isSustained := len(run) >= minOutageProbes && run[len(run)-1].Sent-run[0].Sent >= minOutagePeriod
		if isSustained || slices.ContainsFunc(run, isProof) {
			continue
		}
		for _, s := range run {
			s.Suspect = true
		}
		lost += len(run)
	}
	return marked, lost
}

// consecutiveFailures groups the failed samples that no good sample separates.
func consecutiveFailures(samples []outage.Sample) (runs [][]*outage.Sample) {
	isInRun := false
	for i, s := range samples {
		switch {
		case s.Suspect:
		case s.Result == outage.OK:
			isInRun = false
		case isInRun:
			runs[len(runs)-1] = append(runs[len(runs)-1], &samples[i])
		default:
			runs, isInRun = append(runs, []*outage.Sample{&samples[i]}), true
		}
	}
	return runs
}
