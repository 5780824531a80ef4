package web

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/monitor/watch"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// statuses maps check results to values of vipctl_check_status. A skipped check counts as passed.
var statuses = map[checks.Status]float64{checks.Pass: 0, checks.Skip: 0, checks.Unknown: 1, checks.Warn: 2, checks.Fail: 3}

// stateDescs lists the results of newDesc, so that Describe cannot omit a metric.
var stateDescs []*prometheus.Desc

func newDesc(name, help string, labels ...string) *prometheus.Desc {
	desc := prometheus.NewDesc("vipctl_"+name, help, append([]string{"context"}, labels...), nil)
	stateDescs = append(stateDescs, desc)
	return desc
}

// The metrics that describe the current state. docs/monitor-reference.md documents each metric.
var (
	vipReachable  = newDesc("vip_answers", "Whether the VIP is reachable from the monitor (1) or not (0).", "vip")
	vipOwner      = newDesc("vip_owner", "Set to 1 for the node that reports owning the VIP.", "vip", "node")
	etcdVoters    = newDesc("etcd_voters", "Number of voting etcd members.")
	etcdHealthy   = newDesc("etcd_healthy_voters", "Number of voting etcd members that are known to be healthy.")
	etcdQuorum    = newDesc("etcd_quorum", "Number of healthy voting etcd members required for quorum.")
	etcdTolerance = newDesc("etcd_failures_tolerated", "Number of additional etcd members that can fail without losing quorum.")
	etcdSize      = newDesc("etcd_db_size_bytes", "Size of the etcd database file, in bytes.", "node")
	etcdInUse     = newDesc("etcd_db_in_use_bytes", "Space in use in the etcd database file, in bytes.", "node")
	etcdQuota     = newDesc("etcd_db_quota_bytes", "Storage quota of the etcd database, in bytes. etcd rejects writes above this size.", "node")
	nodeInfo      = newDesc("node_info", "Talos version of the node in the version label. The value is always 1.", "node", "version")
	nodeStage     = newDesc("node_stage",
		"Talos machine stage of the node (such as running or rebooting) in the stage label. The value is always 1.", "node", "stage")
	serviceUp = newDesc("node_service_healthy",
		"Whether the Talos service is running and healthy. A running service without a health check counts as healthy.", "node", "service")
	certExpiry = newDesc("certificate_expiry_timestamp_seconds",
		"Expiration time of the node's kube-apiserver serving certificate, as a Unix timestamp.", "node")
	configExpiry = newDesc("talosconfig_expiry_timestamp_seconds", "Expiration time of the talosconfig client certificate, as a Unix timestamp.")
	lostProbes   = newDesc("vip_lost_connections_total", "Total number of failed probe connections to the VIP, excluding failures during outages.", "vip")
	problem      = newDesc("problem",
		"Problems reported by vipctl doctor, with one series per problem and node. The value is always 1.", "check", "severity", "node")
	checkStatus   = newDesc("check_status", "Result of a vipctl doctor check: 0 pass, 1 unknown, 2 warn, 3 fail.", "check")
	nodeReboot    = newDesc("node_reboot_allowed", "Whether the node is safe to reboot, according to vipctl can-i reboot.", "node")
	failoverReady = newDesc("fast_failover_ready", "Whether fast failover is ready to move a VIP. Absent if fast failover is disabled.")
	lastPoll      = newDesc("last_look_timestamp_seconds", "Start time of the last successful cluster check, as a Unix timestamp.")
	pollFailed    = newDesc("look_failed", "Whether the last attempt to query the cluster failed.")
)

// metrics is the monitor's Prometheus collector.
type metrics struct {
	clusters func() []watch.State
	moves    *prometheus.CounterVec
	revoked  *prometheus.CounterVec
	outages  *prometheus.HistogramVec
	agents   *prometheus.HistogramVec
}

func newMetrics(clusters func() []watch.State) *metrics {
	labels := []string{"context", "vip"}
	return &metrics{
		clusters: clusters,
		moves: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "vipctl_vip_moves_total", Help: "Total number of times the VIP moved to another node.",
		}, labels),
		revoked: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "vipctl_fast_failovers_total", Help: "Total number of fast failovers performed by this monitor.",
		}, labels),
		outages: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "vipctl_vip_outage_duration_seconds", Help: "Duration of VIP outages, in seconds.",
			Buckets: []float64{0.1, 0.5, 1, 5, 15, 30, 45, 60, 75, 120, 300, 900, 3600},
		}, labels),
		agents: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "vipctl_agent_failover_duration_seconds", Help: "VIP downtime in seconds that vipctl-agent reported for each failover.",
			Buckets: []float64{0.3, 0.5, 0.7, 1, 1.5, 2, 5, 15},
		}, labels),
	}
}

