package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
)

// Roll is how far a run of vipctl roll has come. The nodes of an earlier run that it continues count.
type Roll struct {
	Done []string `json:"done"`
	Left []string `json:"left"`
}

// Back reports the result for the most recent node: when it was back, and the downtime of the VIPs.
func (r *DrillReport) Back() string {
	last := r.Drills[len(r.Drills)-1]
	node, owner := last.Target+" is done.", cmp.Or(last.NewOwner, "an unknown node")
	if back := last.backAfter(); back != "" {
		node = last.Target + " is back after " + back + "."
	}
	vip := fmt.Sprintf("%s stayed on %s.", r.VIP, owner)
	if downtime := last.goneFor(); downtime != "" {
		vip = fmt.Sprintf("%s is on %s (downtime %s).", r.VIP, owner, downtime)
	}
	return strings.Join(slices.Concat([]string{node, vip}, last.apiOutages(), otherVIPs([]Drill{last})), " ")
}

// otherVIPs returns a sentence on the downtime of each additional VIP of the cluster.
func otherVIPs(drills []Drill) (lines []string) {
	var vips []string
	gone := map[string]float64{}
	for _, d := range drills {
		for _, p := range d.Probes {
			vip := p.otherVIP()
			if vip == "" || !d.touched() || p.Outage == nil {
				continue
			}
			vips = text.Add(vips, vip)
			if p.Outage.UpperSeconds == nil || p.Outage.Lost > 0 {
				gone[vip] += p.Outage.most()
			}
		}
	}
	for _, vip := range vips {
		lines = append(lines, totalDowntime(vip, gone[vip]))
	}
	return lines
}

// totalDowntime describes the upper bound of a VIP's downtime, which is infinite if it is unknown.
func totalDowntime(vip string, most float64) string {
	switch {
	case math.IsInf(most, 1):
		return "The downtime of " + vip + " is unknown."
	case most > 0:
		return vip + " was down for " + lessThan(most) + " in total."
	default:
		return "No probe of " + vip + " failed."
	}
}

// most returns how long it was gone at most, including interruptions. It is infinite if that is unknown.
func (o *Outage) most() float64 {
	if o == nil || o.UpperSeconds == nil {
		return math.Inf(1)
	}
	most := *o.UpperSeconds
	for _, again := range o.Interruptions {
		most += *cmp.Or(again.UpperSeconds, &again.LowerSeconds)
	}
	return most
}

// rollResults returns a table with a row for each node. Nodes that pass a dry run have no row.
func (r *DrillReport) rollResults() Grid {
	g := Grid{Header: []string{"NODE", "BACK AFTER", "VIP OWNER", "VIP DOWNTIME", "RESULT"}}
	for _, d := range r.Drills {
		result := verdict(d.Result, r.DryRun)
		if d.touched() {
			g.Rows = append(g.Rows, []string{d.Target, cmp.Or(d.backAfter(), "-"), cmp.Or(d.NewOwner, "?"), cmp.Or(d.goneFor(), "none"), result})
		} else if d.Result != chaos.ResultPass {
			g.Rows = append(g.Rows, []string{d.Target, "-", "-", "-", result})
		}
	}
	return g
}

// backAfter is how long the node did not answer, or "".
func (d Drill) backAfter() (back string) {
	for _, p := range d.Phases {
		if p.Name == chaos.TargetAnswers {
			back = text.Seconds(duration(p.AtSeconds).Round(time.Second))
		}
	}
	return back
}

// goneFor is how long the VIP was gone, or "" if it stayed and answered every probe.
func (d Drill) goneFor() string {
	if d.NewOwner == d.OldOwner && (d.Outage == nil || d.Outage.Lost == 0) {
		return ""
	}
	return d.Outage.short()
}

// rollProgress reports how many nodes are done.
func (r *DrillReport) rollProgress() string {
	return fmt.Sprintf("%d of %s done.", len(r.Roll.Done), text.Count(len(r.Roll.Done)+len(r.Roll.Left), "node", "nodes"))
}

// rollSummary reports the progress of a roll, its total downtime, and how to resume it.
func (r *DrillReport) rollSummary() []string {
	lines := []string{r.rollProgress()}
	gone := 0.0
	for _, d := range r.Drills {
		if most := d.Outage.most(); d.touched() && (math.IsInf(most, 1) || d.NewOwner != d.OldOwner || d.Outage.Lost > 0) {
			gone += most
		}
	}
	if gone > 0 {
		lines[0] += " " + totalDowntime(r.VIP, gone)
	}
	lines = append(lines, otherVIPs(r.Drills)...)
	if len(r.Roll.Left) > 0 {
		lines = append(lines, "To resume with "+text.List(r.Roll.Left)+":", "$ vipctl roll --continue")
	}
	return lines
}
