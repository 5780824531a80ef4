package drillcmd

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/adrg/xdg"
	clusterres "github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/internal/drill/powerctl"
	"github.com/vipctl/vipctl/internal/drill/restorer"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/power"
)

// powerStripScript fakes a power strip. It stores the state of each outlet in a file and logs every
// action. While the file "delay" exists, it accepts requests without executing them.
const powerStripScript = `#!/bin/sh
cd "$(dirname "$0")"
case $1 in
status) cat "$2" ;;
*) echo "$1 $2" >>log; [ -e delay ] || { echo "$1" >"$2.$$"; mv "$2.$$" "$2"; } ;;
esac
`

// setUpPowerStrip writes a config file in which cp-1 and cp-2 are plugged into a power strip and the controller of
// cp-3 is broken. extraKeys holds additional keys for cp-1. requests returns the power requests received so far.
func setUpPowerStrip(t *testing.T, extraKeys string) (config string, requests func() string) {
	t.Helper()
	dir := t.TempDir()
	text := "apiVersion: vipctl.dev/v1alpha1\nnodes:\n  cp-4: {}\n"
	const nodeTemplate = `  %[1]s:
    power: {driver: exec, onCommand: [%[2]s, "on", %[1]s], offCommand: [%[2]s, "off", %[1]s],
      statusCommand: [%[2]s, status, %[1]s]%[3]s}
`
	text += fmt.Sprintf(nodeTemplate, "cp-1", "./strip", extraKeys)
	text += fmt.Sprintf(nodeTemplate, "cp-2", "./strip", "")
	text += fmt.Sprintf(nodeTemplate, "cp-3", "./gone", "")
	for name, text := range map[string]string{"strip": powerStripScript, "cp-1": "on", "cp-2": "off", "config.yaml": text} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "config.yaml"), func() string {
		log, _ := os.ReadFile(filepath.Join(dir, "log"))
		return strings.ReplaceAll(strings.TrimSpace(string(log)), "\n", ", ")
	}
}

func TestPowerStatusWithoutConfiguration(t *testing.T) {
	stdout, stderr, code := newHarness(t).RunLine("power status -o json")
	if code != 0 || !strings.Contains(stderr, "config.yaml") || !strings.Contains(stderr, "\nhint: ") || !strings.Contains(stdout, `"items": []`) {
		t.Errorf("vipctl power status = %d, %q and %q; want an empty list and an explanation", code, stdout, stderr)
	}
}

func TestPower(t *testing.T) {
	t.Cleanup(xdg.Reload) // runs after t.Setenv has restored the variable
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	xdg.Reload()
	t.Cleanup(restorer.WaitForChildProcesses)
	for _, tt := range []struct {
		line, typed string // typed is the terminal input, or "" for a non-interactive run
		code        cli.ExitCode
		out, err    string
		requests    string
	}{
		{line: "status cp-1", out: "cp-1  exec    on"},
		{line: "status cp-2 -o json", out: `"power": "off"`},
		{line: "status", code: 1, out: "cp-3  exec    unknown: ", err: "hint: cp-3: "},
		{line: "status cp-4", code: 2, err: "nodes.HOSTNAME.power"},
		{line: "on cp-2", out: "cp-2  exec    on", requests: "on cp-2"},
		{line: "on cp-1", out: "cp-1  exec    on"},
		{line: "on", code: 2, err: "vipctl power on expects one node as an argument, without -n\nhint: for example: vipctl power on NODE"},
		{line: "off cp-1", code: 2, err: "--yes"},
		{line: "off cp-1 --yes", out: "cp-1  exec    off", requests: "off cp-1"},
		{line: "off cp-1", typed: "cp-1", out: "cp-1  exec    off", err: "Type cp-1", requests: "off cp-1"},
		{line: "off cp-1", typed: "yes", code: 4, err: "not confirmed"},
		{line: "cycle cp-1 -y", out: "cp-1  exec    on", requests: "off cp-1, on cp-1"},
		{line: "cycle cp-3 -y", code: 1, err: "gone"},
		{line: "cycel cp-1", code: 2, err: "vipctl power --help"}, // a typo never suggests a disruptive command
		{line: "statsu cp-1", code: 2, err: "status?"},
	} {
		config, requests := setUpPowerStrip(t, "")
		h := newHarness(t)
		h.F.Streams.Interactive, h.F.Streams.In = tt.typed != "", strings.NewReader(tt.typed+"\n")
		args := append([]string{"power"}, strings.Fields(tt.line)...)
		t.Setenv("VIPCTL_CONFIG", config)
		code := h.Run(args...)
		if code != tt.code || !strings.Contains(h.Out.String(), tt.out) || !strings.Contains(h.Err.String(), tt.err) {
			t.Errorf("vipctl power %s = %d\n%s\n%s\nwant %d, %q and %q", tt.line, code, h.Out, h.Err, tt.code, tt.out, tt.err)
		}
		if got := requests(); got != tt.requests {
			t.Errorf("vipctl power %s requested %q; want %q", tt.line, got, tt.requests)
		}
	}
}

