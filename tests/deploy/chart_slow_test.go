//go:build linux && slow

package deploy

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestChart applies the rendered Helm chart to a real kube-apiserver, with default values and with all
// options.
func TestChart(t *testing.T) {
	t.Parallel()
	apiserver := os.Getenv("VIPCTL_KUBE_APISERVER")
	if apiserver == "" {
		t.Skip("VIPCTL_KUBE_APISERVER is not set; hack/kube-apiserver builds one")
	}
	values, err := os.ReadFile("../../deploy/vipctl/values.yaml")
	if err != nil {
		t.Fatal(err)
	}
	lab := e2etest.NewLab(t, "--control-planes", "1", "--kube-apiserver", apiserver)
	cluster, err := filepath.Abs("testdata/chart-cluster.yaml")
	if err != nil {
		t.Fatal(err)
	}
	apply(lab, cluster)
	if r := lab.Shell("kubectl wait --for=condition=Established crd --all"); r.Code != 0 {
		t.Fatal(r)
	}
	for _, tt := range []struct {
		name    string
		options []string
	}{
		{"default values", nil},
		{"values of an older chart", []string{"--set", "agent=null,monitor=null"}},
		{"agent only", []string{"--set", "agent.enabled=true,monitor.enabled=false"}},
		{"all options", []string{
			"--values", e2etest.WriteTempFile(t, "all.yaml", strings.ReplaceAll(string(values), "enabled: false", "enabled: true")),
			"--set", "args={--vip=10.5.0.50},nodeSelector.disk=ssd,tolerations[0].operator=Exists,image.tag=v1.2.3",
			"--set", "agent.networkCapabilities=true,agent.resetConnections=true,agent.args={--listen=:9634}",
			"--set", "notify.urls={ntfy://example.org/a,ntfy://example.org/b},notify.heartbeat=https://example.org/beat,drill.mode=forfeit",
			"--set", "persistence.storageClassName=fast,serviceMonitor.labels.team=a,prometheusRule.labels.team=a,dashboard.labels.team=a",
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			helm(t, slices.Concat([]string{"lint", "--strict", "../../deploy/vipctl"}, tt.options)...)
			rendered := helm(t, slices.Concat([]string{"template", "vipctl", "../../deploy/vipctl", "--namespace", "vipctl"}, tt.options)...)
			apply(lab.ForSubtest(t), e2etest.WriteTempFile(t, "chart.yaml", rendered))
		})
	}
	t.Run("agent passes Pod Security admission", func(t *testing.T) {
		lab := lab.ForSubtest(t)
		for name, manifest := range map[string]string{
			"deploy/agent.yaml": readRepoFile(t, "deploy/agent.yaml"),
			"with capabilities": helm(t, "template", "../../deploy/vipctl",
				"--set", "agent.enabled=true,monitor.enabled=false,agent.networkCapabilities=true,agent.resetConnections=true"),
		} {
			apply(lab, e2etest.WriteTempFile(t, "agent.yaml", manifest))
			r := lab.Shell("kubectl -n kube-system get daemonset vipctl-agent -o json")
			var set struct {
				Spec struct {
					Template       map[string]any
					UpdateStrategy struct{ RollingUpdate struct{ MaxUnavailable int } }
				}
			}
			if err := json.Unmarshal([]byte(r.Stdout), &set); err != nil || set.Spec.UpdateStrategy.RollingUpdate.MaxUnavailable != 1 {
				t.Fatalf("%v; want a DaemonSet that updates one node at a time\n%s", err, r)
			}
			// Kubernetes checks the pods only when it creates them.
			set.Spec.Template["apiVersion"], set.Spec.Template["kind"] = "v1", "Pod"
			set.Spec.Template["metadata"] = map[string]any{"name": "agent"}
			pod, err := json.Marshal(set.Spec.Template)
			if err != nil {
				t.Fatal(err)
			}
			create := "kubectl create --dry-run=server -f " + e2etest.WriteTempFile(t, "pod.json", string(pod)) + " -n "
			if r := lab.Shell(create + "kube-system"); r.Code != 0 || r.Stderr != "" {
				t.Errorf("%s: want its pod in kube-system without a warning\n%s", name, r)
			}
			if r := lab.Shell(create + "vipctl"); !strings.Contains(r.Stderr, `violates PodSecurity "baseline:latest"`) {
				t.Errorf("%s: want Talos's own rules, which forbid this pod in other namespaces\n%s", name, r)
			}
		}
	})
	t.Run("every alert has its annotations", func(t *testing.T) {
		r := lab.ForSubtest(t).Shell("kubectl -n vipctl get prometheusrule vipctl -o json")
		var doc struct {
			Spec struct {
				Groups []struct {
					Rules []struct {
						Alert       string
						Annotations map[string]string
					}
				}
			}
		}
		if err := json.Unmarshal([]byte(r.Stdout), &doc); err != nil || len(doc.Spec.Groups) == 0 || len(doc.Spec.Groups[0].Rules) == 0 {
			t.Fatalf("%v; want the alert rules\n%s", err, r)
		}
		summaries := map[string]bool{}
		for _, rule := range doc.Spec.Groups[0].Rules {
			summary, first, runbook := rule.Annotations["summary"], rule.Annotations["description"], rule.Annotations["runbook_url"]
			if summary == "" || summaries[summary] || first == "" || runbook == "" {
				t.Errorf("%s has %v; want a summary of its own, a description and a runbook", rule.Alert, rule.Annotations)
			}
			summaries[summary] = true
		}
	})
	t.Run("drill RBAC is limited to its Lease", func(t *testing.T) {
		lab := lab.ForSubtest(t)
		for what, want := range map[string]string{
			"create leases": "yes", "get leases/vipctl-drill": "yes", "update leases/vipctl-drill": "yes", "delete leases/vipctl-drill": "yes",
			"get leases/another": "no", "get secrets": "no",
		} {
			r := lab.Shell("kubectl -n kube-system --as system:serviceaccount:vipctl:vipctl-drill auth can-i " + what)
			if strings.TrimSpace(r.Stdout) != want {
				t.Errorf("want %q\n%s", want, r)
			}
		}
	})
}

