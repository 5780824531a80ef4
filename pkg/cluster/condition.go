package cluster

import "strings"

// ConditionName identifies a readiness condition of a Talos machine.
type ConditionName string

// These are the possible values of [ConditionName].
const (
	ConditionTime       ConditionName = "time"
	ConditionNetwork    ConditionName = "network"
	ConditionServices   ConditionName = "services"
	ConditionStaticPods ConditionName = "staticPods"
	ConditionNodeReady  ConditionName = "nodeReady"
)

// Condition is an unmet readiness condition.
type Condition struct {
	Name   ConditionName
	Reason string // in Talos's words, such as "etcd not running, kubelet not healthy"
}

// conditionSeparator separates the name from the reason in the snapshot format.
const conditionSeparator = ": "

// String encodes the condition for Stage.Unmet.
func (c Condition) String() string { return string(c.Name) + conditionSeparator + c.Reason }

// Conditions decodes Unmet.
func (s Stage) Conditions() (unmet []Condition) {
	for _, encoded := range s.Unmet {
		name, reason, _ := strings.Cut(encoded, conditionSeparator)
		unmet = append(unmet, Condition{Name: ConditionName(name), Reason: reason})
	}
	return unmet
}
