package drillcmd

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/timeout"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
	"github.com/vipctl/vipctl/pkg/report"
)

// The length of the test outage, and how long the port accepts connections before and after the outage.
const (
	selftestOutage = 500 * time.Millisecond
	selftestMargin = 2 * time.Second
)

func newSelftestCommand(f *factory.Factory) *cobra.Command {
	pacer := probe.Pacer{}
	cmd := &cobra.Command{
		Use:   "selftest",
		Short: "Check whether this host can measure a failover",
		Long: `selftest closes a loopback port for half a second and measures the outage in the
same way as failover-test. It reports how many probes were sent late, and
whether the actual duration is within the measured bounds.`,
		Example: "  vipctl selftest",
		Args:    cobrautil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if pacer.Interval < time.Millisecond || pacer.Timeout < time.Millisecond {
				return usererr.WithHint(usererr.Usagef("--interval and --probe-timeout must be at least 1ms"), "for example, --interval 20ms")
			}
			stop := f.Streams.Waiting("Measuring a test outage")
			doc, err := runSelftest(cmd.Context(), pacer)
			stop()
			if err != nil {
				return err
			}
			code := cli.ExitOK
			if !doc.Good {
				code = cli.ExitInconclusive
			}
			return cmp.Or(f.WriteDocument(doc), cli.Exit(code))
		},
	}
	cmd.Flags().DurationVar(&pacer.Interval, "interval", 20*time.Millisecond, "interval between probes")
	cmd.Flags().DurationVar(&pacer.Timeout, "probe-timeout", timeout.Connect, "timeout for each probe")
	return cmd
}

// runSelftest creates an outage of known length on a loopback port and measures it.
func runSelftest(ctx context.Context, pacer probe.Pacer) (*report.Selftest, error) {
	port, err := listenAndAccept("127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	at := netip.MustParseAddrPort(port.Addr().String())
	clock, samples := probe.NewClock(), probe.Recorder{}
	probing, stop := context.WithCancel(ctx)
	defer stop()
	var prober sync.WaitGroup
	prober.Go(func() { probe.Run(probing, clock, pacer, probe.TCP{Addr: at}, samples.Add) })

	err = pause.For(ctx, selftestMargin)
	from := clock.Now()
	_ = port.Close()
	err = errors.Join(err, pause.For(ctx, selftestOutage))
	port, failed := listenAndAccept(at.String())
	to := clock.Now()
	if err := errors.Join(err, failed); err != nil {
		return nil, err
	}
	defer port.Close()
	if err := pause.For(ctx, selftestMargin); err != nil {
		return nil, err
	}
	stop()
	prober.Wait()
	m := outage.Measure(samples.Samples(0), outage.Config{Fault: from, Settle: selftestMargin / 2, Interval: pacer.Interval, Timeout: pacer.Timeout})
	return report.NewSelftest(m, from, to-from, pacer.Interval+pacer.Timeout), nil
}

// listenAndAccept opens a listener that accepts and immediately closes connections until the listener is
// closed.
func listenAndAccept(address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_ = conn.Close()
		}
	}()
	return l, nil
}
