// Package monitorcmd implements the commands that watch VIPs continuously: monitor and dashboard.
package monitorcmd

import (
	"cmp"
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/adrg/xdg"
	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/kubelet"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/monitor/journal"
	"github.com/vipctl/vipctl/internal/monitor/notify"
	"github.com/vipctl/vipctl/internal/monitor/watch"
	"github.com/vipctl/vipctl/internal/monitor/web"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
)

// monitorOptions holds the flags of the monitor command.
type monitorOptions struct {
	State        string
	Keep         string
	Exec         string
	PollInterval time.Duration
	Listen       string // address for the status page and metrics, or "" to disable them
	WebConfig    string // Prometheus web configuration file for Listen
	Notify       notifyOptions
	// ClusterName, if set, replaces the context name in all output.
	ClusterName string
	// clusters holds the names of the monitored clusters. It is nil until they are known.
	clusters []string
	// FastFailover enables moving a VIP away from a node that does not serve it.
	FastFailover bool
}

// New returns the dashboard and monitor commands. The dashboard calls status to print the cluster status once
// when it cannot run interactively.
func New(f *factory.Factory, status func(context.Context, *factory.Factory) error) []*cobra.Command {
	return []*cobra.Command{
		f.WithOutputFormats(&report.StatusReport{}, f.WithMultiClusterFlags(newDashboardCommand(f, status))),
		f.WithMultiClusterFlags(newMonitorCommand(f)),
	}
}

func newMonitorCommand(f *factory.Factory) *cobra.Command {
	opts := &monitorOptions{}
	cmd := &cobra.Command{
		Use:   "monitor",
		Short: "Record VIP outages and failovers, with their duration and cause",
		Long: `Watch each VIP until interrupted, and record every outage and failover with its
downtime, the old and new owner, and the cause. The monitor probes the VIP every
second, and every 20ms after a failed probe. The nodes report ownership changes.
The checks of "vipctl doctor" run once a minute.

With --fast-failover, the monitor also moves the VIP when its owner fails. This
takes about a second, or longer if the owner is the etcd leader. Talos alone
takes about a minute. The monitor prints "Fast failover is ready" once it can
move the VIP.

With --listen, the monitor serves a status page at / and Prometheus metrics at
/metrics. No port is opened by default.

With --notify, the monitor sends a notification when a VIP goes down or has a
split brain, and when it recovers. The URLs use the Shoutrrr format. They
contain secrets, so you can also pass them with --notify-file or VIPCTL_NOTIFY:

  ` + strings.Join(notify.URLFormats(), "\n  ") + `

Records are kept for 400 days. Use "vipctl monitor report" to view them. Periods
in which no monitor was running are recorded as gaps, which count as neither
uptime nor downtime. A period in which no node was reachable is also a gap,
unless the nodes' boot times show afterward that it was an outage.

The monitor requires the os:reader role, or os:admin with --fast-failover.
Credentials are reloaded when their file changes.`,
		Example: `  vipctl monitor
  vipctl monitor --fast-failover
  vipctl monitor --listen 127.0.0.1:9633
  vipctl monitor --notify ntfy://ntfy.example.org/vip
  vipctl monitor --notify-file urls.txt --notify-test
  vipctl monitor --exec ./on-event.sh
  vipctl monitor --all-contexts
  vipctl monitor -o json
  vipctl monitor report --since 30d`,
		Args: cobrautil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := opts.Notify.complete(cmd.Flags()); err != nil {
				return err
			}
			if opts.Notify.Test {
				return sendTestNotifications(cmd.Context(), f, opts)
			}
			return runMonitor(cmd.Context(), f, opts)
		},
	}
	cmd.PersistentFlags().StringVar(&opts.State, "state", "",
		"directory for the monitor's records (default $STATE_DIRECTORY, or else $XDG_STATE_HOME/vipctl/monitor)")
	flags := cmd.Flags()
	flags.StringVar(&opts.Keep, "keep", "400d", "how long to keep outage and failover records")
	flags.StringVar(&opts.Exec, "exec", "", "shell command to run for each event, with the event as JSON on stdin")
	flags.DurationVar(&opts.PollInterval, "look-every", 0,
		"interval between runs of the doctor checks (default 1m, or 0.5s per cluster with more than 120 clusters)")
	flags.StringVar(&opts.Listen, "listen", "", "address to serve the status page and metrics on, such as 127.0.0.1:9633")
	flags.StringVar(&opts.WebConfig, "web.config.file", "", "Prometheus web configuration file that enables TLS and basic authentication for --listen")
	flags.BoolVar(&opts.FastFailover, "fast-failover", false,
		"move the VIP when its owner is unreachable or stops serving the Kubernetes API (requires the os:admin role)")
	flags.StringVar(&opts.ClusterName, "cluster-name", "",
		"cluster name to use in notifications, metrics and records (default: the talosconfig context name, or \"default\" when running in a pod)")
	opts.Notify.registerFlags(flags)
	cmd.AddCommand(f.WithOutputFormats(&report.MonitorReport{}, f.MakeInterruptible(newMonitorReportCommand(f, opts))))
	return cmd
}

