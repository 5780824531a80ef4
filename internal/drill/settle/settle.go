// Package settle waits until no control plane node is in a normal restart. Such a restart is no reason to refuse an action
// or to override a blocker, and would spoil a measurement.
package settle

import (
	"context"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
)

const (
	// Limit is how long a normal restart can take. If changes keep coming for longer, the safety policy decides.
	Limit = analysis.StartingLimit

	pollInterval = time.Second
)

// Describe returns a progress message that names the restarting nodes, or "" if the cluster has settled.
func Describe(nodes *analysis.Nodes) string {
	restarting := nodes.NamesMatching(nodes.IsRestarting)
	if len(restarting) == 0 {
		return ""
	}
	return "Waiting for a restart on " + text.List(restarting) + " to finish"
}

// Wait calls query until the cluster has settled, or until a query has begun at or after the deadline. It calls onWait with
// each new progress message. The end of the wait is no error.
func Wait(ctx context.Context, deadline time.Time, query func() (*analysis.Nodes, error), onWait func(message string)) error {
	previous := ""
	for {
		isLast := !time.Now().Before(deadline)
		nodes, err := query()
		if err != nil {
			return err
		}
		message := Describe(nodes)
		if message == "" || isLast {
			return nil
		}
		if message != previous {
			onWait(message)
			previous = message
		}
		if err := pause.For(ctx, pollInterval); err != nil {
			return err
		}
	}
}
