package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/power"
)

const fullConfig = `# a comment
apiVersion: vipctl.dev/v1alpha1
vips: [10.0.0.100, "fd00::100"]
leaseTTL: 5s
nodes:
  cp-1:
    power:
      driver: redfish
      url: https://bmc-1.example:8443
      username: drill
      passwordEnv: CP1_PASSWORD
      caFile: ca.pem
      systemID: "1"
      verified: true
  cp-2:
    power: {driver: redfish, url: http://192.0.2.2, username: drill, passwordFile: /etc/secret, insecureSkipVerify: true}
  cp-3:
    power:
      driver: exec
      onCommand: [./pdu, "on"]
      offCommand: [./pdu, "off"]
      statusCommand: [ssh, pdu, ~/status, ./x]
      passwordFile: secret
  cp-4: {}
objectives:
  graceful: 1s
  hard: 1m5s
suppress:
  - {check: etcd-quorum, reason: "two nodes, until the third comes", until: 2027-01-31}
`

// writeTempFile writes text to a new file and returns its path.
func writeTempFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// validNames lists the modes and checks that a config file may refer to.
var validNames = Names{
	Modes:  func() []string { return []string{"graceful", "hard"} },
	Checks: func() []string { return []string{"etcd-quorum", "etcd-voters-odd"} },
}

func TestLoad(t *testing.T) {
	path := writeTempFile(t, fullConfig)
	got, err := Load(path, validNames)
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Dir(path)
	want := &Config{
		APIVersion: APIVersion,
		VIPs:       []netip.Addr{netip.MustParseAddr("10.0.0.100"), netip.MustParseAddr("fd00::100")},
		LeaseTTL:   Duration(5 * time.Second),
		Nodes: map[string]Node{
			"cp-1": {Power: &Power{
				Driver:      "redfish",
				URL:         "https://bmc-1.example:8443",
				Username:    "drill",
				CAFile:      filepath.Join(dir, "ca.pem"),
				SystemID:    "1",
				PasswordEnv: "CP1_PASSWORD",
				Verified:    true,
			}},
			"cp-2": {Power: &Power{
				Driver: "redfish", URL: "http://192.0.2.2", Username: "drill", InsecureSkipVerify: true,
				PasswordFile: "/etc/secret",
			}},
			"cp-3": {Power: &Power{
				Driver:        "exec",
				OnCommand:     []string{filepath.Join(dir, "pdu"), "on"},
				OffCommand:    []string{filepath.Join(dir, "pdu"), "off"},
				StatusCommand: []string{"ssh", "pdu", "~/status", "./x"},
				PasswordFile:  filepath.Join(dir, "secret"),
			}},
			"cp-4": {},
		},
		Objectives: map[string]Duration{"graceful": Duration(time.Second), "hard": Duration(65 * time.Second)},
		Suppress:   []Suppression{{"etcd-quorum", "two nodes, until the third comes", "2027-01-31"}},
		Path:       path,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("Load = %+v; want %+v", got, want)
	}
}

// TestDocumentedExamplesLoad checks that the examples are valid files.
func TestDocumentedExamplesLoad(t *testing.T) {
	drivers := power.Drivers()
	for _, page := range []string{"../../README.md", "../../docs/reference.md", "../../docs/power.md"} {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, block := range strings.Split(string(text), "```yaml\n")[1:] {
			example, _, _ := strings.Cut(block, "```")
			c, err := Load(writeTempFile(t, example), validNames)
			if err != nil {
				t.Errorf("%s: %v in\n%s", page, err, example)
				continue
			}
			for _, n := range c.Nodes {
				drivers = slices.DeleteFunc(drivers, func(name string) bool { return name == n.Power.Driver })
			}
		}
	}
	if len(drivers) > 0 {
		t.Errorf("no documented example for the drivers %v", drivers)
	}
}

// TestConfigRoundTrip checks that a marshaled Config can be read again.
func TestConfigRoundTrip(t *testing.T) {
	want, err := parse("f", []byte(fullConfig), validNames)
	if err != nil {
		t.Fatal(err)
	}
	asJSON, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	asYAML, err := yaml.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range [][]byte{asJSON, asYAML} {
		if got, err := parse("f", text, validNames); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("parse(%s) = %+v, %v; want %+v", text, got, err, want)
		}
	}
}

func TestLoadReportsMissingFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "none.yaml")
	if _, err := Load(path, validNames); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), path) {
		t.Errorf("Load(none) = %v; want fs.ErrNotExist that names the path", err)
	}
}

