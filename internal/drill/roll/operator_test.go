package roll

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/adrg/xdg"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/health/regression"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

// machineConfig is a simplified configuration, or a patch for one.
type machineConfig map[string]string

// deleted is the value with which a patch deletes a setting. As in Talos, the patch fails if the setting is absent.
const deleted = "$patch: delete"

const deadEndpoint = "https://192.0.2.99:6443"

var initialConfig = machineConfig{"endpoint": oldIssuer, "issuer": oldIssuer, "vip": "eth0", "obsolete": "1"}

// applyTo gives node i the symptoms of the configuration.
func (m machineConfig) applyTo(i int, s *cluster.Snapshot) {
	if !s.Nodes[i-1].Reachable.Known() {
		return
	}
	together(setsEndpoint(m["endpoint"])(i), setsIssuers(m["issuer"], m["issuer"])(i))(s)
	switch m["new VIP"] {
	case "eth0":
		addsVIP(newVIP)(i)(s)
	case "eth9":
		if s.Nodes[i-1].VIPs.Value = append(s.Nodes[i-1].VIPs.Value, newVIP); s.VIP(newVIP) == nil {
			s.VIPs = append(s.VIPs, cluster.VIP{Addr: newVIP, APIServer: cluster.Got(noRoute)})
		}
	}
	if m["vip"] == "" {
		removesVIP(i)(s)
	}
	if m["kube-apiserver flag"] == "typo" {
		podCrashLooping(i, apiServerPod)(s)
	}
	if m["etcd flag"] == "typo" {
		misspelledEtcdFlag(i)(s)
	}
}

type mistake struct{ wrong, corrected machineConfig }

var mistakes = map[string]mistake{
	"endpoint":            {machineConfig{"endpoint": deadEndpoint}, machineConfig{"endpoint": loadBalancer}},
	"issuer":              {machineConfig{"issuer": loadBalancer, "label": "a"}, machineConfig{"issuer": oldIssuer, "label": "a"}},
	"interface":           {machineConfig{"new VIP": "eth9"}, machineConfig{"new VIP": "eth0"}},
	"kube-apiserver flag": {machineConfig{"kube-apiserver flag": "typo"}, machineConfig{"kube-apiserver flag": "valid"}},
	"etcd flag":           {machineConfig{"etcd flag": "typo"}, machineConfig{"etcd flag": "valid"}},
	"lost VIP":            {machineConfig{"vip": deleted, "label": "a"}, machineConfig{"vip": "eth0", "label": "a"}},
	"label":               {machineConfig{"label": "typo"}, machineConfig{"label": "a"}},
	"rejected patch":      {machineConfig{"absent": deleted}, machineConfig{"obsolete": deleted}},
	"endpoint and a deletion": {
		machineConfig{"endpoint": deadEndpoint, "obsolete": deleted}, machineConfig{"endpoint": loadBalancer, "obsolete": deleted},
	},
}

// The commands that apply patch.json.
const (
	patchFile        = patch + " --patch @patch.json"
	stageFile        = "sh -c talosctl -n {} patch mc --mode staged --patch @patch.json && talosctl -n {} reboot"
	patchScript      = "./patch {}"
	patchAndReboot   = "./apply {}"
	simulatedCluster = "simulated"
)

// A stop is how the operator ends a run, unless a failure ends it first.
type stop string

const (
	noStop      stop = "no stop"
	atPrompt    stop = "prompt"
	byCtrlC     stop = "Ctrl-C"
	byTwoCtrlC  stop = "two Ctrl-C"
	byKill      stop = "kill -9"
	byUntilFlag stop = "--until"
)

// operator runs rolls of a patch file in a simulated cluster, and pastes the commands that they print.
type operator struct {
	*simulation
	t          *testing.T
	dir        string
	configs    map[int]machineConfig
	isEtcdDown map[int]bool
	// delay is the time from the start of a run until Ctrl-C or kill -9.
	delay time.Duration

	roll     *Roll    // the latest run of the roll
	resume   []string // the command that the latest run has printed
	planTime time.Duration
}

