//go:build linux

package kubelet

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/apiserver"
	"github.com/vipctl/vipctl/pkg/lab/background"
	"github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/pki"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// listenPollInterval is how often the lab checks whether a real kube-apiserver is listening or ready. The
// emulated kube-apiserver records those events itself.
const listenPollInterval = 20 * time.Millisecond

// apiserverStartTime returns how long the nth kube-apiserver process of this boot takes to become ready.
func (k *Kubelet) apiserverStartTime(nth int) time.Duration {
	if k.Config.FirstBoot && nth <= 1 {
		return 0
	}
	return k.Config.APIServerStartTime
}

// apiserverCommand returns the command that runs the real or the emulated kube-apiserver for the nth time.
func (k *Kubelet) apiserverCommand(nth int, settings node.APIServerSettings) (*exec.Cmd, error) {
	if k.Config.KubeAPIServer != "" {
		return realAPIServerCommand(k.Config, k.files, settings)
	}
	return apiserver.Command(apiserver.Config{
		Node: k.Config.Name, Files: k.files.APIServer, Etcd: k.files.Etcd, KubernetesVersion: k.Config.KubernetesVersion,
		Advertise: k.Config.APIServerAddr(), EtcdEndpoint: etcd.ClientURL(k.Config.EtcdLoopbackAddr()),
		UnreadyFile: k.unreadyMarkerPath(), OpenHealth: k.Config.AsConfigured().HasChange(node.OpenHealth),
		StartTime: k.apiserverStartTime(nth),
	}, k.Config.Path("apiserver.json"))
}

// realAPIServerCommand returns the command that runs a real kube-apiserver.
func realAPIServerCommand(cfg node.Config, s pki.NodeFiles, settings node.APIServerSettings) (*exec.Cmd, error) {
	admission, err := writeAdmissionConfig(cfg, s.Cluster)
	if err != nil {
		return nil, err
	}
	args := append(resources.APIServerArgs(cfg, settings.Endpoint, cfg.Addr.Addr().String()),
		"--authorization-mode=Node,RBAC", "--etcd-servers="+etcd.ClientURL(cfg.EtcdLoopbackAddr()), "--etcd-cafile="+s.Etcd.CA,
		"--etcd-certfile="+s.Etcd.ClientCert, "--etcd-keyfile="+s.Etcd.ClientKey,
		"--client-ca-file="+s.APIServer.CA, "--tls-cert-file="+s.APIServer.Cert, "--tls-private-key-file="+s.APIServer.Key,
		"--service-account-key-file="+s.ServiceAccount, "--service-account-signing-key-file="+s.ServiceAccount,
		"--cert-dir="+cfg.Path("pki", "apiserver"), "--admission-control-config-file="+admission,
	)
	return exec.Command(cfg.KubeAPIServer, settings.Args.MergeInto(args)...), nil
}

// writeAdmissionConfig writes the admission control configuration from the node's machine configuration to a
// file, and returns the path.
func writeAdmissionConfig(cfg node.Config, cluster *pki.Cluster) (path string, err error) {
	talos, err := node.MachineConfig(cfg, cluster.Bundle())
	if err != nil {
		return "", err
	}
	plugins := []map[string]any{}
	for _, p := range talos.Cluster().APIServer().AdmissionControl() {
		plugins = append(plugins, map[string]any{"name": p.Name(), "configuration": p.Configuration()})
	}
	data, err := json.Marshal(map[string]any{
		"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration", "plugins": plugins,
	})
	if err != nil {
		return "", err
	}
	path = cfg.Path("admission-control-config.yaml")
	return path, node.WriteFile(path, data)
}

// newListenEventHooks returns start and exit hooks for a real kube-apiserver. The hooks record an event when the
// server starts listening, and another event when the readiness probe first succeeds.
func newListenEventHooks(
	ctx context.Context, cfg node.Config, rec truth.Recorder, probe func(context.Context) error,
) (up func(), down func(wanted bool)) {
	var stop context.CancelFunc
	up = func() {
		var run context.Context
		run, stop = context.WithCancel(ctx)
		go func() {
			awaitListening(run, cfg, rec)
			awaitReady(run, probe, rec)
		}()
	}
	return up, func(bool) { stop() }
}

func awaitListening(ctx context.Context, cfg node.Config, rec truth.Recorder) {
	addr := cfg.APIServerAddr().String()
	for background.Sleep(ctx, listenPollInterval) {
		conn, err := net.DialTimeout("tcp", addr, listenPollInterval)
		if err == nil {
			_ = conn.Close()
			rec.Record(truth.Event{Kind: truth.Listening, Detail: addr})
			return
		}
	}
}

func awaitReady(ctx context.Context, probe func(context.Context) error, rec truth.Recorder) {
	for background.Sleep(ctx, listenPollInterval) {
		if probe(ctx) == nil {
			rec.Record(truth.Event{Kind: truth.APIServerReady})
			return
		}
	}
}

// readinessProbe returns a function that probes the kube-apiserver's /readyz endpoint.
func readinessProbe(cfg node.Config, files pki.APIServerFiles) func(context.Context) error {
	url := "https://" + cfg.APIServerAddr().String() + "/readyz"
	client := sync.OnceValues(func() (*http.Client, error) {
		tls, err := files.ClientTLS()
		return &http.Client{Transport: &http.Transport{TLSClientConfig: tls}}, err
	})
	return func(ctx context.Context) error {
		client, err := client()
		if err != nil {
			return err
		}
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		_ = resp.Body.Close() // only the status matters
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", url, resp.Status)
		}
		return nil
	}
}

// etcdUser is the UID that owns the etcd certificates on Talos.
const etcdUser = 60

// agentCommand returns the command that runs the vipctl agent. Unless AgentCapabilities is set, the agent
// runs as etcdUser without any capabilities on the node.
func (k *Kubelet) agentCommand() *exec.Cmd {
	cmd := exec.Command(k.Config.Agent, "agent", "--certificates", k.Config.Path("pki", "etcd"))
	cmd.Args[0] = "vipctl"
	if k.Config.AgentResetConnections {
		cmd.Args = append(cmd.Args, "--reset-connections")
	}
	if !k.Config.AgentCapabilities {
		user := func(id int) []syscall.SysProcIDMap {
			return []syscall.SysProcIDMap{{ContainerID: etcdUser, HostID: id, Size: 1}}
		}
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUSER, UidMappings: user(os.Geteuid()), GidMappings: user(os.Getegid())}
	}
	return cmd
}
