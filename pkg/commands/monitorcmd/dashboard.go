package monitorcmd

import (
	"bytes"
	"cmp"
	"context"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/monitor/dashboard"
	"github.com/vipctl/vipctl/internal/monitor/watch"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/runs"
)

func newDashboardCommand(f *factory.Factory, status func(context.Context, *factory.Factory) error) *cobra.Command {
	return &cobra.Command{
		Use:   "dashboard",
		Short: "Watch the VIP and nodes live during maintenance or an outage",
		Long: `Show a live view of the VIP's owner or downtime, the health of each control
plane node, whether each node is safe to reboot, and any problems. Keep it open
while you reboot a node or handle an outage. The dashboard is read-only.

Press ? for help and q to quit. With multiple contexts, the dashboard starts
with a list of clusters. Press Enter to open one.

When not run in a terminal, or with --output, the dashboard prints the same
output as "vipctl status" and exits.`,
		Example: `  vipctl dashboard
  vipctl dashboard --all-contexts`,
		Args: cobrautil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case os.Getenv(dashboardChildEnv) != "":
				return runDashboard(cmd.Context(), f)
			case !f.Streams.Interactive, f.Streams.Width() == 0, cmd.Flags().Changed("output"):
				return status(cmd.Context(), f)
			default:
				return runInChildProcess(cmd.Context())
			}
		},
	}
}

// dashboardChildEnv is the environment variable that marks the child process that draws the dashboard.
const dashboardChildEnv = "VIPCTL_DASHBOARD"

// terminalReset resets the terminal modes that the dashboard sets: two extended keyboard protocols, bracketed
// paste, the alternate screen, the hidden cursor and colors.
const terminalReset = "\x1b[<u\x1b[>4m\x1b[?2004l\x1b[?1049l\x1b[?25h\x1b[m"

// runInChildProcess runs this command again in a child process, so that the terminal can be restored even
// after a crash.
func runInChildProcess(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	before, err := term.GetState(int(os.Stdin.Fd()))
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, self, os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(os.Environ(), dashboardChildEnv+"=1")
	var stderr bytes.Buffer // buffered, because the dashboard would hide it
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, &stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 2 * time.Second
	err = cmd.Run()
	if after, unknown := term.GetState(int(os.Stdin.Fd())); unknown != nil || *after != *before { // the child did not restore the terminal
		_, _ = os.Stdout.WriteString(terminalReset)
		_ = term.Restore(int(os.Stdin.Fd()), before)
	}
	_, _ = stderr.WriteTo(os.Stderr)
	if ended, ok := err.(*exec.ExitError); ok && ended.ExitCode() > 0 { //nolint:errorlint // of this very process
		return cli.Exit(cli.ExitCode(ended.ExitCode()))
	}
	return err
}

// runDashboard shows the dashboard until the user quits.
func runDashboard(ctx context.Context, f *factory.Factory) error {
	clusters, err := selectClusters(f, 0, false)
	if err != nil {
		return err
	}
	var (
		mu      sync.Mutex // guards events
		events  []monitor.Event
		ongoing []monitor.Event
		running sync.WaitGroup
		watches []*watch.Watch
	)
	// Start with the records of a monitor on this machine, if there are any.
	if contents, err := readJournal(f, (&monitorOptions{}).stateDir(), time.Now().Add(-time.Hour)); err == nil {
		events, ongoing = selectRecentEvents(contents.Events, contents.Mark, time.Now())
	}
	watching, end := context.WithCancel(ctx)
	defer running.Wait()
	defer end()
	for _, c := range clusters {
		c.PollInterval = min(c.PollInterval, max(10*time.Second, time.Duration(len(clusters))*time.Second))
		c.Unfinished = slices.DeleteFunc(slices.Clone(ongoing), func(e monitor.Event) bool { return e.Context != c.Context })
		c.Publish = func(monitor.Event) {}
		c.Store = func(e monitor.Event) {
			mu.Lock()
			defer mu.Unlock()
			events = append(events, e)
		}
		w := watch.New(c)
		watches = append(watches, w)
		running.Go(func() { w.Run(watching) })
	}
	return dashboard.Run(ctx, dashboard.Source{
		Clusters:      func() []watch.State { return watch.States(watches) },
		IsLocked:      clusterlock.IsLocked,
		DrillDowntime: drillDowntime,
		Events: func() []monitor.Event {
			mu.Lock()
			defer mu.Unlock()
			return slices.Clip(events)
		},
	}, f.Streams.In, f.Streams.Out, f.Streams.Color)
}

// drillDowntime returns the downtime that the last run reports for an outage, or "". A run probes more often than the
// dashboard, whose own figure would differ.
func drillDowntime(vip string, at time.Time) string {
	var doc report.DrillReport
	if run, err := runs.Find(runs.Last); err != nil || run.ReadReport(&doc) != nil || doc.VIP != vip {
		return ""
	}
	return doc.DowntimeAt(at)
}

// selectRecentEvents returns the events of the last hour, plus the older events that are still relevant: the
// latest Watching event of each VIP and all events that have not ended. It also returns the ongoing outages
// that the new watches resume (see monitor.EventsLeftOpen). mark is the last time at which the recording monitor
// was running.
func selectRecentEvents(events []monitor.Event, mark, now time.Time) (recent, ongoing []monitor.Event) {
	isRunning := now.Sub(mark) <= 2*markInterval
	if isRunning {
		mark = now
	}
	ongoing, closing := monitor.EventsLeftOpen(events, mark, now)
	if isRunning { // the running monitor may still determine the cause of an outage
		closing = slices.DeleteFunc(closing, func(e monitor.Event) bool { return e.Type != monitor.Gap })
	}
	later := map[string]bool{}
	for _, e := range slices.Backward(slices.Concat(events, closing)) {
		about := cmp.Or(e.ID, e.Context+" "+e.VIP)
		isOver := later[about] || (e.Type != monitor.Watching && e.Seconds != nil)
		if later[about] = true; !isOver || now.Sub(e.At) <= time.Hour {
			recent = append(recent, e)
		}
	}
	slices.Reverse(recent)
	return recent, ongoing
}
