package cluster

import "time"

// LeaderLease is the Lease with which the instances of kube-controller-manager or kube-scheduler elect their leader.
type LeaderLease struct {
	// Name is the name of both the Lease and the component.
	Name string `json:"name"`
	// Holder is the hostname of the last leader, or "" if that leader released the Lease.
	Holder string `json:"holder,omitempty"`
	// RenewedAt is the time of the last renewal, on the holder's clock.
	RenewedAt time.Time `json:"renewedAt"`
	// Duration is how long the other instances wait for a renewal, in seconds.
	Duration float64 `json:"durationSeconds"`
	// Error is an election error that an instance has logged since RenewedAt, with secrets redacted. It is collected only
	// if the Lease is no longer renewed.
	Error string `json:"error,omitempty"`
}
