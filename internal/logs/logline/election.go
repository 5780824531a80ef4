package logline

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/logs/logparse"
	"github.com/vipctl/vipctl/internal/logs/redact"
	"github.com/vipctl/vipctl/internal/util/text"
)

// electionFailure matches the errors of client-go's leader election. Kubernetes 1.34 logs "Failed to update lock" and
// "error retrieving resource lock". Later releases log "Failed to update lease" and "Error retrieving lease lock".
var electionFailure = text.LazyRegexp(`(?i)^(failed to update|error retrieving) (resource )?(lock|lease)`)

// ElectionError returns the last leader election error that a Kubernetes component logged after the given time, or "".
func ElectionError(log string, after time.Time) string {
	for _, e := range slices.Backward(logparse.ProgramLog(log)) {
		if e.At.After(after) && electionFailure().MatchString(e.Message) {
			return redact.Line(e.Message)
		}
	}
	return ""
}
