package shim

import (
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// readPipedTalosconfig returns a talosconfig that the shell passes by process substitution, as in --talosconfig <(sops -d FILE),
// or nil. Reading drains the pipe, so a file in memory takes its place for talosctl.
func readPipedTalosconfig(args []string) []byte {
	number, isDescriptor := strings.CutPrefix(talosconfigPath(args), "/dev/fd/")
	descriptor, err := strconv.Atoi(number)
	if !isDescriptor || err != nil || descriptor <= unix.Stderr || !isPipe(descriptor) {
		return nil
	}
	copied, err := unix.MemfdCreate("talosconfig", unix.MFD_CLOEXEC)
	if err != nil {
		return nil
	}
	replacement := os.NewFile(uintptr(copied), "talosconfig")
	defer replacement.Close()
	pipe, err := os.Open("/dev/fd/" + number)
	if err != nil {
		return nil
	}
	defer pipe.Close()
	// After an error, talosctl reports the incomplete file.
	content, _ := io.ReadAll(pipe)
	_, _ = replacement.WriteAt(content, 0)
	_ = unix.Dup3(copied, descriptor, 0)
	return content
}

func isPipe(descriptor int) bool {
	var info unix.Stat_t
	return unix.Fstat(descriptor, &info) == nil && info.Mode&unix.S_IFMT == unix.S_IFIFO
}

// talosconfigPath returns the talosconfig that the arguments or the environment select.
func talosconfigPath(args []string) string {
	path := os.Getenv("TALOSCONFIG")
	for i, arg := range args {
		if value, hasValue := strings.CutPrefix(arg, "--talosconfig="); hasValue {
			path = value
		} else if arg == "--talosconfig" && i+1 < len(args) {
			path = args[i+1]
		}
	}
	return path
}
