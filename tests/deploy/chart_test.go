//go:build linux

package deploy

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/template"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"sigs.k8s.io/yaml"
)

// TestChartValues checks that the schema accepts the chart's values and rejects invalid ones.
func TestChartValues(t *testing.T) {
	schema, err := jsonschema.NewCompiler().Compile("../../deploy/vipctl/values.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	values := readRepoFile(t, "deploy/vipctl/values.yaml")
	for change, ok := range map[[2]string]bool{
		{"", ""}:                                                  true,
		{"mode: graceful", "mode: soft,force"}:                    true,
		{"mode: graceful", "mode: hard"}:                          false, // requires a power controller
		{"enabled: false", "enabled: maybe"}:                      false,
		{"resetConnections: false", "resetConnections: true"}:     true,
		{"resetConnections: false", "resetConnections: 1"}:        false,
		{"heartbeat:", "hartbeat:"}:                               false,
		{"fastFailover:\n  enabled: false", "fastFailover: true"}: false,
		{"after: 5s", "after: 5"}:                                 false,
		{"agent:\n  enabled: false", "agent:\n  enable: true"}:    false,
		{"[50000, 6443, 443]", "[50000, https]"}:                  false,
	} {
		if !strings.Contains(values, change[0]) {
			t.Fatalf("values.yaml has no %q", change[0])
		}
		var doc any
		if err := yaml.Unmarshal([]byte(strings.Replace(values, change[0], change[1], 1)), &doc); err != nil {
			t.Fatal(err)
		}
		if err := schema.Validate(doc); (err == nil) != ok {
			t.Errorf("%q instead of %q: %v; want it valid: %v", change[1], change[0], err, ok)
		}
	}
}

// TestChartAgentMatchesManifest compares the agent in the chart with deploy/agent.yaml, which is installed
// without Helm.
func TestChartAgentMatchesManifest(t *testing.T) {
	got := chartObject(t, "agent.yaml", "agent:\n  enabled: false", "agent:\n  enabled: true")
	delete(got["metadata"].(map[string]any), "labels")
	var want map[string]any
	if err := yaml.UnmarshalStrict([]byte(readRepoFile(t, "deploy/agent.yaml")), &want); err != nil {
		t.Fatal(err)
	}
	agentContainer(t, want)["imagePullPolicy"] = "IfNotPresent" // the Kubernetes default
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the chart installs an agent that differs from deploy/agent.yaml\nchart: %v\nfile:  %v", got, want)
	}
}

func TestChartAppliesImageValuesToAgent(t *testing.T) {
	const (
		defaultRepository = "repository: ghcr.io/vipctl/vipctl"
		mirror            = "repository: mirror.example/vipctl"
		pinnedTag         = `tag: "v1.2.3@sha256:0123"`
	)
	type container struct {
		Image          string
		Args           []string
		ReadinessProbe struct{ Exec struct{ Command []string } }
	}
	for _, tt := range []struct {
		name    string
		changes []string
		image   string
		args    []string
		probe   []string
	}{
		{
			name:    "mirror",
			changes: []string{defaultRepository, mirror},
			image:   "mirror.example/vipctl:v0.1.0",
			args:    []string{"agent", "--no-color"},
			probe:   []string{"/vipctl", "agent", "--ready"},
		},
		{
			name:    "pinned digest",
			changes: []string{`tag: ""`, pinnedTag},
			image:   "ghcr.io/vipctl/vipctl:v1.2.3@sha256:0123",
			args:    []string{"agent", "--no-color"},
		},
		{
			name:    "connection resets",
			changes: []string{"resetConnections: false", "resetConnections: true"},
			image:   "ghcr.io/vipctl/vipctl-agent:v0.1.0",
			args:    []string{"--reset-connections", "--no-color"},
			probe:   []string{"/vipctl-agent", "--ready"},
		},
		{
			name:    "connection resets with a pinned digest",
			changes: []string{`tag: ""`, pinnedTag, "resetConnections: false", "resetConnections: true"},
			image:   "ghcr.io/vipctl/vipctl:v1.2.3@sha256:0123",
			args:    []string{"agent", "--reset-connections", "--no-color"},
			probe:   []string{"/vipctl", "agent", "--ready"},
		},
		{
			name:    "agent.image takes precedence",
			changes: []string{defaultRepository, mirror, `tag: ""`, pinnedTag, `image: ""`, "image: mirror.example/agent:v2"},
			image:   "mirror.example/agent:v2",
			args:    []string{"--no-color"},
			probe:   []string{"/vipctl-agent", "--ready"},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			changes := slices.Concat(tt.changes, []string{"agent:\n  enabled: false", "agent:\n  enabled: true", "  args: []", "  args: [--no-color]"})
			rendered, err := yaml.Marshal(agentContainer(t, chartObject(t, "agent.yaml", changes...)))
			if err != nil {
				t.Fatal(err)
			}
			var got container
			if err := yaml.Unmarshal(rendered, &got); err != nil {
				t.Fatal(err)
			}
			want := container{Image: tt.image, Args: tt.args}
			want.ReadinessProbe.Exec.Command = tt.probe
			if !reflect.DeepEqual(got, want) {
				t.Errorf("container = %+v; want %+v", got, want)
			}
		})
	}
}

