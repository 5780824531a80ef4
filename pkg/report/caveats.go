package report

import (
	"fmt"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
)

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
	return "Could not check " + text.List(names) + `. See "` + d.renderer.Command("vipctl doctor --all") + `".`
}
