package report

import (
	"slices"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Unless the VIP is the cluster endpoint or in the SANs, Talos adds it to a node's certificate only after the node has acquired it.
const (
	rejectedCertificateCause  = "For part of the downtime, kubectl would have rejected the owner's certificate."
	rejectedCertificateAdvice = "To avoid rejected certificates, add the address that clients use to the kube-apiserver's certSANs on every node."
)

func hasRejectedCertificate(o chaos.Outcome) bool {
	isRejected := func(s outage.Sample) bool {
		return s.Result == outage.BadCertificate && !s.Suspect && s.Done >= o.FaultAt
	}
	return o.FaultAt > 0 && slices.ContainsFunc(o.Probes, func(p chaos.Probe) bool { return slices.ContainsFunc(p.Samples, isRejected) })
}

// certificateCauses returns the lines on the rejected certificates of a drill, without their fixes.
func (d Drill) certificateCauses() []string {
	if !d.HasRejectedCertificate {
		return nil
	}
	return []string{rejectedCertificateCause}
}

// certificateAdvice returns the fixes for the rejected certificates of the drills, or "" if there were none.
func certificateAdvice(drills ...Drill) string {
	if !slices.ContainsFunc(drills, func(d Drill) bool { return d.HasRejectedCertificate }) {
		return ""
	}
	return rejectedCertificateAdvice
}

// certificateLines returns the causes and their fixes in one line.
func (d Drill) certificateLines() []string {
	return joinSentences(append(d.certificateCauses(), certificateAdvice(d))...)
}
