package checks

import "github.com/vipctl/vipctl/pkg/cluster"

// LookAgain calls NeedsConfirmation.
//
// Deprecated: use NeedsConfirmation.
func (a *Assessment) LookAgain() bool { return a.NeedsConfirmation() }

// VIPsWell calls AreVIPsHealthy.
//
// Deprecated: use AreVIPsHealthy.
func (a *Assessment) VIPsWell() bool { return a.AreVIPsHealthy() }

// Agreed calls IsConclusive.
//
// Deprecated: use IsConclusive.
func Agreed(s *cluster.Snapshot) bool { return IsConclusive(s) }

// Aim is the former name of DrillTarget.
//
// Deprecated: use DrillTarget.
type Aim = DrillTarget
