package vips

import (
	"cmp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

var arpReplies = diagnosis.FromEachVIP("ARP replies", func(v *cluster.VIP) cluster.Fact[[]cluster.ARPReply] { return v.ARP }).IfOnLink()

// SourcesID is the ID of SourcesCheck.
const SourcesID = "vip-witnesses-agree"

// SourcesCheck verifies that all available sources report the same VIP owner.
var SourcesCheck = diagnosis.Check{
	ID:       SourcesID,
	Category: diagnosis.CategoryVIP,
	Title:    "all available sources report the same VIP owner",
	Impact:   "Some clients may connect to the wrong host.",
	Evidence: []diagnosis.Evidence{
		diagnosis.HasVIP,
		diagnosis.Condition(requireSecondSource),
		diagnosis.Addresses,
		diagnosis.Interfaces,
		diagnosis.VIPProbe,
		arpReplies,
		diagnosis.FromEachNode("address specs", func(n *cluster.Node) cluster.Fact[[]cluster.Layered] { return n.Layers }),
		diagnosis.FromEachNode("proxy ARP settings", func(n *cluster.Node) cluster.Fact[[]string] { return n.ProxyARP }),
		diagnosis.FromEachVIP("neighbor entry", func(v *cluster.VIP) cluster.Fact[cluster.Neighbour] { return v.Neighbour }).IfOnLink(),
	},
	Rules: []diagnosis.Rule{checkFindings},
	Details: []string{
		"The check compares the [sources](reference.md#sources-of-the-owner) that `vipctl owner -o wide` lists. It is skipped " +
			"if the nodes' address lists are the only available source.",
		"The sources disagree if another host uses the VIP, or if an ARP entry is stale. An entry goes stale if " +
			"the previous VIP owner crashed and the new owner's gratuitous ARP was lost. A node with proxy ARP enabled " +
			"can reply for a VIP that it does not own. Its replies arrive late, but some clients still accept them.",
	},
}

// The symptoms of findings. The text of the finding is their evidence.
var (
	foreignHost = diagnosis.Type{
		Check: SourcesID, Severity: diagnosis.Fail, Breaks: diagnosis.VIPARP, Harm: diagnosis.Unintended,
		Summary: "another host uses {vip}",
	}
	serviceAddress = diagnosis.Type{
		Check: SourcesID, Severity: diagnosis.Fail, Breaks: diagnosis.VIPARP, Harm: diagnosis.Unintended,
		Summary: "a Kubernetes Service uses {vip}",
		Fix:     []string{"Find the Service, and remove {vip} from its external addresses:", "$ kubectl get services -A"},
	}
	notElected = diagnosis.Type{
		Check: SourcesID, Severity: diagnosis.Fail, Breaks: diagnosis.VIPARP, Needs: diagnosis.VIPOwner | diagnosis.Machine, Harm: diagnosis.Unintended,
		Summary: "{nodes} has {vip} without being elected",
	}
	staleARP = diagnosis.Type{
		Check: SourcesID, Severity: diagnosis.Fail, Breaks: diagnosis.VIPARP,
		Summary: "the ARP entry for {vip} is stale",
		Fix: []string{
			"Flush the ARP entry for the VIP:",
			"$ ip neigh flush to {vip}",
			"Start with the router, then repeat on each host that still reaches the wrong node.",
		},
	}
	proxyARP = diagnosis.Type{
		Check: SourcesID, Severity: diagnosis.Fail, Breaks: diagnosis.VIPARP,
		Summary: "{nodes} sends proxy ARP replies for {vip}",
		Fix: []string{
			"List the sysctls that Talos sets on {nodes}:",
			"$ talosctl -n {each} get kernelparamstatus",
			"Remove proxy_arp and proxy_arp_pvlan from {sysctlSetting}. If neither is listed, a pod enabled proxy ARP.",
		},
	}
	staleKey = diagnosis.Type{
		Check: SourcesID, Severity: diagnosis.Warn,
		Summary: "the election for {vip} has a stale key",
		Impact:  "The next failover will take longer.",
		Wait:    diagnosis.Wait{Reason: "The key blocks all candidates behind it until its etcd lease expires."},
		Fix: []string{
			"The lease is still being renewed. Find the key's node, and reboot it when {vipctl can-i reboot} allows that:",
			"$ vipctl owner --election",
		},
	}
	sourcesDisagree = diagnosis.Type{
		Check: SourcesID, Severity: diagnosis.Fail,
		Breaks: diagnosis.VIPARP, Needs: diagnosis.VIPOwner | diagnosis.Machine, Logs: evidence.VIP,
		Summary: "sources disagree about the owner of {vip}",
		Fix: []string{
			"Compare the sources:",
			"$ vipctl owner -o wide",
			"If a load balancer or a router forwards traffic to {vip}, run vipctl again from the nodes' own network.",
		},
	}
)

var typeByFinding = map[vip.Trouble]*diagnosis.Type{
	vip.ForeignHost:      &foreignHost,
	vip.DuplicateAddress: &foreignHost,
	vip.ServiceAddress:   &serviceAddress,
	vip.LeftoverAddress:  &notElected,
	vip.StaticAddress:    &notElected,
	vip.OwnerWithoutKey:  &notElected,
	vip.StaleARP:         &staleARP,
	vip.ProxyARP:         &proxyARP,
	vip.GhostKey:         &staleKey,
	vip.NoMajority:       &cannotRenewLease,
}

// requireSecondSource skips the check if the nodes' address lists are the only source, because there is
// nothing to compare them with.
func requireSecondSource(d *diagnosis.Diagnosis) diagnosis.Outcome {
	outcome := diagnosis.Skipped("the nodes' address lists are the only available source")
	for i := range d.VIPs {
		v := &d.VIPs[i]
		for _, w := range v.Observations {
			switch {
			case w.Source == vip.Address, v.MayBeOwner(w):
			case w.Silence == vip.Unclear:
				return diagnosis.Missing(string(w.Source) + ": " + w.Error)
			case w.Silence == "":
				outcome = diagnosis.Met
			}
		}
	}
	return outcome
}

// checkFindings reports the findings of the VIPs that no other rule covers.
func checkFindings(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for i := range d.VIPs {
		for _, finding := range d.VIPs[i].Findings {
			if s := SymptomOfFinding(d, &d.VIPs[i], finding); s.Check == SourcesID || s.Is(&cannotRenewLease) {
				found.Symptoms = append(found.Symptoms, s)
			}
		}
	}
}

// SymptomOfFinding returns the symptom that corresponds to a finding of a VIP.
func SymptomOfFinding(d *diagnosis.Diagnosis, v *analysis.VIP, finding vip.Finding) *diagnosis.Symptom {
	found := diagnosis.NewReport(d)
	switch finding.Kind {
	case vip.TwoOwners:
		return reportMultipleOwners(d, found, v)
	case vip.NoOwner:
		return reportMissingOwner(d, found, v)
	case vip.Unreachable:
		return reportUnreachableVIP(d, found, v)
	case vip.OwnerNotServing:
		s := kubernetes.Diagnose(d, found, d.Nodes.Node(finding.Node)).On(v.Addr)
		s.Fallback = handoverSteps(d, s, v)
		return s
	default: // typeByFinding covers the other kinds
	}
	nodes := v.SoleOwnerAsList()
	if finding.Node != "" {
		nodes = []string{finding.Node}
	}
	s := found.Add(cmp.Or(typeByFinding[finding.Kind], &sourcesDisagree), nodes...).On(v.Addr).With("lease", formatLease(d))
	if s.Evidence == "" {
		s.With("finding", asSentence(d, finding.Text)).Evidence = "{finding}"
	}
	switch {
	case s.Is(&foreignHost):
		adviseOnForeignHost(d, s)
	case s.Is(&notElected):
		adviseOnUnelectedOwner(d, s, v, finding.Kind)
	case s.Is(&staleKey):
		s.Wait.Limit = leaseExpiry(d)
	}
	if v.SoleOwner() == "" && s.Breaks != 0 { // the failure of the owner can explain the conflict
		s.Needs = diagnosis.VIPOwner | diagnosis.Machine
	}
	return s
}

// asSentence capitalizes a message fragment from pkg/vip, unless it starts with a node name.
func asSentence(d *diagnosis.Diagnosis, clause string) string {
	startsClause := func(name string) bool { return strings.HasPrefix(clause, name) }
	if clause == "" || slices.ContainsFunc(d.Nodes.Names(), startsClause) {
		return clause
	}
	return strings.ToUpper(clause[:1]) + clause[1:]
}

func adviseOnUnelectedOwner(d *diagnosis.Diagnosis, s *diagnosis.Symptom, v *analysis.VIP, kind vip.Trouble) {
	isOnOtherNode := func(f vip.Finding) bool { return f.Kind == vip.LeftoverAddress && !s.Affects(f.Node) }
	switch {
	case d.Nodes.IsExternallyManaged(v):
		s.Severity, s.Breaks, s.Needs, s.Harm = diagnosis.Warn, 0, 0, diagnosis.PossiblyIntended
		s.Evidence, s.Impact = "No node has the address configured as a VIP.", "vipctl cannot move the VIP or predict its next owner."
		s.AddFix("Find the pod that manages the address, such as kube-vip or keepalived:", "$ kubectl get pods -A -o wide")
	case kind == vip.StaticAddress && analysis.IsDHCPAddress(d.Nodes.Node(s.Nodes[0]), v.Addr):
		s.Needs = 0
		s.Evidence = "A DHCP server has leased {vip} to {node}, which keeps the address regardless of the VIP election."
		s.AddFix("Exclude {vip} from the DHCP server's range, and delete any reservation for it. " +
			"{node} gets another address when it renews its DHCP lease.")
	case kind == vip.StaticAddress:
		s.Needs = 0
		s.AddFix("Remove {vip} from the static addresses of {nodes}, and keep it only as a VIP:", diagnosis.EditConfig)
	case kind == vip.OwnerWithoutKey: // the election was already read, so reading it again would not help
		s.AddReboot(remedy.OnlyIf("%s still owns %s after one minute, when its etcd lease has expired", s.Nodes[0], v.Addr),
			"Reboot {node} to remove the address:")
	case slices.ContainsFunc(v.Findings, isOnOtherNode):
		s.AddFix("A program such as kube-vip or keepalived adds {vip} to several nodes, so a reboot will not help. Find its pod:",
			"$ kubectl get pods -A -o wide", "Remove {vip} from that pod's configuration.")
	default:
		s.AddReboot(remedy.ConfirmedBySnapshot(), "Clients may reach either node until the address is removed. Reboot {node} to remove it:")
	}
}

// adviseOnForeignHost adds the steps for a host that uses the VIP but is not a control plane node.
func adviseOnForeignHost(d *diagnosis.Diagnosis, s *diagnosis.Symptom) {
	facts := d.Snapshot.VIP(s.VIP)
	if namespace, name, isKnown := strings.Cut(facts.Service.Value, "/"); isKnown {
		s.With("namespace", namespace).With("name", name)
		s.AddFix("Inspect the Service that uses the VIP:", "$ kubectl -n {namespace} get service {name}",
			"Remove {vip} from the address pool of the Service's load balancer.")
		return
	}
	if server := facts.APIServer.Value; slices.Contains(server.Certificate.DNSNames, "kubernetes") && describeForeignServer(d, server, "") != "" {
		s.AddFix("Do not change the other host unless it is a former node of this cluster. Its own cluster needs {vip}.",
			"Give this cluster another VIP. See "+diagnosis.VIPGuide)
		addWorkaround(s, d.WorkingServer(s.VIP))
		return
	}
	if !facts.Service.Known() {
		s.AddFix("If a Service uses {vip}, remove the address from the pool of its load balancer:", "$ kubectl get services -A")
	}
	s.AddFix(showNeighbor...)
	s.AddFix("Find the host with that MAC address. If that host needs {vip}, give this cluster another VIP. Otherwise, remove the address from that host.")
}

var showNeighbor = []string{"Check which MAC address this machine uses for the VIP:", "$ ip neigh show {vip}"}
