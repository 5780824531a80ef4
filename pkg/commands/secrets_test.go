//go:build integration || slow

package commands

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// secretCase is text that a node serves, with a made-up secret.
type secretCase struct {
	name string
	// source is a key of textSources, a control plane container such as kube-apiserver, or a service such as kubelet.
	source string
	text   string
	secret string
	kept   string // a part of text that the snapshot must contain, which proves that vipctl has read the text
}

// textSources lists the ways to serve text other than the log of an additional service or container.
var textSources = map[string]func(n *talostest.Node, text string){
	"kernel": func(n *talostest.Node, text string) { n.SetLog("kernel", text) },
	"talos": func(n *talostest.Node, text string) { // a message of Talos in the kernel log
		var log strings.Builder
		for line := range strings.Lines("[talos] " + text) {
			fmt.Fprintf(&log, "user: warning: [%s]: %s", time.Now().UTC().Format(time.RFC3339), line)
		}
		n.SetLog("kernel", log.String())
	},
	"etcd": func(n *talostest.Node, text string) {
		n.SetEtcdUnhealthy("Running", "Health check failed")
		n.SetLog("etcd", text)
	},
	"service event": func(n *talostest.Node, text string) {
		n.SetEtcdUnhealthy("Failed", text)
		n.AddUnhealthyService("kubelet", "Failed", text)
	},
	"etcd status": func(n *talostest.Node, text string) {
		n.SetEtcdStatus(&machineapi.EtcdMemberStatus{MemberId: 2, Errors: []string{text}})
	},
	"unmet condition": func(n *talostest.Node, text string) {
		status := runtime.NewMachineStatus()
		status.TypedSpec().Status.UnmetConditions = []runtime.UnmetCondition{{Name: "services", Reason: text}}
		n.PutResources(status)
	},
	"diagnostic": func(n *talostest.Node, text string) {
		diagnostic := runtime.NewDiagnostic(runtime.NamespaceName, "example")
		diagnostic.TypedSpec().Message, diagnostic.TypedSpec().Details = text, []string{text}
		n.PutResources(diagnostic)
	},
	"API error": func(n *talostest.Node, text string) {
		n.SetResponseHook(func(_ context.Context, call string) error {
			if call == "ServiceList" || call == "EtcdStatus" || call == "Dmesg" {
				return fmt.Errorf("%s", text)
			}
			return nil
		})
	},
}

func serveText(n *talostest.Node, source, text string) {
	if serve, ok := textSources[source]; ok {
		serve(n, text)
		return
	}
	if strings.HasPrefix(source, "kube-") {
		id := fmt.Sprintf("kube-system/%s-%s:%[1]s:0a", source, n.Name)
		n.SetContainers(id)
		n.SetLog(id, text)
		return
	}
	n.AddUnhealthyService(source, "Waiting", fmt.Sprintf("Error running Containerd(%s), going to restart forever: task %[1]q failed: exit code 1", source))
	n.SetLog(source, text)
}

// checkSecretIsRemoved runs doctor on a cluster whose second node serves the text, and searches the output and the snapshot.
func checkSecretIsRemoved(t *testing.T, tt secretCase) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "snapshot.json")
	for _, flags := range []string{"--all", "-o json", "-o junit"} {
		synctest.Test(t, func(t *testing.T) {
			h := newHarness(t)
			serveText(h.SetUpCluster()[1], tt.source, tt.text+"\n")
			h.Run(append(strings.Fields("doctor "+flags), "--save", path)...)
			saved, err := os.ReadFile(path)
			if err != nil {
				t.Fatalf("doctor %s saved no snapshot: %v\n%s", flags, err, h.Err)
			}
			if !containsText(string(saved), tt.kept) {
				t.Errorf("the snapshot of doctor %s lacks %q", flags, tt.kept)
			}
			for line := range strings.Lines(h.Out.String() + h.Err.String() + string(saved)) {
				if containsText(line, tt.secret) {
					t.Fatalf("doctor %s reveals %q: %s", flags, tt.secret, line)
				}
			}
		})
	}
}

// containsText reports whether output contains the text in plain or JSON form.
func containsText(output, text string) bool {
	encoded, _ := json.Marshal(text) // never fails for a string
	return strings.Contains(output, text) || strings.Contains(output, string(encoded[1:len(encoded)-1]))
}

