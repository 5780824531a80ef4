//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// soakMonitor causes outages while "vipctl monitor" runs, and compares the recorded outages with the lab's
// event log. In a final phase, the monitor must record no outages although its network is impaired and
// repeatedly disconnected.
func soakMonitor(ctx context.Context, args []string) (code int) {
	flags := flag.NewFlagSet("soak monitor", flag.ContinueOnError)
	outages := flags.Int("outages", 100, "number of outages")
	quiet := flags.Duration("quiet", time.Hour, "duration of the final phase, with network disruptions but no outages")
	seed := flags.Uint64("seed", uint64(time.Now().UnixNano()), "random seed, for reproducing a run")
	program := flags.String("vipctl", "", "vipctl binary to run (default: built from this tree)")
	if flags.Parse(args) != nil {
		return 2
	}
	fmt.Printf("%d outages, then %v without outages, seed %d\n", *outages, *quiet, *seed)
	if err := runMonitorSoak(ctx, *program, *outages, *quiet, rand.New(rand.NewPCG(*seed, 0))); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		return 1
	}
	return 0
}

func runMonitorSoak(ctx context.Context, program string, outages int, quiet time.Duration, rng *rand.Rand) error {
	s, end, err := startMonitorSoak(ctx, program, 3, rng)
	if err != nil {
		return err
	}
	defer end()
	watching := make(chan error, 1)
	go func() { // exec keeps the PID, so the file contains the monitor's PID
		_, err := s.runOnWorkstation(ctx, "sh", "-c", `echo $$ >"$0/pid"; exec "$1" monitor --look-every 10s --state "$0/state" >"$0/out" 2>&1`, s.dir, s.program)
		watching <- err
	}()
	if err := pause.For(ctx, 15*time.Second); err != nil {
		return err
	}
	var made []injectedOutage
	for i := 1; i <= outages; i++ {
		m, err := s.injectOutage(ctx)
		if err != nil {
			return fmt.Errorf("outage %d: %w", i, err)
		}
		made = append(made, m)
		fmt.Printf("%3d  %s\n", i, m)
	}
	if err := pause.For(ctx, 30*time.Second); err != nil { // the monitor may determine causes after a delay
		return err
	}
	quietStart := time.Now()
	if err := s.disruptMonitor(ctx, quiet); err != nil {
		return err
	}
	recorded, err := s.readRecordedOutages(ctx)
	if err != nil {
		return err
	}
	if err := s.signalMonitor(ctx, "INT"); err != nil {
		return err
	}
	return errors.Join(<-watching, compareOutages(made, recorded, quietStart))
}

type monitorSoak struct {
	lab            *lab.Lab
	program, dir   string
	rng            *rand.Rand
	remainingKinds []string // outage kinds not yet used in the current cycle
}

// startMonitorSoak starts a lab with a short lease and boot time. If program is "", it builds vipctl from the
// working tree.
func startMonitorSoak(ctx context.Context, program string, nodes int, rng *rand.Rand) (s *monitorSoak, end func(), err error) {
	s = &monitorSoak{rng: rng}
	if s.dir, err = os.MkdirTemp("", "vipctl-soak"); err != nil {
		return nil, nil, err
	}
	spec := lab.Spec{Name: fmt.Sprintf("soak-%d", os.Getpid()), LeaseTTL: 5 * time.Second, ControlPlanes: nodes}.Default()
	spec.BootTime = time.Second
	if s.program, err = ensureBinary(ctx, program, s.dir); err == nil {
		s.lab, err = lab.Up(ctx, spec, lab.Options{Bound: true})
	}
	if err != nil {
		return nil, nil, errors.Join(err, os.RemoveAll(s.dir))
	}
	return s, func() {
		_ = s.lab.Down(context.WithoutCancel(ctx))
		_ = os.RemoveAll(s.dir)
	}, nil
}

// runOnWorkstation runs a command on the lab's workstation.
func (s *monitorSoak) runOnWorkstation(ctx context.Context, args ...string) (code int, err error) {
	devNull, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer func() { _ = devNull.Close() }()
	return s.lab.Exec(ctx, lab.Command{Args: args, Env: append(os.Environ(), "XDG_STATE_HOME="+s.dir+"/drills"), Dir: "/", Stdin: devNull, Stdout: devNull, Stderr: os.Stderr})
}

