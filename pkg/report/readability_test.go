package report

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

var textFormats = []string{Table, Wide, Markdown, HTML, JUnit}

// passedDrill returns a drill in which the VIP moved after the given time. The margin of error is 0.25s.
func passedDrill(modeName string, seconds float64) Drill {
	lower, upper := max(0, seconds-0.25), seconds+0.25
	return Drill{
		Mode: modeName, Round: 1, Target: "cp-1", OldOwner: "cp-1", NewOwner: "cp-2",
		Result: chaos.ResultPass, FaultAt: &Instant{}, ResolutionSeconds: 0.22,
		Predicted: checks.NewPrediction(mode(modeName).Predict(vip.Timing{}, vip.OwnerLeads)),
		Downtime:  &Downtime{Seconds: &seconds, LowerSeconds: lower, UpperSeconds: &upper, Down: []Period{{ToAtSeconds: seconds}}},
		Outage:    &Outage{State: string(outage.Closed), Seconds: new(seconds), LowerSeconds: lower, UpperSeconds: new(upper)},
	}
}

// runOf returns a run whose result is that of its last drill that did not pass.
func runOf(drills ...Drill) *DrillReport {
	r := NewDrillReport("192.0.2.50", "01JNABCDEF", "", false, Anchor{Wall: sampleTime})
	r.Result, r.Drills = chaos.ResultPass, drills
	for _, d := range drills {
		if d.Result != chaos.ResultPass {
			r.Result = d.Result
		}
	}
	return r
}

func renderText(t *testing.T, format string, doc any) string {
	t.Helper()
	return unescape(render(t, Style{}, format, doc))
}

func TestChartLabelsHaveTheNumbersOfTheirRows(t *testing.T) {
	unmeasured := passedDrill("graceful", 0.4)
	unmeasured.Downtime.Seconds = nil
	r := runOf(passedDrill("graceful", 0.4), unmeasured, passedDrill("graceful", 0.5), passedDrill("hard", 62.5))
	_, chart, _ := strings.Cut(renderText(t, HTML, r), `aria-label="Downtime of`)
	chart, _, _ = strings.Cut(chart, "</svg>")
	var labels []string
	for _, match := range regexp.MustCompile(`<text x="0"[^>]*>(.*?)<`).FindAllStringSubmatch(chart, -1) {
		labels = append(labels, match[1])
	}
	if want := []string{"1. graceful", "3. graceful", "4. hard"}; !slices.Equal(labels, want) {
		t.Errorf("labels = %q; want %q", labels, want)
	}
}

func TestClientsOfSeveralRoundsAreATable(t *testing.T) {
	r := runOf(passedDrill("graceful", 0.4), passedDrill("graceful", 0.5), passedDrill("hard", 62.5))
	r.Drills[0].IdleWatch = &WatchStall{State: string(outage.Open), LowerSeconds: 15.4}
	r.Drills[1].IdleWatch = &WatchStall{State: string(outage.Open), LowerSeconds: 16.5}
	for format, row := range map[string]string{
		Wide:     `(?m)^graceful.*  at least 16\.5s$`,
		Markdown: `(?m)^\| graceful.*\| at least 16\.5s \|$`,
		HTML:     `>graceful.*<td data-label="idle watches">at least 16\.5s<`,
	} {
		if got := renderText(t, format, r); !regexp.MustCompile(row).MatchString(got) || strings.Contains(got, "shortest stall") {
			t.Errorf("%s lacks a row that matches %s:\n%s", format, row, got)
		}
	}
}

func TestAdviceOnFlagsStaysInTheTerminal(t *testing.T) {
	r := runOf(passedDrill("graceful", 0.4))
	r.Drills[0].IdleWatch = &WatchStall{State: string(outage.Open), LowerSeconds: 15.4}
	for format, want := range map[string]bool{Wide: true, Markdown: false, HTML: false} {
		if got := strings.Contains(renderText(t, format, r), "--settle"); got != want {
			t.Errorf("%s mentions --settle: %t; want %t", format, got, want)
		}
	}
}

