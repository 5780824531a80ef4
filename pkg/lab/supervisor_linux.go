package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/signal"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/apiserver"
	"github.com/vipctl/vipctl/pkg/lab/bmc"
	"github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/l2"
	"github.com/vipctl/vipctl/pkg/lab/netns"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/machined"
	"github.com/vipctl/vipctl/pkg/lab/node/member"
	"github.com/vipctl/vipctl/pkg/lab/pki"
	"github.com/vipctl/vipctl/pkg/lab/process"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// workstationName is the workstation's hostname and the name of its switch port.
const workstationName = "workstation"

// supervisor is PID 1 of a lab. When the supervisor exits, the kernel kills every process in the lab.
type supervisor struct {
	spec  Spec
	files labFiles
	ctx   context.Context // canceled when the lab stops
	stop  context.CancelFunc

	clusterID   string
	log         *truth.Log
	segments    []*l2.Switch // in the order of Spec.segments
	reaper      *reaper
	workstation *workstation
	faults      *faultInjector
}

// RunProcess runs one of the lab's processes and returns its exit code. Package process defines the roles and
// the file descriptors that each role inherits.
func RunProcess(role string, args []string) int {
	run, ok := map[string]func(string) int{
		process.Supervisor: runSupervisor,
		process.Machine:    machined.Main,
		process.Etcd:       etcd.Main,
		process.APIServer:  apiserver.Main,
	}[role]
	if !ok || len(args) != 1 {
		fmt.Fprintf(os.Stderr, "error: invalid lab process %q with %d arguments\n", role, len(args))
		return 2
	}
	return run(args[0])
}

// runSupervisor runs the supervisor and returns its exit code. Errors are printed in the format that
// supervisorProcess.exitError parses.
func runSupervisor(arg string) int {
	err := supervise(arg)
	if err == nil {
		return 0
	}
	fmt.Fprintf(os.Stderr, "error: %s\n", strings.ReplaceAll(err.Error(), "\n", "; "))
	if h, ok := errors.AsType[hintedError](err); ok {
		fmt.Fprintf(os.Stderr, "hint: %s\n", h.Hint())
	}
	return 1
}

// supervise builds the lab, powers on the nodes and serves clients until the lab is stopped.
func supervise(arg string) error {
	var args supervisorArgs
	if err := json.Unmarshal([]byte(arg), &args); err != nil {
		return fmt.Errorf("failed to read the lab's arguments: %w", err)
	}
	ctx, end := signal.NotifyContext(context.Background(), unix.SIGTERM, unix.SIGINT)
	defer end()
	dir, err := prepareHost(args.Visible...)
	if err != nil {
		return err
	}
	host, err := inheritListener()
	if err != nil {
		return err
	}
	go func() {
		if !waitForParentToDetach(os.NewFile(lifelineFD, "lifeline")) {
			end()
		}
	}()
	s := &supervisor{spec: args.Spec, files: labFiles{dir}, ctx: ctx, stop: end, log: &truth.Log{}, reaper: newReaper()}
	if err := s.build(); err != nil {
		return err
	}
	go s.reaper.run(ctx)
	go s.serve(host)
	for _, p := range s.spec.nodeLayouts() {
		s.faults.machines[p.Name].powerOn(0)
	}
	<-ctx.Done()
	s.killAll()
	return nil
}

// inheritListener takes over the listening socket that launch created.
func inheritListener() (*net.UnixListener, error) {
	f := os.NewFile(listenerFD, "listener")
	defer func() { _ = f.Close() }()
	l, err := net.FileListener(f)
	if err != nil {
		return nil, fmt.Errorf("failed to inherit the lab's control socket: %w", err)
	}
	// SO_PEERCRED reports the PID of the last process that called listen(2). Call it again so that clients
	// get the supervisor's PID.
	if err := unix.Listen(listenerFD, unix.SOMAXCONN); err != nil {
		return nil, fmt.Errorf("failed to inherit the lab's control socket: %w", err)
	}
	return l.(*net.UnixListener), nil
}