// journalHeader is the first line of a monitor's journal.
var journalHeader = journal.Header{APIVersion: report.APIVersion, Kind: "MonitorJournal"}

// journalContents is the result of readJournal.
type journalContents struct {
	journal.Status
	monitor.Digest
}

// readJournal reads the journal in a directory. The returned mark is the last time at which a monitor was
// running. A later event advances the mark, because the stored mark may be missing or may predate a clock
// correction. For from, see monitor.Digest.
func readJournal(f *factory.Factory, dir string, from time.Time) (contents journalContents, err error) {
	contents.From = from
	contents.Status, err = journal.Read(dir, journalHeader, func(e monitor.Event) bool {
		contents.Add(e, time.Now())
		return true
	})
	if contents.MarkErr != nil {
		f.Streams.Errorf("warning: cannot determine when the monitor last ran: %v", contents.MarkErr)
	}
	if contents.Broken > 0 {
		f.Streams.Errorf("warning: skipped %s in %s", text.Count(contents.Broken, "unreadable record", "unreadable records"), dir)
	}
	now := monitor.NowOrLatestEventTime(contents.Events, time.Now())
	for _, e := range contents.Events {
		if e.At.After(contents.Mark) && !e.At.After(now) {
			contents.Mark = e.At
		}
	}
	return contents, err
}

const (
	// heartbeat is how often the connection to each node is checked. Nodes report address changes
	// immediately.
	heartbeat = 5 * time.Second
	// markInterval is how often the monitor writes its liveness mark. A late mark reveals a gap in
	// monitoring.
	markInterval  = 10 * time.Second
	pruneInterval = 24 * time.Hour
	// readinessInterval is how often a starting monitor checks whether fast failover is ready. A watch updates its state
	// equally often.
	readinessInterval = 200 * time.Millisecond
)

// stateDir returns the journal directory. systemd sets STATE_DIRECTORY for a service.
func (o *monitorOptions) stateDir() string {
	if named := cmp.Or(o.State, os.Getenv("STATE_DIRECTORY")); named != "" {
		return named
	}
	return filepath.Join(xdg.StateHome, "vipctl", "monitor")
}

