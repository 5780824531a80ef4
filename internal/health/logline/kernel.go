package logline

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	// talosPrefix starts the messages that Talos writes to the kernel log. They all have the level "warning".
	talosPrefix = "[talos] "
	// talosReady is the message with which Talos completes its startup.
	talosReady = talosPrefix + "machine is running and ready"
	// hardwareProbeTime is how long after a boot the kernel reports harmless firmware and driver errors.
	hardwareProbeTime = 30 * time.Second
)

// installableDisk matches the block devices that Talos can be installed on. It excludes optical drives, loop devices and
// network block devices such as rbd.
const installableDisk = `(sd[a-z]|x?vd[a-z]|nvme\d|mmcblk\d|md\d|dm-\d)`

// diskError matches failed requests, unresponsive NVMe controllers, and failures of XFS, which Talos uses for its own data.
var diskError = regexp.MustCompile(strings.Join([]string{
	`(I/O|critical medium|device offline|timeout) error, dev ` + installableDisk,
	`nvme nvme\d+: (I/O .*timeout|Device not ready|controller is down|.*(reset|probe) failure)`,
	`XFS \(` + installableDisk + `\w*\): .*([Cc]orruption|I/O [Ee]rror|log mount failed|has been shut down)`,
}, "|"))

// IsDiskError reports whether a kernel message is an error of a disk that can be the system disk.
func IsDiskError(message string) bool { return diskError.MatchString(message) }

// parseKernelLog parses the output of Dmesg, whose lines have the form "facility: level: [time]: message". It
// joins the lines of a multi-line Talos message.
func parseKernelLog(log string) (entries []entry) {
	for line := range strings.Lines(log) {
		var facility, level string
		e := entry{message: strings.TrimRight(stripColors(line), "\r\n")}
		if header, message, ok := strings.Cut(e.message, "]: "); ok {
			if parts := strings.Fields(header); len(parts) == 3 && strings.HasPrefix(parts[2], "[") {
				facility, level, e.at, e.message = parts[0], parts[1], parseTime(parts[2][1:]), message
			}
		}
		switch last := len(entries) - 1; {
		case facility == "kern:":
			e.severity = kernelSeverity(level, e.message)
		case isContinuationLine(facility, e.message):
			if last >= 0 && isFromTalos(entries[last].message) {
				entries[last].appendLine(e.message)
			}
			continue
		default:
			e = parseUserMessage(e)
		}
		entries = append(entries, e)
	}
	return entries
}

// isContinuationLine reports whether message is a further line of a multi-line message. Talos writes each line as a
// separate record, and starts only the first with its prefix. Its image puller writes logfmt.
func isContinuationLine(facility, message string) bool {
	if strings.IndexAny(message, " \t") == 0 {
		return true
	}
	isLogfmt := strings.HasPrefix(message, "level=") || strings.HasPrefix(message, "time=")
	return facility == "user:" && !isFromTalos(message) && !isLogfmt
}

func isFromTalos(message string) bool { return strings.HasPrefix(message, talosPrefix) }

// kernelSeverity returns the severity of a kernel message. Drivers report failures at any level, and the kernel
// prints stack traces and register dumps as warnings.
func kernelSeverity(level, message string) severity {
	switch {
	case level == "debug:" || strings.HasPrefix(message, " "):
		return info
	case slices.Contains([]string{"emerg:", "alert:", "crit:", "err:"}, level), failureSeverity(message) == failure:
		return failure
	case level == "warning:" && IsDiskError(message):
		return failure
	case level == "warning:" && isProse(message), strings.Contains(strings.ToLower(message), " down"):
		return warning
	default:
		return info
	}
}

// isProse reports whether a message has several ordinary words, unlike a line of a register or memory dump.
func isProse(message string) bool {
	words := 0
	for word := range strings.FieldsSeq(message) {
		if strings.Trim(word, "abcdefghijklmnopqrstuvwxyz,") == "" && strings.Trim(word, "abcdef") != "" {
			words++
		}
	}
	return words >= 2
}

// controllerError captures the error in the fields of a Talos message. The kernel truncates long messages, so the
// closing quotation mark can be missing.
var controllerError = regexp.MustCompile(`"error": "((?:\\.|[^"\\])*)`)

var unescape = strings.NewReplacer(`\"`, `"`, `\n`, "\n", `\t`, "\t", `\\`, `\`)

// parseUserMessage splits the fields from a message that Talos or another program wrote to the kernel log, and sets its severity.
func parseUserMessage(e entry) entry {
	hasError := false
	if i := strings.Index(e.message, ` {"`); i >= 0 {
		e.message, e.fields = strings.TrimSuffix(e.message[:i], ":"), e.message[i+1:]
		if m := controllerError.FindStringSubmatch(e.fields); m != nil && m[1] != "" {
			cause, _, _ := strings.Cut(m[1], `\n\n`) // a stack trace follows
			e.message, hasError = withCause(e.message, unescape.Replace(cause)), true
		}
	}
	e.severity = failureSeverity(e.message)
	switch {
	case e.severity == failure && strings.HasPrefix(e.message, talosPrefix+"task "):
		e.severity = fatal
	case hasError:
		e.severity = failure
	}
	return e
}

// WorstKernelFault returns the most severe fault in the digest of a kernel log and the number of similar lines, or "" if there
// is none. It ignores kernel messages from before since, and all but disk errors from the first seconds after boot. Of
// the messages of Talos, only failed tasks count. They count at any age, because Talos logs them only once.
func WorstKernelFault(digest cluster.LogDigest, boot, since time.Time) (line string, times int) {
	worst := 0
	for _, g := range digest.Groups {
		rank := 0
		switch {
		case isFromTalos(g.Line):
			if g.Level == cluster.LogFatal {
				rank = 3
			}
		case g.Last.Before(since):
		case IsDiskError(g.Line):
			rank = 4
		case !g.Last.Before(boot) && g.Last.Before(boot.Add(hardwareProbeTime)):
		case g.Level == cluster.LogWarning:
			rank = 1
		default:
			rank = 2
		}
		if rank > worst {
			worst, line, times = rank, strings.TrimPrefix(g.Line, talosPrefix), g.Count
		}
	}
	return line, times
}

// WorstKernelFaultBefore returns the most severe fault that the kernel logged in the two minutes before the given
// time, or "" if there is none.
func WorstKernelFaultBefore(log string, at time.Time) string {
	recent := slices.DeleteFunc(parseKernelLog(log), func(e entry) bool { return e.at.After(at) || at.Sub(e.at) > 2*time.Minute })
	line, _ := WorstKernelFault(cluster.LogDigest{Groups: groupEntries(recent, true)}, time.Time{}, time.Time{})
	return line
}
