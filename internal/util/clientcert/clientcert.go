// Package clientcert selects the client certificate of a TLS handshake.
package clientcert

import "crypto/tls"

// Select returns the first certificate that the server supports, or else an empty certificate. It makes the same
// choice as crypto/tls, for use in a GetClientCertificate function.
func Select(request *tls.CertificateRequestInfo, certificates []tls.Certificate) *tls.Certificate {
	for i := range certificates {
		if request.SupportsCertificate(&certificates[i]) == nil {
			return &certificates[i]
		}
	}
	return &tls.Certificate{}
}
