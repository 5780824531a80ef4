package lint

import (
	"cmp"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

func (m *machine) endpointHost() string { return hostOf(m.endpoint.Text()) }

func hostOf(endpoint string) string {
	host, _ := splitEndpoint(endpoint)
	return host
}

// splitEndpoint reads a URL, an address, or an address with a port. The port of a URL is 443 by default.
func splitEndpoint(text string) (host, port string) {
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

// usualEndpoint returns the endpoint of most control-plane nodes. In a tie the VIP wins.
func (c *cluster) usualEndpoint() (usual string) {
	count := make(map[string]int)
	for _, m := range c.controlPlanes {
		text := m.endpoint.KnownText()
		if text == "" {
			continue
		}
		count[text] += 2
		if count[text] == 2 && c.hasVIP(hostOf(text)) {
			count[text]++
		}
		if count[text] > count[usual] {
			usual = text
		}
	}
	return usual
}

func (c *cluster) hasVIP(host string) bool {
	addr, err := netip.ParseAddr(host)
	return err == nil && slices.Contains(c.vips, addr)
}

// vipLike returns the first VIP in the address family of a host, or "". A name can have any.
func (c *cluster) vipLike(host string) string {
	addr, err := netip.ParseAddr(host)
	for _, v := range c.vips {
		if err != nil || v.Is4() == addr.Is4() {
			return v.String()
		}
	}
	return ""
}

// judgeEndpointsAlike finds endpoints that differ between machines.
func judgeEndpointsAlike(c *cluster, found found) {
	usual := c.usualEndpoint()
	for _, m := range c.controlPlanes {
		text := m.endpoint.KnownText()
		if text == "" || text == usual {
			continue
		}
		what := m.name + " has a different cluster endpoint than the other control plane nodes"
		if m.release < withKubeDocuments { // later ones do not derive the issuer of tokens from the endpoint
			found(m.endpoint, Error, usual, "%s, so the API servers reject each other's service account tokens", what)
		} else {
			found(m.endpoint, Warning, usual, "%s", what)
		}
	}
	for _, m := range c.machines {
		text := m.endpoint.KnownText()
		host, _ := splitEndpoint(text)
		differs := m.kind == worker && text != "" && text != usual && usual != "" && len(c.vips) == 0 // else judgeEndpointLeads says more
		if differs && (host == hostOf(usual) || c.machineAt(host) == "") {
			found(m.endpoint, Warning, usual, "%s has a different cluster endpoint than the control plane nodes", m.name)
		}
	}
}

// judgeEndpointLeads finds endpoints that do not lead to the kube-apiservers.
func judgeEndpointLeads(c *cluster, found found) {
	usual, right := c.usualEndpoint(), c.apiPort()
	for _, m := range c.machines {
		text := m.endpoint.Text()
		host, port := splitEndpoint(text)
		if strings.HasPrefix(text, "http://") && !m.endpoint.Unknown() {
			found(m.endpoint, Error, rightEndpoint(text), "the cluster endpoint uses http://, but the API server only accepts https://")
			continue
		}
		if _, err := netip.ParseAddr(host); err != nil || text != usual && m.kind != worker || len(c.vips) == 0 || c.isBase(m) {
			continue
		}
		if c.hasVIP(host) && port != right {
			found(m.endpoint, Error, httpsURL(host, right), "the cluster endpoint uses port %s, but the API server listens on port %s", port, right)
		}
		other, known := c.vipLike(host), c.hasVIP(host) || c.machineAt(host) != ""
		partly := slices.ContainsFunc(c.machines, func(m *machine) bool { return m.hasUnread }) // with addresses that are not known here
		if other != "" && !known && !partly {
			found(m.endpoint, Warning, httpsURL(other, right), "cluster endpoint %s is neither the VIP (%s) nor a known node address (ignore this if the endpoint is a load balancer)", host, other)
		}
	}
}

// apiPort returns the port of the kube-apiservers, which the files of workers do not have.
func (c *cluster) apiPort() string {
	for _, m := range c.machines {
		if m.apiPort.Exists() {
			return m.apiPort.Text()
		}
	}
	return "6443"
}

// byVIP returns an endpoint with the VIP as its host.
func (c *cluster) byVIP(endpoint string) string {
	host, port := splitEndpoint(endpoint)
	return httpsURL(cmp.Or(c.vipLike(host), c.vips[0].String()), cmp.Or(port, "6443"))
}

// rightEndpoint corrects an endpoint: it has https, a port, and brackets around an IPv6 address.
func rightEndpoint(text string) string {
	host, port := strings.TrimRight(strings.TrimPrefix(strings.TrimPrefix(text, "http://"), "https://"), "/"), "6443"
	addr, rest := strings.TrimSuffix(host, ":"+port), strings.LastIndex(host, ":")
	if _, err := netip.ParseAddr(strings.Trim(addr, "[]")); err != nil && rest > 0 {
		addr, port = host[:rest], host[rest+1:]
	}
	return httpsURL(strings.Trim(addr, "[]"), port)
}

func httpsURL(host, port string) string {
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return "https://" + host + ":" + port
}

// judgeEndpoint finds an endpoint that is a single machine, if there is a VIP.
func judgeEndpoint(c *cluster, found found) {
	usual := c.usualEndpoint()
	host := hostOf(usual)
	name := c.machineAt(host)
	if name == "" || len(c.vips) == 0 || c.hasVIP(host) {
		return
	}
	for _, m := range c.machines {
		if m.endpoint.Text() == usual {
			found(m.endpoint, Note, c.byVIP(usual), "the cluster endpoint points to %s instead of the VIP, so clients fail when that node is down", name)
		}
	}
}

// judgeForeignEndpoint finds the endpoint of another cluster in a tool's file.
func judgeForeignEndpoint(g *group, found found) {
	for _, c := range g.clusters {
		m := c.machines[0]
		host := m.endpointHost()
		if _, err := netip.ParseAddr(host); err != nil || m.commonFile == "" || c.hasVIP(host) || c.machineAt(host) != "" {
			continue
		}
		for _, o := range g.clusters {
			isTheirs := o.hasVIP(host) || o.holder(host) != nil
			if o != c && isTheirs && o.machines[0].commonFile != m.commonFile && !slices.ContainsFunc(c.machines, func(m *machine) bool { return slices.ContainsFunc(o.machines, m.sharesMark) }) {
				found(m.endpoint, Warning, "", "cluster endpoint %s belongs to another cluster, defined in %s", host, o.machines[0].at.File)
			}
		}
	}
}
