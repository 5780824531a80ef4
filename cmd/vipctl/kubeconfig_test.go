//go:build linux && (integration || slow)

package main

import (
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
)

// withoutAnonymousAuth is a Talos release whose kube-apiserver returns 401 for anonymous requests.
const withoutAnonymousAuth = "v1.13.9"

// TestDefaultConfigurationFiles runs vipctl like a user who has only run talosctl and kubectl with their defaults.
func TestDefaultConfigurationFiles(t *testing.T) {
	t.Parallel()
	reserveDrillSlot(t)
	lab, home := newLab(t, "--lease-ttl", "5s", "--talos-version", withoutAnonymousAuth), t.TempDir()
	asUser := func(args ...string) result {
		return lab.run(slices.Concat([]string{"env", "-u", "TALOSCONFIG", "-u", "KUBECONFIG", "HOME=" + home, "vipctl"}, args)...)
	}
	lab.waitForExitCode(0, "doctor")
	if r := lab.sh(`install -D "$TALOSCONFIG" ` + home + "/.talos/config"); r.code != 0 {
		t.Fatal(r)
	}
	for _, args := range [][]string{{"doctor"}, {"failover-test", "--mode", "soft", "--dry-run", "--accept", "apiserver-ready,successor"}} {
		r := asUser(args...)
		output := r.stdout + r.stderr
		if strings.Count(output, "$ talosctl -n 10.5.0.2 kubeconfig\n") != 1 || strings.Contains(output, "Lease") {
			t.Errorf("without a kubeconfig: want one hint with the talosctl command\n%s", r)
		}
		if args[0] == "failover-test" {
			asUser(append(args, "-o", "json")...).assertOutput(t, r.code, `"locked": "machine"`)
		}
	}

	kubeconfig := lab.readKubeconfig()
	kubeconfig.CurrentContext = "other"
	kubeconfig.Contexts["other"] = &clientcmdapi.Context{Cluster: "other", AuthInfo: "other"}
	kubeconfig.AuthInfos["other"] = &clientcmdapi.AuthInfo{Token: "other"}
	kubeconfig.Clusters["other"] = &clientcmdapi.Cluster{Server: "https://127.0.0.1:1", CertificateAuthorityData: lab.talosCA()}
	if err := clientcmd.WriteToFile(*kubeconfig, filepath.Join(home, ".kube", "config")); err != nil {
		t.Fatal(err)
	}
	r := asUser("doctor")
	if r.assertOutput(t, 0, "3/3 API servers ready"); strings.Contains(r.stdout, "hint:") {
		t.Errorf("want no hint\n%s", r)
	}
	lab.assertAuthenticatedDrill(asUser(append(quickFlags, "--mode", "soft")...))

	// An empty /tmp hides the drill's lock file, as if the power were cut from another host.
	drill := lab.start("", append(slices.Clone(tolerantFlags), "--mode", "soft", "--baseline", "10m")...)
	drill.waitForStderr("Probing ")
	r = lab.run("unshare", "--mount", "sh", "-c", `cd "$0" && exec 3<"$(command -v vipctl)" && mount -t tmpfs tmpfs /tmp &&
		HOME=/proc/self/cwd KUBECONFIG= exec bash -c 'exec -a vipctl /proc/self/fd/3 power off cp-1 --yes'`, home)
	if r.code != 4 || !strings.Contains(r.stderr, "has been running on this cluster") {
		t.Errorf("want the Lease to block a power cut\n%s", r)
	}
	drill.signal(syscall.SIGINT)
	drill.wait()
}

// assertAuthenticatedDrill checks that a drill held the Lease, verified /readyz and measured an idle watch.
func (l *testLab) assertAuthenticatedDrill(r result) {
	l.t.Helper()
	doc := l.checkReport(0, r)
	drill := doc.Drills[0]
	if doc.Locked != report.LockedCluster {
		l.t.Errorf("want a drill that holds the Lease\n%s", r)
	}
	if drill.IdleWatch == nil || drill.IdleWatch.FromAtSeconds == nil {
		l.t.Errorf("idle watch = %+v; want a measured stall", drill.IdleWatch)
	}
	if readyz := readyzOutage(drill); readyz == nil || readyz.Seconds == nil {
		l.t.Errorf("/readyz outage = %+v; want /readyz to succeed before and after the failover", readyz)
	}
}

func readyzOutage(d report.Drill) *report.Outage {
	return d.Probes[slices.IndexFunc(d.Probes, func(p report.Probe) bool { return p.Name == chaos.HTTPS })].Outage
}

func (l *testLab) readKubeconfig() *clientcmdapi.Config {
	l.t.Helper()
	kubeconfig, err := clientcmd.Load([]byte(l.sh(`cat "$KUBECONFIG"`).stdout))
	if err != nil {
		l.t.Fatal(err)
	}
	return kubeconfig
}

// talosCA returns a CA that does not verify the lab's kube-apiservers.
func (l *testLab) talosCA() []byte {
	return []byte(l.sh(`sed -n 's/^ *ca: //p' "$TALOSCONFIG" | head -n 1 | base64 -d`).stdout)
}

// TestSlowResponsesAreNotOutages delays the network so that a TCP probe succeeds, but a request for /readyz, which needs
// three round trips, takes longer than --probe-timeout.
func TestSlowResponsesAreNotOutages(t *testing.T) {
	t.Parallel()
	reserveDrillSlot(t)
	lab := newLab(t, "--lease-ttl", "5s")
	lab.waitForExitCode(0, "doctor")
	for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
		lab.fault("inject", "delay", node, "--delay", "40ms")
	}
	drill := lab.runDrills(0, "--mode", "forfeit").Drills[0]
	if readyz := readyzOutage(drill); readyz.Lost > 0 || readyz.Seconds == nil {
		t.Errorf("/readyz outage = %+v; want none", readyz)
	}
}
