//go:build linux

package main

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/siderolabs/go-loadbalancer/controlplane"
	"github.com/siderolabs/go-loadbalancer/upstream"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"go.uber.org/zap"

	"github.com/vipctl/vipctl/hack/failover"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
)

const (
	goalKubePrism    = 2 // seconds
	kubePrismClients = 12
	// agentWarmUp is how long the agents take to learn and probe the addresses of their peers.
	agentWarmUp = 6 * time.Second
)

// benchKubePrism measures how long a client behind KubePrism stalls after the crash of the node to which it is connected.
// Each trial has its own lab. It requires nsenter.
func benchKubePrism(ctx context.Context, args []string, out io.Writer) error {
	if len(args) > 0 && args[0] == workstationFlag {
		return runKubePrismClients(ctx, args[1:], out)
	}
	var spec lab.Spec
	flags := flag.NewFlagSet("bench kubeprism", flag.ContinueOnError)
	trials := flags.Int("trials", 10, "number of power cuts")
	flags.StringVar(&spec.Agent, "agent", "", "absolute path of the vipctl or vipctl-agent binary (required)")
	flags.BoolVar(&spec.AgentResetConnections, "reset-connections", true, "run the agents with --reset-connections")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if spec.Agent == "" {
		return errors.New("-agent is required")
	}
	result := report{Bench: "kubeprism", Machine: readMachineInfo()}
	var stalls []float64
	for trial := range *trials {
		err := withLab(ctx, "", "", spec, func(l *failover.Lab) error {
			stall, err := runKubePrismTrial(ctx, l, trial)
			if stall > 0 { // otherwise KubePrism preferred the other upstream
				stalls = append(stalls, stall)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	if len(stalls) == 0 {
		return errors.New("no client used a node that crashed")
	}
	result.Figures = []figure{newFigure("longest stall of a client of the dead node", "s", goalKubePrism, stalls...)}
	return result.write(out, "table")
}

// runKubePrismTrial runs the clients on one node, and cuts power to another. It returns the longest stall in seconds.
func runKubePrismTrial(ctx context.Context, l *failover.Lab, trial int) (stall float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	status, statusErr := l.Status(ctx)
	self, selfErr := os.Executable()
	reader, writer, pipeErr := os.Pipe()
	if err := errors.Join(statusErr, selfErr, pipeErr, pause.For(ctx, agentWarmUp)); err != nil {
		return 0, err
	}
	defer reader.Close()
	host, victim, other := status.Nodes[trial%3], status.Nodes[(trial+1)%3], status.Nodes[(trial+2)%3]
	go func() {
		args := []string{"nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", host.PID), self, "kubeprism", workstationFlag}
		args = append(args, victim.Address+":6443", other.Address+":6443")
		_, _ = l.Exec(ctx, lab.Command{Args: args, Env: os.Environ(), Dir: "/", Stdin: os.Stdin, Stdout: writer, Stderr: os.Stderr})
		_ = writer.Close()
	}()
	if _, err := fmt.Fscanln(reader, new(string)); err != nil {
		return 0, fmt.Errorf("the clients did not connect: %w", err)
	}
	if err := l.Inject(ctx, lab.FaultRequest{Fault: "power-off", Node: victim.Name}); err != nil {
		return 0, err
	}
	_, err = fmt.Fscanln(reader, &stall)
	fmt.Fprintf(os.Stderr, "the node owned the VIP: %v | %.2fs\n", len(victim.VIPs) > 0, stall)
	return stall, err
}

// runKubePrismClients runs KubePrism's load balancer with Talos's settings, and its clients. It prints a line when the
// clients are connected, and then the longest stall.
func runKubePrismClients(ctx context.Context, upstreams []string, out io.Writer) error {
	balancer, err := controlplane.NewLoadBalancer("127.0.0.1", 0, zap.NewNop(),
		controlplane.WithDialTimeout(constants.KubePrismDialTimeout),
		controlplane.WithKeepAlivePeriod(constants.KubePrismKeepAlivePeriod),
		controlplane.WithTCPUserTimeout(constants.KubePrismTCPUserTimeout),
		controlplane.WithHealthCheckOptions(
			upstream.WithHealthcheckInterval(constants.KubePrismHealthCheckInterval),
			upstream.WithHealthcheckTimeout(constants.KubePrismHealthCheckTimeout),
		))
	if err != nil {
		return err
	}
	updates := make(chan []string, 1)
	updates <- upstreams
	if err := balancer.Start(updates); err != nil {
		return err
	}
	clients := make([]*probe.Reused, kubePrismClients)
	for i := range clients {
		clients[i] = probe.NewReused(netip.MustParseAddrPort(balancer.Endpoint()), &tls.Config{InsecureSkipVerify: true})
		retryRequest(ctx, clients[i])
	}
	fmt.Fprintln(out, "connected")

	var running sync.WaitGroup
	stalls, end := make([]time.Duration, len(clients)), time.Now().Add(2*time.Second)
	for i, client := range clients {
		running.Go(func() {
			for lastResponse := time.Now(); lastResponse.Before(end); lastResponse = time.Now() {
				if retryRequest(ctx, client) {
					stalls[i] = max(stalls[i], time.Since(lastResponse))
				}
			}
		})
	}
	running.Wait()
	fmt.Fprintln(out, slices.Max(stalls).Seconds())
	return nil
}

// retryRequest sends a request every 50ms until the server responds, and reports whether a request failed.
func retryRequest(ctx context.Context, client *probe.Reused) (hasFailed bool) {
	for pause.For(ctx, 50*time.Millisecond) == nil {
		if result, _ := client.Probe(ctx); result == outage.OK {
			break
		}
		hasFailed = true
	}
	return hasFailed
}
