//go:build unix

package shim

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strconv"
)

// descriptorArgument matches an argument that makes talosctl read standard input or another inherited file.
var descriptorArgument = regexp.MustCompile(`(?:^|[=@])(?:-|/dev/stdin|(?:/dev|/proc/self)/fd/(\d{1,3}))$`)

// runEach runs the shim once for each list of arguments, until a call fails. It returns the ending of the last call.
func runEach(shim string, calls [][]string) (ending, error) {
	inputs, err := readInputs(calls[0])
	for _, args := range calls {
		if err == nil {
			err = runWithInputs(shim, args, inputs)
		}
	}
	if exit, hasExited := errors.AsType[*exec.ExitError](err); hasExited {
		return ending{code: max(exit.ExitCode(), 1), wasCutShort: !exit.Exited()}, nil
	}
	return ending{}, err
}

// readInputs returns the content of the inherited files that the arguments name, by descriptor. A pipe can be read only once.
func readInputs(args []string) (map[int][]byte, error) {
	inputs := map[int][]byte{}
	for _, arg := range args {
		match := descriptorArgument.FindStringSubmatch(arg)
		if match == nil {
			continue
		}
		descriptor, _ := strconv.Atoi(match[1]) // 0 for standard input
		if _, wasRead := inputs[descriptor]; wasRead {
			continue
		}
		content, err := os.ReadFile("/dev/fd/" + strconv.Itoa(descriptor))
		if err != nil {
			return nil, err
		}
		inputs[descriptor] = content
	}
	return inputs, nil
}

// runWithInputs runs the shim with a new pipe for each input.
func runWithInputs(shim string, args []string, inputs map[int][]byte) error {
	cmd := exec.Command(shim, args...) //nolint:noctx // the roll terminates all processes of its command
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	const firstExtraFile = 3
	for descriptor, content := range inputs {
		reader, writer, err := os.Pipe()
		if err != nil {
			return err
		}
		defer reader.Close()
		go func() {
			_, _ = io.Copy(writer, bytes.NewReader(content)) // talosctl need not read the input
			_ = writer.Close()
		}()
		if descriptor < firstExtraFile {
			cmd.Stdin = reader
			continue
		}
		for len(cmd.ExtraFiles) <= descriptor-firstExtraFile {
			cmd.ExtraFiles = append(cmd.ExtraFiles, nil)
		}
		cmd.ExtraFiles[descriptor-firstExtraFile] = reader
	}
	return cmd.Run()
}
