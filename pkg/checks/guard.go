package checks

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/diagnosis"
	"github.com/vipctl/vipctl/internal/evidence"
	"github.com/vipctl/vipctl/internal/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Aim is what a guard must know about a drill.
type Aim struct {
	VIP netip.Addr
	// Target is the name of the node that is to be disturbed.
	Target string
	// Owner is the node that must have the VIP, "" if any may.
	Owner string
	// Accept are the guards that the user overrides. Recovered does not wait for them. Guard reports them like all others,
	// so that its caller can show what is accepted: see GuardError.Accept.
	Accept []string
}

// Objection is a reason against a drill.
type Objection struct {
	// Guard is the name of what found it: a check of the doctor, or one of the names below.
	Guard  string `json:"guard"`
	Reason string `json:"reason"`

	do []string
	// ofSilence says that the reason is what a node would have to say that does not respond.
	ofSilence bool
}

// The guards that are not checks of the doctor.
const (
	guardQuorum    = "quorum"    // etcd keeps its majority without the target
	guardOwner     = "owner"     // one node has the VIP, and no source contradicts
	guardSuccessor = "successor" // another node waits for the VIP and would serve it
	guardElection  = "election"  // no ghost key in the election delays the next owner
	guardReachable = "reachable" // every node can be reached from here directly
	guardReturn    = "return"    // the target would run etcd and a kube-apiserver again after a boot
	guardUptime    = "uptime"    // the target reports its boot time, so that a reboot can be detected
	guardTarget    = "target"    // there is such a node
)

// Acceptable are the guards that the user can override for a drill. Without the others, a drill would take the control
// plane down or could not be measured.
func Acceptable() []string {
	return slices.Concat(mustPassBothTimes, []string{diagnosis.Endpoints, guardSuccessor, guardReturn, guardElection, guardReachable})
}

// GuardError says why a drill must not begin, or why a cluster has not recovered.
type GuardError struct{ Objections []Objection }

// Error leaves out what follows from another reason: that etcd needs the target, which node may be next, that the VIP does
// not answer, or what is unknown of a node that does not respond.
func (e *GuardError) Error() string {
	var reasons []string
	isSilent := slices.ContainsFunc(e.Objections, func(o Objection) bool { return o.Guard == diagnosis.NodesAnswer })
	for _, o := range e.Objections {
		follows := slices.Contains([]string{guardQuorum, guardSuccessor, diagnosis.VIPAnswers}, o.Guard) || isSilent && o.ofSilence
		if !follows {
			reasons = text.Add(reasons, o.Reason)
		}
	}
	if len(reasons) == 0 {
		return e.Objections[0].Reason
	}
	return strings.Join(reasons, "; ")
}

// Hint names what to try first.
func (e *GuardError) Hint() string {
	for _, o := range e.Objections {
		for i, line := range o.do {
			if !strings.HasSuffix(line, ":") { // else what to try is in the next line
				return strings.Join(o.do[:i+1], " ")
			}
		}
	}
	return ""
}

// Accept separates the objections that the user overrides from the others. The error is nil if no others are left.
func (e *GuardError) Accept(guards []string) (accepted []Objection, left error) {
	rest := &GuardError{}
	for _, o := range e.Objections {
		names := []string{o.Guard}
		if o.Guard == guardReturn { // earlier releases called it that
			names = append(names, guardSuccessor)
		}
		isLowered := slices.ContainsFunc(names, func(name string) bool { return slices.Contains(guards, name) })
		if isLowered && slices.Contains(Acceptable(), o.Guard) {
			accepted = append(accepted, o)
		} else {
			rest.Objections = append(rest.Objections, o)
		}
	}
	return accepted, rest.orNil()
}

// mustPassBothTimes are the checks that must pass before and after a drill; a warning or an unknown result is an
// objection too. The user can override each of them.
var mustPassBothTimes = []string{diagnosis.NodesAnswer, diagnosis.NodesUp, diagnosis.NodesReady, diagnosis.Hostnames, diagnosis.EtcdOldMembers, diagnosis.EtcdLearners, diagnosis.EtcdAlarms, diagnosis.EtcdMembersAgree, diagnosis.EtcdPlaces, diagnosis.EtcdPeers, diagnosis.EtcdVoters, diagnosis.EtcdOneLeader, diagnosis.APIServerReady}

// Guard returns the objections against disrupting the target now as a *GuardError, nil if there are none. An unknown
// fact is an objection too, except for the election, which requires the role os:admin.
func (a *Assessment) Guard(aim Aim) error {
	e := a.standing(aim)
	if voters := len(a.diagnosis.Etcd.Voters.Votes); voters > 0 && voters < diagnosis.MinVoters {
		e.add(guardQuorum, fmt.Sprintf("etcd has %s, and a drill needs %d", text.Count(voters, "voter", "voters"), diagnosis.MinVoters), "add control-plane nodes: three can lose one, and two cannot")
	}
	a.addIndirectPaths(e)
	for _, v := range a.VIPs {
		for _, f := range v.Findings {
			if v.Addr == aim.VIP && f.Kind == vip.GhostKey {
				e.add(guardElection, f.Message, f.Do...)
			}
		}
	}
	switch n := a.Snapshot.Node(aim.Target); {
	case n == nil:
		e.add(guardTarget, fmt.Sprintf("no control-plane node is called %q", aim.Target))
		return e.orNil()
	case !n.BootTime.Known(): // without it a reboot could not be detected
		e.Objections = append(e.Objections, Objection{Guard: guardUptime, Reason: n.Name + ": boot time not known: " + n.BootTime.Why(), ofSilence: true})
	}
	may, err := a.permit(Reboot, aim.Target, true)
	isTold := func(o Objection) bool { return o.Guard == may.guard }
	if err == nil && may.Answer != Yes && !slices.ContainsFunc(e.Objections, isTold) {
		e.add(may.guard, may.Reason, "vipctl can-i reboot "+text.ShellQuote(aim.Target))
	}
	if v := a.Snapshot.VIP(aim.VIP); v != nil && v.APIServer.Known() && evidence.KubeAPI(v.APIServer) < evidence.Packet {
		at := a.diagnosis.APIServerAt(aim.VIP)
		e.add(diagnosis.VIPAnswers, fmt.Sprintf("%s does not answer from here, so the drill could not be measured: %s", at, v.APIServer.Value.Error), "run it where kubectl reaches "+at)
	}
	return e.orNil()
}