// build creates all lab components and leaves the nodes powered off.
func (s *supervisor) build() error {
	cluster, err := pki.New(s.spec.TalosVersion, time.Now())
	if err != nil {
		return fmt.Errorf("failed to generate the cluster secrets: %w", err)
	}
	s.clusterID = cluster.Bundle().Cluster.ID
	password, err := s.files.write(s.spec, cluster)
	if err != nil {
		return err
	}
	if err := installVipctlBinary(s.files.dir); err != nil {
		return err
	}
	r, events, err := os.Pipe()
	if err != nil {
		return fmt.Errorf("failed to create the event log pipe: %w", err)
	}
	var watch []netip.AddrPort
	for _, vip := range s.spec.VIPs {
		watch = append(watch, netip.AddrPortFrom(vip, s.spec.APIServerPort))
	}
	for range s.spec.segments() {
		s.segments = append(s.segments, l2.New(s.log, watch...))
	}
	s.faults = &faultInjector{spec: s.spec, segments: s.segments, log: s.log, machines: make(map[string]*machine)}
	s.log.OnRecord(s.handleEvent)
	go s.log.RecordFrom(r)
	if err := netns.SetLinkUp("lo"); err != nil {
		return explainNamespaceError(err, readSysctl)
	}
	if err := s.buildWorkstation(); err != nil {
		return err
	}
	for _, p := range s.spec.nodeLayouts() {
		if err := s.buildNode(p, events, password, cluster); err != nil {
			return err
		}
	}
	return nil
}

// handleEvent notifies the switches and the fault injector of the events that affect them.
func (s *supervisor) handleEvent(e truth.Event) {
	switch e.Kind {
	case truth.AddressRemoved:
		for _, sw := range s.segments {
			sw.ResetResponseTracking(e.Node)
		}
	case truth.PowerOn:
		go s.faults.handlePowerOn(e.Node) // asynchronous, because the machine holds its lock while recording the event
	}
}

// buildWorkstation creates the workstation. The supervisor also listens in the workstation's network
// namespace, so that commands on the workstation can control the lab.
func (s *supervisor) buildWorkstation() error {
	ns, err := s.buildHost(workstationName, workstationHost, s.spec.workstationLinks()...)
	if err != nil {
		return err
	}
	if s.spec.Subnets == 2 {
		if err := ns.Do(netns.EnableForwarding); err != nil {
			return err
		}
	}
	s.workstation = &workstation{ns: ns, bin: s.files.path("bin"), env: s.files.environment(s.spec), reaper: s.reaper}
	return ns.Do(func() error {
		l, err := listenSocket(s.spec.Name)
		if err != nil {
			return err
		}
		go s.serve(l)
		return nil
	})
}

// buildHost creates a network namespace and attaches its interfaces to the switches. n is the host number in
// the host's addresses.
func (s *supervisor) buildHost(name string, n int, links ...link) (*netns.Namespace, error) {
	ns, err := netns.New()
	if err != nil {
		return nil, explainNamespaceError(err, readSysctl)
	}
	for i, l := range links {
		end := vethName(fmt.Sprintf("host.%d", n), i)
		if err := netns.CreateVethPair(netns.Cable{Name: end, PeerNS: ns, Peer: l.Name, PeerMAC: s.spec.mac(n)}); err != nil {
			return nil, explainNamespaceError(err, readSysctl)
		}
		if err := ns.Do(func() error { return netns.ConfigureLink(l.Name, l.Addrs...) }); err != nil {
			return nil, err
		}
		if _, err := s.segments[l.Segment].Attach(name, end); err != nil {
			return nil, err
		}
	}
	return ns, nil
}