// RecordEvent updates the counters and histograms from an event.
func (m *metrics) RecordEvent(e monitor.Event) {
	switch e.Type {
	case monitor.Down, monitor.CauseUpdate, monitor.Gap, monitor.Losses, monitor.SplitBrain: // not counted
	case monitor.Watching: // initialize the series to 0
		m.moves.WithLabelValues(e.Context, e.VIP)
		m.revoked.WithLabelValues(e.Context, e.VIP)
		m.outages.WithLabelValues(e.Context, e.VIP)
		m.agents.WithLabelValues(e.Context, e.VIP)
	case monitor.Outage:
		if e.Moved() {
			m.moves.WithLabelValues(e.Context, e.VIP).Inc()
		}
		if e.RevokedAfterSeconds != nil {
			m.revoked.WithLabelValues(e.Context, e.VIP).Inc()
		}
		if e.MovedByAgentAfterSeconds != nil {
			m.agents.WithLabelValues(e.Context, e.VIP).Observe(*e.MovedByAgentAfterSeconds)
		}
		m.outages.WithLabelValues(e.Context, e.VIP).Observe(*e.Seconds)
	}
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(to chan<- *prometheus.Desc) {
	for _, d := range stateDescs {
		to <- d
	}
	m.moves.Describe(to)
	m.revoked.Describe(to)
	m.outages.Describe(to)
	m.agents.Describe(to)
}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(to chan<- prometheus.Metric) {
	for _, c := range m.clusters() {
		gauge := func(d *prometheus.Desc, value float64, labels ...string) {
			to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, append([]string{c.Context}, labels...)...)
		}
		for _, v := range c.VIPs {
			if v.Reachability != "" {
				gauge(vipReachable, boolToFloat(v.Reachability != watch.Down), v.Address)
			}
			to <- prometheus.MustNewConstMetric(lostProbes, prometheus.CounterValue, float64(v.Lost), c.Context, v.Address)
			if v.Owner != "" {
				gauge(vipOwner, 1, v.Address, v.Owner)
			}
		}
		gauge(pollFailed, boolToFloat(c.Error != nil))
		if c.FastFailover {
			gauge(failoverReady, boolToFloat(c.FailoverSynced && c.FailoverError == nil))
		}
		if c.Assessment == nil {
			continue
		}
		gauge(lastPoll, float64(c.PolledAt.UnixMilli())/1000)
		if !c.Expires.IsZero() {
			gauge(configExpiry, float64(c.Expires.Unix()))
		}
		if c.Error != nil { // the results of the last successful poll may be stale
			continue
		}
		etcd := c.Assessment.Etcd()
		gauge(etcdVoters, float64(c.EtcdVoters))
		gauge(etcdHealthy, float64(etcd.Healthy))
		gauge(etcdQuorum, float64(c.EtcdQuorum))
		gauge(etcdTolerance, float64(etcd.Tolerance))
		for _, n := range c.Assessment.Snapshot.Nodes {
			collectNodeMetrics(n, gauge)
		}
		causes := map[[3]string]bool{} // deduplicates, because one check can report several problems for a node
		for _, p := range c.Problems {
			for _, node := range p.Nodes {
				causes[[3]string{p.ID, p.Severity, node}] = true
			}
			if len(p.Nodes) == 0 {
				causes[[3]string{p.ID, p.Severity, ""}] = true
			}
		}
		for cause := range causes {
			gauge(problem, 1, cause[:]...)
		}
		for _, r := range c.Results {
			gauge(checkStatus, statuses[r.Status], r.ID)
		}
		for _, p := range c.MayReboot {
			gauge(nodeReboot, boolToFloat(p.Answer == checks.Yes && !c.IsOutOfDate()), p.Node)
		}
	}
	m.moves.Collect(to)
	m.revoked.Collect(to)
	m.outages.Collect(to)
	m.agents.Collect(to)
}

// defaultQuota is etcd's default storage quota (DefaultQuotaBytes, v3.6.12). Talos does not override it.
const defaultQuota = 2 << 30

// collectNodeMetrics emits the per-node metrics, which Talos itself does not export.
func collectNodeMetrics(n cluster.Node, gauge func(d *prometheus.Desc, value float64, labels ...string)) {
	if version, ok := n.Version.Get(); ok {
		gauge(nodeInfo, 1, n.Name, version.Tag)
	}
	if stage, ok := n.Stage.Get(); ok {
		gauge(nodeStage, 1, n.Name, stage.Stage)
	}
	for _, s := range n.Services.Value {
		gauge(serviceUp, boolToFloat(s.State == cluster.ServiceRunning && (s.Healthy || !s.HealthKnown)), n.Name, s.ID)
	}
	if etcd, ok := n.LatestEtcd().Get(); ok {
		quota, err := strconv.ParseFloat(n.EtcdConfig.Value.ExtraArgs["quota-backend-bytes"], 64)
		if err != nil || quota == 0 {
			quota = defaultQuota
		}
		gauge(etcdSize, float64(etcd.DBSize), n.Name)
		gauge(etcdInUse, float64(etcd.DBInUse), n.Name)
		gauge(etcdQuota, quota, n.Name)
	}
	if expires := n.APIServer.Value.Certificate.NotAfter; !expires.IsZero() {
		gauge(certExpiry, float64(expires.Unix()), n.Name)
	}
}

func boolToFloat(is bool) float64 {
	if is {
		return 1
	}
	return 0
}