func newOperator(t *testing.T, c *simulation) *operator {
	o := &operator{simulation: c, t: t, dir: t.TempDir(), configs: map[int]machineConfig{}, isEtcdDown: map[int]bool{}}
	home := xdg.StateHome
	xdg.StateHome = o.dir
	t.Cleanup(func() { xdg.StateHome = home })
	for i := 1; i <= c.size; i++ {
		o.configs[i] = maps.Clone(initialConfig)
	}
	c.applyProfile = func(s *cluster.Snapshot) {
		for i := 1; i <= c.size; i++ {
			s.Nodes[i-1].Cluster = cluster.Got(simulatedCluster)
			if o.configs[i].applyTo(i, s); o.isEtcdDown[i] && s.Nodes[i-1].Reachable.Known() {
				snap.EtcdStopped(i)(s)
			}
		}
	}
	return o
}

func (o *operator) writePatch(patch machineConfig) {
	content, _ := json.Marshal(patch)
	if err := os.WriteFile(filepath.Join(o.dir, "patch.json"), content, 0o600); err != nil {
		o.t.Fatal(err)
	}
}

// applyPatchFile is the command of the roll.
func (o *operator) applyPatchFile(_ *simulation, i int) error {
	var patch machineConfig
	content, _ := os.ReadFile(filepath.Join(o.dir, "patch.json"))
	if err := json.Unmarshal(content, &patch); err != nil {
		return err
	}
	patched := maps.Clone(o.configs[i])
	for key, value := range patch {
		if value == deleted && patched[key] == "" {
			return errors.New("lookup failed")
		}
		patched[key] = value
	}
	maps.DeleteFunc(patched, func(_, value string) bool { return value == deleted })
	if o.configs[i] = patched; !o.roll.NoReboot {
		o.reboot(i)
		o.isEtcdDown[i] = patched["etcd flag"] == "typo"
	}
	return nil
}

func (o *operator) readConfig(_ context.Context, n cluster.Node) ([]byte, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return json.Marshal(o.configs[numberOf(n)])
}

// start starts the roll, and reports whether it has exited with 0.
func (o *operator) start(command string, how stop) bool {
	o.roll, o.command = o.newRoll(command), o.applyPatchFile
	o.roll.NoReboot, o.roll.Directory = command == patchFile || command == patchScript, o.dir
	return o.execute(o.roll, how)
}

// pasteResume pastes the command that resumes the roll, and reports whether it has exited with 0.
func (o *operator) pasteResume(how stop) bool {
	run, progress := runstate.FindRoll(o.resume[slices.Index(o.resume, "--continue")+1], simulatedCluster)
	if run == nil {
		o.t.Fatalf("%q selects no roll", o.resume)
	}
	o.roll, o.command = &Roll{Env: o.env(), NodeTimeout: nodeTimeout, Progress: progress}, o.applyPatchFile
	o.roll.Continue = true
	return o.execute(o.roll, how)
}

// pasteRepair runs the commands that undo the new problems. In an editor, the operator reverts the wrong patch.
func (o *operator) pasteRepair(wrong machineConfig) {
	revert := func(i int, keys ...string) {
		for _, key := range keys {
			if o.configs[i][key] = initialConfig[key]; initialConfig[key] == "" {
				delete(o.configs[i], key)
			}
		}
	}
	for _, problem := range o.roll.Problems() {
		for _, step := range problem.Undo {
			words := text.ShellSplit(step.Text())
			dash := slices.Index(words, "--")
			switch {
			case slices.Contains(words, "edit") && step.IsCommand():
				address := words[slices.Index(words, "-n")+1]
				revert(int(address[len(address)-1]-'0'), slices.Collect(maps.Keys(wrong))...)
			case dash > 0 && step.IsCommand():
				repair := &Roll{Env: o.env(), NodeTimeout: nodeTimeout, All: slices.Contains(words, "--all")}
				repair.Command, repair.NoReboot = words[dash+1:], true
				repair.SetLeft(slices.DeleteFunc(words[:dash:dash], func(word string) bool { return !strings.HasPrefix(word, "cp-") })...)
				o.command = func(_ *simulation, i int) error {
					revert(i, map[bool]string{true: "issuer", false: "endpoint"}[strings.Contains(step.Text(), "issuer")])
					return nil
				}
				if !o.execute(repair, noStop) {
					o.t.Fatalf("the repair failed: %s", step)
				}
			}
		}
	}
}

