package rules

import (
	"cmp"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// The checks of this subject.
const (
	Endpoints        = "endpoint-not-vip"
	TalosconfigLasts = "talosconfig-lasts"
)

var endpointsCheck = Check{
	ID:       Endpoints,
	Category: CategoryNodes,
	Title:    "every talosconfig endpoint is a control plane node, not the VIP",
	Impact:   "talosctl cannot reach the cluster while the VIP is down",
	Requires: knowsEndpoints,
	Rules:    []Rule{findTalosconfig},
	Details: []string{
		"*Source:* Talos's documentation, [virtual (shared) " +
			"IP](https://docs.siderolabs.com/talos/v1.13/networking/advanced/vip).",
	},
}

var talosconfigLastsCheck = Check{
	ID:       TalosconfigLasts,
	Category: CategoryNodes,
	Title:    "the talosconfig does not expire within 30 days",
	Impact:   "the nodes will reject talosctl and vipctl once the client certificate expires",
	Requires: knowsCredentials,
	Rules:    []Rule{findTalosconfig},
	Details: []string{
		"Talosctl writes one that lasts for a year, and only one that still works can make another. Once it " +
			"has expired, that takes the cluster's secrets.",
		"Skipped for one that something renews, such as that of a pod: it was issued for less than 60 days.",
	},
}

var (
	credentialsExpire = &symptomType{Check: TalosconfigLasts, Grade: Warn,
		what: "the talosconfig expires on {1}",
		do: []remedy.Step{
			remedy.Run("talosctl -n {anotherNode} config new NEW --roles ROLE"),
			remedy.Say("this requires os:admin; ROLE is what the new one may do, such as os:reader"),
		}}
	credentialsExpired = &symptomType{Check: TalosconfigLasts, Grade: Fail, needs: talosAPI,
		what: "the talosconfig expired on {1}", means: "talosctl and vipctl are refused", do: newTalosconfig}
	credentialsRefused = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: allOfNode,
		what:  "{labels} {runs|run}, but {refuses|refuse} the talosconfig: {1}",
		means: "talosctl and vipctl are refused, while Kubernetes runs on", impactMode: impactAndEffects, do: newTalosconfig}
	credentialsRefusedBySome = &symptomType{Check: TalosconfigLasts, Grade: Warn,
		what:  "{nodes} {refuses|refuse} the talosconfig and could be read only through {1}: {2}",
		means: "once the other nodes refuse it too, as after an upgrade, talosctl and vipctl are locked out",
		do: []remedy.Step{
			remedy.Say("before anything is upgraded, have a node that still accepts it make a new one:"),
			remedy.Run("talosctl -n {1} -e {1} config new NEW --roles os:admin"),
		},
		blocks: blockRule{actions: onlyUpgrade, certainty: Fail,
			why: "other nodes refuse your talosconfig, and this one may do so after the upgrade: make a new one first (talosctl -n NODE config new FILE)"}}
	newTalosconfig = []remedy.Step{
		remedy.Say("make a new one from the cluster's secrets:"),
		remedy.Run("talosctl gen config {2} https://ENDPOINT:6443 --with-secrets secrets.yaml --output-types talosconfig --output talosconfig"),
		remedy.Run("talosctl {endpoints} --talosconfig talosconfig"),
		remedy.Say("if secrets.yaml is lost, talosctl gen secrets --from-controlplane-config FILE makes it from a control-plane node's machine configuration; or ask somebody whose talosconfig still works to run talosctl config new"),
	}
	endpointOnVIP = &symptomType{Check: Endpoints, Grade: Fail,
		what: "endpoint {1} of the talosconfig is the VIP", do: setEndpoints}
	endpointNoNode = &symptomType{Check: Endpoints, Grade: Warn,
		what: "endpoint {1} of the talosconfig is not a control-plane node: {2}", means: "each command may wait for it in vain", do: setEndpoints}
	setEndpoints = []remedy.Step{remedy.Run("talosctl {endpoints}")}
)

// credentialsMargin is how long before it expires a talosconfig should be replaced: only one that still works can make another.
const credentialsMargin = 30 * 24 * time.Hour

// whyRefused says why nodes refuse our talosconfig, as far as its dates show that. Since September 2023 those that Talos makes are
// valid for a year, before that for ten. From 1.12 on it refuses the old ones, which lack a key usage (siderolabs/talos#12870).
func whyRefused(d *Diagnosis, usual string) string {
	expires, why := d.Snapshot.CredentialsExpire, usual
	switch date := expires.UTC().Format(time.DateOnly); {
	case !expires.IsZero() && !expires.After(d.Nodes.Now()):
		why = "it expired on " + date
	case expires.After(d.Nodes.Now().AddDate(1, 0, 1)):
		why = "it is valid until " + date + ", so most likely from before September 2023, and Talos 1.12 and later refuse those"
	}
	return why
}

// findTalosconfig finds a talosconfig that expires soon, or whose endpoints are not the control-plane nodes.
func findTalosconfig(d *Diagnosis, found *Symptoms) {
	if expires := d.Snapshot.CredentialsExpire; !expires.IsZero() && expires.Sub(d.Nodes.Now()) < credentialsMargin {
		k := credentialsExpired
		if expires.After(d.Nodes.Now()) {
			k = credentialsExpire
		}
		found.add(k, nil, expires.UTC().Format(time.DateOnly), cmp.Or(d.Snapshot.Context, "NAME"))
	}
	for _, e := range d.Snapshot.Endpoints {
		isOnVIP := slices.ContainsFunc(d.Snapshot.VIPs, func(v cluster.VIP) bool { return slices.Contains(e.Addresses, v.Addr) })
		switch {
		case d.Snapshot.Forwarded:
		case isOnVIP:
			found.add(endpointOnVIP, nil, e.Name)
		case e.Error != "":
			found.add(endpointNoNode, nil, e.Name, e.Error)
		}
	}
}

func (d *Diagnosis) endpointsCommand() string {
	context := ""
	if d.Snapshot.Context != "" {
		context = "--context " + text.ShellQuote(d.Snapshot.Context) + " "
	}
	return context + "config endpoint " + text.ShellJoin(d.addressesOf(d.Nodes.Names()))
}
