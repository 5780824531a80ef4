package checks

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/vip"
)

// requiredChecks are the doctor checks that must pass before and after a drill. A warning or an unknown result is a
// blocker too.
var requiredChecks = []string{
	rules.NodesAnswer,
	rules.NodesUp,
	rules.NodesReady,
	rules.Hostnames,
	rules.EtcdOldMembers,
	rules.EtcdLearners,
	rules.EtcdAlarms,
	rules.EtcdMembersAgree,
	rules.EtcdPlaces,
	rules.EtcdPeers,
	rules.EtcdVoters,
	rules.EtcdOneLeader,
	rules.APIServerReady,
}

// checkDrill returns the blockers of a drill or roll: those of the disruption itself, and the reasons why the
// disruption could not be measured or its recovery could not be verified.
func (a *Assessment) checkDrill(r Request) []Blocker {
	blockers := a.checkInvariants(r.VIPs, r.Owner)
	if voters := len(a.diagnosis.Etcd.Voters.Votes); voters > 0 && voters < rules.MinVoters {
		b := certain(BlockerQuorum, "etcd has %s, but a drill requires at least %d", text.Count(voters, "voting member", "voting members"), rules.MinVoters)
		blockers = append(blockers, b.withFix("add control plane nodes: etcd needs three members to tolerate a failure"))
	}
	// The invariants list every etcd alarm, so the target's blockers would only repeat them in other words.
	isAlarm := func(b Blocker) bool { return b.ID == rules.EtcdAlarms && b.Certain }
	target := a.checkTarget(r)
	if slices.ContainsFunc(blockers, isAlarm) {
		target = slices.DeleteFunc(target, isAlarm)
	}
	return slices.Concat(blockers, a.checkDirectPaths(), a.checkElections(r.VIPs), target, a.checkMeasurable(r.VIPs))
}

// checkInvariants returns the violations of the conditions that must hold before and after a drill. If owner is set,
// that node must own the first VIP.
func (a *Assessment) checkInvariants(vips []netip.Addr, owner string) []Blocker {
	blockers := a.checkRequired()
	for _, addr := range vips {
		blockers = append(blockers, a.checkOwner(addr, owner)...)
		owner = ""
	}
	return blockers
}

// checkRequired returns a blocker for each required check that does not pass, causes first. Unlike doctor, it does not
// fold a consequence into its cause, because accepting the cause would then also accept the consequence.
func (a *Assessment) checkRequired() []Blocker {
	results := a.Run(slices.DeleteFunc(All(), func(c Check) bool { return !slices.Contains(requiredChecks, c.ID) }))
	blockers := a.problemBlockers(results)
	has := func(id string) bool {
		return slices.ContainsFunc(blockers, func(b Blocker) bool { return b.ID == id })
	}
	for _, r := range results {
		repeatsUnreachable := r.isUnread && has(rules.NodesAnswer) // no check can evaluate an unreachable node
		if !has(r.ID) && !repeatsUnreachable {
			blockers = append(blockers, a.problemBlockers([]Result{r})...)
		}
		isOptional := r.ID == rules.EtcdPeers // older Talos releases do not report connections
		if r.Status == Skip && !isOptional && r.Message != "" {
			blockers = append(blockers, uncertain(r.ID, "%s", r.Message))
		}
	}
	return blockers
}

// problemBlockers returns a blocker for each problem behind the results that affects the cluster now.
func (a *Assessment) problemBlockers(results []Result) []Blocker {
	var blockers []Blocker
	for _, p := range a.Problems(results) {
		isNearlyFull := p.ID == rules.EtcdAlarms && len(a.Snapshot.Alarms()) == 0
		if p.Severity == string(Note) || p.isLatent || isNearlyFull {
			continue
		}
		isUnknown := slices.ContainsFunc(results, func(r Result) bool { return r.ID == p.ID && r.isUnread })
		blockers = append(blockers, Blocker{ID: p.ID, Reason: p.What, Certain: !isUnknown}.withFix(p.Do...))
	}
	return blockers
}

