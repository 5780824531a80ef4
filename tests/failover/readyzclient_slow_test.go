//go:build linux && slow

package failover

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/pki"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// readyzClientName is the name under which the test binary requests /readyz until it is killed, and prints a
// readyzProbe for each request. Its arguments are INTERVAL ADDRESS:PORT...
const readyzClientName = "readyz-client"

const (
	vipProbeInterval  = 100 * time.Millisecond
	nodeProbeInterval = 500 * time.Millisecond
)

func init() {
	e2etest.Programs[readyzClientName] = func() int {
		fmt.Fprintln(os.Stderr, "error:", runReadyzClient(os.Args[1], os.Args[2:]))
		return 1
	}
}

func runReadyzClient(every string, addresses []string) error {
	interval, intervalErr := time.ParseDuration(every)
	config, configErr := pki.ClientTLS(os.Getenv("KUBECONFIG"))
	if err := errors.Join(intervalErr, configErr); err != nil {
		return err
	}
	var running sync.WaitGroup
	for _, address := range addresses {
		running.Go(func() {
			began, clock := truth.Now(), probe.NewClock()
			api := probe.API{Addr: netip.MustParseAddrPort(address), TLS: config, Authenticated: true}
			pacer := probe.Pacer{Interval: interval, Timeout: time.Second}
			probe.Run(context.Background(), clock, pacer, api, func(s outage.Sample) {
				if !s.Suspect {
					_ = json.NewEncoder(os.Stdout).Encode(readyzProbe{Address: address, At: began + s.Sent, Result: s.Result})
				}
			})
		})
	}
	running.Wait()
	return errors.New("the probes ended")
}

// readyzProbe is the result of a request that was sent at a reading of the lab's clock.
type readyzProbe struct {
	Address string
	At      time.Duration
	Result  outage.Result
}

// readyzClients is a client on the workstation that probes the VIP, and a client on each node that probes the
// other nodes.
type readyzClients struct {
	t         *testing.T
	output    string // the file to which all clients append
	vip       string
	addresses map[string]string // of the kube-apiservers, by node name
}

// startReadyzClients returns once the VIP has served a request. The clients run until the test ends.
func startReadyzClients(l *e2etest.Lab, status lab.Status, port string) *readyzClients {
	l.T.Helper()
	dir := l.T.TempDir()
	c := &readyzClients{
		t: l.T, output: filepath.Join(dir, "probes.jsonl"),
		vip: net.JoinHostPort(status.VIPs[0].Address, port), addresses: map[string]string{},
	}
	client := filepath.Join(dir, readyzClientName)
	self, selfErr := os.Executable()
	output, outputErr := os.OpenFile(c.output, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err := errors.Join(selfErr, outputErr, os.Symlink(self, client)); err != nil {
		l.T.Fatal(err)
	}
	var running sync.WaitGroup
	l.T.Cleanup(func() {
		running.Wait()
		_ = output.Close()
	})
	startClient := func(args ...string) {
		cmd := lab.Command{Args: args, Env: e2etest.CleanEnv(l.T), Dir: "/", Stdin: os.Stdin, Stdout: output, Stderr: os.Stderr}
		running.Go(func() {
			if code, err := l.Exec(l.T.Context(), cmd); l.T.Context().Err() == nil {
				l.T.Errorf("%q exited early with code %d: %v", args, code, err)
			}
		})
	}

	startClient(client, vipProbeInterval.String(), c.vip)
	all := []string{c.vip}
	for _, node := range status.Nodes {
		c.addresses[node.Name] = net.JoinHostPort(node.Address, port)
		all = append(all, c.addresses[node.Name])
		args := []string{"nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", node.PID), client, nodeProbeInterval.String()}
		for _, other := range status.Nodes {
			if other.Name != node.Name {
				args = append(args, net.JoinHostPort(other.Address, port))
			}
		}
		startClient(args...)
	}
	// The probes of the nodes need not succeed, because the API port can be closed between the nodes.
	e2etest.Eventually(l.T, "probe results for every address, and a VIP that serves", func() (string, bool) {
		for _, address := range all {
			if len(c.probes(address)) == 0 {
				return address, false
			}
		}
		probes := c.probes(c.vip)
		return c.vip, probes[len(probes)-1].Result == outage.OK
	})
	return c
}

