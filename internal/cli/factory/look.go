package factory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/observer/followup"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/arp"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/collect"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/etcd"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/runs"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Question is what a look asks of a cluster.
type Question struct {
	Facts talos.Facts // of each node
	// NodesOnly asks only the Talos nodes, and not the kube-apiservers, the network segment or the election.
	NodesOnly bool
	// Queue reads the VIP's election from etcd, which requires the role os:admin. QueueIfAdmin does so only if the
	// talosconfig has that role: a stale key in the election delays the next owner.
	Queue, QueueIfAdmin bool
	// Enough ends a look as soon as the answers agree on the VIPs. Only if they do not, the nodes are asked for more Facts than
	// talos.Ownership.
	Enough bool
	// EvenIfSilent returns an assessment of everything else beside the error if no Talos node answers.
	EvenIfSilent bool
	// Again is the delay before the second sample of each etcd member's status; 0 disables that sample.
	Again time.Duration
	// AgainIfNeeded skips the second sample if the first shows a healthy etcd cluster whose members are in sync.
	AgainIfNeeded bool
}

// Observer looks at one cluster, as often as needed.
type Observer struct {
	Question
	Settings    *config.Config
	Talosconfig *talos.Config
	Talos       *talos.Client
	Kube        *kube.Client
	NamedVIPs   []netip.Addr // by --vip
	knownVIPs   []netip.Addr // to ask about, whatever the nodes report
}

// Observer opens the clients that a look needs.
func (f *Factory) Observer(q Question) (*Observer, error) {
	settings, err := f.Config()
	if err != nil {
		return nil, err
	}
	o := &Observer{Question: q, Settings: settings, knownVIPs: settings.VIPs}
	if o.NamedVIPs, err = f.Flags.ParseVIPs(); err != nil {
		return nil, err
	}
	if len(o.NamedVIPs) > 0 {
		o.knownVIPs = o.NamedVIPs
	}
	if o.Kube, err = f.Kube(); err != nil {
		return nil, err
	}
	if o.Talosconfig, err = f.Talosconfig(); err != nil {
		return nil, err
	}
	o.Talos, err = talos.New(o.Talosconfig)
	return o, err
}

// sources are asked in addition to the nodes. A new source of facts gets its line here.
func (o *Observer) sources() (list []collect.Source) {
	if o.NodesOnly {
		return nil
	}
	short := arp.Options{Linger: 20 * time.Millisecond} // which delays nothing: the nodes take longer
	ofVIPs := arp.Options{}
	if o.Enough {
		ofVIPs = short
	}
	list = append(list, arp.New(ofVIPs).Source, o.Kube.Source(true))
	if o.Facts >= talos.Everything {
		list = append(list, arp.New(short).Nodes)
	}
	if o.Queue || o.QueueIfAdmin && slices.Contains(o.Talosconfig.Roles(), "os:admin") {
		list = append(list, o.Etcd().Source)
	}
	return list
}

// HasRole reports whether the talosconfig grants a role. If it names none at all, the nodes decide.
func HasRole(cfg *talos.Config, role string) bool {
	roles := cfg.Roles()
	return len(roles) == 0 || slices.Contains(roles, role)
}

// Etcd reads and changes the elections.
func (o *Observer) Etcd() *etcd.Client {
	return &etcd.Client{Timeout: o.Talosconfig.Timeout, Credentials: o.Talos.EtcdCredentials}
}

// Look looks at the cluster once.
func (f *Factory) Look(ctx context.Context, q Question) (*checks.Assessment, error) {
	o, err := f.Observer(q)
	if err != nil {
		return nil, err
	}
	return o.Look(ctx)
}

// Look looks once and judges the result. With EvenIfSilent, there can be an assessment beside a *collect.NobodyError.
func (o *Observer) Look(ctx context.Context) (*checks.Assessment, error) {
	opts := collect.Options{Facts: o.Facts, VIPs: o.knownVIPs, Sources: o.sources(), Again: o.Again}
	if o.Enough {
		opts.Enough = func(s *cluster.Snapshot) bool { return checks.Agreed(s) && checks.Assess(s).VIPsWell() }
		opts.Sparing = true
	}
	if o.AgainIfNeeded {
		opts.Again = 0
	}
	started := time.Now()
	snap, err := collect.Collect(ctx, o.Talos, o.Talosconfig, opts)
	if nobody, ok := errors.AsType[*collect.NobodyError](err); ok {
		err = o.hintAtNode(ctx, nobody, snap)
		if !o.EvenIfSilent || !nobody.IsSilence(snap) {
			return nil, err
		}
	} else if err != nil {
		return nil, err
	}
	if o.AgainIfNeeded && needsSecondSample(checks.Assess(snap).Etcd()) {
		if err := o.resampleEtcd(ctx, snap, started); err != nil {
			return nil, err
		}
	}
	if o.Facts >= talos.Everything {
		snap.Kubeconfig = o.Kube.Server(ctx)
		if !o.NodesOnly {
			o.Kube.AskEndpoint(ctx, snap)
		}
		markDrilled(snap)
	}
	snap.LeaseTTL = time.Duration(o.Settings.LeaseTTL).Seconds() // so that a saved snapshot leads to the same predictions
	for _, asked := range o.NamedVIPs {
		if err := checkVIP(snap, asked); err != nil {
			return nil, err
		}
	}
	assessment := checks.Assess(snap)
	if o.findServices(ctx, assessment) {
		assessment = checks.Assess(snap)
	}
	return assessment, err // nil, or that no Talos node answers
}

