package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Texts that several screens share.
const (
	noVIPFound       = "No VIP found. Use --vip ADDRESS to specify one."
	statusUnowned    = "Down: no node owns the VIP"
	statusSplitBrain = "Split brain: multiple nodes own the VIP"
)

// Grids renders the VIPs, the nodes, any problems, and the election queues if they were read. If wide is set, it also lists
// the response of every source.
func (o *Ownership) Grids(wide bool) []Grid {
	vips := newGrid("VIP", "OWNER", "INTERFACE", "STATUS")
	for _, v := range o.VIPs {
		vips.addRow(v.Addr.String(), strings.Join(v.Owners, ","), v.Link, describeVIPStatus(v))
	}
	if len(o.VIPs) == 0 {
		vips.Title = noVIPFound
	}
	grids := append([]Grid{vips, o.nodeGrid(wide)}, problemGrids(o.Problems)...)
	for _, v := range o.VIPs {
		if v.Election != nil {
			grids = append(grids, electionGrid(v, wide))
		}
	}
	if wide {
		grids = append(grids, o.sourceGrid())
	}
	return grids
}

func (o *Ownership) nodeGrid(wide bool) Grid {
	g := newGrid("NODE", "ADDRESS", "OWNS VIP", "VERSION", "STAGE", "READ VIA", "STATUS")
	for _, n := range o.Nodes {
		owns := "no"
		switch {
		case len(n.Holds) > 0 && len(o.VIPs) > 1:
			owns = strings.Join(n.Holds, ",")
		case len(n.Holds) > 0:
			owns = "yes"
		case n.Error != "":
			owns = "unknown"
		}
		g.addRow(n.Node, n.Address, owns, n.Version, n.Stage, n.Via, n.status())
	}
	if wide {
		return g
	}
	return g.withoutColumns("VERSION", "STAGE", "READ VIA")
}

// status describes the node's Talos API, which is all that the owner command queries on every node.
func (n Node) status() string {
	switch {
	case n.unreachable:
		return "Unreachable: " + n.Error
	case n.Error != "":
		return "Unknown: " + n.Error
	case n.Stage != "" && n.Stage != cluster.StageRunning:
		return "Reachable (" + n.Stage + ")"
	default:
		return "Reachable"
	}
}

// describeVIPStatus summarizes the state of a VIP.
func describeVIPStatus(v checks.VIP) string {
	switch {
	case v.Verdict == vip.SplitBrain:
		return statusSplitBrain
	case v.Verdict == vip.Unowned:
		return statusUnowned
	case v.IsDown() && v.Verdict == vip.Disputed && v.Reachable != nil && *v.Reachable: // the other host may cause the failure
		return "Down: " + describeOutage(v) + ", with conflicting evidence about the VIP owner"
	case v.IsDown():
		return "Down: " + describeOutage(v)
	case v.Verdict == vip.Disputed:
		return "Disputed: conflicting evidence about the VIP owner"
	case v.Verdict == vip.Unknown:
		return describeUnknownVIPStatus(v)
	case hasFinding(v, vip.NoMajority):
		return fmt.Sprintf("Degraded: etcd has no quorum, so %s will release the VIP soon", v.Owner)
	case len(v.Findings) > 0:
		return "Degraded: " + v.Findings[0].Message
	case v.API == checks.APINotObservable:
		return "Owned, API not checked: " + v.APIReason
	case v.API == "" && v.Reachable == nil: // the document is from a release that did not write the state
		return "Owned, API not checked"
	default:
		return "Healthy"
	}
}

// describeOutage returns the most specific description of a VIP whose API is failing.
func describeOutage(v checks.VIP) string {
	isUnreachable := v.Reachable != nil && !*v.Reachable
	switch {
	case isUnreachable && v.Last != "":
		return fmt.Sprintf("last owner %s is unreachable", v.Last)
	case isUnreachable:
		return "unreachable from this host"
	case hasFinding(v, vip.Unreachable):
		return "Kubernetes API connections are refused"
	case hasFinding(v, vip.OwnerNotServing):
		return fmt.Sprintf("kube-apiserver on %s is not serving", v.Owners[0])
	default:
		return v.APIReason
	}
}

func hasFinding(v checks.VIP, kind vip.Trouble) bool {
	return slices.ContainsFunc(v.Findings, func(f checks.VIPFinding) bool { return f.Kind == kind })
}

func describeUnknownVIPStatus(v checks.VIP) string {
	switch {
	case v.Last == "":
		return "Unknown: no reachable node owns the VIP"
	case slices.Contains(v.Silent, v.Last):
		return fmt.Sprintf("Unknown: possibly on %s, whose Talos API is unreachable", v.Last)
	default:
		return fmt.Sprintf("Unknown: %s responds on the VIP and may have just acquired it", v.Last)
	}
}

// sourceGrid renders a row for each response of each source.
func (o *Ownership) sourceGrid() Grid {
	g := newGrid("VIP", "SOURCE", "FROM", "OWNER", "BY", "ERROR")
	for _, v := range o.VIPs {
		for _, w := range v.Witnesses {
			owner := w.Owner
			if w.Stranger != "" {
				owner = "unknown host " + w.Stranger
			}
			g.addRow(v.Addr.String(), string(w.Source), w.From, owner, string(w.By), w.Error)
		}
		if agree, total := v.Agreement(); v.Owner != "" {
			g.addFooter(fmt.Sprintf("%d/%d sources confirm that %s owns %s.", agree, total, v.Owner, v.Addr))
		}
	}
	return g
}

// electionGrid renders the next owner, the election queue, and the expected downtime after a crash.
func electionGrid(v checks.VIP, wide bool) Grid {
	e := v.Election
	g := newGrid("#", "NODE", "ROLE", "LEASE LEFT", "NOTE")
	successor := "no node is next in line"
	for _, c := range e.Candidates {
		remaining, role := "", c.Role
		if c.RemainingSeconds != nil {
			remaining = formatSeconds(*c.RemainingSeconds) + " of " + formatSeconds(*c.TTLSeconds)
		}
		if c.Ghost {
			role = "stale"
		}
		g.addRow(strconv.Itoa(c.Position), c.Hostname, role, remaining, c.GhostReason+c.Error)
		if c.Role == "next" {
			successor = c.Hostname + " is next in line"
		}
	}
	if e.Revision == 0 {
		successor = "no etcd member returned the election queue"
	}
	g.Title = fmt.Sprintf("Election for %s: %s", v.Addr, successor)
	if p := e.Predicted; p != nil {
		g.addFooter(fmt.Sprintf("Expected downtime if %s crashes now: %s", e.Candidates[0].Hostname, formatPrediction(p.Now)), "  "+p.Now.Basis)
	}
	g.addFooter(e.Notes...)
	for _, a := range e.Asked {
		if a.Error != "" && (wide || !slices.Contains(g.Footer, a.Node+": "+a.Error)) {
			g.addFooter(a.Node + ": " + a.Error)
		}
	}
	return g
}
