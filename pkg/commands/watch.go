package commands

import (
	"context"
	"syscall"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/observer/ownerwatch"
	"github.com/vipctl/vipctl/internal/util/neterror"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
)

// watchOwner prints the current owners and then every change, until it is interrupted or stdout is closed.
func watchOwner(ctx context.Context, f *factory.Factory) error {
	format, err := f.OutputFormat(report.OwnershipEvent{})
	if err != nil {
		return err
	}
	o, err := f.NewObserver(observer.CollectOptions{Facts: talos.Elections, StopEarly: true})
	if err != nil {
		return err
	}
	reading, end := factory.CancelOnClosedOutput(ctx, f.Streams)
	defer end()
	first, err := o.CollectAndConfirm(reading)
	if err == nil {
		err = f.Flags.ResolveNodes(reading, first.Snapshot, false)
	}
	if err == nil {
		factory.WarnAboutEndpoints(f.Streams, first.Snapshot)
		if len(first.VIPs) == 0 {
			f.Streams.Errorf("warning: no VIP found yet; use --vip ADDRESS to specify one")
		}
		for _, v := range first.VIPs {
			if v.API == checks.APINotObservable {
				f.Streams.Errorf("warning: the API at %s is not checked: %s", v.Addr, v.APIReason)
			}
		}
		write := newEventWriter(f, format, first)
		watch := ownerwatch.New(o, func(e report.OwnershipEvent) error {
			// A full pipe must not block Ctrl-C.
			_, err := factory.RunInterruptibly(reading.Done(), func() (any, error) { return nil, write(e) })
			return err
		})
		watch.MergesMoves = f.IsTableOutput()
		err = watch.Run(reading, first)
	}
	switch {
	case ctx.Err() != nil:
		return cli.Exit(cli.ExitInterrupted) // Ctrl-C is the usual way to stop watching
	case reading.Err() != nil, neterror.Is(err, syscall.EPIPE):
		return nil // the reader, such as head(1), has closed stdout
	default:
		return err
	}
}

// newEventWriter returns a function that prints an event as a table row, or as a document in a machine-readable format.
func newEventWriter(f *factory.Factory, format string, first *checks.Assessment) func(report.OwnershipEvent) error {
	if !f.IsTableOutput() {
		return func(e report.OwnershipEvent) error { return f.WriteStreamDocument(format, e) }
	}
	table := report.NewEventTable(f.Style(), report.NewOwnership(first), format == report.Wide)
	return func(e report.OwnershipEvent) error { return table.Write(f.Streams.Out, e) }
}
