package monitorcmd

import (
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/monitor/journal"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/report"
)

func newMonitorReportCommand(f *factory.Factory, opts *monitorOptions) *cobra.Command {
	var since string
	cmd := &cobra.Command{
		Use:   "report",
		Short: "Show VIP availability and recorded outages",
		Long: `Show the outages that "vipctl monitor" recorded on this host, with their
downtime and cause. The monitor does not need to be stopped.

Availability is the percentage of monitored time in which the VIP was reachable.
Gaps in monitoring are excluded.`,
		Example: `  vipctl monitor report
  vipctl monitor report --since 7d
  vipctl monitor report -o json | jq '.vips[].outages[]'`,
		Args: cobrautil.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			age, err := factory.ParseAge("since", since)
			if err != nil {
				return err
			}
			return writeMonitorReport(f, opts.stateDir(), age)
		},
	}
	cmd.Flags().StringVar(&since, "since", "30d", "period to report on, such as 30d or 12h")
	return cmd
}

// maxMarkLag is the age of the mark above which the records count as incomplete.
const maxMarkLag = markInterval + 2*time.Second

// writeMonitorReport reports on the last age of the records in a directory.
func writeMonitorReport(f *factory.Factory, dir string, age time.Duration) error {
	contents, err := readJournal(f, dir, time.Now().Add(-age))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return usererr.WithHint(usererr.Usagef("no monitor records found in %s", dir), `run "vipctl monitor" first, or specify its directory with --state`)
	case err != nil:
		return err
	}
	for _, archive := range journal.ListArchives(dir) {
		f.Streams.Errorf("warning: older records were archived. To show them:")
		f.Streams.WriteLines([]string{"$ vipctl monitor report --state " + text.ShellQuote(archive)})
	}
	events, mark, now := contents.Events, contents.Mark, monitor.NowOrLatestEventTime(contents.Events, time.Now())
	from, to, missing := now.Add(-age), now, time.Duration(0)
	switch lag := now.Sub(mark); {
	case mark.IsZero() || lag < 0:
	case lag > maxMarkLag:
		f.Streams.Errorf("warning: there are no records since %s. The monitor is not running, or cannot write to %s", mark.Local().Format(time.DateTime), dir)
		to, missing = mark, min(lag, age)
	case len(events) > 0: // the monitor is running, and may be evaluating an outage that it has not recorded yet
		to = slices.MaxFunc([]time.Time{mark, events[len(events)-1].At.Add(time.Millisecond)}, time.Time.Compare)
	}
	doc := report.NewMonitorReport(monitor.BuildRecords(events, from, to), from, to)
	for i := range doc.VIPs {
		doc.VIPs[i].UnobservedSeconds += missing.Seconds()
	}
	return f.WriteDocument(doc)
}
