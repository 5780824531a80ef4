//go:build integration || slow

package labcmd

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/labtest"
	"github.com/vipctl/vipctl/pkg/lab/process"
)

// TestMain lets the test binary run as one of the lab's processes.
func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[1] == process.Command {
		os.Exit(lab.RunProcess(os.Args[2], os.Args[3:]))
	}
	os.Exit(testenv.Run(m.Run))
}

func TestCommandsOnARunningLab(t *testing.T) {
	name := fmt.Sprintf("labcmd-%d", os.Getpid())
	spec := lab.Spec{Name: name, ControlPlanes: 1, LeaseTTL: 20 * time.Second}.Default()
	l, err := lab.Up(t.Context(), spec, lab.Options{Bound: true})
	if err != nil {
		labtest.SkipUnavailable(t, err)
	}
	t.Cleanup(func() { _ = l.Down(context.Background()) })
	expectCompletions := func(typed string, want ...string) {
		t.Helper()
		if got, files := completions(t, append([]string{"--name", name}, strings.Split(typed, " ")...)...); !slices.Equal(got, want) || files {
			t.Errorf("completing %q = %q, files %v; want %q", typed, got, files, want)
		}
	}
	expect(t, name, []row{
		{"status -o yaml", cli.ExitOK, `(?s)kind: LabStatus\n.*faults: \[\]\n`},
		{"list", cli.ExitOK, `(?m)^` + name + `$`},
		{"list -o name", cli.ExitOK, `(?m)^` + name + `$`},
		{"list -o json", cli.ExitOK, `(?s)"apiVersion": "vipctl.dev/v1alpha1",\n  "kind": "LabList",\n  "labs": \[\n.*` + listedJSON(name)},
		{"list -o yaml", cli.ExitOK, `(?s)kind: LabList\n.*- name: ` + name + `\n  nodes:\n  - cp-1\n  ready: true\n  vips:\n  - address: 10.5.0.50\n`},
		{"logs cp-7", cli.ExitUsage, `"cp-7"`},
		{"fault inject freeze cp-7", cli.ExitUsage, `"cp-7"`},
		{"fault inject partition cp-1 --from cp-7", cli.ExitUsage, `"cp-7"`},
		{"fault inject lose-garp --vip 10.5.0.51", cli.ExitUsage, `10.5.0.51 is not a VIP of this lab`},
		{"fault undo freeze", cli.ExitFailed, `freeze is not active`},
		{"fault undo freeze owner", cli.ExitFailed, `freeze is not active on cp-1`},
		{"fault inject delay owner --delay 2ms", cli.ExitOK, `delay.* cp-1`},
		{"fault inject delay cp-1", cli.ExitFailed, `delay is already active on cp-1`},
		{"fault inject foreign-host", cli.ExitOK, ``},
		{"fault list", cli.ExitOK, `(?m)^delay \(delay 2ms\) +cp-1$`},
		{"fault list -o yaml", cli.ExitOK, `(?s)active:\n- args:\n    delay: 2ms\n.*- fault: foreign-host\n`},
		{"status", cli.ExitOK, `(?s): +foreign-host\n.*delay \(delay 2ms\)\n`},
		{"fault undo delay owner", cli.ExitOK, ``},
		{"fault undo --all", cli.ExitOK, ``},
		{"status", cli.ExitOK, `(?m)^cp-1 .* -$`},
		{"events -o yaml", cli.ExitOK, `(?s)---\n.*kind: fault-injected\n`},
	})
	expectCompletions("fault inject freeze ", "cp-1", lab.Owner)
	expectCompletions("fault inject foreign-host ")
	expectCompletions("fault inject foreign-host --vip ", "10.5.0.50")
	expectCompletions("fault inject partition cp-1 --from cp-1,", "cp-1,workstation")
	expectCompletions("fault undo ")
	if _, err := run(strings.Fields("lab fault inject delay cp-1 --name " + name)...); err != nil {
		t.Fatal(err)
	}
	expectCompletions("fault undo ", "delay")
	expectCompletions("fault undo delay ", "cp-1")
	expectCompletions("fault undo loss ")
	expect(t, name, []row{
		{"fault undo --all", cli.ExitOK, ``},
		{"power warm cp-1", cli.ExitUsage, `"warm"`},
		{"power on cp-7", cli.ExitUsage, `"cp-7"`},
		{"power on owner", cli.ExitOK, `^$`}, // already powered on
		{"fault inject power-off owner", cli.ExitOK, `power-off.* cp-1`},
		{"fault list -o json", cli.ExitOK, `"active": \[\n    {\n      "fault": "power-off",\n      "node": "cp-1",\n      "asOwner": true\n    }\n  \]`},
		{"fault undo power-off owner", cli.ExitOK, `^$`}, // the VIP has no owner
		{"power off cp-1", cli.ExitOK, `^$`},
		{"power off cp-1", cli.ExitOK, `^$`},
		{"status", cli.ExitOK, `(?m)^cp-1 .* off +- +-$`},
		{"power on owner", cli.ExitFailed, `^10.5.0.50 has 0 owners$`},
		{"power cycle cp-1", cli.ExitOK, `^$`},
		{"status", cli.ExitOK, `(?m)^cp-1 .* (booting|on) +- +-$`},
	})
}

// listedJSON returns a pattern for a lab with one node in a list.
func listedJSON(name string) string {
	return regexp.QuoteMeta(`    {
      "name": "` + name + `",
      "ready": true,
      "nodes": [
        "cp-1"
      ],
      "vips": [
        {
          "address": "10.5.0.50",
          "holders": [
            "cp-1"
          ],
          "eligible": [
            "cp-1"
          ]
        }
      ]
    }`)
}

// row is a command of `vipctl lab`, and its expected result.
type row struct {
	args string
	code cli.ExitCode
	want string // a pattern in the output, which includes the error
}

// expect runs the commands against the lab in order.
func expect(t *testing.T, name string, rows []row) {
	t.Helper()
	for _, row := range rows {
		args := strings.Fields("lab " + row.args + " --name " + name)
		out, err := run(args...)
		if err != nil {
			out += err.Error()
		}
		if got := cli.CodeOf(err); got != row.code || !regexp.MustCompile(row.want).MatchString(out) {
			t.Errorf("vipctl lab %s exits %d with\n%s\nwant %d and %q", row.args, got, out, row.code, row.want)
		}
		if err != nil && usererr.HintOf(err) == "" {
			t.Errorf("vipctl lab %s = %v without a hint", row.args, err)
		}
	}
}
