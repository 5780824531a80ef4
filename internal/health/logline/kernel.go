package logline

import (
	"cmp"
	"regexp"
	"strings"
	"time"
)

// ofDmesg is the header with which Talos writes a line of the kernel's log.
var ofDmesg = regexp.MustCompile(`^\w+: +\w+: \[([^\]]*)\]: `)

// linkDown is how network cards report that they have lost their link.
var linkDown = regexp.MustCompile(`[Ll]ink (is |status definitely )?[Dd]own`)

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

// broken are lines that report a fault whatever their level is, the gravest first. Talos writes into the kernel's log too: of what
// it reports there, only failed tasks and volumes count, and the controllers that make what a control plane is made of.
var broken = []*regexp.Regexp{
	diskError,
	regexp.MustCompile(`Out of memory: Killed process|invoked oom-killer|Memory cgroup out of memory|Sending SIGKILL to cgroup`),
	regexp.MustCompile(`nf_conntrack: table full`),
	regexp.MustCompile(`blocked for more than \d+ seconds|soft lockup|Detected (Tx|Hardware) Unit Hang|NETDEV WATCHDOG`),
	regexp.MustCompile(`volume status .*-> failed|\btask \S+ \(\S+\): failed: `),
	regexp.MustCompile(`controller failed.*"(k8s\.(ControlPlaneStaticPod|RenderSecretsStaticPod|RenderConfigsStaticPod|ManifestApply)|block\.VolumeManager)Controller"|error adding member: `),
}

// KernelFault returns the most severe fault in the kernel log (dmesg) and the number of similar lines, or "" if there is none.
// It ignores kernel messages from before since. Messages of Talos count at any age, because Talos logs a failed boot task
// or volume only once.
func KernelFault(log string, since time.Time) (line string, times int) {
	worst := len(broken)
	for one := range strings.Lines(log) {
		words := strings.TrimSpace(ofDmesg.ReplaceAllString(colours.ReplaceAllString(one, ""), ""))
		if at, ok := loggedAt(one); ok && at.Before(since) && !strings.HasPrefix(words, "[talos]") {
			continue
		}
		for grade, fault := range broken[:min(worst+1, len(broken))] {
			if !fault.MatchString(words) || isConsequence(words) {
				continue
			}
			if grade < worst {
				worst, times = grade, 0
			}
			line = ofTalos(words)
			times++
			break
		}
	}
	return show(line), times
}

// loggedAt returns the timestamp of a kernel log line.
func loggedAt(line string) (at time.Time, ok bool) {
	header := ofDmesg.FindStringSubmatch(line)
	if header == nil {
		return time.Time{}, false
	}
	at, err := time.Parse(time.RFC3339, header[1])
	return at, err == nil
}

// KernelFaultBefore returns what the kernel's log reports as broken in the two minutes before that time, or else a link that went down then;
// "" if it has neither.
func KernelFaultBefore(log string, at time.Time) string {
	var near strings.Builder
	down := ""
	for line := range strings.Lines(log) {
		if logged, ok := loggedAt(line); !ok || logged.After(at) || at.Sub(logged) > 2*time.Minute {
			continue
		}
		near.WriteString(line)
		if words := ofDmesg.ReplaceAllString(line, ""); linkDown.MatchString(words) {
			down = show(words)
		}
	}
	line, _ := KernelFault(near.String(), time.Time{})
	return cmp.Or(line, down)
}

var (
	// reported is the error in a line of one of Talos's controllers.
	reported = regexp.MustCompile(`"error": "((?:\\.|[^"\\])*)"`)
	ofTask   = regexp.MustCompile(`^\[talos\] (task \S+ \(\S+\): failed: |retrying error: )?`)
)

// ofTalos takes what is only for Talos's authors off a line.
func ofTalos(words string) string {
	if m := reported.FindStringSubmatch(words); m != nil && strings.HasPrefix(words, "[talos]") {
		first, _, _ := strings.Cut(m[1], `\n`)
		return strings.ReplaceAll(first, `\"`, `"`)
	}
	return ofTask.ReplaceAllString(words, "")
}
