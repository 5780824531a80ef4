package rules

import (
	"math"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// The checks of this subject.
const (
	ClocksAgree = "clocks-agree"
	TimeServers = "time-server-answers"
)

var clocksAgreeCheck = Check{
	ID:       ClocksAgree,
	Category: CategoryNodes,
	Title:    "the clocks of all control plane nodes are in sync",
	Impact:   "etcd logs warnings above 1s of clock skew, and certificates and tokens are rejected above 1m",
	Requires: knowsClocks,
	Rules:    []Rule{findClocks},
	Details: []string{
		"More than a second is a warning, more than a minute a failure.",
		"A wrong clock of this machine is a note: certificates look expired, or not yet valid, only from " +
			"here.",
	},
}

var timeServersCheck = Check{
	ID:       TimeServers,
	Category: CategoryNodes,
	Title:    "every control plane node can reach a time server",
	Impact:   "after a reboot, the node will not start etcd or the kubelet until its clock is synchronized",
	Requires: nodesReport(itsTimeServer),
	Rules:    []Rule{findClocks},
	Details: []string{
		"Running nodes continue without a time server, but `can-i reboot` says no, and drills are refused.",
		"If the nodes need no time server, set `machine.time.disabled`.",
	},
}

var (
	clockDiffers = &symptomType{Check: ClocksAgree, Grade: Fail, breaks: rightTime,
		what: "the clock of {nodes} is {1} that of {2}", means: "certificates and tokens are refused if clocks differ by more than a minute",
		do: compareClocks}
	clockDrifts = &symptomType{Check: ClocksAgree, Grade: Warn,
		what: clockDiffers.what, means: "etcd warns if clocks differ by more than a second",
		do: compareClocks}
	compareClocks    = []remedy.Step{remedy.Run("talosctl -n {responding} time"), remedy.Say("it compares each node's clock with its time server")}
	timeServerSilent = &symptomType{Check: TimeServers, Grade: Warn, needs: machine | network | timeServer,
		what: "no time server answers {nodes}", effect: "no time server answers {nodes}", do: findTimeServer,
		blocks: blockRule{actions: withBoot, certainty: Fail, why: "no time server answers it: after a boot it would wait for one, without etcd"}}
	timeServerDoubtful = &symptomType{Check: TimeServers, Grade: Unknown, needs: machine | network | talosAPI | timeServer,
		what: "perhaps no time server answers {nodes}", do: findTimeServer,
		blocks: blockRule{actions: withBoot, certainty: Unknown, why: "perhaps no time server answers it: then it would wait for one after a boot, without etcd"}}
	timeSyncOff = &symptomType{Check: TimeServers, Grade: Note, IsExemption: true,
		what: "time synchronisation is off on {nodes}: certificates and etcd need clocks that are right"}
	findTimeServer = []remedy.Step{
		remedy.Run("talosctl -n {at} get timestatus"), remedy.Run("talosctl -n {at} get timeservers"),
		remedy.Say("check that the node reaches one of these (UDP port 123), or set others in {timeSetting}"),
	}
	ourClockDiffers = &symptomType{Check: ClocksAgree, Grade: Note,
		what: "the nodes' certificates can look {1} from here: {2}"}
)

// etcdTolerates is how far, in seconds, two clocks can lie apart before etcd warns
// (server/etcdserver/api/rafthttp/probing_status.go, v3.6.12).
const etcdTolerates = 1.0

func findClocks(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		if n.TimeSync.Value.Disabled {
			found.add(timeSyncOff, []string{n.Name})
		}
		if k := map[Grade]*symptomType{Fail: timeServerSilent, Unknown: timeServerDoubtful}[d.HasTimeServer(n)]; k != nil {
			found.add(k, []string{n.Name})
		}
	}
	clocks := d.Nodes.Clocks()
	if len(clocks) == 0 {
		return
	}
	middle := analysis.MiddleOf(clocks)
	var agreeing []string
	for _, c := range clocks {
		if math.Abs(c.Ahead-middle.Ahead) <= etcdTolerates {
			agreeing = append(agreeing, c.Node)
		}
	}
	for _, c := range clocks {
		off := c.Ahead - middle.Ahead
		switch certain := math.Abs(off) - c.Error - middle.Error; {
		case c == middle || certain <= etcdTolerates:
		case certain > analysis.TokensTolerate:
			found.add(clockDiffers, []string{c.Node}, offset(off), text.List(agreeing))
		default:
			found.add(clockDrifts, []string{c.Node}, offset(off), text.List(agreeing))
		}
	}
	switch {
	case math.Abs(middle.Ahead)-middle.Error <= analysis.TokensTolerate:
	case middle.Ahead > 0:
		found.add(ourClockDiffers, nil, "not yet valid", d.whoseClock())
	default:
		found.add(ourClockDiffers, nil, "expired", d.whoseClock())
	}
}

// HasTimeServer says whether the node would learn the time if it booted now: Pass also if it needs no server or was not asked.
func (d *Diagnosis) HasTimeServer(n *cluster.Node) Grade {
	if n == nil || n.Clock.Known() || analysis.Silent(n) {
		return Pass
	}
	sync, told := n.TimeSync.Get()
	isDevice := func(server string) bool { return strings.HasPrefix(server, "/dev/") }
	switch {
	case slices.Contains([]cluster.Reason{cluster.NotAsked, cluster.Unauthorized, cluster.Unsupported}, n.Clock.Reason):
		return Pass
	case !told: // earlier versions asked for the clock only, and not every time server of the node
		return Unknown
	case sync.Disabled, slices.ContainsFunc(sync.Servers, isDevice):
		return Pass
	default:
		return Fail
	}
}

// whoseClock says which clock to set if a certificate looks expired: the nodes that respond show which one is wrong.
func (d *Diagnosis) whoseClock() string {
	clocks := d.Nodes.Clocks()
	if len(clocks) == 0 {
		return "compare the clocks, this machine's first"
	}
	switch middle := analysis.MiddleOf(clocks); {
	case math.Abs(middle.Ahead) <= analysis.TokensTolerate:
		return "check the node's clock at its console; that of this machine is right"
	case len(clocks) == 1:
		return "compare the clock of this machine with a third one: it is " + offset(-middle.Ahead) + " that of " + middle.Node + ", and either can be wrong"
	case d.Nodes.ShareTimeServer():
		return "compare the clock of this machine with a third one: it is " + offset(-middle.Ahead) + " those of the nodes, which all have their time from " + d.Snapshot.Each()[0].TimeSync.Value.Servers[0]
	default:
		return "set the clock of this machine, which is " + offset(-middle.Ahead) + " those of the nodes, and see that it is synchronised (in WSL: sudo hwclock -s)"
	}
}

// offset is in tenths of a second, which is precise enough.
func offset(ahead float64) string {
	if ahead < 0 {
		return text.Roughly(analysis.Seconds(-ahead)) + " behind"
	}
	return text.Roughly(analysis.Seconds(ahead)) + " ahead of"
}
