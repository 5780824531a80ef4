package lint

import (
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
)

// Fix describes how to resolve a finding. The zero value means that no fix is known.
type Fix struct {
	// Advice is an instruction that starts in lower case. It ends with a colon if YAML or Command is set.
	Advice string
	// YAML is the configuration that Advice refers to, or "".
	YAML string
	// Command is the shell command that Advice refers to, or "".
	Command string
}

// generalAdvice maps a rule ID to the advice for findings that have no specific fix.
var generalAdvice = map[string]string{
	"vip-address":         "choose an unused host address in the subnet of the nodes.",
	"vip-subnet":          "choose an unused address in the subnet of the nodes.",
	"machine-unaddressed": "copy the value from the output of \"talosctl get links -o yaml\".",
	"vip-taken":           "change either the VIP or the conflicting address.",
	"vip-alike":           "configure the same VIP on every control plane node.",
	"vip-links-alike":     "check that both interfaces are connected to the same network.",
	"vlans-alike":         "use the same VLAN ID on every node.",
	"machines-apart":      "assign a unique value to each node and interface.",
	"tokens-alike":        "generate all machine configurations from the same secrets bundle.",
	"control-planes":      "run at least three control plane nodes, and lint their files together.",
	"etcd-missing":        "generate the configuration without --skip-k8s-etcd.",
	"etcd-flags":          "correct or remove the flag.",
}

// Fix returns the correction in Instead as an instruction, or general advice if Instead is empty.
func (f Finding) Fix() Fix {
	switch {
	case f.Instead == "":
		return Fix{Advice: generalAdvice[f.ID]}
	case finding.InstructionPattern().MatchString(f.Instead):
		sentence, yaml, _ := strings.Cut(f.Instead, "\n")
		return Fix{Advice: strings.ToLower(sentence[:1]) + sentence[1:], YAML: yaml}
	case f.ID == Syntax && strings.Contains(f.Instead, "vipctl lint"):
		return Fix{Advice: "lint the rendered configuration instead:", Command: f.Instead}
	case strings.HasSuffix(f.Instead, ":"): // the path to a misplaced key
		return Fix{Advice: "move the key to this location:", YAML: f.Instead}
	case strings.ContainsAny(f.Instead, "\n\"") || strings.HasPrefix(f.Instead, "- "):
		return Fix{Advice: "use the following:", YAML: f.Instead}
	case strings.Contains(f.What, ", not a string"): // quoting the correction would repeat the mistake
		return Fix{Advice: "write " + f.Instead + " without quotation marks."}
	default:
		return Fix{Advice: `use "` + f.Instead + `".`}
	}
}
