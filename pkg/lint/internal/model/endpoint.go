package model

import (
	"cmp"
	"net/netip"
	"net/url"
	"strings"
)

// EndpointHost returns the host of the cluster endpoint, or "".
func (m *Machine) EndpointHost() string { return ExtractHost(m.Endpoint.Text()) }

// ExtractHost returns the host of a URL, of a host with a port, or of a bare IP address.
func ExtractHost(endpoint string) string {
	host, _ := SplitEndpoint(endpoint)
	return host
}

// SplitEndpoint returns the host and port of a URL, a host with a port, or a bare IP address. The port is ""
// for a bare IP address and otherwise defaults to 443.
func SplitEndpoint(text string) (host, port string) {
	if addr, err := netip.ParseAddr(text); err == nil {
		return addr.Unmap().String(), ""
	}
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err != nil {
		return "", ""
	}
	host, port = u.Hostname(), cmp.Or(u.Port(), "443")
	if addr, err := netip.ParseAddr(host); err == nil {
		host = addr.Unmap().String()
	}
	return host, port
}

// NormalizeEndpoint returns the endpoint as an HTTPS URL with a port and with brackets around an IPv6
// address.
func NormalizeEndpoint(text string) string {
	host, port := strings.TrimRight(strings.TrimPrefix(strings.TrimPrefix(text, "http://"), "https://"), "/"), "6443"
	addr, rest := strings.TrimSuffix(host, ":"+port), strings.LastIndex(host, ":")
	if _, err := netip.ParseAddr(strings.Trim(addr, "[]")); err != nil && rest > 0 {
		addr, port = host[:rest], host[rest+1:]
	}
	return HTTPSURL(strings.Trim(addr, "[]"), port)
}

// HTTPSURL returns the URL for a host and a port, with brackets around an IPv6 address.
func HTTPSURL(host, port string) string {
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return "https://" + host + ":" + port
}