// addIndirectPaths objects to paths to the nodes that a drill can cut: through the VIP, or through another node.
func (a *Assessment) addIndirectPaths(e *GuardError) {
	for _, f := range a.diagnosis.Symptoms() {
		if f.Check == diagnosis.Endpoints && f.Grade == diagnosis.Fail { // it is the VIP
			e.add(diagnosis.Endpoints, a.diagnosis.What(f), a.diagnosis.Do(f)...)
		}
	}
	for _, n := range a.Snapshot.Each() {
		if n.Via != "" && !a.Snapshot.Forwarded {
			e.add(guardReachable, fmt.Sprintf("%s cannot be reached from here: %s", n.Name, n.ViaReason))
		}
	}
}

// Recovered returns the first thing that a drill must wait for, nil once the cluster has recovered: everything in standing
// holds, whichever node has the VIP, and etcd has the same members as before. If the fault includes a reboot, the target
// must have booted since.
func (a *Assessment) Recovered(before *cluster.Snapshot, aim Aim, reboots bool) error {
	aim.Owner = ""
	e := a.standing(aim)
	was := evidence.Of(before)
	if is := a.diagnosis.Etcd; len(is.Members) > 0 && !was.HasSameMembers(is) { // if no node lists them, standing says so
		e.add(diagnosis.EtcdMembersAgree, fmt.Sprintf("the members of etcd were %s, and are %s", describeMembers(was), describeMembers(is)))
	}
	if reboots {
		e.add(guardUptime, notRebooted(before, a.Snapshot, aim.Target))
	}
	_, err := e.Accept(aim.Accept)
	if left, ok := errors.AsType[*GuardError](err); ok {
		left.Objections = left.Objections[:1]
		return left
	}
	return nil
}

// Whole is Recovered.
//
// Deprecated: use Recovered.
func (a *Assessment) Whole(before *cluster.Snapshot, aim Aim, reboots bool) error {
	return a.Recovered(before, aim, reboots)
}

func describeMembers(s *evidence.Etcd) string {
	var words []string
	for i := range s.Members {
		words = append(words, fmt.Sprintf("%s (%s)", s.Members[i].Hostname, s.Members[i].ID))
	}
	return strings.Join(words, ", ")
}

// standing is what must hold before and after a drill.
func (a *Assessment) standing(aim Aim) *GuardError {
	e := &GuardError{}
	results := a.Run(slices.DeleteFunc(All(), func(c Check) bool { return !slices.Contains(mustPassBothTimes, c.ID) }))
	for _, p := range a.Problems(results) {
		isNoAlarmYet := p.ID == diagnosis.EtcdAlarms && len(a.Snapshot.Alarms()) == 0 // a database that is nearly full
		if p.Severity != string(Note) && !p.isLatent && !isNoAlarmYet {
			e.add(p.ID, p.What, p.Do...)
		}
	}
	for _, r := range results { // what could not be asked may not be healthy
		if r.Status == Skip && r.ID != diagnosis.EtcdPeers { // older releases of Talos do not report connections
			e.add(r.ID, r.Message)
		}
	}
	i := slices.IndexFunc(a.VIPs, func(v VIP) bool { return v.Addr == aim.VIP })
	switch {
	case i < 0:
		e.add(guardOwner, aim.VIP.String()+" was not seen")
	case a.VIPs[i].Verdict != vip.Owned:
		e.add(guardOwner, fmt.Sprintf("%s: %s", aim.VIP, a.VIPs[i].Reason), "vipctl owner -o wide")
	case len(a.VIPs[i].Silent) > 0:
		why := fmt.Sprintf("%s is on %s, and %s may have it too", aim.VIP, a.VIPs[i].Owner, text.List(a.VIPs[i].Silent))
		e.Objections = append(e.Objections, Objection{Guard: guardOwner, Reason: why, do: []string{"vipctl owner -o wide"}, ofSilence: true})
	case aim.Owner != "" && a.VIPs[i].Owner != aim.Owner:
		e.add(guardOwner, fmt.Sprintf("%s has moved from %s to %s", aim.VIP, aim.Owner, a.VIPs[i].Owner), "vipctl owner")
	}
	return e
}

// add adds an objection, unless its reason is "".
func (e *GuardError) add(guard, reason string, do ...string) {
	if reason != "" {
		e.Objections = append(e.Objections, Objection{Guard: guard, Reason: reason, do: do})
	}
}

func (e *GuardError) orNil() error {
	if len(e.Objections) == 0 {
		return nil
	}
	return e
}

// notRebooted says why the target does not count as rebooted since the earlier look, "" if it does.
func notRebooted(before, now *cluster.Snapshot, target string) string {
	was, is := before.Node(target), now.Node(target)
	switch {
	case is == nil:
		return target + " is not among the nodes"
	case was != nil && is.BootedSince(was):
		return ""
	case !is.BootTime.Known():
		return target + ": boot time not known: " + is.BootTime.Why()
	}
	return target + " has not booted since " + before.TakenAt.UTC().Format(time.RFC3339)
}
