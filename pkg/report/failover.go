package report

import (
	"fmt"
)

// FailoverReport says which VIPs were moved.
type FailoverReport struct {
	Meta
	Moves []Move `json:"moves"`
}

// Move is that of one VIP.
type Move struct {
	VIP string `json:"vip"`
	// From had the VIP, To has it now; "" if that is not known.
	From string `json:"from"`
	To   string `json:"to"`
	// LowerSeconds and UpperSeconds are how long new connections failed, at least and at most. They are absent if the VIP did
	// not answer before the move, either.
	LowerSeconds *float64 `json:"lowerSeconds,omitempty"`
	UpperSeconds *float64 `json:"upperSeconds,omitempty"`
}

// NewFailover returns a document without moves.
func NewFailover() *FailoverReport { return &FailoverReport{meta(KindFailover), []Move{}} }

// Grids has a sentence for each move.
func (r *FailoverReport) Grids(bool) (all []Grid) {
	for _, m := range r.Moves {
		failed := "The VIP is reachable again."
		switch {
		case m.UpperSeconds == nil:
		case *m.LowerSeconds == 0:
			failed = "Downtime was " + lessThan(*m.UpperSeconds) + "."
		default:
			failed = "Downtime was " + boundsText(*m.LowerSeconds, *m.UpperSeconds) + "."
		}
		all = append(all, Grid{Title: fmt.Sprintf("%s moved from %s to %s. %s", m.VIP, m.From, m.To, failed)})
	}
	return all
}
