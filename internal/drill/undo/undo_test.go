package undo

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/adrg/xdg"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/settings"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

const (
	original  = "machine: {token: a}\n"
	withLabel = "machine: {token: a, nodeLabels: {typo: a}}\n"
	withEtcd  = original + "cluster: {etcd: {image: typo}}\n"
	withEnv   = "machine: {token: a, env: {A: secret}}\n"

	direct      = "talosctl -e 192.0.2.2 -n 192.0.2.2 "
	deleteLabel = `--patch '{"machine":{"nodeLabels":{"$patch":"delete"}}}'`
	guard       = "vipctl can-i reboot cp-2 --wait 2m && "
)

// configs are the configurations of every node. An empty one cannot be read.
type configs struct{ active, staged string }

func (c configs) MachineConfig(context.Context, cluster.Node) ([]byte, error) {
	return contentOf(c.active)
}

func (c configs) PersistentMachineConfig(context.Context, cluster.Node) ([]byte, error) {
	return contentOf(c.staged)
}

func contentOf(config string) ([]byte, error) {
	if config == "" {
		return nil, errors.New("permission denied")
	}
	return []byte(config), nil
}

// stoppedRoll returns a roll that has failed at cp-2. cp-1 owns the VIP.
func stoppedRoll(before, after, mode string) *runstate.Progress {
	roll := &runstate.Progress{Baseline: newSnapshot(), Command: []string{"patch"}}
	roll.SetLeft("cp-2", "cp-3", "cp-1")
	roll.SetAttempt("cp-2", &runstate.Attempt{Node: roll.Baseline.Node("cp-2")})
	change := &runstate.Change{HasSucceeded: true, Calls: []talosctl.Call{{Verb: talosctl.Patch, Understood: true, Mode: mode}}}
	change.Config = settings.Begin([]byte(before), settings.Change{})
	change.Config.After, roll.Record("cp-2").Change = settings.Parse([]byte(after)), change
	return roll
}

func newSnapshot(changes ...snap.Change) *cluster.Snapshot {
	s := snap.Healthy(3, changes...)
	for _, n := range s.Each() {
		if n.Cluster = cluster.Got(""); !n.BootID.Known() {
			n.BootID = cluster.Got("first")
		}
	}
	return s
}

func commandsOf(undos []Undo) string {
	var commands []string
	for _, u := range undos {
		commands = append(commands, u.Steps[len(u.Steps)-1].Text())
	}
	return strings.Join(commands, "\n")
}

func TestUndoFitsTheChange(t *testing.T) {
	rebooted := snap.EditNode(2, func(n *cluster.Node) { n.BootID = cluster.Got("second") })
	proxied := snap.EditNode(2, func(n *cluster.Node) { n.Via = "192.0.2.1" })
	const patch, discard = "patch machineconfig --mode no-reboot ", direct + `patch machineconfig --mode staged --patch '{"machine":{}}'`
	for name, tt := range map[string]struct {
		before, after, mode string
		now                 configs
		changes             []snap.Change
		want                string
	}{
		"without a reboot":  {before: original, after: withLabel, now: configs{active: withLabel}, want: direct + patch + deleteLabel},
		"undone":            {before: original, after: withLabel, now: configs{active: original}},
		"rejected":          {before: original, after: original, now: configs{active: withLabel}},
		"killed":            {before: original, now: configs{active: withLabel}, want: direct + patch + deleteLabel},
		"now unreadable":    {before: original, after: withLabel, want: direct + patch + deleteLabel},
		"never readable":    {want: direct + "edit machineconfig"},
		"an earlier secret": {before: withEnv, after: original, now: configs{active: original}, want: direct + "edit machineconfig"},
		"through a proxy": {
			before: original, after: withLabel, now: configs{active: withLabel}, changes: []snap.Change{proxied},
			want: "talosctl -n 192.0.2.2 " + patch + deleteLabel,
		},
		"staged":                {before: original, mode: "staged", now: configs{active: original, staged: withLabel}, want: discard},
		"staged, and discarded": {before: original, mode: "staged", now: configs{active: original, staged: original}},
		"staged on Talos 1.9":   {before: original, after: original, mode: "staged", now: configs{active: original}, want: discard},
		"with a reboot": {
			before: original, after: withLabel, mode: "staged", now: configs{active: withLabel}, changes: []snap.Change{rebooted},
			want: direct + patch + deleteLabel + " && " + guard + direct + "reboot",
		},
		"a setting that requires a reboot": {
			before: original, after: withEnv, now: configs{active: withEnv}, changes: []snap.Change{rebooted},
			want: direct + `patch machineconfig --mode staged --patch '{"machine":{"env":{"$patch":"delete"}}}' && ` + guard + direct + "reboot",
		},
		"restarts a working etcd": {
			before: original, after: withEtcd, now: configs{active: withEtcd}, changes: []snap.Change{snap.SetTalosRelease(2, "v1.15.0")},
			want: guard + direct + patch + `--patch '{"cluster":{"$patch":"delete"}}'`,
		},
	} {
		undos := Find(t.Context(), tt.now, newSnapshot(tt.changes...), stoppedRoll(tt.before, tt.after, tt.mode), IsStoppedAt)
		if got := commandsOf(undos); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, tt.want)
		}
	}
}

