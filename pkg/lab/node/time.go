package node

import (
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
)

// TimeServers returns the time servers in a machine configuration, or the Talos default if there are none.
func TimeServers(cfg config.Config) []string {
	if sync := cfg.NetworkTimeSyncConfig(); sync != nil && len(sync.Servers()) > 0 {
		return sync.Servers()
	}
	return []string{constants.DefaultNTPServer}
}
