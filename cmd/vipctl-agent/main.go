// Command vipctl-agent is "vipctl agent" as a program of its own, for the pods on the control-plane nodes.
package main

import (
	"os"

	"github.com/vipctl/vipctl/internal/failover/agentd"
)

func main() {
	os.Exit(agentd.Main())
}