// checkOwner requires that the VIP has one undisputed owner, which must be want if that is set.
func (a *Assessment) checkOwner(addr netip.Addr, want string) []Blocker {
	i := slices.IndexFunc(a.VIPs, func(v VIP) bool { return v.Addr == addr })
	if i < 0 {
		return []Blocker{certain(BlockerOwner, "VIP %s was not found", addr)}
	}
	switch v := a.VIPs[i]; {
	case v.Verdict != vip.Owned:
		b := Blocker{ID: BlockerOwner, Reason: fmt.Sprintf("%s: %s", addr, v.Reason), Certain: v.Verdict == vip.SplitBrain || v.Verdict == vip.Unowned}
		return []Blocker{b.withFix("vipctl owner -o wide")}
	case len(v.Silent) > 0:
		return []Blocker{uncertain(BlockerOwner, "%s is on %s, but may also be on %s, which could not be queried", addr, v.Owner, text.List(v.Silent)).withFix("vipctl owner -o wide")}
	case want != "" && v.Owner != want:
		return []Blocker{certain(BlockerOwner, "%s has moved from %s to %s", addr, want, v.Owner).withFix("vipctl owner")}
	}
	return nil
}

// checkDirectPaths blocks a drill that could cut its own path to the nodes: through the VIP, or through another node.
func (a *Assessment) checkDirectPaths() []Blocker {
	var blockers []Blocker
	for _, symptom := range a.diagnosis.Symptoms() {
		if symptom.Check == rules.Endpoints && symptom.Grade == rules.Fail { // an endpoint is the VIP
			blockers = append(blockers, certain(rules.Endpoints, "%s", a.diagnosis.What(symptom)).withFix(a.diagnosis.Do(symptom)...))
		}
	}
	for _, n := range a.Snapshot.Each() {
		if n.Via != "" && !a.Snapshot.Forwarded {
			blockers = append(blockers, certain(BlockerReachable, "%s is not directly reachable from this machine: %s", n.Name, n.ViaReason))
		}
	}
	return blockers
}

// checkElections reports stale election keys. An unreadable election is not a blocker, because reading it requires the
// os:admin role.
func (a *Assessment) checkElections(vips []netip.Addr) []Blocker {
	var blockers []Blocker
	for _, v := range a.VIPs {
		for _, f := range v.Findings {
			if f.Kind == vip.GhostKey && slices.Contains(vips, v.Addr) {
				blockers = append(blockers, certain(BlockerElection, "%s", f.Message).withFix(f.Do...))
			}
		}
	}
	return blockers
}

// checkTarget returns the blockers that depend on the drill's target.
func (a *Assessment) checkTarget(r Request) []Blocker {
	if r.Node == "" {
		return nil
	}
	n := a.Snapshot.Node(r.Node)
	if n == nil {
		return []Blocker{certain(BlockerTarget, "control plane node %q not found", r.Node)}
	}
	var blockers []Blocker
	if !n.BootTime.Known() {
		blockers = append(blockers, uncertain(BlockerUptime, "cannot read the boot time of %s: %s", n.Name, n.BootTime.Why()))
	}
	for _, b := range a.checkDisruption(r) {
		blockers = append(blockers, b.withFix("vipctl can-i reboot "+text.ShellQuote(r.Node)))
	}
	return blockers
}

// checkMeasurable requires that each VIP responds to probes from this machine.
func (a *Assessment) checkMeasurable(vips []netip.Addr) []Blocker {
	var blockers []Blocker
	for _, addr := range vips {
		v := a.Snapshot.VIP(addr)
		if v == nil || !v.APIServer.Known() || analysis.KubeAPI(v.APIServer) >= analysis.Packet {
			continue
		}
		at := a.diagnosis.APIServerAt(addr)
		b := certain(rules.VIPAnswers, "cannot measure downtime because %s is unreachable from this machine: %s", at, v.APIServer.Value.Error)
		blockers = append(blockers, b.withFix("run the command from a machine that can reach "+at))
	}
	return blockers
}