// execute runs a roll as vipctl does, in a run directory of its own. It reports whether the roll has exited with 0.
func (o *operator) execute(r *Roll, how stop) bool {
	run, err := runs.Begin()
	if err != nil {
		o.t.Fatal(err)
	}
	defer run.Close()
	r.Env.VIPs = nil
	for _, v := range o.snapshot().VIPs {
		r.Env.VIPs = append(r.Env.VIPs, v.Addr)
	}
	var isKilled atomic.Bool
	r.Env.ReadConfig = o.readConfig
	r.Env.Save = func(p runstate.Progress) error {
		if isKilled.Load() {
			return nil
		}
		return run.KeepRoll(p)
	}
	begun := time.Now()
	if _, _, err := r.Plan(o.t.Context()); err != nil {
		o.t.Fatalf("vipctl rejected %q: %v\n%s", r.Command, err, strings.Join(o.progress, "\n"))
	}
	if o.planTime = time.Since(begun); r.ID == "" {
		r.ID = run.ID
	}

	ctx, interrupt := context.WithCancel(o.t.Context())
	defer interrupt()
	abandon := make(chan struct{})
	r.Env.Abandon = abandon
	switch how {
	case atPrompt:
		r.Env.Confirm = func(context.Context, string, []regression.Problem) error { return ErrDeclined }
	case byUntilFlag:
		r.WindowEnd, r.LongestTurn = time.Now().Add(o.delay), 0.001
	case byCtrlC, byTwoCtrlC, byKill:
		defer time.AfterFunc(o.delay, func() {
			isKilled.Store(how == byKill)
			if interrupt(); how != byCtrlC {
				close(abandon)
			}
		}).Stop()
	case noStop:
	}
	o.outcomes = nil
	err = r.Run(ctx)
	if r == o.roll {
		o.resume = text.ShellSplit(r.ResumeCommand().Text())
	}
	return err == nil && !slices.ContainsFunc(o.outcomes, func(out chaos.Outcome) bool { return out.Result != chaos.ResultPass })
}

// lacking returns the nodes that do not have the patch.
func (o *operator) lacking(patch machineConfig) (nodes []string) {
	for i := 1; i <= o.size; i++ {
		for key, value := range patch {
			if o.configs[i][key] != strings.TrimPrefix(value, deleted) {
				nodes = text.AppendUnique(nodes, snap.NodeName(i))
			}
		}
	}
	return nodes
}

func (o *operator) skipped() (nodes []string) {
	for _, record := range o.roll.Records {
		if record.Remark != "" {
			nodes = append(nodes, record.Name)
		}
	}
	return nodes
}

func TestResumeAfterARepairPatchesEveryNode(t *testing.T) {
	for name, isEdited := range map[string]bool{"corrected patch": true, "the endpoint was only late": false} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			o, m := newOperator(t, c), mistakes["endpoint"]
			if o.writePatch(m.wrong); o.start(patchFile, atPrompt) || len(o.roll.Done()) > 0 {
				t.Fatalf("done = %q; want a stop, and no node with an accepted change", o.roll.Done())
			}
			o.pasteRepair(m.wrong)
			want := m.wrong
			if isEdited {
				want = m.corrected
				o.writePatch(want)
			}
			if !o.pasteResume(noStop) || len(o.lacking(want)) > 0 || len(o.roll.Done()) != 3 || len(o.skipped()) > 0 {
				t.Errorf("%q lack the patch; done = %q, skipped = %q", o.lacking(want), o.roll.Done(), o.skipped())
			}
		})
	}
}

