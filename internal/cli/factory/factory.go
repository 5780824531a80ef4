// Package factory provides commands with shared flags, API clients and cluster snapshots.
package factory

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/adrg/xdg"
	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
)

// Factory provides commands with their dependencies. Dependencies that are expensive or can fail are
// functions, so that help and shell completion do not load them.
type Factory struct {
	Streams *cli.Streams

	// Talosconfig reads the talosconfig and selects the context.
	Talosconfig func() (*talos.Config, error)
	// Kube creates the Kubernetes client. Without a kubeconfig, the client is anonymous.
	Kube func() (*kube.Client, error)
	// Config reads vipctl's configuration file. If the default file is missing, the configuration is empty.
	Config func() (*config.Config, error)

	// LabExec returns the command prefix that runs a program inside the local lab, or "" if no lab is
	// running.
	LabExec func() string
	Version string // the vipctl version, recorded in reports

	Flags      Flags
	Interrupts *Interrupts

	stdout *documentState
}

// New returns a Factory for one invocation of vipctl.
func New(streams *cli.Streams, interrupts *Interrupts) *Factory {
	f := &Factory{Streams: streams, Interrupts: interrupts, LabExec: func() string { return "" }, stdout: &documentState{}}
	f.Talosconfig = func() (*talos.Config, error) {
		opts, err := f.Flags.singleContextOptions()
		if err != nil {
			return nil, err
		}
		cfg, err := RunInterruptibly(interrupts.First, func() (*talos.Config, error) { return talos.Load(opts) })
		if err != nil {
			return nil, classifyConfigError(err)
		}
		return cfg, nil
	}
	f.Kube = func() (*kube.Client, error) {
		cfg, err := RunInterruptibly(interrupts.First, func() (*kube.Config, error) { return loadKubeconfig(f.Flags.Kubeconfig) })
		switch {
		case errors.Is(err, context.Canceled):
			return nil, err
		case err != nil && f.Flags.Kubeconfig != "":
			return nil, &usererr.UsageError{Err: err}
		case err != nil: // $KUBECONFIG may not be meant for vipctl
			f.Streams.Errorf("warning: ignoring the kubeconfig and relying on the kubelets for kube-apiserver readiness: %v", err)
			cfg = kube.Without(err)
		}
		return kube.New(cfg, f.Flags.Timeout)
	}
	f.Config = func() (*config.Config, error) {
		return RunInterruptibly(interrupts.First, func() (*config.Config, error) { return loadConfig(f.Flags.Config) })
	}
	return f
}

// loadKubeconfig reads the kubeconfig specified by the flag, $KUBECONFIG or the default path, in that order.
func loadKubeconfig(flag string) (*kube.Config, error) {
	cfg, err := kube.Load(flag)
	if err == nil && cfg.Path == "" {
		return kube.LoadDefault(), nil
	}
	return cfg, err
}

// RunInterruptibly calls do, but returns context.Canceled as soon as stop is closed. It is meant for I/O on
// pipes and terminals, which can block forever and cannot be canceled. A blocked goroutine leaks until the
// process exits.
func RunInterruptibly[T any](stop <-chan struct{}, do func() (T, error)) (result T, err error) {
	done := make(chan func() (T, error), 1)
	go func() {
		result, err := do()
		done <- func() (T, error) { return result, err }
	}()
	select {
	case returned := <-done:
		return returned()
	case <-stop:
		return result, context.Canceled
	}
}

// MakeInterruptible makes cmd return immediately on Ctrl-C, even if it is blocked. Use it only for commands
// that change nothing.
func (f *Factory) MakeInterruptible(cmd *cobra.Command) *cobra.Command {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		_, err := RunInterruptibly(f.Interrupts.First, func() (any, error) { return nil, run(cmd, args) })
		return err
	}
	return cmd
}

// classifyConfigError wraps a talosconfig error in a UsageError. Certificate errors and cancellation are
// returned unchanged.
func classifyConfigError(err error) error {
	var expired *talos.CertificateError
	if !errors.As(err, &expired) && !errors.Is(err, context.Canceled) {
		return &usererr.UsageError{Err: err}
	}
	return err
}

// ConfigPath returns the path of the configuration file, and whether the flag or $VIPCTL_CONFIG specified
// that path.
func ConfigPath(flag string) (path string, named bool) {
	if path = cmp.Or(flag, os.Getenv("VIPCTL_CONFIG")); path != "" {
		return path, true
	}
	return filepath.Join(xdg.ConfigHome, "vipctl", "config.yaml"), false
}

// loadConfig reads the configuration file specified by the flag, $VIPCTL_CONFIG or the default path, in that
// order. A missing file is an error unless the path is the default.
func loadConfig(flag string) (*config.Config, error) {
	path, named := ConfigPath(flag)
	cfg, err := config.Load(path, config.Names{Modes: chaos.ModeNames, Checks: checks.AllNames})
	switch {
	case err == nil:
		return cfg, nil
	case !named && errors.Is(err, fs.ErrNotExist):
		return &config.Config{}, nil
	case usererr.HintOf(err) == "":
		return nil, usererr.WithHint(&usererr.UsageError{Err: err}, "specify a different file with --config or VIPCTL_CONFIG")
	default:
		return nil, &usererr.UsageError{Err: err}
	}
}

// Style returns the color and width settings for tables on stdout.
func (f *Factory) Style() report.Style {
	return report.Style{Color: f.Streams.Color && !f.Flags.NoColor, Width: f.Streams.Width()}
}

// IsTableOutput reports whether the output format is table or wide.
func (f *Factory) IsTableOutput() bool {
	return f.Flags.Output == report.Table || f.Flags.Output == report.Wide
}
