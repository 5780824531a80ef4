// Keep using the system trust store on macOS and Windows if SSL_CERT_FILE is set, as released versions do.
//go:debug x509sslcertoverrideplatform=0

// Command vipctl shows which node owns the virtual IP of a Talos control plane, checks the cluster for
// problems, and measures failover time.
package main

import (
	"os"

	_ "github.com/vipctl/vipctl/internal/util/gc"
	"github.com/vipctl/vipctl/pkg/commands"
)

func main() {
	os.Exit(commands.Main())
}
