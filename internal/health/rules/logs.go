package rules

import (
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// tells are the logs that can say why a check fails, the most direct first.
var tells = map[string][]string{
	KubeletRuns: {cluster.KernelLog}, EtcdVoters: {cluster.KernelLog}, NodesAnswer: {cluster.KernelLog}, NodesUp: {cluster.KernelLog},
	APIServerReady: {"kube-apiserver", cluster.KernelLog},
	NodesReady:     {"kube-controller-manager", "kube-scheduler", "kube-apiserver", cluster.KernelLog},
}

// Line is the line of a log that says why, with the name of the log; "" if none does.
func (d *Diagnosis) Line(f *Symptom) string {
	if f.symptomType == diskErrors { // its summary quotes the line
		return ""
	}
	for _, of := range tells[f.Check] {
		for _, name := range f.nodes {
			n := d.Snapshot.Node(name)
			i := slices.IndexFunc(n.Logs, func(l cluster.LogLine) bool { return l.Of == of && l.Line != "" })
			switch {
			case i < 0:
			case n.Logs[i].Times > 1:
				return fmt.Sprintf("%s (%s, %d times)", analysis.Short(n.Logs[i].Line), of, n.Logs[i].Times)
			default:
				return fmt.Sprintf("%s (%s)", analysis.Short(n.Logs[i].Line), of)
			}
		}
	}
	return ""
}
