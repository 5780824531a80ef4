package diagnosis_test

import (
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/diagnosis"
	"github.com/vipctl/vipctl/internal/golden"
	"github.com/vipctl/vipctl/internal/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// example is a cluster in which a check fails.
type example struct {
	check string
	s     *cluster.Snapshot
}

// examples have the problems that docs/checks.md shows: the few that people meet most.
func examples() []example {
	silent := func(i int, reason cluster.Reason, why string) snap.Change {
		return snap.Node(i, func(n *cluster.Node) {
			*n = cluster.Node{Name: n.Name, Addr: n.Addr, Reachable: cluster.Fact[bool]{Reason: reason, Detail: why}}
		})
	}
	stage := func(i int, stage string, unmet ...string) snap.Change {
		return snap.Stage(i, cluster.Stage{Stage: stage, Unmet: unmet})
	}
	refuses := snap.ServerOf(2, cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"})
	kubeletStops := snap.Node(3, func(n *cluster.Node) {
		snap.Service1("kubelet", "Stopping", false)(n)
		n.Services.Value[1].Since = snap.TestTime.Add(-47 * time.Minute)
	})
	return []example{
		{diagnosis.NodesAnswer, snap.Healthy(3, snap.Off(3), silent(3, cluster.NoConnection, "no connection within 5s"))},
		{diagnosis.NodesAnswer, snap.Healthy(3, snap.Off(3), silent(3, cluster.Refused, "connection refused"))},
		{diagnosis.NodesAnswer, snap.Healthy(3, snap.Off(3), silent(3, cluster.Maintenance, "the node is in maintenance mode"))},
		{diagnosis.NodesAnswer, snap.Healthy(3, snap.Mute(3))},
		{diagnosis.NodesAnswer, snap.Healthy(3, snap.StallsHere(3))},
		{diagnosis.NodesAnswer, snap.Healthy(3, snap.All(func(i int) snap.Change { return silent(i, cluster.NoConnection, "no connection within 5s") }), snap.Nobody)},
		{diagnosis.NodesUp, snap.Healthy(3, stage(3, "booting", "time: time is not synced"))},
		{diagnosis.NodesUp, snap.Healthy(3, stage(3, "rebooting"), kubeletStops)},
		{diagnosis.NodesReady, snap.Healthy(3, stage(2, "running", "nodeReady: cp-2 is not ready"), snap.Node(2, func(n *cluster.Node) { n.KubernetesReady = cluster.Got(false) }))},
		{diagnosis.NodesReady, snap.Healthy(3, snap.HeldBoot(3))},
		{diagnosis.VersionsAlike, snap.Healthy(3, snap.Runs(3, "v1.13.8"))},
		{diagnosis.Hostnames, snap.Healthy(3, snap.Named(3, "cp-1"))},
		{diagnosis.ClocksAgree, snap.Healthy(3, snap.Clock(2, 90, 0))},
		{diagnosis.TimeServers, snap.Healthy(3, snap.All(snap.NoTimeServer("192.0.2.9")))},
		{diagnosis.Endpoints, snap.Healthy(3, snap.Endpoint(cluster.Endpoint{Name: "k8s.example", Addresses: []netip.Addr{snap.TestVIP}}))},
		{diagnosis.TalosconfigLasts, snap.Healthy(3, snap.Lasts(20))},

		{diagnosis.VIPConfigured, snap.Healthy(3, snap.Configured(3))},
		{diagnosis.VIPSegment, snap.Healthy(3, snap.All(snap.OnParent))},
		{diagnosis.VIPSegment, snap.Healthy(3, snap.TwoLinks(1), snap.Answering(snap.Hardware(1), snap.Hardware(11)))},
		{diagnosis.VIPLink, snap.Healthy(3, snap.Campaigns(2), snap.Link(2, "down"))},
		{diagnosis.VIPCampaigns, snap.Healthy(3, snap.Campaigns(3), snap.Node(3, func(n *cluster.Node) {
			n.Links.Value[0].Name, n.Links.Value[0].Type, n.Addresses.Value[0].Link = "enp1s0", "ether", "enp1s0"
		}))},
		{diagnosis.VIPRelease, snap.Healthy(1, snap.Runs(1, "v1.12.1"))},
		{diagnosis.VIPOneOwner, snap.Healthy(3, snap.Carries(2, "192.0.2.50/32", "eth0"))},
		{diagnosis.VIPSourcesAgree, snap.Healthy(3, snap.Answering(snap.Hardware(1), snap.Hardware(9)))},
		{diagnosis.VIPSourcesAgree, snap.Healthy(3, snap.Answering(snap.Hardware(2)))},
		{diagnosis.VIPAnswers, snap.Healthy(3, snap.Server(cluster.APIServer{Reason: cluster.NoConnection, Error: "no connection within 5s"}))},
		{diagnosis.VIPAnsweredByOwner, snap.Healthy(3, snap.Server(snap.APIServer(2, 200)))},
		{diagnosis.VIPUsed, snap.Healthy(3, snap.EndpointIs("192.0.2.2"))},
		{diagnosis.VIPUsed, snap.Healthy(3, snap.NoVIPs, snap.EndpointServer(404, "proxy.example"))},
		{diagnosis.VIPUsed, snap.Healthy(3, snap.All(snap.WantsLogin), snap.Kubeconfig("https://192.0.2.50:6443", cluster.Endpoint{ServerName: "192.0.2.50", ClientExpires: snap.TestTime.AddDate(0, 0, -1)}))},
		{diagnosis.VIPAgents, snap.Healthy(3, snap.Agents(true, true, false))},

		{diagnosis.KubeletRuns, snap.Healthy(3, snap.KubeletSays(2, "Failed to pull image: not found"))},
		{diagnosis.APIServerReady, snap.Healthy(3, snap.ServerOf(2, snap.APIServer(2, 500)))},
		{diagnosis.APIServerReady, snap.Healthy(3, refuses, snap.Pod(2, "Pending"))},
		{diagnosis.CertificateHasVIP, snap.Healthy(3, snap.OnVIP(func(v *cluster.VIP) { v.APIServer.Value.Certificate.Addresses = nil }))},
		{diagnosis.CertificateLasts, snap.Healthy(3, snap.Expires(2, 3*24*time.Hour))},
		{diagnosis.KubeletNotOnVIP, snap.Healthy(3, snap.Node(2, func(n *cluster.Node) { n.NodeIPs.Value = []netip.Addr{snap.TestVIP} }))},

		{diagnosis.EtcdBootstrapped, snap.Healthy(3, snap.All(snap.Leaderless), snap.All(func(i int) snap.Change { return snap.Outsider(i, "Preparing") }), snap.Discovers(3), snap.Lets(), snap.Nobody)},
		{diagnosis.EtcdTakesArguments, snap.Healthy(3, snap.All(func(i int) snap.Change { return snap.Argument(i, "enable-v2") }), snap.All(func(i int) snap.Change { return snap.Runs(i, "v1.10.9") }))},
		{diagnosis.EtcdTakesArguments, snap.Healthy(3, snap.ArgumentIs("quota-backend-bytes", "8G"))},
		{diagnosis.EtcdOldMembers, snap.Healthy(3, snap.OldMember("192.0.2.33"))},
		{diagnosis.EtcdLearners, snap.Healthy(4, snap.LearnerStuck(4))},
		{diagnosis.EtcdLearners, snap.Healthy(3, snap.AllList(func(l []cluster.Member) []cluster.Member {
			return append(l, cluster.Member{ID: "91049bd8137166f5", Learner: true})
		}))},
		{diagnosis.EtcdAlarms, snap.Healthy(3, snap.Database(2, 2048), snap.InUse(2, 900), snap.Alarm("a2", "NOSPACE"))},
		{diagnosis.EtcdAlarms, snap.Healthy(3, snap.Database(2, 1800), snap.InUse(2, 900))},
		{diagnosis.EtcdMembersAgree, snap.Healthy(3, snap.Outsider(3, "Waiting"), snap.EtcdSays(3, snap.WasRemoved))},
		{diagnosis.EtcdMembersAgree, snap.Healthy(3, snap.JoinsSince(3, 25*time.Minute))},
		{diagnosis.EtcdPlaces, snap.Healthy(3, snap.MovedTo("198.51.100.", 2))},
		{diagnosis.EtcdPeers, snap.Healthy(3, snap.Parted(2, 3))},
		{diagnosis.EtcdVoters, snap.Healthy(3, snap.EtcdStopped(2), snap.EtcdSays(2, "failed to commit tx: no space left on device"))},
		{diagnosis.EtcdVoters, snap.Healthy(3, snap.Takes(1, 0.01), snap.Takes(2, 2.3), snap.Takes(3, 0.01))},
		{diagnosis.EtcdOdd, snap.Healthy(4)},
		{diagnosis.EtcdQuorum, snap.Healthy(3, snap.EtcdStopped(3))},
		{diagnosis.EtcdOneLeader, snap.Healthy(3, snap.Leaderless(3))},
		{diagnosis.EtcdNotOnVIP, snap.Healthy(3, snap.Node(2, func(n *cluster.Node) { n.Advertise.Value = []netip.Addr{snap.TestVIP} }))},
	}
}

// row is what doctor says of a problem, as a row of a table. Whoever pastes a command from the page must put in a node.
func row(d *diagnosis.Diagnosis, f *diagnosis.Symptom, usual string) string {
	var do []string
	for _, step := range d.Steps(f) {
		words := step.Text()
		if step.IsCommand() {
			words = "`" + members.ReplaceAllString(nodes.ReplaceAllString(strings.ReplaceAll(words, snap.TestVIP.String(), "VIP"), "NODE"), "${1}ID") + "`"
		}
		if last := len(do) - 1; last >= 0 && strings.TrimPrefix(do[last], onEach) == words {
			do[last] = onEach + words
		} else {
			do = append(do, words)
		}
	}
	return fmt.Sprintf("%s | %s | - %s\n", d.What(f), d.Means(f, usual), strings.Join(do, "<br>- "))
}

const onEach = "on each node: "

var (
	nodes   = regexp.MustCompile(`192\.0\.2\.\d+(,192\.0\.2\.\d+)*`)
	members = regexp.MustCompile(`(remove-member )\w+`)
	table   = regexp.MustCompile(`(\*You see\* \| \*it means\* \| \*do\*\n---\|---\|---\n)(?:.+\n)*`)
)

// The tables of docs/checks.md have the words of doctor. With -update, this test writes them.
func TestPageHasTheWordsOfDoctor(t *testing.T) {
	const file = "../../docs/checks.md"
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]string{}
	for _, e := range examples() {
		usual := checks.All()[slices.IndexFunc(checks.All(), func(c checks.Check) bool { return c.ID == e.check })].So
		d := diagnosis.Of(e.s)
		isShown := func(f *diagnosis.Symptom) bool { return f.Check == e.check && f.Grade != diagnosis.Note }
		if i := slices.IndexFunc(d.Symptoms(), isShown); i < 0 {
			t.Errorf("%s does not fail in its example %d", e.check, strings.Count(rows[e.check], "\n")+1)
		} else {
			rows[e.check] += row(d, d.Symptoms()[i], usual)
		}
	}
	sections := strings.SplitAfter(string(page), "\n### ")
	for i, section := range sections[1:] {
		id, _, _ := strings.Cut(section, "\n")
		if len(table.FindAllString(section, -1)) != 1 || rows[id] == "" {
			t.Errorf("%s: want one table of problems, and an example", id)
		}
		sections[i+1] = table.ReplaceAllString(section, "${1}"+strings.ReplaceAll(rows[id], "$", "$$"))
	}
	golden.Compare(t, file, strings.Join(sections, ""))
}
