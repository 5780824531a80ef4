//go:build linux

package etcd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/pkg/v3/idutil"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"google.golang.org/grpc"

	"github.com/vipctl/vipctl/pkg/lab/process"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// segmentBytes is the size of a write-ahead log segment. etcd preallocates two segments, so the default of 64
// MB would use 123 MB of a node's in-memory disk.
const segmentBytes = 4 << 20

// Main is the entry point of the process that Command starts. It returns the exit code, which is 0 after a
// graceful stop by SIGTERM. It records VIP election events, and truth.EtcdReady once the member serves
// linearizable reads, which requires quorum.
func Main(configPath string) int {
	cfg, err := process.ReadConfig[Config](process.Etcd, configPath)
	if err != nil {
		return reportFatalError(err)
	}
	// Ctrl-C in the terminal is meant for the user's command, not for lab processes.
	signal.Ignore(syscall.SIGINT)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	log := process.InheritedEventLog()
	defer func() { _ = log.Close() }()
	wal.SegmentSizeBytes = segmentBytes
	events := truth.NewWriter(cfg.Name, log)
	err = Serve(ctx, cfg, events, func() { events.Record(truth.Event{Kind: truth.EtcdReady}) })
	if err != nil {
		return reportFatalError(err)
	}
	return 0
}

// reportFatalError logs the error in the format that etcd uses for startup failures, and returns the exit code.
func reportFatalError(err error) int {
	line, _ := json.Marshal(map[string]string{"level": "fatal", "ts": time.Now().UTC().Format(time.RFC3339Nano), "msg": "etcd failed", "error": err.Error()})
	fmt.Fprintln(os.Stderr, string(line))
	return 1
}

// Serve runs the member in this process until ctx is done. It then stops the member gracefully, transferring
// leadership first. Serve returns an error if the member stops unexpectedly, for example because it was
// removed from the cluster.
//
// If ready is not nil, it is called when the member serves linearizable reads. If rec is not nil, it receives
// the VIP election events.
func Serve(ctx context.Context, cfg Config, rec truth.Recorder, ready func()) error {
	embedded := embedConfig(cfg)
	var err error
	if embedded.TickMs, embedded.ElectionMs, err = ParseTimingArgs(cfg.Args); err != nil {
		return err
	}
	if rec != nil {
		embedded.GRPCAdditionalServerOptions = append(embedded.GRPCAdditionalServerOptions, keepAliveRecorderOption(rec))
	}
	started := make(chan uint64, 1) // receives the member's ID
	if cfg.Clock != 0 {
		embedded.GRPCAdditionalServerOptions = append(embedded.GRPCAdditionalServerOptions, skewedLeaseIDOption(cfg.Clock, started))
	}
	server, err := embed.StartEtcd(embedded)
	if err != nil {
		return fmt.Errorf("failed to start etcd member %s: %w", cfg.Name, err)
	}
	started <- uint64(server.Server.MemberID())
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := func() {}
	if rec != nil {
		if stop, err = recordElections(ctx, server.Server, rec); err != nil {
			server.Close()
			return fmt.Errorf("member %s: %w", cfg.Name, err)
		}
	}
	go notifyWhenReady(ctx, server, ready)
	if cfg.Stalled {
		go dropPeerMessages(server.Server)
	}
	select {
	case <-ctx.Done():
		stop()
		server.Close()
		return nil
	case err := <-server.Err():
		stop()
		server.Close()
		return fmt.Errorf("member %s: %w", cfg.Name, err)
	case <-server.Server.StopNotify():
		stop()
		go server.Close() // in the background, because it waits up to 7 s for connections
		return errors.New("etcd member " + cfg.Name + " stopped unexpectedly")
	}
}

// skewedLeaseIDOption returns a server option that generates lease IDs as if the member's clock had been offset
// when the member started.
func skewedLeaseIDOption(offset time.Duration, started <-chan uint64) grpc.ServerOption {
	ids := sync.OnceValue(func() *idutil.Generator {
		return idutil.NewGenerator(uint16(<-started), time.Now().Add(offset)) // as in etcd
	})
	return grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		if grant, ok := req.(*pb.LeaseGrantRequest); ok && grant.ID == 0 {
			grant.ID = int64(ids().Next() & math.MaxInt64) // as in etcd
		}
		return handler(ctx, req)
	})
}

// dropPeerMessages makes the member drop all peer messages once it is ready. The member then keeps reporting
// its last known state, including the leader.
func dropPeerMessages(server *etcdserver.EtcdServer) {
	select {
	case <-server.StopNotify():
	case <-server.ReadyNotify():
		for _, m := range server.Cluster().Members() {
			if m.ID != server.MemberID() {
				server.CutPeer(m.ID)
			}
		}
	}
}

func notifyWhenReady(ctx context.Context, server *embed.Etcd, ready func()) {
	if ready == nil {
		return
	}
	select {
	case <-ctx.Done():
		return
	case <-server.Server.StopNotify():
		return
	case <-server.Server.ReadyNotify():
	}
	for ctx.Err() == nil {
		if server.Server.LinearizableReadNotify(ctx) == nil {
			ready()
			return
		}
	}
}

func embedConfig(cfg Config) *embed.Config {
	e := embed.NewConfig()
	e.Name, e.Dir = cfg.Name, cfg.Dir
	e.AdvertisePeerUrls, e.ListenPeerUrls = []url.URL{cfg.peerURL(cfg.Addr)}, nil
	e.AdvertiseClientUrls, e.ListenClientUrls = []url.URL{cfg.clientURL(cfg.Addr)}, nil
	listen := cfg.Listen
	if len(listen) == 0 {
		listen = []netip.Addr{cfg.Addr}
	}
	for _, addr := range listen {
		e.ListenClientUrls = append(e.ListenClientUrls, cfg.clientURL(addr))
		if len(cfg.Listen) == 0 || !addr.IsLoopback() {
			e.ListenPeerUrls = append(e.ListenPeerUrls, cfg.peerURL(addr))
		}
	}
	e.InitialCluster = cfg.initialCluster()
	e.ClusterState = embed.ClusterStateFlagNew
	if cfg.Join || wal.Exist(filepath.Join(e.Dir, "member", "wal")) {
		e.ClusterState = embed.ClusterStateFlagExisting
	}
	files := cfg.Files
	e.ClientTLSInfo = transport.TLSInfo{
		CertFile: files.Cert, KeyFile: files.Key, TrustedCAFile: files.CA, ClientCertAuth: true,
	}
	e.PeerTLSInfo = transport.TLSInfo{
		CertFile: files.PeerCert, KeyFile: files.PeerKey, TrustedCAFile: files.CA, ClientCertAuth: true,
	}
	// An embedded server does not set this default. A zero value would log a warning for every request.
	e.WarningUnaryRequestDuration = embed.DefaultWarningUnaryRequestDuration
	e.LogLevel, e.LogFormat, e.LogOutputs = "info", "json", []string{embed.StdErrLogOutput}
	return e
}
