package roll

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/adrg/xdg"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/undo"
	"github.com/vipctl/vipctl/internal/health/regression"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

const deadEndpoint = "https://192.0.2.99:6443"

// The patches of the operator. Talos's own patcher merges them.
const (
	setLabel       = "machine: {nodeLabels: {label: a}}\n"
	deleteObsolete = "machine: {nodeLabels: {obsolete: {$patch: delete}}}\n"
)

func setEndpoint(url string) string { return "cluster: {controlPlane: {endpoint: '" + url + "'}}\n" }

func setArgument(component, name, value string) string {
	return fmt.Sprintf("cluster: {%s: {extraArgs: {%s: '%s'}}}\n", component, name, value)
}

func addInterface(name string, vip netip.Addr) string {
	return fmt.Sprintf("machine: {network: {interfaces: [{interface: %s, vip: {ip: %s}}]}}\n", name, vip)
}

func addVIPDocument(link string) string {
	return fmt.Sprintf("{apiVersion: v1alpha1, kind: Layer2VIPConfig, name: %s, link: %s}", newVIP, link)
}

var initialConfig = fmt.Sprintf(`version: v1alpha1
machine:
  token: abcdef.0123456789abcdef
  certSANs: [first.example.com]
  nodeLabels: {obsolete: "1", zone: a}
  network: {interfaces: [{interface: eth0, vip: {ip: %s}}]}
cluster:
  controlPlane: {endpoint: %q}
  apiServer: {extraArgs: {service-account-issuer: %[2]q}}
`, snap.TestVIP, oldIssuer)

type mistake struct{ wrong, corrected string }

var mistakes = map[string]mistake{
	"endpoint":                {setEndpoint(deadEndpoint), setEndpoint(loadBalancer)},
	"issuer":                  {setArgument("apiServer", "service-account-issuer", loadBalancer) + setLabel, setLabel},
	"link":                    {addVIPDocument("eth9"), addVIPDocument("eth0")},
	"interface in a list":     {addInterface("eth9", newVIP), addInterface("eth1", newVIP)},
	"kube-apiserver flag":     {setArgument("apiServer", "typo", "1"), setArgument("apiServer", "valid", "1")},
	"etcd flag":               {setArgument("etcd", "typo", "1"), setArgument("etcd", "valid", "1")},
	"lost VIP":                {"machine: {nodeLabels: {label: a}, network: {interfaces: {$patch: delete}}}", setLabel},
	"label value":             {"machine: {nodeLabels: {label: wrong}}", setLabel},
	"label key":               {"machine: {nodeLabels: {lable: a}}", setLabel},
	"list item":               {"machine: {certSANs: [wrong.example.com]}", "machine: {certSANs: [second.example.com]}"},
	"rejected patch":          {"machine: {nodeLabels: {absent: {$patch: delete}}}", deleteObsolete},
	"endpoint and a deletion": {setEndpoint(deadEndpoint) + deleteObsolete, setEndpoint(loadBalancer) + deleteObsolete},
}

// machineConfig is a configuration with the settings that have symptoms in the simulation.
type machineConfig struct {
	source                        string
	endpoint, issuer              string
	links                         map[netip.Addr][]string
	hasAPIServerTypo, hasEtcdTypo bool
}

// patched returns the configuration after one call of talosctl patch.
func (m machineConfig) patched(patches ...string) (machineConfig, error) {
	loaded, err := configpatcher.LoadPatches(patches)
	if err != nil {
		return m, err
	}
	output, err := configpatcher.Apply(configpatcher.WithBytes([]byte(m.source)), loaded)
	if err != nil {
		return m, err
	}
	config, _ := output.Config()
	source, err := output.Bytes()
	arguments := config.Cluster().APIServer().ExtraArgs()
	m = machineConfig{
		source: string(source), endpoint: config.Cluster().Endpoint().String(), issuer: arguments["service-account-issuer"][0],
		hasAPIServerTypo: arguments["typo"] != nil, hasEtcdTypo: config.Cluster().Etcd().ExtraArgs()["typo"] != nil,
		links: map[netip.Addr][]string{},
	}
	for _, device := range config.Machine().Network().Devices() {
		addr := netip.MustParseAddr(device.VIPConfig().IP())
		m.links[addr] = append(m.links[addr], device.Interface())
	}
	for _, vip := range config.NetworkVirtualIPConfigs() {
		m.links[vip.VIP()] = append(m.links[vip.VIP()], vip.Link())
	}
	return m, err
}

func newMachineConfig() machineConfig {
	m, _ := machineConfig{source: initialConfig}.patched("machine: {}")
	return m
}

