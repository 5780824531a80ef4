//go:build linux

package machined

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
	"github.com/vipctl/vipctl/pkg/lab/operator"
	"github.com/vipctl/vipctl/pkg/lab/pki"
	"github.com/vipctl/vipctl/pkg/lab/process"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// Main runs a machine. The process must be PID 1 in its own PID, network, mount and UTS namespaces, and must
// inherit the truth log and the control socket (see package process).
//
// Main returns node.ExitReboot, node.ExitPowerOff or node.ExitReset. It returns 1 if the machine fails to
// start or the supervisor has exited. The caller must exit with the returned code, which terminates all of
// the machine's processes.
func Main(configPath string) int {
	logger := log.New(os.Stderr, "", log.LstdFlags|log.Lmicroseconds)
	code, err := powerOn(configPath, logger)
	if err != nil {
		logger.Printf("machine: %v", err)
		return 1
	}
	return code
}

// powerOn sets up the machine, runs it and returns its exit code.
func powerOn(configPath string, logger *log.Logger) (int, error) {
	ignoreSignals()
	cfg, err := process.ReadConfig[node.Config](process.Machine, configPath)
	if err != nil {
		return 1, err
	}
	truthLog := process.InheritedEventLog()
	unix.CloseOnExec(process.TruthFD) // child processes receive it explicitly through ExtraFiles
	rec := truth.NewWriter(cfg.Name, truthLog)
	ctl, err := newControlConn(os.NewFile(process.ControlFD, "control"))
	if err != nil {
		return 1, err
	}
	if err := setUpNamespaces(cfg.Name); err != nil {
		return 1, err
	}
	if err := reserveAPIPort(); err != nil {
		logger.Print(err) // a port conflict is rare, so the machine can boot anyway
	}
	if cfg.Clock, err = ctl.setUpWhenLinkReady(func() error { return setUpLinks(cfg) }); err != nil {
		return 1, err
	}
	mark, err := recordBoot(cfg.Dir, cfg.Link, time.Now())
	if err != nil {
		return 1, fmt.Errorf("failed to record the boot: %w", err)
	}
	if err := (node.Firewall{}).Enforce(cfg.Dir); err != nil {
		return 1, fmt.Errorf("failed to clear the previous boot's firewall: %w", err)
	}
	cfg.InitialTalosVersion = cfg.TalosVersion
	image, err := selectBootImage(cfg)
	if err != nil {
		return 1, err
	}
	cfg.TalosVersion, cfg.Schematic = image.Version, image.Schematic
	m, err := newMachine(cfg, rec, logger, mark)
	if err != nil {
		return 1, err
	}
	return m.startAndRun(ctl, truthLog)
}

// startAndRun starts the machine's components and the control socket handler, and runs the machine until it
// exits.
func (m *machine) startAndRun(ctl *controlConn, truthLog *os.File) (int, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	addresses := &resources.Addresses{State: m.State, Events: m.events, Grown: m.renewCertificates}
	prepare := m.setUpConfiguredNode
	if m.maintenance {
		prepare = m.setUpMaintenanceNode
	}
	if err := prepare(ctx, truthLog, addresses); err != nil {
		return 1, err
	}
	m.refuseTime = refuseTime
	run := func(do func() error) {
		if err := do(); err != nil {
			m.Log.Printf("%v", err)
			m.requestExit(1)
		}
	}
	go run(func() error { return addresses.WatchKernelState(ctx) })
	go run(func() error { return ctl.serve((&faultInjector{m: m}).handleOrder) })
	return m.run(ctx), nil
}

