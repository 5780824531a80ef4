// Package backup saves and verifies the data of etcd, with or without quorum. It changes nothing in the cluster.
package backup

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/restore"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/collect"
	"github.com/vipctl/vipctl/pkg/talos"
)

// Guide is the URL of the guide to backups.
const Guide = "https://github.com/vipctl/vipctl/blob/main/docs/backups.md"

// Backup describes one backup.
type Backup struct {
	Observer *observer.Observer
	// Directory is an absolute path, so that the printed commands work in any working directory.
	Directory string
	// Keep is the name or address of a node whose cluster the operator has chosen, or "".
	Keep string
	// Command repeats the backup.
	Command remedy.Step
	// OnProgress receives the number of bytes that a node has sent so far.
	OnProgress func(node string, size int64)
}

// Result is the outcome of a backup, even if no copy is valid.
type Result struct {
	Snapshot *cluster.Snapshot
	Copies   []restore.Copy
	// Warning is the reason why the newest file may not have the current data, or "".
	Warning string
	// Steps is empty unless there is a warning.
	Steps []remedy.Step
}

// Run saves one snapshot if that is a complete backup. Otherwise, it saves the data of every node, and plans the next steps.
func (b *Backup) Run(ctx context.Context) (*Result, error) {
	s, err := collect.Collect(ctx, b.Observer.Talos, b.Observer.Talosconfig, collect.Options{Facts: talos.Everything})
	// Collect fails for the os:etcd:backup role, which may query only etcd.
	if ctx.Err() != nil || !slices.ContainsFunc(s.Each(), analysis.TalosAPIResponds) {
		return nil, cmp.Or(ctx.Err(), err)
	}
	keep, err := b.nodeToKeep(s)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(b.Directory, 0o700); err != nil {
		return nil, b.writeError(err)
	}
	etcd := analysis.Analyze(s)
	if sources := restore.SnapshotSources(etcd); len(sources) > 0 {
		return b.saveOneSnapshot(ctx, s, sources)
	}
	earlier := findEarlierCopy(b.Directory, s)
	result := &Result{Snapshot: s}
	for _, n := range slices.DeleteFunc(s.Each(), analysis.IsUnreachable) {
		saved, err := b.saveAnyData(ctx, s, n)
		if err != nil {
			return nil, err
		}
		result.Copies = append(result.Copies, saved)
	}
	for _, n := range slices.DeleteFunc(s.Each(), analysis.TalosAPIResponds) {
		result.Copies = append(result.Copies, restore.Copy{Node: n.Name, State: restore.Unreachable, Error: n.Reachable.Why()})
	}
	if result.Warning = restore.Warning(etcd, result.Copies); result.Warning == "" {
		return result, nil
	}
	result.Steps = b.plan(ctx, restore.Request{Copies: result.Copies, Earlier: earlier, Keep: keep, Backup: b.Command, IsWindows: runtime.GOOS == "windows"})
	return result, ctx.Err()
}

// saveOneSnapshot tries the sources until a snapshot is valid.
func (b *Backup) saveOneSnapshot(ctx context.Context, s *cluster.Snapshot, sources []*cluster.Node) (*Result, error) {
	result := &Result{Snapshot: s}
	if missing := analysis.Analyze(s).MissingAfterRestore(); len(missing) > 0 {
		result.Warning = "etcd has only one member, and other nodes that may have newer data are unreachable"
		result.Steps = []remedy.Step{remedy.Instruction("This etcd cluster has only one member. Any data on " + text.List(missing) + " was not saved.")}
	}
	for _, n := range sources {
		saved, err := b.save(ctx, s, n, transferSnapshot)
		if err != nil {
			return nil, err
		}
		result.Copies = append(result.Copies, saved)
		if saved.IsValid() {
			break
		}
	}
	return result, nil
}

// plan queries the cluster again, because a node may have returned during the transfers.
func (b *Backup) plan(ctx context.Context, request restore.Request) []remedy.Step {
	assessment, err := b.Observer.CollectAndConfirm(ctx)
	if err != nil {
		return []remedy.Step{
			remedy.Instruction("etcd may have lost quorum or split into two clusters, but the state of the nodes is unknown (" + err.Error() + ")."),
			remedy.Instruction("Do not wipe any node. To get the next steps, repeat the backup with the os:admin role."),
		}
	}
	request.Diagnosis = rules.Diagnose(assessment.Snapshot)
	return restore.Plan(request)
}

func (b *Backup) nodeToKeep(s *cluster.Snapshot) (string, error) {
	if b.Keep == "" {
		return "", nil
	}
	var known []string
	for _, n := range s.Each() {
		if b.Keep == n.Name || b.Keep == n.At() {
			return n.Name, nil
		}
		known = append(known, n.Name)
	}
	if _, err := strconv.Atoi(b.Keep); err == nil {
		return "", usererr.WithHint(usererr.Usagef("--keep requires a node, not a number of copies"), "to delete old copies, see %s", Guide)
	}
	return "", usererr.Usagef("--keep: %w", &checks.UnknownNameError{What: "control plane node", Name: b.Keep, Known: known})
}

// Err returns an error with the cause of each failure, unless a copy is valid.
func (r *Result) Err() error {
	if slices.ContainsFunc(r.Copies, restore.Copy.IsValid) {
		return nil
	}
	var causes []string
	for _, saved := range r.Copies {
		causes = text.AppendUnique(causes, saved.Error)
	}
	err := fmt.Errorf("no valid copy of the etcd data was saved: %s", strings.Join(causes, "; "))
	if slices.ContainsFunc(r.Copies, func(c restore.Copy) bool { return c.State == restore.Denied }) {
		return usererr.WithHint(err, "a snapshot requires the os:etcd:backup role, and the database of a stopped member requires os:admin")
	}
	if len(r.Steps) > 0 {
		return err
	}
	return usererr.WithCommandHint(err, "increase --timeout if a transfer stalled, or check the members", "vipctl etcd")
}
