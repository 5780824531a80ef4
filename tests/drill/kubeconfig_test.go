//go:build linux && (integration || slow)

package drill

import (
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestDefaultConfigurationFiles runs vipctl like a user who has only run talosctl and kubectl with their defaults.
func TestDefaultConfigurationFiles(t *testing.T) {
	t.Parallel()
	lab, home := e2etest.NewLab(t, "--lease-ttl", "5s", "--talos-version", e2etest.WithoutAnonymousAuth), t.TempDir()
	asUser := func(args ...string) e2etest.Result {
		return lab.Run(slices.Concat([]string{"env", "-u", "TALOSCONFIG", "-u", "KUBECONFIG", "HOME=" + home, "vipctl"}, args)...)
	}
	lab.WaitForExitCode(0, "doctor")
	if r := lab.Shell(`install -D "$TALOSCONFIG" ` + home + "/.talos/config"); r.Code != 0 {
		t.Fatal(r)
	}
	for _, args := range [][]string{{"doctor"}, {"failover-test", "--mode", "soft", "--dry-run", "--accept", "apiserver-ready,successor"}} {
		r := asUser(args...)
		output := r.Stdout + r.Stderr
		if strings.Count(output, "$ talosctl -n 10.5.0.2 kubeconfig\n") != 1 || strings.Contains(output, "Lease") {
			t.Errorf("without a kubeconfig: want one hint with the talosctl command\n%s", r)
		}
		if args[0] == "failover-test" {
			asUser(append(args, "-o", "json")...).AssertOutput(t, r.Code, `"locked": "machine"`)
		}
	}

	kubeconfig := lab.ReadKubeconfig()
	kubeconfig.CurrentContext = "other"
	kubeconfig.Contexts["other"] = &clientcmdapi.Context{Cluster: "other", AuthInfo: "other"}
	kubeconfig.AuthInfos["other"] = &clientcmdapi.AuthInfo{Token: "other"}
	kubeconfig.Clusters["other"] = &clientcmdapi.Cluster{Server: "https://127.0.0.1:1", CertificateAuthorityData: lab.TalosCA()}
	if err := clientcmd.WriteToFile(*kubeconfig, filepath.Join(home, ".kube", "config")); err != nil {
		t.Fatal(err)
	}
	r := asUser("doctor")
	if r.AssertOutput(t, 0, "3/3 API servers ready"); strings.Contains(r.Stdout, "hint:") {
		t.Errorf("want no hint\n%s", r)
	}
	lab.AssertAuthenticatedDrill(asUser(append(e2etest.QuickFlags, "--mode", "soft")...))

	// An empty /tmp hides the drill's lock file, as if the power were cut from another host.
	drill := lab.Start("", append(slices.Clone(e2etest.TolerantFlags), "--mode", "soft", "--baseline", "10m")...)
	drill.WaitForStderr("Probing ")
	r = lab.Run("unshare", "--mount", "sh", "-c", `cd "$0" && exec 3<"$(command -v vipctl)" &&
		shell=$(readlink -f "$(command -v bash)") && mount -t tmpfs tmpfs /tmp &&
		HOME=/proc/self/cwd KUBECONFIG= exec "$shell" -c 'exec -a vipctl /proc/self/fd/3 power off cp-1 --yes'`, home)
	if r.Code != 4 || !strings.Contains(r.Stderr, "has been running on this cluster") {
		t.Errorf("want the Lease to block a power cut\n%s", r)
	}
	drill.Signal(syscall.SIGINT)
	drill.Wait()
}

// TestSlowResponsesAreNotOutages delays the network so that a TCP probe succeeds, but a request for /readyz, which needs
// three round trips, takes longer than --probe-timeout.
func TestSlowResponsesAreNotOutages(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	lab.WaitForExitCode(0, "doctor")
	for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
		lab.Fault("inject", "delay", node, "--delay", "40ms")
	}
	drill := lab.RunDrills(0, "--mode", "forfeit").Drills[0]
	if readyz := e2etest.ReadyzOutage(drill); readyz.Lost > 0 || readyz.Seconds == nil {
		t.Errorf("/readyz outage = %+v; want none", readyz)
	}
}
