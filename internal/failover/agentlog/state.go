package agentlog

import (
	"regexp"
	"time"
)

// State says whether an agent is able to move the VIPs. An agent logs it whenever it changes.
type State struct {
	At      time.Time // on the clock of the agent's node, in milliseconds
	Trouble string    // why it is unable, such as "etcd does not answer"; "" if it is able
}

// String returns the line.
func (s State) String() string {
	if s.Trouble == "" {
		return s.At.UTC().Format(stamp) + " able to move the VIPs"
	}
	return s.At.UTC().Format(stamp) + " unable to move the VIPs: " + s.Trouble
}

var statePattern = regexp.MustCompile(`(\S+Z) (?:able to move the VIPs|unable to move the VIPs: (.+))$`)

// ParseState reads a line of the log, and returns false if it is another one.
func ParseState(line string) (State, bool) {
	found := statePattern.FindStringSubmatch(line)
	if found == nil {
		return State{}, false
	}
	at, err := time.Parse(stamp, found[1])
	return State{at, found[2]}, err == nil
}
