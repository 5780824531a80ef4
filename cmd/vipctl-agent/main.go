// Command vipctl-agent is a standalone build of "vipctl agent" for the pods on the control plane nodes.
package main

import (
	"os"

	"github.com/vipctl/vipctl/internal/failover/agentd"
)

func main() {
	os.Exit(agentd.Main())
}