func TestOneSentenceExplainsAnAPIThatReturnsAfterTheVIP(t *testing.T) {
	d := passedDrill("hard", 65.5)
	d.Outage = passedDrill("hard", 62.5).Outage
	d.Downtime.Unobserved = []Period{{FromAtSeconds: 80, ToAtSeconds: 80.3}}
	for _, format := range textFormats {
		got := renderText(t, format, runOf(d))
		if strings.Count(got, "took 62.5s") != 1 || !strings.Contains(got, "kube-apiserver failed for the other 3s") {
			t.Errorf("%s does not explain both parts of the downtime once:\n%s", format, got)
		}
	}
}

func TestADowntimeHasOneMargin(t *testing.T) {
	// The bounds of the TCP probes differ from those of the downtime.
	d := passedDrill("hard", 62.5)
	d.Downtime.UpperSeconds, d.Outage.UpperSeconds = new(62.88), new(62.55)
	d.Downtime.Unobserved = []Period{{FromAtSeconds: 80, ToAtSeconds: 80.3}}
	d.Probes = []Probe{{Name: "tcp", Outage: d.Outage}}
	r := runOf(d, d)
	list := NewRunList()
	list.Add(r.RunID, sampleTime, false, r)
	outputs := map[string]string{"runs list": renderText(t, Table, list), "runs compare": renderText(t, Table, NewComparison(r, r))}
	for _, format := range textFormats {
		outputs[format] = renderText(t, format, r)
	}
	for name, got := range outputs {
		forms := slices.Compact(regexp.MustCompile(`62\.5s( ±[\d.]+s)?`).FindAllString(got, -1))
		if !slices.Equal(forms, []string{"62.5s ±0.4s"}) {
			t.Errorf("%s has the downtime as %q; want only 62.5s ±0.4s", name, forms)
		}
	}
}

func TestEveryCommandUsesOneNotation(t *testing.T) {
	for _, tt := range []struct {
		value        *float64
		lower, upper float64
		want         string
	}{
		{value: new(0.0), upper: 0.13, want: "at most 0.13s"},
		{value: new(0.046), upper: 0.226, want: "at most 0.23s"},
		{value: new(1.1), upper: 1.2, want: "at most 1.2s"},
		{upper: 3.48, want: "at most 3.5s"},
		{value: new(7.9), lower: 7.9, upper: 41, want: "7.9-41s"},
		{value: new(52.4), lower: 52.3, upper: 52.6, want: "52.4s ±0.2s"},
	} {
		d := passedDrill("graceful", 1)
		d.Downtime = &Downtime{Seconds: tt.value, LowerSeconds: tt.lower, UpperSeconds: &tt.upper}
		r, roll, list := runOf(d), runOf(d), NewRunList()
		roll.Roll = &Roll{}
		list.Add(r.RunID, sampleTime, false, r)
		outputs := map[string]string{"runs list": renderText(t, Table, list), "roll": renderText(t, Table, roll), "progress": roll.Back()}
		for _, format := range textFormats {
			outputs[format] = renderText(t, format, r)
		}
		if tt.value != nil {
			event := monitor.Event{Type: monitor.Outage, Seconds: tt.value, LowerSeconds: &tt.lower, UpperSeconds: &tt.upper}
			outputs["monitor"], outputs["runs compare"] = event.Sentence(), renderText(t, Table, NewComparison(r, r))
		}
		if tt.lower == 0 {
			outputs["failover"] = renderText(t, Table, &FailoverReport{Moves: []Move{{LowerSeconds: &tt.lower, UpperSeconds: &tt.upper}}})
		}
		for name, got := range outputs {
			if !strings.Contains(got, tt.want) || regexp.MustCompile(`(<|under |less than |up to | 0-)\d`).MatchString(got) {
				t.Errorf("%s lacks %q, or has another notation:\n%s", name, tt.want, got)
			}
		}
	}
}

func TestReportSaysWhatPassMeans(t *testing.T) {
	for limit, want := range map[float64]string{0: "No time limit was set", 70: "limit of 70s"} {
		d := passedDrill("hard", 65.6) // 61.8-65.5s is expected
		d.ObjectiveSeconds = limit
		for _, format := range []string{Table, Wide, Markdown, HTML} {
			got := renderText(t, format, runOf(d))
			for _, part := range []string{"PASS means that the cluster recovered", want, "ithin the margin of error"} {
				if !strings.Contains(got, part) {
					t.Errorf("%s lacks %q:\n%s", format, part, got)
				}
			}
		}
	}
}

