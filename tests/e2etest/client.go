//go:build linux

package e2etest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// clientProgram runs a shell command beside a client of the kubeconfig, and prints a ClientReport.
const clientProgram = "with-client"

// The client slows down while its requests pile up. Each one costs a TLS handshake, so a fixed rate can overload a busy machine
// until every request times out. It never pauses, because the pending requests may hang on a former VIP owner.
const (
	clientInterval     = 20 * time.Millisecond
	slowClientInterval = 200 * time.Millisecond
	maxPendingRequests = 5 // at clientInterval
)

// ClientReport is the experience of a client that verifies certificates, as kubectl does.
type ClientReport struct {
	Requests []*ClientRequest
	Command  Result
}

// ClientRequest is one request on a new connection. Its times are those of the lab's event log.
type ClientRequest struct {
	Sent, Done time.Duration
	Error      string
}

// LongestOutage bounds each outage by the requests around it. A request shows the state at some instant of its duration.
func (c ClientReport) LongestOutage() (lower, upper time.Duration) {
	lastSuccess, failures := c.Requests[0], []*ClientRequest(nil)
	for _, r := range c.Requests {
		if r.Error != "" {
			failures = append(failures, r)
			continue
		}
		if len(failures) > 0 {
			firstFailure := slices.MinFunc(failures, func(a, b *ClientRequest) int { return cmp.Compare(a.Done, b.Done) })
			lower = max(lower, failures[len(failures)-1].Sent-firstFailure.Done)
		}
		upper, lastSuccess, failures = max(upper, r.Done-lastSuccess.Sent), r, nil
	}
	return lower, upper
}

// RunBesideClient runs a shell command in the lab while a client sends requests. server replaces the kubeconfig's server,
// unless it is "".
func (l *Lab) RunBesideClient(server, command string) (client ClientReport) {
	l.T.Helper()
	l.Run(ProgramPath(l.T, clientProgram), server, command).Decode(l.T, &client)
	return client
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
		report  ClientReport
		pending sync.WaitGroup
		count   atomic.Int32 // of pending requests
	)
	for isRunning := true; isRunning; {
		interval := clientInterval
		if count.Load() > maxPendingRequests {
			interval = slowClientInterval
		}
		select {
		case <-done:
			isRunning = false
		case <-time.After(interval):
		}
		r := &ClientRequest{Sent: truth.Now()}
		report.Requests = append(report.Requests, r)
		count.Add(1)
		pending.Go(func() {
			defer count.Add(-1)
			if err := requestReadyz(os.Args[1]); err != nil {
				r.Error = err.Error()
			}
			r.Done = truth.Now()
		})
	}
	pending.Wait()
	report.Command = Result{Stdout: stdout.String(), Stderr: stderr.String(), Code: command.ProcessState.ExitCode()}
	if json.NewEncoder(os.Stdout).Encode(report) != nil {
		return 1
	}
	return 0
}

// requestReadyz loads the kubeconfig and opens a verified connection, as each kubectl call does.
func requestReadyz(server string) error {
	config, err := clientcmd.BuildConfigFromFlags(server, os.Getenv("KUBECONFIG"))
	if err != nil {
		return err
	}
	config.Timeout = 10 * time.Second       // only a request that hangs takes this long
	client, _ := rest.HTTPClientFor(config) // the lab's credentials are valid
	request, _ := http.NewRequestWithContext(context.Background(), http.MethodGet, config.Host+"/readyz", nil)
	request.Close = true
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}
