package etcd

import (
	"fmt"
	"strconv"
)

// The etcd defaults and the maximum election timeout, in milliseconds.
const (
	defaultHeartbeat = 100
	defaultElection  = 1000
	maxElection      = 50000
)

// ParseTimingArgs parses the heartbeat-interval and election-timeout arguments and returns their values in
// milliseconds. A missing argument gets the etcd default. ParseTimingArgs returns an error for any other
// argument, and for values that etcd would reject.
func ParseTimingArgs(args map[string]string) (heartbeat, election uint, err error) {
	heartbeat, election = defaultHeartbeat, defaultElection
	places := map[string]*uint{"heartbeat-interval": &heartbeat, "election-timeout": &election}
	for name, value := range args {
		place, ok := places[name]
		if !ok {
			return 0, 0, fmt.Errorf("unsupported etcd argument %s: the lab supports only heartbeat-interval and election-timeout", name)
		}
		ms, err := strconv.ParseUint(value, 10, 16)
		if err != nil || ms == 0 || ms > maxElection {
			return 0, 0, fmt.Errorf("%s: %q must be a number of milliseconds between 1 and %d, without a unit", name, value, maxElection)
		}
		*place = uint(ms)
	}
	if election < 5*heartbeat {
		return 0, 0, fmt.Errorf("election-timeout (%dms) must be at least five times heartbeat-interval (%dms)", election, heartbeat)
	}
	return heartbeat, election, nil
}
