package logline

import (
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/logs/logparse"
	"github.com/vipctl/vipctl/internal/util/text"
)

// The messages that delimit a run of etcd.
const (
	EtcdStarting = "starting an etcd server"
	etcdStopping = "received signal; shutting down"
)

// maxTransitionTime is the longest duration of an orderly etcd startup or shutdown.
const maxTransitionTime = 2 * time.Minute

// demoteEtcdStartStopMessages demotes the warnings and errors of each successful startup and each requested shutdown.
func demoteEtcdStartStopMessages(entries []logparse.Entry) {
	start, stop := -1, -1
	for i, e := range entries {
		switch {
		case e.Message == EtcdStarting:
			start, stop = i, -1
		case e.Message == etcdStopping:
			stop = i
		case e.Message == logparse.EtcdReady && start >= 0:
			if e.At.Sub(entries[start].At) < maxTransitionTime {
				for j := start; j < i; j++ {
					entries[j].Severity = logparse.Info
				}
			}
			start = -1
		case stop >= 0 && e.Severity < logparse.Fatal && e.At.Sub(entries[stop].At) < maxTransitionTime:
			entries[i].Severity = logparse.Info
		}
	}
}

// SlowDiskPattern matches etcd's warning about a disk sync that took more than a second.
const SlowDiskPattern = `slow fdatasync|sync duration of`

var (
	slowDisk  = text.LazyRegexp(SlowDiskPattern)
	tookField = text.LazyRegexp(`\btook(?:=|":")([\d.a-zµ]+)`)
)

// Took returns the duration in the field "took" of a message about a slow operation, or 0 if there is none.
func Took(line string) time.Duration {
	if !strings.Contains(line, "took") {
		return 0
	}
	match := tookField().FindStringSubmatch(line)
	if match == nil {
		return 0
	}
	took, _ := time.ParseDuration(match[1])
	return took
}
