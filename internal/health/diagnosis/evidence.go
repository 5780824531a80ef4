package diagnosis

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Evidence is a fact or a condition that a check needs. The skips of doctor and the caveats of can-i follow from the
// evidence that the checks list.
//
// By default, a fact only supports its check. If the fact is missing, the rules still run, but the check cannot pass.
type Evidence struct {
	// require returns Met, or the outcome of a check that cannot be evaluated. It applies only if isRequired is set.
	require    func(*Diagnosis) Outcome
	isRequired bool
	// gaps returns where the fact is missing. It is nil for a condition.
	gaps func(*Diagnosis) []Gap

	caveat           string // see Confirms
	isAboutBoot      bool
	isOnlyForActions bool
}

// Gap is a fact that is missing on a node or a VIP.
type Gap struct {
	// Node is the name of a node, or the address of a VIP.
	Node   string
	Fact   string
	Reason cluster.Reason
	Detail string
}

// Description returns the text that follows the name of the node.
func (g Gap) Description() string { return ": " + g.Fact + " unknown: " + g.Detail }

// Condition returns required evidence that is more than a single fact. See Met for the results of evaluate.
func Condition(evaluate func(*Diagnosis) Outcome) Evidence {
	return Evidence{require: evaluate, isRequired: true}
}

// FromEachNode returns a fact that every reachable node reports. An unreachable node is a problem of its own.
func FromEachNode[T any](name string, of func(*cluster.Node) cluster.Fact[T]) Evidence {
	gaps := func(d *Diagnosis) (gaps []Gap) {
		for _, n := range d.Nodes.Each() {
			if analysis.TalosAPIResponds(n) {
				gaps = appendGap(gaps, n.Name, name, of(n))
			}
		}
		return gaps
	}
	return Evidence{gaps: gaps, require: func(d *Diagnosis) Outcome { return RequireFact(d.Nodes.Each(), name, of) }}
}

// FromEachEtcd is like FromEachNode, but omits the nodes whose services show that etcd is not running.
func FromEachEtcd[T any](name string, of func(*cluster.Node) cluster.Fact[T]) Evidence {
	return FromEachNode(name, func(n *cluster.Node) cluster.Fact[T] {
		if analysis.IsServiceStopped(n, "etcd") || analysis.IsWorker(n) {
			return cluster.Got(of(n).Value)
		}
		return of(n)
	})
}

// FromAnyNode returns a fact for which the report of one node is sufficient.
func FromAnyNode[T any](name string, of func(*cluster.Node) cluster.Fact[T]) Evidence {
	return FromEachNode(name, of).If(func(d *Diagnosis) bool {
		return !d.Nodes.Any(func(n *cluster.Node) bool { return of(n).Known() })
	})
}

// FromEachVIP returns a fact that is probed on every VIP.
func FromEachVIP[T any](name string, of func(*cluster.VIP) cluster.Fact[T]) Evidence {
	return Evidence{gaps: func(d *Diagnosis) (gaps []Gap) {
		for i := range d.Snapshot.VIPs {
			v := &d.Snapshot.VIPs[i]
			gaps = appendGap(gaps, v.Addr.String(), name, of(v))
		}
		return gaps
	}}
}

// Required makes a fact of the nodes the subject of its check. If a node fails to report the fact, the check is unknown,
// which is a problem of the cluster.
func (e Evidence) Required() Evidence {
	e.isRequired = true
	return e
}

// RequiredIfReadable is like Required, for a fact that even a healthy node may fail to report.
func (e Evidence) RequiredIfReadable() Evidence {
	require := e.require
	e.isRequired, e.require = true, func(d *Diagnosis) Outcome {
		outcome := require(d)
		switch {
		case outcome.Status != Unknown:
		case d.IsAnyReachable(outcome.Nodes):
			outcome.Status, outcome.Nodes = Unreadable, nil
		case !outcome.isReported:
			return Skipped(outcome.Message)
		}
		return outcome
	}
	return e
}

// If returns a supporting fact that the rules need only if the condition holds.
func (e Evidence) If(isNeeded func(*Diagnosis) bool) Evidence {
	gaps := e.gaps
	e.gaps = func(d *Diagnosis) []Gap {
		if !isNeeded(d) {
			return nil
		}
		return gaps(d)
	}
	return e
}

// IfOnLink returns a supporting fact that only a machine on the nodes' network can collect, and only with CAP_NET_RAW. Most
// workstations never can, so the fact counts as missing only if the attempt failed for another reason.
func (e Evidence) IfOnLink() Evidence {
	gaps := e.gaps
	e.gaps = func(d *Diagnosis) []Gap {
		return slices.DeleteFunc(gaps(d), func(gap Gap) bool {
			return gap.Reason == cluster.Unauthorized || gap.Reason == cluster.Unsupported
		})
	}
	return e
}

// Confirms states what a fact confirms for an action on any node. Without the fact, can-i warns that it "could not check
// that" this is so.
func (e Evidence) Confirms(statement string) Evidence {
	e.caveat = statement
	return e
}

// ConfirmsBoot is like Confirms, for a statement about the next boot of the node that lacks the fact. The name of that node
// precedes the statement.
func (e Evidence) ConfirmsBoot(statement string) Evidence {
	e.caveat, e.isAboutBoot = statement, true
	return e
}

// OnlyForActions returns a fact whose absence causes a caveat, but does not keep its check from passing.
func (e Evidence) OnlyForActions() Evidence {
	e.isOnlyForActions = true
	return e
}

// Gaps returns where a fact is missing.
func (e Evidence) Gaps(d *Diagnosis) []Gap {
	if e.gaps == nil {
		return nil
	}
	return e.gaps(d)
}

// Evaluate returns Met, or the outcome of a check that lacks this required evidence.
func (e Evidence) Evaluate(d *Diagnosis) Outcome {
	if !e.isRequired {
		return Met
	}
	return e.require(d)
}

// Caveats returns a warning for each statement about an action on the node that lacks its evidence. boots is true if the
// node must boot after the action.
func (d *Diagnosis) Caveats(node string, boots bool) (warnings []string) {
	isListed := map[string]bool{"": true}
	for _, check := range d.Checks {
		for _, e := range check.Evidence {
			if isListed[e.caveat] {
				continue
			}
			gaps, statement := e.Gaps(d), e.caveat
			if e.isAboutBoot {
				gaps = slices.DeleteFunc(gaps, func(gap Gap) bool { return !boots || gap.Node != node })
				statement = node + " " + statement
			}
			if len(gaps) > 0 {
				isListed[e.caveat] = true
				warnings = append(warnings, "could not check that "+statement+" ("+gaps[0].Node+gaps[0].Description()+")")
			}
		}
	}
	return warnings
}

// appendGap appends a gap if the fact is unknown. A fact that vipctl did not request is no gap, so that the snapshots of
// earlier releases keep their results.
func appendGap[T any](gaps []Gap, node, name string, fact cluster.Fact[T]) []Gap {
	if fact.Known() || fact.Reason == cluster.NotAsked {
		return gaps
	}
	return append(gaps, Gap{Node: node, Fact: name, Reason: fact.Reason, Detail: fact.Detail})
}