func TestDoctorRemovesSecrets(t *testing.T) {
	const (
		secret  = "plumtree" // an ordinary word, which only its position gives away
		klog    = "E1201 05:14:46.761948    1 a.go:1] "
		address = "https://bob:" + secret + "@example.org"
	)
	for _, tt := range []secretCase{
		{
			name:   "container dump",
			source: "kubelet",
			kept:   "ErrImagePull",
			text: `{"ts":1,"msg":"Unhandled Error","err":"container &Container{Args:[run plumtree],` +
				`Env:[]EnvVar{EnvVar{Name:A,Value:plumtree,},},} start failed: ErrImagePull"}`,
		},
		{
			name:   "multi-line container dump",
			source: "kubelet",
			kept:   "Unhandled Error",
			text:   klog + "\"Unhandled Error\" err=<\n\tcontainer &Container{Command:[sh -c\n\tlogin plumtree || fail\n\t],} start failed\n >",
		},
		{
			name:   "probe output",
			source: "kubelet",
			kept:   "Probe failed",
			text:   `{"ts":1,"msg":"Probe failed","output":"bad plumtree","input":"plumtree"}`,
		},
		{
			name:   "probe command",
			source: "kubelet",
			kept:   "timed out",
			text:   klog + `"ExecSync failed" err="command \"check plumtree\" timed out" cmd=["check","plumtree"]`,
		},
		{
			name:   "lifecycle hook",
			source: "kubelet",
			kept:   "for Container",
			text:   klog + `Exec lifecycle hook ([login plumtree]) for Container "a" failed`,
		},
		{
			name:   "mount arguments",
			source: "kubelet",
			kept:   "exit status 32",
			text:   `{"ts":1,"msg":"Mount failed","err":"exit status 32\nMounting arguments: -o plumtree\nOutput: plumtree"}`,
		},
		{
			name:   "unknown keys",
			source: "talos",
			kept:   "unknown keys found",
			text:   "failed to load config: unknown keys found during decoding:\nmachine:\n    a: failsafe-plumtree\nerrors: plumtree",
		},
		{
			name:   "unknown keys in a field",
			source: "talos",
			kept:   "unknown keys found",
			text:   `controller failed {"controller": "config.AcquireController", "error": "unknown keys found during decoding:\nmachine:\n    a: plumtree\n"}`,
		},
		{
			name:   "download",
			source: "talos",
			kept:   "status code 403",
			text:   `retrying error: failed to download config, status code 403, body "plumtree"`,
		},
		{
			name:   "join URL",
			source: "talos",
			kept:   "example.org",
			text:   `error dialing SideroLink endpoint "grpc://example.org:8090?join=plumtree": refused`,
		},
		{
			name:   "kernel argument",
			source: "kernel",
			kept:   "panic=10",
			text:   "kern:  notice: [2000-01-01T00:00:00Z]: Booting with panic=10 luks.phrase=plumtree",
		},
		{
			name:   "request",
			source: "etcd",
			kept:   "failed to apply request",
			text:   `{"level":"warn","msg":"failed to apply request","request":"put plumtree","error":"no space"}`,
		},
		{
			name:   "flag value",
			source: "etcd",
			kept:   "invalid value",
			text:   "invalid value \"plumtree\" for flag -discovery-password: parse error\nUsage:\n  etcd [flags]",
		},
		{
			name:   "auth token options",
			source: "etcd",
			kept:   "invalid auth options",
			text:   `{"level":"fatal","msg":"bad token","token-options":"jwt,plumtree","error":"invalid auth options"}`,
		},
		{
			name:   "registry URL",
			source: "cri",
			kept:   "invalid port",
			text:   `{"level":"error","msg":"failed to pull","error":"parse \"https://bob:plumtree/2@example.org\": invalid port \":plumtree\" after host"}`,
		},
		{
			name:   "registry response",
			source: "cri",
			kept:   "401 Unauthorized",
			text:   `time="2000-01-01T00:00:00Z" level=error msg="failed to pull" error="401 Unauthorized: {\"details\":\"plumtree\"}"`,
		},
		{
			name:   "environment",
			source: "cri",
			kept:   "runc create failed",
			text:   `{"level":"error","msg":"runc create failed","error":"invalid variable \"SMTP=plumtree\""}`,
		},
		{
			name:   "split line",
			source: "kube-apiserver",
			kept:   "bad object",
			text:   "2000-01-01T00:00:00Z stderr P " + klog + "bad object {a\n2000-01-01T00:00:00Z stderr F plumtree failed",
		},
		{
			name:   "configuration before an exit",
			source: "ext-example",
			kept:   "invalid settings",
			text:   "invalid settings:\n  a: plumtree\n  b: plumtree",
		},
		{
			name:   "last log",
			source: "service event",
			kept:   "bad WAL",
			text:   `task "etcd" failed: exit code 1 (last log "{\"level\":\"info\",\"a\":\"plumtree\"}\n{\"level\":\"fatal\",\"msg\":\"bad WAL\"}")`,
		},
		{name: "service event", source: "service event", kept: "cannot reach", text: "cannot reach " + address},
		{name: "etcd status", source: "etcd status", kept: "cannot reach", text: "cannot reach " + address},
		{name: "unmet condition", source: "unmet condition", kept: "cannot reach", text: "cannot reach " + address},
		{name: "diagnostic", source: "diagnostic", kept: "cannot reach", text: "cannot reach " + address},
		{name: "API error", source: "API error", kept: "cannot apply", text: "cannot apply:\n  a: plumtree"},
	} {
		tt.secret = secret
		t.Run(tt.name, func(t *testing.T) { checkSecretIsRemoved(t, tt) })
	}
}

func TestFromRedactsOlderSnapshots(t *testing.T) {
	saved, err := json.Marshal(snap.Healthy(3, snap.EditNode(1, func(n *cluster.Node) {
		n.Diagnostics.Value = []cluster.Diagnostic{{ID: "example", Message: "cannot start &Container{Args:[plumtree],}"}}
	})))
	if err != nil {
		t.Fatal(err)
	}
	h := newHarness(t)
	h.Run("doctor", "--from", factorytest.WriteTempFile(t, "snapshot.json", string(saved)))
	if out := h.Out.String(); strings.Contains(out, "plumtree") || !strings.Contains(out, "cannot start") {
		t.Errorf("doctor --from printed:\n%s\nwant the diagnostic without the container's arguments", out)
	}
}
