//go:build linux && (integration || slow)

package doctor

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/vipctl/vipctl/tests/e2etest"
)

func init() { e2etest.Programs["kubectl"] = runSetCluster }

// runSetCluster stands in for "kubectl config set-cluster NAME --server URL".
func runSetCluster() int {
	flags := pflag.NewFlagSet("kubectl", pflag.ExitOnError)
	server, path := flags.String("server", "", ""), flags.String("kubeconfig", os.Getenv("KUBECONFIG"), "")
	_ = flags.Parse(os.Args[1:]) // an error exits
	config := clientcmd.GetConfigFromFileOrDie(*path)
	config.Clusters[flags.Arg(2)].Server = *server
	if err := clientcmd.WriteToFile(*config, *path); err != nil {
		panic(err)
	}
	return 0
}

// This test is not parallel. Its lab and client need most of two cores, and a request that times out counts as downtime.
func TestClientKeepsTheAPIWhileDoctorAddsAVIP(t *testing.T) {
	// If the owner is the first node of a roll, the handover follows the patch. This kubelet leaves it at least 1s, and a real one 2s.
	o := newOperator(t, "--no-vip", "--lease-ttl", "5s", "--kubelet-delay", "11s")
	kubectl, err := exec.LookPath("kubectl")
	if err != nil {
		kubectl = e2etest.ProgramPath(t, "kubectl")
	}
	fillIn := strings.NewReplacer("ADDRESS", "10.5.0.50", "vipctl roll", "vipctl roll --yes", "kubectl", kubectl)
	var total time.Duration
	for _, check := range []string{"vip-configured-alike", "vip-used"} {
		script := fillIn.Replace(strings.Join(o.awaitChanges(check), " && "))
		client := o.RunBesideClient("", fmt.Sprintf("PATH=%s:$PATH && %s", o.talosctlDir, script))
		if client.Command.Code != 0 {
			t.Fatalf("%s\n%s", script, client.Command)
		}
		t.Logf("lost the API for %s during: %s\n%s", client.Lost, script, client.Command)
		total += client.Lost
	}
	if total >= 500*time.Millisecond {
		t.Errorf("the client lost the API for %s; want less than 0.5s", total)
	}
	o.WaitForNoProblems()
}

// awaitChanges waits until doctor prints a roll for a check, and returns the commands that change a cluster without workers.
func (o operator) awaitChanges(check string) []string {
	o.T.Helper()
	return e2etest.Eventually(o.T, "doctor prints a roll for "+check, func() (commands []string, hasRoll bool) {
		_, report := o.RunDoctor()
		for _, p := range report.Problems {
			for _, command := range p.Commands {
				isRoll := strings.HasPrefix(command, "vipctl roll")
				if p.ID == check && (isRoll || strings.HasPrefix(command, "kubectl")) {
					commands, hasRoll = append(commands, command), hasRoll || isRoll
				}
			}
		}
		return commands, hasRoll
	})
}