// runMonitor watches the VIPs of each cluster until ctx is canceled.
func runMonitor(ctx context.Context, f *factory.Factory, opts *monitorOptions) error {
	format, err := f.OutputFormat(report.MonitorEvent{})
	if err != nil {
		return err
	}
	keep, err := factory.ParseAge("keep", opts.Keep)
	if err != nil {
		return err
	}
	if opts.PollInterval < 0 {
		return usererr.WithHint(usererr.Usagef("--look-every must not be negative, got %s", text.ExactDuration(opts.PollInterval)),
			"use an interval such as --look-every 1m")
	}
	if opts.Exec != "" {
		if _, err := exec.LookPath("sh"); err != nil { // the container image has no shell
			return usererr.WithHint(usererr.Usagef("--exec requires a shell, but sh was not found in PATH"), "use --notify URL, which does not require a shell")
		}
	}
	f.Flags.Heartbeat = heartbeat
	clusters, err := selectClusters(f, opts.PollInterval, opts.FastFailover)
	if err != nil {
		return err
	}
	switch {
	case opts.ClusterName != "" && len(clusters) > 1:
		return usererr.WithHint(usererr.Usagef("--cluster-name requires a single cluster, but %d are selected", len(clusters)),
			"omit --cluster-name to name each cluster after its context")
	case opts.ClusterName != "":
		clusters[0].Context = opts.ClusterName
	}
	var listener net.Listener
	if opts.Listen != "" {
		if listener, err = listen(opts); err != nil {
			return err
		}
		defer func() { _ = listener.Close() }()
	}
	for _, c := range clusters {
		opts.clusters = append(opts.clusters, c.Context)
	}
	rec, err := openRecorder(f, opts, format, keep)
	if err != nil {
		return err
	}
	if opts.FastFailover {
		f.Streams.Errorf("Fast failover is enabled. Checking access to the cluster.")
	}
	err = watchClusters(ctx, clusters, rec, listener, opts)
	return cmp.Or(rec.close(), err)
}

// listen opens the port before monitoring starts, so that configuration errors are reported immediately.
func listen(opts *monitorOptions) (net.Listener, error) {
	if err := web.ValidateConfig(opts.WebConfig); err != nil {
		return nil, usererr.WithHint(asUsageError("--web.config.file", err), "specify a file in the Prometheus web configuration format")
	}
	if _, _, err := net.SplitHostPort(opts.Listen); err != nil {
		return nil, usererr.WithHint(usererr.Usagef("--listen: expected HOST:PORT, got %q", opts.Listen), "for example, --listen 127.0.0.1:9633")
	}
	l, err := net.Listen("tcp", opts.Listen)
	if err != nil {
		return nil, usererr.WithHint(asUsageError("--listen", err), "specify an address with an unused port, such as 127.0.0.1:9633")
	}
	return l, nil
}

// selectClusters returns a watch configuration for each cluster that the flags select.
func selectClusters(f *factory.Factory, pollInterval time.Duration, fastFailover bool) ([]watch.Cluster, error) {
	var names []string
	open := func(string) *factory.Factory { return f }
	if f.Flags.HasMultipleContexts() {
		var err error
		if names, open, err = contextsWithReload(f); err != nil {
			return nil, err
		}
	} else {
		cfg, err := f.Talosconfig()
		if err != nil { // report configuration errors immediately
			return nil, err
		}
		names = []string{cfg.Context}
		f.Flags.Contexts = names // pin the context, in case the file's current context changes
	}
	if pollInterval == 0 { // a poll takes about 15ms of CPU time
		pollInterval = max(time.Minute, time.Duration(len(names))*500*time.Millisecond)
	}
	semaphore := make(chan struct{}, factory.MaxParallel)
	var (
		clusters         []watch.Cluster
		suspectedOutages atomic.Int32
	)
	for _, name := range names {
		if fastFailover {
			if err := checkFastFailoverAccess(open(name)); err != nil {
				return nil, err
			}
		}
		clusters = append(clusters, watch.Cluster{
			Context: name, PollInterval: pollInterval, SuspectedOutages: &suspectedOutages, FastFailover: fastFailover,
			RequestInterval: min(10*time.Second, time.Duration(len(names))*30*time.Millisecond), // a request takes about 0.7ms of CPU time
			Poll: func(ctx context.Context, facts talos.Facts) (watch.Observation, error) {
				semaphore <- struct{}{}
				defer func() { <-semaphore }()
				return pollCluster(ctx, open(name), facts)
			},
			Discover: func(ctx context.Context) (watch.Observation, error) { return discoverCluster(ctx, open(name)) },
		})
	}
	return clusters, nil
}

// checkFastFailoverAccess returns an error if the talosconfig does not allow revoking etcd leases, which
// --fast-failover requires.
func checkFastFailoverAccess(f *factory.Factory) error {
	cfg, err := f.Talosconfig()
	if err != nil {
		return err
	}
	if cfg.Forwarded {
		return usererr.Refusef("--fast-failover requires direct access to etcd, but context %s uses a proxy such as Omni", cfg.Context)
	}
	if !observer.HasRole(cfg, "os:admin") {
		return usererr.WithHint(
			usererr.Refusef("--fast-failover requires the os:admin role to revoke etcd leases, but context %s has %s",
				cfg.Context, strings.Join(cfg.Roles(), ", ")),
			"pass a talosconfig that has the os:admin role with --talosconfig")
	}
	return nil
}

