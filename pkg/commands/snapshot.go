package commands

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/google/renameio/v2/maybe"
	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/logs/redact"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/internal/util/userfile"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// snapshotFlags holds the --save and --from flags of the commands that collect a snapshot.
type snapshotFlags struct {
	Save string // file to write the snapshot to
	From string // file to read the snapshot from instead of querying the cluster; "-" is stdin
}

func (s *snapshotFlags) registerFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.Save, "save", "",
		"save the collected cluster state to this file as a vipctl snapshot (log excerpts are redacted, but review it before sharing)")
	cmd.Flags().StringVar(&s.From, "from", "", "analyze a vipctl snapshot written by --save instead of a live cluster (- for stdin)")
}

// liveOnlyFlags lists the flags that control queries to a live cluster. They cannot be combined with --from.
var liveOnlyFlags = []string{
	"talosconfig", "context", "all-contexts", "endpoints", "cluster", "siderov1-keys-dir",
	"kubeconfig", "timeout", "vip", "election", "watch", "history", "wait",
}

// validate rejects empty file names and mutually exclusive flags.
func (s *snapshotFlags) validate(cmd *cobra.Command) error {
	for _, name := range []string{"save", "from"} {
		if flag := cmd.Flags().Lookup(name); flag != nil && flag.Changed && flag.Value.String() == "" {
			// An empty value usually comes from an unset shell variable.
			return usererr.WithHint(usererr.Usagef("--%s requires a file name", name), "for example, --%s snapshot.json", name)
		}
	}
	if s.Save == "-" {
		return usererr.WithHint(usererr.Usagef("--save cannot write to stdout"), "specify a file, such as --save snapshot.json")
	}
	if s.From == "" {
		return nil
	}
	if s.Save != "" {
		return usererr.WithHint(usererr.Usagef("--save cannot be combined with --from"), "to duplicate a vipctl snapshot, copy the file")
	}
	for _, name := range liveOnlyFlags {
		if name == "vip" && cmd.Name() == "owner" {
			continue // for owner, --vip also filters the output
		}
		if cmd.Flags().Changed(name) {
			return usererr.WithHint(usererr.Usagef("--%s cannot be combined with --from, which does not contact the cluster", name),
				"remove --%s, or remove --from to query the live cluster", name)
		}
	}
	return nil
}

// collectOrLoad assesses the snapshot in the --from file. Without --from, it collects a snapshot from the
// cluster and also returns the Observer. If --save is set, the snapshot is written to that file.
//
// An error comes with a non-nil assessment in two cases: saving failed, or every Talos
// node is unreachable and AllowUnreachable is set.
func (s *snapshotFlags) collectOrLoad(
	ctx context.Context, f *factory.Factory, query observer.CollectOptions,
) (assessment *checks.Assessment, o *observer.Observer, err error) {
	if s.From == "" {
		if o, err = f.NewObserver(query); err == nil {
			assessment, err = o.CollectAndConfirm(ctx)
		}
	} else {
		var snap *cluster.Snapshot
		if snap, err = readSnapshot(ctx, f.Streams.In, s.From); err == nil {
			assessment = checks.Assess(snap)
		}
	}
	if assessment == nil {
		return nil, nil, err
	}
	if err := f.Flags.ResolveNodes(ctx, assessment.Snapshot, s.From != ""); err != nil {
		return nil, nil, err
	}
	if s.Save != "" {
		if err := saveSnapshot(s.Save, assessment.Snapshot); err != nil {
			return assessment, o, explainSaveError(err)
		}
	}
	return assessment, o, err
}

func explainSaveError(err error) error {
	if exceeded, ok := errors.AsType[*snapshotLimitError](err); ok {
		return usererr.WithHint(fmt.Errorf("--save: the cluster state %w", exceeded), "use -o json to keep the results instead")
	}
	return usererr.WithHint(fmt.Errorf("--save: %w", err), "specify a file in a writable directory")
}

// saveSnapshot atomically replaces the file at path with the snapshot. A special file, such as /dev/null, is
// written in place.
func saveSnapshot(path string, snap *cluster.Snapshot) error {
	data, err := encodeSnapshot(snap)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode().IsRegular() {
		err := maybe.WriteFile(path, data, 0o600)
		if e, ok := errors.AsType[*os.PathError](err); ok {
			e.Path = path // report the destination instead of the temporary file
		}
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	return errors.Join(err, file.Close())
}

// encodeSnapshot returns the content of a snapshot file, or a *snapshotLimitError if readSnapshot would refuse
// the file. The JSON is indented unless the indentation would exceed the size limit.
func encodeSnapshot(snap *cluster.Snapshot) ([]byte, error) {
	data, err := json.MarshalIndent(snap, "", "  ")
	if len(data) >= maxSnapshotSize {
		data, err = json.Marshal(snap)
	}
	if err != nil {
		return nil, err
	}
	data = append(data, '\n')
	return data, checkSnapshotLimits(data)
}

// readSnapshot reads and parses a snapshot from path, or from stdin if path is "-". It returns early if ctx
// is canceled.
func readSnapshot(ctx context.Context, stdin io.Reader, path string) (*cluster.Snapshot, error) {
	data, err := factory.RunInterruptibly(ctx.Done(), func() ([]byte, error) {
		if path == "-" {
			return readUpTo(maxSnapshotSize, stdin)
		}
		file, err := userfile.Open(path)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		return readUpTo(maxSnapshotSize, file)
	})
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if path == "-" {
		path = "stdin"
	}
	if err != nil {
		return nil, invalidSnapshotError(fmt.Errorf("--from: %w", err))
	}
	if err := checkSnapshotLimits(data); err != nil {
		return nil, invalidSnapshotError(fmt.Errorf("--from: %s %w", path, err))
	}
	snap, err := cluster.Parse(data)
	if err != nil {
		return nil, invalidSnapshotError(fmt.Errorf("--from: %s: %w", path, err))
	}
	redact.Snapshot(snap)
	return snap, nil
}

func invalidSnapshotError(err error) error {
	if usererr.HintOf(err) != "" {
		return &usererr.UsageError{Err: err}
	}
	return usererr.WithHint(&usererr.UsageError{Err: err}, `create a vipctl snapshot with "vipctl doctor --save FILE"`)
}

// readUpTo reads at most limit+1 bytes, so that the caller can detect oversized input. Input within the limit
// is converted to UTF-8.
func readUpTo(limit int64, in io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(in, limit+1))
	if int64(len(data)) <= limit {
		data = text.ToUTF8(data)
	}
	return data, err
}
