package talosapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

// maxLogLines is the number of lines that a node retains per log. maxLineLength is the maximum length of a
// line in bytes.
const (
	maxLogLines   = 2000
	maxLineLength = 4096
)

// Logs holds the kernel, service and container logs of a node's current boot. It is safe for concurrent use.
type Logs struct {
	// Files maps the paths of the persistent logs, which include earlier boots, to files on the node's disk. It is
	// empty before Talos v1.12.
	Files map[string]string
	// KernelCopy receives a copy of the kernel log.
	KernelCopy io.Writer

	kernel *lineLog

	mu       sync.Mutex          // guards services
	services map[string]*lineLog // by the ID of the service or container
}

// NewLogs returns empty logs.
func NewLogs() *Logs {
	return &Logs{Files: map[string]string{}, KernelCopy: io.Discard, kernel: newLineLog(), services: map[string]*lineLog{}}
}

// AppendKernelLine adds a line to the kernel log in the format that Dmesg returns. Messages that user space
// writes to /dev/kmsg have the warning level.
func (l *Logs) AppendKernelLine(text string) { l.appendKernelMessage("user", text) }

// AppendKernelWarning adds a warning of the kernel itself to the kernel log.
func (l *Logs) AppendKernelWarning(text string) { l.appendKernelMessage("kern", text) }

func (l *Logs) appendKernelMessage(facility, text string) {
	at := time.Now().UTC().Format(time.RFC3339Nano)
	_, _ = fmt.Fprintf(io.MultiWriter(l.kernel, l.KernelCopy), "%s: warning: [%s]: %s\n", facility, at, text)
}

// ServiceWriter returns the log of a service or container, which it creates if needed. Each write must consist of
// complete lines.
func (l *Logs) ServiceWriter(id string) io.Writer {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.services[id] == nil {
		l.services[id] = newLineLog()
	}
	return l.services[id]
}

// NewContainerWriter creates the log for a new container with a name such as
// "kube-system/kube-apiserver-cp-1:kube-apiserver:ID". A request without the ID selects the newest
// container's log. Each write must consist of complete lines.
func (l *Logs) NewContainerWriter(display string) io.Writer {
	l.mu.Lock()
	defer l.mu.Unlock()
	log := newLineLog()
	l.services[display], l.services[display[:strings.LastIndex(display, ":")]] = log, log
	return containerLog{log}
}

// containerLog adds containerd's log prefix to each line.
type containerLog struct{ *lineLog }

func (c containerLog) Write(p []byte) (int, error) {
	for line := range bytes.Lines(p) {
		_, _ = fmt.Fprintf(c.lineLog, "%s stderr F %s", time.Now().UTC().Format(time.RFC3339Nano), line) // never fails
	}
	return len(p), nil
}

// lineLog retains the most recent lines of a log, including their trailing newlines.
type lineLog struct{ *history[string] }

func newLineLog() *lineLog { return &lineLog{newHistory[string](maxLogLines)} }

// Write adds the lines in p. It never fails.
func (g *lineLog) Write(p []byte) (int, error) {
	for line := range bytes.Lines(p) {
		text := strings.TrimSuffix(string(line), "\n")
		g.add(func() string { return text[:min(len(text), maxLineLength)] + "\n" })
	}
	return len(p), nil
}

// send streams the last n lines, or all lines if n is negative. If follow is true, it also streams new lines.
func (g *lineLog) send(stream grpc.ServerStreamingServer[common.Data], n int, follow bool) error {
	return g.stream(stream.Context(), follow, func(lines []string) int { return tailIndex(lines, n) }, func(line string) error {
		return stream.Send(&common.Data{Bytes: []byte(line)})
	})
}

// Dmesg streams the kernel log. If the request sets Tail, past lines are omitted.
func (s *machineService) Dmesg(req *machine.DmesgRequest, stream grpc.ServerStreamingServer[common.Data]) error {
	n := -1
	if req.GetTail() {
		n = 0
	}
	return s.cfg.Logs.kernel.send(stream, n, req.GetFollow())
}

// Containers lists the Kubernetes containers. Talos system containers are not supported, because the lab does
// not run system services in containers.
func (s *machineService) Containers(_ context.Context, req *machine.ContainersRequest) (*machine.ContainersResponse, error) {
	isPods := req.GetNamespace() == constants.K8sContainerdNamespace
	switch {
	case req.GetNamespace() == "":
		return nil, status.Error(codes.InvalidArgument, "namespace can't be empty")
	case req.GetDriver() == common.ContainerDriver_CRI && !isPods:
		return nil, errors.New("CRI inspector is supported only for K8s namespace")
	case req.GetDriver() != common.ContainerDriver_CRI:
		return nil, status.Error(codes.Unimplemented, "the lab supports listing only Kubernetes containers")
	}
	var list []*machine.ContainerInfo
	if s.cfg.Containers != nil {
		list = s.cfg.Containers()
	}
	for _, c := range list {
		c.Namespace = req.GetNamespace()
	}
	return &machine.ContainersResponse{Messages: []*machine.Container{{Containers: list}}}, nil
}

// Logs streams the log of a service or a Kubernetes container.
func (s *machineService) Logs(req *machine.LogsRequest, stream grpc.ServerStreamingServer[common.Data]) error {
	logs := s.cfg.Logs
	logs.mu.Lock()
	log := logs.services[req.GetId()]
	logs.mu.Unlock()
	switch {
	case log != nil:
		return log.send(stream, int(req.GetTailLines()), req.GetFollow())
	case req.GetNamespace() == constants.SystemContainerdNamespace:
		return fmt.Errorf("log %q was not registered", req.GetId())
	default:
		return fmt.Errorf("container %q not found", req.GetId())
	}
}

// LogsContainers lists the services that have a log.
func (s *machineService) LogsContainers(context.Context, *emptypb.Empty) (*machine.LogsContainersResponse, error) {
	s.cfg.Logs.mu.Lock()
	defer s.cfg.Logs.mu.Unlock()
	ids := slices.Sorted(maps.Keys(s.cfg.Logs.services))
	ids = slices.DeleteFunc(ids, func(id string) bool { return strings.Contains(id, "/") }) // exclude Kubernetes containers
	return &machine.LogsContainersResponse{Messages: []*machine.LogsContainer{{Ids: ids}}}, nil
}
