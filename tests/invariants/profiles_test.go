//go:build linux && integration

package invariants

import (
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/profile"
	"github.com/vipctl/vipctl/pkg/lab"
	labnode "github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// labProfile describes how to build a row of profile.All in the lab. The zero value is the default lab.
type labProfile struct {
	spec lab.Spec
	// prepare runs in the healthy lab, before the nodes get their roles.
	prepare func(*historyLab)
	// excludes lists the roll variants that are impossible under the profile.
	excludes []string
	// hasSlowChecks is true if each health check takes several seconds.
	hasSlowChecks bool
	// requestTimeout replaces the shortened --timeout of a history.
	requestTimeout time.Duration
}

var (
	upgradeVariants = []string{rollUpgrade, rollSchematic, variantDowngrade}
	// adminVariants require the os:admin role.
	adminVariants = []string{
		rollUpgrade, rollSchematic, rollAPIServerFlag, rollBadAPIServerFlag, rollBadKubeletFlag, rollBadKubeletField, rollBadEtcdFlag,
		rollBadFirewall, variantDowngrade,
	}
)

var labProfiles = map[string]labProfile{
	"no-kubeconfig":    {prepare: restrictAccess, spec: lab.Spec{TalosVersion: e2etest.WithoutAnonymousAuth}, excludes: []string{variantDowngrade}},
	"least-role":       {prepare: restrictAccess, excludes: adminVariants},
	"api-only-at-vip":  {prepare: restrictAccess, hasSlowChecks: true},
	"etcd-port-closed": {prepare: restrictAccess, hasSlowChecks: true},
	"routed":           {prepare: restrictAccess},
	"latency":          {prepare: restrictAccess, hasSlowChecks: true, requestTimeout: 5 * time.Second},
	"proxy":            {prepare: restrictAccess},

	"five-nodes": {spec: lab.Spec{ControlPlanes: 5}},
	"workers":    {spec: lab.Spec{Workers: 2}},
	"two-vips":   {spec: lab.Spec{VIPs: parseAddresses("10.5.0.50", "10.5.0.51")}},
	"dual-stack": {spec: lab.Spec{VIPs: parseAddresses("10.5.0.50", "fd10:5::50")}},
	"vlan":       {spec: lab.Spec{VLAN: 20, VIPs: parseAddresses("10.6.0.50")}},
	// No release that Talos 1.8 can upgrade to supports the lab's Kubernetes version.
	"talos-1.8":            {spec: lab.Spec{TalosVersion: "v1.8.4"}, excludes: upgradeVariants},
	"mixed-patch-releases": {prepare: installOtherPatchRelease, excludes: []string{variantDowngrade}},
	"schematic":            {prepare: installSchematic, excludes: []string{variantDowngrade}},

	"retired-node": {prepare: addRetiredNode},

	"planned-reboots": {prepare: rebootEveryNode},
	"recent-drill":    {prepare: runHardDrill},
}

// unbuildableProfiles holds the reason for each row of profile.All that the lab cannot build.
var unbuildableProfiles = map[string]string{
	"private-vip":       "a history must reach every VIP, so tests/drill covers this profile",
	"dns-endpoint":      "hostnames do not resolve in the lab",
	"stale-sysctl":      "lab nodes do not apply the sysctls of the machine configuration",
	"duplicate-route":   "lab nodes do not apply the routes of the machine configuration",
	"failing-extension": "the vipctl agent is the only additional service that a lab node can run",
	"discovery-off":     "lab nodes always run cluster discovery",
	"old-restarts":      "the lab cannot backdate a restart",
}

func TestEveryProfileIsBuiltOrHasAReason(t *testing.T) {
	for _, p := range profile.All {
		_, isBuilt := labProfiles[p.Name]
		if hasReason := unbuildableProfiles[p.Name] != ""; isBuilt == hasReason {
			t.Errorf("the profile %s must be in either labProfiles or unbuildableProfiles", p.Name)
		}
	}
	if listed := len(labProfiles) + len(unbuildableProfiles); listed != len(profile.All) {
		t.Errorf("%d profiles are listed; want the %d rows of profile.All", listed, len(profile.All))
	}
}

// chooseProfile returns the profile of a seed. Each block of consecutive seeds, starting at seed 1, uses every profile
// once in random order. Independent choices would omit several profiles from a short run.
func chooseProfile(seed uint64) string {
	names := slices.Sorted(maps.Keys(labProfiles))
	blockSize := uint64(len(names))
	block, position := (seed-1)/blockSize, (seed-1)%blockSize
	order := rand.New(rand.NewPCG(block, 2)).Perm(len(names))
	return names[order[position]]
}

func parseAddresses(texts ...string) (addresses []netip.Addr) {
	for _, text := range texts {
		addresses = append(addresses, netip.MustParseAddr(text))
	}
	return addresses
}

func restrictAccess(l *historyLab) { l.accessPrefix = l.RestrictAccess(l.history.profile) }

const factoryInstaller = "factory.talos.dev/metal-installer/"

func installOtherPatchRelease(l *historyLab) {
	l.rebootWith("cp-2", "upgrade --image "+factoryInstaller+labnode.DefaultSchematic+":v1.14.0")
}

// installSchematic gives every node a custom schematic. The lab runs no extension services for a schematic.
func installSchematic(l *historyLab) {
	l.rebootEveryNodeWith("upgrade --image " + factoryInstaller + strings.Repeat("c", 64) + ":" + lab.DefaultTalosVersion)
}

func rebootEveryNode(l *historyLab) { l.rebootEveryNodeWith("reboot") }

func addRetiredNode(l *historyLab) {
	if r := l.runTool(labClientName, "add-endpoint", "10.5.0.9"); r.Code != 0 {
		l.T.Fatal(r)
	}
}

// runHardDrill stores its run in the user's state directory, where the roll finds the run.
func runHardDrill(l *historyLab) {
	l.WaitForExitCode(0, "doctor")
	vipctl := []string{"env", "XDG_STATE_HOME=" + l.home, "vipctl"}
	if r := l.Run(slices.Concat(vipctl, e2etest.TolerantFlags, []string{"--mode", "hard"})...); r.Code != 0 {
		l.T.Fatal(r)
	}
}

func (l *historyLab) rebootEveryNodeWith(talosctlArgs string) {
	const interval = 30 * time.Second
	var next time.Duration
	for _, node := range l.truth.nodes() {
		sleepUntil(next)
		next = truth.Now() + interval
		l.rebootWith(node, talosctlArgs)
	}
}

// rebootWith runs a talosctl command that reboots the node, and waits until the cluster has recovered.
func (l *historyLab) rebootWith(node, talosctlArgs string) {
	l.T.Helper()
	start := truth.Now()
	l.Talosctl(l.bin, "-n "+l.truth.addresses[node]+" "+talosctlArgs)
	e2etest.Eventually(l.T, "a new kube-apiserver on "+node, func() (time.Duration, bool) {
		return l.truth.firstEvent(node, truth.APIServerReady, start)
	})
	l.waitUntilHealthy()
	l.WaitForExitCode(0, "doctor") // Talos reports a recovery a few seconds after the probes succeed
}