func TestUnobservedTimeIsAttributedToTheProbingMachine(t *testing.T) {
	d := passedDrill("hard", 62.5)
	d.Downtime.Unobserved = []Period{{FromAtSeconds: 1.1, ToAtSeconds: 2.4}}
	for _, format := range textFormats {
		if got := renderText(t, format, runOf(d)); strings.Count(got, "machine that ran vipctl paused its probes") != 1 {
			t.Errorf("%s does not name the cause once:\n%s", format, got)
		}
	}
}

// The probes of a node also fail if only its kube-apiserver restarts.
func TestRollDoesNotImplyAReboot(t *testing.T) {
	d := passedDrill("graceful", 0.4)
	d.Mode, d.Phases = "command", []Phase{{Name: chaos.TargetAnswers, AtSeconds: 51}, {Name: chaos.ClusterWhole, AtSeconds: 66}}
	r := runOf(d)
	r.Roll = &Roll{Done: []string{"cp-1"}}
	if got := r.Back(); !strings.HasPrefix(got, "cp-1 is done.") {
		t.Errorf("Back() = %q; want no word of a return", got)
	}
	for _, got := range []string{renderText(t, Table, r), renderText(t, Markdown, r), renderText(t, HTML, r)} {
		if strings.Contains(strings.ToLower(got), "back after") || !strings.Contains(got, "66s") {
			t.Errorf("want the duration of the step, and no word of a return:\n%s", got)
		}
	}
}

func TestAnswersFollowTheEvidence(t *testing.T) {
	crash := func(change func(*Drill)) Drill {
		d := passedDrill("hard", 62.5)
		change(&d)
		return d
	}
	missLimit := func(d *Drill) { d.Result, d.Objective, d.ObjectiveSeconds = chaos.ResultObjectiveMissed, "missed", 0.1 }
	handover, strictHandover, withAgent := passedDrill("graceful", 0.4), passedDrill("graceful", 0.6), passedDrill("hard", 1.2)
	missLimit(&strictHandover)
	withAgent.Predicted = checks.NewPrediction(vip.Timing{Agents: true}.Crash(vip.OwnerLeads))
	for _, tt := range []struct {
		name                                 string
		drill                                Drill
		isNormal, needsNoFix, suggestsAgents bool
	}{
		{name: "a handover", drill: handover, isNormal: true, needsNoFix: true},
		{name: "a crash", drill: crash(func(*Drill) {}), isNormal: true, needsNoFix: true, suggestsAgents: true},
		{name: "a crash with agents", drill: withAgent, isNormal: true, needsNoFix: true},
		{name: "a crash with a monitor", drill: passedDrill("hard", 1.2), isNormal: true, needsNoFix: true},
		{name: "a crash over the limit", drill: crash(missLimit), isNormal: true, suggestsAgents: true},
		{name: "a handover over the limit", drill: strictHandover, isNormal: true},
		{name: "a slow crash", drill: passedDrill("hard", 70)},
		{name: "a slow handover", drill: passedDrill("graceful", 30)},
		{name: "agents that did not act", drill: crash(func(d *Drill) { d.Predicted = withAgent.Predicted })},
		{name: "no prediction", drill: crash(func(d *Drill) { d.Predicted = checks.Prediction{} })},
		{name: "a second outage", drill: crash(func(d *Drill) {
			d.Downtime.Down = append(d.Downtime.Down, Period{FromAtSeconds: 70, ToAtSeconds: 75})
		})},
		{name: "wide bounds", drill: crash(func(d *Drill) { d.Downtime.Seconds, d.Downtime.UpperSeconds = nil, new(70.0) })},
		{name: "inconclusive", drill: crash(func(d *Drill) { d.Result = chaos.ResultInconclusive })},
		{name: "interrupted", drill: crash(func(d *Drill) { d.Result = chaos.ResultInterrupted })},
		{name: "refused", drill: crash(func(d *Drill) { d.Result = chaos.ResultRefused })},
		{name: "split brain", drill: crash(func(d *Drill) { d.Result = chaos.ResultSplitBrain })},
		{name: "not recovered", drill: crash(func(d *Drill) { d.Result = chaos.ResultNotRecovered })},
	} {
		for _, r := range []*DrillReport{runOf(tt.drill), runOf(handover, tt.drill, handover)} {
			for _, format := range []string{Table, Markdown, HTML} {
				got := renderText(t, format, r)
				for phrase, want := range map[string]bool{
					" is normal": tt.isNormal, "No fix is needed": tt.needsNoFix, "agent --help": false,
					"untested on real machines": tt.suggestsAgents, "/docs/failover.md": tt.suggestsAgents,
					`<a href="https://`: tt.suggestsAgents && format == HTML,
				} {
					if strings.Contains(got, phrase) != want {
						t.Errorf("%s, %d drills: %s contains %q: %t; want %t", tt.name, len(r.Drills), format, phrase, !want, want)
					}
				}
			}
		}
	}
}

