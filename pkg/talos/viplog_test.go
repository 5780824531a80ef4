package talos

import (
	"context"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Lines in the format that Talos v1.13 writes to the controller-runtime and kernel logs. The test nodes
// booted on 2023-11-14 at 22:13:20.
const (
	vipOperator = `"component": "controller-runtime", "controller": "network.OperatorSpecController", "operator": "vip"`

	booted = "2023-11-14T22:13:25.101Z \x1b[34mINFO\x1b[0m controller starting " +
		`{"component": "controller-runtime", "controller": "network.OperatorSpecController"}` + "\n"
	noTime  = "panic: {\n\n"
	enabled = "2023-11-15T08:00:00.012Z \x1b[34mINFO\x1b[0m enabled shared IP " +
		`{` + vipOperator + `, "link": "eth0", "ip": "10.5.0.50"}` + "\n"
	assigned = "2023-11-15T08:00:00.014Z \x1b[34mINFO\x1b[0m assigned address " +
		`{"component": "controller-runtime", "controller": "network.AddressSpecController", ` +
		`"address": "10.5.0.50/32", "link": "eth0"}` + "\n"
	closed = "2023-11-16T09:00:00.001Z \x1b[34mINFO\x1b[0m etcd session closed " +
		`{` + vipOperator + `}` + "\n"
	removing = "2023-11-16T09:00:00.002Z \x1b[34mINFO\x1b[0m removing shared IP " +
		`{` + vipOperator + `, "link": "eth0", "ip": "10.5.0.50"}` + "\n"
	newLeader = "2023-11-16T09:00:00.001Z \x1b[34mINFO\x1b[0m detected new leader " +
		`{` + vipOperator + `, "leader": "cp-2"}` + "\n"
	enabled6 = "2023-11-17T10:00:00.5Z INFO enabled shared IP " +
		`{"controller": "network.OperatorSpecController", "operator": "vip", "link": "eth0.7", "ip": "fd00::50"}` + "\n"

	firstBoot    = "2023-11-01T08:00:00Z DEBUG controller starting {\"controller\": \"network.OperatorSpecController\"}\n"
	firstEnabled = "2023-11-02T08:00:00Z INFO enabled shared IP " +
		`{"controller": "network.OperatorSpecController", "operator": "vip", "ip": "10.5.0.50"}` + "\n"
	firstOther    = "2023-11-02T09:00:00Z INFO setting hostname {\"controller\": \"network.HostnameSpecController\"}\n"
	firstRemoving = "2023-11-03T08:00:00Z INFO removing shared IP " +
		`{"controller": "network.OperatorSpecController", "operator": "vip", "ip": "10.5.0.50"}` + "\n"

	kernel = "kern:    info: [2023-11-14T22:13:20.5Z]: Linux version 6.18.2-talos\n" +
		"user: warning: [2023-11-14T22:14:00.5Z]: [talos] enabled shared IP " +
		`{` + vipOperator + `, "link": "eth0", "ip": "10.5.0.50"}` + "\n" +
		"user: warning: [2023-11-16T09:00:00.9Z]: [talos] removing shared IP " +
		`{` + vipOperator + `, "link": "eth0", "ip": "10.5.0.50"}` + "\n"
)

// parseUTC parses a time such as 2023-11-14T22:13:20.5.
func parseUTC(t *testing.T, text string) time.Time {
	t.Helper()
	at, err := time.Parse(time.RFC3339, text+"Z")
	if err != nil {
		t.Fatal(err)
	}
	return at
}

// checkLog compares a log of cp-1 with want, except for the interface names.
func checkLog(t *testing.T, got, want vip.Log) {
	t.Helper()
	want.Node = "cp-1"
	diff := cmp.Diff(want, got,
		cmpopts.IgnoreFields(vip.Turn{}, "Link"), cmpopts.EquateComparable(netip.Addr{}), cmpopts.EquateEmpty())
	if diff != "" {
		t.Errorf("VIPLog (-want +got):\n%s", diff)
	}
}

func TestVIPLog(t *testing.T) {
	failCall := func(call string, err error) func(*talostest.Network, *talostest.Node) {
		return func(_ *talostest.Network, n *talostest.Node) { n.SetResponseHook(failRequest(call, err)) }
	}
	delayLogs := func(pause time.Duration) func(*talostest.Network, *talostest.Node) {
		return func(_ *talostest.Network, n *talostest.Node) {
			n.SetResponseHook(func(ctx context.Context, request string) error {
				if request == "Logs" {
					select {
					case <-time.After(pause):
					case <-ctx.Done():
					}
				}
				return nil
			})
		}
	}
	// setLogFiles sets the rotated and the current log file, which contain the logs of earlier boots.
	setLogFiles := func(older, newer string) func(*talostest.Network, *talostest.Node) {
		return func(_ *talostest.Network, n *talostest.Node) {
			n.SetLog(logFile+".1", older)
			n.SetLog(logFile, newer)
		}
	}
	setKernelLog := func(text string) func(*talostest.Network, *talostest.Node) {
		return func(_ *talostest.Network, n *talostest.Node) { n.SetLog("kernel", text) }
	}
	const (
		earlierLinkDown = "kern:    info: [2023-11-14T23:00:00.5Z]: e1000e 0000:00:1f.6 eno1: NIC Link is Down\n"
		nicHang         = "kern:     err: [2023-11-16T08:59:01.5Z]: e1000e 0000:00:1f.6 eno1: Detected Hardware Unit Hang\n"
		linkDown        = "kern:    info: [2023-11-16T08:59:02.5Z]: e1000e 0000:00:1f.6 eno1: NIC Link is Down\n"
	)
	var (
		bootedIn1970 = strings.Replace(booted, "2023", "1970", 1)
		addr         = talostest.VIP

		firstBootAt       = parseUTC(t, "2023-11-01T08:00:00")
		firstEnabledAt    = parseUTC(t, "2023-11-02T08:00:00")
		firstOtherAt      = parseUTC(t, "2023-11-02T09:00:00")
		firstRemovingAt   = parseUTC(t, "2023-11-03T08:00:00")
		bootAt            = parseUTC(t, "2023-11-14T22:13:20")
		controllerStartAt = parseUTC(t, "2023-11-14T22:13:25.101")
		removingAt        = parseUTC(t, "2023-11-16T09:00:00.002")

		firstAcquired = vip.Turn{VIP: addr, At: firstEnabledAt, Took: true}
		acquired      = vip.Turn{VIP: addr, At: parseUTC(t, "2023-11-15T08:00:00.012"), Took: true}
		released      = vip.Turn{VIP: addr, At: removingAt}
	)
	for _, tt := range []struct {
		name     string
		log      string
		arrange  func(*talostest.Network, *talostest.Node)
		want     vip.Log
		wantTook time.Duration
	}{
		{
			name: "the node acquired and released the VIP",
			log:  booted + enabled + assigned + removing,
			want: vip.Log{Since: bootAt, Turns: []vip.Turn{acquired, released}},
		},
		{
			name: "the etcd session was closed",
			log:  booted + enabled + closed + removing,
			want: vip.Log{Since: bootAt, Turns: []vip.Turn{acquired, {VIP: addr, At: removingAt, SessionLost: true}}},
		},
		{
			name:    "the NIC hung before the session was closed",
			log:     booted + enabled + closed + removing,
			arrange: setKernelLog(earlierLinkDown + nicHang + linkDown),
			want: vip.Log{
				Since: bootAt,
				Turns: []vip.Turn{
					acquired,
					{
						VIP:         addr,
						At:          removingAt,
						SessionLost: true,
						Fault:       "e1000e 0000:00:1f.6 eno1: Detected Hardware Unit Hang",
					},
				},
			},
		},
		{
			name:    "the interface went down before the session was closed",
			log:     booted + enabled + closed + removing,
			arrange: setKernelLog(linkDown),
			want: vip.Log{
				Since: bootAt,
				Turns: []vip.Turn{
					acquired,
					{VIP: addr, At: removingAt, SessionLost: true, Fault: "e1000e 0000:00:1f.6 eno1: NIC Link is Down"},
				},
			},
		},
		{
			name: "the kernel clock is three seconds ahead",
			log:  booted + enabled + closed + removing,
			arrange: setKernelLog("kern:    info: [2023-11-16T09:00:02Z]: igb eth0: NIC Link is Down\n" +
				"user: warning: [2023-11-16T09:00:03Z]: [talos] removing shared IP {" + vipOperator + "}\n"),
			want: vip.Log{
				Since: bootAt,
				Turns: []vip.Turn{
					acquired,
					{VIP: addr, At: removingAt, SessionLost: true, Fault: "igb eth0: NIC Link is Down"},
				},
			},
		},
		{
			name: "another node won the election",
			log:  booted + enabled + newLeader + removing,
			want: vip.Log{Since: bootAt, Turns: []vip.Turn{acquired, {VIP: addr, At: removingAt, Replaced: true}}},
		},
		{
			name: "a session was closed before the node acquired the VIP",
			log:  booted + closed + enabled6,
			want: vip.Log{
				Since: bootAt,
				Turns: []vip.Turn{
					{VIP: netip.MustParseAddr("fd00::50"), At: parseUTC(t, "2023-11-17T10:00:00.5"), Took: true},
				},
			},
		},
		{
			name: "malformed, overlong and unterminated lines",
			log:  booted + noTime + strings.Repeat("x", 2*maxLineLength) + "\n" + strings.TrimSuffix(enabled, "\n"),
			want: vip.Log{Since: bootAt, Turns: []vip.Turn{acquired}},
		},
		{
			name:    "the clock was not set yet",
			log:     bootedIn1970 + booted + enabled,
			arrange: setLogFiles(firstBoot+firstEnabled, bootedIn1970+booted+enabled),
			want: vip.Log{
				Since: firstBootAt,
				Turns: []vip.Turn{firstAcquired, {VIP: addr, At: firstEnabledAt, Crashed: true}, acquired},
				Gaps:  []vip.Gap{{From: firstEnabledAt, To: controllerStartAt}},
			},
		},
		{
			name: "the clock was set back",
			log:  strings.Replace(booted, "2023", "2031", 1) + booted + enabled,
			want: vip.Log{Since: bootAt, Turns: []vip.Turn{acquired}},
		},
		{
			name: "only the kernel log goes back to the boot",
			log:  closed + removing,
			want: vip.Log{
				Since: parseUTC(t, "2023-11-14T22:13:20.5"),
				Turns: []vip.Turn{
					{VIP: addr, At: parseUTC(t, "2023-11-14T22:14:00.5"), Took: true},
					{VIP: addr, At: removingAt, SessionLost: true},
				},
			},
		},
		{
			name:    "neither log goes back to the boot",
			log:     assigned + removing,
			arrange: setKernelLog(closed),
			want:    vip.Log{Since: parseUTC(t, "2023-11-15T08:00:00.014"), Turns: []vip.Turn{released}},
		},
		{
			name:    "a log file shows a release during the previous boot",
			log:     booted + enabled,
			arrange: setLogFiles("", firstBoot+firstEnabled+firstRemoving+booted+enabled),
			want: vip.Log{
				Since: firstBootAt,
				Turns: []vip.Turn{firstAcquired, {VIP: addr, At: firstRemovingAt}, acquired},
				Gaps:  []vip.Gap{{From: firstRemovingAt, To: controllerStartAt}},
			},
		},
		{
			name:    "two log files show a crash during the previous boot",
			log:     booted + enabled,
			arrange: setLogFiles(firstBoot+firstEnabled, firstOther+booted),
			want: vip.Log{
				Since: firstBootAt,
				Turns: []vip.Turn{firstAcquired, {VIP: addr, At: firstOtherAt, Crashed: true}, acquired},
				Gaps:  []vip.Gap{{From: firstOtherAt, To: controllerStartAt}},
			},
		},
		{
			name:    "the log file has no lines from the current boot yet",
			log:     booted,
			arrange: setLogFiles("", firstBoot+firstEnabled+firstOther),
			want: vip.Log{
				Since: firstBootAt,
				Turns: []vip.Turn{firstAcquired, {VIP: addr, At: firstOtherAt, Crashed: true}},
				Gaps:  []vip.Gap{{From: firstOtherAt, To: bootAt}},
			},
		},
		{
			name:    "the newer file cannot be read",
			log:     booted,
			arrange: func(_ *talostest.Network, n *talostest.Node) { n.SetLog(logFile+".1", firstBoot+firstEnabled) },
			want:    vip.Log{Since: bootAt},
		},
		{
			name:     "the log streams slowly",
			log:      booted + enabled,
			arrange:  delayLogs(4 * time.Second),
			want:     vip.Log{Since: bootAt, Turns: []vip.Turn{acquired}},
			wantTook: 20 * time.Second,
		},
		{
			name:     "the log stream exceeds the time limit",
			log:      strings.Repeat(booted, 100),
			arrange:  delayLogs(4 * time.Second),
			want:     vip.Log{Error: "reading the log timed out after 60s"},
			wantTook: time.Minute,
		},
		{
			name:     "the log request hangs",
			log:      booted,
			arrange:  delayLogs(time.Hour),
			want:     vip.Log{Error: "connected, but the request timed out"},
			wantTook: DefaultTimeout,
		},
		{
			name:    "permission denied for the controller log",
			log:     booted,
			arrange: failCall("Logs", status.Error(codes.PermissionDenied, "not authorized")),
			want:    vip.Log{Error: "not authorized"},
		},
		{
			name:    "permission denied for the kernel log",
			log:     removing,
			arrange: failCall("Dmesg", status.Error(codes.PermissionDenied, "not authorized")),
			want:    vip.Log{Since: removingAt, Turns: []vip.Turn{released}},
		},
		{
			name:    "connection refused",
			log:     booted,
			arrange: func(w *talostest.Network, _ *talostest.Node) { w.SetDialer("10.5.0.2:50000", nil) },
			want:    vip.Log{Error: "connection refused"},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
				n := w.StartNode("cp-1", "10.5.0.2")
				n.SetLog("controller-runtime", tt.log)
				n.SetLog("kernel", kernel)
				if tt.arrange != nil {
					tt.arrange(w, n)
				}
				start := time.Now()
				got := newTestClient(t, w, "10.5.0.2").VIPLog(t.Context(), snapshotNode)
				checkLog(t, got, tt.want)
				if took := time.Since(start).Round(time.Second); took != tt.wantTook {
					t.Errorf("VIPLog took %v; want %v", took, tt.wantTook)
				}
			})
		})
	}
}

