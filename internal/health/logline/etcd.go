package logline

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
)

// waits are the messages of an etcd that had to wait for its disk, with how long: etcd expects less than a second.
var waits = regexp.MustCompile(`"msg":"slow fdatasync","took":"([^"]+)"|sync duration of ([\d.]+m?s)`)

// DescribeSlowDisk says how long a running etcd had to wait for its disk, and how often within its log; "" if it did not.
func DescribeSlowDisk(log string) string {
	longest, times := time.Duration(0), 0
	for _, m := range waits.FindAllStringSubmatch(log, -1) {
		if took, err := time.ParseDuration(m[1] + m[2]); err == nil {
			longest, times = max(longest, took), times+1
		}
	}
	if times == 0 {
		return ""
	}
	return fmt.Sprintf("%s, taking up to %s", text.Count(times, "time", "times"), text.Seconds(longest.Round(100*time.Millisecond)))
}

// PeerLostSince returns since when an etcd has not reached the member with that ID, as far as its log goes back; zero if it does reach it.
func PeerLostSince(log, id string) (since time.Time) {
	for line := range strings.Lines(log) {
		var said struct {
			TS   string `json:"ts"`
			Msg  string `json:"msg"`
			Peer string `json:"remote-peer-id"`
			ID   string `json:"peer-id"`
		}
		if json.Unmarshal([]byte(line), &said) != nil || strings.TrimLeft(said.Peer+said.ID, "0") != strings.TrimLeft(id, "0") {
			continue
		}
		switch {
		case said.Msg == "peer became active", strings.HasPrefix(said.Msg, "established TCP streaming connection"):
			since = time.Time{}
		case since.IsZero() && (strings.Contains(said.Msg, "unhealthy status") || said.Msg == "peer became inactive (message send to peer failed)" || strings.HasPrefix(said.Msg, "lost TCP streaming")):
			since, _ = time.Parse(time.RFC3339, said.TS)
		}
	}
	return since
}
