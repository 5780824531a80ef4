package roll

import (
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// journal records the progress for one node, which the user also sees.
type journal struct {
	world chaos.World
	out   chaos.Outcome
	// shown has the messages so far, and explained has the messages whose cause has also been shown.
	shown, explained map[string]bool
}

// newJournal returns a journal for a node. round is 0 until the roll has been planned.
func (r *Roll) newJournal(node string, round int) journal {
	mode := chaos.Mode{Name: "graceful", Reboots: !r.NoReboot}
	if len(r.Command) > 0 {
		mode.Name = "command"
	}
	return journal{
		world:     r.Env.World,
		out:       chaos.Outcome{Mode: mode, Round: round, Target: node, Phase: chaos.Planned, Resolution: r.Limits.Interval + r.Limits.Timeout},
		shown:     map[string]bool{},
		explained: map[string]bool{},
	}
}

// record writes an event. Once the node is disrupted, callers ignore the error and keep watching the node.
func (j *journal) record(kind chaos.Kind, detail string) error {
	return j.world.Journal(chaos.Event{
		RunSeconds: j.elapsed().Seconds(), Mode: j.out.Mode.Name, Round: j.out.Round, Target: j.out.Target,
		Phase: j.out.Phase, Kind: kind, Detail: detail,
	})
}

// show records the progress messages that are new.
func (j *journal) show(messages ...string) {
	for _, message := range messages {
		if !j.shown[message] {
			j.shown[message] = true
			_ = j.record(chaos.KindWaiting, message)
		}
	}
}

// showWait shows what a turn is waiting for. If the wait is unusually long, it also shows the cause, once.
func (j *journal) showWait(t *turn) {
	unmet := t.waitingFor
	if unmet == nil || unmet.kind == permanent {
		return
	}
	j.show(unmet.message)
	if t.waited[unmet.timer()] >= unmet.quietPeriod() && !j.explained[unmet.message] {
		j.explained[unmet.message] = true
		j.show("Still waiting: " + unmet.cause(t.latest).Error())
	}
}

func (j *journal) elapsed() time.Duration { return outage.Elapsed(j.world.Start, time.Now()) }
