//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/hack/failover"
	"github.com/vipctl/vipctl/hack/procfs"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
)

// goalFailoverCPU is the CPU time that a monitor with fast failover, or three agents, can take while nothing happens, in
// percent of a core.
const goalFailoverCPU = 2

// goals are for half of the power cuts and for 19 of 20, in seconds, of an owner that leads etcd and of one that follows.
type goals struct{ leads, follows [2]float64 }

// fastGoals are the goals of what does fast failover.
var fastGoals = map[string]goals{
	"agents":  {leads: [2]float64{1.3, 2}, follows: [2]float64{0.5, 0.7}},
	"monitor": {leads: [2]float64{1.3, 2.5}, follows: [2]float64{0.8, 1.5}},
}

// crash is a kind of power cut of the VIP's owner, with the length of each outage.
type crash struct {
	leads, fast bool // whether the owner is etcd's leader, and whether there is fast failover
	rounds      int
	goal        [2]float64 // see goals; 0 means none
	withoutVIP  []float64
}

func (c crash) String() string {
	return map[bool]string{true: "leads", false: "follows"}[c.leads] + " | " + map[bool]string{true: "on", false: "off"}[c.fast]
}

// benchFailover cuts the power of the VIP's owner repeatedly, with and without fast failover, and prints for
// how long the VIP was gone, as Markdown. If it is interrupted, it prints the results so far.
func benchFailover(ctx context.Context, args []string, out io.Writer) error {
	if len(args) > 1 && args[0] == inside {
		return connect(ctx, args[1])
	}
	flags := flag.NewFlagSet("bench failover", flag.ContinueOnError)
	fast := flags.Int("fast", 20, "how many power cuts with fast failover, of an owner that is etcd's leader and of one that is a follower")
	alone := flags.Int("alone", 3, "the same without fast failover; each takes more than a minute")
	by := flags.String("by", "agents", "what does fast failover: agents on the nodes, or a monitor")
	owner := flags.String("owner", "leads,follows", "the owner's role in etcd")
	calm := flags.Duration("calm", time.Minute, "for how long to measure the CPU time of fast failover, before the power cuts")
	vipctl := flags.String("vipctl", "", "the binary to measure (default: built from this tree)")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *fast < 0 || *alone < 0 || *calm <= 0 {
		return errors.New("-fast and -alone must not be negative, and -calm above 0")
	}
	goal, ok := fastGoals[*by]
	if !ok {
		return errors.New("-by must be agents or monitor")
	}
	all := []crash{
		{leads: true, fast: true, rounds: *fast, goal: goal.leads}, {fast: true, rounds: *fast, goal: goal.follows},
		{leads: true, rounds: *alone}, {rounds: *alone},
	}
	all = slices.DeleteFunc(all, func(c crash) bool {
		return c.rounds == 0 || !slices.Contains(strings.Split(*owner, ","), map[bool]string{true: "leads", false: "follows"}[c.leads])
	})
	if len(all) == 0 {
		return errors.New("-owner must be leads, follows or both, and -fast or -alone above 0")
	}
	before := thisMachine()
	cpu, err := crashOwners(ctx, *vipctl, *by, all, *calm)
	fmt.Fprintf(out, "%s\n\n| the owner, in etcd | fast failover | power cuts | shortest | median | 95 %% | longest (s) | goal |\n|---|---|---|---|---|---|---|---|\n", before)
	for _, c := range all {
		if len(c.withoutVIP) > 0 {
			fmt.Fprintln(out, c.row())
		}
	}
	if cpu > 0 {
		fmt.Fprintf(out, "\nWhile nothing happens, fast failover by %s takes %.1f %% of a core; the goal is %d %%.\n", *by, cpu, goalFailoverCPU)
	}
	return err
}

// row returns the crash's row of the table.
func (c crash) row() string {
	f := newFigure("", "s", 0, c.withoutVIP...)
	sorted := slices.Sorted(slices.Values(c.withoutVIP))
	most := sorted[int(math.Ceil(0.95*float64(len(sorted))))-1]
	goal := "-"
	if half, almostAll := c.goal[0], c.goal[1]; half > 0 {
		verdict := "met"
		if f.Median > half || most > almostAll {
			verdict = "missed"
		}
		goal = fmt.Sprintf("%g and %g: %s", half, almostAll, verdict)
	}
	return fmt.Sprintf("| %s | %d | %.2f | %.2f | %.2f | %.2f | %s |", c, len(sorted), f.Min, f.Median, most, f.Max, goal)
}