func TestChartGrantsAgentOnlyRequiredCapabilities(t *testing.T) {
	for _, tt := range []struct {
		networkCapabilities, resetConnections bool
		want                                  string
	}{
		{false, false, "map[drop:[ALL]]"},
		{true, false, "map[add:[NET_ADMIN DAC_OVERRIDE] drop:[ALL]]"},
		{false, true, "map[add:[NET_RAW DAC_OVERRIDE] drop:[ALL]]"},
		{true, true, "map[add:[NET_ADMIN NET_RAW DAC_OVERRIDE] drop:[ALL]]"},
	} {
		daemonSet := chartObject(t, "agent.yaml", "agent:\n  enabled: false", "agent:\n  enabled: true",
			"networkCapabilities: false", fmt.Sprint("networkCapabilities: ", tt.networkCapabilities),
			"resetConnections: false", fmt.Sprint("resetConnections: ", tt.resetConnections))
		got := fmt.Sprint(agentContainer(t, daemonSet)["securityContext"].(map[string]any)["capabilities"])
		isRoot := strings.Contains(fmt.Sprint(daemonSet), "runAsUser:0 ")
		if got != tt.want || isRoot != (tt.networkCapabilities || tt.resetConnections) {
			t.Errorf("%+v: capabilities %s, root: %v", tt, got, isRoot)
		}
	}
}

// A pod that tolerates every taint is recreated and rejected if it exits before the kubelet does.
func TestAgentOutlastsNodeShutdown(t *testing.T) {
	daemonSet := chartObject(t, "agent.yaml", "agent:\n  enabled: false", "agent:\n  enabled: true")
	want := fmt.Sprintf("[map[name:VIPCTL_AGENT_STOP_DELAY value:%s]]", constants.KubeletShutdownGracePeriodCriticalPods)
	if got := fmt.Sprint(agentContainer(t, daemonSet)["env"]); got != want {
		t.Errorf("env = %s; want %s", got, want)
	}
}

// Users reapply these patches after an upgrade, so a patch must never gain a capability.
func TestConnectionPatchesMatchChart(t *testing.T) {
	summarize := func(daemonSet map[string]any) string {
		container := agentContainer(t, daemonSet)
		capabilities := container["securityContext"].(map[string]any)["capabilities"].(map[string]any)
		return fmt.Sprint(container["name"], container["args"], capabilities["add"], strings.Contains(fmt.Sprint(daemonSet), "runAsUser:0"))
	}
	for file, hasNetAdmin := range map[string]bool{"deploy/reset-connections.yaml": false, "deploy/close-connections.yaml": true} {
		var patch map[string]any
		if err := yaml.UnmarshalStrict([]byte(readRepoFile(t, file)), &patch); err != nil {
			t.Fatal(err)
		}
		chart := chartObject(t, "agent.yaml", "agent:\n  enabled: false", "agent:\n  enabled: true",
			"resetConnections: false", "resetConnections: true",
			"networkCapabilities: false", fmt.Sprint("networkCapabilities: ", hasNetAdmin))
		if got, want := summarize(patch), summarize(chart); got != want {
			t.Errorf("%s sets %s; the chart sets %s", file, got, want)
		}
	}
}