// applyTo gives node i the symptoms of the configuration.
func (m machineConfig) applyTo(i int, s *cluster.Snapshot) {
	if !s.Nodes[i-1].Reachable.Known() {
		return
	}
	together(setsEndpoint(m.endpoint)(i), setsIssuers(m.issuer, m.issuer)(i))(s)
	if slices.Contains(m.links[newVIP], "eth9") {
		if s.Nodes[i-1].VIPs.Value = append(s.Nodes[i-1].VIPs.Value, newVIP); s.VIP(newVIP) == nil {
			s.VIPs = append(s.VIPs, cluster.VIP{Addr: newVIP, APIServer: cluster.Got(noRoute)})
		}
	} else if m.links[newVIP] != nil {
		addsVIP(newVIP)(i)(s)
	}
	if m.links[snap.TestVIP] == nil {
		removesVIP(i)(s)
	}
	if m.hasAPIServerTypo {
		podCrashLooping(i, apiServerPod)(s)
	}
	if m.hasEtcdTypo {
		misspelledEtcdFlag(i)(s)
	}
}

// The commands that apply patch.yaml.
const (
	patchFile        = patch + " --patch @patch.yaml"
	stageFile        = "sh -c talosctl -n {} patch mc --mode staged --patch @patch.yaml && talosctl -n {} reboot"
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
	undos    []undo.Undo
	planTime time.Duration
}

