package commands

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/backup"
	"github.com/vipctl/vipctl/internal/backup/etcddb"
	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
)

func newEtcdBackupCommand(f *factory.Factory) *cobra.Command {
	var keep string
	cmd := &cobra.Command{
		Use:   "backup [DIRECTORY]",
		Short: "Save and verify the data of etcd, with or without quorum",
		Long: `Save the data of etcd in DIRECTORY, or in the current directory, and verify each
copy. This command changes nothing in the cluster, and never replaces a file.
The copies contain your Secrets. On Linux and macOS, only you can read them.
On Windows, they inherit the permissions of the directory.

If etcd has quorum, one snapshot is saved from a healthy member. That requires
only the os:etcd:backup role.

Without quorum, or if the nodes may belong to different etcd clusters, the data
of every reachable node is saved. The output then ends with the next steps, such
as the commands that restore the best copy. That requires the os:admin role.
In every output format, a warning on standard error marks such a backup.

A transfer fails if it receives no data for three times --timeout. The exit code
is 1 unless a copy is valid. -o name prints the path of each valid copy.

To check existing files, use "vipctl etcd verify". For a nightly job that
deletes old copies, and for restoring a copy, see
` + backup.Guide,
		Example: `  vipctl etcd backup
  vipctl etcd backup backups -o name`,
		Args: validateBackupArgs,
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return nil, cobra.ShellCompDirectiveFilterDirs
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := factory.RejectEmpty(cmd.Flags(), "keep"); err != nil {
				return err
			}
			return runEtcdBackup(cmd, f, args, keep)
		},
	}
	cmd.Flags().StringVar(&keep, "keep", "", "if there are several etcd clusters or inconsistent members, print the steps that keep this node's data")
	_ = cmd.RegisterFlagCompletionFunc("keep", cobrautil.CompleteList(f.CompleteNodeNames))
	return f.WithOutputFormats(&report.EtcdBackup{}, f.WithClusterFlags(cmd))
}

func validateBackupArgs(cmd *cobra.Command, args []string) error {
	err := cobrautil.RangeArgs(0, 1, "at most one directory", "backups")(cmd, args)
	if err != nil && args[0] == "verify" {
		return usererr.WithCommandHint(err, "did you mean", "vipctl etcd "+text.ShellJoin(args))
	}
	return err
}

func runEtcdBackup(cmd *cobra.Command, f *factory.Factory, args []string, keep string) error {
	if slices.Contains(args, "") || slices.Contains(args, "-") {
		return usererr.WithHint(usererr.Usagef("%q is not a directory", args[0]), "omit the argument to use the current directory")
	}
	if slices.Contains(args, "verify") {
		f.Streams.Errorf(`warning: this saves a new backup in ./verify. To check existing files, use "vipctl etcd verify FILE..."`)
	}
	directory, err := filepath.Abs(filepath.Join(args...))
	if err != nil {
		return err
	}
	o, err := f.NewObserver(observer.CollectOptions{Facts: talos.Past})
	if err != nil {
		return err
	}
	b := backup.Backup{
		Observer: o, Directory: directory, Keep: keep,
		Command: remedy.Command("vipctl etcd backup %s", directory), OnProgress: newTransferProgress(f.Streams),
	}
	f.Streams.Status("Querying the cluster...")
	result, err := b.Run(cmd.Context())
	f.Streams.Clear()
	if err != nil {
		return err
	}
	if result.Warning != "" && result.Err() == nil {
		f.Streams.Errorf("warning: %s", result.Warning)
	}
	return cmp.Or(f.WriteDocument(newBackupDocument(result, o.Renderer())), result.Err())
}

// newTransferProgress returns a function that shows the progress in the status line. A long transfer also prints lines, for logs.
func newTransferProgress(streams *cli.Streams) func(node string, size int64) {
	const statusInterval, lineInterval = 200 * time.Millisecond, 30 * time.Second
	var lastStatus time.Time
	lastLine := time.Now()
	return func(node string, size int64) {
		if time.Since(lastStatus) < statusInterval {
			return
		}
		lastStatus = time.Now()
		progress := fmt.Sprintf("Saving and verifying the data of %s... %s", node, text.ByteSize(uint64(size)))
		if time.Since(lastLine) >= lineInterval {
			lastLine = lastStatus
			streams.Errorf("%s", progress)
		}
		streams.Status(progress)
	}
}

func newBackupDocument(result *backup.Result, renderer remedy.Renderer) *report.EtcdBackup {
	doc := &report.EtcdBackup{Warning: result.Warning}
	doc.Meta = report.Meta{APIVersion: report.APIVersion, Kind: report.KindEtcdBackup}
	doc.TakenAt, doc.Context = result.Snapshot.TakenAt, result.Snapshot.Context
	for _, c := range result.Copies {
		doc.Copies = append(doc.Copies, report.EtcdCopy{
			Node: c.Node, State: string(c.State), Error: c.Error, File: c.File, SizeBytes: c.Size, Revision: c.Revision, RaftIndex: c.Index,
		})
	}
	doc.Steps, doc.Commands = renderer.Steps(result.Steps...)
	return doc
}

// newVerifyDatabaseCommand returns the child process in which a backup verifies a copy.
func newVerifyDatabaseCommand(f *factory.Factory) *cobra.Command {
	return &cobra.Command{
		Use:    etcddb.Command + " FILE",
		Short:  "Verify a copy of an etcd database for a running backup",
		Hidden: true,
		Args:   cobrautil.RangeArgs(1, 1, "one file", "db"),
		RunE:   func(_ *cobra.Command, args []string) error { return etcddb.Serve(f.Streams.Out, args[0]) },
	}
}
