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

	"github.com/vipctl/vipctl/internal/health/logline"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

const (
	// logFile is where Talos 1.12 and later keeps the logs of its controllers, including those of earlier
	// boots. When it is full, ".1" is added to its name and a new file begins.
	logFile = constants.LogMountPoint + "/controller-runtime.log"
	// logLimit is how long a node may take to send its logs, of which Talos keeps a few MiB.
	logLimit = time.Minute
	// logStart is the maximum time from the kernel's start to the first line of the controllers' log. A
	// log that begins later has lost its beginning.
	logStart = time.Minute
	// longestLine is more than the length of any line about a VIP.
	longestLine = 64 << 10
)

// VIPLog reads from a node's logs when the node got and lost a VIP. Each part of a log may take the
// client's timeout. It requires the role os:reader; with os:admin it also covers the time before the
// node's last boot.
func (c *Client) VIPLog(ctx context.Context, n cluster.Node) vip.Log {
	deadline := time.Now().Add(logLimit)
	errLimit := missing(cluster.Failed, "reading the log timed out after "+text.Seconds(logLimit))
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

func (c *Client) readVIPLog(ctx context.Context, n cluster.Node) (vip.Log, error) {
	conn, ctx, err := c.reach(ctx, n)
	if err != nil {
		return vip.Log{}, err
	}
	defer func() { _ = conn.Close() }()
	asked, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	stat, err := readKernel(asked, conn)
	if err != nil {
		return vip.Log{}, conn.explain(err)
	}
	boot := stat.BootedAt
	var log, kernel turns
	err = conn.readLog(ctx, log.add, func(ctx context.Context) (logStream, error) {
		return conn.Logs(ctx, constants.SystemContainerdNamespace, common.ContainerDriver_CONTAINERD, "controller-runtime", false, -1)
	})
	if err != nil {
		return vip.Log{}, err
	}
	isComplete := !log.Since.After(boot.Add(logStart))
	isRelease := func(t vip.Turn) bool { return !t.Took }
	if isComplete {
		log.Since = boot
	}
	// An error that a controller repeats can push everything else out of this log. The kernel's log does not
	// have such errors, but its times are exact only to a second. It also says what broke before a VIP was released.
	if !isComplete || slices.ContainsFunc(log.Turns, isRelease) {
		var dmesg bytes.Buffer
		err = conn.readLog(ctx, func(line []byte) {
			kernel.add(line)
			dmesg.Write(line)
			dmesg.WriteByte('\n')
		}, func(ctx context.Context) (logStream, error) { return conn.Dmesg(ctx, false, false) })
		for i, t := range log.Turns {
			if isRelease(t) {
				log.Turns[i].Fault = logline.KernelFaultBefore(dmesg.String(), t.At)
			}
		}
	}
	if !isComplete && err == nil {
		log.Log = prepend(kernel.Log, log.Log)
	}
	return prepend(conn.earlierBoots(ctx), log.Log), nil
}

type logStream = grpc.ServerStreamingClient[common.Data]

// earlierBoots reads the log files. The result is empty if there are none, or if we may not read them.
func (c *connection) earlierBoots(ctx context.Context) vip.Log {
	var log turns
	for _, path := range []string{logFile + ".1", logFile} {
		err := c.readLog(ctx, log.add, func(ctx context.Context) (logStream, error) {
			return c.MachineClient.Read(ctx, &machineapi.ReadRequest{Path: path})
		})
		if err != nil {
			log = turns{} // the result must have no gap
		}
	}
	log.stopped(log.last)
	log.Gaps = append(log.Gaps, vip.Gap{From: log.last}) // until the newer log begins
	return log.Log
}

// prepend adds the part of an older log that ends where the newer one begins.
func prepend(older, newer vip.Log) vip.Log {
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

// readLog reads a log to its end, and passes on each line.
func (c *connection) readLog(ctx context.Context, add func(line []byte), open func(context.Context) (logStream, error)) error {
	ctx, hangUp := context.WithCancelCause(ctx)
	defer hangUp(nil)
	silence := time.AfterFunc(c.timeout, func() { hangUp(context.DeadlineExceeded) })
	defer silence.Stop()
	var rest []byte // of an incomplete line
	stream, err := open(ctx)
	for err == nil {
		var data *common.Data
		if data, err = stream.Recv(); err != nil {
			break
		}
		silence.Reset(c.timeout)
		rest = append(rest, data.GetBytes()...)
		for {
			line, after, whole := bytes.Cut(rest, []byte("\n"))
			if !whole {
				break
			}
			add(line)
			rest = after
		}
		if len(rest) > longestLine {
			rest = nil
		}
	}
	switch {
	case ctx.Err() != nil:
		return c.explain(context.Cause(ctx))
	case !errors.Is(err, io.EOF):
		return c.explain(err)
	}
	add(rest)
	return nil
}

// turns is a log of which only the lines about VIPs are kept.
type turns struct {
	vip.Log
	last   time.Time          // time of the last line
	pause  vip.Gap            // the last silence as long as a boot
	has    map[vipOnLink]bool // the VIPs that the node has at this point
	closed time.Time          // when a session with etcd last ended
	beaten time.Time          // when another node last won an election
}

// vipOnLink is a VIP on one link. With a deviceSelector, a node can have the same VIP on several.
type vipOnLink struct {
	addr netip.Addr
	link string
}

// shortestBoot is less than the time from a machine's end to the first line of its next boot, and more
// than the time between any two lines while the controllers start.
const shortestBoot = 3 * time.Second

// closing is how long after the end of its session with etcd the VIP operator may log that it gives the
// address up: at a cloud provider, it first returns the address there.
const closing = 10 * time.Second

// The messages about VIPs in the logs of Talos.
const (
	saysTook   = "enabled shared IP"
	saysLeft   = "removing shared IP"
	saysClosed = "etcd session closed"
	saysBeaten = "detected new leader"
	saysStarts = "controller starting"
)

var messages = []string{saysTook, saysLeft, saysClosed, saysBeaten, saysStarts}

// add reads the next line.
func (t *turns) add(line []byte) {
	at, ok := stamp(line)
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
	if unset || at.Sub(t.last).Abs() > shortestBoot {
		t.pause = vip.Gap{From: t.last, To: at}
	}
	if t.Since.IsZero() || at.Before(t.Since) { // the clock may have been set back
		t.Since = at
	}
	defer func() { t.last = at }()
	text, fields, _ := bytes.Cut(line, []byte(" {"))
	known := slices.IndexFunc(messages, func(m string) bool { return bytes.HasSuffix(text, []byte(m)) })
	if known < 0 {
		return
	}
	var by struct {
		Controller string     `json:"controller"`
		IP         netip.Addr `json:"ip"`
		Link       string     `json:"link"`
	}
	if err := json.Unmarshal(append([]byte("{"), fields...), &by); err != nil || by.Controller != "network.OperatorSpecController" {
		return
	}
	switch message := messages[known]; message {
	case saysStarts: // other controllers of this boot have already logged
		t.stopped(t.pause.From)
		t.addGap(t.pause)
	case saysClosed:
		t.closed = at
	case saysBeaten:
		t.beaten = at
	default:
		if by.IP.IsValid() {
			left := message == saysLeft
			sessionLost := left && at.Sub(t.closed).Abs() < closing
			replaced := left && !sessionLost && at.Sub(t.beaten).Abs() < closing
			t.record(vip.Turn{VIP: by.IP.Unmap(), Link: by.Link, At: at, Took: !left, SessionLost: sessionLost, Replaced: replaced})
		}
	}
}

func (t *turns) record(turn vip.Turn) {
	if t.has == nil {
		t.has = map[vipOnLink]bool{}
	}
	t.has[vipOnLink{turn.VIP, turn.Link}] = turn.Took
	t.Turns = append(t.Turns, turn)
}

// addGap records a time between two boots. There is none before the first, or if the clock was not set yet.
func (t *turns) addGap(gap vip.Gap) {
	if !gap.From.IsZero() && gap.From.Before(gap.To) {
		t.Gaps = append(t.Gaps, gap)
	}
}

// stopped records that the boot ended whose last line has that time. If the node still had a VIP then, it
// has crashed.
func (t *turns) stopped(at time.Time) {
	if n := len(t.Turns); n > 0 && at.Before(t.Turns[n-1].At) { // no new boot was noticed since
		at = t.Turns[n-1].At
	}
	for on, has := range t.has {
		if has {
			t.record(vip.Turn{VIP: on.addr, Link: on.link, At: at, Crashed: true})
		}
	}
}

// stamp returns the time of a line: "2026-03-01T12:00:00.123Z INFO ..." in a service's log, "user:
// warning: [2026-03-01T12:00:00.123456789Z]: [talos] ..." in the kernel's.
func stamp(line []byte) (time.Time, bool) {
	const layout = "2006-01-02T15:04:05Z0700"
	text, _, _ := bytes.Cut(line, []byte(" "))
	if _, inner, ok := bytes.Cut(line, []byte(": [")); ok && bytes.HasSuffix(text, []byte(":")) {
		text, _, _ = bytes.Cut(inner, []byte("]"))
	}
	at, err := time.Parse(layout, string(text))
	return at, err == nil
}
