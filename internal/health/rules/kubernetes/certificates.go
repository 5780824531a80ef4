package kubernetes

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// CertificateNamesID is the ID of CertificateNamesCheck.
const CertificateNamesID = "apiserver-certificate"

// CertificateNamesCheck verifies that the kube-apiserver certificate is valid for the VIP.
var CertificateNamesCheck = diagnosis.Check{
	ID:       CertificateNamesID,
	Category: diagnosis.CategoryKubernetes,
	Title:    "the kube-apiserver certificate is valid for the VIP",
	Impact:   "Clients reject the certificate and cannot connect.",
	Evidence: []diagnosis.Evidence{
		diagnosis.HasVIP,
		diagnosis.IsNotProxied,
		diagnosis.Condition(RequireVIPCertificate),
		diagnosis.APIServerProbe,
		diagnosis.Endpoint,
		diagnosis.Addresses,
	},
	Rules: []diagnosis.Rule{checkVIPCertificates},
	Details: []string{
		"Talos adds the VIP to a node's certificate automatically once the node has owned the VIP. To add the VIP " +
			"in advance, list it in `cluster.apiServer.certSANs` (or `certExtraSANs` of `KubeAPIServerConfig`).",
	},
}

// CertificateExpiryID is the ID of CertificateExpiryCheck.
const CertificateExpiryID = "apiserver-certificate-lasts"

// CertificateExpiryCheck verifies that no serving certificate expires within a week.
var CertificateExpiryCheck = diagnosis.Check{
	ID:       CertificateExpiryID,
	Category: diagnosis.CategoryKubernetes,
	Title:    "no serving certificate expires within a week",
	Impact:   "Clients will reject the certificate once it expires.",
	Evidence: []diagnosis.Evidence{
		diagnosis.IsNotProxied,
		diagnosis.FromEachNode("serving certificate", servingCertificate).Required(),
	},
	Rules: []diagnosis.Rule{checkCertificateExpiry},
	Details: []string{
		"Talos normally renews each kube-apiserver's certificate after six months, and when the node reboots. The " +
			"check only warns until a certificate has expired.",
	},
}

var (
	certificateExpiring = diagnosis.Type{
		Check: CertificateExpiryID, Severity: diagnosis.Warn, Logs: evidence.Certificates,
		Summary: "the serving certificate of {nodes} {expires} on {date}",
		Fix: []string{
			"Talos normally renews the certificate after six months, and issues a new one when the node reboots.",
			"$ vipctl can-i reboot {node}",
		},
	}
	// CertificateLacksName is the symptom of a kube-apiserver certificate that is not valid for {host}.
	CertificateLacksName = diagnosis.Type{
		Check: CertificateNamesID, Severity: diagnosis.Fail,
		Summary:  "the kube-apiserver certificate is not valid for {host}",
		Evidence: "It is missing from the subject alternative names of the certificate.",
		Impact:   "kubectl fails with an x509 error when it connects to {host}.",
		Fix:      []string{"Add {host} to {sansSetting}. Change one node at a time, because its kube-apiserver may restart:", diagnosis.EditAllConfigs},
	}
)

// certificateMargin is the minimum remaining lifetime of a serving certificate. Talos issues the
// certificate for a year and renews it after half a year (v1.13.9 internal/app/machined/pkg/
// controllers/secrets/kubernetes.go), so a shorter lifetime means that the renewal is failing.
const certificateMargin = 7 * 24 * time.Hour

func servingCertificate(n *cluster.Node) cluster.Fact[cluster.APIServer] {
	switch {
	case analysis.IsAPIServerBlocked(n):
		return cluster.Fact[cluster.APIServer]{Reason: cluster.Unsupported, Detail: "the kube-apiserver port is unreachable from this machine"}
	case n.APIServer.Known() && n.APIServer.Value.Certificate.Fingerprint == "":
		return cluster.Fact[cluster.APIServer]{Reason: cluster.Absent, Detail: "the kube-apiserver presented no certificate"}
	default:
		return n.APIServer
	}
}

// RequireVIPCertificate requires that each VIP presented a certificate and has a known owner.
func RequireVIPCertificate(d *diagnosis.Diagnosis) diagnosis.Outcome {
	for i, v := range d.Snapshot.VIPs {
		switch {
		case v.APIServer.Reason == cluster.NotAsked, analysis.IsPortBlocked(v.APIServer, v.Apid.Known()):
			return diagnosis.Skipped("the certificate on " + v.Addr.String() + " was not checked")
		case d.VIPs[i].API.LacksPath():
			return diagnosis.NotChecked("certificate at the VIP", v.Addr.String()+": "+d.VIPs[i].API.Reason)
		case v.APIServer.Value.Certificate.Fingerprint == "":
			return diagnosis.Missing(v.Addr.String() + " presented no certificate")
		case len(d.VIPs[i].Owners) == 0:
			return diagnosis.Missing("the owner of " + v.Addr.String() + " is unknown")
		}
	}
	return diagnosis.Met
}

// checkCertificateExpiry reports certificates that expire soon. Diagnose reports those that have expired.
func checkCertificateExpiry(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		certificate := n.APIServer.Value.Certificate
		remaining := certificate.NotAfter.Sub(d.Nodes.Clocks.Now())
		if certificate.Fingerprint != "" && remaining > 0 && remaining < certificateMargin {
			found.Add(&certificateExpiring, n.Name).With("expires", "expires").With("date", certificate.NotAfter)
		}
	}
}

func checkVIPCertificates(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for i, v := range d.Snapshot.VIPs {
		server := v.APIServer.Value
		isKubeAPIServer := server.Certificate.Fingerprint != "" && !analysis.IsForeignServer(server)
		if isKubeAPIServer && !slices.Contains(server.Certificate.Addresses, v.Addr) {
			found.Add(&CertificateLacksName, d.VIPs[i].SoleOwnerAsList()...).On(v.Addr).With("host", v.Addr)
		}
	}
}
