package monitorcmd

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/monitor/notify"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/internal/util/userfile"
)

// notifyOptions holds the notification flags. The URLs contain secrets, so errors do not quote them.
type notifyOptions struct {
	URLs      []string
	File      string
	After     time.Duration
	Test      bool
	Heartbeat string

	services  []*notify.Service
	heartbeat *notify.Heartbeat // nil if heartbeats are disabled
}

func (o *notifyOptions) registerFlags(fs *pflag.FlagSet) {
	fs.StringArrayVar(&o.URLs, "notify", nil,
		"URL to notify when the VIP goes down and recovers, such as ntfy://HOST/TOPIC (repeatable, default $VIPCTL_NOTIFY)")
	fs.StringVar(&o.File, "notify-file", "", "file with one notification URL per line")
	fs.DurationVar(&o.After, "notify-after", 5*time.Second, "minimum downtime before a notification is sent")
	fs.BoolVar(&o.Test, "notify-test", false, "send a test notification to each notification URL and exit")
	fs.StringVar(&o.Heartbeat, "heartbeat", "", "heartbeat URL to request every 30s as long as the monitor can query all clusters (default $VIPCTL_HEARTBEAT)")
}

// describe states which events the monitor notifies.
func (o *notifyOptions) describe() string {
	services := text.Count(len(o.services), "service", "services")
	if o.After == 0 {
		return "Notifying " + services + " of every outage and every move of the VIP."
	}
	return fmt.Sprintf("Notifying %s when the VIP is down for %s or longer, of a split brain, and after each fast failover. "+
		"To include graceful moves, add --notify-after 0.", services, text.ExactDuration(o.After))
}

// complete parses all URLs, so that errors are reported before the monitor starts.
func (o *notifyOptions) complete(fs *pflag.FlagSet) error {
	if err := factory.RejectEmpty(fs, "notify", "notify-file", "heartbeat"); err != nil {
		return err
	}
	if o.After < 0 {
		return usererr.WithHint(usererr.Usagef("--notify-after must not be negative, got %s", text.ExactDuration(o.After)),
			"use a duration such as --notify-after 30s")
	}
	for _, raw := range o.URLs {
		if err := o.addURL("--notify", raw); err != nil {
			return err
		}
	}
	if o.File != "" {
		lines, err := userfile.Read(o.File, 1<<20)
		if err != nil {
			return usererr.WithHint(asUsageError("--notify-file", err), "specify a file with one URL per line")
		}
		if err := o.addURLs(o.File, string(text.ToUTF8(lines))); err != nil {
			return err
		}
	}
	if len(o.URLs) == 0 && o.File == "" {
		if err := o.addURLs("VIPCTL_NOTIFY", os.Getenv("VIPCTL_NOTIFY")); err != nil {
			return err
		}
	}
	from := "--heartbeat"
	if o.Heartbeat == "" {
		from, o.Heartbeat = "VIPCTL_HEARTBEAT", os.Getenv("VIPCTL_HEARTBEAT")
	}
	if o.Heartbeat == "" {
		return nil
	}
	var err error
	o.heartbeat, err = notify.ParseHeartbeat(strings.TrimSpace(o.Heartbeat))
	return asUsageError(from, err)
}

// addURLs adds the whitespace-separated URLs in a text. Lines that begin with # are comments.
func (o *notifyOptions) addURLs(from, urls string) error {
	n := 0
	for line := range strings.Lines(urls) {
		n++
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		for raw := range strings.FieldsSeq(line) {
			if err := o.addURL(fmt.Sprintf("%s, line %d", from, n), raw); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o *notifyOptions) addURL(from, raw string) error {
	services, err := notify.ParseServices(raw)
	o.services = append(o.services, services...)
	return asUsageError(from, err)
}

// asUsageError wraps err as a usage error for the named flag or environment variable. It returns nil if err
// is nil.
func asUsageError(from string, err error) error {
	if err == nil {
		return nil
	}
	return &usererr.UsageError{Err: fmt.Errorf("%s: %w", from, err)}
}

// sendTestNotifications sends a test message to each service and prints the results.
func sendTestNotifications(ctx context.Context, f *factory.Factory, opts *monitorOptions) error {
	services, cluster := opts.Notify.services, opts.ClusterName
	if len(services) == 0 {
		return usererr.WithHint(usererr.Usagef("--notify-test requires a notification URL"),
			"specify one with --notify URL, --notify-file FILE or VIPCTL_NOTIFY")
	}
	if f.Flags.Output != "table" {
		return usererr.WithHint(usererr.Usagef("--notify-test does not support --output"),
			"omit --output. Exit code 0 means that all notifications were delivered")
	}
	if cluster == "" && !f.Flags.HasMultipleContexts() {
		if cfg, err := f.Talosconfig(); err == nil { // a talosconfig is optional for this test
			cluster = cfg.Context
		}
	}
	refused := 0
	for _, s := range services {
		within, cancel := context.WithTimeout(ctx, 70*time.Second) // exceeds the timeout of Send, except for email
		err := s.Send(within, notify.WithClusterName(cluster, "This is a test notification from vipctl monitor."))
		cancel()
		if ctx.Err() != nil {
			return cli.Exit(cli.ExitInterrupted)
		}
		result := "delivered"
		if err != nil {
			refused++
			result = "failed: " + err.Error()
		}
		_, _ = fmt.Fprintln(f.Streams.Out, text.Printable(s.Name+": "+result))
	}
	if refused > 0 {
		return fmt.Errorf("failed to deliver the test notification to %s", text.Count(refused, "service", "services"))
	}
	return nil
}
