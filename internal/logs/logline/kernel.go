package logline

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/logs/logparse"
	"github.com/vipctl/vipctl/internal/logs/redact"
	"github.com/vipctl/vipctl/internal/util/text"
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
const DiskErrorPattern = `(I/O|critical medium|critical space allocation|recoverable transport|device offline|timeout) error, dev ` + installableDisk +
	`|nvme nvme\d+: (I/O .*timeout|Device not ready|controller is down|.*(reset|probe) failure)` +
	`|XFS \(` + installableDisk + `\w*\): .*([Cc]orruption|I/O [Ee]rror|log mount failed|has been shut down)`

var diskError = regexp.MustCompile(DiskErrorPattern)

// IsDiskError reports whether a kernel message is an error of a disk that can be the system disk.
func IsDiskError(message string) bool { return diskError.MatchString(message) }

var permanentDiskError = regexp.MustCompile(`Device not ready|controller is down|(reset|probe) failure|device offline|[Cc]orruption|log mount failed|has been shut down`)

// IsPermanentDiskError reports whether a kernel message states that a disk or file system has stopped working. The kernel
// logs such a message only once.
func IsPermanentDiskError(message string) bool {
	return IsDiskError(message) && permanentDiskError.MatchString(message)
}

// ResetReasonPattern matches the messages in which a booting kernel reports why the hardware reset the machine.
const ResetReasonPattern = `Previous system reset reason|\[Hardware Error\]: .*(fatal|Machine Check)`

var resetReason = regexp.MustCompile(ResetReasonPattern)

// IsResetReason reports whether a kernel message states why the machine was reset.
func IsResetReason(message string) bool { return resetReason.MatchString(message) }

// parseKernelLog parses the output of Dmesg, whose lines have the form "facility: level: [time]: message". It
// joins the lines of a multi-line Talos message.
func parseKernelLog(log string) (entries []logparse.Entry) {
	for line := range strings.Lines(log) {
		var facility, level string
		e := logparse.Entry{Message: strings.TrimRight(logparse.StripColors(line), "\r\n")}
		if header, message, ok := strings.Cut(e.Message, "]: "); ok {
			if parts := strings.Fields(header); len(parts) == 3 && strings.HasPrefix(parts[2], "[") {
				facility, level, e.At, e.Message = parts[0], parts[1], logparse.Time(parts[2][1:]), message
			}
		}
		switch last := len(entries) - 1; {
		case facility == "kern:":
			e.Severity = kernelSeverity(level, e.Message)
		case isContinuationLine(facility, e.Message):
			if last >= 0 && IsFromTalos(entries[last].Message) {
				entries[last].AppendLine(e.Message)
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

// kernelWarning matches the words with which the kernel reports a lost device, an exhausted resource or a dropped packet, at any level.
var kernelWarning = text.LazyRegexp(`(?i) down|\b(bad|(is|table|queue|buffer|ring) full|half duplex|degraded|out of|limit .*reached|too many|exceeded|exhausted|overflow|rejected|denied|dropp(ed|ing)|flooding|` +
	`lost|timed out|timeout,|stall(ed|s)?|blocked for|throttled|unstable|corrupt\w*|read-only|duplicate|cannot|can't)\b`)

// kernelSeverity returns the severity of a kernel message. Drivers report failures at any level, and the kernel
// prints stack traces and register dumps as warnings.
func kernelSeverity(level, message string) logparse.Severity {
	isError := slices.Contains([]string{"emerg:", "alert:", "crit:", "err:"}, level)
	switch {
	case level == "debug:", strings.HasPrefix(message, " ") && (!isError || !isProse(message)):
		return logparse.Info
	case isError, failureSeverity(message) == logparse.Failure:
		return logparse.Failure
	case level == "warning:" && IsDiskError(message):
		return logparse.Failure
	case level == "warning:" && isProse(message), IsResetReason(message), kernelWarning().MatchString(message):
		return logparse.Warning
	default:
		return failureSeverity(message)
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

// parseUserMessage parses a message that Talos or another program wrote to the kernel log.
func parseUserMessage(e logparse.Entry) logparse.Entry {
	e = logparse.SplitFields(e)
	if e.Severity = max(e.Severity, failureSeverity(e.Message)); e.Severity == logparse.Failure && strings.HasPrefix(e.Message, talosPrefix+"task ") {
		e.Severity = logparse.Fatal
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
		if distance := e.At.Sub(at).Abs(); distance < drift && strings.HasSuffix(e.Message, "removing shared IP") {
			released, drift = e.At, distance
		}
	}
	var worst logparse.Entry
	for _, e := range entries {
		if e.Severity < logparse.Warning || IsFromTalos(e.Message) || isHarmless(e.Message) {
			continue
		}
		if IsDiskError(e.Message) {
			e.Severity = logparse.Fatal
		}
		if age := released.Sub(e.At); age >= 0 && age <= 2*time.Minute && e.Severity > worst.Severity {
			worst = e
		}
	}
	return redact.Line(worst.Message)
}
