package agentlog

import (
	"regexp"
	"time"
)

// State describes whether an agent is able to move the VIPs. The agent logs every change of its state.
type State struct {
	At      time.Time // on the agent's clock, with millisecond precision
	Problem string    // why the agent is unable to move the VIPs, or "" if it is able to
}

// String formats the state as a log line.
func (s State) String() string {
	if s.Problem == "" {
		return s.At.UTC().Format(timeLayout) + " able to move the VIPs"
	}
	return s.At.UTC().Format(timeLayout) + " unable to move the VIPs: " + s.Problem
}

var statePattern = regexp.MustCompile(`(\S+Z) (?:able to move the VIPs|unable to move the VIPs: (.+))$`)

// ParseState parses a log line. It returns false if the line does not describe a state.
func ParseState(line string) (State, bool) {
	found := statePattern.FindStringSubmatch(line)
	if found == nil {
		return State{}, false
	}
	at, err := time.Parse(timeLayout, found[1])
	return State{at, found[2]}, err == nil
}
