package rules

import (
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
)

// What is well just now, and was not a short while ago.
var (
	vipRestless = &symptomType{Check: VIPOneOwner, Grade: Warn, needs: machine | majority | leases | localEtcd | peerLinks | readiness,
		what:  "{vip} has moved {1} times in the last {2}",
		means: "clients lose their connections each time", impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Run("vipctl owner --history"),
			remedy.Say("if the history shows that a node lost its etcd session, read the etcd log:"),
			remedy.Run("talosctl -n {at} logs etcd"),
		}}
	manyTerms = &symptomType{Check: EtcdOneLeader, Grade: Note,
		what: "etcd is in raft term {1}, which is high unless the cluster is years old. Likely cause: repeated elections due to a slow disk or network (search talosctl logs etcd for \"took too long\")"}
)

const (
	// restless is how many moves within that time no upgrade or drill causes.
	restless = 4
	lately   = 10 * time.Minute
	// usualTerms is more than the elections that the reboots of some years cause: of 416 saved clusters, only ill ones had over 41.
	usualTerms = 100
)

func findRestless(d *Diagnosis, found *Symptoms) {
	for _, v := range d.VIPs {
		moved := d.Snapshot.VIP(v.Addr).Moved
		recent := slices.DeleteFunc(slices.Clone(moved), func(at time.Time) bool { return d.Snapshot.TakenAt.Sub(at) > lately })
		if len(recent) >= restless {
			found.addForVIP(v.Addr, vipRestless, ownerOf(&v), fmt.Sprint(len(recent)), text.Roughly(max(time.Minute, d.Snapshot.TakenAt.Sub(recent[0])).Round(time.Minute)))
		}
	}
	term := uint64(0)
	for _, n := range d.Snapshot.Each() {
		term = max(term, n.LatestEtcd().Value.Term)
	}
	if term > usualTerms {
		found.add(manyTerms, nil, fmt.Sprint(term))
	}
}
