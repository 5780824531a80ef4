// Package timeout holds the network timeouts of the machine that runs vipctl. --timeout limits all other requests. The
// agent, which runs on the nodes, has its own timeouts.
package timeout

import "time"

const (
	// Connect limits a TCP probe that measures downtime, and is the default of --probe-timeout. An outage shorter than
	// this timeout can go undetected, so it only just covers the round trip of a wide area network. See Adapt.
	Connect = 200 * time.Millisecond
	// ProxiedConnect replaces Connect through a proxy, where a probe is a TLS handshake and waits for the server's CPU.
	ProxiedConnect = 500 * time.Millisecond
	// Request limits a request that measures downtime. A small or busy node often takes longer than Connect, and
	// clients do not notice that.
	Request = 3 * time.Second

	// MonitorConnect limits a TCP probe of the monitor. It is shorter than one second, after which Linux retransmits a
	// lost SYN.
	MonitorConnect = 500 * time.Millisecond
	// MonitorRequest limits a readiness request of the monitor. It matches how long kube-apiserver waits for etcd.
	MonitorRequest = 2 * time.Second
	// FastFailoverConnect limits a TCP probe of "monitor --fast-failover". Each failover takes at least this long.
	FastFailoverConnect = 250 * time.Millisecond

	// SYNRetry is long enough for the kernel to retransmit a SYN once, and for the reply to arrive even over a slow path.
	SYNRetry = 1300 * time.Millisecond
	// Handshake limits a TLS handshake that tests for packet loss. The kernel retransmits a lost packet after at least
	// 0.2s, and a lost SYN after 1s.
	Handshake = 2500 * time.Millisecond
	// DirectHeadStart is how long a direct connection may take before the proxy is tried too. It exceeds the 600ms round
	// trip of a geostationary satellite link.
	DirectHeadStart = 700 * time.Millisecond
)

// Adapt returns the timeout of a probe that took roundTrip to succeed. It leaves as much again for jitter, and is never
// shorter than minimum.
func Adapt(minimum, roundTrip time.Duration) time.Duration {
	return max(minimum, (2 * roundTrip).Round(10*time.Millisecond))
}
