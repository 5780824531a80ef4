//go:build linux

package services

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
)

// Journal writes the logs of the machine's components, using the messages and format of Talos v1.13.9
// (pkg/logging, internal/app/machined/pkg/runtime/v1alpha2).
type Journal struct {
	Logs    *talosapi.Logs
	console io.Writer // receives a copy of the kernel log
	disk    io.Writer // receives a copy of the controller log
	delayed []*delayedWriter
}

// talosLogFlushInterval is how often Talos flushes its logs to disk, as measured on its main branch
// in August 2026. A node that crashes loses the lines since the last flush.
const talosLogFlushInterval = 15 * time.Second

// delayedWriter buffers lines and writes them after a delay.
type delayedWriter struct {
	to    io.Writer
	delay time.Duration

	mu     sync.Mutex // guards buffer
	buffer []byte
}

// Write buffers the line. The first buffered line starts the flush timer.
func (w *delayedWriter) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.buffer) == 0 {
		time.AfterFunc(w.delay, w.flush)
	}
	w.buffer = append(w.buffer, line...)
	return len(line), nil
}

func (w *delayedWriter) flush() {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, _ = w.to.Write(w.buffer)
	w.buffer = nil
}

// NewJournal creates the logs for a new boot. On releases that persist logs, it appends to the existing files.
func NewJournal(cfg node.Config, console io.Writer) (*Journal, error) {
	j := &Journal{Logs: talosapi.NewLogs(), console: console, disk: io.Discard}
	if cfg.HasChange(node.KeepsLogs) {
		var err error
		if j.disk, err = j.openLogFile(cfg, "controller-runtime.log"); err != nil {
			return nil, err
		}
		if j.Logs.KernelCopy, err = j.openLogFile(cfg, "kernel.log"); err != nil {
			return nil, err
		}
	}
	j.Logs.AppendKernelLine("[talos] [initramfs] booting Talos " + cfg.TalosVersion)
	if cfg.Schematic != "" {
		j.Logs.AppendKernelLine("[talos] [initramfs] enabling system extension schematic " + cfg.Schematic)
	}
	j.ControllerLogger(resources.OperatorSpecOwner).Debug("controller starting")
	return j, nil
}

// openLogFile opens a log in /var/log for appending.
func (j *Journal) openLogFile(cfg node.Config, name string) (io.Writer, error) {
	file, err := os.OpenFile(cfg.Path(name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	j.Logs.Files["/var/log/"+name] = file.Name()
	if !cfg.TalosTiming {
		return file, nil
	}
	late := &delayedWriter{to: file, delay: talosLogFlushInterval}
	j.delayed = append(j.delayed, late)
	return late, nil
}

// Sync flushes the buffered lines to the disk.
func (j *Journal) Sync() {
	for _, w := range j.delayed {
		w.flush()
	}
}

// Printf logs a machined message to both the machined log and the kernel log.
func (j *Journal) Printf(format string, args ...any) {
	line := "[talos] " + strings.TrimSpace(fmt.Sprintf(format, args...))
	j.Logs.AppendKernelLine(line)
	_, _ = fmt.Fprintln(j.Logs.ServiceWriter("machined"), line)
	_, _ = fmt.Fprintln(j.console, line)
}

// ControllerLogger returns the logger of a Talos controller.
func (j *Journal) ControllerLogger(name string) *slog.Logger {
	return slog.New(controllerHandler{j: j}).With("component", "controller-runtime", "controller", name)
}

// controllerHandler is a slog.Handler that writes to the controller-runtime log. Messages above the debug
// level also go to the machined log.
type controllerHandler struct {
	j      *Journal
	fields string // formatted log fields, such as "component": "controller-runtime"
}

// Enabled reports true for every level.
func (h controllerHandler) Enabled(context.Context, slog.Level) bool { return true }

// Handle writes the message and its fields.
func (h controllerHandler) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool { h.fields += formatField(a); return true })
	text := fmt.Sprintf("%s {%s}", r.Message, strings.TrimSuffix(h.fields, ", "))
	_, err := fmt.Fprintf(io.MultiWriter(h.j.Logs.ServiceWriter("controller-runtime"), h.j.disk), "%s \x1b[34m%s\x1b[0m %s\n", r.Time.UTC().Format(time.RFC3339Nano), r.Level, text)
	if r.Level >= slog.LevelInfo {
		h.j.Printf("%s", text)
	}
	return err
}

// WithAttrs returns a copy of the handler with additional fields.
func (h controllerHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		h.fields += formatField(a)
	}
	return h
}

// WithGroup returns the handler itself: no controller uses groups.
func (h controllerHandler) WithGroup(string) slog.Handler { return h }

func formatField(a slog.Attr) string { return fmt.Sprintf("%q: %q, ", a.Key, a.Value.String()) }

// newLogPipe returns a pipe for a process's output. Each line is copied to the given writer and to the
// console. The caller must close the file after starting the process.
func (j *Journal) newLogPipe(to io.Writer) (*os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	log := io.MultiWriter(to, j.console)
	go func() {
		defer func() { _ = r.Close() }()
		for lines := bufio.NewReader(r); ; {
			line, err := lines.ReadString('\n')
			if line != "" {
				_, _ = io.WriteString(log, line)
			}
			if err != nil {
				return
			}
		}
	}()
	return w, nil
}

// StartProcess starts a process that writes to the log and inherits the extra file.
func (j *Journal) StartProcess(cmd *exec.Cmd, log io.Writer, extra *os.File) (Proc, error) {
	out, err := j.newLogPipe(log)
	if err != nil {
		return nil, err
	}
	defer func() { _ = out.Close() }()
	cmd.Stdout, cmd.Stderr = out, out
	cmd.ExtraFiles = []*os.File{extra}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %v: %w", cmd.Args, err)
	}
	c := child{cmd.Process, make(chan struct{})}
	go func() {
		defer close(c.done)
		_ = cmd.Wait() // the process's log shows why it exited
	}()
	return c, nil
}