// signalMonitor sends a signal to the monitor. It runs kill on the workstation, because the PID is only valid in
// that namespace.
func (s *monitorSoak) signalMonitor(ctx context.Context, name string) error {
	_, err := s.runOnWorkstation(ctx, "sh", "-c", `kill -"$0" "$(cat "$1/pid")"`, name, s.dir)
	return err
}

// injectedOutage is an outage that the test caused, with times from the lab's event log.
type injectedOutage struct {
	kind, from, to string
	lost, back     time.Time
	injected       time.Time // when the process was killed; the lab logs the exit only after reaping the process
}

func (m injectedOutage) String() string {
	return fmt.Sprintf("%-10s %s -> %s  %6.3fs", m.kind, m.from, m.to, m.back.Sub(m.lost).Seconds())
}

// matchesDuration reports whether the actual duration of the outage is within the recorded bounds. It is
// always true for a foreign-host fault.
func (m injectedOutage) matchesDuration(r recordedOutage) bool {
	shortest := m.back.Sub(m.lost).Seconds()
	longest := shortest
	if !m.injected.IsZero() {
		longest = m.back.Sub(m.injected).Seconds()
	}
	return m.kind == "foreign-host" || (r.LowerSeconds <= longest && shortest <= r.UpperSeconds)
}

// halfLost is an outage kind in which half of the connections fail, depending on their source port. It is not
// a lab fault.
const halfLost = "half-lost"

// expectedCauses maps each outage kind to the causes that the monitor may record for it.
var expectedCauses = map[string][]string{
	"power-off": {"crashed"}, "partition": {"cutOff", "sessionLost"}, "apiserver-kill": {"notServing"}, "reboot": {"rebooted"},
	"apiserver-hang": {"notServing"}, "foreign-host": {"foreignHost"}, halfLost: {"losses"},
}

// injectOutage causes an outage after a random delay and waits until the lab has recovered.
func (s *monitorSoak) injectOutage(ctx context.Context) (m injectedOutage, err error) {
	if len(s.remainingKinds) == 0 {
		s.remainingKinds = slices.Sorted(maps.Keys(expectedCauses))
		s.rng.Shuffle(len(s.remainingKinds), func(i, j int) { s.remainingKinds[i], s.remainingKinds[j] = s.remainingKinds[j], s.remainingKinds[i] })
	}
	m.kind, s.remainingKinds = s.remainingKinds[0], s.remainingKinds[1:]
	if err := pause.For(ctx, 5*time.Second+time.Duration(s.rng.Int64N(int64(3*time.Second)))); err != nil {
		return m, err
	}
	st, err := s.lab.Status(ctx)
	if err != nil {
		return m, err
	}
	m.from = st.VIPs[0].Holders[0]
	since := truth.Now()
	if m.kind == halfLost {
		m.to, m.lost = m.from, time.Now()
		err := s.dropHalfOfConnections(ctx, m.from)
		m.back = time.Now()
		return m, err
	}
	if m.kind == "reboot" {
		if code, err := s.runOnWorkstation(ctx, s.program, "failover-test", "--mode", "graceful", "--yes", "--baseline", "1s", "--settle", "2s"); err != nil || code != 0 {
			return m, fmt.Errorf("failover-test exited with code %d: %w", code, err)
		}
	} else {
		fault := lab.FaultRequest{Fault: m.kind, Node: m.from}
		if m.kind == "foreign-host" {
			fault = lab.FaultRequest{Fault: m.kind, Args: map[string]string{"announce": "true"}}
		}
		if err := s.lab.Inject(ctx, fault); err != nil {
			return m, err
		}
		hold := 12*time.Second + time.Duration(s.rng.Int64N(int64(8*time.Second)))
		if m.kind == "apiserver-kill" {
			hold = time.Second + time.Duration(s.rng.Int64N(int64(7*time.Second)))
		}
		if err := pause.For(ctx, hold); err != nil {
			return m, err
		}
		if err := s.lab.Undo(ctx, lab.FaultRequest{Fault: m.kind, Node: fault.Node}); err != nil {
			return m, err
		}
	}
	within, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := (&round{}).awaitReady(within, s.lab); err != nil {
		return m, err
	}
	settle := 3 * time.Second
	if m.kind == "foreign-host" { // the neighbor cache keeps the foreign host's MAC address for a while
		settle = 20 * time.Second
	}
	if err := pause.For(ctx, settle); err != nil {
		return m, err
	}
	return m, s.fillOutageFromEventLog(ctx, &m, since)
}