// The owner of the VIP lost power twice. The logs are from Talos v1.14, and the VIP actually had no owner for
// 62.8s and 77.3s.
func TestVIPLogDetectsCrashes(t *testing.T) {
	file, err := os.ReadFile("testdata/power-lost-twice.log")
	if err != nil {
		t.Fatal(err)
	}
	const secondBoot, thirdBoot, lastBoot = "2026-12-20T18:47:29", "2026-12-20T18:52:01", "2026-12-20T18:54:27"
	var (
		addr  = netip.MustParseAddr("10.7.0.50")
		since = parseUTC(t, "2026-12-20T18:30:33.576")

		firstAcquired  = vip.Turn{VIP: addr, At: parseUTC(t, "2026-12-20T18:35:00.966"), Took: true}
		firstCrash     = vip.Turn{VIP: addr, At: parseUTC(t, "2026-12-20T18:47:17.752"), Crashed: true}
		secondAcquired = vip.Turn{VIP: addr, At: parseUTC(t, "2026-12-20T18:49:55.657"), Took: true}
		secondCrash    = vip.Turn{VIP: addr, At: parseUTC(t, "2026-12-20T18:50:43.521"), Crashed: true}

		firstGap  = vip.Gap{From: firstCrash.At, To: parseUTC(t, "2026-12-20T18:47:29.034")}
		secondGap = vip.Gap{From: secondCrash.At, To: parseUTC(t, "2026-12-20T18:52:01.655")}
		rebootGap = vip.Gap{From: parseUTC(t, "2026-12-20T18:52:46.668"), To: parseUTC(t, "2026-12-20T18:54:27.663")}
	)
	for _, tt := range []struct {
		name, boot string // the current boot when the logs are read
		until      string // the end of the file at that time
		want       vip.Log
	}{
		{
			name:  "after the first crash",
			boot:  secondBoot,
			until: thirdBoot,
			want: vip.Log{
				Since: since,
				Turns: []vip.Turn{firstAcquired, firstCrash, secondAcquired},
				Gaps:  []vip.Gap{firstGap},
			},
		},
		{
			name:  "after the second crash",
			boot:  thirdBoot,
			until: lastBoot,
			want: vip.Log{
				Since: since,
				Turns: []vip.Turn{firstAcquired, firstCrash, secondAcquired, secondCrash},
				Gaps:  []vip.Gap{firstGap, secondGap},
			},
		},
		{
			name: "after two crashes and a reboot",
			boot: lastBoot,
			want: vip.Log{
				Since: since,
				Turns: []vip.Turn{firstAcquired, firstCrash, secondAcquired, secondCrash},
				Gaps:  []vip.Gap{firstGap, secondGap, rebootGap},
			},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
				text := string(file)
				if tt.until != "" {
					text, _, _ = strings.Cut(text, tt.until)
				}
				n := w.StartNode("cp-1", "10.5.0.2")
				n.SetLog(logFile, text)
				before, _, _ := strings.Cut(text, tt.boot)
				n.SetLog("controller-runtime", text[len(before):])
				got := newTestClient(t, w, "10.5.0.2").VIPLog(t.Context(), snapshotNode)
				checkLog(t, got, tt.want)
			})
		})
	}
}