// buildNode creates a powered-off node and its BMC.
func (s *supervisor) buildNode(p nodeLayout, events *os.File, password string, cluster *pki.Cluster) error {
	dir := s.files.nodeDir(p.Name)
	cfg := node.Config{
		Cluster: s.spec.Name, Name: p.Name, Worker: p.Worker,
		Link: p.Links[0].Name, Addr: p.Links[0].Addrs[0], Gateways: s.spec.gateways(p),
		VIPs: s.spec.configuredVIPs(p), AllVIPs: s.spec.VIPs, ConfigStyle: s.spec.configStyle(),
		LeaseTTL: s.spec.LeaseTTL, HCloudCall: s.spec.HCloudCall, VIPTraffic: s.spec.VIPTraffic, TalosTiming: s.spec.TalosTiming,
		TalosVersion: s.spec.TalosVersion, KubernetesVersion: kubernetesVersionFor(s.spec.TalosVersion),
		Dir: dir + "/disk", EtcdVersions: s.files.etcdVersionsPath(),
		Secrets: s.files.secretsPath(), KubeAPIServer: s.spec.KubeAPIServer,
		APIServerPort: s.spec.APIServerPort, NoKubePrism: s.spec.NoKubePrism, Endpoint: s.spec.endpointHost(),
		APIServerStartTime: s.spec.apiServerStartTime(), KubeletDelay: s.spec.KubeletDelay, UpgradeTime: s.spec.UpgradeTime,
		EtcdArgs: s.spec.EtcdArgs, EtcdListenSubnets: s.spec.EtcdListenSubnets,
		Agent: s.spec.Agent, AgentCapabilities: s.spec.AgentCapabilities || s.spec.AgentResetConnections,
		AgentResetConnections: s.spec.AgentResetConnections,
	}
	for _, l := range p.Links {
		cfg.Links = append(cfg.Links, l.Link)
	}
	for _, q := range s.spec.nodeLayouts() {
		if peer := (node.Peer{Name: q.Name, Addr: q.Addr, IsSpare: q.IsSpare}); q.Worker {
			cfg.Workers = append(cfg.Workers, peer)
		} else {
			cfg.Peers = append(cfg.Peers, peer)
		}
	}
	m, err := newMachine(p, cfg, dir, s.spec.BootTime,
		machineEnv{truth: s.log, events: events, segments: s.segments, reaper: s.reaper, onExit: s.faults.handleMachineExit})
	if err != nil {
		return err
	}
	if p.IsSpare {
		if err := s.files.prepareSpareNode(cfg, cluster); err != nil {
			return err
		}
	}
	if s.spec.NoBootstrap && !p.Worker {
		if err := member.WipeEtcdData(cfg.Dir); err != nil {
			return err
		}
	}
	s.faults.machines[p.Name] = m
	systemUUID, serial := cfg.HardwareIDs()
	return s.buildBMC(p, bmc.New(bmc.System{Name: p.Name, UUID: systemUUID, Serial: serial}, m, bmcUser, password))
}

// buildBMC starts the node's BMC on a separate switch port, so that the BMC is reachable while the node is
// off. The listening socket keeps the BMC's network namespace alive.
func (s *supervisor) buildBMC(p nodeLayout, service http.Handler) error {
	ns, err := s.buildHost("bmc-"+p.Name, int(p.BMC.As4()[3]),
		link{Name: nodeLink, Addrs: []netip.Prefix{netip.PrefixFrom(p.BMC, Network.Bits())}})
	if err != nil {
		return err
	}
	defer func() { _ = ns.Close() }()
	return ns.Do(func() error {
		l, err := net.Listen("tcp", netip.AddrPortFrom(p.BMC, 80).String())
		if err != nil {
			return fmt.Errorf("failed to start the BMC for %s: %w", p.Name, err)
		}
		server := &http.Server{Handler: service, ReadHeaderTimeout: 10 * time.Second}
		go func() { _ = server.Serve(l) }()
		return nil
	})
}

// killAll kills every process in the lab except the supervisor, and waits until they have exited.
func (s *supervisor) killAll() {
	for {
		others := false
		for _, p := range listProcesses() {
			if p.pid != os.Getpid() && p.state != 'Z' {
				others = true
			}
		}
		if !others {
			return
		}
		// When called from PID 1, kill(-1) signals every other process in the PID namespace.
		_ = unix.Kill(-1, unix.SIGKILL)
		time.Sleep(time.Millisecond)
	}
}