func TestResumeRunsTheCorrectedPatchForANewVIPAtOnce(t *testing.T) {
	simulate(t, "wrong interface", func(t *testing.T, c *simulation) {
		o, m := newOperator(t, c), mistakes["interface"]
		if o.writePatch(m.wrong); o.start(patchFile, noStop) {
			t.Fatal("a VIP without an owner passed")
		}
		o.writePatch(m.corrected)
		if !o.pasteResume(noStop) || o.planTime > 0 || len(o.lacking(m.corrected)) > 0 {
			t.Errorf("%q lack the patch after a wait of %s", o.lacking(m.corrected), o.planTime)
		}
	})
}

func TestResumeRepeatsNoNodeThatHasTheChange(t *testing.T) {
	for _, how := range []stop{atPrompt, byCtrlC, byUntilFlag} {
		simulate(t, string(how), func(t *testing.T, c *simulation) {
			o := newOperator(t, c)
			o.delay = 5 * time.Second
			o.writePatch(machineConfig{"endpoint": deadEndpoint, "obsolete": deleted})
			if o.start(patchFile, how) || !o.pasteResume(noStop) {
				t.Fatal("want a stop, and then a pass")
			}
			if acted := strings.Join(c.acted, " "); acted != allNodes || len(o.skipped()) > 0 {
				t.Errorf("acted on %q, and skipped %q; want each node once", acted, o.skipped())
			}
		})
	}
}

// A script that worked with an earlier release may generate its files for each run, or change a node that is done.
func TestResumeOnlyNamesAHealthyNodeThatIsDone(t *testing.T) {
	for name, between := range map[string]func(*operator){
		"edited patch":  func(o *operator) { o.writePatch(machineConfig{"label": "job 2"}) },
		"a later value": func(o *operator) { o.configs[2]["label"] = "hotfix" },
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			o := newOperator(t, c)
			o.delay = 5 * time.Second
			o.writePatch(machineConfig{"label": "job 1"})
			o.start(patchFile, byCtrlC)
			between(o)
			if !o.pasteResume(noStop) || strings.Join(c.acted, " ") != allNodes || !slices.Equal(o.skipped(), []string{"cp-2"}) {
				t.Errorf("acted on %q, and named %q; want each node once, and cp-2 named", c.acted, o.skipped())
			}
		})
	}
}

func TestResultNamesANodeWithAnUncorrectedImage(t *testing.T) {
	otherSchematic := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Schematic = cluster.Got("other") })
	}
	for name, tt := range map[string]struct {
		first, second func(int) snap.Change
		wantNamed     []string
	}{
		"same image":        {first: release("v1.14.1"), second: release("v1.14.1")},
		"another version":   {first: release("v1.14.1"), second: release("v1.14.2"), wantNamed: []string{"cp-2"}},
		"no upgrade":        {first: noChange, second: release("v1.14.2"), wantNamed: []string{"cp-2"}},
		"another schematic": {first: otherSchematic, second: noChange, wantNamed: []string{"cp-2"}},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			c.command = rebootsInto(tt.first)
			c.run(ctx, c.newRoll("./upgrade {}"))
			c.command = rebootsInto(tt.second)
			o := operator{roll: c.continuedRoll(t)}
			if result, err := c.run(t.Context(), o.roll); result != chaos.ResultPass || !slices.Equal(o.skipped(), tt.wantNamed) {
				t.Errorf("result = %s, %v, which names %q; want a pass that names %q", result, err, o.skipped(), tt.wantNamed)
			}
		})
	}
}
