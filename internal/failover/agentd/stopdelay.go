package agentd

import (
	"context"
	"os"
	"time"
)

// stopDelayVariable is how long the agent keeps running after SIGTERM. The manifest sets it to the time that a node shutdown
// allows for critical pods. If the agent exited sooner, the DaemonSet would recreate the pod, the stopping kubelet would reject
// the pod, and each rejection would double the DaemonSet's backoff, up to 15 minutes.
//
// A preStop sleep would require Kubernetes 1.30, and a pinned older image would reject a flag.
const stopDelayVariable = "VIPCTL_AGENT_STOP_DELAY"

// withStopDelay returns a context that outlives ctx by the configured delay.
func withStopDelay(ctx context.Context, log func(format string, args ...any)) context.Context {
	value := os.Getenv(stopDelayVariable)
	if value == "" {
		return ctx
	}
	delay, err := time.ParseDuration(value)
	if err != nil || delay < 0 {
		log("ignoring %s=%q: use a duration such as 10s", stopDelayVariable, value)
		return ctx
	}
	delayed, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() {
		log("stopping in %s", delay)
		time.AfterFunc(delay, cancel)
	})
	return delayed
}
