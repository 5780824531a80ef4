//go:build linux && (integration || slow)

package doctor

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/vipctl/vipctl/tests/e2etest"
)

func init() {
	e2etest.Programs["with-client"] = runWithClient
	e2etest.Programs["kubectl"] = runSetCluster
}

// runWithClient runs a shell command, and prints the downtime for a client of the kubeconfig, its number of requests, and the output.
// The requests overlap, because a connection that is open when the VIP moves hangs although the new owner serves.
func runWithClient() int {
	command := exec.CommandContext(context.Background(), "sh", "-c", os.Args[1])
	var output strings.Builder
	command.Stdout, command.Stderr = &output, &output
	done := make(chan error)
	go func() { done <- command.Run() }()
	var (
		lost    atomic.Int64
		pending sync.WaitGroup
	)
	for requests := 1; ; requests++ {
		started := time.Now()
		time.Sleep(20 * time.Millisecond)
		interval := time.Since(started)
		pending.Go(func() {
			if isAPIDown() {
				lost.Add(int64(interval))
			}
		})
		select {
		case <-done:
			pending.Wait()
			fmt.Println(time.Duration(lost.Load()).Seconds(), requests)
			fmt.Print(output.String())
			return command.ProcessState.ExitCode()
		default:
		}
	}
}

// isAPIDown loads the kubeconfig and opens a verified connection, as each kubectl call does.
func isAPIDown() bool {
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		return true
	}
	config.Timeout = 900 * time.Millisecond // a SYN that is retransmitted after 1s would hide an outage
	client, _ := rest.HTTPClientFor(config) // the lab's credentials are valid
	request, _ := http.NewRequestWithContext(context.Background(), http.MethodGet, config.Host+"/readyz", nil)
	request.Close = true
	response, err := client.Do(request)
	if err != nil {
		return true
	}
	defer response.Body.Close()
	return response.StatusCode != http.StatusOK
}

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

func TestClientKeepsTheAPIWhileDoctorAddsAVIP(t *testing.T) {
	t.Parallel()
	o := newOperator(t, "--no-vip", "--lease-ttl", "5s", "--kubelet-delay", "2s")
	kubectl, err := exec.LookPath("kubectl")
	if err != nil {
		kubectl = e2etest.ProgramPath(t, "kubectl")
	}
	fillIn := strings.NewReplacer("ADDRESS", "10.5.0.50", "vipctl roll", "vipctl roll --yes", "kubectl", kubectl)
	var total float64
	for _, check := range []string{"vip-configured-alike", "vip-used"} {
		script := fillIn.Replace(strings.Join(o.awaitChanges(check), " && "))
		output := o.paste(e2etest.ProgramPath(t, "with-client") + " '. " + e2etest.WriteTempFile(t, "steps", script) + "'")
		var lost, requests float64
		if _, err := fmt.Sscan(output, &lost, &requests); err != nil {
			t.Fatal(err)
		}
		t.Logf("lost the API for %.3fs in %.0f requests during: %s\n%s", lost, requests, script, output)
		total += lost
	}
	if total >= 1 {
		t.Errorf("the client lost the API for %.1fs; want less than 1s", total)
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
