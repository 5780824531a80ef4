//go:build integration || slow

package commands

import (
	"regexp"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/checks"
)

func TestAdviceActsOnSelectedCluster(t *testing.T) {
	commands, mentions := map[string]bool{}, map[string]bool{}
	for _, snapshot := range loadStoredSnapshots(t) {
		snapshot.Selection = staging
		output := renderAllAdvice(t, checks.Assess(snapshot))
		for _, match := range promptedCommand.FindAllStringSubmatch(output, -1) {
			commands[match[1]] = true
		}
		for _, mention := range mentionedCommand.FindAllString(output, -1) {
			mentions[mention] = true
		}
	}
	for mention := range mentions {
		if !strings.HasSuffix(mention, " --talosconfig") {
			t.Errorf("%q lacks the selection", mention)
		}
	}
	programs := map[string]int{}
	for line := range commands {
		for _, args := range splitCalls(t, line) {
			programs[args[0]]++
			if !selectsStaging(t, args) {
				t.Errorf("this command can reach another cluster: %s", line)
			}
		}
	}
	if min(programs["vipctl"], programs["talosctl"], programs["kubectl"]) < 5 {
		t.Errorf("too few commands were checked: %v", programs)
	}
}

func TestAdviceOmitsWhatOmniDenies(t *testing.T) {
	denied := regexp.MustCompile(`\$ .*talosctl .*( -e |\b(reset|bootstrap|patch|edit|remove-member)\b).*`)
	for _, snapshot := range loadStoredSnapshots(t) {
		snapshot.Forwarded = true
		if command := denied.FindString(renderAllAdvice(t, checks.Assess(snapshot))); command != "" {
			t.Errorf("Omni cannot run %s", command)
		}
	}
}