func TestWorkingNodesShareARoll(t *testing.T) {
	roll := stoppedRoll(original, withLabel, "")
	for _, name := range []string{"cp-3", "cp-1"} {
		roll.SetStatus(roll.Record(name), runstate.Done)
		roll.Record(name).Change = roll.Record("cp-2").Change
	}
	const patch = "patch machineconfig --mode no-reboot " + deleteLabel
	undos := Find(t.Context(), configs{active: withLabel}, newSnapshot(), roll, func(*runstate.Record) bool { return true })
	if got, want := commandsOf(undos), direct+patch+"\nvipctl roll cp-3 cp-1 --no-reboot -- talosctl -n {} "+patch; got != want {
		t.Fatalf("got:\n%s\nwant:\n%s", got, want)
	}
	command := strings.Fields(strings.ReplaceAll("talosctl -n {} "+patch, "'", ""))
	if !undos[1].IsRunBy(command) || undos[0].IsRunBy(command) || undos[1].IsRunBy(nil) {
		t.Errorf("want %q to be the command of only the second undo", command)
	}
}

func TestChangeCountsUntilALaterRollChangesItsSettings(t *testing.T) {
	defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
	xdg.StateHome = t.TempDir()
	saveAndCount := func(roll *runstate.Progress) int {
		run, err := runs.Begin()
		if err != nil {
			t.Fatal(err)
		}
		defer run.Close()
		if roll.ID = run.ID; run.KeepRoll(roll) != nil {
			t.Fatal("cannot save the roll")
		}
		return len(FindAll(t.Context(), configs{active: withLabel}, newSnapshot(), ""))
	}
	finished := func(after string) *runstate.Progress {
		roll := stoppedRoll(original, after, "")
		roll.SetStatus(roll.Record("cp-2"), runstate.Done)
		roll.SetLeft()
		return roll
	}
	got := [...]int{
		saveAndCount(stoppedRoll(original, withLabel, "")), saveAndCount(stoppedRoll(withLabel, withLabel, "")),
		saveAndCount(finished(withEtcd)), saveAndCount(finished(withLabel)),
	}
	if got != [...]int{1, 1, 1, 0} {
		t.Errorf("undos after a stop, a second stop, an unrelated roll and a related roll = %v; want none only after the last", got)
	}
}

func TestFailedNodeThatServesAVIPGetsARoll(t *testing.T) {
	const withFlag = original + "cluster: {apiServer: {extraArgs: {v: '9'}}}\n"
	isNotReady := snap.EditNode(2, func(n *cluster.Node) { n.Stage.Value.Ready = false })
	for name, tt := range map[string]struct {
		config   string
		changes  []snap.Change
		wantRoll bool
	}{
		"serves the VIP":              {config: withFlag, changes: []snap.Change{snap.MoveVIP(2)}, wantRoll: true},
		"cannot be probed":            {config: withFlag, changes: []snap.Change{snap.MoveVIP(2), snap.AccessedThroughProxy}, wantRoll: true},
		"does not own the VIP":        {config: withFlag},
		"is not ready":                {config: withFlag, changes: []snap.Change{snap.MoveVIP(2), isNotReady}},
		"does not serve":              {config: withFlag, changes: []snap.Change{snap.MoveVIP(2), snap.SetVIPResponse(snap.APIServerResponse(2, 500))}},
		"keeps kube-apiserver intact": {config: withLabel, changes: []snap.Change{snap.MoveVIP(2)}},
	} {
		undos := Find(t.Context(), configs{active: tt.config}, newSnapshot(tt.changes...), stoppedRoll(original, tt.config, ""), IsStoppedAt)
		if got := commandsOf(undos); got == "" || strings.HasPrefix(got, "vipctl roll cp-2 ") != tt.wantRoll {
			t.Errorf("%s: undo = %q; want a roll: %t", name, got, tt.wantRoll)
		}
	}
}
