//go:build slow

package lab

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestTalosctl runs common talosctl commands on the lab's workstation, and checks their output.
func TestTalosctl(t *testing.T) {
	if _, err := exec.LookPath("talosctl"); err != nil {
		t.Skip("there is no talosctl on PATH")
	}
	l := start(t)
	dir := t.TempDir()
	eventually(t, "every node lists all members", func() bool {
		out, code, err := runOnWorkstation(t.Context(), t, l, nil, "talosctl", "get", "members")
		return err == nil && code == 0 && strings.Count(out, "Member") == 9
	})
	for _, c := range talosctlCalls(dir) {
		t.Run(cmp.Or(c.name, strings.Join(c.args, " ")), func(t *testing.T) {
			limit := "60"
			if c.endless {
				limit, c.code = "1", timeoutExitCode
			}
			args := append([]string{"timeout", limit, "talosctl"}, c.args...)
			if c.node != "" {
				args = append(args, "-n", c.node, "-e", c.node)
			}
			out, code, err := runOnWorkstation(t.Context(), t, l, nil, args...)
			if err != nil || code != c.code {
				t.Fatalf("talosctl %v exited with %d, %v; want %d. It printed:\n%s", c.args, code, err, c.code, out)
			}
			for _, want := range c.prints {
				if !regexp.MustCompile("(?m)" + want).MatchString(out) {
					t.Errorf("talosctl %v printed\n%s\nwant %q in it", c.args, out, want)
				}
			}
			if c.check != nil {
				if err := c.check(out); err != nil {
					t.Errorf("talosctl %v: %v. It printed:\n%s", c.args, err, out)
				}
			}
		})
	}
}

// talosctlCall is a talosctl command line and its expected output.
type talosctlCall struct {
	name   string // subtest name; defaults to the arguments
	args   []string
	node   string // target node; "" means all nodes
	code   int
	prints []string // regular expressions
	check  func(out string) error
	// endless means that the command runs until it is stopped.
	endless bool
}

// timeoutExitCode is the exit code of timeout(1) when the command times out.
const timeoutExitCode = 124

func splitArgs(line string) []string { return strings.Fields(line) }