func newOperator(t *testing.T, c *simulation) *operator {
	o := &operator{simulation: c, t: t, dir: t.TempDir(), configs: map[int]machineConfig{}, isEtcdDown: map[int]bool{}}
	home := xdg.StateHome
	xdg.StateHome = o.dir
	t.Cleanup(func() { xdg.StateHome = home })
	for i := 1; i <= c.size; i++ {
		o.configs[i] = newMachineConfig()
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

func (o *operator) writePatch(patch string) {
	if err := os.WriteFile(filepath.Join(o.dir, "patch.yaml"), []byte(patch), 0o600); err != nil {
		o.t.Fatal(err)
	}
}

// applyPatchFile is the command of the roll.
func (o *operator) applyPatchFile(_ *simulation, i int) error {
	return o.apply(i, !o.roll.NoReboot, "@"+filepath.Join(o.dir, "patch.yaml"))
}

func (o *operator) apply(i int, reboots bool, patches ...string) (err error) {
	if o.configs[i], err = o.configs[i].patched(patches...); err == nil && reboots {
		o.reboot(i)
		o.isEtcdDown[i] = o.configs[i].hasEtcdTypo
	}
	return err
}

func (o *operator) readConfig(n cluster.Node) ([]byte, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return []byte(o.configs[numberOf(n)].source), nil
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

// pasteUndo runs the undo that the latest run has printed. If there is none, the operator waits for the nodes and runs doctor.
func (o *operator) pasteUndo() {
	undos := o.undos
	if !slices.ContainsFunc(undos, func(u undo.Undo) bool { return u.IsVerified }) {
		time.Sleep(restartLimit)
		undos = undo.FindAll(o.t.Context(), configReader(o.readConfig), o.snapshot(), "")
	}
	for _, u := range undos {
		words := splitCommand(u.Steps[slices.IndexFunc(u.Steps, remedy.Step.IsCommand)].Text())
		dash := slices.Index(words, "--")
		call := words[dash+1:]
		if call[0] == "sh" {
			call = splitCommand(call[2])
		}
		var patches []string
		for i, word := range call {
			if word == "--patch" {
				patches = append(patches, call[i+1])
			}
		}
		reboots := call[len(call)-1] == "reboot"
		o.command = func(_ *simulation, i int) error { return o.apply(i, reboots, patches...) }
		if dash < 0 {
			address := netip.MustParseAddr(call[slices.Index(call, "-n")+1])
			if err := o.command(nil, numberOf(cluster.Node{Addr: address})); err != nil || len(patches) == 0 {
				o.t.Fatalf("%q failed: %v", words, err)
			}
			if reboots { // talosctl waits for the node
				time.Sleep(time.Minute)
			}
			continue
		}
		repair := &Roll{Env: o.env(), NodeTimeout: nodeTimeout}
		repair.Command, repair.NoReboot = words[dash+1:], slices.Contains(words[:dash], "--no-reboot")
		if i := slices.Index(words, "--accept"); i >= 0 {
			repair.Accept = strings.Split(words[i+1], ",")
		}
		if repair.SetLeft(u.Nodes...); !o.execute(repair, noStop) {
			o.t.Fatalf("%q failed: %+v", words, o.outcomes)
		}
	}
}

// splitCommand returns the words of a printed command line.
func splitCommand(line string) (words []string) {
	file, _ := syntax.NewParser().Parse(strings.NewReader(line), "")
	for node := range syntax.Preorder(file) {
		if call, isCall := node.(*syntax.CallExpr); isCall {
			fields, _ := expand.Fields(nil, call.Args...)
			words = append(words, fields...)
		}
	}
	return words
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
	r.Env.Configs = configReader(o.readConfig)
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
		o.resume, o.undos = text.ShellSplit(r.ResumeCommand().Text()), r.Undos(ctx)
	}
	return err == nil && !slices.ContainsFunc(o.outcomes, func(out chaos.Outcome) bool { return out.Result != chaos.ResultPass })
}

// lacking returns the nodes whose configuration is not the initial one with only the given patch. A repeated patch appends its
// list items again.
func (o *operator) lacking(patch string) (nodes []string) {
	var accepted []string
	for m := newMachineConfig(); len(accepted) < 3; {
		m, _ = m.patched(patch)
		accepted = append(accepted, m.source)
	}
	for i := 1; i <= o.size; i++ {
		if !slices.Contains(accepted, o.configs[i].source) {
			nodes = append(nodes, snap.NodeName(i))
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
			o.pasteUndo()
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
		o, m := newOperator(t, c), mistakes["link"]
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
			o.writePatch(setEndpoint(deadEndpoint) + deleteObsolete)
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
		"edited patch":  func(o *operator) { o.writePatch("machine: {nodeLabels: {label: b}}") },
		"a later value": func(o *operator) { o.apply(2, false, "machine: {nodeLabels: {label: hotfix}}") },
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			o := newOperator(t, c)
			o.delay = 5 * time.Second
			o.writePatch(setLabel)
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

func TestResultNamesANodeWhosePatchWasCorrectedDuringTheRoll(t *testing.T) {
	simulate(t, "after the first node", func(t *testing.T, c *simulation) {
		o, m := newOperator(t, c), mistakes["label key"]
		o.writePatch(m.wrong)
		time.AfterFunc(5*time.Second, func() { o.writePatch(m.corrected) })
		if !o.start(patchFile, noStop) || !slices.Equal(o.skipped(), []string{"cp-2"}) {
			t.Fatalf("named %q; want a pass that names cp-2", o.skipped())
		}
		if o.pasteUndo(); o.configs[2].source != newMachineConfig().source {
			t.Errorf("after the undo, cp-2 has:\n%s", o.configs[2].source)
		}
	})
}

func TestRepeatedAttemptKeepsTheEarliestState(t *testing.T) {
	simulate(t, "the first attempt fails after its patch", func(t *testing.T, c *simulation) {
		o := newOperator(t, c)
		o.writePatch(setLabel)
		o.roll, c.command = c.newRoll(patchScript), func(c *simulation, i int) error { return cmp.Or(o.applyPatchFile(c, i), errInjected) }
		o.delay = 5 * time.Second
		if o.execute(o.roll, noStop) || o.pasteResume(byCtrlC) || !slices.Equal(o.roll.Done(), []string{"cp-2"}) {
			t.Fatalf("done = %q; want cp-2 after the second attempt", o.roll.Done())
		}
		o.configs[2] = newMachineConfig()
		if !o.pasteResume(noStop) || len(o.lacking(setLabel)) > 0 {
			t.Errorf("%q lack the patch; want the reverted node repeated", o.lacking(setLabel))
		}
	})
}

func TestUndoAfterASecondAttemptRestoresTheOriginal(t *testing.T) {
	simulate(t, "a misspelled flag stays", func(t *testing.T, c *simulation) {
		o, m := newOperator(t, c), mistakes["kube-apiserver flag"]
		o.writePatch(m.wrong)
		o.start(patchFile, noStop)
		if o.writePatch(m.corrected); o.pasteResume(noStop) {
			t.Fatal("the roll passed with the misspelled flag")
		}
		if o.pasteUndo(); o.configs[2].source != newMachineConfig().source {
			t.Errorf("after the undo, cp-2 has:\n%s", o.configs[2].source)
		}
		if !o.pasteResume(noStop) || len(o.lacking(m.corrected)) > 0 || len(o.skipped()) > 0 {
			t.Errorf("%q lack the patch, and the result names %q", o.lacking(m.corrected), o.skipped())
		}
	})
}

func TestInterruptedRollOffersTheUndoOfEveryNode(t *testing.T) {
	unwantedVIP := mistake{wrong: addVIPDocument("eth0"), corrected: setLabel}
	for name, tt := range map[string]struct {
		mistake
		done int
	}{
		"a list item":         {mistakes["list item"], 2},
		"a VIP on one node":   {unwantedVIP, 1},
		"a VIP on both nodes": {unwantedVIP, 2},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			o := newOperator(t, c)
			o.delay = time.Duration(tt.done) * 6 * time.Second
			if o.writePatch(tt.wrong); o.start(patchFile, byCtrlC) || len(o.roll.Done()) != tt.done {
				t.Fatalf("done = %q; want a stop after %d nodes", o.roll.Done(), tt.done)
			}
			o.undos = nil // the operator takes the command from doctor
			o.pasteUndo()
			if o.writePatch(tt.corrected); !o.pasteResume(noStop) || len(o.lacking(tt.corrected))+len(o.skipped()) > 0 {
				t.Errorf("%q lack the patch, and the result names %q", o.lacking(tt.corrected), o.skipped())
			}
		})
	}
}
