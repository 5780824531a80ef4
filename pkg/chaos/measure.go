package chaos

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/timeout"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Names of the probers that run less often than Limits.Interval. See Pace.
const (
	HTTPS  = "https"  // performs a full TLS handshake per probe, which dominates this host's CPU use
	Reused = "reused" // sends all its requests over one connection, like a busy client
)

// Pace returns the probe interval of the named prober. node is the node whose address is probed, or "" for
// the VIP. The Reused prober runs once per second, because a connection with too many pending requests is
// abandoned. The HTTPS prober is not slowed down below one request per second, which could hide an outage.
func Pace(name, node, target string, interval time.Duration) time.Duration {
	probesTarget := node != "" && node == target
	switch {
	case name == Reused:
		return time.Second
	case name == HTTPS:
		return max(interval, min(5*interval, time.Second))
	case probesTarget:
		return 5 * interval
	default:
		return interval
	}
}

// RequestTimeout is how long a probe waits for the response of a kube-apiserver. A small or busy node often takes
// longer than the timeout of a TCP probe, and clients do not notice that.
const RequestTimeout = timeout.Request

// ProbeTimeout returns the timeout of the named prober, given the timeout of a TCP probe.
func ProbeTimeout(name string, tcpTimeout time.Duration) time.Duration {
	if name == HTTPS || name == Reused {
		return max(tcpTimeout, RequestTimeout)
	}
	return tcpTimeout
}

// proberConfig adapts cfg to the prober with the given name and node.
func proberConfig(name, node, target string, cfg outage.Config) outage.Config {
	cfg.Interval, cfg.Timeout = Pace(name, node, target, cfg.Interval), ProbeTimeout(name, cfg.Timeout)
	switch {
	case name == Reused: // a single successful response ends the outage
		cfg.Settle = 0
	case isOfOtherVIP(name, node): // that VIP moves independently
		cfg.Moved = 0
	case node != "": // only the VIP must prove to be stable
		cfg.Settle = min(cfg.Settle, outage.Apart)
	}
	return cfg
}

// isOfOtherVIP reports whether the prober with the given name and node probes a VIP other than World.VIP.
func isOfOtherVIP(name, node string) bool { return node == "" && strings.HasPrefix(name, "tcp ") }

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
	"a failed VIP probe is ignored only if no other node responded or refused a connection when the probe was sent",
	"with an --interval above 200ms, requests are sent more often",
}

// Measure evaluates the samples of each probe for a fault on target, and stores the results in probes.
func Measure(probes []Probe, target string, cfg outage.Config) {
	disconnected := findDisconnections(probes, target, cfg)
	for i := range probes {
		p := &probes[i]
		cfg := proberConfig(p.Name, p.Node, target, cfg)
		if p.Node != "" {
			p.measureNode(cfg)
			continue
		}
		p.measureVIP(disconnected, cfg)
		if tcp, _ := vipProbes(probes); p.Name == Reused && len(tcp.Windows) > 0 {
			p.alignOutageStartWithVIP(tcp.Windows[0])
		}
	}
}

func (p *Probe) measureNode(cfg outage.Config) {
	samples, lost := excludePacketLoss(p.Samples, 0)
	p.Measurement = outage.Measure(samples, cfg)
	p.Suspect -= lost
	samples, _ = excludePacketLoss(countRefusalsAsResponses(p.Samples), 0)
	p.Record = outage.NewRecord(samples, cfg)
}

func (p *Probe) measureVIP(disconnected outage.Spans, cfg outage.Config) {
	samples, excused := excludeDisconnections(p.Samples, disconnected)
	lost := 0
	if p.Name != Reused { // TCP retransmits the lost packets of an open connection
		samples, lost = excludePacketLoss(samples, cfg.Moved)
	}
	p.Measurement, p.Excused = measureFailover(samples, cfg), excused
	p.Suspect -= lost
	if p.isTooImprecise(cfg) {
		p.State = outage.Inconclusive
	}
	if p.Name == HTTPS {
		samples, _ = excludePacketLoss(samples, 0)
		excludeRequestsInFlight(samples, append([]outage.Window{p.Outage}, p.Later...))
	}
	if !wasUpBefore(samples, cfg.Fault) { // the failures may not be an effect of the fault
		samples = nil
	}
	p.Record = outage.NewRecord(samples, cfg)
}

// excludeRequestsInFlight marks the failures of the shortest outages as suspect, because every move of the VIP breaks the
// one or two requests in flight. A rejected certificate is not such a failure.
func excludeRequestsInFlight(samples []outage.Sample, outages []outage.Window) {
	for i, s := range samples {
		isShortOutage := func(w outage.Window) bool { return w.Lost < minOutageProbes && w.Start <= s.Sent && s.Sent <= w.End }
		isRejected := s.Result == outage.BadCertificate || s.Result == outage.UntimelyCertificate
		if s.Result != outage.OK && !isRejected && slices.ContainsFunc(outages, isShortOutage) {
			samples[i].Suspect = true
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

// findDisconnections returns the time in which no undisrupted node is known to have been reachable. A failed probe of the
// VIP may then be the fault of this host or its network.
func findDisconnections(probes []Probe, target string, cfg outage.Config) (disconnected outage.Spans) {
	isFirst := true
	for _, p := range probes {
		if !p.isOfOtherNode(target, cfg.Fault) {
			continue
		}
		record := outage.NewRecord(countRefusalsAsResponses(p.Samples), cfg)
		unreachable := outage.Union(record.Down, record.Unobserved)
		for i := range unreachable { // the probers are not synchronized
			unreachable[i].From -= cfg.Interval
			unreachable[i].To += cfg.Interval
		}
		unreachable = outage.Union(unreachable)
		if isFirst {
			disconnected, isFirst = unreachable, false
		}
		disconnected = disconnected.Without(disconnected.Without(unreachable))
	}
	return disconnected
}

// isOfOtherNode reports whether the probe is of a node other than the target. A node that this host could not reach even
// before the fault does not count.
func (p Probe) isOfOtherNode(target string, fault time.Duration) bool {
	if p.Node == "" || p.Node == target {
		return false
	}
	samples, _ := excludePacketLoss(countRefusalsAsResponses(p.Samples), 0)
	failedBefore := slices.ContainsFunc(samples, func(s outage.Sample) bool { return !s.Suspect && s.Done < fault })
	return wasUpBefore(samples, fault) || !failedBefore
}

// countRefusalsAsResponses returns a copy of samples in which a refused connection is a success, because it proves that
// the host is reachable.
func countRefusalsAsResponses(samples []outage.Sample) []outage.Sample {
	samples = slices.Clone(samples)
	for i, s := range samples {
		if s.Result == outage.Refused {
			samples[i].Result = outage.OK
		}
	}
	return samples
}

// excludeDisconnections returns a copy of samples in which the failed probes that were sent during a disconnection are
// marked as suspect, and the number of those probes.
func excludeDisconnections(samples []outage.Sample, disconnected outage.Spans) (marked []outage.Sample, excused int) {
	marked = slices.Clone(samples)
	for i, s := range marked {
		if s.Result != outage.OK && !s.Suspect && len(disconnected.Within(outage.Span{From: s.Sent, To: s.Sent})) > 0 {
			marked[i].Suspect = true
			excused++
		}
	}
	return marked, excused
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
