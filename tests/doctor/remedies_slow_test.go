//go:build linux && slow

package doctor

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

var update = flag.Bool("update", false, "rewrite pkg/lab/faults.md")

// faultCase is a lab fault and the diagnosis that doctor must produce.
type faultCase struct {
	fault   string // OWNER is the VIP owner, and NODE is a node that is neither the owner nor the etcd leader
	trigger string // an optional talosctl command that triggers the symptom
	checkID string // the check ID of the first problem, or "" if the fault is undetectable
	edit    string // the sed script that does what the fix describes, if the fix opens an editor
	reason  string // why the fault is undetectable, or why the suggested commands do not fix it
	waitFor string // text of the first problem once the fault has taken effect; the documented message ends there
}

var faultCases = []faultCase{
	{fault: "power-off NODE", checkID: "nodes-answer", reason: "power on the node"},
	{fault: "power-off OWNER", checkID: "nodes-answer", reason: "power on the node"},
	{fault: "freeze NODE", checkID: "nodes-answer", reason: "power cycle the node"},
	{fault: "partition NODE", checkID: "nodes-answer", reason: "repair the network"},
	{fault: "link-down NODE", checkID: "nodes-answer", reason: "reconnect the cable"},
	{fault: "port-security OWNER", checkID: "vip-answers", reason: "allow the VIP on the switch port"},
	{fault: "foreign-host", checkID: "vip-witnesses-agree", reason: "remove the address from the foreign host"},
	{fault: "apiserver-kill OWNER", checkID: "apiserver-ready", reason: "the lab keeps the kube-apiserver down; the VIP moves"},
	{fault: "apiserver-hang NODE", checkID: "apiserver-ready", reason: "the lab keeps the kube-apiserver hung"},
	{fault: "apiserver-unready NODE", checkID: "apiserver-ready", reason: "the lab keeps the kube-apiserver unready"},
	{fault: "apiserver-absent NODE", checkID: "apiserver-ready", reason: "the lab omits the static pod"},
	{fault: "kubelet-stop NODE", checkID: "kubelet-runs", reason: "the lab keeps the kubelet down"},
	{fault: "leftover-vip NODE", checkID: "vip-one-owner"},
	{fault: "split-brain NODE", checkID: "vip-one-owner", reason: "reboot the node that etcd did not elect"},
	{fault: "static-vip NODE", checkID: "vip-one-owner", edit: `/10.5.0.50\/24/d`},
	{fault: "etcd-kill NODE --hold", checkID: "etcd-voters-healthy", reason: "the lab keeps etcd down"},
	{fault: "etcd-nospace NODE", checkID: "etcd-alarms"},
	{fault: "learner NODE", checkID: "etcd-learners"},
	{fault: "learner-stuck NODE", checkID: "etcd-learners", reason: "unblock etcd peer traffic", waitFor: "is not catching up"},
	{fault: "member-removed NODE", checkID: "etcd-members-agree", waitFor: "was removed from etcd"},
	{fault: "own-etcd NODE", checkID: "etcd-members-agree", waitFor: "has the data of another etcd cluster"},
	{fault: "etcd-peer-address NODE", checkID: "etcd-peer-addresses"},
	{fault: "new-address NODE", checkID: "kubelet-runs", reason: "restore the address", waitFor: "uses the wrong node IP"},
	{fault: "etcd-peer-vip NODE", checkID: "etcd-not-on-vip", reason: "change the configuration"},
	{fault: "node-ip-vip NODE", checkID: "node-ip-not-vip", reason: "change the configuration"},
	{fault: "duplicate-hostname NODE", checkID: "hostnames-differ", edit: `s/hostname: cp-./hostname: NODE/`},
	{
		fault:   "no-time-server NODE",
		trigger: "reboot --wait=false",
		checkID: "nodes-up",
		reason:  "restore access to a time server",
		waitFor: "is waiting for time sync",
	},
	{
		fault:   "wrong-link NODE",
		checkID: "vip-campaigns",
		reason:  "change the configuration",
		waitFor: "is not in the election for 10.5.0.50",
	},
	{fault: "clock-skew NODE --offset 90s", checkID: "clocks-agree", reason: "set the clock"},
	{
		fault:   "api-hang NODE",
		checkID: "nodes-answer",
		reason:  "check the node's console",
		waitFor: "is not responding",
	}, // a single run can report packet loss instead
	{fault: "api-refuse NODE", checkID: "nodes-answer", reason: "check the node's console"},
	{fault: "api-garbage NODE", checkID: "nodes-answer", reason: "check the node's console", waitFor: "not a Talos API"},
	{fault: "api-drip NODE", checkID: "nodes-answer", reason: "check the node's console"},
	{fault: "api-oversize NODE", checkID: "nodes-up", reason: "check the node's logs", waitFor: "received message larger than max"},
	{
		fault:   "api-expired-cert NODE",
		checkID: "nodes-answer",
		reason:  "compare the clocks",
		waitFor: "server certificate has expired",
	},
	{
		fault:   "api-foreign-cert NODE",
		checkID: "nodes-answer",
		reason:  "use that cluster's talosconfig",
		waitFor: "server certificate is signed by an unknown authority",
	},
	{
		fault:   "api-wrong-name NODE",
		checkID: "nodes-answer",
		reason:  "use a name that is in the certificate",
		waitFor: "server certificate is",
	},
	{
		fault:   "maintenance NODE",
		checkID: "nodes-answer",
		reason:  "apply the machine configuration",
		waitFor: "is in maintenance mode",
	},
	{fault: "etcd-firewall NODE", checkID: "etcd-peers-connected", reason: "open the port"},

	{fault: "lose-garp", reason: "The fault only takes effect when the VIP moves. Clients then keep sending to the previous owner."},
	{fault: "delay NODE --delay 5ms", reason: "This latency is normal."},
	{fault: "loss NODE --percent 1", reason: "TCP retransmits the lost packets."},
	{fault: "slow-disk NODE --pause 50ms", reason: "etcd tolerates pauses of this length."},
	{fault: "rename NODE", reason: "The node rejoins the VIP election under its new hostname."},
	{fault: "apiserver-firewall NODE", reason: "Only connections between nodes are affected."},
	{fault: "ghost NODE", reason: "`vipctl owner --election` shows the stale key."},
	{fault: "kubelet-slow NODE", reason: "The fault only takes effect when the kubelet is restarted."},
	{fault: "upgrade-rollback NODE", reason: "The fault only takes effect during an upgrade."},
}