// The same crashes, with the log of the node that acquired the VIP each time.
func TestMovesAfterCrashes(t *testing.T) {
	file, err := os.ReadFile("testdata/power-lost-twice.log")
	if err != nil {
		t.Fatal(err)
	}
	var crashed, other vipLogParser
	for line := range strings.Lines(string(file)) {
		crashed.parseLine([]byte(line))
	}
	for _, line := range []string{
		"18:30:33Z DEBUG controller starting", "18:48:27.2Z INFO enabled shared IP",
		"18:49:55.65Z INFO removing shared IP", "18:52:12.7Z INFO enabled shared IP",
	} {
		other.parseLine([]byte("2026-12-20T" + line + ` {"controller": "network.OperatorSpecController", "ip": "10.7.0.50"}`))
	}
	crashed.Node, other.Node = "cp-3", "cp-2"
	logs := []vip.Log{crashed.Log, other.Log}
	got := vip.Moves(netip.MustParseAddr("10.7.0.50"), "cp-2", logs, 0, other.last.Add(time.Minute))
	want := []vip.Move{
		{To: "cp-3"},
		{From: "cp-3", To: "cp-2", GoneAtMostSeconds: new(69.4)},
		{From: "cp-2", To: "cp-3", GoneSeconds: new(0.0)},
		{From: "cp-3", To: "cp-2", GoneAtMostSeconds: new(89.2)},
	}
	ignored := cmpopts.IgnoreFields(vip.Move{}, "At", "PerhapsFrom", "PerhapsTo", "OverlapSeconds", "Reason")
	if diff := cmp.Diff(want, got, ignored, cmpopts.EquateApprox(0, 0.05)); diff != "" {
		t.Errorf("Moves (-want +got):\n%s", diff)
	}
}