// pollCluster collects the state of a cluster and evaluates it as doctor and can-i do.
func pollCluster(ctx context.Context, f *factory.Factory, facts talos.Facts) (watch.Observation, error) {
	o, err := f.NewObserver(observer.CollectOptions{Facts: facts, QueueIfAdmin: true})
	if err != nil {
		return watch.Observation{}, err
	}
	assessment, err := o.CollectAndConfirm(ctx)
	if err != nil {
		return watch.Observation{}, err
	}
	mayReboot, err := assessment.InOrder(checks.Reboot)
	running := clusterlock.Restrict(ctx, o.Kube, assessment.Snapshot, mayReboot)
	config, _ := o.Kube.ProbeTLS()
	return watch.Observation{
		IsDrillRunning: running != nil, RestartKubelet: kubeletRestarter(f, o),
		TLS: config, Token: o.Kube, Authenticated: o.IsAuthenticated(assessment.Snapshot), ProxyTo: o.ProxyTo,
		Assessment: assessment, Nodes: o.Talos, Credentials: o.Talosconfig.Fingerprint(), Expires: o.Talosconfig.Expires(),
		Results: factory.ApplySuppressions(o.Settings, assessment.Run(checks.All())), MayReboot: mayReboot,
	}, err
}

func kubeletRestarter(f *factory.Factory, o *observer.Observer) func(context.Context, cluster.Node) error {
	return func(ctx context.Context, n cluster.Node) error { return kubelet.Restart(ctx, o, n, f.Streams.Errorf) }
}

// discoveryTimeout is how long a node may take to respond during discovery.
const discoveryTimeout = 500 * time.Millisecond

// discoverCluster quickly finds the nodes and the VIPs. Unreachable nodes are discovered through the
// reachable nodes.
func discoverCluster(ctx context.Context, f *factory.Factory) (watch.Observation, error) {
	o, err := f.NewObserver(observer.CollectOptions{Facts: talos.Elections, NodesOnly: true})
	if err != nil {
		return watch.Observation{}, err
	}
	quick := *o.Talosconfig
	quick.Timeout = min(quick.Timeout, discoveryTimeout)
	o.Talosconfig = &quick
	ctx, cancel := context.WithTimeout(ctx, 2*discoveryTimeout) // limits the diagnosis that runs if no node responds
	defer cancel()
	assessment, err := o.Collect(ctx)
	config, _ := o.Kube.ProbeTLS()
	return watch.Observation{
		TLS: config, Assessment: assessment, Nodes: o.Talos, Credentials: quick.Fingerprint(), Expires: quick.Expires(),
		RestartKubelet: kubeletRestarter(f, o),
	}, err
}

// contextsWithReload is like Factory.Contexts, but reloads the talosconfig whenever the file changes. If a
// reload fails, for example because the file is partially written, the previous contents stay in use.
func contextsWithReload(f *factory.Factory) (names []string, open func(name string) *factory.Factory, err error) {
	names, factoryFor, err := f.Contexts()
	if err != nil {
		return nil, nil, err
	}
	file, err := factory.RunInterruptibly(f.Interrupts.First, func() (*talos.File, error) { return talos.Open(f.Flags.Talosconfig) })
	if err != nil {
		return nil, nil, err
	}
	var mu sync.Mutex // guards factoryFor and loadedAt
	loadedAt := modTime(file.Path)
	return names, func(name string) *factory.Factory {
		mu.Lock()
		defer mu.Unlock()
		if written := modTime(file.Path); !written.Equal(loadedAt) {
			if _, again, err := f.Contexts(); err == nil {
				factoryFor, loadedAt = again, written
			}
		}
		return factoryFor(name)
	}, nil
}

// modTime returns the modification time of a file, or the zero time if that is unavailable.
func modTime(path string) time.Time {
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}
