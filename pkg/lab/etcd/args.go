package etcd

import (
	"fmt"
	"strconv"
)

// Etcd's defaults, in milliseconds, and the largest value that it accepts.
const (
	defaultHeartbeat = 100
	defaultElection  = 1000
	maxElection      = 50000
)

// Times returns etcd's heartbeat interval and election timeout, in milliseconds, from the arguments
// heartbeat-interval and election-timeout or etcd's defaults. It returns an error for other arguments, and for
// values with which etcd would not start.
func Times(args map[string]string) (heartbeat, election uint, err error) {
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