// TestDrillWithTheChartsServiceAccount runs a drill with a token that has only the permissions of the chart's Roles.
func TestDrillWithTheChartsServiceAccount(t *testing.T) {
	t.Parallel()
	apiserver := os.Getenv("VIPCTL_KUBE_APISERVER")
	if apiserver == "" {
		t.Skip("VIPCTL_KUBE_APISERVER is not set; hack/kube-apiserver builds one")
	}
	lab := e2etest.NewLab(t, "--kube-apiserver", apiserver, "--talos-version", e2etest.WithoutAnonymousAuth)
	lab.WaitForExitCode(0, "doctor")
	apply(lab, e2etest.WriteTempFile(t, "roles.yaml", helm(t, "template", "vipctl", "../../deploy/vipctl", "--namespace", "kube-system",
		"--set", "drill.enabled=true", "--show-only", "templates/drill-lease.yaml")))
	token := lab.Shell("kubectl -n kube-system create token vipctl-drill")
	if token.Code != 0 {
		t.Fatal(token)
	}
	kubeconfig := lab.ReadKubeconfig()
	for name := range kubeconfig.AuthInfos {
		kubeconfig.AuthInfos[name] = &clientcmdapi.AuthInfo{TokenFile: e2etest.WriteTempFile(t, "token", token.Stdout)}
	}
	path := filepath.Join(t.TempDir(), "kubeconfig")
	if err := clientcmd.WriteToFile(*kubeconfig, path); err != nil {
		t.Fatal(err)
	}
	lab.RunVipctl("doctor", "--kubeconfig", path).AssertOutput(t, 0, "3/3 API servers ready")
	lab.AssertAuthenticatedDrill(lab.RunVipctl(append(e2etest.QuickFlags, "--mode", "soft", "--kubeconfig", path)...))
}

// apply fails the test unless the cluster accepts every object in the file without unknown fields or
// warnings.
func apply(l *e2etest.Lab, file string) {
	l.T.Helper()
	r := l.Shell("kubectl apply --server-side --validate=strict -f " + file)
	if r.Code != 0 || strings.Contains(r.Stderr, "Warning") {
		l.T.Errorf("kubectl apply failed or printed a warning\n%s", r)
	}
}
