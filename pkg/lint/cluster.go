package lint

import (
	"cmp"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// cluster is one cluster in one state: all its machines could run at the same time.
type cluster struct {
	machines, controlPlanes []*machine
	vips                    []netip.Addr            // of all machines
	differing               map[netip.Prefix]bool   // see findDiffering
	subnets                 map[string][]*tree.Node // of pods and services, from the first machine that has them
	// hasBrokenFile means that a file could not be read, such as a template, which may belong to another machine.
	hasBrokenFile bool
	// listed are the hosts that a talosconfig lists as machines.
	listed []string
	// hasLargerState means that the files have another state of this cluster, with more control-plane nodes.
	hasLargerState bool
}

// findClusters decides which files belong together. A repository can have several clusters, old folders, examples, and
// files that a tool generated from others. A tool's file has all machines of its cluster. Others belong together if they
// are in one folder, or have the same ID, endpoint or VIP, until a machine repeats.
func (g *group) findClusters() {
	isLater := func(m *machine) bool { return m.isLayer() || len(m.vips) == 0 } // of two files for one machine, the one without the VIP is older
	first, later := slices.DeleteFunc(slices.Clone(g.machines), isLater), slices.DeleteFunc(slices.Clone(g.machines), func(m *machine) bool { return !isLater(m) })
	for _, m := range append(first, later...) {
		m.marks = m.findMarks()
		for _, c := range g.nearest(m) {
			c.machines = append(c.machines, m)
		}
	}
	unread, listed := g.unread(), g.listed()
	for _, c := range g.clusters {
		c.hasBrokenFile, c.listed = slices.ContainsFunc(unread, c.isBeside), listed
		c.readMachines()
	}
	for _, c := range g.clusters {
		c.hasLargerState = slices.ContainsFunc(g.clusters, func(o *cluster) bool {
			return len(o.controlPlanes) > len(c.controlPlanes) && slices.ContainsFunc(c.machines, func(m *machine) bool { return o.compare(m) == same })
		})
	}
}

// nearest returns the cluster to which a machine belongs: one with the same ID, endpoint or VIP, or else the nearest. It can
// be new. Several clusters can share a patch.
func (g *group) nearest(m *machine) (best []*cluster) {
	highest := 0
	for _, c := range g.clusters {
		is, near := c.compare(m), 1+common(c.place(), m.place, "/")
		if is == different || slices.ContainsFunc(c.machines, m.isOther) {
			continue
		}
		if is == same {
			near += 1000 // more than a path has folders
		}
		if near > highest {
			best, highest = nil, near
		}
		if near == highest && (best == nil || m.isLayer()) {
			best = append(best, c)
		}
	}
	if best == nil {
		best = []*cluster{{}}
		g.clusters = append(g.clusters, best[0])
	}
	return best
}

// isLayer reports whether a file is a patch for any machine.
func (m *machine) isLayer() bool { return m.isPatch && !m.isSingle }

// isOther reports whether two machines belong to different states or clusters: a tool lists only one of them, or another
// folder has the same machine.
func (m *machine) isOther(o *machine) bool {
	return !m.isLayer() && m.commonFile != o.commonFile || m.place != o.place && m.sharesMark(o) || m.isSameMachine(o)
}

// relation is whether files are about the same cluster.
type relation int

const (
	unknown relation = iota
	different
	same
)

func (c *cluster) compare(m *machine) (is relation) {
	for _, o := range c.machines {
		if is = max(is, m.compare(o)); is == same {
			break
		}
	}
	return is
}

// compare compares what identifies the cluster of a machine.
func (m *machine) compare(o *machine) relation {
	host, other := m.endpointHost(), o.endpointHost()
	switch {
	case m.cluster != "" && m.cluster == o.cluster:
		return same
	case m.cluster != "" && o.cluster != "", m.ofCluster != "" && o.ofCluster != "" && m.ofCluster != o.ofCluster:
		return different
	case m.meets(o), m.ofCluster != "" && m.ofCluster == o.ofCluster && m.place == o.place:
		return same
	case host != "" && other != "":
		return different
	case m.place == o.place && m.isNext(o):
		return same
	case len(m.vips) > 0 && len(o.vips) > 0:
		return different
	}
	return unknown
}

// meets reports whether the endpoint or a VIP of one machine is also that of the other.
func (m *machine) meets(o *machine) bool {
	host, other := m.endpointHost(), o.endpointHost()
	hasVIP := func(m *machine, host string) bool {
		return slices.ContainsFunc(m.vips, func(v *virtualIP) bool { return v.text == host })
	}
	return host != "" && (host == other || hasVIP(o, host)) || other != "" && hasVIP(m, other) ||
		slices.ContainsFunc(m.vips, func(v *virtualIP) bool { return o.vip(v.addr) != nil })
}

func (c *cluster) place() string { return c.machines[0].place }

// name is the name of the cluster, "" if no file has it.
func (c *cluster) name() (name string) {
	for _, m := range c.machines {
		name = cmp.Or(name, m.ofCluster)
	}
	return name
}

// common counts the parts with which both paths begin.
func common(a, b, separator string) (n int) {
	one, other := strings.Split(a, separator), strings.Split(b, separator)
	for n < min(len(one), len(other)) && one[n] == other[n] {
		n++
	}
	return n
}

// unread returns the files that could belong to a machine but cannot be read, such as templates.
func (g *group) unread() (files []string) {
	for _, s := range g.sources {
		if !s.read && (s.isBroken() || s.why() != "") {
			files = append(files, s.Name)
		}
	}
	for _, f := range g.findings {
		if f.ID == Syntax {
			files = append(files, f.File)
		}
	}
	return files
}

// isBeside reports whether a file is near enough to be for one more machine: in the folder of the others, or one beside that.
// A tool's file names all machines.
func (c *cluster) isBeside(file string) bool {
	folder := c.place()
	if above := path.Dir(folder); above != "." {
		folder = above
	}
	return c.machines[0].commonFile == "" && (folder == "." || strings.HasPrefix(path.Clean(file), folder+"/"))
}

// findMarks returns the host name of a machine and the addresses by which others reach it. A part of a machine has none.
func (m *machine) findMarks() (list []any) {
	if m.isPatch && len(m.own()) == 0 {
		return nil
	}
	if name := m.host.KnownText(); name != "" {
		list = append(list, name)
	} else if m.commonFile != "" && m.isSingle {
		list = append(list, m.name)
	}
	for _, a := range m.outside() {
		list = append(list, a.Addr())
	}
	return list
}

func (m *machine) sharesMark(o *machine) bool {
	return slices.ContainsFunc(m.marks, func(mark any) bool { return slices.Contains(o.marks, mark) })
}

// isSameMachine reports whether two files have the whole of one machine, so that one of them is older.
func (m *machine) isSameMachine(o *machine) bool {
	extends := func(name, other string) bool { // cp-1-old.yaml
		return strings.HasPrefix(name, other) && strings.HasPrefix(name[len(other):], "-")
	}
	alike := (!m.host.Exists() || !o.host.Exists()) && (extends(m.name, o.name) || extends(o.name, m.name))
	if m.name != o.name && !alike || m.isPatch != o.isPatch {
		return false
	}
	mine, others := m.own(), o.own()
	if len(mine) == 0 || len(others) == 0 {
		return !alike && !m.isPatch && (m.place != o.place || m.isNumbered() != o.isNumbered()) // such as controlplane.yaml and cp-1.yaml
	}
	return (m.commonFile == "" || m.commonFile != o.commonFile) && meet(mine, others)
}

// canBe reports whether two files can be about one machine. Each machine has one configuration, and patches.
func (m *machine) canBe(o *machine) bool {
	if !m.isPatch && !o.isPatch {
		return false
	}
	host, other := m.host.KnownText(), o.host.KnownText()
	if m.isNext(o) || host != "" && other != "" && host != other {
		return false
	}
	mine, others := m.own(), o.own()
	return meet(mine, others) || !slices.ContainsFunc(mine, func(a address) bool {
		return slices.ContainsFunc(others, func(b address) bool { return a.Contains(b.Addr()) || b.Contains(a.Addr()) })
	})
}

// meet reports whether both lists have an address in common.
func meet(some, others []address) bool {
	return slices.ContainsFunc(some, func(a address) bool {
		return slices.ContainsFunc(others, func(b address) bool { return a.Addr() == b.Addr() })
	})
}

// isNext reports whether the names of two machines, or of their files, only differ in their numbers, such as cp-1 and cp-2.
func (m *machine) isNext(o *machine) bool {
	differ := func(a, b string) bool { return a != b && numberless.Replace(a) == numberless.Replace(b) }
	return m.isSingle && o.isSingle && (differ(m.name, o.name) || differ(nameOf(m.at.File), nameOf(o.at.File)))
}

var numberless = strings.NewReplacer("0", "", "1", "", "2", "", "3", "", "4", "", "5", "", "6", "", "7", "", "8", "", "9", "")

// readMachines collects what the machines have.
func (c *cluster) readMachines() {
	c.subnets = make(map[string][]*tree.Node)
	c.connectLinks()
	c.findDiffering()
	for _, m := range c.machines {
		for _, v := range m.vips {
			if v.addr.IsValid() && !slices.Contains(c.vips, v.addr) {
				c.vips = append(c.vips, v.addr)
			}
		}
		m.complete = m.complete && !m.hasUnread && (m.makes || !c.hasBrokenFile)
		for whose, subnets := range m.subnets {
			if len(c.subnets[whose]) == 0 {
				c.subnets[whose] = subnets
			}
		}
		if m.kind == "" && c.isAmongVIPs(m) {
			m.kind = controlplane
		}
		if m.kind == controlplane && !c.isBase(m) {
			c.controlPlanes = append(c.controlPlanes, m)
		}
	}
}

// isAmongVIPs reports whether a machine is named like others that have a VIP: node2 is like node1 and node3, and node3 is like node1 and
// node2 if the workers have names of their own.
func (c *cluster) isAmongVIPs(m *machine) bool {
	before, after, others := 0, 0, 0
	for _, o := range c.machines {
		switch {
		case o == m || o.isLayer():
		case len(o.vips) == 0 && !m.isNext(o):
			others++
		case len(o.vips) == 0: // so these names say nothing
			others -= len(c.machines)
		case m.isNext(o) && o.name < m.name:
			before++
		case m.isNext(o):
			after++
		}
	}
	return before > 0 && after > 0 || before > 1 && others > 0
}

// connectLinks finds entries that can be about the same link of one machine. What a tool generates is complete, so no other
// file adds to it.
func (c *cluster) connectLinks() {
	for _, m := range c.machines {
		for _, o := range c.machines {
			if m != o && (m.makes || !m.canBe(o)) {
				continue
			}
			for _, l := range m.links {
				for _, other := range o.links {
					if l != other && l.canBeSame(other) {
						l.sameLink = append(l.sameLink, other)
					}
				}
			}
		}
	}
}

// isBase reports whether a file is what talosctl generated and the others were made from. It is not a machine.
func (c *cluster) isBase(m *machine) bool {
	sharesName := slices.ContainsFunc(c.machines, func(o *machine) bool { return o != m && o.name == m.name })
	empty := (!m.isSingle || sharesName) && len(m.links) == 0
	return m.commonFile == "" && !m.isNumbered() && slices.ContainsFunc(c.machines, func(o *machine) bool {
		return o.kind == m.kind && (empty && len(o.links) > 0 || !m.isSingle && o.isSingle)
	})
}

// isNumbered reports whether the file is named after one of several machines, such as cp-1.yaml.
func (m *machine) isNumbered() bool { return strings.ContainsAny(nameOf(m.at.File), "0123456789") }

// holder returns the machine that has this address of its own, or nil.
func (c *cluster) holder(host string) *machine {
	return find(c.machines, func(m *machine) bool {
		return slices.ContainsFunc(m.own(), func(a address) bool { return a.Addr().String() == host })
	})
}

// machineAt returns the name of the machine that has an address, or "". One that only a talosconfig lists is named by its
// address.
func (c *cluster) machineAt(host string) string {
	if m := c.holder(host); m != nil {
		return m.name
	}
	if slices.Contains(c.listed, host) {
		return host
	}
	return ""
}
