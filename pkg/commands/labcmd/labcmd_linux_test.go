//go:build integration || slow

package labcmd

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/report"
)

// run runs `vipctl lab ARGS` and returns what it printed.
func run(args ...string) (string, error) {
	var out bytes.Buffer
	root := &cobra.Command{Use: "vipctl", SilenceErrors: true, SilenceUsage: true}
	root.PersistentFlags().StringP("output", "o", "table", "") // vipctl has this flag for every command
	root.AddCommand(New(&cli.Streams{In: strings.NewReader(""), Out: &out, Err: &out}), NewProcess())
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetArgs(args)
	err := root.Execute()
	return out.String(), err
}

func TestUsageErrors(t *testing.T) {
	for name, row := range map[string]struct{ args, want string }{
		"no command to run":                        {"lab run", "lab run expects a command to run"},
		"nothing to execute":                       {"lab exec --name x", "a shell requires a terminal"},
		"up with a positional lab name":            {"lab up five", `"five"`},
		"status with a positional lab name":        {"lab status five", `"five"`},
		"a format for run":                         {"lab run -o json -- true", "--output"},
		"a format for down":                        {"lab down -o yaml", "--output"},
		"a format for inject":                      {"lab fault inject freeze cp-1 -o json", "--output"},
		"the format wide for up":                   {"lab up -o wide", `output format "wide"`},
		"an invalid name":                          {"lab status --name A", `"A"`},
		"down with an invalid name":                {"lab down A", `"A"`},
		"clock-skew without an offset":             {"lab fault inject clock-skew cp-1", "--offset"},
		"six control planes":                       {"lab up --control-planes 6", "control-planes: must be between"},
		"six workers":                              {"lab up --workers 6", "workers: must be between"},
		"two default interfaces":                   {"lab up --vip-link eth0,eth1", "--vip-link eth1"},
		"an interface of an unknown node":          {"lab up --vip-link cp-9=eth0", `"cp-9"`},
		"a VLAN too high":                          {"lab up --vlan 4095", "vlan: must be between"},
		"three subnets":                            {"lab run --subnets 3 -- true", "got 3"},
		"a release too old":                        {"lab up --talos-version v1.7.0", "v1.8"},
		"config documents before Talos 1.12":       {"lab up --talos-version v1.11.6 --config-style documents", "v1.12"},
		"two VIPs on one interface in Talos 1.11":  {"lab up --talos-version v1.11.6 --vip 10.5.0.50 --vip fd10:5::50", "eth0 on cp-1"},
		"a fractional lease TTL":                   {"lab up --lease-ttl 2500ms", "got 2.5s"},
		"an invalid VIP":                           {"lab up --vip x", `"x"`},
		"a VIP that is a node address":             {"lab up --vip 10.5.0.2", "10.5.0.2"},
		"an unknown node":                          {"lab up --vip-nodes cp-7", `"cp-7"`},
		"a timeout of 0":                           {"lab run --timeout 0s -- true", "--timeout"},
		"an unknown command":                       {"lab frob", `unknown command "frob"`},
		"an unknown fault command":                 {"lab fault frob", `unknown command "frob"`},
		"no fault named":                           {"lab fault inject", "lab fault inject"},
		"an unknown fault":                         {"lab fault inject frost cp-1", `"frost"`},
		"an unknown fault to undo":                 {"lab fault undo frost", `"frost"`},
		"a fault without its node":                 {"lab fault inject freeze", "fault freeze"},
		"a network-wide fault with a node":         {"lab fault inject foreign-host cp-1", "fault foreign-host"},
		"undo of a network-wide fault with a node": {"lab fault undo foreign-host cp-1", "fault foreign-host"},
		"another fault's flag":                     {"lab fault inject freeze cp-1 --percent 2", "accept --percent"},
		"a flag's empty value":                     {"lab fault inject delay cp-1 --delay=", `--delay ""`},
		"a loss of 200 %":                          {"lab fault inject loss cp-1 --percent 200", "at most 100"},
		"nothing to undo":                          {"lab fault undo", "lab fault undo"},
		"undo with both a fault and --all":         {"lab fault undo --all freeze", `"freeze"`},
		"a wide list of labs":                      {"lab list -o wide", `output format "wide"`},
		"unknown power action":                     {"lab power warm cp-1", `"warm"`},
		"power without a node":                     {"lab power on", "lab power"},
		"an unknown format for fault list":         {"lab fault list -o yml", `unknown output format "yml"`},
		"an unknown format":                        {"lab status -o yml", `unknown output format "yml"`},
		"logs without a node":                      {"lab logs", "logs expects one node"},
		"two labs to take down":                    {"lab down a b", "down expects at most one lab"},
		"a process without its arg":                {"lab-process etcd", "expects a process role"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := run(strings.Fields(row.args)...)
			if cli.CodeOf(err) != cli.ExitUsage || !strings.Contains(err.Error(), row.want) || usererr.HintOf(err) == "" {
				t.Errorf("vipctl %s = %v (exit %d, hint %q); want %q, exit 2 and a hint",
					row.args, err, cli.CodeOf(err), usererr.HintOf(err), row.want)
			}
		})
	}
}

func TestMisspelledFaultIsSuggested(t *testing.T) {
	for _, args := range []string{"lab fault inject powr-off cp-1", "lab fault undo powr-off"} {
		if _, err := run(strings.Fields(args)...); cli.CodeOf(err) != cli.ExitUsage || usererr.HintOf(err) != "did you mean power-off?" {
			t.Errorf("vipctl %s = %v (hint %q); want power-off", args, err, usererr.HintOf(err))
		}
	}
}

