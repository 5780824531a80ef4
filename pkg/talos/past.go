package talos

import (
	"bytes"
	"cmp"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// raftLeaderMessage matches the raft messages about a lost or new leader (node.go of go.etcd.io/raft v3.7.0).
var raftLeaderMessage = regexp.MustCompile(`^raft\.node: \w+ (lost leader|elected leader|changed leader from) (\w+)`)

const (
	// probeGap is the longest gap between failed probes of one outage. etcd repeats a failed probe every 5s.
	probeGap = time.Minute
	// minDisconnect separates an outage from the stream resets that occur whenever a member joins.
	minDisconnect = 5 * time.Second
	// transferTimeout is how long after its start a leadership transfer can cause a leader change. Raft aborts a
	// transfer after one election timeout, which is 1s by default.
	transferTimeout = 2 * time.Second
)

// etcdLogEntry holds the fields of an etcd log line that parsePastEvents uses.
type etcdLogEntry struct {
	TS           time.Time
	Msg          string
	Error        string
	RemotePeerID string `json:"remote-peer-id"`
	PeerID       string `json:"peer-id"`
}

// pastParser turns etcd log entries into events.
type pastParser struct {
	events     []cluster.Event
	leaderless *cluster.Event // the current period without a leader, or nil
	transferAt time.Time      // the start of the last leadership transfer
	peers      map[string]*peerState
}

// peerState tracks the connection to another etcd member.
type peerState struct {
	starting       bool      // the peer was added, or the local etcd started, and no connection has succeeded yet
	disconnectedAt time.Time // zero while the streams are connected
	lastEvent      int       // the index of the last PeerLost event, or -1
}

// parsePastEvents extracts the events from an etcd log, which must start with the oldest line.
func parsePastEvents(log []byte) []cluster.Event {
	parser := pastParser{peers: map[string]*peerState{}}
	var run []byte // the lines since etcd last started
	for line := range bytes.Lines(log) {
		var entry etcdLogEntry
		if json.Unmarshal(line, &entry) != nil {
			run = append(run, line...)
			continue
		}
		at := entry.TS.UTC()
		switch entry.Msg {
		case "Running: ", logline.EtcdStarting:
			if why, isFatal := logline.ExitReason(string(run)); isFatal {
				parser.events = append(parser.events, cluster.Event{What: cluster.EtcdEnded, From: at, To: at, Of: why})
			}
			run = nil
		case "message exceeded backend quota; raising alarm": // server/etcdserver/server.go of etcd v3.7.4
			parser.events = append(parser.events, cluster.Event{What: cluster.SpaceAlarm, From: at, To: at})
		default:
			parser.trackLeader(at, entry.Msg)
			parser.trackPeer(at, entry)
		}
		run = append(run, line...)
	}
	return parser.events
}

// trackLeader records leader changes. The transfer messages are from raft.go of go.etcd.io/raft v3.7.0.
func (p *pastParser) trackLeader(at time.Time, message string) {
	if strings.Contains(message, "starts to transfer leadership") || strings.Contains(message, "received MsgTimeoutNow") {
		p.transferAt = at
		return
	}
	match := raftLeaderMessage.FindStringSubmatch(message)
	if match == nil {
		return
	}
	event := cluster.Event{
		What:        cluster.LeaderLost,
		From:        at,
		To:          at,
		Of:          normalizeMemberID(match[2]),
		Transferred: at.Sub(p.transferAt) < transferTimeout,
	}
	switch {
	case match[1] == "lost leader":
		p.leaderless = &event
	case match[1] == "changed leader from":
		p.events = append(p.events, event)
	case p.leaderless != nil:
		p.leaderless.To = at
		p.events = append(p.events, *p.leaderless)
		p.leaderless = nil
	}
}

// trackPeer records failed probes and lasting disconnections. A peer cannot be lost before its first connection: etcd
// also probes a member that has been added but has not started yet. The messages are from
// server/etcdserver/api/rafthttp of etcd v3.7.4.
func (p *pastParser) trackPeer(at time.Time, entry etcdLogEntry) {
	id := normalizeMemberID(cmp.Or(entry.RemotePeerID, entry.PeerID))
	peer := p.peers[id]
	if peer == nil {
		peer = &peerState{lastEvent: -1}
		p.peers[id] = peer
	}
	switch message := entry.Msg; {
	case message == "starting remote peer":
		peer.starting, peer.disconnectedAt = true, time.Time{}
	case message == "peer became active", strings.HasPrefix(message, "established TCP streaming"):
		if !peer.disconnectedAt.IsZero() && at.Sub(peer.disconnectedAt) >= minDisconnect {
			p.recordPeerOutage(id, at, "")
		}
		peer.starting, peer.disconnectedAt = false, time.Time{}
	case peer.starting && messageIfCertExpired(entry.Error) == "":
	case message == "prober detected unhealthy status":
		p.recordPeerOutage(id, at, messageIfCertExpired(entry.Error))
	case strings.HasPrefix(message, "peer became inactive"), strings.HasPrefix(message, "lost TCP streaming"):
		if peer.disconnectedAt.IsZero() {
			peer.disconnectedAt = at
		}
	}
}

// recordPeerOutage records that a peer was unreachable until the given time. It extends the last event of the same outage.
func (p *pastParser) recordPeerOutage(id string, until time.Time, why string) {
	peer, from := p.peers[id], until
	if !peer.disconnectedAt.IsZero() {
		from = peer.disconnectedAt
	}
	if peer.lastEvent >= 0 {
		if last := &p.events[peer.lastEvent]; from.Sub(last.To) < probeGap {
			last.To, last.Why = until, cmp.Or(last.Why, why)
			return
		}
	}
	peer.lastEvent = len(p.events)
	p.events = append(p.events, cluster.Event{What: cluster.PeerLost, From: from, To: until, Of: id, Why: why})
}

// messageIfCertExpired returns the error message err if it reports an expired certificate, and "" otherwise. A
// wrong clock causes the same message.
func messageIfCertExpired(err string) string {
	if strings.Contains(err, "certificate") && strings.Contains(err, "expired") {
		return err
	}
	return ""
}

// normalizeMemberID restores the leading zeros that etcd omits from member IDs in its log.
func normalizeMemberID(id string) string {
	number, _ := strconv.ParseUint(id, 16, 64)
	return formatMemberID(number)
}