// FuzzLog checks that every parsed ownership change has an address and a time from the log.
func FuzzLog(f *testing.F) {
	for _, text := range []string{
		booted + enabled + removing, firstEnabled + firstOther + booted, closed + removing + enabled6, kernel, noTime,
		enabled + booted, firstEnabled + booted + firstEnabled,
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var log vipLogParser
		for line := range strings.Lines(string(text)) {
			log.parseLine([]byte(line))
		}
		for _, change := range log.Turns {
			if !change.VIP.IsValid() || change.At.Before(log.Since) || change.Took && change.SessionLost {
				t.Errorf("log %q has the invalid ownership change %+v; the log starts at %v", text, change, log.Since)
			}
		}
	})
}

func TestMoveAtKubeletRestartHasReason(t *testing.T) {
	addr, released := netip.MustParseAddr("10.5.0.50"), parseUTC(t, "2023-11-16T09:00:00")
	for delay, want := range map[time.Duration]string{time.Second: "the kubelet on cp-1 restarted", time.Minute: "", -time.Second: ""} {
		logs := []vip.Log{
			{Node: "cp-1", Since: released.Add(-time.Hour), Turns: []vip.Turn{{VIP: addr, At: released}}},
			{Node: "cp-2", Since: released.Add(-time.Hour), Turns: []vip.Turn{{VIP: addr, At: released, Took: true}}},
		}
		markKubeletRestart(logs[0].Turns, []cluster.Service{{ID: "kubelet", Since: released.Add(delay)}})
		if moves := vip.Moves(addr, "cp-2", logs, 0, released.Add(time.Hour)); len(moves) != 1 || moves[0].Reason != want {
			t.Errorf("the kubelet started %s after the release: moves are %+v; want one with the reason %q", delay, moves, want)
		}
	}
}

