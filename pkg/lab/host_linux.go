package lab

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// mountPoints are directories that commands on the workstation rarely need. The lab mounts a tmpfs for its
// files over the first suitable one. The mount is visible only in the lab.
var mountPoints = []string{"/media", "/mnt", "/srv", "/run", "/dev/shm"}

// prepareHost makes the supervisor's mounts private, mounts a /proc of the lab's own
// processes, and returns the directory for the lab's files.
func prepareHost(avoid ...string) (dir string, err error) {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return "", explain(fmt.Errorf("failed to make the lab's mounts private: %w", err), sysctl)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return "", refusedProc(fmt.Errorf("failed to mount /proc: %w", err))
	}
	if dir, err = pickMountPoint(avoid); err != nil {
		return "", err
	}
	if err := unix.Mount("vipctl-lab", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0700"); err != nil {
		return "", explain(fmt.Errorf("failed to mount a tmpfs over %s: %w", dir, err), sysctl)
	}
	if err := unix.Sethostname([]byte("workstation")); err != nil {
		return "", fmt.Errorf("failed to set the workstation's hostname: %w", err)
	}
	return dir, nil
}

// refusedProc explains why the kernel refuses to mount a new /proc: container runtimes cover parts of the
// present one.
func refusedProc(err error) error {
	if errors.Is(err, unix.EPERM) {
		return withHint(err, "if the lab runs in a container that masks parts of /proc, start the container with --security-opt systempaths=unconfined or --privileged")
	}
	return explain(err, sysctl)
}

// pickMountPoint returns the first existing mount point that hides none of
// the paths to avoid.
func pickMountPoint(avoid []string) (string, error) {
	for _, dir := range mountPoints {
		info, err := os.Stat(dir)
		if err != nil || !info.IsDir() || hides(dir, avoid) {
			continue
		}
		if resolved, err := filepath.EvalSymlinks(dir); err == nil && resolved == dir {
			return dir, nil
		}
	}
	return "", fmt.Errorf("no usable mount point for the lab's files (tried %s)", strings.Join(mountPoints, ", "))
}

func hides(dir string, paths []string) bool {
	for _, p := range paths {
		if p == dir || strings.HasPrefix(p, dir+"/") {
			return true
		}
	}
	return false
}

// installSelf puts this binary on the workstation's PATH as vipctl. A bind mount survives the removal of the
// file, which `go run` removes when it ends.
func installSelf(dir string) error {
	bin := filepath.Join(dir, "bin")
	if err := os.MkdirAll(bin, 0o755); err != nil {
		return err
	}
	path := filepath.Join(bin, "vipctl")
	if err := os.WriteFile(path, nil, 0o755); err != nil {
		return err
	}
	exe, err := os.Executable()
	if err != nil {
		return fmt.Errorf("failed to locate the vipctl binary: %w", err)
	}
	if unix.Mount(exe, path, "", unix.MS_BIND, "") == nil {
		return nil
	}
	// The file has been removed already, but the kernel still has it.
	if err := copyFile(path, "/proc/self/exe"); err != nil {
		return fmt.Errorf("failed to add vipctl to the workstation's PATH: %w", err)
	}
	return nil
}

func copyFile(to, from string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	out, err := os.OpenFile(to, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
