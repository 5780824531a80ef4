package drillcmd

import (
	"context"
	"errors"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/runs"
)

// exitCodes has the exit code of each result.
var exitCodes = map[chaos.Result]cli.ExitCode{
	chaos.ResultPass:            cli.ExitOK,
	chaos.ResultObjectiveMissed: cli.ExitBad,
	chaos.ResultStopped:         cli.ExitBad,
	chaos.ResultInconclusive:    cli.ExitInconclusive,
	chaos.ResultRefused:         cli.ExitRefused,
	chaos.ResultInterrupted:     cli.ExitInterrupted,
	chaos.ResultSplitBrain:      cli.ExitSplitBrain,
	chaos.ResultNotRecovered:    cli.ExitNotWhole,
}

// ending is the result and the exit code of a drill, or of a run that ended early.
type ending struct {
	result chaos.Result
	code   cli.ExitCode
}

// endingWith returns the usual ending with that result. No result is a failure.
func endingWith(result chaos.Result) ending {
	code, isKnown := exitCodes[result]
	if !isKnown {
		code = cli.ExitFailed
	}
	return ending{result, code}
}

// endingOf returns how a drill ended.
func endingOf(d report.Drill) ending {
	if d.Result == chaos.ResultRefused && d.FaultAt != nil { // the node or its power switch refused
		return ending{chaos.ResultInconclusive, cli.ExitFailed}
	}
	return endingWith(d.Result)
}

// endingBy returns how a run ended that an error stopped.
func endingBy(err error) ending {
	_, isRefused := errors.AsType[*cli.RefusedError](err)
	_, isLate := errors.AsType[windowError](err)
	switch {
	case isLate:
		return endingWith(chaos.ResultStopped)
	case errors.Is(err, context.Canceled):
		return endingWith(chaos.ResultInterrupted)
	case errors.Is(err, chaos.ErrSplitBrain):
		return endingWith(chaos.ResultSplitBrain)
	case isRefused:
		return endingWith(chaos.ResultRefused)
	}
	return ending{chaos.ResultInconclusive, cli.CodeOf(err)}
}

// interruption says how far a run came that Ctrl-C ended between two drills.
func interruption(done []report.Drill) string {
	if len(done) == 0 {
		return "interrupted before any node was disrupted"
	}
	return "interrupted after " + done[len(done)-1].Target
}

// finishDrills writes the report to the run's directory and to stdout, and returns the exit code, which is the same in
// every format. err is why the run ended early, nil if it did not.
func finishDrills(f *factory.Factory, run *runs.Run, doc *report.DrillReport, err error) error {
	worst := endingWith(chaos.ResultPass)
	count := func(e ending) {
		if e.code != worst.code && cli.Worst(worst.code, e.code) == e.code {
			worst = e
		}
	}
	for _, d := range doc.Drills {
		count(endingOf(d))
	}
	if err != nil {
		count(endingBy(err))
		if errors.Is(err, context.Canceled) {
			err = errors.New(interruption(doc.Drills))
		}
		doc.Error, doc.Hint = err.Error(), cli.HintOf(err)
	}
	doc.FinishedAt, doc.Result = time.Now(), worst.result
	failed := run.Report(doc)
	if failed != nil {
		failed = runstate.SaveError(failed)
		worst.code = cli.Worst(worst.code, cli.ExitFailed)
	}
	forPeople := f.ForPeople()
	if forPeople && len(doc.Drills) == 0 && err != nil {
		return &cli.CodeError{Code: worst.code, Err: errors.Join(err, failed)}
	}
	if forPeople && f.Streams.Width() != 0 {
		f.Streams.Errorf("") // separates the result from the progress lines
	}
	failed = errors.Join(failed, f.Write(doc))
	isOneScreen := forPeople && f.Streams.Width() != 0 // stdout and stderr are one terminal, which already has the errors
	if !isOneScreen {
		for _, d := range doc.Drills {
			if d.Error != "" && (!forPeople || d.Result == chaos.ResultNotRecovered) { // people find the others on stdout
				f.Streams.Report(cli.WithHint(errors.New(d.Error), "%s", d.Hint))
			}
		}
		failed = errors.Join(err, failed)
	}
	f.Streams.Report(failed)
	return cli.Exit(worst.code)
}
