// Package web serves the monitor's status page and Prometheus metrics.
package web

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	toolkit "github.com/prometheus/exporter-toolkit/web"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/monitor/watch"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/userfile"
)

// Site serves the page at /, and the metrics at /metrics.
type Site struct {
	*http.ServeMux
	*metrics
	summarize func(now time.Time) ([]monitor.Summary, time.Time)
	rendering sync.Mutex // keeps concurrent requests from multiplying the memory
}

// New returns a site that calls clusters for the current state, and summarize for the history, whenever a
// request needs them.
func New(clusters func() []watch.State, summarize func(now time.Time) ([]monitor.Summary, time.Time)) *Site {
	s := &Site{ServeMux: http.NewServeMux(), metrics: newMetrics(clusters), summarize: summarize}
	registry := prometheus.NewRegistry()
	registry.MustRegister(s.metrics, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	s.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	s.HandleFunc("GET /{$}", s.servePage)
	s.HandleFunc("GET /-/healthy", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("ok\n")) })
	return s
}

// ValidateConfig returns an error if the web configuration file is unusable. An empty path is valid.
func ValidateConfig(configFile string) error {
	if configFile == "" {
		return nil
	}
	err := userfile.Check(configFile, 1<<20) // the file is reread for each connection
	if err == nil {
		err = toolkit.Validate(configFile)
	}
	if _, isFile := errors.AsType[*fs.PathError](err); err == nil || isFile {
		return err
	}
	return errors.New(text.OneLine(text.StripQuotedValues(err.Error()))) // the file holds passwords
}

// Serve serves HTTP on the listener until ctx is canceled. configFile is an optional Prometheus web
// configuration file that enables TLS and basic authentication.
func (s *Site) Serve(ctx context.Context, l net.Listener, configFile string) error {
	server := &http.Server{Handler: s, ReadHeaderTimeout: 10 * time.Second}
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	err := toolkit.Serve(l, server, &toolkit.FlagConfig{WebConfigFile: &configFile}, slog.New(slog.DiscardHandler))
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}
