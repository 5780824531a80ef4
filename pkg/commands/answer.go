package commands

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/collect"
	"github.com/vipctl/vipctl/pkg/report"
)

// answer prints the document that ask returns for the cluster, and returns its exit code. For several contexts, it prints a
// list with a document for each. kind is that of the document.
func answer[D any](ctx context.Context, f *factory.Factory, kind string, ask func(context.Context, *factory.Factory) (*D, cli.ExitCode, error)) error {
	if _, err := f.Format(new(D)); err != nil {
		return err
	}
	stop := f.Streams.Waiting("Querying the cluster")
	defer stop()
	if f.Flags.SeveralContexts() {
		items, code, err := askEach(ctx, f, ask)
		stop()
		if err != nil {
			return err
		}
		return cmp.Or(f.Write(report.NewList(kind, items)), cli.Exit(code))
	}
	doc, code, err := ask(ctx, f)
	stop()
	if doc == nil || isOnlyError(f, err) {
		return err
	}
	return cmp.Or(f.Write(doc), err, cli.Exit(code)) // err: the snapshot could not be saved, or no Talos node answers
}

// isOnlyError reports whether stdout gets nothing but the error: with exit code 1, programs expect a document of kind
// Error. People also see what else was found.
func isOnlyError(f *factory.Factory, err error) bool {
	_, isSilence := errors.AsType[*collect.NobodyError](err)
	return isSilence && !f.ForPeople()
}

// askEach asks the selected contexts in parallel. It returns the results in the order of the contexts, and the worst exit
// code. A context that could not be asked counts as ExitFailed, so a bad verdict on another outweighs it.
func askEach[D any](ctx context.Context, f *factory.Factory, ask func(context.Context, *factory.Factory) (*D, cli.ExitCode, error)) ([]report.Item[D], cli.ExitCode, error) {
	names, open, err := f.Contexts()
	if err != nil {
		return nil, 0, err
	}
	items, codes := make([]report.Item[D], len(names)), make([]cli.ExitCode, len(names))
	var group errgroup.Group
	group.SetLimit(factory.MaxParallel)
	for i, name := range names {
		group.Go(func() error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			doc, code, err := ask(ctx, open(name))
			if err != nil {
				code = cli.ExitFailed
				items[i].Failure = report.NewError(err.Error(), factory.HintForOne(cli.HintOf(err)), int(cli.CodeOf(err)))
				items[i].Failure.Context = name
			} else {
				items[i].Document = doc
			}
			codes[i] = code
			return ctx.Err()
		})
	}
	err = group.Wait()
	return items, cli.Worst(codes...), err
}

// warnOfEndpoints warns about endpoints that are not control plane nodes, or that are the VIP itself.
func warnOfEndpoints(streams *cli.Streams, snap *cluster.Snapshot) {
	warned := false
	for _, e := range snap.Endpoints {
		switch onVIP := slices.ContainsFunc(snap.VIPs, func(v cluster.VIP) bool { return slices.Contains(e.Addresses, v.Addr) }); {
		case onVIP:
			streams.Errorf("warning: Talos endpoint %s is the VIP, which is unreachable during a failover or when etcd is down", e.Name)
		case e.Error != "":
			streams.Errorf("warning: Talos endpoint %s is not a control plane node: %s", e.Name, e.Error)
		default:
			continue
		}
		warned = true
	}
	if warned {
		streams.Errorf("hint: use the addresses of the control plane nodes as endpoints:")
		streams.Errorf("  $ talosctl --context %s config endpoint ADDRESS...", text.ShellQuote(snap.Context))
	}
}