// dropHalfOfConnections drops the replies of a node's kube-apiserver to 8 of every 16 client ports for 15
// seconds.
func (s *monitorSoak) dropHalfOfConnections(ctx context.Context, node string) error {
	code, err := s.runOnWorkstation(ctx, "bash", "-ec", `
		net=$(grep -lz "nodes/$0/config.jso[n]" /proc/[0-9]*/cmdline | head -n 1 | sed s/cmdline/ns\\/net/)
		{	echo "rule add pref 40000 lookup main" # so that other traffic is as fast as before
			echo "rule add pref 10 ipproto tcp sport 6443 goto 40"
			echo "rule add pref 20 lookup main"
			for port in $(seq 32768 16 60999); do echo "rule add pref 40 ipproto tcp sport 6443 dport $port-$((port + 7)) blackhole"; done
		} >"$1/rules"
		nsenter --net="$net" ip -batch "$1/rules"
		sleep 15
		sed -i s/add/del/ "$1/rules"
		nsenter --net="$net" ip -batch "$1/rules"`, node, s.dir)
	if err == nil && code != 0 {
		err = fmt.Errorf("the script that drops half of the connections exited with code %d", code)
	}
	return err
}

// fillOutageFromEventLog fills in m with the times at which the VIP went down and recovered, according to the lab's event log.
func (s *monitorSoak) fillOutageFromEventLog(ctx context.Context, m *injectedOutage, since time.Duration) error { //nolint:gocyclo // one case per fault
	wall := func(at time.Duration) time.Time { return time.Now().Add(at - truth.Now()) }
	lostBy := map[string]truth.Kind{"power-off": truth.PowerOff, "partition": truth.FaultInjected, "reboot": truth.AddressRemoved, "apiserver-kill": truth.ProcessKilled, "apiserver-hang": truth.FaultInjected, "foreign-host": truth.FaultInjected}[m.kind]
	err := s.lab.Events(ctx, false, func(e truth.Event) error {
		switch {
		case e.At < since || !m.back.IsZero():
		case m.injected.IsZero() && e.Kind == truth.FaultInjected && m.kind == "apiserver-kill":
			m.injected = wall(e.At)
		case m.lost.IsZero():
			if (e.Node == m.from || m.kind == "foreign-host") && e.Kind == lostBy && (m.kind != "apiserver-kill" || e.Detail == "apiserver") {
				m.lost = wall(e.At)
			}
		case m.kind == "apiserver-hang" || m.kind == "foreign-host":
			if e.Kind == truth.FaultUndone {
				m.back, m.to = wall(e.At), m.from
			}
		case m.kind == "apiserver-kill" && e.Node == m.from && e.Kind == truth.APIServerReady,
			m.kind != "apiserver-kill" && e.Kind == truth.Answered:
			m.back, m.to = wall(e.At), e.Node
		}
		return nil
	})
	if err == nil && m.back.IsZero() {
		err = fmt.Errorf("%s on %s: the lab's event log does not show when the VIP recovered", m.kind, m.from)
	}
	return err
}

// disruptMonitor impairs the network for the duration quiet. During that time, it repeatedly disconnects the
// workstation or pauses the monitor.
func (s *monitorSoak) disruptMonitor(ctx context.Context, quiet time.Duration) error {
	if quiet == 0 {
		return nil
	}
	if err := impairNetwork(ctx, s.lab, 20*time.Millisecond, 2); err != nil {
		return err
	}
	for end := time.Now().Add(quiet); time.Now().Before(end); {
		if err := pause.For(ctx, time.Duration(s.rng.Int64N(int64(30*time.Second)))); err != nil {
			return err
		}
		lasting := time.Duration(s.rng.Int64N(int64(6 * time.Second)))
		cut := s.rng.IntN(2) == 0
		fmt.Printf("%s  %s for %.1fs\n", time.Now().UTC().Format(time.TimeOnly), map[bool]string{true: "monitor disconnected", false: "monitor paused"}[cut], lasting.Seconds())
		if cut {
			if _, err := s.runOnWorkstation(ctx, "sh", "-c", `link=$(ip -o -4 addr show to 10.5.0.1 | cut -d" " -f2); ip link set "$link" down; sleep "$0"; ip link set "$link" up`, fmt.Sprint(lasting.Seconds())); err != nil {
				return err
			}
			continue
		}
		if err := s.signalMonitor(ctx, "STOP"); err != nil {
			return err
		}
		if err := errors.Join(pause.For(ctx, lasting), s.signalMonitor(ctx, "CONT")); err != nil {
			return err
		}
	}
	return pause.For(ctx, 15*time.Second)
}