// setUpConfiguredNode creates the components of a node that has a machine configuration.
func (m *machine) setUpConfiguredNode(ctx context.Context, truthLog *os.File, addresses *resources.Addresses) error {
	secrets, err := m.issueCertificates()
	if err != nil {
		return err
	}
	m.secrets = secrets
	var member *clientv3.Client
	if !m.Config.Worker {
		if member, err = etcd.NewClient(secrets.Etcd, etcd.ClientURL(m.Config.EtcdLoopbackAddr())); err != nil {
			return err
		}
	}
	m.Launch = func(cmd *exec.Cmd, log io.Writer) (services.Proc, error) {
		return m.Journal.StartProcess(cmd, log, truthLog)
	}
	m.etcd.ConfigureClient(secrets.Etcd, member)
	m.etcd.RenewPeer = func(ttl time.Duration) error {
		return secrets.Cluster.RenewEtcdPeerCertificate(secrets.Etcd, m.Config.Name, m.Config.Addrs(), ttl)
	}
	m.kubelet.ConfigureClients(secrets.NodeFiles)
	m.deps.operator = func(ctx context.Context, vip node.VIP) error {
		return operator.Run(ctx, m.operatorConfig(vip))
	}
	m.deps.listen = newAPIStartFunc(secrets.server, secrets.proxy, member, addresses.Has)
	go m.State.DiscoverPeers(ctx, secrets.proxy)
	return nil
}

// ignoreSignals discards signals that are not meant for the machine, such as Ctrl-C from a terminal. It
// handles the signals rather than calling signal.Ignore, because child processes inherit ignored signals.
func ignoreSignals() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, unix.SIGINT, unix.SIGTERM, unix.SIGHUP)
	go func() {
		for range signals {
		}
	}()
}

// secretFiles are the node's certificates and keys.
type secretFiles struct {
	pki.NodeFiles
	etcdDir       *os.Root // stays writable after the directory is made read-only
	apid          *apidCertificate
	server, proxy *tls.Config // apid's TLS configurations for serving clients and for proxying to other nodes
}

// makeReadOnly remounts the directory read-only for all of the node's processes.
func makeReadOnly(dir string) error {
	err := unix.Mount(dir, dir, "", unix.MS_BIND, "")
	if err == nil {
		err = unix.Mount("", dir, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV, "")
	}
	if err != nil {
		return fmt.Errorf("failed to make %s read-only: %w", dir, err)
	}
	return nil
}

// issueCertificates reads the cluster secrets and issues the node's certificates for this boot.
func (m *machine) issueCertificates() (*secretFiles, error) {
	cluster, err := pki.ReadFile(m.Config.Secrets)
	if err != nil {
		return nil, err
	}
	own := m.Config.Addrs()
	s := &secretFiles{Cluster: cluster, apid: &apidCertificate{cluster: cluster, hostname: m.Config.Name, addrs: own}}
	if s.proxy, err = cluster.TalosProxyTLS(); err != nil {
		return nil, fmt.Errorf("apid client certificate: %w", err)
	}
	if s.server, err = cluster.TalosServerTLS(m.Config.Name, own); err != nil {
		return nil, fmt.Errorf("apid certificate: %w", err)
	}
	s.server.Certificates, s.server.GetCertificate = nil, s.apid.getCertificate
	if m.Config.Worker {
		return s, nil
	}
	if s.Etcd, err = cluster.WriteEtcdFiles(m.Config.Path("pki", "etcd"), m.Config.Name, append(own, m.Config.ReplacementAddr().Addr())); err != nil {
		return nil, fmt.Errorf("etcd certificates: %w", err)
	}
	if s.etcdDir, err = os.OpenRoot(m.Config.Path("pki", "etcd")); err != nil {
		return nil, fmt.Errorf("etcd certificates: %w", err)
	}
	if m.Config.Agent != "" {
		if err := makeReadOnly(m.Config.Path("pki", "etcd")); err != nil {
			return nil, err
		}
	}
	if s.APIServer, err = cluster.WriteAPIServerFiles(m.Config.Path("pki", "apiserver"), m.Config.Name, own); err != nil {
		return nil, fmt.Errorf("kube-apiserver certificates: %w", err)
	}
	if s.ServiceAccount, err = cluster.WriteServiceAccountKey(m.Config.Path("pki", "apiserver")); err != nil {
		return nil, fmt.Errorf("service account key: %w", err)
	}
	return s, nil
}
