//go:build linux

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/vipctl/vipctl/hack/failover"
	"github.com/vipctl/vipctl/pkg/lab"
)

// drillSeries is a row of the table of failover times.
type drillSeries struct {
	mode   string
	leader string // the value of --leader, or "" if the etcd role is irrelevant
}

var allDrillSeries = []drillSeries{
	{mode: "hard", leader: "owner"},
	{mode: "hard", leader: "other"},
	{mode: "force", leader: "owner"},
	{mode: "force", leader: "other"},
	{mode: "graceful", leader: "owner"},
	{mode: "graceful", leader: "other"},
	{mode: "soft", leader: "owner"},
	{mode: "soft", leader: "other"},
	{mode: "powercycle"},
	{mode: "shutdown"},
	{mode: "forfeit"},
}

// drillResult is the part of a drill's JSON report that the table shows.
type drillResult struct {
	Predicted struct{ LowerSeconds, UpperSeconds float64 }
	Downtime  *measuredOutage
	Probes    []struct {
		Name   string
		Outage *measuredOutage
	}
}

type measuredOutage struct{ Seconds, UpperSeconds *float64 }

// benchDrills runs every drill mode with the default Talos lease, and prints the downtimes as Markdown.
func benchDrills(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("bench drills", flag.ContinueOnError)
	rounds := flags.Int("rounds", 10, "number of drills per row; at most 3 if the etcd role is irrelevant")
	mode := flags.String("mode", "", "drill mode to measure (default: all)")
	by := flags.String("by", "talos", "component that moves the VIP after a crash: talos, agents or monitor")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if !slices.Contains([]string{"talos", "agents", "monitor"}, *by) {
		return errors.New("-by must be talos, agents or monitor")
	}
	selected := slices.DeleteFunc(slices.Clone(allDrillSeries), func(s drillSeries) bool { return *mode != "" && *mode != s.mode })
	if *rounds < 1 || len(selected) == 0 {
		return errors.New("-rounds must be positive, and -mode must be a mode of failover-test")
	}
	dir, err := os.MkdirTemp("", "vipctl-bench-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	vipctl := filepath.Join(dir, "vipctl")
	if err := buildVipctl(ctx, vipctl); err != nil {
		return err
	}
	fmt.Fprintf(out, "%s\n\n", readMachineInfo())
	fmt.Fprintln(out, "| Mode | Owner's etcd role | Expected | Median | Min, max (s) | Busy connection stall (median) |")
	fmt.Fprintln(out, "|---|---|---|---|---|---|")
	var spec lab.Spec
	if *by == "agents" {
		spec.Agent = vipctl
	}
	for _, series := range selected {
		err := withLab(ctx, vipctl, dir, spec, func(l *failover.Lab) error {
			if *by == "monitor" {
				stop, err := l.StartMonitor(ctx, series.mode+"-"+series.leader)
				if err != nil {
					return err
				}
				defer stop()
			}
			drills, err := series.run(ctx, l, *rounds)
			if err == nil {
				fmt.Fprintln(out, series.renderRow(drills))
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("%s drills: %w", series.mode, err)
		}
	}
	return nil
}

// run runs the drills of a series. It returns an error unless all of them pass.
func (s drillSeries) run(ctx context.Context, l *failover.Lab, rounds int) ([]drillResult, error) {
	if _, err := l.EnsureOwnerEtcdRole(ctx, s.leader == "owner"); err != nil {
		return nil, err
	}
	args := []string{l.Program, "failover-test", "--yes", "-o", "json", "--mode", s.mode}
	if s.leader == "" {
		rounds = min(rounds, 3)
	} else {
		args = append(args, "--leader", s.leader)
	}
	if s.mode != "hard" && s.mode != "force" { // the other modes leave no stale key in the election
		args = append(args, "--cooldown", "1s")
	}
	output, err := os.CreateTemp(l.Dir, "")
	if err != nil {
		return nil, err
	}
	code, err := l.Exec(ctx, lab.Command{
		Args:   append(args, "--rounds", strconv.Itoa(rounds)),
		Env:    append(os.Environ(), "XDG_STATE_HOME="+output.Name()+".state"),
		Dir:    "/",
		Stdin:  os.Stdin,
		Stdout: output,
		Stderr: os.Stderr,
	})
	if err := errors.Join(err, output.Close()); err != nil {
		return nil, err
	}
	if code != 0 {
		return nil, fmt.Errorf("failover-test exited with code %d", code)
	}
	data, err := os.ReadFile(output.Name())
	if err != nil {
		return nil, err
	}
	var doc struct{ Drills []drillResult }
	err = json.Unmarshal(data, &doc)
	return doc.Drills, err
}

// renderRow summarizes the drills of a series as a row of the Markdown table.
func (s drillSeries) renderRow(drills []drillResult) string {
	var downtimes, stalls []downtime
	lower, upper := math.Inf(1), 0.0
	for _, d := range drills {
		lower, upper = min(lower, d.Predicted.LowerSeconds), max(upper, d.Predicted.UpperSeconds)
		downtimes = append(downtimes, downtimeOf(d.Downtime))
		for _, p := range d.Probes {
			if p.Name == "reused" && p.Outage != nil && p.Outage.Seconds != nil {
				stalls = append(stalls, downtimeOf(p.Outage))
			}
		}
	}
	roles := map[string]string{"owner": "leads", "other": "follows", "": "either"}
	return fmt.Sprintf("| %s | %s | %s | %s | %s, %s | %s |",
		s.mode, roles[s.leader], formatExpected(lower, upper), formatMedian(downtimes),
		slices.MinFunc(downtimes, compareDowntimes), slices.MaxFunc(downtimes, compareDowntimes), formatMedian(stalls))
}

func formatExpected(lower, upper float64) string {
	if upper == 0 {
		return "no time"
	}
	if lower == 0 {
		return fmt.Sprintf("under %.0fs", upper)
	}
	return fmt.Sprintf("%.0f-%.0fs", lower, upper)
}

// downtime is the duration of an outage, or its upper bound if no probe failed or a part was not observed.
type downtime struct {
	seconds      float64
	isUpperBound bool
}

func downtimeOf(o *measuredOutage) downtime {
	if o.Seconds == nil || *o.Seconds == 0 {
		return downtime{seconds: *o.UpperSeconds, isUpperBound: true}
	}
	return downtime{seconds: *o.Seconds}
}

func (d downtime) String() string {
	if d.isUpperBound {
		return fmt.Sprintf("< %.2f", math.Ceil(d.seconds*100)/100)
	}
	return fmt.Sprintf("%.2f", d.seconds)
}

func compareDowntimes(a, b downtime) int { return cmp.Compare(a.seconds, b.seconds) }

// formatMedian returns the middle value, or the greater of the two middle values.
func formatMedian(all []downtime) string {
	if len(all) == 0 {
		return "-"
	}
	sorted := slices.SortedFunc(slices.Values(all), compareDowntimes)
	return sorted[len(sorted)/2].String() + "s"
}
