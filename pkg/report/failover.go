package report

import (
	"fmt"

	"github.com/vipctl/vipctl/internal/downtime"
)

// FailoverReport lists the VIPs that were moved.
type FailoverReport struct {
	Meta
	Moves []Move `json:"moves"`
	// DryRun is true if the moves were only planned.
	DryRun bool `json:"dryRun,omitempty"`
}

// Move describes the failover of one VIP.
type Move struct {
	VIP string `json:"vip"`
	// From is the previous owner and To is the current owner. Either is empty if unknown.
	From string `json:"from"`
	To   string `json:"to"`
	// LowerSeconds and UpperSeconds bound the downtime for new connections. They are omitted if the VIP was
	// already unreachable before the move.
	LowerSeconds *float64 `json:"lowerSeconds,omitempty"`
	UpperSeconds *float64 `json:"upperSeconds,omitempty"`
	// NotObservable is why this machine has no path to the VIP. If it is set, only the change of the owner was verified.
	NotObservable string `json:"notObservable,omitempty"`
}

// NewFailover returns an empty FailoverReport.
func NewFailover() *FailoverReport {
	return &FailoverReport{Meta: newMeta(KindFailover), Moves: []Move{}}
}

// Grids renders a sentence for each move.
func (r *FailoverReport) Grids(bool) (all []Grid) {
	if r.DryRun {
		return []Grid{{Title: "Dry run: no changes were made."}}
	}
	for _, m := range r.Moves {
		failed := "The VIP is reachable again."
		switch {
		case m.NotObservable != "":
			failed = "Downtime and reachability were not checked: " + m.NotObservable + "."
		case m.UpperSeconds != nil:
			failed = "The move took " + downtime.FromSeconds(nil, *m.LowerSeconds, m.UpperSeconds).String() + "."
		}
		all = append(all, Grid{Title: fmt.Sprintf("%s moved from %s to %s. %s", m.VIP, m.From, m.To, failed)})
	}
	return all
}
