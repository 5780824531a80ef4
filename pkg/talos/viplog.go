package talos

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/netip"
	"slices"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"

	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

const (
	// logFile is where Talos 1.12 and later stores the controller logs, including those of earlier boots. A
	// full file is rotated to the suffix ".1".
	logFile = constants.LogMountPoint + "/controller-runtime.log"
	// logTimeout limits the time to read a node's logs, of which Talos keeps a few MiB.
	logTimeout = time.Minute
	// maxLogStartDelay is the maximum time from the kernel's start to the first line of the controller log. A
	// log that starts later has been truncated.
	maxLogStartDelay = time.Minute
	// maxLineLength limits a buffered line, in bytes. Lines about a VIP are much shorter.
	maxLineLength = 64 << 10
)

// VIPLog reads from a node's logs when the node acquired and released VIPs. The client's timeout applies to
// each chunk of a log. VIPLog requires the os:reader role. With os:admin, the result also covers earlier
// boots.
func (c *Client) VIPLog(ctx context.Context, n cluster.Node) vip.Log {
	deadline := time.Now().Add(logTimeout)
	errLimit := newMissingError(cluster.Failed, "reading the log timed out after "+text.Seconds(logTimeout))
	ctx, cancel := context.WithDeadlineCause(ctx, deadline, errLimit)
	defer cancel()
	log, err := c.readVIPLog(ctx, n)
	if err != nil && !time.Now().Before(deadline) { // the server can report the deadline before ctx expires
		err = errLimit
	}
	if err != nil {
		return vip.Log{Node: n.Name, Error: err.Error()}
	}
	log.Node = n.Name
	return log
}

// markKubeletRestart marks the release that preceded the last start of the kubelet. The controller log has no reason for
// such a release.
func markKubeletRestart(turns []vip.Turn, services []cluster.Service) {
	for _, service := range services {
		for i, t := range turns {
			delay := service.Since.Sub(t.At)
			if service.ID == "kubelet" && !t.Took && delay > 0 && delay < maxReleaseDelay {
				turns[i].KubeletRestarted = !t.Replaced
			}
		}
	}
}

func (c *Client) readVIPLog(ctx context.Context, n cluster.Node) (vip.Log, error) {
	conn, ctx, err := c.connectToNode(ctx, n)
	if err != nil {
		return vip.Log{}, err
	}
	defer conn.close()
	queryCtx, cancel := stall.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	stat, err := readBootTimeAndUptime(queryCtx, conn)
	if err != nil {
		return vip.Log{}, conn.classifyError(err)
	}
	boot := stat.BootedAt
	var log, kernel vipLogParser
	err = conn.readLog(ctx, log.parseLine, func(ctx context.Context) (logStream, error) {
		return conn.Logs(ctx, constants.SystemContainerdNamespace, common.ContainerDriver_CONTAINERD, controllerLog, false, -1)
	})
	if err != nil {
		return vip.Log{}, err
	}
	isComplete := !log.Since.After(boot.Add(maxLogStartDelay))
	isRelease := func(t vip.Turn) bool { return !t.Took }
	if isComplete {
		log.Since = boot
	}
	// A repeated controller error can push all other lines out of the controller log. The kernel log omits
	// such errors, but its times are accurate only to a second. It also shows the faults that preceded a
	// release of the VIP.
	if !isComplete || slices.ContainsFunc(log.Turns, isRelease) {
		var dmesg bytes.Buffer
		err = conn.readLog(ctx, func(line []byte) {
			kernel.parseLine(line)
			dmesg.Write(line)
			dmesg.WriteByte('\n')
		}, func(ctx context.Context) (logStream, error) { return conn.Dmesg(ctx, false, false) })
		for i, t := range log.Turns {
			if isRelease(t) {
				log.Turns[i].Fault = logline.KernelFaultBeforeRelease(dmesg.String(), t.At)
			}
		}
	}
	if !isComplete && err == nil {
		log.Log = mergeLogs(kernel.Log, log.Log)
	}
	markKubeletRestart(log.Turns, n.Services.Value) // only in this boot, because a reboot starts the kubelet too
	return mergeLogs(conn.readEarlierBootLogs(ctx), log.Log), nil
}

