// Package finding collects the findings of a lint run, and limits the memory of the run.
//
// Memory is estimated as 200 bytes for each value plus the size of its text. A patch counts once for each machine that it
// applies to.
package finding

import (
	"github.com/vipctl/vipctl/internal/util/text"
)

// Severity classifies a finding by its impact.
type Severity string

// The severities, from highest to lowest.
const (
	Error   Severity = "error"   // the VIP or the node does not work
	Warning Severity = "warning" // the VIP works until another failure occurs
	Note    Severity = "note"    // informational
)

// Finding is a problem at a position in a file.
type Finding struct {
	File string
	// Line and Column are 1-based.
	Line     int
	Column   int
	Severity Severity
	// ID is the rule ID, which is also the rule's heading in docs/lint.md.
	ID string
	// What describes the problem. The message starts in lower case and has no final period.
	What string
	// Instead is the suggested fix: YAML in the style of the file, a command, or an instruction. It is "" if
	// no specific fix is known.
	Instead string
}

// UnlessSetElsewhere qualifies a finding about a setting that is missing from a partial configuration.
const UnlessSetElsewhere = " (ignore this if another file or patch adds the setting)"

// InstructionPattern matches a fix that starts with a sentence. YAML follows if the sentence ends with a colon.
var InstructionPattern = text.LazyRegexp(`^[A-Z][a-z]+ .*(\.$|:\n)`)

// UnlessUpgraded qualifies a finding that takes the Talos release from the installer image.
const UnlessUpgraded = " (ignore this if the node runs a later Talos release than its installer image)"

// The IDs of the rules that cover errors from the YAML parser and from the Talos configuration loader.
const (
	Syntax  = "syntax"
	Invalid = "invalid"
)

// The message format and the fix for a value that starts with a YAML indicator, such as > or !.
const (
	UnquotedValue = "a value that starts with %s must be quoted"
	QuoteValue    = "Enclose the value in quotation marks."
)
