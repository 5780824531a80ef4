package vip

import (
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Add appends those of the words that are not there yet.
//
// Deprecated: it has nothing to do with a VIP.
func Add(words []string, more ...string) []string { return text.Add(words, more...) }

// List joins words for people: a, b and c.
//
// Deprecated: it has nothing to do with a VIP.
func List(words []string) string { return text.List(words) }

// Count writes how many there are of something, for people: "1 node is".
//
// Deprecated: it has nothing to do with a VIP.
func Count(n int, one, many string) string { return text.Count(n, one, many) }

// Seconds writes a length of time for people: "61.8 s".
//
// Deprecated: it has nothing to do with a VIP.
func Seconds(d time.Duration) string { return text.Seconds(d) }

// Waited is Seconds of how long somebody waited in vain, in tenths.
//
// Deprecated: it has nothing to do with a VIP.
func Waited(d time.Duration) string { return text.Waited(d) }

// Figure is Seconds without its unit.
//
// Deprecated: it has nothing to do with a VIP.
func Figure(d time.Duration) string { return text.Figure(d) }

// Claim is a Witness.
//
// Deprecated: use Witness.
type Claim = Witness

// FindingKind is a Trouble.
//
// Deprecated: use Trouble.
type FindingKind = Trouble

// FindingKinds are the Troubles.
//
// Deprecated: use Troubles.
var FindingKinds = Troubles

// Judge calls Evaluate.
//
// Deprecated: use Evaluate.
func Judge(witnesses []Witness) Verdict { return Evaluate(witnesses) }

// NeedsSecondLook calls NeedsConfirmation.
//
// Deprecated: use NeedsConfirmation.
func NeedsSecondLook(v Verdict) bool { return NeedsConfirmation(v) }