type logStream = grpc.ServerStreamingClient[common.Data]

// readEarlierBootLogs reads the log files on disk. The result is empty if the files are missing or access is
// denied.
func (c *connection) readEarlierBootLogs(ctx context.Context) vip.Log {
	var log vipLogParser
	for _, path := range []string{logFile + ".1", logFile} {
		err := c.readLog(ctx, log.parseLine, func(ctx context.Context) (logStream, error) {
			return c.MachineClient.Read(ctx, &machineapi.ReadRequest{Path: path})
		})
		if err != nil {
			log = vipLogParser{} // discard older data, which would leave a gap
		}
	}
	log.recordBootEnd(log.last)
	log.Gaps = append(log.Gaps, vip.Gap{From: log.last}) // the gap lasts until the newer log begins
	return log.Log
}

// mergeLogs returns the newer log, extended with the part of the older log that precedes it.
func mergeLogs(older, newer vip.Log) vip.Log {
	if older.Since.IsZero() || !older.Since.Before(newer.Since) {
		return newer
	}
	before := slices.DeleteFunc(older.Turns, func(t vip.Turn) bool { return !t.At.Before(newer.Since) })
	gaps := slices.DeleteFunc(older.Gaps, func(g vip.Gap) bool { return !g.From.Before(newer.Since) })
	for i := range gaps {
		if gaps[i].To.IsZero() {
			gaps[i].To = newer.Since
		}
	}
	return vip.Log{Since: older.Since, Turns: append(before, newer.Turns...), Gaps: append(gaps, newer.Gaps...)}
}

// readLog opens a log stream and calls add for each line. It fails if no data arrives within the connection's
// timeout.
func (c *connection) readLog(ctx context.Context, add func(line []byte), open func(context.Context) (logStream, error)) error {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	idleTimer := time.AfterFunc(c.timeout, func() { abort(context.DeadlineExceeded) })
	defer idleTimer.Stop()
	var rest []byte // the start of an incomplete line
	stream, err := open(ctx)
	for err == nil {
		var data *common.Data
		if data, err = stream.Recv(); err != nil {
			break
		}
		idleTimer.Reset(c.timeout)
		rest = append(rest, data.GetBytes()...)
		for {
			line, after, isTerminated := bytes.Cut(rest, []byte("\n"))
			if !isTerminated {
				break
			}
			add(line)
			rest = after
		}
		if len(rest) > maxLineLength {
			rest = nil
		}
	}
	switch {
	case ctx.Err() != nil:
		return c.classifyError(context.Cause(ctx))
	case !errors.Is(err, io.EOF):
		return c.classifyError(err)
	}
	add(rest)
	return nil
}

// vipLogParser builds a vip.Log from the lines of a Talos log.
type vipLogParser struct {
	vip.Log
	last            time.Time          // time of the last line
	pause           vip.Gap            // the last pause between lines that was long enough for a reboot
	owned           map[vipOnLink]bool // the VIPs that the node owns at this point in the log
	sessionClosedAt time.Time          // when an etcd session last closed
	electionLostAt  time.Time          // when another node last won an election
}

// vipOnLink is a VIP on one interface. With a deviceSelector, a node can have the same VIP on several
// interfaces.
type vipOnLink struct {
	addr netip.Addr
	link string
}

// minRebootGap is shorter than the pause in the log that a reboot causes, and longer than any pause while the
// controllers start.
const minRebootGap = 3 * time.Second

// maxReleaseDelay is the longest time between the loss of an etcd session or election and the log line about
// releasing the VIP. On a cloud provider, the VIP operator first releases the address through the provider's
// API.
const maxReleaseDelay = 10 * time.Second

// operatorController is the Talos controller that runs the VIP operators.
const operatorController = "network.OperatorSpecController"

// The Talos log messages about VIPs.
const (
	msgAcquired      = "enabled shared IP"
	msgReleased      = "removing shared IP"
	msgSessionClosed = "etcd session closed"
	msgNewLeader     = "detected new leader"
	msgStarting      = "controller starting"
)

