//go:build linux && slow

package monitor

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestAlerts injects faults while Prometheus scrapes a monitor. It uses the shipped alerting rules with
// shorter durations.
func TestAlerts(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("prometheus"); err != nil {
		testenv.SkipUnavailable(t, err)
	}
	lab := e2etest.NewLab(t, "--lease-ttl", "7s")
	monitorRun := lab.Start("", "monitor", "--look-every", "3s", "--listen", "127.0.0.1:9633")
	monitorRun.WaitForStderr("http://127.0.0.1:9633")
	dir := t.TempDir()
	rules, err := os.ReadFile("../../deploy/vipctl/files/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	rules = regexp.MustCompile(`for: \w+`).ReplaceAll(rules, []byte("for: 4s"))
	for name, text := range map[string]string{
		"alerts.yaml": string(rules),
		"prometheus.yml": `
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: vipctl
    static_configs: [{targets: ["127.0.0.1:9633"]}]
`} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	prometheus := e2etest.Start(t, "", "lab", "exec", "--name", lab.Name, "--", "prometheus", "--config.file="+dir+"/prometheus.yml",
		"--storage.tsdb.path="+dir+"/data", "--web.listen-address=127.0.0.1:9090")
	prometheus.WaitForStderr("Server is ready to receive web requests")
	if r := lab.Shell("curl -s 127.0.0.1:9633/metrics | promtool check metrics"); r.Code != 0 {
		t.Errorf("promtool rejected the metrics\n%s", r)
	}
	waitForAlert(lab, nil)
	tests := []struct {
		name string
		args []string // the fault; OWNER and OTHER are placeholders for nodes
		want string
	}{
		{"owner kube-apiserver down", []string{"apiserver-kill", "OWNER"}, "VIPDown"},
		{"owner kube-apiserver hangs", []string{"apiserver-hang", "OWNER"}, "VIPDown"},
		{"split brain", []string{"leftover-vip", "OTHER"}, "VIPDisputed"},
		{"node powered off", []string{"power-off", "OTHER"}, "EtcdBearsNoFailure"},
		{"etcd member down", []string{"etcd-kill", "OTHER", "--hold"}, "EtcdBearsNoFailure"},
		{"etcd NOSPACE alarm", []string{"etcd-nospace", "OTHER"}, "ControlPlaneCheckFails"},
		{"etcd member removed", []string{"member-removed", "OTHER"}, "ControlPlaneCheckFails"},
		{"kube-apiserver pod missing", []string{"apiserver-absent", "OTHER"}, "ControlPlaneCheckFails"},
		{"owner powered off", []string{"power-off", "OWNER"}, "VIPFailedOver"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			lab := lab.ForSubtest(t)
			owner, _, other := lab.Roles()
			args := slices.Clone(tt.args)
			for i, a := range args {
				args[i] = strings.NewReplacer("OWNER", owner, "OTHER", other).Replace(a)
			}
			lab.Fault("inject", args...)
			waitForAlert(lab, &tt.want)
			undo := args[:1]
			if len(args) > 1 && !strings.HasPrefix(args[1], "-") {
				undo = args[:2]
			}
			lab.Fault("undo", undo...)
			waitForAlert(lab, nil)
		})
	}
	monitorRun.Signal(syscall.SIGINT)
	waitForAlert(lab, new("VIPMonitorGone"))
	prometheus.Signal(syscall.SIGTERM)
	monitorRun.Wait()
	prometheus.Wait()
}

// waitForAlert waits until want is the only firing alert, or until no alert fires if want is nil.
// Informational alerts other than want are ignored.
func waitForAlert(l *e2etest.Lab, want *string) {
	l.T.Helper()
	var firing []string
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); time.Sleep(time.Second) {
		r := l.Shell("curl -s 127.0.0.1:9090/api/v1/alerts")
		var doc struct {
			Data struct {
				Alerts []struct {
					State  string
					Labels map[string]string
				}
			}
		}
		if err := json.Unmarshal([]byte(r.Stdout), &doc); err != nil {
			l.T.Fatalf("%v\n%s", err, r)
		}
		firing = nil
		for _, a := range doc.Data.Alerts {
			if name := a.Labels["alertname"]; a.State == "firing" && (a.Labels["severity"] != "info" || (want != nil && *want == name)) {
				firing = append(firing, name)
			}
		}
		if (want == nil && len(firing) == 0) || (want != nil && slices.Equal(firing, []string{*want})) {
			return
		}
	}
	if want == nil {
		l.T.Fatalf("firing alerts = %v; want none", firing)
	}
	l.T.Fatalf("firing alerts = %v; want %s", firing, *want)
}
