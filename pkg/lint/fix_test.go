package lint

import (
	"slices"
	"strings"
	"testing"
)

func TestFixSeparatesAdviceFromYAMLAndCommands(t *testing.T) {
	const render = "gomplate -f cp.yaml | vipctl lint -"
	for _, tt := range []struct {
		id, instead string
		want        Fix // Advice is a part of the expected advice
	}{
		{Invalid, "Layer2VIPConfig", Fix{Advice: `"Layer2VIPConfig"`}},
		{Invalid, "Choose another key.", Fix{Advice: "choose another key."}},
		{Invalid, "machine:\n  type:", Fix{YAML: "machine:\n  type:"}},
		{"talosconfig-endpoint", "- 10.5.0.2", Fix{YAML: "- 10.5.0.2"}},
		{"vip-link", "Move it to eth1:\nvip:\n  ip: 10.5.0.50", Fix{Advice: "eth1:", YAML: "vip:\n  ip: 10.5.0.50"}},
		{Syntax, render, Fix{Command: render}},
		{"vip-taken", "", Fix{Advice: generalAdvice["vip-taken"]}},
	} {
		got := Finding{ID: tt.id, Instead: tt.instead}.Fix()
		hasAdvice := got.Advice != "" && strings.Contains(got.Advice, tt.want.Advice)
		if !hasAdvice || got.YAML != tt.want.YAML || got.Command != tt.want.Command {
			t.Errorf("Fix of %q = %+v; want %+v", tt.instead, got, tt.want)
		}
	}
}

func TestGeneralAdviceRefersToExistingRules(t *testing.T) {
	for id := range generalAdvice {
		if !slices.ContainsFunc(Rules, func(r Rule) bool { return r.ID == id }) {
			t.Errorf("there is no rule %q", id)
		}
	}
}
