// Package etcdflags has the flags in cluster.etcd.extraArgs with which etcd does not start, although Talos Linux accepts
// the configuration.
package etcdflags

import (
	"slices"
	"strconv"
	"strings"
)

// Unsupported is such a flag.
type Unsupported struct {
	Talos       int // etcd does not start with it from Talos 1.Talos on; 0 for every release
	Reason      string
	Replacement string // the flag that replaces it from Talos 1.NewNames on; "" if there is none
}

// RenameRelease is the release of Talos 1 with etcd 3.6, which added the names without "experimental-".
const RenameRelease = 11

// In etcd v3.5.21, server/etcdmain/config.go, lines 223 to 233, but not in v3.6.4.
var until35 = strings.Fields(`enable-v2 experimental-enable-v2v3 proxy proxy-failure-wait proxy-refresh-interval proxy-dial-timeout
	proxy-write-timeout proxy-read-timeout`)

// In etcd v3.6.12, server/embed/config.go, lines 810 to 954, but not in v3.7.1, which has no experimental flags at all.
var (
	until36 = []string{"discovery", "discovery-proxy"}
	// renamed only lost the "experimental-" in front.
	renamed = strings.Fields(`peer-skip-client-san-verification enable-distributed-tracing distributed-tracing-address
		distributed-tracing-service-name distributed-tracing-instance-id distributed-tracing-sampling-rate corrupt-check-time
		compact-hash-check-time compaction-batch-limit compaction-sleep-interval downgrade-check-time warning-apply-duration
		warning-unary-request-duration memory-mlock bootstrap-defrag-threshold-megabytes snapshot-catchup-entries`)
	gates = map[string]string{
		"experimental-enable-lease-checkpoint":           "LeaseCheckpoint",
		"experimental-enable-lease-checkpoint-persist":   "LeaseCheckpointPersist",
		"experimental-txn-mode-write-with-shared-buffer": "TxnModeWriteWithSharedBuffer",
		"experimental-stop-grpc-service-on-defrag":       "StopGRPCServiceOnDefrag",
	}
)

// Talos sets these, and does not start etcd if extraArgs has one of them (argsForControlPlane in
// internal/app/machined/pkg/system/services/etcd.go): always since v1.3 at the latest, and from14 since v1.14.
var (
	always = strings.Fields(`name auto-tls peer-auto-tls data-dir listen-peer-urls listen-client-urls client-cert-auth cert-file key-file
		trusted-ca-file peer-client-cert-auth peer-cert-file peer-key-file peer-trusted-ca-file experimental-initial-corrupt-check
		experimental-watch-progress-notify-interval experimental-compact-hash-check-enabled`)
	from14 = strings.Fields(`feature-gates listen-client-http-urls tls-min-version watch-progress-notify-interval`)
)

// Find looks up a flag by its name without dashes.
func Find(name string) (Unsupported, bool) {
	plain, experimental := strings.CutPrefix(name, "experimental-")
	switch {
	case slices.Contains(until35, name):
		return Unsupported{Talos: 11, Reason: "etcd 3.6 removed this flag"}, true
	case slices.Contains(always, name):
		return Unsupported{Reason: "Talos manages this flag"}, true
	case slices.Contains(from14, name):
		return Unsupported{Talos: 14, Reason: "Talos manages this flag"}, true
	case gates[name] != "":
		return Unsupported{Talos: 14, Reason: "the feature gate " + gates[name] + " replaced this flag, and Talos manages the feature gates"}, true
	case experimental && slices.Contains(renamed, plain):
		return Unsupported{Talos: 14, Reason: "etcd 3.7 does not support this flag", Replacement: plain}, true
	case experimental || slices.Contains(until36, name):
		return Unsupported{Talos: 14, Reason: "etcd 3.7 does not support this flag"}, true
	}
	return Unsupported{}, false
}

// numbers are the flags that must be whole numbers (v3.7.4 server/embed/config.go).
var numbers = strings.Fields(`auth-token-ttl backend-batch-limit election-timeout heartbeat-interval max-concurrent-streams max-request-bytes
	max-snapshots max-txn-ops max-wals quota-backend-bytes snapshot-count`)

// Expected describes the values of a flag for which Accepts is false.
func Expected(name string) string {
	switch name {
	case "quota-backend-bytes", "max-request-bytes":
		return "expected a whole number of bytes without a unit suffix"
	case "election-timeout", "heartbeat-interval":
		return "expected a whole number of milliseconds without a unit suffix"
	case "auth-token-ttl":
		return "expected a whole number of seconds without a unit suffix"
	default:
		return "expected a whole number"
	}
}

// Accepts reports whether a flag that must be a whole number is one. Talos does not pass on an empty value.
func Accepts(name, value string) bool {
	_, err := strconv.ParseInt(value, 0, 64)
	return err == nil || value == "" || !slices.Contains(numbers, name)
}

// others are the flags of etcd 3.7 that are in none of the lists above (v3.7.4 server/embed/config.go).
var others = strings.Fields(`advertise-client-urls auth-token auto-compaction-mode auto-compaction-retention backend-batch-interval
	backend-bbolt-freelist-type bcrypt-cost cipher-suites client-cert-allowed-hostname client-cert-file client-crl-file client-key-file cors
	discovery-cacert discovery-cert discovery-dial-timeout discovery-endpoints discovery-insecure-skip-tls-verify discovery-insecure-transport
	discovery-keepalive-time discovery-keepalive-timeout discovery-key discovery-password discovery-request-timeout discovery-srv
	discovery-srv-name discovery-token discovery-user enable-grpc-gateway enable-log-rotation enable-pprof force-new-cluster
	grpc-keepalive-interval grpc-keepalive-min-time grpc-keepalive-timeout host-whitelist initial-advertise-peer-urls initial-cluster
	initial-cluster-token initial-election-tick-advance listen-metrics-urls log-format log-level log-outputs log-rotation-config-json logger
	max-learners metrics peer-cert-allowed-cn peer-cert-allowed-hostname peer-client-cert-file peer-client-key-file peer-crl-file pre-vote
	raft-read-timeout raft-write-timeout self-signed-cert-validity socket-reuse-address socket-reuse-port strict-reconfig-check tls-max-version
	unsafe-no-fsync wal-dir config-file initial-cluster-state`)

// IsKnown reports whether any etcd from 3.4 to 3.7 has a flag of that name. A newer one may have more.
func IsKnown(name string) bool {
	_, isListed := Find(name)
	return isListed || slices.Contains(slices.Concat(numbers, renamed, others), name)
}
