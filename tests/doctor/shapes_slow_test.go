//go:build linux && slow

package doctor

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// topologies lists healthy cluster configurations that cover each option value once, plus some combinations.
var topologies = []string{
	"--control-planes 1", "--control-planes 2", "--control-planes 3", "--control-planes 5",
	"--config-style legacy", "--config-style documents",
	"--vip fd10:5::50", "--vip 10.5.0.50,fd10:5::50", "--vlan 100 --vip 10.6.0.50", "--vip 10.5.0.50,10.5.0.51",
	"--talos-version v1.8.4", "--talos-version v1.9.5", "--talos-version v1.10.8",
	"--talos-version v1.11.6", "--talos-version v1.12.11", "--talos-version v1.13.9",
	"--talos-version v1.16.0-alpha.0", // newer than any version that vipctl supports
	"--control-planes 1 --vip fd10:5::50 --config-style legacy",
	"--control-planes 5 --vlan 100 --vip 10.5.0.50,10.6.0.50 --talos-version v1.12.11",
	"--control-planes 2 --talos-version v1.10.8 --vlan 9 --vip 10.5.0.50,10.6.0.50",
	"--control-planes 3 --workers 2 --config-style legacy --vlan 9 --vip 10.5.0.50,fd10:6::50 --no-kubeprism",
	"--control-planes 5 --vlan 7 --vip fd10:6::50 --talos-version v1.13.9 --config-style documents",
}

var (
	nodeName = regexp.MustCompile(`cp-\d`)
	figure   = regexp.MustCompile(`\b\d+(\.\d+)?(ms|s)\b`)
)

// TestHealthyTopologies runs doctor on each healthy configuration and compares the output with testdata/shapes.txt.
func TestHealthyTopologies(t *testing.T) {
	t.Parallel()
	outputs := make([]string, len(topologies))
	t.Run("labs", func(t *testing.T) {
		for i, topology := range topologies {
			t.Run(topology, func(t *testing.T) {
				t.Parallel()
				lab := e2etest.NewLab(t, append([]string{"--lease-ttl", "5s"}, strings.Fields(topology)...)...)
				lab.WaitForExitCode(0, "doctor")
				text := ""
				// A node that has just booted can have transient problems, so wait for two identical results.
				for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
					r := lab.RunVipctl("doctor")
					now := figure.ReplaceAllString(nodeName.ReplaceAllString(r.Stdout, "cp-N"), "N$2")
					if r.Code == 0 && now == text {
						break
					}
					text = now
				}
				outputs[i] = fmt.Sprintf("# %s\n%s\n", topology, text)
			})
		}
	})
	text := strings.Join(outputs, "")
	const golden = "testdata/shapes.txt"
	if *update && !slices.Contains(outputs, "") {
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(golden, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(golden); err != nil || string(want) != text {
		t.Errorf("%s differs (go test -tags slow -run TestHealthyTopologies ./tests/doctor -update): %v\n%s", golden, err, text)
	}
}