func TestManyRoundsEndWithOneShortTable(t *testing.T) {
	var drills []Drill
	for i := range 12 {
		d := passedDrill("graceful", 0.4)
		if i >= 6 {
			d = passedDrill("hard", 62+float64(i)/10)
		}
		d.Downtime.Unobserved = []Period{{FromAtSeconds: float64(80 + i), ToAtSeconds: float64(81 + i)}}
		drills = append(drills, d)
	}
	r := runOf(drills...)
	grids := r.Grids(false)
	const wantLines = 1 + maxClosingLines + 1 // an empty line, and the caveat
	if len(grids) != 1 || len(grids[0].Rows) != 2 || len(grids[0].Footer) > wantLines {
		t.Errorf("want a row for each mode, and at most %d lines:\n%s", wantLines, render(t, Style{}, Table, r))
	}
	for _, format := range []string{Wide, Markdown, HTML} {
		for i := range drills {
			if heading := fmt.Sprintf("Drill %d:", i+1); !strings.Contains(renderText(t, format, r), heading) {
				t.Errorf("%s lacks %q", format, heading)
			}
		}
	}
}

func TestReportNamesARejectedCertificate(t *testing.T) {
	afterMove, withoutMove := passedDrill("graceful", 0.7), passedDrill("graceful", 0.7)
	afterMove.Outage = passedDrill("graceful", 0).Outage
	withoutMove.NewOwner = withoutMove.OldOwner
	for _, d := range []Drill{afterMove, withoutMove} {
		d.HasRejectedCertificate = true
		for _, format := range []string{Table, Markdown, HTML} {
			got := strings.Join(strings.Fields(renderText(t, format, runOf(d))), " ")
			if strings.Count(got, "would have rejected") != 1 || !strings.Contains(got, "certSANs") || strings.Contains(got, "No fix") {
				t.Errorf("%s: want the cause once, and its fix:\n%s", format, got)
			}
		}
	}
}

func TestCrashIsExplainedOnce(t *testing.T) {
	crash, overLimit, imprecise := passedDrill("hard", 62.5), passedDrill("hard", 62.5), passedDrill("hard", 62.5)
	overLimit.Result, overLimit.Objective, overLimit.ObjectiveSeconds = chaos.ResultObjectiveMissed, "missed", 5
	imprecise.Downtime.Seconds, imprecise.Downtime.UpperSeconds = nil, new(70.0)
	for _, d := range []Drill{crash, overLimit, imprecise} {
		for _, r := range []*DrillReport{runOf(d), runOf(passedDrill("graceful", 0.4), d, d)} {
			for _, format := range []string{Table, Wide, Markdown, HTML} {
				if got := renderText(t, format, r); strings.Count(got, "failed node's etcd lease") != 1 {
					t.Errorf("%s does not give the reason once:\n%s", format, got)
				}
			}
		}
	}
}

// impreciseDrill returns a graceful drill on a busy machine.
func impreciseDrill(upper float64) Drill {
	d := passedDrill("graceful", 0.1)
	d.Downtime = &Downtime{UpperSeconds: &upper, Unobserved: []Period{{FromAtSeconds: 20, ToAtSeconds: 20 + upper}}}
	return d
}