// A command can be "sh ./strip", which only works in one directory. The power restorer must run it there, too.
func TestPowerCycleInADirectory(t *testing.T) {
	t.Cleanup(xdg.Reload) // runs after t.Setenv has restored the variable
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	xdg.Reload()
	t.Cleanup(restorer.WaitForChildProcesses)
	config, requests := setUpPowerStrip(t, "")
	text, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(config, []byte(strings.ReplaceAll(string(text), "[./strip,", "[sh, ./strip,")), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Chdir(filepath.Dir(config))
	t.Setenv("VIPCTL_CONFIG", config)
	if _, stderr, code := newHarness(t).RunLine("power cycle cp-1 -y"); code != 0 || requests() != "off cp-1, on cp-1" {
		t.Errorf("vipctl power cycle = %d, %s, and requested %q; want the power cut and restored", code, stderr, requests())
	}
}

// A power strip reports no machine identity.
func TestPowerTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, tt := range []struct {
			line, extraKeys string
			code            cli.ExitCode
			out             string
		}{
			{line: "test cp-1", code: 7, out: "UNKNOWN: "},
			{line: "test cp-1", extraKeys: ", verified: true", code: 0, out: "PASS: "},
			{
				line:      "test cp-1 -o json",
				extraKeys: ", verified: true",
				code:      0,
				out:       `"uuid": "4c4c4544-0042-3510-8053-b7c04f4e4732"`,
			},
			{line: "test cp-2", code: 3, out: "FAIL: "},
		} {
			config, requests := setUpPowerStrip(t, tt.extraKeys)
			h := newHarness(t)
			system := hardware.NewSystemInformation(hardware.SystemInformationID)
			system.TypedSpec().UUID = "4c4c4544-0042-3510-8053-b7c04f4e4732"
			h.SetUpCluster()[0].PutResources(system)
			t.Setenv("VIPCTL_CONFIG", config)
			if code := h.Run(append([]string{"power"}, strings.Fields(tt.line)...)...); code != tt.code || !strings.Contains(h.Out.String(), tt.out) {
				t.Errorf("vipctl power %s = %d\n%s\n%s\nwant %d and %q", tt.line, code, h.Out, h.Err, tt.code, tt.out)
			}
			if got := requests(); got != "" {
				t.Errorf("vipctl power %s requested %q; want no request", tt.line, got)
			}
		}
	})
}

// If every failure were read as "off", a drill would conclude that an unreachable power strip has cut power.
func TestPowerTestRejectsUnreliableStatusCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config, _ := setUpPowerStrip(t, ", verified: true")
		text, err := os.ReadFile(config)
		if err != nil {
			t.Fatal(err)
		}
		text = []byte(strings.Replace(string(text), "[./strip, status, cp-1]", "[sh, -c, uname >/dev/null && echo on || echo off]", 1))
		if err := os.WriteFile(config, text, 0o600); err != nil {
			t.Fatal(err)
		}
		h := newHarness(t)
		h.SetUpCluster()
		t.Setenv("VIPCTL_CONFIG", config)
		code, want := h.Run("power", "test", "cp-1"), "FAIL: "+powerctl.UnreliableStatus
		if code != cli.ExitProblemFound || !strings.Contains(h.Out.String(), want) {
			t.Errorf("vipctl power test = %d\n%s\n%s\nwant %d and %q", code, h.Out, h.Err, cli.ExitProblemFound, want)
		}
	})
}

