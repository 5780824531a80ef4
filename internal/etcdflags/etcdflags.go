// Package etcdflags identifies the flags in cluster.etcd.extraArgs that Talos Linux accepts in a machine
// configuration, but that prevent etcd from starting.
package etcdflags

import (
	"slices"
	"strconv"
	"strings"
)

// Unsupported describes a flag that prevents etcd from starting.
type Unsupported struct {
	Talos       int // the first affected minor version of Talos 1, or 0 for all releases
	Reason      string
	Replacement string // the flag to use from Talos 1.<RenameRelease> on, if any
}

// RenameRelease is the minor version of Talos 1 that introduced etcd 3.6, which added the flag names without
// "experimental-".
const RenameRelease = 11

// removedIn36 lists the flags that etcd v3.5.21 has (server/etcdmain/config.go, lines 223 to 233) and v3.6.4
// does not.
var removedIn36 = strings.Fields(`enable-v2 experimental-enable-v2v3 proxy proxy-failure-wait proxy-refresh-interval proxy-dial-timeout
	proxy-write-timeout proxy-read-timeout`)

// These flags exist in etcd v3.6.12 (server/embed/config.go, lines 810 to 954), but not in v3.7.1, which has
// no experimental flags.
var (
	removedIn37 = []string{"discovery", "discovery-proxy"}
	// renamed lists the flags that only lost the prefix "experimental-".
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

// Talos sets these flags itself, and does not start etcd if extraArgs contains one (argsForControlPlane in
// internal/app/machined/pkg/system/services/etcd.go). That applies to alwaysManaged since v1.3 or earlier,
// and to managedSince14 since v1.14.
var (
	alwaysManaged = strings.Fields(`name auto-tls peer-auto-tls data-dir listen-peer-urls listen-client-urls client-cert-auth cert-file key-file
		trusted-ca-file peer-client-cert-auth peer-cert-file peer-key-file peer-trusted-ca-file experimental-initial-corrupt-check
		experimental-watch-progress-notify-interval experimental-compact-hash-check-enabled`)
	managedSince14 = strings.Fields(`feature-gates listen-client-http-urls tls-min-version watch-progress-notify-interval`)
)

// FindUnsupported looks up an unsupported flag by its name without the leading dashes.
func FindUnsupported(name string) (Unsupported, bool) {
	plain, experimental := strings.CutPrefix(name, "experimental-")
	switch {
	case slices.Contains(removedIn36, name):
		return Unsupported{Talos: 11, Reason: "etcd 3.6 removed this flag"}, true
	case slices.Contains(alwaysManaged, name):
		return Unsupported{Reason: "Talos manages this flag"}, true
	case slices.Contains(managedSince14, name):
		return Unsupported{Talos: 14, Reason: "Talos manages this flag"}, true
	case gates[name] != "":
		return Unsupported{Talos: 14, Reason: "the feature gate " + gates[name] + " replaced this flag, and Talos manages the feature gates"}, true
	case experimental && slices.Contains(renamed, plain):
		return Unsupported{Talos: 14, Reason: "etcd 3.7 does not support this flag", Replacement: plain}, true
	case experimental || slices.Contains(removedIn37, name):
		return Unsupported{Talos: 14, Reason: "etcd 3.7 does not support this flag"}, true
	}
	return Unsupported{}, false
}

// integerFlags lists the flags that require an integer (v3.7.4 server/embed/config.go).
var integerFlags = strings.Fields(`auth-token-ttl backend-batch-limit election-timeout heartbeat-interval max-concurrent-streams max-request-bytes
	max-snapshots max-txn-ops max-wals quota-backend-bytes snapshot-count`)

// DescribeExpectedValue describes the values of a flag for which IsValidValue is false.
func DescribeExpectedValue(name string) string {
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

// IsValidValue reports whether the value is valid for the flag. It validates only integer flags. An empty value is
// valid, because Talos does not pass it to etcd.
func IsValidValue(name, value string) bool {
	_, err := strconv.ParseInt(value, 0, 64)
	return err == nil || value == "" || !slices.Contains(integerFlags, name)
}

// otherFlags lists the remaining flags of etcd 3.7 (v3.7.4 server/embed/config.go and server/etcdmain/config.go).
var otherFlags = strings.Fields(`advertise-client-urls auth-token auto-compaction-mode auto-compaction-retention backend-batch-interval
	backend-bbolt-freelist-type bcrypt-cost cipher-suites client-cert-allowed-hostname client-cert-file client-crl-file client-key-file cors
	discovery-cacert discovery-cert discovery-dial-timeout discovery-endpoints discovery-insecure-skip-tls-verify discovery-insecure-transport
	discovery-keepalive-time discovery-keepalive-timeout discovery-key discovery-password discovery-request-timeout discovery-srv
	discovery-srv-name discovery-token discovery-user enable-grpc-gateway enable-log-rotation enable-pprof force-new-cluster
	grpc-keepalive-interval grpc-keepalive-min-time grpc-keepalive-timeout host-whitelist initial-advertise-peer-urls initial-cluster
	initial-cluster-token initial-election-tick-advance listen-metrics-urls log-format log-level log-outputs log-rotation-config-json logger
	max-learners metrics peer-cert-allowed-cn peer-cert-allowed-hostname peer-client-cert-file peer-client-key-file peer-crl-file pre-vote
	raft-read-timeout raft-write-timeout self-signed-cert-validity socket-reuse-address socket-reuse-port strict-reconfig-check tls-max-version
	unsafe-no-fsync wal-dir config-file initial-cluster-state discovery-fallback v2-deprecation`)

// ignoredFlags lists the obsolete flags that etcd accepts and ignores (v3.7.5 server/etcdmain/config.go).
var ignoredFlags = strings.Fields(`cluster-active-size cluster-remove-delay cluster-sync-interval config force max-result-buffer
	max-retry-attempts peer-heartbeat-interval peer-election-timeout retry-interval snapshot v vv`)

// LatestRelease is the latest minor version of Talos 1 whose etcd flags are all known. A later release may ship a
// newer etcd.
const LatestRelease = 14

// IsKnown reports whether the flag exists in any etcd release from 3.4 to 3.7. Newer releases may have more
// flags.
func IsKnown(name string) bool {
	_, isListed := FindUnsupported(name)
	return isListed || slices.Contains(ListSupported(), name) || slices.Contains(ignoredFlags, name)
}

// ListSupported returns the known flags that are neither unsupported nor ignored.
func ListSupported() []string { return slices.Concat(integerFlags, renamed, otherFlags) }