func TestEveryResultNamesARejectedCertificateAndItsFix(t *testing.T) {
	rejected := passedDrill("graceful", 0.7)
	rejected.HasRejectedCertificate = true
	withResult := func(result chaos.Result) Drill {
		d := passedDrill("graceful", 0.9)
		d.Result, d.Error, d.Hint = result, "an error", "a hint"
		return d
	}
	overLimit, roll := passedDrill("graceful", 0.9), runOf(rejected)
	overLimit.Result, overLimit.Objective, overLimit.ObjectiveSeconds = chaos.ResultObjectiveMissed, "missed", 0.5
	roll.Roll = &Roll{Done: []string{"cp-1"}}
	for name, r := range map[string]*DrillReport{
		"one drill":      runOf(rejected),
		"not the worst":  runOf(rejected, passedDrill("graceful", 0.9)),
		"imprecise":      runOf(impreciseDrill(11), rejected),
		"slow":           runOf(rejected, passedDrill("graceful", 30)),
		"over the limit": runOf(rejected, overLimit),
		"refused":        runOf(rejected, withResult(chaos.ResultRefused)),
		"not recovered":  runOf(rejected, withResult(chaos.ResultNotRecovered)),
		"with a crash":   runOf(rejected, passedDrill("hard", 62.5)),
		"a roll":         roll,
	} {
		for _, format := range textFormats {
			got := renderText(t, format, r)
			if strings.Count(got, "would have rejected") != 1 || strings.Count(got, "certSANs") != 1 || strings.Contains(got, "No fix") {
				t.Errorf("%s, %s: want the cause and its fix once:\n%s", name, format, got)
			}
		}
	}
}

func TestOneLineDescribesPausedProbes(t *testing.T) {
	rejected := impreciseDrill(4)
	rejected.HasRejectedCertificate = true
	for _, r := range []*DrillReport{runOf(rejected), runOf(impreciseDrill(11), rejected, impreciseDrill(3))} {
		got := renderText(t, Table, r)
		lines := regexp.MustCompile(`.*(probes|idle machine).*`).FindAllString(got, -1)
		if len(lines) != 1 || !strings.Contains(lines[0], "idle machine") || strings.Index(got, "certSANs") > strings.Index(got, lines[0]) {
			t.Errorf("want the fix for the certificate, and then one line about the probes:\n%s", got)
		}
	}
}

func TestFailedRequestsBeforeTheFaultAreNotPausedProbes(t *testing.T) {
	o := sampleOutcome()
	o.Probes = []chaos.Probe{{Name: "tcp"}, {Name: chaos.HTTPS}}
	const interval = 20 * time.Millisecond
	for at := time.Duration(0); at < 30*time.Second; at += interval {
		o.Probes[0].Samples = append(o.Probes[0].Samples, outage.Sample{Sent: at, Done: at + time.Millisecond, Result: outage.OK})
		o.Probes[1].Samples = append(o.Probes[1].Samples, outage.Sample{Sent: at, Done: at + time.Millisecond, Result: outage.BadStatus})
	}
	chaos.Measure(o.Probes, o.Target, outage.Config{Fault: o.FaultAt, End: 30 * time.Second, Interval: interval, Timeout: 10 * interval})
	for _, o.Result = range []chaos.Result{chaos.ResultInconclusive, chaos.ResultInterrupted} {
		r := runOf()
		r.Add(o)
		for _, format := range textFormats {
			if got := renderText(t, format, r); strings.Contains(got, "paused its probes") {
				t.Errorf("%s, %s blames the probing machine:\n%s", o.Result, format, got)
			}
		}
	}
}

func TestFixForACertificateFollowsItsError(t *testing.T) {
	for _, results := range [][]outage.Result{{outage.BadCertificate}, {outage.UntimelyCertificate}, {outage.BadCertificate, outage.UntimelyCertificate}} {
		o, r := sampleOutcome(), runOf()
		for _, result := range results {
			o.Probes[0].Samples = append(o.Probes[0].Samples, outage.Sample{Sent: o.AckAt, Done: o.AckAt, Result: result})
		}
		r.Add(o)
		for _, format := range textFormats {
			got := renderText(t, format, r)
			for fix, result := range map[string]outage.Result{"certSANs": outage.BadCertificate, "clocks": outage.UntimelyCertificate} {
				if strings.Contains(got, fix) != slices.Contains(results, result) {
					t.Errorf("%s, %s: wrong advice on %s:\n%s", results, format, fix, got)
				}
			}
		}
	}
}
