//go:build linux

package machined

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/vipctl/vipctl/pkg/lab/node/services"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// apiService runs the machine's Talos API, which is the apid service.
type apiService struct {
	m      *machine
	faults *talosapi.Faults

	mu      sync.Mutex // guards the following fields
	running bool
	refused bool   // true while a fault keeps the port closed
	close   func() // closes the port; nil if the port is already closed
}

func (a *apiService) start() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.running = true
	if err := a.listen(); err != nil {
		a.m.Log.Printf("failed to start the Talos API: %v", err)
		a.m.Services.SetState("apid", machineapi.ServiceStateEvent_FAILED, err.Error(), services.Bad)
		return
	}
	a.m.Services.MarkRunning("apid")
}

func (a *apiService) stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.running = false
	a.closePort()
}

// setRefuseConnections closes the port and resets open connections if on is true. Otherwise, it reopens the port.
func (a *apiService) setRefuseConnections(on bool) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refused = on
	a.faults.SetConnectionReset(on)
	if on {
		a.closePort()
	}
	return a.listen()
}

// listen opens the port if the service is running and no fault has closed the port. The caller must hold mu.
func (a *apiService) listen() (err error) {
	if a.running && !a.refused && a.close == nil {
		a.close, err = a.m.deps.listen(a.m)
	}
	return err
}

func (a *apiService) closePort() {
	if a.close != nil {
		a.close()
		a.close = nil
	}
}

// reserveAPIPort removes the Talos API port from the ephemeral port range. Otherwise, an outgoing connection could
// take the port before the API listens. Talos does the same (internal/app/machined/pkg/controllers/runtime/kernel_param_defaults.go).
func reserveAPIPort() error {
	//nolint:forbidigo // a kernel parameter is not on the disk
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_local_reserved_ports", []byte(strconv.Itoa(talosapi.Port)), 0); err != nil {
		return fmt.Errorf("failed to reserve the Talos API port: %w", err)
	}
	return nil
}

// noLeaderReportDelay is how long the Talos API takes to report that etcd has lost its leader. On real Talos,
// the delay is 3.2-3.8s.
const noLeaderReportDelay = 3500 * time.Millisecond

// newAPIStartFunc returns a function that starts the machine's Talos API on port 50000 of all addresses.
func newAPIStartFunc(server, proxy *tls.Config, member *clientv3.Client, local func(netip.Addr) bool) func(*machine) (func(), error) {
	return func(m *machine) (func(), error) {
		noLeaderAfter := time.Duration(0)
		if m.Config.TalosTiming {
			noLeaderAfter = noLeaderReportDelay
		}
		s, err := talosapi.New(talosapi.Config{
			NoLeaderAfter: noLeaderAfter, UpgradeTime: m.Config.UpgradeTime,
			Hostname: os.Hostname, TalosVersion: m.Config.TalosVersion, Started: m.boot.Started, BootTime: m.boot.Time, BootID: m.boot.ID,
			State: m.State, Events: m.events, Logs: m.Journal.Logs, Sequencer: m, Services: apiServices{m}, Containers: m.kubelet.Containers, Dir: m.Config.Dir,
			Etcd: member, EtcdCluster: func() (*clientv3.Client, error) { return m.etcd.NewClusterClient(true) }, Capture: capturePackets,
			Kubeconfig: func() ([]byte, error) { return m.secrets.Cluster.Kubeconfig(m.Config.Cluster, *m.endpoint.Load()) }, ServerTLS: server, ProxyTLS: proxy,
			Talosconfig: func(role string, ttl time.Duration) ([]byte, error) {
				return m.secrets.Cluster.Talosconfig(m.Config.Cluster, []string{m.Config.Addr.Addr().String()}, nil, role, ttl)
			},
			EtcdVersions: m.etcd,
			HCloud:       m.Config.HCloudCall > 0, Worker: m.Config.Worker, Maintenance: m.maintenance, Faults: m.api.faults, Clock: m.clock,
			IsLocal: func(target string) bool {
				if target == m.Config.Name || target == "localhost" {
					return true
				}
				ip, err := netip.ParseAddr(strings.Trim(target, "[]"))
				return err == nil && local(ip)
			},
		})
		if err != nil {
			return nil, err
		}
		ln, err := net.Listen("tcp", fmt.Sprintf(":%d", talosapi.Port))
		if err != nil {
			s.Stop()
			return nil, err
		}
		m.Truth.Record(truth.Event{Kind: truth.Listening, Detail: netip.AddrPortFrom(m.Config.Addr.Addr(), talosapi.Port).String()})
		go func() {
			if err := s.Serve(m.api.faults.WrapListener(ln)); err != nil {
				m.Log.Printf("failed to serve the Talos API: %v", err)
			}
		}()
		return s.Stop, nil
	}
}

// apiServices lets Talos API clients list and control the machine's services.
type apiServices struct{ m *machine }

// List returns the status of every service.
func (s apiServices) List() []*machineapi.ServiceInfo { return s.m.Services.List() }

// RestartKubelet restarts the kubelet.
func (s apiServices) RestartKubelet(ctx context.Context) error {
	return s.runUnlessShuttingDown(func() { s.m.kubelet.Restart(ctx) })
}

// StartKubelet starts the kubelet if it is not running.
func (s apiServices) StartKubelet() error { return s.runUnlessShuttingDown(s.m.kubelet.Start) }

var errShuttingDown = errors.New("the node is shutting down")

func (s apiServices) runUnlessShuttingDown(do func()) error {
	if s.m.GoingDown() {
		return errShuttingDown
	}
	do()
	return nil
}
