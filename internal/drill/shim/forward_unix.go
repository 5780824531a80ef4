//go:build unix

package shim

import (
	"encoding/gob"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// The exit codes of a call that does not reach talosctl.
const (
	exitRefused   = 1   // as for any error of talosctl
	exitCannotRun = 127 // as in a shell
)

// init takes over a process that was started through a shim. It cannot be left to main, because a program that embeds
// vipctl's commands may print, or parse its arguments, before it calls them.
func init() {
	directory := findLinkDirectory()
	if len(os.Args) > 1 && strings.HasPrefix(os.Args[1], directoryFlag) {
		directory = strings.TrimPrefix(os.Args[1], directoryFlag)
		os.Args = append([]string{programName}, os.Args[2:]...)
	}
	if directory == "" {
		return
	}
	os.Exit(run(directory)) //nolint:forbidigo // this is the shim's own entry
}

// run reports the call, and carries out the roll's response. It returns the exit code, unless talosctl replaces this process.
func run(directory string) int {
	var result response
	reportFinished := func() {}
	if conn, err := net.Dial("unix", filepath.Join(directory, socketName)); err == nil { // otherwise, the roll was killed
		defer conn.Close()
		result = report(conn)
		reportFinished = func() { _, _ = conn.Write([]byte{0}) } // the roll may have exited
	}
	if result.Refusal != "" {
		fmt.Fprintln(os.Stderr, "error: vipctl refused this talosctl call:", result.Refusal)
		return exitRefused
	}
	if len(result.Replacements) == 1 {
		os.Args = append(os.Args[:1], result.Replacements[0]...)
	}

	var end ending
	var err error
	switch {
	case len(result.Replacements) > 1:
		end, err = runEach(filepath.Join(directory, programName), result.Replacements)
	case result.IsSupervised:
		err = forward(directory, func(path string, args, env []string) (err error) {
			end, err = supervise(path, args, env)
			return err
		})
	default:
		reportFinished()
		err = forward(directory, syscall.Exec)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "error: cannot run talosctl:", err)
		end = ending{code: exitCannotRun}
	}
	if !end.wasCutShort {
		reportFinished()
	}
	if end.signal != 0 {
		raise(end.signal)
	}
	return end.code
}

// findLinkDirectory returns the directory of the shim's link through which this process was started, or "".
func findLinkDirectory() string {
	if len(os.Args) == 0 || filepath.Base(os.Args[0]) != programName {
		return ""
	}
	directory := filepath.Dir(os.Args[0])
	if os.Args[0] == programName {
		directories := filepath.SplitList(os.Getenv("PATH"))
		if i := slices.IndexFunc(directories, containsThisProgram); i >= 0 {
			directory = directories[i]
		}
	}
	if !strings.HasPrefix(filepath.Base(directory), directoryPrefix) {
		return ""
	}
	return directory
}

func containsThisProgram(directory string) bool {
	path, _ := os.Executable()
	self, selfErr := os.Stat(path)
	found, err := os.Stat(filepath.Join(directory, programName))
	return selfErr == nil && err == nil && os.SameFile(self, found)
}

// report sends the call to the roll, and returns the response.
func report(conn net.Conn) response {
	call := Invocation{Args: os.Args[1:], PID: os.Getpid(), Env: map[string]string{}, PipedTalosconfig: readPipedTalosconfig(os.Args[1:])}
	call.Directory, _ = os.Getwd() // a deleted directory contains no talosconfig
	for _, name := range []string{"TALOSCONFIG", "TALOS_HOME", "HOME"} {
		call.Env[name] = os.Getenv(name)
	}
	var result response
	if gob.NewEncoder(conn).Encode(call) != nil || gob.NewDecoder(conn).Decode(&result) != nil {
		return response{Refusal: "the roll exited while it was holding the call"}
	}
	return result
}

// forward runs the talosctl that would have run without the shim.
func forward(directory string, execute func(path string, args, env []string) error) error {
	directories := filepath.SplitList(os.Getenv("PATH"))
	position := slices.Index(directories, directory)
	if position >= 0 {
		// A version manager's talosctl can search PATH for another talosctl, and must not find the shim again.
		directories = slices.DeleteFunc(directories, func(d string) bool { return d == directory })
		_ = os.Setenv("PATH", strings.Join(directories, string(filepath.ListSeparator))) // the name is valid
	}

	args, path := slices.Clone(os.Args), ""
	if args[0] == programName && position >= 0 {
		path = findProgram(directories[position:], "")
	}
	if path == "" {
		var err error
		if path, err = os.Readlink(filepath.Join(directory, originalName)); err != nil {
			return err
		}
		args[0] = path
	}
	err := execute(path, args, os.Environ())
	if errors.Is(err, syscall.ENOEXEC) { // a shell also runs a script that has no #! line
		err = execute("/bin/sh", append([]string{"sh", path}, args[1:]...), os.Environ())
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}
