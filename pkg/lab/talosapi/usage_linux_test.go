//go:build integration || slow

package talosapi

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc/codes"
)

// doctor recommends these calls for inspecting resource usage and backing up the etcd data.
func TestNodeResourceUsage(t *testing.T) {
	const addr = "127.0.0.1"
	fleet := newFleet(t, addr)
	dir := fleet.nodes[addr].dir
	for name, size := range map[string]int{"etcd/member/snap/db": 3000, "etcd/member/wal/0.wal": 5000, "pki/etcd/ca.crt": 10} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	admin := fleet.client(addr, "os:admin")
	usage := func(req *machine.DiskUsageRequest) map[string]int64 {
		t.Helper()
		stream, err := admin.DiskUsage(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		sizes := map[string]int64{}
		for {
			info, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				return sizes
			}
			if err != nil {
				t.Fatal(err)
			}
			sizes[info.GetRelativeName()] = info.GetSize()
		}
	}
	if got := usage(&machine.DiskUsageRequest{Paths: []string{"/var"}, RecursionDepth: 2}); len(got) != 3 || got["."] != 8000 || got["lib/etcd"] != 8000 {
		t.Errorf("/var has %v; want 8000 bytes, all of them in lib/etcd", got)
	}
	if got := usage(&machine.DiskUsageRequest{Paths: []string{"/var/lib/etcd"}, All: true}); got["member/snap/db"] != 3000 || got["member/wal"] != 5000 {
		t.Errorf("/var/lib/etcd has %v; want the file with 3000 bytes too", got)
	}

	for path, want := range map[string][]archivedFile{
		"/var/lib/etcd/member/snap/db": {{Name: "db", Size: 3000}},
		"/var/lib/etcd/member/": {
			{Name: "snap"},
			{Name: "snap/db", Size: 3000},
			{Name: "wal"},
			{Name: "wal/0.wal", Size: 5000},
		},
	} {
		got, err := listCopiedFiles(t.Context(), admin, path)
		if err != nil {
			t.Errorf("Copy(%s) = %v", path, err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("Copy(%s) (-want +got):\n%s", path, diff)
		}
	}
	if _, err := listCopiedFiles(t.Context(), admin, "/etc/passwd"); client.StatusCode(err) != codes.NotFound {
		t.Errorf("a copy of another file: %v; want NotFound", err)
	}

	memory, err := admin.Memory(t.Context())
	if err != nil || memory.GetMessages()[0].GetMeminfo().GetMemavailable() != 3<<20 {
		t.Errorf("the memory is %v, %v; want 3 GiB available", memory, err)
	}
	mounts, err := admin.Mounts(t.Context())
	if err != nil || mounts.GetMessages()[0].GetStats()[0].GetSize() != EphemeralSize {
		t.Errorf("the mounts are %v, %v; want EPHEMERAL", mounts, err)
	}
}

type archivedFile struct {
	Name string
	Size int64
}

// listCopiedFiles lists the files of the archive that the node sends, with their sizes.
func listCopiedFiles(ctx context.Context, c *client.Client, path string) ([]archivedFile, error) {
	archive, err := c.Copy(ctx, path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = archive.Close() }()
	zip, err := gzip.NewReader(archive)
	if err != nil {
		return nil, err
	}
	var list []archivedFile
	for files := tar.NewReader(zip); ; {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return list, nil
		}
		if err != nil {
			return nil, err
		}
		list = append(list, archivedFile{Name: header.Name, Size: header.Size})
	}
}