// These commands and flags are meant for scripts, so help omits them.
func TestHelpOmitsScriptOnlyCommands(t *testing.T) {
	for args, hidden := range map[string]string{"lab": `(?m)^  power `, "lab list": `--output`} {
		out, err := run(append(strings.Fields(args), "--help")...)
		if err != nil || !strings.Contains(out, "Usage:") || regexp.MustCompile(hidden).MatchString(out) {
			t.Errorf("vipctl %s --help = %v\n%s\nwant no %q", args, err, out, hidden)
		}
	}
}

func TestNoSuchLab(t *testing.T) {
	for _, args := range []string{
		"lab status", "lab events", "lab logs cp-1", "lab down", "lab exec -- true", "lab fault inject freeze cp-1", "lab fault undo freeze",
		"lab fault undo freeze owner", "lab fault undo --all", "lab fault inject foreign-host", "lab power on cp-1",
	} {
		name := "there-is-none"
		_, err := run(append(strings.Fields(args)[:2:2], append([]string{"--name", name}, strings.Fields(args)[2:]...)...)...)
		if cli.CodeOf(err) != cli.ExitFailed || !strings.Contains(err.Error(), name) || !strings.Contains(usererr.HintOf(err), "vipctl lab up") {
			t.Errorf("vipctl %s = %v (hint %q); want an error that %s is not running, and how to start it", args, err, usererr.HintOf(err), name)
		}
	}
}

func TestFaultListNeedsNoLab(t *testing.T) {
	out, err := run("lab", "fault", "list", "--name", "there-is-none")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range lab.Faults() {
		if !strings.Contains(out, f.Name) || !strings.Contains(strings.Join(strings.Fields(out), " "), f.What) {
			t.Errorf("fault list = %q; want %s in it", out, f.Name)
		}
	}
}

func TestFaultListAsDocument(t *testing.T) {
	var got struct {
		Kind   string            `json:"kind"`
		Faults []lab.Fault       `json:"faults"`
		Active []lab.ActiveFault `json:"active"`
	}
	for format, read := range map[string]func([]byte) error{
		"json": func(b []byte) error { return json.Unmarshal(b, &got) },
		"yaml": func(b []byte) error {
			return yaml.Load(b, &struct {
				APIVersion           any `yaml:"apiVersion"`
				Kind, Faults, Active any
			}{}, yaml.WithKnownFields())
		},
	} {
		out, err := run("lab", "fault", "list", "--name", "there-is-none", "-o", format)
		if err == nil {
			err = read([]byte(out))
		}
		if err != nil {
			t.Errorf("fault list -o %s = %v\n%s", format, err, out)
		}
	}
	if got.Kind != "LabFaults" || !reflect.DeepEqual(got.Faults, lab.Faults()) || got.Active == nil {
		t.Errorf("fault list -o json = %+v; want all faults, and none active", got)
	}
}

func TestFaultsTable(t *testing.T) {
	var out bytes.Buffer
	err := report.Write(&out, report.Table, faultList{Faults: lab.Faults(), Active: []lab.ActiveFault{
		{Fault: "delay", Node: "cp-1", Args: map[string]string{"delay": "20ms"}},
		{Fault: "delay", Node: "cp-2"}, {Fault: "lose-garp"}, {Fault: "foreign-host"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`FAULT +DESCRIPTION$`,
		`freeze +\w+`,
		`delay +.+ \(--delay, --direction, --jitter\)$`,
		`ACTIVE FAULT +TARGET\ndelay \(delay 20ms\) +cp-1\ndelay +cp-2\nlose-garp +network\nforeign-host +network$`,
	} {
		if !regexp.MustCompile("(?m)^" + want).Match(out.Bytes()) {
			t.Errorf("the table of faults is\n%s\nwant a line %q", out.String(), want)
		}
	}
}

func TestHelpOfFaultFlags(t *testing.T) {
	out, err := run("lab", "fault", "inject", "--help")
	for _, f := range lab.Faults() {
		for flag, description := range f.Flags {
			pattern := regexp.MustCompile(`(?m)^ +--` + flag + ` .*\b` + f.Name + `(, [a-z-]+)*: ` + regexp.QuoteMeta(description))
			if err != nil || !pattern.MatchString(out) {
				t.Errorf("inject --help = %v\n%s\nwant --%s and its meaning for %s", err, out, flag, f.Name)
			}
		}
	}
}

func TestStatusTable(t *testing.T) {
	var out bytes.Buffer
	err := report.Write(&out, report.Table, labStatus{Status: lab.Status{
		Name: "default", LeaseTTLSeconds: 5, BootTimeSeconds: 3, TalosVersion: "v1.13.9",
		ConfigStyle: "documents",
		Faults:      []string{"foreign-host", "lose-garp (vip 10.5.0.50)"},
		VIPs:        []lab.VIPStatus{{Address: "10.5.0.50"}, {Address: "10.9.0.1", Note: "it is elsewhere"}},
		Nodes: []lab.NodeStatus{
			{Name: "cp-1", Role: "controlplane", Address: "10.5.0.2", BMC: "10.5.0.102", Power: lab.PowerOn, VIPs: []string{"10.5.0.50"}},
			{Name: "worker-1", Role: "worker", Address: "10.5.0.3", BMC: "10.5.0.103", Power: lab.PowerOff, Faults: []string{"power-off"}},
		},
	}})
	if err != nil {
		t.Fatal(err)
	}
	golden.Compare(t, "testdata/status.txt", out.String())
}

func TestRemovedWorkingDirectory(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	if got := workingDirectory(); got != "/" {
		t.Errorf("workingDirectory() in a removed directory = %q; want /", got)
	}
}
