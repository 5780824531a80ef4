package talos

import (
	"bytes"
	"context"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// kernelLogFile is where Talos 1.12 and later keeps the kernel log of all boots. A full file is rotated to the suffix ".1".
const kernelLogFile = constants.LogMountPoint + "/kernel.log"

// imageLine matches the lines with which each boot identifies its image (internal/app/init/main.go).
var imageLine = text.LazyRegexp(`\[talos\] \[initramfs\] (?:booting Talos (v\S+)|(enabling system extension .*))`)

// PreviousRelease returns the Talos release of the image that a node booted before its current image, and to which a rollback
// therefore returns. Talos does not report that image, so the result is "" unless the log files show it. PreviousRelease
// requires the os:admin role.
func (c *Client) PreviousRelease(ctx context.Context, n cluster.Node) string {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	conn, ctx, err := c.connectToNode(ctx, n)
	if err != nil {
		return ""
	}
	defer conn.close()
	var boots bootLog
	for _, path := range []string{kernelLogFile + ".1", kernelLogFile} {
		err := conn.readLog(ctx, boots.parseLine, func(ctx context.Context) (logStream, error) {
			return conn.MachineClient.Read(ctx, &machineapi.ReadRequest{Path: path})
		})
		if err != nil {
			boots = nil // the older boots may precede a gap
		}
	}
	return boots.previousRelease(n.Version.Value.Tag)
}

// bootLog has the image of each boot, oldest first.
type bootLog []bootedImage

type bootedImage struct{ release, extensions string }

func (l *bootLog) parseLine(line []byte) {
	if !bytes.Contains(line, []byte("[initramfs]")) {
		return
	}
	switch match := imageLine().FindSubmatch(line); {
	case match == nil:
	case len(match[1]) > 0:
		*l = append(*l, bootedImage{release: string(match[1])})
	case len(*l) > 0:
		(*l)[len(*l)-1].extensions += string(match[2])
	}
}

// previousRelease returns the release of the last image that differs from the running one. Talos writes the file with a delay, so
// the running release can be missing.
func (l bootLog) previousRelease(running string) string {
	for i := len(l) - 1; i >= 0; i-- {
		if l[i].release != running || l[i] != l[len(l)-1] {
			return l[i].release
		}
	}
	return ""
}
