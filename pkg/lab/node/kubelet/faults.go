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
		"agent-kill":        node.Either(k.killAgent),
		"apiserver-absent":  node.Toggle(k.removeAPIServer),
		"apiserver-hang":    node.Toggle(k.hangAPIServer),
		"apiserver-kill":    node.Either(k.killAPIServer),
		"apiserver-unready": node.Either(k.makeUnready),
		"kubelet-stop":      node.Toggle(k.crash).ForWorkers(),
		"node-ip-vip":       node.Either(k.useVIPAsNodeIP).ForWorkers(),
	}
}

// kill kills a pod's process and keeps it down, or lets the kubelet start it again after containerRestartDelay.
func kill(u *services.Unit, on bool, args node.FaultArgs) error {
	if on {
		u.Kill(!args.Flag("once"))
	} else {
		u.Hold(false)
	}
	return nil
}

func (k *Kubelet) killAPIServer(on bool, args node.FaultArgs) error {
	if on {
		k.lacksMemory.Store(args.Flag("memory"))
	}
	return kill(k.APIServer, on, args)
}

func (k *Kubelet) killAgent(on bool, args node.FaultArgs) error {
	if on && k.Config.Agent == "" {
		return errors.New("this fault requires a lab started with --agent")
	}
	return kill(k.agent, on, args)
}

// hangInterval is how often a hanging kube-apiserver is stopped again: it can have been restarted, and undoing
// the fault freeze continues every process.
const hangInterval = 500 * time.Millisecond

// hangAPIServer stops the kube-apiserver; the kernel still accepts connections.
func (k *Kubelet) hangAPIServer(on bool) {
	if !on {
		k.APIServer.Steady()
		return
	}
	_ = k.APIServer.Signal(syscall.SIGSTOP) // if it is not running, it is stopped later
	k.APIServer.Stutter(hangInterval, hangInterval)
}

// unreadyFile is the file on the node's disk that makes its kube-apiserver not ready, also after a reboot.
func (k *Kubelet) unreadyFile() string { return k.Config.Path("apiserver-unready") }

func (k *Kubelet) makeUnready(on bool, _ node.FaultArgs) error {
	if k.Config.KubeAPIServer != "" {
		return errors.New("this fault is not supported with a real kube-apiserver (--kube-apiserver)")
	}
	return node.SetFile(k.unreadyFile(), on)
}

// useVIPAsNodeIP makes the kubelet use the VIP as the node's address. Talos would restart the kubelet for that.
func (k *Kubelet) useVIPAsNodeIP(on bool, args node.FaultArgs) error {
	if !on {
		k.vipAsNodeIP.Store(nil)
	} else if vip, err := k.Config.FaultVIP(args); err == nil {
		k.vipAsNodeIP.Store(&vip)
	} else {
		return err
	}
	k.PublishNodeIP()
	return nil
}
