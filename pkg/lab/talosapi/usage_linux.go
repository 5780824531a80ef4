package talosapi

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

// Memory returns constant values in KiB, so that the host's load does not affect the health of a lab node.
func (s *machineService) Memory(context.Context, *emptypb.Empty) (*machine.MemoryResponse, error) {
	return &machine.MemoryResponse{Messages: []*machine.Memory{{Meminfo: &machine.MemInfo{
		Memtotal: 4 << 20, Memfree: 2 << 20, Memavailable: 3 << 20, Cached: 1 << 20,
	}}}}, nil
}

// Processes returns the processes that belong to the node.
func (s *machineService) Processes(context.Context, *emptypb.Empty) (*machine.ProcessesResponse, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	var list []*machine.ProcessInfo
	for _, p := range all {
		args, err := p.CmdLine()
		stat, statErr := p.Stat()
		isOurs := slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, filepath.Dir(s.cfg.Dir)+"/") })
		if err != nil || statErr != nil || !isOurs { // the process may have just exited
			continue
		}
		name := stat.Comm
		if len(args) > 2 && args[1] == "lab-process" {
			name = args[2]
		}
		list = append(list, &machine.ProcessInfo{
			Pid: int32(stat.PID), Ppid: int32(stat.PPID), State: stat.State, Threads: int32(stat.NumThreads), CpuTime: stat.CPUTime(), // the kernel's limit is lower
			VirtualMemory: uint64(stat.VirtualMemory()), ResidentMemory: uint64(stat.ResidentMemory()), Command: name, Args: strings.Join(args, " "),
		})
	}
	return &machine.ProcessesResponse{Messages: []*machine.Process{{Processes: list}}}, nil
}

// The constant disk layout of a lab node.
const (
	SystemDisk         = "/dev/vda"
	SystemDiskSize     = 20 << 30
	EphemeralPartition = SystemDisk + "4"
	EphemeralSize      = 18 << 30
)

// Mounts returns a mostly empty EPHEMERAL partition, regardless of the host's disk.
func (s *machineService) Mounts(context.Context, *emptypb.Empty) (*machine.MountsResponse, error) {
	return &machine.MountsResponse{Messages: []*machine.Mounts{{Stats: []*machine.MountStat{
		{Filesystem: EphemeralPartition, Size: EphemeralSize, Available: 16 << 30, MountedOn: "/var"},
	}}}}, nil
}

// diskEntry is a file or directory on the node's disk.
type diskEntry struct {
	path string // path as seen on the node
	fs.FileInfo
	hostPath string // actual path in the lab
}

// listEntries returns the entry at root and all entries below it. Each directory precedes its contents.
func (s *machineService) listEntries(root string) (list []diskEntry, err error) {
	for _, parent := range []string{"/var", "/var/lib"} { // these directories contain only etcdData
		if info, err := os.Stat(s.cfg.Dir); err == nil {
			list = append(list, diskEntry{parent, info, s.cfg.Dir})
		}
	}
	dir := filepath.Join(s.cfg.Dir, "etcd")
	err = filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		if err == nil { // skip files that etcd has just removed
			list = append(list, diskEntry{etcdData + strings.TrimPrefix(name, dir), info, name})
		}
		return nil
	})
	root = path.Clean(root)
	list = slices.DeleteFunc(list, func(f diskEntry) bool {
		return f.path != root && !strings.HasPrefix(f.path, strings.TrimSuffix(root, "/")+"/")
	})
	if err == nil && len(list) == 0 {
		err = status.Errorf(codes.NotFound, "stat %s: no such file or directory (lab nodes provide only %s)", root, etcdData)
	}
	return list, err
}

// List streams a file, or a directory and its entries.
func (s *machineService) List(req *machine.ListRequest, stream grpc.ServerStreamingServer[machine.FileInfo]) error {
	list, err := s.listEntries(req.GetRoot())
	if err != nil {
		return status.Error(codes.Unknown, status.Convert(err).Message()) // Talos returns the error of lstat without a code
	}
	for _, f := range list {
		name := strings.TrimPrefix(strings.TrimPrefix(f.path, path.Clean(req.GetRoot())), "/")
		if strings.Contains(name, "/") && !req.GetRecurse() {
			continue
		}
		if name == "" && !f.IsDir() {
			name = f.Name()
		}
		info := &machine.FileInfo{
			Name: f.path, RelativeName: cmp.Or(name, "."), Size: f.Size(), Mode: uint32(f.Mode()), Modified: f.ModTime().Unix(), IsDir: f.IsDir(),
		}
		if err := stream.Send(info); err != nil {
			return err
		}
	}
	return nil
}

// DiskUsage streams the size of each directory under the requested paths. It includes files if the request
// sets All.
func (s *machineService) DiskUsage(req *machine.DiskUsageRequest, stream grpc.ServerStreamingServer[machine.DiskUsageInfo]) error {
	for _, root := range req.GetPaths() {
		list, err := s.listEntries(root)
		if err != nil {
			return err
		}
		for _, f := range slices.Backward(list) {
			size := int64(0)
			for _, below := range list {
				if !below.IsDir() && (below.path == f.path || strings.HasPrefix(below.path, f.path+"/")) {
					size += below.Size()
				}
			}
			name := strings.TrimPrefix(strings.TrimPrefix(f.path, path.Clean(root)), "/")
			isTooDeep := name != "" && req.GetRecursionDepth() > 0 && strings.Count(name, "/") >= int(req.GetRecursionDepth())
			isExcludedFile := !f.IsDir() && !req.GetAll()
			if isTooDeep || isExcludedFile || size < req.GetThreshold() {
				continue
			}
			if err := stream.Send(&machine.DiskUsageInfo{Name: f.path, RelativeName: cmp.Or(name, "."), Size: size}); err != nil {
				return err
			}
		}
	}
	return nil
}

// Copy streams a file or directory as a gzipped tar archive.
func (s *machineService) Copy(req *machine.CopyRequest, stream grpc.ServerStreamingServer[common.Data]) error {
	list, err := s.listEntries(req.GetRootPath())
	if err != nil {
		return err
	}
	var packed bytes.Buffer
	zip := gzip.NewWriter(&packed)
	archive := tar.NewWriter(zip)
	root := path.Clean(req.GetRootPath())
	for _, f := range list {
		if f.path == root && f.IsDir() {
			continue
		}
		header, err := tar.FileInfoHeader(f, "")
		if err != nil {
			return err
		}
		if name, ok := strings.CutPrefix(f.path, root+"/"); ok {
			header.Name = name
		}
		var data []byte
		if !f.IsDir() {
			data, err = os.ReadFile(f.hostPath)
			header.Size = int64(len(data))
		}
		if err == nil {
			err = archive.WriteHeader(header)
		}
		if err == nil {
			_, err = archive.Write(data)
		}
		if err != nil {
			return err
		}
	}
	if err := errors.Join(archive.Close(), zip.Close()); err != nil {
		return err
	}
	return sendInChunks(packed.Bytes(), stream)
}