// recordedOutage is an outage in the monitor's report.
type recordedOutage struct {
	StartedAt                           time.Time
	Seconds, LowerSeconds, UpperSeconds float64
	Lost, Connections                   int
	OldOwner, NewOwner, Cause, Reason   string
}

func (r recordedOutage) end() time.Time {
	return r.StartedAt.Add(time.Duration(r.Seconds * float64(time.Second)))
}

func (s *monitorSoak) readRecordedOutages(ctx context.Context) ([]recordedOutage, error) {
	path := filepath.Join(s.dir, "report.json")
	if code, err := s.runOnWorkstation(ctx, "sh", "-c", `"$0" monitor report --since 1000d -o json --state "$1/state" >"$2"`, s.program, s.dir, path); err != nil || code != 0 {
		return nil, fmt.Errorf("monitor report exited with code %d: %w", code, err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var doc struct {
		VIPs []struct{ Outages, Losses []recordedOutage }
	}
	if err := json.Unmarshal(data, &doc); err != nil || len(doc.VIPs) != 1 {
		return nil, fmt.Errorf("invalid report %s: %w", data, err)
	}
	for _, l := range doc.VIPs[0].Losses {
		l.Cause, l.UpperSeconds = "losses", l.Seconds+60 // a loss record covers one minute and has no measured duration
		doc.VIPs[0].Outages = append(doc.VIPs[0].Outages, l)
	}
	return doc.VIPs[0].Outages, nil
}

// compareOutages returns an error that lists every mismatch between the injected and the recorded outages.
func compareOutages(made []injectedOutage, recorded []recordedOutage, quietStart time.Time) error {
	const near = 2 * time.Second
	var wrong []string
	complain := func(format string, args ...any) { wrong = append(wrong, fmt.Sprintf(format, args...)) }
	known, bounded, owners, caused := 0, 0, 0, 0
	for i, m := range made {
		at := slices.IndexFunc(recorded, func(r recordedOutage) bool {
			return r.StartedAt.Before(m.back.Add(near)) && r.end().After(m.lost.Add(-near))
		})
		if at < 0 {
			complain("%d, %s: not recorded", i+1, m)
			continue
		}
		r := recorded[at]
		recorded = slices.Delete(recorded, at, at+1)
		if m.kind == "foreign-host" { // for a while, each neighbor may use either the owner or the foreign host
			recorded = slices.DeleteFunc(recorded, func(r recordedOutage) bool {
				return r.Cause == "foreignHost" && r.StartedAt.After(m.lost.Add(-near)) && r.StartedAt.Before(m.back.Add(5*near))
			})
		}
		known++
		if m.matchesDuration(r) {
			bounded++
		} else {
			complain("%d, %s: recorded as %.3f to %.3fs", i+1, m, r.LowerSeconds, r.UpperSeconds)
		}
		if r.OldOwner == m.from && r.NewOwner == m.to {
			owners++
		} else {
			complain("%d, %s: recorded as a move from %s to %s", i+1, m, r.OldOwner, r.NewOwner)
		}
		if slices.Contains(expectedCauses[m.kind], r.Cause) {
			caused++
		} else {
			complain("%d, %s: recorded as %s, %s", i+1, m, r.Cause, r.Reason)
		}
	}
	for _, r := range recorded {
		when := "an unexpected outage"
		if r.StartedAt.After(quietStart) {
			when = "an outage during the quiet phase"
			if r.Cause == "losses" && 10*r.Lost < r.Connections { // the impaired network drops 2% of packets in each direction
				continue
			}
		}
		complain("recorded %s: %+v", when, r)
	}
	fmt.Printf("%d of %d outages recorded, %d within their bounds, %d with the correct owners, %d with the correct cause; %d unmatched\n", known, len(made), bounded, owners, caused, len(recorded))
	if len(wrong) > 0 {
		return errors.New("\n" + strings.Join(wrong, "\n"))
	}
	return nil
}
