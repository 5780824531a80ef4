package rules

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
)

// kind is a kind of symptom with its words. Placeholders in them are filled in by say: see words.go.
type symptomType struct {
	Check     string // ID of the check that it fails
	alsoFails string // that of another one, "" if there is none
	Grade     Grade  // Fail, Warn, Note, or Unknown if it is only possible
	// breaks is what does not work because of it, and needs is what its subject depends on: see parts.go. A kind that
	// needs nothing is always reported by itself.
	breaks, needs components
	what          string
	means         string // what it means; if "", that is what any failure of its check means, and nothing for a note
	impactMode    impactMode
	do            []remedy.Step
	IsLatent      bool // nothing is wrong yet, so drills are allowed
	IsExemption   bool // a note that its check does not apply
	// effect is what people notice. It is reported with the cause if the symptom follows from another one.
	effect string
	// forbids is what must not be done now because of it. It holds, and is reported, whatever the symptom follows from.
	blocks blockRule
	// instead are the kinds that this one makes superfluous on its nodes, because it says the same better.
	supersedes []*symptomType
}

// like is another kind that differs only in what change does.
func like(other *symptomType, change func(*symptomType)) *symptomType {
	k := *other
	change(&k)
	return &k
}

// graded is the same kind with another grade, such as Unknown if it is only possible, or Fail if it has broken something.
func graded(grade Grade, k *symptomType) *symptomType {
	return like(k, func(k *symptomType) { k.Grade = grade })
}

// meansRule says whether a problem shows what its kind means, the effects of what follows from it, or both.
type impactMode int

const (
	effectsInsteadOfImpact impactMode = iota // but what it means if there are none
	impactAndEffects
	impactOnly
)

// Symptom is something wrong that a snapshot shows. One that follows from no other is a cause, which people get to read.
type Symptom struct {
	*symptomType
	nodes         []string      // where it is; none if it is not on particular nodes
	affected      []string      // further nodes that it affects
	vip           netip.Addr    // the VIP that it concerns, the zero value if none
	args          []string      // for the placeholders {1}, {2} and so on
	mergeKey      string        // symptoms of one kind are reported together if this is the same
	steps         []remedy.Step // after those of its kind
	next          []remedy.Step // in case the cause cannot be fixed; reported with the cause
	past          []span        // when it was there, if it is over
	blockedNodes  []string      // the nodes to which its kind forbids something; if nil, its own
	unmet         components    // what it needs in addition to its kind
	isMissingFact bool
	// describe builds the message. It is called after merging, possibly several times.
	describe     func(on scope) message
	merged       []*Symptom // the symptoms that were merged into this one; they contribute their fixes
	cause        *Symptom   // that it follows from, nil if none
	consequences []*Symptom // what follows from it, if it is a first cause
}

// add adds a symptom, or adds its nodes to one that says the same of others.
func (f *Symptoms) add(k *symptomType, nodes []string, args ...string) *Symptom {
	return f.addForVIP(netip.Addr{}, k, nodes, args...)
}

// Symptoms are those of one snapshot, in the order in which they were found.
type Symptoms []*Symptom

// addAlike is add for a symptom whose words may differ from those of another that is alike.
func (f *Symptoms) addAlike(alike string, k *symptomType, nodes []string, args ...string) *Symptom {
	return f.merge(&Symptom{symptomType: k, nodes: slices.Clone(nodes), args: args, mergeKey: alike})
}

// addForVIP is add for a symptom that concerns one VIP.
func (f *Symptoms) addForVIP(vip netip.Addr, k *symptomType, nodes []string, args ...string) *Symptom {
	return f.merge(&Symptom{symptomType: k, vip: vip, nodes: slices.Clone(nodes), args: args, mergeKey: strings.Join(args, "\x00")})
}

// report adds a symptom, or merges it into an equal symptom on other nodes. It returns the symptom
// that holds the result.
func (f *Symptoms) report(d *Diagnosis, symptom Symptom) *Symptom {
	symptom.nodes = slices.Clone(symptom.nodes)
	for _, other := range *f {
		if !d.canMerge(other, &symptom) {
			continue
		}
		if other.vip != symptom.vip {
			other.vip = netip.Addr{}
		}
		other.nodes = text.Add(other.nodes, symptom.nodes...)
		other.merged = append(other.merged, &symptom)
		return other
	}
	*f = append(*f, &symptom)
	return &symptom
}

// canMerge reports whether two symptoms describe the same problem. Symptoms with a mergeKey are
// equal if their keys are. Others are equal if they would read the same on the same nodes. Symptoms
// of different VIPs are only equal if their summary does not name the VIP.
func (d *Diagnosis) canMerge(a, b *Symptom) bool {
	if a.symptomType != b.symptomType || a.mergeKey != b.mergeKey || a.describe == nil {
		return false
	}
	if (len(a.nodes) > 0) != (len(b.nodes) > 0) {
		return false
	}
	on := d.scopeOf(a)
	if a.vip != b.vip {
		onOtherVIP := scope{d: d, nodes: a.nodes, vip: b.vip}
		if a.describe(on).Summary != a.describe(onOtherVIP).Summary {
			return false
		}
	}
	return a.mergeKey != "" || readTheSame(a, b, on)
}

// readTheSame reports whether two symptoms have the same text in a scope, apart from their fixes.
func readTheSame(a, b *Symptom, on scope) bool {
	x, y := a.describe(on), b.describe(on)
	return x.Summary == y.Summary && x.Evidence == y.Evidence && x.Impact == y.Impact
}

