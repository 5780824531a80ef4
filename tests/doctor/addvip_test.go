//go:build linux && (integration || slow)

package doctor

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab/truth"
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

// This test is not parallel. Its lab and client need most of two cores.
func TestClientKeepsTheAPIWhileDoctorAddsAVIP(t *testing.T) {
	// This kubelet leaves the handover at least 1s after a patch, and a real one 2s.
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
		lost := verifyRequests(o.Lab, client.Requests)
		t.Logf("lost the API for %s during: %s\n%s", lost, script, client.Command)
		total += lost
	}
	if total >= 500*time.Millisecond {
		testenv.TimingErrorf(t, "the client lost the API for %s; want less than 0.5s", total)
	}
	o.WaitForNoProblems()
}

// verifyRequests checks that requests failed only while the VIP moved, and returns how long the client lost the API. A request
// during a move can hang on its connection to the old owner, so it counts only until the next request.
//
// If the owner is the first node of a roll, its move starts with the patch. On a busy machine, the kube-apiserver can stop first.
func verifyRequests(l *e2etest.Lab, requests []*e2etest.ClientRequest) (lost time.Duration) {
	l.T.Helper()
	const slowRequest = 900 * time.Millisecond // a SYN is retransmitted after 1s
	between := func(kind truth.Kind) []truth.Event { return l.EventsBetween(kind, requests[0].Sent, truth.Now()) }
	releases, patches, responses := between(truth.AddressRemoved), between(truth.ConfigApplied), between(truth.Answered)
	for i, r := range requests {
		overlapsMove := func(release truth.Event) bool {
			wasPatched := slices.ContainsFunc(patches, func(e truth.Event) bool { return e.Node == release.Node && e.At < r.Done })
			hadMoved := slices.ContainsFunc(responses, func(e truth.Event) bool { return e.At > release.At && e.At < r.Sent })
			return (wasPatched || release.At <= r.Done) && !hadMoved
		}
		switch {
		case r.Error == "" && r.Done-r.Sent < slowRequest:
		case slices.ContainsFunc(releases, overlapsMove):
			lost += requests[min(i+1, len(requests)-1)].Sent - r.Sent
		case r.Error == "":
			lost += r.Done - r.Sent
		default:
			l.T.Fatalf("a request failed while the VIP did not move: %+v\nreleases: %v", *r, releases)
		}
	}
	return lost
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