func TestLoadRejectsInvalidContent(t *testing.T) {
	const head = "apiVersion: vipctl.dev/v1alpha1\n"
	power := func(keys string) string { return head + "nodes:\n  cp-1:\n    power: {" + keys + "}\n" }
	tests := []struct {
		name, text string
		line       int
	}{
		{name: "an empty file", line: 1},
		{name: "no apiVersion", text: "vips: []\n", line: 1},
		{name: "an unsupported apiVersion", text: "apiVersion: v2\n", line: 1},
		{name: "an unknown key", text: head + "vip: 10.0.0.1\n", line: 2},
		{name: "a misspelled key", text: head + "vip: 10.0.0.1\n", line: 2},
		{name: "a misspelled power key", text: power("drivr: redfish"), line: 4},
		{name: "a power key at the top level", text: head + "url: https://b\n", line: 2},
		{name: "an unimplemented key", text: head + "hooks: {}\n", line: 2},
		{name: "a duplicate key", text: head + "leaseTTL: 5s\nleaseTTL: 6s\n", line: 3},
		{name: "a duplicate key in an unrelated file", text: "hunter2: a\nhunter2: b\n", line: 2},
		{name: "two documents", text: head + "---\nvips: []\n", line: 1},
		{name: "invalid YAML", text: head + "vips: [\n", line: 2},
		{name: "a list", text: "- hunter2\n", line: 1},
		{name: "an invalid VIP", text: head + "vips:\n- 10.0.0.1\n- hunter2\n", line: 4},
		{name: "the same VIP twice", text: head + "vips: [10.0.0.1, '::ffff:10.0.0.1']\n", line: 2},
		{name: "a VIP that is not a unicast address", text: head + "vips: [0.0.0.0]\n", line: 2},
		{name: "a password", text: "hunter2\n", line: 1},
		{name: "another program's file", text: "kind: Secret\ndata: {password: hunter2}\n", line: 1},
		{name: "an alias", text: head + "leaseTTL: *hunter2\n", line: 2},
		{
			name: "a value that does not match its tag",
			text: head + "nodes:\n  cp-1:\n    power: {vmID: !!int hunter2}\n",
			line: 1,
		},
		{name: "a password instead of a number", text: power("driver: proxmox, vmID: hunter2"), line: 4},
		{name: "a password instead of a list", text: power("driver: exec, onCommand: hunter2"), line: 4},
		{name: "another driver's key", text: power("driver: redfish, url: https://b, domain: hunter2"), line: 4},
		{name: "a number instead of a duration", text: head + "leaseTTL: 60\n", line: 2},
		{name: "a negative duration", text: head + "objectives:\n  hard: -1s\n", line: 3},
		{name: "an unknown mode", text: head + "objectives:\n  hrad: 1s\n", line: 3},
		{name: "an unknown check", text: head + "suppress:\n- {check: x, reason: y, until: 2027-01-31}\n", line: 2},
		{
			name: "a check suppressed without a reason",
			text: head + "suppress:\n- {check: etcd-quorum, until: 2027-01-31}\n",
			line: 2,
		},
		{
			name: "a check suppressed without an end date",
			text: head + "suppress:\n- {check: etcd-quorum, reason: y}\n",
			line: 2,
		},
		{name: "an unknown node key", text: head + "nodes:\n  cp-1:\n    powers: {}\n", line: 4},
		{name: "an unknown driver", text: power("driver: hunter2, url: https://b"), line: 4},
		{name: "no driver", text: power("url: https://b"), line: 4},
		{name: "no url", text: power("driver: redfish"), line: 4},
		{name: "a url without a host", text: power("driver: redfish, url: 'https://'"), line: 4},
		{name: "a password in the url", text: power("driver: redfish, url: 'https://u:hunter2@b'"), line: 4},
		{
			name: "two passwords",
			text: power("driver: redfish, url: https://b, username: u, passwordEnv: A, passwordFile: b"),
			line: 4,
		},
		{
			name: "passwordEnv with a leading $",
			text: power("driver: redfish, url: https://b, username: u, passwordEnv: $hunter2"),
			line: 4,
		},
		{
			name: "passwordFile with a leading ~",
			text: power("driver: redfish, url: https://b, username: u, passwordFile: ~/hunter2"),
			line: 4,
		},
		{
			name: "a command with a leading ~",
			text: power("driver: exec, onCommand: [~/pdu, on], offCommand: [~/pdu, off], statusCommand: [~/pdu]"),
			line: 4,
		},
		{name: "a username without a password", text: power("driver: redfish, url: https://b, username: u"), line: 4},
		{
			name: "a password without a username",
			text: power("driver: redfish, url: https://b, passwordEnv: A"),
			line: 4,
		},
		{
			name: "a string instead of a boolean",
			text: power("driver: redfish, url: https://b, insecureSkipVerify: hunter2"),
			line: 4,
		},
		{
			name: "caFile with insecureSkipVerify",
			text: power("driver: redfish, url: https://b, caFile: c, insecureSkipVerify: true"),
			line: 4,
		},
	}
	var messages strings.Builder
	for _, tt := range tests {
		path := writeTempFile(t, tt.text)
		_, err := Load(path, validNames)
		var e *Error
		if !errors.As(err, &e) {
			t.Fatalf("Load(%q) = %v; want an *Error", tt.text, err)
		}
		if want := fmt.Sprintf("%s:%d: ", path, tt.line); !strings.HasPrefix(e.Error(), want) {
			t.Errorf("%s: Load() = %q; want the prefix %q", tt.name, e, want)
		}
		fmt.Fprintf(&messages, "%s\n  error: %s\n", tt.name, e.Reason)
		if e.Hint() != "" {
			fmt.Fprintf(&messages, "  hint: %s\n", e.Hint())
		}
		if strings.Contains(e.Error()+e.Hint(), "hunter2") {
			t.Errorf("the error leaks a password: %q", e)
		}
	}
	golden.Compare(t, "testdata/errors.txt", messages.String())
}