// merge adds a symptom, or adds its nodes and steps to one that is alike. Two that concern different VIPs are alike only
// if their words name none, such as those of a link that is down.
func (f *Symptoms) merge(symptom *Symptom) *Symptom {
	namesVIP := strings.Contains(symptom.what, "{vip}") || strings.Contains(symptom.what, "{server}")
	for _, other := range *f {
		isAlike := other.symptomType == symptom.symptomType && other.mergeKey == symptom.mergeKey && (other.vip == symptom.vip || !namesVIP)
		if isAlike && (len(symptom.nodes) > 0) == (len(other.nodes) > 0) {
			if other.vip != symptom.vip {
				other.vip = netip.Addr{}
			}
			other.nodes = text.Add(other.nodes, symptom.nodes...)
			other.steps = slices.Concat(other.steps, symptom.steps)
			return other
		}
	}
	*f = append(*f, symptom)
	return symptom
}

// settled leaves out what another symptom says better. One that is on no particular nodes makes way for any such symptom.
func (f Symptoms) dropSuperseded() (left Symptoms) {
	for _, symptom := range f {
		isSaid := func(node string) bool {
			return slices.ContainsFunc(f, func(other *Symptom) bool {
				return slices.Contains(other.supersedes, symptom.symptomType) && (node == "" || slices.Contains(other.nodes, node))
			})
		}
		nodes := slices.DeleteFunc(slices.Clone(symptom.nodes), isSaid)
		if len(nodes) > 0 || len(symptom.nodes) == 0 && !isSaid("") {
			symptom.nodes = nodes
			left = append(left, symptom)
		}
	}
	return left
}

// Causes are the symptoms that do not follow from others, each with everything that follows from it.
func (f Symptoms) Causes(everybody []string) (roots Symptoms) {
	all := make(Symptoms, len(f))
	for i, symptom := range f {
		with := *symptom // its consequences depend on the other symptoms
		with.cause, with.consequences = nil, nil
		all[i] = &with
	}
	for _, symptom := range slices.Backward(all) { // so that of two which explain each other, the first is the cause
		symptom.cause = all.causeOf(symptom, everybody)
	}
	for _, symptom := range all {
		if root := symptom.root(); root != symptom {
			root.consequences = append(root.consequences, symptom)
		} else {
			roots = append(roots, symptom)
		}
	}
	return roots
}

// causeOf is the first symptom that explains another one, nil if there is none. Each node of that one must have a cause;
// if it names no nodes, every node must.
func (f Symptoms) causeOf(symptom *Symptom, everybody []string) (cause *Symptom) {
	places := symptom.nodes
	if len(places) == 0 {
		places = everybody
	}
	for _, place := range places {
		isCause := func(other *Symptom) bool { return other.root() != symptom && other.explains(symptom, place) }
		isFailure := func(other *Symptom) bool { return other.Grade == Fail && isCause(other) }
		j := slices.IndexFunc(f, isCause)
		if i := slices.IndexFunc(f, isFailure); symptom.isMissingFact && i >= 0 { // rather than that another fact is missing
			j = i
		}
		if j < 0 {
			return nil
		}
		if cause == nil {
			cause = f[j]
		}
	}
	return cause
}

// root is the first cause of a symptom: the symptom itself if it does not follow from another.
func (f *Symptom) root() *Symptom {
	for f.cause != nil {
		f = f.cause
	}
	return f
}

// explains reports whether the other symptom needs something on that node that does not work because of this one. A
// failure follows only from a failure. A missing fact is not a trouble of its own if anything else is wrong with its node.
func (f *Symptom) explains(other *Symptom, node string) bool {
	isGraver := other.Grade == Fail && f.Grade != Fail
	isOfOtherVIP := f.vip.IsValid() && other.vip.IsValid() && f.vip != other.vip
	if f.Grade == Note || other.Grade == Note || isGraver || isOfOtherVIP {
		return false
	}
	if other.isMissingFact {
		return (f.Grade == Fail || f.breaks != 0) && (len(other.nodes) == 0 || f.isAt(node) || f.breaks&allOfCluster != 0)
	}
	lost := f.breaks & (other.needs | other.unmet)
	return lost&allOfCluster != 0 || lost&allOfVIP != 0 && f.vip == other.vip || lost&allOfNode != 0 && f.isAt(node)
}

func (f *Symptom) isAt(node string) bool {
	return slices.Contains(f.nodes, node) || slices.Contains(f.affected, node)
}

// Nodes are the nodes on which it is, none if it is not on particular ones.
func (f *Symptom) Nodes() []string { return f.nodes }

// Concerns reports whether it belongs to the check.
func (f *Symptom) Concerns(check string) bool { return f.Check == check || f.alsoFails == check }

// IsIllness reports whether something does not work because of it, or could stop working.
func (f *Symptom) IsDegradation() bool { return f.breaks|f.needs != 0 || f.Grade == Fail }

// MissingFact is for a check that cannot be judged because those nodes have not reported something.
func MissingFact(check string, nodes []string, why, title string) *Symptom {
	unconfirmed := &symptomType{Check: check, Grade: Warn, breaks: talosAPI, what: "{1}", means: "vipctl cannot confirm that {2}", do: lookAtAll}
	return &Symptom{symptomType: unconfirmed, nodes: nodes, args: []string{why, title}, isMissingFact: true}
}

var lookAtAll = []remedy.Step{remedy.Run("vipctl doctor --all")}
