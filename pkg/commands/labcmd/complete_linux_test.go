//go:build integration || slow

package labcmd

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/lab"
)

// completions returns the shell completions for the last of words.
func completions(t *testing.T, words ...string) (list []string, files bool) {
	t.Helper()
	out, err := run(append([]string{"__complete", "lab"}, words...)...)
	lines := strings.Split(out, "\n")
	end := slices.IndexFunc(lines, func(l string) bool { return regexp.MustCompile(`^:\d+$`).MatchString(l) })
	if err != nil || end < 0 {
		t.Fatalf("completing %q = %v\n%s", words, err, out)
	}
	for _, l := range lines[:end] {
		value, _, _ := strings.Cut(l, "\t")
		list = append(list, value)
	}
	return list, lines[end] == ":0"
}

func TestCompletionWithoutALab(t *testing.T) {
	const none = "there-is-none"
	var faults []string
	for _, f := range lab.Faults() {
		faults = append(faults, f.Name)
	}
	for name, row := range map[string]struct {
		words string // the last word is to be completed; it can be empty
		want  []string
		files bool
	}{
		"every fault":                      {words: "fault inject ", want: faults},
		"no node without a lab":            {words: "fault inject freeze ", want: nil},
		"no node for a network-wide fault": {words: "fault inject foreign-host ", want: nil},
		"nothing to undo":                  {words: "fault undo ", want: nil},
		"a direction": {
			words: "fault inject loss cp-1 --direction ",
			want:  []string{"both", "in", "out"},
		},
		"a stage": {
			words: "fault inject api-hang cp-1 --after ",
			want:  []string{"accept", "handshake"},
		},
		"no values for --delay": {words: "fault inject delay cp-1 --delay ", want: nil},
		"a node of the new lab": {
			words: "up --control-planes 2 --workers 1 --vip-nodes cp-1,",
			want:  []string{"cp-1,cp-2", "cp-1,worker-1"},
		},
		"a style": {
			words: "run --config-style ",
			want:  []string{"legacy", "documents"},
		},
		"a binary": {words: "up --kube-apiserver ", want: nil, files: true},
		"a VIP": {
			words: "up --vip ",
			want:  []string{"10.5.0.50", "fd10:5::50", "10.6.0.50"},
		},
		"a second VIP in a list": {
			words: "up --vip 10.5.0.50,",
			want:  []string{"10.5.0.50,fd10:5::50", "10.5.0.50,10.6.0.50"},
		},
		"a second interface in a list": {
			words: "run --control-planes 2 --vip-link cp-1=eth1,",
			want:  []string{"cp-1=eth1,cp-1=eth0", "cp-1=eth1,cp-2=eth0", "cp-1=eth1,eth0"},
		},
		"an output format for up":                  {words: "up -o ", want: []string{"table", "json", "yaml"}},
		"no file for up":                           {words: "up ", want: nil},
		"a command in the lab":                     {words: "exec -- ", want: nil, files: true},
		"no argument after the fault and the node": {words: "fault inject freeze cp-1 ", want: nil},
	} {
		t.Run(name, func(t *testing.T) {
			words := append([]string{"--name", none}, strings.Split(row.words, " ")...)
			if got, files := completions(t, words...); !slices.Equal(got, row.want) || files != row.files {
				t.Errorf("completing %q = %q, files %v; want %q, files %v", row.words, got, files, row.want, row.files)
			}
		})
	}
}

// Labs must support each version that is offered.
func TestCompletedVersions(t *testing.T) {
	list, _ := completions(t, "up", "--talos-version", "")
	for _, v := range list {
		spec := lab.Spec{TalosVersion: v}.Default()
		if err := spec.Validate(); err != nil {
			t.Errorf("completion offers --talos-version %s; Validate() = %v", v, err)
		}
	}
	if len(list) < 2 {
		t.Errorf("completion offers %q as versions; want several", list)
	}
}
