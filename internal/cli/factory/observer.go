package factory

import (
	"context"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/config"
)

// NewObserver creates an observer for the cluster that the flags select.
func (f *Factory) NewObserver(opts observer.CollectOptions) (*observer.Observer, error) {
	cfg := observer.Config{Selection: f.Flags.Selection()}
	var err error
	if cfg.Settings, err = f.Config(); err != nil {
		return nil, err
	}
	if cfg.NamedVIPs, err = f.Flags.ParseVIPs(); err != nil {
		return nil, err
	}
	if cfg.Kube, err = f.Kube(); err != nil {
		return nil, err
	}
	if cfg.Talosconfig, err = f.Talosconfig(); err != nil {
		return nil, err
	}
	return observer.New(cfg, opts)
}

// Collect takes one snapshot of the cluster that the flags select, and assesses it.
func (f *Factory) Collect(ctx context.Context, opts observer.CollectOptions) (*checks.Assessment, error) {
	o, err := f.NewObserver(opts)
	if err != nil {
		return nil, err
	}
	return o.Collect(ctx)
}

// ApplySuppressions marks the results that the configuration file suppresses, and returns all results.
func ApplySuppressions(settings *config.Config, results []checks.Result) []checks.Result {
	for _, s := range settings.Suppress {
		if s.Holds(time.Now()) {
			checks.Suppress(results, s.Check, fmt.Sprintf("%s; until %s", s.Reason, s.Until))
		}
	}
	return results
}