// A BMC may not report the power state. It can still control power, but a drill cannot rely on it.
func TestPowerTestWithoutPowerState(t *testing.T) {
	bmc := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, map[string]string{
			"/redfish/v1/":          `{"Systems": {"@odata.id": "/redfish/v1/Systems"}}`,
			"/redfish/v1/Systems":   `{"Members": [{"@odata.id": "/redfish/v1/Systems/1"}]}`,
			"/redfish/v1/Systems/1": `{"Id": "1", "Actions": {"#ComputerSystem.Reset": {"target": "/reset"}}}`,
		}[r.URL.Path])
	}))
	defer bmc.Close()
	config := filepath.Join(t.TempDir(), "config.yaml")
	text := fmt.Sprintf("apiVersion: vipctl.dev/v1alpha1\nnodes: {cp-1: {power: {driver: redfish, url: %q, verified: true}}}\n", bmc.URL)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t)
		h.SetUpCluster()
		t.Setenv("VIPCTL_CONFIG", config)
		if code, want := h.Run("power", "test", "cp-1"), "FAIL: "; code != cli.ExitProblemFound || !strings.Contains(h.Out.String(), want) {
			t.Errorf("vipctl power test = %d\n%s\n%s\nwant %d and %q", code, h.Out, h.Err, cli.ExitProblemFound, want)
		}
	})
}

// While a drill, roll or power restorer is running, one node is down or about to be. A power cut would take
// down a second node.
func TestPowerCutDuringADrill(t *testing.T) {
	t.Cleanup(xdg.Reload) // runs after t.Setenv has restored the variable
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	xdg.Reload()
	h := newHarness(t)
	id := clusterres.NewInfo()
	id.TypedSpec().ClusterID = snap.UniqueClusterID(t)
	h.SetUpCluster()[0].PutResources(id)
	for _, tt := range []struct {
		line, lock    string // another process holds the restorer lock of this node, or the cluster lock if lock is ""
		code          cli.ExitCode
		err, requests string
	}{
		{line: "off cp-1 --yes", code: 4, err: "is running on this cluster"},
		{line: "cycle cp-1 --yes", code: 4, err: "--accept drill"},
		{line: "cycle cp-1 --yes --accept quorum", code: 2, err: "--accept: \"quorum\""},
		{line: "off cp-1 --yes --accept drill", code: 0, requests: "off cp-1"},
		{line: "on cp-2", code: 0, requests: "on cp-2"},
		{line: "off cp-1 --yes", lock: "cp-3", code: 4, err: "cp-3"},
		{line: "off cp-1 --yes", lock: "cp-1", code: 0, requests: "off cp-1"},
	} {
		name := id.TypedSpec().ClusterID
		if tt.lock != "" {
			name = clusterlock.RestorerLockName(name, tt.lock)
		}
		lock, err := hostlock.Acquire("ann@desk (PID 7)", name)
		if err != nil {
			t.Fatal(err)
		}
		config, requests := setUpPowerStrip(t, "")
		t.Setenv("VIPCTL_CONFIG", config)
		before := len(h.Err.String())
		code := h.Run(append([]string{"power"}, strings.Fields(tt.line)...)...)
		if stderr := h.Err.String()[before:]; code != tt.code || !strings.Contains(stderr, tt.err) || requests() != tt.requests {
			t.Errorf("vipctl power %s = %d, stderr %q, requests %q; want %d, %q and %q", tt.line, code, stderr, requests(), tt.code, tt.err, tt.requests)
		}
		lock.Release()
	}
}

// stubController is a power controller that reports a fixed state.
type stubController struct {
	power.Switch
	power.State
}

func (s stubController) Read(context.Context) (power.State, error) { return s.State, nil }

func TestCheckPowerCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const own, other = "4c4c4544-0042-3510-8053-b7c04f4e4731", "4c4c4544-0042-3510-8053-b7c04f4e4732"
		h := newHarness(t)
		h.F.Flags.Timeout = 5 * time.Second
		for i, node := range h.SetUpCluster()[:2] {
			system := hardware.NewSystemInformation(hardware.SystemInformationID)
			system.TypedSpec().UUID = []string{own, other}[i]
			node.PutResources(system)
		}
		for _, tt := range []struct {
			name, node    string
			state         power.State
			restoresPower bool
			wantRefusal   string
			wantWarning   string
		}{
			{
				name:          "the controller belongs to the node",
				node:          "cp-1",
				state:         power.State{On: true, CanOn: true, CanOff: true, Machine: cluster.Machine{UUID: own}},
				restoresPower: true,
			},
			{
				name:          "the controller belongs to another node",
				node:          "cp-1",
				state:         power.State{On: true, CanOn: true, CanOff: true, Machine: cluster.Machine{UUID: other}},
				restoresPower: true,
				wantRefusal:   "cp-2",
			},
			{
				name: "the controller belongs to a machine outside the cluster",
				node: "cp-1",
				state: power.State{
					On:      true,
					CanOn:   true,
					CanOff:  true,
					Machine: cluster.Machine{UUID: own[:35] + "9"},
				},
				wantRefusal: "different machine",
			},
			{
				name:          "the controller reports no machine identity",
				node:          "cp-1",
				state:         power.State{On: true, CanOn: true, CanOff: true},
				restoresPower: true,
				wantWarning:   "warning: ",
			},
			{
				name:        "the controller belongs to another node, and the target is not found",
				node:        "cp-9",
				state:       power.State{On: true, CanOn: true, CanOff: true, Machine: cluster.Machine{UUID: other}},
				wantRefusal: "cp-2",
			},
			{
				name:        "the target is not found, so nothing was checked",
				node:        "cp-9",
				state:       power.State{On: true, CanOff: true},
				wantWarning: "warning: quorum: ",
			},
			{
				name:          "the controller cannot power on",
				node:          "cp-1",
				state:         power.State{On: true, CanOff: true, Machine: cluster.Machine{UUID: own}},
				restoresPower: true,
				wantRefusal:   "power-on",
			},
			{
				name:  "the controller cannot power on, and the node is to stay off",
				node:  "cp-1",
				state: power.State{On: true, CanOff: true, Machine: cluster.Machine{UUID: own}},
			},
		} {
			before := len(h.Err.String())
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			controller := &powerController{stubController{State: tt.state}, tt.node, &config.Power{}, &config.Config{}}
			cut := &powerCut{Factory: h.F, controller: controller, restores: tt.restoresPower}
			err := cut.checkAndConfirm(ctx, "", true)
			cancel()
			if got := errorText(err); !strings.Contains(got, tt.wantRefusal) || (tt.wantRefusal == "" && got != "") {
				t.Errorf("%s: error = %q; want %q", tt.name, got, tt.wantRefusal)
			}
			if stderr := h.Err.String()[before:]; !strings.Contains(stderr, tt.wantWarning) {
				t.Errorf("%s: stderr = %q; want %q", tt.name, stderr, tt.wantWarning)
			}
		}
	})
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// A node that has booted does not respond either, if its network cable is unplugged.
func TestAdviceForAnUnresponsiveNodeFitsTheDriver(t *testing.T) {
	for driver, want := range map[string]string{"redfish": "BMC", "ipmi": "BMC", "proxmox": "hypervisor", "libvirt": "hypervisor", "exec": "smart plug"} {
		err := unresponsiveError(&powerController{node: "cp-1", config: &config.Power{Driver: driver}})
		hint := usererr.HintOf(err)
		if !strings.Contains(err.Error(), "did not respond") || !strings.Contains(hint, want) || !strings.Contains(hint, "network") {
			t.Errorf("%s: error %q, hint %q; want advice on the network and the %s", driver, err, hint, want)
		}
		if driver != "exec" && strings.Contains(hint, "smart plug") {
			t.Errorf("%s: the hint mentions a smart plug: %s", driver, hint)
		}
	}
}
