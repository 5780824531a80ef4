package logline

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	// talosPrefix starts the messages that Talos writes to the kernel log. They all have the level "warning".
	talosPrefix = "[talos] "
	// talosReady is the message with which Talos completes its startup.
	talosReady = talosPrefix + "machine is running and ready"
)

// installableDisk matches the block devices that Talos can be installed on. It excludes optical drives, loop devices and
// network block devices such as rbd.
const installableDisk = `(sd[a-z]|x?vd[a-z]|nvme\d|mmcblk\d|md\d|dm-\d)`

// DiskErrorPattern matches failed requests, unresponsive NVMe controllers, and failures of XFS, which Talos uses for its own data.
const DiskErrorPattern = `(I/O|critical medium|device offline|timeout) error, dev ` + installableDisk +
	`|nvme nvme\d+: (I/O .*timeout|Device not ready|controller is down|.*(reset|probe) failure)` +
	`|XFS \(` + installableDisk + `\w*\): .*([Cc]orruption|I/O [Ee]rror|log mount failed|has been shut down)`

var diskError = regexp.MustCompile(DiskErrorPattern)

// IsDiskError reports whether a kernel message is an error of a disk that can be the system disk.
func IsDiskError(message string) bool { return diskError.MatchString(message) }

// ResetReasonPattern matches the messages in which a booting kernel reports why the hardware reset the machine.
const ResetReasonPattern = `Previous system reset reason|\[Hardware Error\]: .*(fatal|Machine Check)`

var resetReason = regexp.MustCompile(ResetReasonPattern)

// IsResetReason reports whether a kernel message states why the machine was reset.
func IsResetReason(message string) bool { return resetReason.MatchString(message) }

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
			if last >= 0 && IsFromTalos(entries[last].message) {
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
	return facility == "user:" && !IsFromTalos(message) && !isLogfmt
}

// IsFromTalos reports whether Talos wrote a message of the kernel log.
func IsFromTalos(message string) bool { return strings.HasPrefix(message, talosPrefix) }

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
	case level == "warning:" && isProse(message), IsResetReason(message), strings.Contains(strings.ToLower(message), " down"):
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

// splitFields splits the JSON fields from a message, and appends the error in those fields to the message. A message with
// an error is a failure.
func splitFields(e entry) entry {
	i := strings.Index(e.message, ` {"`)
	if i < 0 {
		return e
	}
	e.message, e.fields = strings.TrimSuffix(e.message[:i], ":"), e.message[i+1:]
	if m := controllerError.FindStringSubmatch(e.fields); m != nil && m[1] != "" {
		cause, _, _ := strings.Cut(m[1], `\n\n`) // a stack trace follows
		e.message, e.severity = withCause(e.message, unescape.Replace(cause)), failure
	}
	return e
}

// parseUserMessage parses a message that Talos or another program wrote to the kernel log.
func parseUserMessage(e entry) entry {
	e = splitFields(e)
	if e.severity = max(e.severity, failureSeverity(e.message)); e.severity == failure && strings.HasPrefix(e.message, talosPrefix+"task ") {
		e.severity = fatal
	}
	return e
}

// maxKernelClockDrift is the largest expected difference between the timestamps of the kernel log and the wall clock. They
// drift apart by tens of seconds a month.
const maxKernelClockDrift = 10 * time.Minute

// KernelFaultBeforeRelease returns the most severe fault that the kernel logged in the two minutes before a node released
// a VIP at the given time, or "" if there is none. To allow for drift, it prefers the time of the nearest release in the kernel log.
func KernelFaultBeforeRelease(log string, at time.Time) string {
	entries := parseKernelLog(log)
	released, drift := at, maxKernelClockDrift
	for _, e := range entries {
		if distance := e.at.Sub(at).Abs(); distance < drift && strings.HasSuffix(e.message, "removing shared IP") {
			released, drift = e.at, distance
		}
	}
	var worst entry
	for _, e := range entries {
		if e.severity < warning || IsFromTalos(e.message) || harmless().MatchString(e.message) {
			continue
		}
		if IsDiskError(e.message) {
			e.severity = fatal
		}
		if age := released.Sub(e.at); age >= 0 && age <= 2*time.Minute && e.severity > worst.severity {
			worst = e
		}
	}
	return redactLine(worst.message)
}
