//go:build linux

package kubelet

import (
	"errors"
	"syscall"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
)

// Faults returns the faults of the kubelet and its pods, by name.
func (k *Kubelet) Faults() map[string]node.Fault {
	return map[string]node.Fault{
		"agent-kill":        node.NewFault(k.setAgentKilled),
		"apiserver-absent":  node.NewToggleFault(k.setAPIServerRemoved),
		"apiserver-hang":    node.NewToggleFault(k.setAPIServerHanging),
		"apiserver-kill":    node.NewFault(k.setAPIServerKilled),
		"apiserver-unready": node.NewFault(k.setAPIServerUnready),
		"kubelet-slow":      node.NewFault(k.setSlowStop).AllowOnWorkers(),
		"kubelet-stop":      node.NewToggleFault(k.setCrashed).AllowOnWorkers(),
		"node-ip-vip":       node.NewFault(k.setVIPAsNodeIP).AllowOnWorkers(),
	}
}

// setProcessKilled kills a pod's process and keeps it down until the fault is undone. With the once flag, the
// process restarts after containerRestartDelay.
func setProcessKilled(u *services.Unit, on bool, args node.FaultArgs) error {
	if on {
		u.Kill(!args.Flag("once"))
	} else {
		u.SetHeldDown(false)
	}
	return nil
}

func (k *Kubelet) setAPIServerKilled(on bool, args node.FaultArgs) error {
	if on {
		k.oomKilled.Store(args.Flag("memory"))
	}
	return setProcessKilled(k.APIServer, on, args)
}

func (k *Kubelet) setAgentKilled(on bool, args node.FaultArgs) error {
	if on && k.Config.Agent == "" {
		return errors.New("this fault requires a lab started with --agent")
	}
	return setProcessKilled(k.agent, on, args)
}

// hangInterval is how often SIGSTOP is resent to a hanging kube-apiserver. The process may have been
// restarted, or resumed by undoing the freeze fault.
const hangInterval = 500 * time.Millisecond

// setAPIServerHanging pauses or resumes the kube-apiserver. The kernel keeps accepting connections for the paused
// process.
func (k *Kubelet) setAPIServerHanging(on bool) {
	if !on {
		k.APIServer.StopPausing()
		return
	}
	_ = k.APIServer.Signal(syscall.SIGSTOP) // if the process is not running, PausePeriodically stops it later
	k.APIServer.PausePeriodically(hangInterval, hangInterval)
}

// unreadyMarkerPath returns the path of the marker file that keeps the kube-apiserver unready, even across
// reboots.
func (k *Kubelet) unreadyMarkerPath() string { return k.Config.Path("apiserver-unready") }

func (k *Kubelet) setAPIServerUnready(on bool, _ node.FaultArgs) error {
	if k.Config.KubeAPIServer != "" {
		return errors.New("this fault is not supported with a real kube-apiserver (--kube-apiserver)")
	}
	return node.SetMarkerFile(k.unreadyMarkerPath(), on)
}

// setVIPAsNodeIP makes the kubelet use the VIP as the node's address. On Talos, this change would also
// restart the kubelet.
func (k *Kubelet) setVIPAsNodeIP(on bool, args node.FaultArgs) error {
	if !on {
		k.vipAsNodeIP.Store(nil)
	} else if vip, err := k.Config.VIPFromArgs(args); err == nil {
		k.vipAsNodeIP.Store(&vip)
	} else {
		return err
	}
	k.PublishNodeIP()
	return nil
}

// killTimeout is how long Talos waits for a service to exit before it kills the service.
const killTimeout = 10 * time.Second

// setSlowStop sets how long the kubelet takes to stop for a restart.
func (k *Kubelet) setSlowStop(on bool, args node.FaultArgs) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.slowStopTime = 0
	if on {
		k.slowStopTime = args.Duration("delay", killTimeout)
	}
	return nil
}
