package commands

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/backup"
	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/report"
)

func newEtcdVerifyCommand(f *factory.Factory) *cobra.Command {
	return f.WithOutputFormats(&report.EtcdVerification{}, &cobra.Command{
		Use:   "verify FILE...",
		Short: "Check whether existing etcd backups can be restored",
		Long: `Verify the checksum, pages and records of each file, and show its revision. This
command needs no cluster, and never changes a file.

FILE is a copy from "vipctl etcd backup", a snapshot from talosctl, or an etcd
database file. Decompress or decrypt it first. Among the copies of one cluster
since its last restore, the highest revision has the latest data.

The exit code is 1 unless every file is valid. -o name prints the path of each
valid file.`,
		Example: `  vipctl etcd verify backups/*.snapshot
  vipctl etcd verify backups/*.snapshot -o json`,
		Args:              cobrautil.RangeArgs(1, -1, "at least one file", "backups/*.snapshot"),
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
		RunE:              func(cmd *cobra.Command, paths []string) error { return runEtcdVerify(cmd.Context(), f, paths) },
	})
}

func runEtcdVerify(ctx context.Context, f *factory.Factory, paths []string) error {
	if slices.Contains(paths, "") {
		return usererr.Usagef("a file name is empty")
	}
	if slices.Contains(paths, "-") {
		return usererr.WithHint(usererr.Usagef("cannot verify standard input"), "save the snapshot to a file first")
	}
	doc := &report.EtcdVerification{APIVersion: report.APIVersion, Kind: report.KindEtcdVerification}
	for _, path := range paths {
		f.Streams.Status("Verifying " + path + "...")
		v := backup.VerifyFile(ctx, path)
		f.Streams.Clear()
		if err := ctx.Err(); err != nil {
			return err
		}
		doc.Files = append(doc.Files, report.EtcdFile{
			File: path, State: string(v.State), Error: v.Error, SizeBytes: v.Size, Revision: v.Revision, RaftIndex: v.Index, HasChecksum: v.HasChecksum,
		})
	}
	if err := f.WriteDocument(doc); err != nil {
		return err
	}
	code := cli.ExitOK
	for _, file := range doc.Files {
		if file.Error != "" {
			f.Streams.Errorf("error: %s: %s", file.File, file.Error)
			code = cli.ExitFailed
		} else if !file.HasChecksum {
			f.Streams.Errorf("warning: %s has no checksum, so damaged values go undetected, and a restore requires --recover-skip-hash-check", file.File)
		}
	}
	return cli.Exit(code)
}
