package monitor

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

// Cause is why a VIP was gone, or moved.
type Cause string

// The causes.
const (
	Rebooted     Cause = "rebooted"     // the owner rebooted: it released the VIP first
	ShutDown     Cause = "shutDown"     // the owner released the VIP, then stopped answering
	Crashed      Cause = "crashed"      // the owner has booted without releasing the VIP: a crash or a power cut
	CutOff       Cause = "cutOff"       // the owner was temporarily unreachable from this machine, and has not booted since
	Silent       Cause = "silent"       // the owner does not answer yet: a crash, no power, or a cut network
	SessionLost  Cause = "sessionLost"  // the owner lost its session with etcd
	Released     Cause = "released"     // the owner released the VIP but is still running: its etcd or kubelet was restarted, or its configuration changed
	NotServing   Cause = "notServing"   // the owner had the VIP, but its kube-apiserver did not answer at the node's own address either
	ForeignHost  Cause = "foreignHost"  // a host that is not a control-plane node answered for the VIP
	StaleARP     Cause = "staleARP"     // the owner had the VIP, but packets still went to another hardware address
	Revoked      Cause = "revoked"      // the owner was running, but its lease was revoked, by vipctl failover or so that every client learns where the VIP is
	NotAnnounced Cause = "notAnnounced" // the owner had the VIP and could be reached, but not at the VIP
	Unknown      Cause = "unknown"
)

// Owner is what is known, after an outage, of the node that had the VIP when it began.
type Owner struct {
	Name string // "" if nothing is known of it
	// LetGo says that it reported releasing the VIP; Watched, that such a report would have been seen.
	LetGo, Watched bool
	// Answers says that its Talos API answers now; Silenced, that it did not for a while since the
	// outage began.
	Answers, Silenced bool
	// Stage is what Talos is doing there now, such as rebooting.
	Stage string
	// Booted says that it has booted since the outage began.
	Booted bool
	// SessionLost says that, according to its log, it released the VIP because its session with etcd ended.
	SessionLost bool
	// Dead says that no other node reached it, either, when a monitor revoked its lease. Elsewhere says that other nodes
	// reached it while this machine did not.
	Dead, Elsewhere bool
	// Replaced says that, according to its log, another node won the election while it was running and had the VIP.
	Replaced bool
	// ByAgent is why an agent took the VIP from it, a clause of the agent's log; "" if none is known to have done so.
	ByAgent string
	// Restarted is the service that was restarted there, etcd or kubelet: either makes a node release the VIP. "" if none was.
	Restarted string
	// Reached says that other nodes answered while the VIP did not.
	Reached bool
	// NotServing says that its kube-apiserver failed at the node's own address while the VIP did not answer.
	NotServing bool
	// Unfit says that a monitor took the VIP from it because it did not serve. StaleNeighbours is why a monitor moved the VIP once
	// more, "" if none did.
	Unfit           bool
	StaleNeighbours string
	// Found is ForeignHost or StaleARP if a look found that meanwhile, and FoundReason says it in a sentence.
	Found       Cause
	FoundReason string
}

// Failed reports whether a kube-apiserver, asked at its node's own address, did not serve there either during the outage.
// No answer at all proves nothing, because the node can be gone.
func (g Gone) Failed(own []outage.Sample) bool {
	bad, good := 0, 0
	for _, s := range own {
		switch {
		case s.Suspect || s.Done < g.Start || s.Sent > g.End:
		case s.Result == outage.OK:
			good++
		case saidNo(s) || unanswered(s):
			bad++
		}
	}
	return bad > good
}

// Why returns the cause of an outage, and a sentence that explains it. moved says whether the VIP went to another node.
func Why(g Gone, moved bool, o Owner) (Cause, string) { //nolint:gocyclo // one case for each cause
	switch {
	case o.Found != "":
		return o.Found, o.FoundReason
	case o.Name == "":
		return Unknown, "the previous VIP owner is unknown"
	case o.StaleNeighbours != "":
		return Revoked, o.StaleNeighbours
	case o.Unfit:
		return NotServing, "kube-apiserver on " + o.Name + " was not serving requests"
	case o.Booted && !o.LetGo:
		if !o.Watched && !o.Dead {
			return Unknown, o.Name + " rebooted or crashed (the monitor could not tell which)"
		}
		return Crashed, o.Name + " crashed or lost power"
	case o.Stage == "upgrading":
		return Rebooted, o.Name + " was upgraded"
	case o.Booted || o.Stage == "rebooting":
		return Rebooted, o.Name + " rebooted"
	case o.NotServing && (!moved && !o.LetGo || o.Answers && (o.Replaced || o.Restarted == "kubelet")): // as another monitor does then
		symptom := "was not serving requests"
		if g.Refused {
			symptom = "refused connections"
		} else if g.Unanswered {
			symptom = "accepted connections but did not respond"
		}
		return NotServing, "kube-apiserver on " + o.Name + " " + symptom
	case o.LetGo && (o.Stage == "shutting down" || !o.Answers):
		return ShutDown, o.Name + " was shut down or is rebooting"
	case !o.Answers:
		return Silent, o.Name + " became unreachable"
	case o.Silenced && !o.Elsewhere && (!o.LetGo || o.Dead || o.SessionLost):
		return CutOff, o.Name + " was temporarily unreachable from this host"
	case o.Silenced && o.Elsewhere && !moved:
		return CutOff, o.Name + " was unreachable from this host but reachable from other nodes"
	case o.ByAgent != "":
		return Revoked, "the agent reported that " + o.ByAgent
	case o.SessionLost:
		return SessionLost, o.Name + " lost its etcd session"
	case o.Replaced:
		return Revoked, o.Name + " lost the VIP election while still running, for example after \"vipctl failover\""
	case o.Restarted != "" && (moved || o.LetGo):
		return Released, o.Name + " released the VIP because " + o.Restarted + " was restarted"
	case moved || o.LetGo:
		return Released, o.Name + " released the VIP and is still running"
	case o.Reached:
		return NotAnnounced, o.Name + " owned the VIP but was reachable only on its own IP address"
	default:
		return Unknown, "the cause is unknown"
	}
}

// Part is how long after an outage a node can fall silent for the same reason. Later, it is for another one.
const Part = 15 * time.Second

// IsCertain reports whether what a monitor sees of the owner explains the outage. If not, the logs of all nodes together can say more.
func (c Cause) IsCertain() bool {
	return slices.Contains([]Cause{Rebooted, ShutDown, Crashed, Silent, ForeignHost, StaleARP}, c)
}

// LearnsFor returns for how long the cause can still turn out to be another one: an owner that released the VIP and is
// still running may be about to reboot, and one that does not answer can come back. It is 0 if that cannot happen.
func (c Cause) LearnsFor() time.Duration {
	switch c {
	case Released:
		return Part
	case Silent, ShutDown:
		return 24 * time.Hour
	default:
		return 0
	}
}
