//go:build linux && slow

package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/hack/procfs"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/labtest"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// labCallerName is the name under which the test binary runs checkLabCallerLeaks.
const labCallerName = "lab-caller"

func init() {
	e2etest.Programs[labCallerName] = func() int {
		if err := checkLabCallerLeaks(context.Background()); err != nil {
			fmt.Fprintln(os.Stderr, "error:", err)
			return 1
		}
		return 0
	}
}

// A program that starts and stops a lab keeps no child process, open file or goroutine. The check needs its own
// process, because parallel tests create all three.
func TestLabLeavesNothingInItsCaller(t *testing.T) {
	t.Parallel()
	labtest.RequireLab(t)
	cmd := e2etest.Command(t)
	cmd.Args[0] = labCallerName
	if r := e2etest.RunCommand(t, cmd); r.Code != 0 {
		t.Error(r)
	}
}

func checkLabCallerLeaks(ctx context.Context) error {
	filesBefore, goroutinesBefore := listOpenFiles(), runtime.NumGoroutine()
	l, err := lab.Up(ctx, lab.Spec{Name: fmt.Sprint("caller-", os.Getpid())}.Default(), lab.Options{Bound: true})
	if err != nil {
		return err
	}
	fault := lab.FaultRequest{Fault: "power-off", Node: "cp-1"}
	if err := errors.Join(l.Inject(ctx, fault), l.Undo(ctx, fault), l.Down(ctx)); err != nil {
		return err
	}
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		runtime.GC() // finalizers close unreferenced files
		children, err := procfs.Descendants(os.Getpid())
		if err != nil {
			return err
		}
		files := slices.DeleteFunc(listOpenFiles(), func(file string) bool { return slices.Contains(filesBefore, file) })
		goroutines := runtime.NumGoroutine() - goroutinesBefore
		if len(children) == 0 && len(files) == 0 && goroutines <= 0 {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("leaked processes %+v, files %q and %d goroutines", children, files, goroutines)
		}
	}
}

// listOpenFiles omits the poller and timer descriptors, which the Go runtime opens lazily.
func listOpenFiles() (files []string) {
	descriptors, _ := filepath.Glob("/proc/self/fd/*")
	for _, descriptor := range descriptors {
		target, err := os.Readlink(descriptor)
		if err == nil && !strings.HasPrefix(target, "anon_inode:") {
			files = append(files, target)
		}
	}
	return files
}
