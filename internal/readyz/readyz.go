// Package readyz interprets the response of a kube-apiserver to a request for /readyz. The analysis of snapshots and the
// probes share it, so that they agree on whether the Kubernetes API is up.
package readyz

import "time"

// IsServingStatus reports whether an HTTP status is one that a working kube-apiserver returns: 200, or 401 or 403 to a
// client without credentials. Only 200 proves readiness.
func IsServingStatus(status int) bool { return status == 200 || status == 401 || status == 403 }

// HasExpired reports whether clients reject a certificate that is valid until notAfter. now is the time in the cluster,
// because a wrong clock on this machine is not an outage. The result is false if either time is unknown.
func HasExpired(notAfter, now time.Time) bool {
	return !notAfter.IsZero() && !now.IsZero() && !notAfter.After(now)
}
