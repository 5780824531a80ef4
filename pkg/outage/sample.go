// Package outage detects outages in probe samples and computes a lower and an upper bound for the length of
// each outage.
//
// All times are durations since the start of the run, taken from one monotonic clock. A sample covers an
// interval: a successful ("good") sample proves only that the service was up at some instant between Sent and
// Done.
package outage

import "time"

// Result is the result of one probe. Its values appear in text and JSON output. The zero value means that
// there is no result, and never counts as a success.
type Result string

// The values of Result. Only OK counts as a success.
const (
	OK          Result = "ok"          // a server of the cluster responded in time
	Timeout     Result = "timeout"     // no response within the timeout, as when packets are dropped
	Silent      Result = "silent"      // connected, but no response within the timeout
	Late        Result = "late"        // the response arrived after the timeout
	Refused     Result = "refused"     // connection refused: a host has the address, but the port is closed
	Unreachable Result = "unreachable" // no route, or ARP failed
	Reset       Result = "reset"       // the connection was established and then reset
	WrongHost   Result = "wrongHost"   // the server's certificate belongs to no known node
	BadStatus   Result = "badStatus"   // the server is not ready, or its certificate has expired
	Failed      Result = "failed"      // any other error
	// BadCertificate means that a node of the cluster responded with a certificate that kubectl would reject.
	BadCertificate Result = "badCertificate"
	// UntimelyCertificate is like BadCertificate, for a certificate that has expired or is not valid yet by this host's clock.
	UntimelyCertificate Result = "untimelyCertificate"
)

// Sample records one probe. A Suspect sample is unreliable and is ignored, for example because the prober
// was too late to send it.
type Sample struct {
	Sent, Done time.Duration
	Result     Result
	// By is the node that responded, or "" if unknown.
	By      string
	Suspect bool
	// Skipped is the number of good samples that Thin dropped immediately before this sample.
	Skipped int
}