// markDrilled marks the nodes that vipctl itself has taken down for their last boot.
func markDrilled(snap *cluster.Snapshot) {
	for i := range snap.Nodes {
		if n := &snap.Nodes[i]; n.StaticPod.Value.Ended.Reason != "" && n.BootTime.Known() {
			n.Drilled = runs.Disturbed(n.Cluster.Value, n.Name, n.BootTime.Value)
		}
	}
}

// APIServers are the addresses of the nodes whose kube-apiserver accepts connections from here. Waiting for the others, one
// after the other, would take long.
func APIServers(snap *cluster.Snapshot) (addrs []netip.Addr) {
	for _, n := range snap.Nodes {
		if n.APIServer.Value.Certificate.Fingerprint != "" {
			addrs = append(addrs, n.Addr)
		}
	}
	return addrs
}

// findServices asks Kubernetes whether a VIP that a foreign host answers for is the address of a Service: load balancers in
// the cluster announce those. It returns false if there was nothing to ask.
func (o *Observer) findServices(ctx context.Context, assessment *checks.Assessment) (asked bool) {
	for i, v := range assessment.VIPs {
		if slices.ContainsFunc(v.Findings, func(f checks.VIPFinding) bool { return f.Kind == vip.ForeignHost }) {
			assessment.Snapshot.VIPs[i].Service = o.Kube.ServiceAt(ctx, APIServers(assessment.Snapshot), v.Addr)
			asked = true
		}
	}
	return asked
}

// hintAtNode adds the address of a node to the error. It comes from the certificate served on the VIP, or by the server in
// the kubeconfig.
func (o *Observer) hintAtNode(ctx context.Context, nobody *collect.NobodyError, snap *cluster.Snapshot) error {
	at := slices.Clone(o.knownVIPs)
	if server := o.Kube.Server(ctx); server != nil {
		at = append(at, server.Addresses...)
	}
	asked := slices.Clone(at)
	for _, n := range snap.Nodes {
		asked = append(asked, n.Addr)
	}
	for _, e := range snap.Endpoints {
		asked = append(asked, e.Addresses...)
	}
	for _, addr := range at {
		cert, err := o.Kube.Certificate(ctx, netip.AddrPortFrom(addr, kube.TalosPort))
		if err != nil {
			continue
		}
		for _, own := range cert.Addresses {
			if own.IsGlobalUnicast() && !slices.Contains(asked, own) {
				return cli.WithHint(nobody, "the certificate served on %s lists the node address %s; retry with --endpoints %[2]s, or run \"talosctl config endpoint %[2]s\"", addr, own)
			}
		}
	}
	return nobody
}

// LookTwice looks again after a while if that can clear up what the first look found: two owners can be a handover, etcd
// can still be connecting, and a learner can catch up. With Enough set, it does not do so if the VIPs are well. The second
// look asks about every VIP of the first, because the nodes that have it configured can be silent by now.
func (o *Observer) LookTwice(ctx context.Context) (*checks.Assessment, error) {
	first, err := o.Look(ctx)
	if err != nil {
		return first, err
	}
	isAnswer := o.Enough && first.VIPsWell()
	if isAnswer || !first.LookAgain() {
		return o.inquire(ctx, first), nil
	}
	if err := pause.For(ctx, vip.ResampleAfter); err != nil {
		return nil, err
	}
	again := *o
	for _, v := range first.VIPs {
		if !slices.Contains(again.knownVIPs, v.Addr) {
			again.knownVIPs = append(slices.Clone(again.knownVIPs), v.Addr)
		}
	}
	second, err := again.Look(ctx)
	if err != nil {
		return nil, err
	}
	second.Snapshot.Earlier = first.Snapshot
	return o.inquire(ctx, checks.Assess(second.Snapshot)), nil
}

// inquire asks what could say more about the trouble that a full look has found.
func (o *Observer) inquire(ctx context.Context, assessment *checks.Assessment) *checks.Assessment {
	if o.Facts < talos.Everything || o.NodesOnly || !followup.Into(ctx, assessment.Snapshot, o.Talos, o.Kube) {
		return assessment
	}
	return checks.Assess(assessment.Snapshot)
}

// checkVIP rejects a VIP from --vip that no node has or has configured. If a node is silent, it can be the one.
func checkVIP(snap *cluster.Snapshot, asked netip.Addr) error {
	var configured []string
	isKnown := false
	for _, n := range snap.Nodes {
		_, holds := n.Holds(asked)
		isConfigured := slices.Contains(n.VIPs.Value, asked)
		if holds || isConfigured || !n.VIPs.Known() {
			isKnown = true
		}
		for _, v := range n.VIPs.Value {
			if !slices.Contains(configured, v.String()) {
				configured = append(configured, v.String())
			}
		}
		if slices.Contains(n.NodeIPs.Value, asked) && !isConfigured {
			return cli.WithHint(cli.Usagef("%s is the node address of %s, not a VIP", asked, n.Name), "omit --vip to list the VIPs")
		}
	}
	if !isKnown {
		return cli.WithHint(cli.Usagef("no node has the VIP %s configured", asked), "configured VIPs: %s", cmp.Or(strings.Join(configured, ", "), "none"))
	}
	return nil
}

// Suppressed marks the results that the configuration file says to ignore.
func Suppressed(settings *config.Config, results []checks.Result) []checks.Result {
	for _, s := range settings.Suppress {
		if s.Holds(time.Now()) {
			checks.Suppress(results, s.Check, fmt.Sprintf("%s; until %s", s.Reason, s.Until))
		}
	}
	return results
}

// LookAgainAfter is how long --wait waits between two looks.
const LookAgainAfter = 2 * time.Second
