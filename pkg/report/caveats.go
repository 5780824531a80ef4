package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
)

// timelineHint points to the timeline of the period that checks.Recent covers, unless the report has a timeline.
func (d *DoctorReport) timelineHint() string {
	if d.Timeline != nil {
		return ""
	}
	return ` Run "vipctl doctor --since 24h" for the timeline.`
}

// describeRecentEvents names the most frequent restart, or else the last disruption of etcd, and quotes the worst log
// line. It returns "" if there are none, or if the screen has a failure or other log lines, which matter more.
func (d *DoctorReport) describeRecentEvents() string {
	takesPrecedence := func(p checks.Problem) bool { return p.Severity == string(checks.Fail) || len(p.LogLines) > 0 }
	if d.Recent == nil || slices.ContainsFunc(d.Problems, takesPrecedence) {
		return ""
	}
	var clauses []string
	if restarts := d.Recent.Restarts; len(restarts) > 0 {
		clauses = append(clauses, restarts[0].String())
	} else if d.Recent.EtcdDisruption != "" {
		clauses = append(clauses, d.Recent.EtcdDisruption)
	}
	if lines := d.Recent.LogLines; len(lines) > 0 {
		clauses = append(clauses, lines[0].String())
	}
	return strings.Join(clauses, ", and ")
}

// describeUnchecked returns sentences that name the checks and logs that could not be read, or "".
func (d *DoctorReport) describeUnchecked() string {
	var names, logs []string
	nodesByLog := map[string][]string{}
	for _, u := range d.Unchecked {
		if u.Check != "" {
			names = append(names, u.Check)
			continue
		}
		logs = text.AppendUnique(logs, u.Log)
		nodesByLog[u.Log] = append(nodesByLog[u.Log], u.Nodes...)
	}
	for _, log := range logs {
		names = append(names, fmt.Sprintf("the %s log of %s", checks.LogName(log), text.List(nodesByLog[log])))
	}
	if len(names) == 0 {
		return ""
	}
	return "Could not check " + text.List(names) + `. See "vipctl doctor --all".`
}