func TestPassword(t *testing.T) {
	t.Setenv("BMC_SECRET", "from the environment")
	t.Setenv("BMC_EMPTY", "")
	tests := []struct {
		name  string
		power Power
		want  string
		err   string
	}{
		{name: "none", power: Power{}, want: ""},
		{name: "a variable", power: Power{PasswordEnv: "BMC_SECRET"}, want: "from the environment"},
		{name: "an empty variable", power: Power{PasswordEnv: "BMC_EMPTY"}, want: "", err: "passwordEnv"},
		{
			name:  "a password instead of a variable name",
			power: Power{PasswordEnv: "hunter2"},
			want:  "",
			err:   "passwordEnv",
		},
		{name: "a password instead of a path", power: Power{PasswordFile: "/hunter2"}, want: "", err: "no such file"},
		{name: "a directory", power: Power{PasswordFile: "/"}, want: "", err: "directory"},
		{
			name:  "a file with a trailing newline",
			power: Power{PasswordFile: writeTempFile(t, " of the file \n")},
			want:  " of the file ",
		},
		{
			name:  "a file with a BOM and CRLF",
			power: Power{PasswordFile: writeTempFile(t, "\ufeffhunter\r\n")},
			want:  "hunter",
		},
		{name: "an empty file", power: Power{PasswordFile: writeTempFile(t, "\n")}, want: "", err: "is empty"},
	}
	for _, tt := range tests {
		got, err := tt.power.Password()
		if got != tt.want || (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%s: Password() = %q, %v; want %q, %q", tt.name, got, err, tt.want, tt.err)
		}
		if err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: the error leaks the password: %v", tt.name, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(fullConfig))
	f.Add([]byte("apiVersion: vipctl.dev/v1alpha1\nnodes: &a\n  x: *a\n"))
	f.Add([]byte("? [a]\n: b\n"))
	f.Add([]byte("<<: {vips: []}\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := parse("f", data, validNames)
		if err != nil {
			var e *Error
			if c != nil || !errors.As(err, &e) || e.File != "f" || e.Reason == "" {
				t.Fatalf("parse(%q) = %v, %#v", data, c, err)
			}
			return
		}
		again, err := json.Marshal(c)
		if err != nil {
			t.Fatalf("the result of parse(%q) cannot be marshaled: %v", data, err)
		}
		if back, err := parse("f", again, validNames); err != nil || back.APIVersion != APIVersion {
			t.Fatalf("parse(%s) = %v, %v; the original input was %q", again, back, err, data)
		}
	})
}

// A suppression applies until the end of its last day.
func TestSuppressionHolds(t *testing.T) {
	s := Suppression{Until: "2027-01-31"}
	last := time.Date(2027, 1, 31, 23, 59, 59, 0, time.UTC)
	if !s.Holds(last) || s.Holds(last.Add(time.Second)) {
		t.Errorf("Holds on its last day = %t, and on the next = %t; want true, then false", s.Holds(last), s.Holds(last.Add(time.Second)))
	}
}
