package netns

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// EnableForwarding enables IPv4 forwarding in the calling thread's network namespace. It also enables IPv6
// forwarding if the kernel supports IPv6.
func EnableForwarding() error {
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0); err != nil {
		return fmt.Errorf("failed to enable IPv4 forwarding: %w", err)
	}
	err := os.WriteFile("/proc/sys/net/ipv6/conf/all/forwarding", []byte("1"), 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel without IPv6
		return fmt.Errorf("failed to enable IPv6 forwarding: %w", err)
	}
	return nil
}