func talosctlCalls(dir string) []talosctlCall {
	const cp1 = "10.5.0.2"
	const arpFilter = "{ 0x28, 0, 0, 0x0000000c },\n{ 0x15, 0, 1, 0x00000806 },\n" +
		"{ 0x6, 0, 0, 0x00040000 },\n{ 0x6, 0, 0, 0x00000000 },"
	snapshot, pcap := filepath.Join(dir, "snapshot.db"), filepath.Join(dir, "eth0.pcap")
	return []talosctlCall{
		{
			args: splitArgs("version"),
			prints: []string{
				`NODE: +10\.5\.0\.2$`,
				`NODE: +10\.5\.0\.4$`,
				`Tag: +` + regexp.QuoteMeta(DefaultTalosVersion) + `$`,
				`RBAC`,
			},
		},
		{args: splitArgs("get addresses"), node: cp1, prints: []string{`AddressStatus +eth0/10\.5\.0\.2/24 `}},
		{args: splitArgs("get members -o json"), node: cp1, check: checkMembersJSON},
		{args: splitArgs("get services"), node: cp1, prints: []string{`Service +etcd +\d+ +true +true +false`}},
		{args: splitArgs("get machinestatus"), prints: []string{`^10\.5\.0\.4 .* running +true`}},
		{args: splitArgs("services"), prints: []string{`^10\.5\.0\.3 +kubelet +Running +OK `}},
		{args: splitArgs("service kubelet restart"), node: cp1, prints: []string{`Service "kubelet" restarted`}},
		{
			args:   splitArgs("service etcd stop"),
			node:   cp1,
			code:   1,
			prints: []string{`service "etcd" doesn't support stop operation via API`},
		},
		{args: splitArgs("service nope restart"), node: cp1, code: 1, prints: []string{`service "nope" not defined`}},
		{
			args:   splitArgs("etcd members"),
			node:   cp1,
			prints: []string{`cp-3 +https://10\.5\.0\.4:2380 +https://10\.5\.0\.4:2379 +false`},
		},
		{
			args:   splitArgs("etcd status"),
			prints: []string{`^10\.5\.0\.2 +[0-9a-f]{16} .* false +3\.\d+\.\d+ `},
			check:  checkSingleLeader,
		},
		{args: splitArgs("etcd alarm list"), check: checkNoOutput},
		{args: splitArgs("etcd forfeit-leadership"), node: cp1, check: checkNoOutput},
		{
			name:   "etcd snapshot",
			args:   splitArgs("etcd snapshot " + snapshot),
			node:   cp1,
			prints: []string{`snapshot info: hash [0-9a-f]{8}, revision \d+`},
		},
		{
			args: splitArgs("dmesg"),
			node: cp1,
			prints: []string{
				`^10\.5\.0\.2: user: warning: \[20\d\d-.*Z\]: \[talos\] service\[etcd\]\(Running\): Health check successful$`,
			},
		},
		{args: splitArgs("logs machined --tail 5"), node: cp1, prints: []string{`\[talos\] `}},
		{args: splitArgs("logs nope"), node: cp1, code: 1, prints: []string{`log "nope" was not registered`}},
		{args: splitArgs("netstat"), node: cp1, prints: []string{`10\.5\.0\.3:2380 `}},
		{args: splitArgs("events --tail 4"), node: cp1, endless: true, prints: []string{`machine\.ServiceStateEvent`}},
		{
			name:  "pcap of ARP",
			node:  cp1,
			args:  append(splitArgs("pcap -i eth0 --duration 500ms -o "+pcap+" --bpf-filter"), arpFilter),
			check: func(string) error { return checkPcapFile(pcap) },
		},
		{args: splitArgs("time"), node: cp1, prints: []string{`^10\.5\.0\.2 +.* UTC`}},
		{
			args:   splitArgs("health --wait-timeout 50s"),
			node:   cp1,
			prints: []string{`waiting for all control plane static pods to be running: OK`},
		},
		{
			args:   splitArgs("reboot --wait --timeout 20s --debug"),
			node:   "10.5.0.3",
			prints: []string{`actor ID: [0-9a-f-]{36}`, `post check passed`},
		},
		{
			args:   splitArgs("shutdown --force --timeout 20s"),
			node:   "10.5.0.4",
			prints: []string{`actor ID: [0-9a-f-]{36}`},
		},
	}
}

func checkNoOutput(out string) error {
	if strings.TrimSpace(out) != "" {
		return fmt.Errorf("it printed something; want nothing")
	}
	return nil
}

// checkMembersJSON checks that the output is a stream of JSON values, one for each node.
func checkMembersJSON(out string) error {
	n := 0
	for d := json.NewDecoder(strings.NewReader(out)); d.More(); n++ {
		var r struct {
			Spec struct{ Hostname string }
		}
		if err := d.Decode(&r); err != nil {
			return err
		}
		if !strings.HasPrefix(r.Spec.Hostname, "cp-") {
			return fmt.Errorf("member %d is %q; want a node of the lab", n, r.Spec.Hostname)
		}
	}
	if n != 3 {
		return fmt.Errorf("%d members; want 3", n)
	}
	return nil
}

// checkSingleLeader checks the MEMBER and LEADER columns. All members must report the same leader, and the leader
// must be a member.
func checkSingleLeader(out string) error {
	leaders, members := map[string]bool{}, map[string]bool{}
	for _, words := range regexp.MustCompile(`(?m)^10\S+ +([0-9a-f]{16}) .*?([0-9a-f]{16}) `).FindAllStringSubmatch(out, -1) {
		members[words[1]], leaders[words[2]] = true, true
	}
	for id := range leaders {
		if len(leaders) != 1 || len(members) != 3 || !members[id] {
			return fmt.Errorf("members %v follow %v; want three members that follow one of them", members, leaders)
		}
		return nil
	}
	return fmt.Errorf("no leader")
}

func checkPcapFile(path string) error {
	data, err := os.ReadFile(path)
	if err != nil || len(data) < 24 || string(data[:4]) != "\xd4\xc3\xb2\xa1" {
		return fmt.Errorf("%s holds %d bytes, %w; want a pcap file", path, len(data), err)
	}
	return nil
}