// probes returns the probes of an address.
func (c *readyzClients) probes(address string) (probes readyzProbes) {
	c.t.Helper()
	data, err := os.ReadFile(c.output)
	if err != nil {
		c.t.Fatal(err)
	}
	completeLines := data[:bytes.LastIndexByte(data, '\n')+1]
	for line := range bytes.Lines(completeLines) {
		var p readyzProbe
		if err := json.Unmarshal(line, &p); err != nil {
			c.t.Fatalf("%q: %v", line, err)
		}
		if p.Address == address {
			probes = append(probes, p)
		}
	}
	slices.SortFunc(probes, func(a, b readyzProbe) int { return cmp.Compare(a.At, b.At) })
	return probes
}

func (c *readyzClients) vipProbes(since time.Duration) readyzProbes {
	return slices.DeleteFunc(c.probes(c.vip), func(p readyzProbe) bool { return p.At < since })
}

// wasServing reports whether a node served the other nodes immediately before and after the given time.
func (c *readyzClients) wasServing(node string, at time.Duration) bool {
	probes := c.probes(c.addresses[node])
	i := slices.IndexFunc(probes, func(p readyzProbe) bool { return p.At >= at })
	return i > 0 && probes[i-1].Result == outage.OK && probes[i].Result == outage.OK
}

// readyzProbes lists the probes of one address in chronological order.
type readyzProbes []readyzProbe

func (probes readyzProbes) failures() readyzProbes {
	return slices.DeleteFunc(slices.Clone(probes), func(p readyzProbe) bool { return p.Result == outage.OK })
}

// lastFailure returns the time of the last failed probe, or 0 if no probe failed.
func (probes readyzProbes) lastFailure() time.Duration {
	failures := probes.failures()
	if len(failures) == 0 {
		return 0
	}
	return failures[len(failures)-1].At
}

// downtime returns the total time for which the probes of the VIP failed.
func (probes readyzProbes) downtime() time.Duration {
	return time.Duration(len(probes.failures())) * vipProbeInterval
}

// longestOutage returns the longest time between two successful probes that have only failed probes between them.
func (probes readyzProbes) longestOutage() (longest time.Duration) {
	lastSuccess := 0
	for i, p := range probes {
		if p.Result != outage.OK {
			continue
		}
		if i > 0 && probes[i-1].Result != outage.OK {
			longest = max(longest, p.At-probes[lastSuccess].At)
		}
		lastSuccess = i
	}
	return longest
}

// relapse returns the downtime that followed the first recovery of at least half a second.
func (probes readyzProbes) relapse() time.Duration {
	const minRecovery = 500 * time.Millisecond
	failures := probes.failures()
	for i := 1; i < len(failures); i++ {
		if failures[i].At-failures[i-1].At > minRecovery {
			return failures[i:].downtime()
		}
	}
	return 0
}

func TestReadyzProbesRelapse(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for _, tt := range []struct {
		name     string
		failedAt []time.Duration
		want     time.Duration
	}{
		{name: "no outage"},
		{name: "second outage after 500ms", failedAt: []time.Duration{0, 100 * ms, 700 * ms, 800 * ms}, want: 200 * ms},
		{name: "one success within an outage", failedAt: []time.Duration{0, 100 * ms, 300 * ms, 400 * ms}},
		{name: "late first outage", failedAt: []time.Duration{600 * ms, 700 * ms}},
		{name: "intermittent second outage", failedAt: []time.Duration{600 * ms, 1500 * ms, 1700 * ms}, want: 200 * ms},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var probes readyzProbes
			for at := time.Duration(0); at < 2*time.Second; at += vipProbeInterval {
				p := readyzProbe{At: at, Result: outage.OK}
				if slices.Contains(tt.failedAt, at) {
					p.Result = outage.Timeout
				}
				probes = append(probes, p)
			}
			if got := probes.relapse(); got != tt.want {
				t.Errorf("relapse() = %v; want %v", got, tt.want)
			}
		})
	}
}

func TestReadyzProbesLongestOutage(t *testing.T) {
	t.Parallel()
	for results, wantIntervals := range map[string]int{"+++": 0, "+-+": 2, "+-++---+--+": 4, "--+": 2} {
		var probes readyzProbes
		for i, sign := range results {
			p := readyzProbe{At: time.Duration(i) * vipProbeInterval, Result: outage.OK}
			if sign == '-' {
				p.Result = outage.Refused
			}
			probes = append(probes, p)
		}
		if got, want := probes.longestOutage(), time.Duration(wantIntervals)*vipProbeInterval; got != want {
			t.Errorf("longestOutage() of %s = %v; want %v", results, got, want)
		}
	}
}