// memberID matches an etcd member ID as talosctl prints it.
var memberID = regexp.MustCompile(`\b[0-9a-f]{16}\b`)

// faultPairs lists pairs of independent faults. Doctor must report both.
var faultPairs = [][2]string{
	{"power-off NODE", "port-security OWNER"},
	{"power-off NODE", "foreign-host"},
	{"power-off NODE", "apiserver-unready OWNER"},
	{"power-off NODE", "clock-skew OWNER --offset 90s"},
	{"freeze NODE", "node-ip-vip OWNER"},
	{"partition NODE", "apiserver-hang OWNER"},
	{"api-hang NODE", "port-security OWNER"},
	{"api-foreign-cert NODE", "apiserver-unready OWNER"},
	{"member-removed NODE", "clock-skew OWNER --offset 90s"},
	{"member-removed NODE", "port-security OWNER"},
	{"own-etcd NODE", "clock-skew OWNER --offset 90s"},
	{"learner NODE", "apiserver-unready OWNER"},
	{"learner NODE", "kubelet-stop NODE"},
	{"etcd-nospace NODE", "foreign-host"},
	{"etcd-nospace NODE", "apiserver-hang NODE"},
	{"etcd-kill NODE --hold", "port-security OWNER"},
	{"etcd-peer-address NODE", "apiserver-unready OWNER"},
	{"kubelet-stop NODE", "clock-skew OWNER --offset 90s"},
	{"wrong-link NODE", "node-ip-vip OWNER"}, {"static-vip NODE", "apiserver-unready NODE"},
}

