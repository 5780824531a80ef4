//go:build linux

package e2etest

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// clientProgram runs a shell command beside a client of the kubeconfig, and prints a ClientReport.
const clientProgram = "with-client"

// ClientReport is the experience of a client that verifies certificates, as kubectl does.
type ClientReport struct {
	// Lost is the total time of the failed requests.
	Lost time.Duration
	// The longest outage lasted between Lower and Upper.
	Lower, Upper time.Duration
	Command      Result
}

// RunBesideClient runs a shell command in the lab while a client sends requests. server replaces the kubeconfig's server,
// unless it is "".
func (l *Lab) RunBesideClient(server, command string) (client ClientReport) {
	l.T.Helper()
	l.Run(ProgramPath(l.T, clientProgram), server, command).Decode(l.T, &client)
	return client
}

type clientRequest struct {
	sent, done time.Time
	interval   time.Duration // since the previous request
	hasFailed  bool
}

// runBesideClient sends overlapping requests, because a connection that is open when the VIP moves hangs although the new
// owner serves.
func runBesideClient() int {
	command := exec.CommandContext(context.Background(), "sh", "-c", os.Args[2])
	var stdout, stderr strings.Builder
	command.Stdout, command.Stderr = &stdout, &stderr
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = command.Run() // the report has the exit code
	}()
	var (
		requests []*clientRequest
		pending  sync.WaitGroup
	)
	for isRunning := true; isRunning; {
		previous := time.Now()
		select {
		case <-done:
			isRunning = false
		case <-time.After(20 * time.Millisecond):
		}
		r := &clientRequest{sent: time.Now(), interval: time.Since(previous)}
		requests = append(requests, r)
		pending.Go(func() { r.hasFailed, r.done = isAPIDown(os.Args[1]), time.Now() })
	}
	pending.Wait()
	report := summarizeRequests(requests)
	report.Command = Result{Stdout: stdout.String(), Stderr: stderr.String(), Code: command.ProcessState.ExitCode()}
	if json.NewEncoder(os.Stdout).Encode(report) != nil {
		return 1
	}
	return 0
}

// summarizeRequests bounds each outage by the requests around it. A request shows the state at some instant of its duration.
func summarizeRequests(requests []*clientRequest) (report ClientReport) {
	lastSuccess, failures := requests[0], []*clientRequest(nil)
	for _, r := range requests {
		if r.hasFailed {
			report.Lost, failures = report.Lost+r.interval, append(failures, r)
			continue
		}
		if len(failures) > 0 {
			firstFailure := slices.MinFunc(failures, func(a, b *clientRequest) int { return a.done.Compare(b.done) })
			report.Lower = max(report.Lower, failures[len(failures)-1].sent.Sub(firstFailure.done))
		}
		report.Upper, lastSuccess, failures = max(report.Upper, r.done.Sub(lastSuccess.sent)), r, nil
	}
	return report
}

// isAPIDown loads the kubeconfig and opens a verified connection, as each kubectl call does.
func isAPIDown(server string) bool {
	config, err := clientcmd.BuildConfigFromFlags(server, os.Getenv("KUBECONFIG"))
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
