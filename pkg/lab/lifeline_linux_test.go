//go:build integration || slow

package lab

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/lab/labtest"
)

// pipes returns the pipes that this process has open.
func pipes() (list []string) {
	fds, _ := filepath.Glob("/proc/self/fd/*")
	for _, fd := range fds {
		if to, err := os.Readlink(fd); err == nil && strings.HasPrefix(to, "pipe:") {
			list = append(list, to)
		}
	}
	return list
}

func TestDownClosesTheLifeline(t *testing.T) {
	labtest.RequireLab(t)
	before := pipes()
	spec := testSpec(testName(t))
	singleControlPlane(&spec)
	l, err := Up(t.Context(), spec, Options{Bound: true})
	if err != nil {
		t.Fatal(err)
	}
	// Track only new pipes, because other tests may be about to close their pipes.
	opened := slices.DeleteFunc(pipes(), func(p string) bool { return slices.Contains(before, p) })
	if len(opened) == 0 {
		t.Error("a running lab has no lifeline")
	}
	if err := l.Down(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the lifeline is closed", func() bool {
		return !slices.ContainsFunc(pipes(), func(p string) bool { return slices.Contains(opened, p) })
	})
}