// After a quick reboot, the kubelet starts as soon after the release as after a kubelet restart.
func TestMoveAtRebootHasReason(t *testing.T) {
	for released, want := range map[string]string{
		"2023-11-14T22:13:18": "cp-1 rebooted",
		"2023-11-14T22:11:00": "cp-1 rebooted",
		"2023-11-14T21:00:00": "",
	} {
		runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
			n := w.StartNode("cp-1", "10.5.0.2")
			n.SetLog("controller-runtime", booted)
			n.SetLog(logFile, firstBoot+strings.Replace(firstRemoving, "2023-11-03T08:00:00", released, 1)+booted)
			node, now := snapshotNode, parseUTC(t, "2023-11-14T22:13:26")
			node.Services = cluster.Got([]cluster.Service{{ID: "kubelet", Since: now}})
			logs := []vip.Log{
				newTestClient(t, w, "10.5.0.2").VIPLog(t.Context(), node),
				{Node: "cp-2", Since: now.AddDate(-1, 0, 0), Turns: []vip.Turn{{VIP: talostest.VIP, At: parseUTC(t, released), Took: true}}},
			}
			if moves := vip.Moves(talostest.VIP, "cp-2", logs, 0, now); len(moves) != 1 || moves[0].Reason != want {
				t.Errorf("release at %s: moves are %+v; want one with the reason %q", released, moves, want)
			}
		})
	}
}