// TestAgentCanReadCertificates reads a file with the permissions of an etcd certificate, using only the user
// and capabilities of the agent container.
func TestAgentCanReadCertificates(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can start a process as another user")
	}
	const both = 0x1002 // capabilities 1 and 12
	none, some := "a key\nCapEff:\t0000000000000000\n", fmt.Sprintf("a key\nCapEff:\t%016x\n", both)
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	_, bound, _ := strings.Cut(string(status), "CapBnd:\t")
	bound, _, _ = strings.Cut(bound, "\n")
	canGrant, err := strconv.ParseUint(bound, 16, 64)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		folder       string
		owner        int // the UID that owns the files on Talos
		capabilities bool
		want         string
	}{
		{"/system/secrets/etcd", 60, false, none},
		{"/system/secrets/etcd", 60, true, some},
		{"/system/secrets/kubernetes/kube-apiserver", 65534, false, none},
		{"/system/secrets/kubernetes/kube-apiserver", 65534, true, some},
	} {
		if tt.capabilities && canGrant&both != both { // this container lacks the capabilities
			continue
		}
		dir := t.TempDir()
		key := filepath.Join(dir, "admin.key")
		if err := errors.Join(os.WriteFile(key, []byte("a key\n"), 0o400), os.Chown(key, tt.owner, tt.owner)); err != nil {
			t.Fatal(err)
		}
		daemonSet := chartObject(t, "agent.yaml", "agent:\n  enabled: false", "agent:\n  enabled: true",
			"networkCapabilities: false", fmt.Sprintf("networkCapabilities: %v", tt.capabilities),
			"certificates: /system/secrets/etcd", "certificates: "+tt.folder)
		container := agentContainer(t, daemonSet)["securityContext"].(map[string]any)
		pod := daemonSet["spec"].(map[string]any)["template"].(map[string]any)["spec"].(map[string]any)["securityContext"].(map[string]any)
		bounds := "-all"
		added, _ := container["capabilities"].(map[string]any)["add"].([]any)
		for _, c := range added {
			bounds += ",+" + strings.ToLower(c.(string))
		}
		cmd := exec.CommandContext(t.Context(), "setpriv", fmt.Sprintf("--reuid=%v", pod["runAsUser"]), fmt.Sprintf("--regid=%v", pod["runAsGroup"]),
			"--clear-groups", "--no-new-privs", "--inh-caps=-all", "--bounding-set="+bounds, "sh", "-c", "cat admin.key; grep CapEff /proc/self/status")
		cmd.Dir = dir
		var stderr strings.Builder
		cmd.Stderr = &stderr
		if got, err := cmd.Output(); string(got) != tt.want {
			t.Errorf("%s: output = %q, %v; want %q\n%s", tt.folder, got, err, tt.want, &stderr)
		}
	}
}

func agentContainer(t *testing.T, daemonSet map[string]any) map[string]any {
	t.Helper()
	pod := daemonSet["spec"].(map[string]any)["template"].(map[string]any)["spec"].(map[string]any)
	container := pod["containers"].([]any)[0].(map[string]any)
	if container["name"] != "vipctl-agent" {
		t.Errorf("the container is %v; want vipctl-agent, the name by which vipctl detects the agent", container["name"])
	}
	return container
}

// chartObject renders a chart template that produces one object. changes holds pairs of old and new text to
// replace in the values. The Helm functions that the template uses are reimplemented, so the test does not
// require Helm.
func chartObject(t *testing.T, name string, changes ...string) (object map[string]any) {
	t.Helper()
	var chart, values any
	text := readRepoFile(t, "deploy/vipctl/values.yaml")
	for pair := range slices.Chunk(changes, 2) {
		if !strings.Contains(text, pair[0]) {
			t.Fatalf("values.yaml has no %q", pair[0])
		}
		text = strings.Replace(text, pair[0], pair[1], 1)
	}
	if err := yaml.Unmarshal([]byte(text), &values); err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal([]byte(readRepoFile(t, "deploy/vipctl/Chart.yaml")), &chart); err != nil {
		t.Fatal(err)
	}
	all := template.New("chart")
	all.Funcs(template.FuncMap{
		"include": func(name string, data any) (string, error) {
			var out strings.Builder
			err := all.ExecuteTemplate(&out, name, data)
			return out.String(), err
		},
		"toYaml": func(v any) (string, error) {
			data, err := yaml.Marshal(v)
			return strings.TrimSpace(string(data)), err
		},
		"nindent": func(n int, s string) string {
			line := "\n" + strings.Repeat(" ", n)
			return line + strings.ReplaceAll(s, "\n", line)
		},
		"default": func(otherwise, v any) any {
			if v == nil || v == "" {
				return otherwise
			}
			return v
		},
		"ternary":  func(yes, no any, ok bool) any { return map[bool]any{true: yes, false: no}[ok] },
		"contains": func(part, s string) bool { return strings.Contains(s, part) },
		"quote":    func(s string) string { return fmt.Sprintf("%q", s) },
	})
	for _, file := range []string{"_names.tpl", name} {
		if _, err := all.New(file).Parse(readRepoFile(t, "deploy/vipctl/templates/"+file)); err != nil {
			t.Fatal(err)
		}
	}
	var out strings.Builder
	if err := all.ExecuteTemplate(&out, name, map[string]any{
		"Values": values, "Chart": map[string]any{"AppVersion": chart.(map[string]any)["appVersion"]},
		"Release": map[string]any{"Name": "vipctl", "Namespace": "default", "Service": "Helm"},
	}); err != nil {
		t.Fatal(err)
	}
	if err := yaml.UnmarshalStrict([]byte(out.String()), &object); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	return object
}

// readRepoFile reads a file of the repository.
func readRepoFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
