package report

import (
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// certificateTexts has the cause and the fix for each error for which kubectl rejects a certificate.
var certificateTexts = map[outage.Result]struct{ cause, fix string }{
	// Unless the VIP is the cluster endpoint or in the SANs, Talos adds it to a node's certificate only after the node has acquired it.
	outage.BadCertificate: {
		cause: "For part of the downtime, kubectl would have rejected the owner's certificate.",
		fix:   "To avoid rejected certificates, add the address that clients use to the kube-apiserver's certSANs on every node.",
	},
	outage.UntimelyCertificate: {
		cause: "For part of the downtime, kubectl would have rejected the owner's certificate as expired or not valid yet.",
		fix:   "Check the clocks of the control plane nodes and of the machine that ran vipctl.",
	},
}

func findCertificateErrors(o chaos.Outcome) (found []outage.Result) {
	for _, p := range o.Probes {
		for _, s := range p.Samples {
			_, isRejected := certificateTexts[s.Result]
			isAfterFault := o.FaultAt > 0 && s.Done >= o.FaultAt
			if isRejected && isAfterFault && !s.Suspect {
				found = append(found, s.Result)
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// certificateErrors returns d.CertificateErrors, or the only error that earlier releases detected.
func (d Drill) certificateErrors() []outage.Result {
	if d.HasRejectedCertificate && len(d.CertificateErrors) == 0 {
		return []outage.Result{outage.BadCertificate}
	}
	return d.CertificateErrors
}

// certificateCauses returns a line for each certificate error of a drill.
func (d Drill) certificateCauses() (lines []string) {
	for _, result := range d.certificateErrors() {
		lines = append(lines, joinSentences(certificateTexts[result].cause)...)
	}
	return lines
}

// certificateLines is like certificateCauses, with the fix after each cause.
func (d Drill) certificateLines() (lines []string) {
	for _, result := range d.certificateErrors() {
		lines = append(lines, joinSentences(certificateTexts[result].cause, certificateTexts[result].fix)...)
	}
	return lines
}

// certificateAdvice returns the fixes for the certificate errors of all drills, or "" if there were none.
func (r *DrillReport) certificateAdvice() string {
	var fixes []string
	for _, d := range r.Drills {
		for _, result := range d.certificateErrors() {
			fixes = text.AppendUnique(fixes, certificateTexts[result].fix)
		}
	}
	return paragraph(fixes...)
}