// crashOwners does all power cuts, and returns the CPU time of fast failover while nothing happens, in percent of a core.
func crashOwners(ctx context.Context, vipctl, by string, all []crash, calm time.Duration) (cpu float64, err error) {
	dir, err := os.MkdirTemp("", "vipctl-bench-")
	if err != nil {
		return 0, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if vipctl == "" {
		vipctl = filepath.Join(dir, "vipctl")
		if err := build(ctx, vipctl); err != nil {
			return 0, err
		}
	}
	if all[0].fast {
		if cpu, err = crashFast(ctx, vipctl, dir, by, all, calm); err != nil {
			return cpu, err
		}
	}
	if all[len(all)-1].fast {
		return cpu, nil
	}
	return cpu, withLab(ctx, vipctl, dir, "", func(l *failover.Lab) error { return crashEach(ctx, l, all, false) })
}

// crashFast does the power cuts with fast failover.
func crashFast(ctx context.Context, vipctl, dir, by string, all []crash, calm time.Duration) (cpu float64, err error) {
	agent, mark := vipctl, "\x00agent\x00"
	if by == "monitor" {
		agent, mark = "", "\x00--fast-failover\x00"
	}
	err = withLab(ctx, vipctl, dir, agent, func(l *failover.Lab) (err error) {
		if by == "monitor" {
			end, err := l.Monitor(ctx, "monitor")
			if err != nil {
				return err
			}
			defer end()
		}
		if cpu, err = cpuOf(ctx, mark, calm); err != nil {
			return err
		}
		return crashEach(ctx, l, all, true)
	})
	return cpu, err
}

// withLab runs do in a new lab, whose nodes have the agent of that vipctl unless it is "".
func withLab(ctx context.Context, vipctl, dir, agent string, do func(*failover.Lab) error) (err error) {
	spec := lab.Spec{Name: fmt.Sprintf("bench-%d", os.Getpid()), Agent: agent}.Default()
	up, err := lab.Up(ctx, spec, lab.Options{Bound: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, up.Down(context.WithoutCancel(ctx))) }()
	return do(&failover.Lab{Lab: up, Program: vipctl, Dir: dir})
}

// cpuOf returns the CPU time of the processes whose command line has the mark, in percent of a core.
func cpuOf(ctx context.Context, mark string, calm time.Duration) (percent float64, err error) {
	usage := func() (sum time.Duration, err error) {
		below, err := procfs.Below(os.Getpid())
		for _, p := range below {
			if args, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", p.PID)); err == nil && strings.Contains(string(args), mark) {
				sum += p.CPU
			}
		}
		return sum, err
	}
	if err := pause.For(ctx, 10*time.Second); err != nil { // the start takes more
		return 0, err
	}
	before, err := usage()
	if err != nil {
		return 0, err
	}
	if err := pause.For(ctx, calm); err != nil {
		return 0, err
	}
	after, err := usage()
	return 100 * (after - before).Seconds() / calm.Seconds(), err
}

// crashEach does the power cuts with or without fast failover. It alternates between owners that are etcd's
// leader and a follower.
func crashEach(ctx context.Context, l *failover.Lab, all []crash, fast bool) error {
	for round := 0; ; round++ {
		isDone := true
		for i := range all {
			c := &all[i]
			if c.fast != fast || round >= c.rounds {
				continue
			}
			isDone = false
			gone, err := crashOwner(ctx, l, *c)
			if err != nil {
				return fmt.Errorf("%s, power cut %d: %w", c, round+1, err)
			}
			c.withoutVIP = append(c.withoutVIP, gone.Seconds())
			fmt.Fprintf(os.Stderr, "%s | %d of %d | %.2f s\n", c, round+1, c.rounds, gone.Seconds())
		}
		if isDone {
			return nil
		}
	}
}

// crashOwner cuts the power of the VIP's owner, and switches it on again once another node has the VIP. It
// returns the time without the VIP.
func crashOwner(ctx context.Context, l *failover.Lab, c crash) (gone time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, 6*time.Minute)
	defer cancel()
	if _, err := l.Arrange(ctx, c.leads); err != nil {
		return 0, err
	}
	calmFor := 5*time.Second + rand.N(time.Second) // until the monitor is connected to every etcd
	if !c.fast {
		calmFor = 5*time.Second + rand.N(20*time.Second) // a lease is renewed every 20 s
	}
	if err := pause.For(ctx, calmFor); err != nil {
		return 0, err
	}
	roles, err := l.Arrange(ctx, c.leads) // etcd can have elected another leader
	if err != nil {
		return 0, err
	}
	connecting, stop := context.WithCancel(ctx)
	defer stop()
	go func() { // the log has an answer only if there is a client
		self, _ := os.Executable()
		_, _ = l.Exec(connecting, lab.Command{Args: []string{self, "failover", inside, lab.DefaultVIP.String()}, Env: os.Environ(), Dir: "/", Stdin: os.Stdin, Stdout: os.Stderr, Stderr: os.Stderr})
	}()
	if err := pause.For(ctx, time.Second); err != nil {
		return 0, err
	}
	begin := truth.Now()
	power := lab.FaultRequest{Fault: "power-off", Node: roles.Owner}
	if err := l.Inject(ctx, power); err != nil {
		return 0, err
	}
	var cut time.Duration
	answered := errors.New("another node has answered")
	err = l.Events(ctx, true, func(e truth.Event) error {
		switch {
		case e.At < begin:
		case e.Kind == truth.LinkCut && e.Node == roles.Owner:
			cut = e.At
		case e.Kind == truth.Answered && e.Node != roles.Owner && cut > 0:
			gone = e.At - cut
			return answered
		}
		return nil
	})
	if !errors.Is(err, answered) {
		return 0, fmt.Errorf("no other node has answered: %w", errors.Join(ctx.Err(), err))
	}
	return gone, l.Undo(ctx, power)
}

// connect runs on the workstation, and repeatedly connects to the VIP until it is killed.
func connect(ctx context.Context, vip string) error {
	addr, err := netip.ParseAddr(vip)
	if err != nil {
		return err
	}
	probe.Run(ctx, probe.NewClock(), defaultPacer, probe.TCP{Addr: netip.AddrPortFrom(addr, 6443)}, func(outage.Sample) {})
	return nil
}