// TestRemedies injects every lab fault, and pairs of faults. Doctor must report exactly the injected faults,
// and any commands that it suggests must fix them through the Talos API. The results are in pkg/lab/faults.md.
func TestRemedies(t *testing.T) {
	t.Parallel()
	var known struct{ Faults []struct{ Name string } }
	e2etest.Vipctl(t, "lab", "fault", "list", "-o", "json").Decode(t, &known)
	for _, f := range known.Faults {
		matchesFault := func(x faultCase) bool { return strings.Fields(x.fault)[0] == f.Name }
		if !slices.ContainsFunc(faultCases, matchesFault) && f.Name != "agent-kill" { // these labs have no agents
			t.Errorf("the fault %s has no row", f.Name)
		}
	}
	var mu sync.Mutex
	problems := make([]string, len(faultCases))
	const labs = 3
	t.Run("labs", func(t *testing.T) {
		for n := range labs {
			t.Run(fmt.Sprint(n), func(t *testing.T) {
				t.Parallel()
				lab := newOperator(t)
				for i := n; i < len(faultCases); i += labs {
					t.Run(faultCases[i].fault, func(t *testing.T) {
						problem := testRemedy(lab.forSubtest(t), faultCases[i])
						mu.Lock()
						defer mu.Unlock()
						problems[i] = problem
					})
				}
				for i := n; i < len(faultPairs); i += labs {
					t.Run(strings.Join(faultPairs[i][:], " and "), func(t *testing.T) { testFaultPair(lab.ForSubtest(t), faultPairs[i]) })
				}
			})
		}
	})
	text := faultsHeader
	for i, problem := range problems {
		isSame := func(other string) bool { return normalizeProblems(other) == normalizeProblems(problem) }
		if slices.ContainsFunc(problems[:i], isSame) { // covered by the row of the first occurrence
			continue
		}
		var faults []string
		for j, x := range faultCases {
			if isSame(problems[j]) {
				faults = append(faults, "`"+x.fault+"`")
			}
		}
		text += fmt.Sprintf("| %s | %s |\n", strings.Join(faults, ", "), problem)
	}
	data, err := os.ReadFile("../../pkg/lab/faults.md")
	if err != nil {
		t.Fatal(err)
	}
	table, rest, _ := strings.Cut(string(data), "\n## ")
	if *update && !t.Failed() {
		table = text
		if err := os.WriteFile("../../pkg/lab/faults.md", []byte(table+"\n## "+rest), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(normalizeProblems(table), normalizeProblems(text)); !t.Failed() && diff != "" {
		t.Errorf("pkg/lab/faults.md is not up to date; run this test with -update (-file +run):\n%s", diff)
	}
}

// normalizeProblems removes what varies between runs. The order of node names depends on the VIP owner. A node with
// an invalid certificate stays reachable through another node if that node already has a connection to it.
func normalizeProblems(s string) string {
	s = regexp.MustCompile(`\b(OWNER|OTHER)\b`).ReplaceAllString(s, "NODE")
	return strings.ReplaceAll(s,
		"NODE is only reachable through NODE. The direct connection from this machine failed: server certificate",
		"NODE is unreachable. The Talos API request to NODE failed: server certificate")
}

const faultsHeader = `# Faults

This table shows the first problem that ` + "`vipctl doctor`" + ` reports for each lab fault (see ` + "`vipctl lab fault list`" +
	`). OWNER is the
VIP owner. NODE is a node that is neither the VIP owner nor the etcd leader. Follow the link to a check for its fix.

` + "`go test -tags slow -timeout 1h -run TestRemedies ./tests/doctor -update`" + ` generates the table. The test injects each fault and,
where possible, repairs it with the commands that vipctl suggests.

| Fault | First problem |
|---|---|
`

// placeholders returns replacers from placeholders to node names and back.
func placeholders(l *e2etest.Lab) (in, out *strings.Replacer) {
	l.T.Helper()
	owner, _, other := l.Roles()
	var doc report.Ownership
	l.RunVipctl("owner", "-o", "json").Decode(l.T, &doc)
	// The highest addresses are unused, but share a prefix with a node address.
	list := []string{"10.5.0.251", "ADDRESS", "10.5.0.252", "ADDRESS", "10.5.0.253", "ADDRESS", "10.5.0.254", "ADDRESS"}
	third := ""
	for _, n := range doc.Nodes {
		placeholder := map[string]string{owner: "OWNER", other: "NODE"}[n.Node]
		if placeholder == "" {
			placeholder, third = "OTHER", n.Node
		}
		list = append(list, n.Node+" ("+n.Address+")", placeholder, n.Node, placeholder, n.Address, placeholder)
	}
	return strings.NewReplacer("NODE", other, "OWNER", owner, "OTHER", third), strings.NewReplacer(append([]string{"10.5.0.50", "VIP"}, list...)...)
}

// testRemedy injects the fault, applies the fix of the first problem, and waits until the cluster is healthy.
// It returns the documentation of the fault.
func testRemedy(o operator, x faultCase) string {
	l := o.Lab
	l.T.Helper()
	l.WaitForNoProblems()
	in, out := placeholders(l)
	l.Fault("inject", strings.Fields(in.Replace(x.fault))...)
	defer l.WaitForNoProblems()
	defer l.Fault("undo", "--all")
	if x.trigger != "" {
		o.paste("talosctl -n " + l.Address(in.Replace("NODE")) + " " + x.trigger)
	}
	if x.checkID == "" {
		for range 3 {
			if r, doc := l.RunDoctor(); !l.IsHealthy(doc) {
				l.T.Errorf("%s; want no problem\n%s", doc.Problems[0].What, r)
			}
		}
		return "None. " + x.reason
	}
	p := firstProblem(l, x.waitFor, x.checkID)
	summary := p.What
	if !strings.Contains(summary, x.waitFor) {
		summary += ". " + p.Evidence
	}
	if x.waitFor != "" {
		before, after, _ := strings.Cut(summary, x.waitFor)
		summary = before + x.waitFor
		if after != "" {
			summary += " ..."
		}
	}
	if x.reason == "" {
		o.applyFix(p, in.Replace("OWNER"), in.Replace(x.edit))
		l.WaitForNoProblems()
	}
	return fmt.Sprintf("%s ([%s](../../docs/checks.md#%s))", memberID.ReplaceAllString(out.Replace(summary), "ID"), x.checkID, x.checkID)
}

func (o operator) forSubtest(t *testing.T) operator {
	o.Lab = o.ForSubtest(t)
	return o
}

// applyFix pastes the talosctl commands that fix a problem. If the fix is a backup, the commands are those that the backup
// prints to keep the etcd cluster of healthyNode. An editor runs the sed script edit.
func (o operator) applyFix(p checks.Problem, healthyNode, edit string) {
	o.T.Helper()
	o.T.Logf("fixing the problem: %s. %s", p.What, p.Evidence)
	commands := slices.DeleteFunc(slices.Clone(p.Do), func(line string) bool { return !strings.HasPrefix(line, "talosctl ") })
	if len(commands) == 0 && slices.Contains(p.Do, "vipctl etcd backup") {
		commands = o.awaitCommands("&& talosctl ", "etcd", "backup", o.T.TempDir(), "--keep", healthyNode)
	}
	if len(commands) == 0 {
		o.T.Fatalf("no talosctl command in %q", p.Do)
	}
	for _, command := range commands {
		if edit != "" {
			command = fmt.Sprintf("TALOS_EDITOR='sed -i -f %s' %s", e2etest.WriteTempFile(o.T, "edit.sed", edit), command)
		}
		o.paste(command)
	}
}

// firstProblem waits until the first problem that doctor reports has one of the check IDs and contains text.
func firstProblem(l *e2etest.Lab, text string, ids ...string) checks.Problem {
	l.T.Helper()
	for end := time.Now().Add(40 * time.Second); ; time.Sleep(200 * time.Millisecond) {
		r, doc := l.RunDoctor()
		problems := l.CurrentProblems(doc)
		if len(problems) > 0 && slices.Contains(ids, problems[0].ID) && strings.Contains(problems[0].What+". "+problems[0].Evidence, text) {
			return problems[0]
		}
		if time.Now().After(end) {
			l.T.Fatalf("the first problem is none of %v with %q\n%s", ids, text, r)
		}
	}
}

// testFaultPair injects both faults and waits until doctor consistently reports a problem for each.
func testFaultPair(l *e2etest.Lab, pair [2]string) {
	l.T.Helper()
	l.WaitForNoProblems()
	in, _ := placeholders(l)
	var ids []string
	defer l.WaitForNoProblems()
	defer l.Fault("undo", "--all")
	for _, fault := range pair {
		l.Fault("inject", strings.Fields(in.Replace(fault))...)
		i := slices.IndexFunc(faultCases, func(x faultCase) bool { return strings.Fields(x.fault)[0] == strings.Fields(fault)[0] })
		ids = append(ids, faultCases[i].checkID)
	}
	matches := 0 // consecutive matches
	for end := time.Now().Add(40 * time.Second); matches < 3; time.Sleep(200 * time.Millisecond) {
		r, doc := l.RunDoctor()
		isMissing := func(id string) bool {
			return !slices.ContainsFunc(doc.Problems, func(p checks.Problem) bool { return p.ID == id })
		}
		if matches++; slices.ContainsFunc(ids, isMissing) {
			matches = 0
		}
		if matches == 0 && time.Now().After(end) {
			l.T.Fatalf("doctor does not report both of %v\n%s", ids, r)
		}
	}
}
