//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	configres "github.com/siderolabs/talos/pkg/machinery/resources/config"

	"github.com/vipctl/vipctl/hack/failover"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/lab"
)

// goalUpgradeGap is the goal for the longest wait of a client during a sequence, in seconds.
const goalUpgradeGap = 2

// upgradeOptions are the flags of bench upgrade that apply on the workstation.
type upgradeOptions struct {
	sequences, watches int
	grace              time.Duration
}

// benchUpgrade changes the configuration of each kube-apiserver in turn, as a Kubernetes upgrade does. The kubelet sends
// SIGTERM, and SIGKILL 30s later. It measures how long new connections and open watches wait in each sequence.
func benchUpgrade(ctx context.Context, args []string, out io.Writer) error {
	var (
		opts upgradeOptions
		spec lab.Spec
	)
	flags := flag.NewFlagSet("bench upgrade", flag.ContinueOnError)
	flags.IntVar(&opts.sequences, "sequences", 3, "number of times to restart all kube-apiservers")
	flags.IntVar(&opts.watches, "watches", 200, "number of open watches")
	flags.DurationVar(&opts.grace, "grace", 0, "shutdown-watch-termination-grace-period to set before the first sequence")
	flags.StringVar(&spec.KubeAPIServer, "kube-apiserver", "", "absolute path of the kube-apiserver binary to run (default: an emulated one)")
	flags.BoolVar(&spec.AgentResetConnections, "reset-connections", false, "run the agents with --reset-connections")
	withAgents := flags.Bool("agents", true, "run the agents")
	vipctl := flags.String("vipctl", "", "vipctl binary to measure (default: built from this tree)")
	if len(args) > 0 && args[0] == workstationFlag {
		_ = flags.Parse(args[1:]) // the parent process has validated the flags
		return opts.measure(ctx, out)
	}
	if err := flags.Parse(args); err != nil {
		return err
	}
	if opts.sequences < 1 || opts.watches < 1 {
		return errors.New("-sequences and -watches must be at least 1")
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "vipctl-bench-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if *vipctl == "" {
		*vipctl = filepath.Join(dir, "vipctl")
		if err := buildVipctl(ctx, *vipctl); err != nil {
			return err
		}
	}
	if *withAgents {
		spec.Agent = *vipctl
	}
	return withLab(ctx, *vipctl, dir, spec, func(l *failover.Lab) error {
		code, err := l.Exec(ctx, lab.Command{
			Args: append([]string{self, "upgrade", workstationFlag}, args...), Env: os.Environ(), Dir: "/",
			Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
		})
		if err == nil && code != 0 {
			return fmt.Errorf("the measurement exited with code %d", code)
		}
		return err
	})
}

// measure runs on the workstation. The endpoints in its talosconfig are the control plane nodes.
func (o upgradeOptions) measure(ctx context.Context, out io.Writer) error {
	talos, err := talosclient.New(ctx, talosclient.WithConfigFromFile(os.Getenv("TALOSCONFIG")))
	if err != nil {
		return err
	}
	defer func() { _ = talos.Close() }()
	nodes := talos.GetEndpoints()
	clients, err := newUpgradeClients(nodes)
	if err != nil {
		return err
	}
	restartInTurn := func(argument string) error {
		for _, node := range nodes {
			if err := setAPIServerArgument(talosclient.WithNode(ctx, node), talos, argument); err != nil {
				return err
			}
			if err := clients.awaitRestart(ctx, node); err != nil {
				return fmt.Errorf("the kube-apiserver on %s did not restart: %w", node, err)
			}
		}
		return nil
	}
	if o.grace > 0 {
		if err := restartInTurn("shutdown-watch-termination-grace-period: " + o.grace.String()); err != nil {
			return err
		}
	}
	if err := clients.start(ctx, o.watches); err != nil {
		return err
	}
	var ofConnections, ofWatches []float64
	for i := range o.sequences {
		_ = pause.For(ctx, 30*time.Second) // the agents must consider all nodes stable
		clients.takeLongestGaps(ctx)
		if err := restartInTurn(fmt.Sprintf("event-ttl: %dms", time.Now().Unix())); err != nil {
			return err
		}
		connections, watches := clients.takeLongestGaps(ctx)
		ofConnections, ofWatches = append(ofConnections, connections), append(ofWatches, watches)
		fmt.Fprintf(os.Stderr, "%d of %d | new connections %.2fs | watches %.2fs\n", i+1, o.sequences, connections, watches)
	}
	r := report{Bench: "restart of each kube-apiserver in turn", Machine: readMachineInfo(), Figures: []figure{
		newFigure("longest gap of new connections", "s", goalUpgradeGap, ofConnections...),
		newFigure("longest gap of a watch", "s", goalUpgradeGap, ofWatches...),
	}}
	return r.write(out, "table")
}

// setAPIServerArgument patches the machine configuration of a node. argument has the form "name: value".
func setAPIServerArgument(ctx context.Context, talos *talosclient.Client, argument string) error {
	patches, err := configpatcher.LoadPatches([]string{"cluster: {apiServer: {extraArgs: {" + argument + "}}}"})
	if err != nil {
		return err
	}
	active, err := safe.StateGetByID[*configres.MachineConfig](ctx, talos.COSI, configres.ActiveID)
	if err != nil {
		return err
	}
	patched, err := configpatcher.Apply(configpatcher.WithConfig(active.Provider()), patches)
	if err != nil {
		return err
	}
	request := &machineapi.ApplyConfigurationRequest{Mode: machineapi.ApplyConfigurationRequest_NO_REBOOT}
	if request.Data, err = patched.Bytes(); err != nil {
		return err
	}
	_, err = talos.ApplyConfiguration(ctx, request)
	return err
}
