package logline

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/logs/logparse"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// controllerEvent captures the time, the message and the fields of the lines in which Talos reports the start and the
// result of a controller's attempt (cosi-project/runtime v1.14.1). Some controllers reconcile each resource separately.
var controllerEvent = text.LazyRegexp(`^(\S+) \S+ (controller (?:starting|failed)|reconcile (?:succeeded|skipped|failed)):? (\{.*)`)

// maxAttemptTime is the time after which a controller that has not failed again is considered to work.
const maxAttemptTime = 2 * time.Minute

// FailingControllers returns the controllers whose last completed attempt failed, according to the controller-runtime
// log, and the time of the first line.
func FailingControllers(log string) ([]cluster.ControllerFailure, time.Time) {
	type attempts struct {
		cluster.ControllerFailure
		startedAt time.Time
		took      time.Duration // from the previous start to Last
	}
	failures, failing := []cluster.ControllerFailure{}, map[string]*attempts{}
	var from time.Time
	for line := range strings.Lines(log) {
		if from.IsZero() {
			from = logparse.Line(line).At
		}
		if len(failing) == 0 && !strings.Contains(line, " failed") { // most of the log
			continue
		}
		var fields struct{ Controller, Type, ID, Job, Error string }
		event := controllerEvent().FindStringSubmatch(line)
		if event == nil || json.Unmarshal([]byte(event[3]), &fields) != nil {
			continue
		}
		at, key := logparse.Time(event[1]), fields.Controller+fields.Type+fields.ID+fields.Job
		a := failing[key]
		switch {
		case strings.HasSuffix(event[2], "failed"):
			if a == nil || (!a.startedAt.IsZero() && at.Sub(a.startedAt) > maxAttemptTime) {
				a = &attempts{Controller: fields.Controller, First: at}
				failing[key] = a
			}
			a.took, a.startedAt = at.Sub(cmp.Or(a.startedAt, at)), time.Time{}
			a.Count, a.Last, a.Error, a.RecoveredAt = a.Count+1, at, fields.Error, time.Time{}
		case event[2] == "reconcile succeeded", event[2] == "reconcile skipped":
			delete(failing, key)
		case a != nil: // Talos does not log that a controller works, so the attempt must outlast the previous one
			a.startedAt, a.RecoveredAt = at, at.Add(2*a.took+time.Second)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(failing)) {
		failure := failing[key].ControllerFailure
		failure.Error, _, _ = strings.Cut(failure.Error, "\n\ngoroutine ") // a stack trace follows
		failures = append(failures, failure)
	}
	return failures, from
}

// IsSecondary reports whether an error only reports an unreachable dependency.
func IsSecondary(message string) bool {
	message = text.OneLine(message)
	return (logparse.Consequences.MatchString(message) || unspecific.MatchString(message)) && !containsAny(message, "pull image", "failed to pull")
}
