package report

import (
	"slices"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Unless the VIP is the cluster endpoint or in the SANs, Talos adds it to a node's certificate only after the node has acquired it.
const (
	rejectedCertificateCause  = "kubectl would have rejected the owner's certificate"
	rejectedCertificateAdvice = "To avoid rejected certificates, add the address that clients use to the kube-apiserver's certSANs on every node."
)

func hasRejectedCertificate(o chaos.Outcome) bool {
	isRejected := func(s outage.Sample) bool {
		return s.Result == outage.BadCertificate && !s.Suspect && s.Done >= o.FaultAt
	}
	return o.FaultAt > 0 && slices.ContainsFunc(o.Probes, func(p chaos.Probe) bool { return slices.ContainsFunc(p.Samples, isRejected) })
}

// certificateAdvice returns the fix for a rejected certificate, or "" if no drill had one.
func (r *DrillReport) certificateAdvice() string {
	if !slices.ContainsFunc(r.Drills, func(d Drill) bool { return d.HasRejectedCertificate }) {
		return ""
	}
	return rejectedCertificateAdvice
}
