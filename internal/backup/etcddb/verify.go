// Package etcddb verifies a copy of an etcd database.
//
// bbolt trusts its file. Damaged pages make it panic in goroutines of its own, fault or recurse without end, so the file is
// opened only in a child process.
package etcddb

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/vipctl/vipctl/internal/health/restore"
	"github.com/vipctl/vipctl/internal/util/text"
)

// Command is the hidden vipctl command that runs Serve.
const Command = "verify-etcd-database"

const (
	// verifyTimeout allows a slow disk to read a database of 8 GB, which is the largest size that etcd recommends.
	verifyTimeout = 30 * time.Minute
	// lockTimeout is short, because etcd locks its database for as long as it runs.
	lockTimeout = 200 * time.Millisecond
	// maxStackSize ends the recursion through a cycle of pages early. The tree of a valid database has only a few levels.
	maxStackSize = 4 << 20
)

// Result describes a database.
type Result struct {
	restore.Contents
	// Damage is the reason why the database cannot be restored, or "".
	Damage string
}

var crashMessage = text.LazyRegexp(`(?m)^(?:panic|fatal error): (.*)`)

// Verify checks the database in a child process. An error means that the check did not finish, not that the database is damaged.
func Verify(ctx context.Context, path string) (result Result, err error) {
	self, err := os.Executable()
	if err != nil {
		return result, err
	}
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, self, Command, "--", path)
	cmd.Args[0] = "vipctl" // the program's name selects its role
	output, err := cmd.Output()
	if exit, hasExited := errors.AsType[*exec.ExitError](err); hasExited {
		crash := crashMessage().FindStringSubmatch(string(exit.Stderr))
		if crash != nil && !strings.HasSuffix(crash[1], " memory") { // a lack of memory is not the fault of the file
			return Result{Damage: damagedPages}, nil
		}
		reason, _, _ := strings.Cut(string(exit.Stderr), "\n")
		return result, errors.New(cmp.Or(strings.TrimPrefix(reason, "error: "), exit.Error()))
	}
	if err == nil {
		err = json.Unmarshal(output, &result)
	}
	return result, err
}

// Serve is the child process of Verify. It writes the result to w, or crashes.
func Serve(w io.Writer, path string) error {
	debug.SetMaxStack(maxStackSize)
	contents, err := inspect(path)
	if errors.Is(err, bolterrors.ErrTimeout) {
		return errors.New("the database is locked by another process, such as etcd")
	}
	if _, isSystemError := errors.AsType[syscall.Errno](err); isSystemError {
		return err
	}
	result := Result{Contents: contents}
	if err != nil {
		result = Result{Damage: err.Error()}
	}
	return json.NewEncoder(w).Encode(result)
}