var vipMessages = []string{msgAcquired, msgReleased, msgSessionClosed, msgNewLeader, msgStarting}

// parseLine parses the next line of the log.
func (t *vipLogParser) parseLine(line []byte) {
	at, ok := parseTimestamp(line)
	if !ok {
		return
	}
	unset := at.Year() < 2018 // before the first release of Talos
	if unset {
		at = t.last
	}
	if at.IsZero() {
		return
	}
	if unset || at.Sub(t.last).Abs() > minRebootGap {
		t.pause = vip.Gap{From: t.last, To: at}
	}
	if t.Since.IsZero() || at.Before(t.Since) { // the clock may have been set back
		t.Since = at
	}
	defer func() { t.last = at }()
	text, fields, _ := bytes.Cut(line, []byte(" {"))
	known := slices.IndexFunc(vipMessages, func(m string) bool { return bytes.HasSuffix(text, []byte(m)) })
	if known < 0 {
		return
	}
	var by struct {
		Controller string     `json:"controller"`
		IP         netip.Addr `json:"ip"`
		Link       string     `json:"link"`
	}
	if err := json.Unmarshal(append([]byte("{"), fields...), &by); err != nil || by.Controller != operatorController {
		return
	}
	switch message := vipMessages[known]; message {
	case msgStarting: // other controllers of this boot have already logged
		t.recordBootEnd(t.pause.From)
		t.addGap(t.pause)
	case msgSessionClosed:
		t.sessionClosedAt = at
	case msgNewLeader:
		t.electionLostAt = at
	default:
		if by.IP.IsValid() {
			released := message == msgReleased
			sessionLost := released && at.Sub(t.sessionClosedAt).Abs() < maxReleaseDelay
			replaced := released && !sessionLost && at.Sub(t.electionLostAt).Abs() < maxReleaseDelay
			t.recordOwnershipChange(vip.Turn{VIP: by.IP.Unmap(), Link: by.Link, At: at, Took: !released, SessionLost: sessionLost, Replaced: replaced})
		}
	}
}

// recordOwnershipChange appends an ownership change and updates the set of owned VIPs.
func (t *vipLogParser) recordOwnershipChange(turn vip.Turn) {
	if t.owned == nil {
		t.owned = map[vipOnLink]bool{}
	}
	t.owned[vipOnLink{turn.VIP, turn.Link}] = turn.Took
	t.Turns = append(t.Turns, turn)
}

// addGap records the time between two boots. It ignores the time before the first boot, and gaps with an
// unset clock.
func (t *vipLogParser) addGap(gap vip.Gap) {
	if !gap.From.IsZero() && gap.From.Before(gap.To) {
		t.Gaps = append(t.Gaps, gap)
	}
}

// recordBootEnd records that a boot ended at the given time. Each VIP that the node still owned is recorded as lost
// in a crash.
func (t *vipLogParser) recordBootEnd(at time.Time) {
	if n := len(t.Turns); n > 0 && at.Before(t.Turns[n-1].At) { // no reboot was detected since the last ownership change
		at = t.Turns[n-1].At
	}
	for on, has := range t.owned {
		if has {
			t.recordOwnershipChange(vip.Turn{VIP: on.addr, Link: on.link, At: at, Crashed: true})
		}
	}
}

// parseTimestamp returns the time of a log line. A service logs "2026-03-01T12:00:00.123Z INFO ...", and the
// kernel logs "user: warning: [2026-03-01T12:00:00.123456789Z]: [talos] ...".
func parseTimestamp(line []byte) (time.Time, bool) {
	const layout = "2006-01-02T15:04:05Z0700"
	text, _, _ := bytes.Cut(line, []byte(" "))
	if _, inner, ok := bytes.Cut(line, []byte(": [")); ok && bytes.HasSuffix(text, []byte(":")) {
		text, _, _ = bytes.Cut(inner, []byte("]"))
	}
	at, err := time.Parse(layout, string(text))
	return at, err == nil
}
