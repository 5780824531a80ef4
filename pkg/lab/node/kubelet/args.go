//go:build linux

package kubelet

import (
	"context"
	"fmt"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"

	"github.com/vipctl/vipctl/pkg/lab/background"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
)

// crashRestartDelay is how long Talos waits before restarting a kubelet that has exited (v1.13.9
// internal/app/machined/pkg/system/runner/restart).
const crashRestartDelay = 5 * time.Second

// crashLoop emulates a kubelet that exits on an unknown flag at every start, until ctx is done. The
// KubeletLifecycle resource remains, so the node stays in the VIP election.
func (k *Kubelet) crashLoop(ctx context.Context, flag string) {
	for wait := time.Duration(0); background.Sleep(ctx, wait); wait = crashRestartDelay {
		k.Services.SetState("kubelet", machineapi.ServiceStateEvent_RUNNING, "Started task kubelet", services.Unknown)
		fmt.Fprintf(k.Journal.Logs.ServiceWriter("kubelet"), "%s       1 run.go:72] \"command failed\" err=%q\n",
			time.Now().UTC().Format("E0102 15:04:05.000000"), "failed to parse kubelet flag: unknown flag: --"+flag)
		k.publishCrashedServiceState()
	}
}
