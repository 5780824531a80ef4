package drillcmd

import (
	"context"
	"errors"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/roll"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/runs"
)

// exitCodes maps each drill result to its exit code.
var exitCodes = map[chaos.Result]cli.ExitCode{
	chaos.ResultPass:            cli.ExitOK,
	chaos.ResultObjectiveMissed: cli.ExitProblemFound,
	chaos.ResultStopped:         cli.ExitProblemFound,
	chaos.ResultInconclusive:    cli.ExitInconclusive,
	chaos.ResultRefused:         cli.ExitRefused,
	chaos.ResultInterrupted:     cli.ExitInterrupted,
	chaos.ResultSplitBrain:      cli.ExitSplitBrain,
	chaos.ResultNotRecovered:    cli.ExitNotRecovered,
}

// exitStatus is the result and exit code of a drill, or of a run that ended early.
type exitStatus struct {
	result chaos.Result
	code   cli.ExitCode
}

// statusForResult returns the default exit status for a result. An unknown or empty result is a failure.
func statusForResult(result chaos.Result) exitStatus {
	code, isKnown := exitCodes[result]
	if !isKnown {
		code = cli.ExitFailed
	}
	return exitStatus{result, code}
}

// statusForDrill returns the exit status of a finished drill.
func statusForDrill(d report.Drill) exitStatus {
	if d.Result == chaos.ResultRefused && d.FaultAt != nil { // the node or its power controller rejected the fault
		return exitStatus{chaos.ResultInconclusive, cli.ExitFailed}
	}
	return statusForResult(d.Result)
}

// statusForError returns the exit status of a run that ended with err.
func statusForError(err error) exitStatus {
	_, isRefused := errors.AsType[*usererr.RefusedError](err)
	_, isLate := errors.AsType[roll.WindowError](err)
	switch {
	case isLate, errors.Is(err, roll.ErrDeclined):
		return statusForResult(chaos.ResultStopped)
	case errors.Is(err, context.Canceled):
		return statusForResult(chaos.ResultInterrupted)
	case errors.Is(err, chaos.ErrSplitBrain):
		return statusForResult(chaos.ResultSplitBrain)
	case errors.Is(err, roll.ErrNotRecovered):
		return statusForResult(chaos.ResultNotRecovered)
	case isRefused:
		return statusForResult(chaos.ResultRefused)
	}
	return exitStatus{chaos.ResultInconclusive, cli.CodeOf(err)}
}

// interruptMessage describes how far a run had progressed when Ctrl-C ended it between two drills.
func interruptMessage(done []report.Drill) string {
	if len(done) == 0 {
		return "interrupted before any node was disrupted"
	}
	return "interrupted after " + done[len(done)-1].Target
}

// finishDrills writes the report to the run directory and to stdout. The returned error carries the exit
// code, which does not depend on the output format. err is the reason why the run ended early, or nil.
func finishDrills(f *factory.Factory, run *runs.Run, doc *report.DrillReport, err error) error {
	worst := statusForResult(chaos.ResultPass)
	count := func(e exitStatus) {
		if e.code != worst.code && cli.WorstExitCode(worst.code, e.code) == e.code {
			worst = e
		}
	}
	for _, d := range doc.Drills {
		count(statusForDrill(d))
	}
	if err != nil {
		count(statusForError(err))
		if errors.Is(err, context.Canceled) {
			err = errors.New(interruptMessage(doc.Drills))
		}
		doc.Error, doc.Hint = err.Error(), usererr.HintOf(err)
	}
	doc.FinishedAt, doc.Result = time.Now(), worst.result
	failed := run.Report(doc)
	if failed != nil {
		failed = runstate.WrapSaveError(failed)
		worst.code = cli.WorstExitCode(worst.code, cli.ExitFailed)
	}
	forPeople := f.IsTableOutput()
	if forPeople && len(doc.Drills) == 0 && err != nil && !errors.Is(err, roll.ErrDeclined) { // only the report has the repair
		return &cli.CodeError{Code: worst.code, Err: errors.Join(err, failed)}
	}
	if forPeople && f.Streams.Width() != 0 {
		f.Streams.Errorf("") // separates the result from the progress lines
	}
	failed = errors.Join(failed, f.WriteDocument(doc))
	isOneScreen := forPeople && f.Streams.Width() != 0 // stdout and stderr share a terminal, which already shows the errors
	if !isOneScreen {
		reportDrillErrors(f.Streams, doc, forPeople)
		failed = errors.Join(err, failed)
	}
	f.Streams.Report(failed)
	return cli.Exit(worst.code)
}

// reportDrillErrors prints the errors of the drills to stderr.
func reportDrillErrors(streams *cli.Streams, doc *report.DrillReport, forPeople bool) {
	for _, d := range doc.Drills {
		mayBeOff := d.Result == chaos.ResultNotRecovered && doc.Roll == nil
		if d.Error != "" && (!forPeople || mayBeOff) { // text output already includes the other errors
			streams.Report(usererr.WithHint(errors.New(d.Error), "%s", d.Hint))
		}
	}
}
