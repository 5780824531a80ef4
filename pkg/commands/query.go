package commands

import (
	"cmp"
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/collect"
	"github.com/vipctl/vipctl/pkg/report"
)

// runQuery runs query against the selected cluster, prints the resulting document and returns the exit code
// as an error. With several contexts, runQuery prints a list with one document of the given kind per context.
func runQuery[D any](ctx context.Context, f *factory.Factory, kind string, query queryFunc[D]) error {
	if _, err := f.OutputFormat(new(D)); err != nil {
		return err
	}
	if f.Flags.Output == report.Name && f.Flags.HasMultipleContexts() {
		return usererr.WithHint(usererr.Usagef("-o name requires a single context"), "select one with --context, or use -o jsonpath")
	}
	stop := f.Streams.Waiting("Querying the cluster")
	defer stop()
	if f.Flags.HasMultipleContexts() {
		items, code, err := queryContexts(ctx, f, query)
		stop()
		if err != nil {
			return err
		}
		return cmp.Or(f.WriteDocument(report.NewList(kind, items)), cli.Exit(code))
	}
	doc, code, err := query(ctx, f)
	stop()
	if doc == nil || shouldPrintOnlyError(f, err) {
		return err
	}
	// A document comes with an error if the snapshot could not be saved or every Talos node is unreachable.
	return cmp.Or(f.WriteDocument(doc), err, cli.Exit(code))
}

// queryFunc queries one cluster and returns the document to print and the exit code.
type queryFunc[D any] func(context.Context, *factory.Factory) (*D, cli.ExitCode, error)

// shouldPrintOnlyError reports whether err replaces the partial result. That is the case if every Talos node
// is unreachable and the output is machine-readable, because scripts expect a document of kind Error with
// exit code 1.
func shouldPrintOnlyError(f *factory.Factory, err error) bool {
	_, allUnreachable := errors.AsType[*collect.NoNodeAvailableError](err)
	return allUnreachable && !f.IsTableOutput()
}

// queryContexts queries the selected contexts in parallel. It returns the results in context order and the
// most severe exit code. A failed query counts as ExitFailed, so a problem found in another context takes
// precedence.
func queryContexts[D any](ctx context.Context, f *factory.Factory, query queryFunc[D]) ([]report.Item[D], cli.ExitCode, error) {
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
			one := open(name)
			doc, code, err := query(ctx, one)
			if err != nil {
				err = one.Flags.Renderer().Hint(err)
				code = cli.ExitFailed
				items[i].Failure = report.NewError(err.Error(), factory.AnnotateSingleContextFlags(usererr.HintOf(err)), int(cli.CodeOf(err)))
				items[i].Failure.Context = name
			} else {
				items[i].Document = doc
			}
			codes[i] = code
			return ctx.Err()
		})
	}
	err = group.Wait()
	return items, cli.WorstExitCode(codes...), err
}
