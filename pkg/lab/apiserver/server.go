//go:build linux

package apiserver

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/vipctl/vipctl/pkg/lab/background"
	"github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/pki"
	"github.com/vipctl/vipctl/pkg/lab/process"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// stopTimeout is how long in-flight requests can continue after SIGTERM. Watches end immediately.
const stopTimeout = 500 * time.Millisecond

// DrainSignal makes the server close its port and keep serving its open watches until SIGTERM or SIGKILL. A
// real kube-apiserver does that on SIGTERM. The separate signal keeps the lab's reboots fast.
const DrainSignal = syscall.SIGHUP

// Main is the entry point of the process that Command starts. It returns the exit code, which is 0 after a
// graceful stop by SIGTERM.
func Main(configPath string) int {
	cfg, err := process.ReadConfig[Config](process.APIServer, configPath)
	if err != nil {
		return reportFatalError(err)
	}
	// Ctrl-C in the terminal is meant for the user's command, not for lab processes.
	signal.Ignore(syscall.SIGINT)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	draining, stopDraining := signal.NotifyContext(ctx, DrainSignal)
	defer stopDraining()
	events := process.InheritedEventLog()
	defer func() { _ = events.Close() }()
	fmt.Fprintf(os.Stderr, "%s       1 server.go:1] the lab's stand-in for kube-apiserver serves on %s\n", time.Now().UTC().Format("I0102 15:04:05.000000"), cfg.listenAddress())
	if err := serve(draining, ctx.Done(), cfg, truth.NewWriter(cfg.Node, events)); err != nil {
		return reportFatalError(err)
	}
	return 0
}

func reportFatalError(err error) int {
	fmt.Fprintln(os.Stderr, "apiserver:", err)
	return 1
}

// Serve runs the API server in this process until ctx is done. It records a truth.Listening event once the
// server is listening, and a truth.APIServerReady event once the server is ready.
func Serve(ctx context.Context, cfg Config, events truth.Recorder) error {
	return serve(ctx, ctx.Done(), cfg, events)
}

// serve accepts connections until ctx is done, and then serves the open watches until exit is closed.
func serve(ctx context.Context, exit <-chan struct{}, cfg Config, events truth.Recorder) error {
	start := newStartup(time.Now(), cfg.StartTime)
	cert, authorities, err := cfg.Files.ServerTLS()
	if err != nil {
		return fmt.Errorf("certificates: %w", err)
	}
	client, err := etcd.NewClient(cfg.Etcd, cfg.EtcdEndpoint)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	if !background.Sleep(ctx, time.Until(start.listenAt)) {
		return nil
	}
	listener, err := net.Listen("tcp", cfg.listenAddress())
	if err != nil {
		return err
	}
	events.Record(truth.Event{Kind: truth.Listening, Detail: listener.Addr().String()})
	if !background.Sleep(ctx, time.Until(start.serveAt)) {
		return listener.Close()
	}

	state := &health{
		etcd: client, unreadyFile: cfg.UnreadyFile, readyAt: start.readyAt,
		onReady: sync.OnceFunc(func() { events.Record(truth.Event{At: truth.Now(), Kind: truth.APIServerReady}) }),
	}
	mux, anonymous := newStatusHandlers(cfg, state, start)
	api := newAPI(client, exit)
	api.register(mux)
	go api.store.createNamespaces(ctx)
	entry := endpointReconciler{client, cfg.Advertise}
	stopRenewing := background.Start(func(ctx context.Context) { entry.run(ctx, state.isReady) })
	defer stopRenewing()
	server := &http.Server{
		Handler:           routeByClientCert(authorities, mux, anonymous),
		ReadHeaderTimeout: 10 * time.Second,
		ErrorLog:          log.New(io.Discard, "", 0), // each TCP probe would otherwise log a failed TLS handshake
		TLSConfig: &tls.Config{
			MinVersion:     tls.VersionTLS12,
			GetCertificate: reloadCertificate(cert, cfg.Files),
			// An invalid client certificate makes the request anonymous instead of failing the handshake.
			ClientAuth: tls.RequestClientCert,
			ClientCAs:  authorities,
		},
	}
	failed := make(chan error, 1)
	go func() { failed <- server.ServeTLS(listener, "", "") }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	stopRenewing()
	_ = entry.removeOnShutdown(ctx) // on failure, the endpoint expires with its lease
	err = server.Shutdown(ctx)
	<-exit
	if errors.Is(err, context.DeadlineExceeded) {
		return server.Close()
	}
	return nil
}

// newStatusHandlers returns the health, version and discovery endpoints for authenticated and for anonymous clients.
func newStatusHandlers(cfg Config, state *health, start startup) (authenticated, anonymous *http.ServeMux) {
	authenticated, anonymous = http.NewServeMux(), http.NewServeMux()
	anonymous.HandleFunc("/", rejectAnonymous)
	for _, report := range []string{"livez", "readyz", "healthz"} {
		handler := state.handler(report)
		authenticated.HandleFunc("GET /"+report, handler)
		if cfg.OpenHealth {
			anonymous.Handle("GET /"+report, start.authorizeAnonymous(handler))
		}
	}
	registerStaticJSON(authenticated, "/version", versionInfo(cfg.KubernetesVersion))
	registerDiscovery(authenticated)
	return authenticated, anonymous
}

// versionInfo returns Kubernetes' version.Info for a release such as "v1.36.3".
func versionInfo(version string) map[string]string {
	major, rest, _ := strings.Cut(strings.TrimPrefix(version, "v"), ".")
	minor, _, _ := strings.Cut(rest, ".")
	return map[string]string{
		"major": major, "minor": minor, "gitVersion": version, "gitTreeState": "clean",
		"goVersion": runtime.Version(), "compiler": runtime.Compiler, "platform": runtime.GOOS + "/" + runtime.GOARCH,
	}
}

// routeByClientCert treats a client as authenticated if it has a certificate from one of the CAs.
func routeByClientCert(authorities *x509.CertPool, authenticated, anonymous http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isTrusted(authorities, r.TLS.PeerCertificates) {
			anonymous.ServeHTTP(w, r)
			return
		}
		authenticated.ServeHTTP(w, r)
	})
}

func rejectAnonymous(w http.ResponseWriter, _ *http.Request) {
	writeError(w, apierrors.NewUnauthorized("Unauthorized"))
}

func isTrusted(authorities *x509.CertPool, chain []*x509.Certificate) bool {
	if len(chain) == 0 {
		return false
	}
	intermediates := x509.NewCertPool()
	for _, cert := range chain[1:] {
		intermediates.AddCert(cert)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{
		Roots: authorities, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return err == nil
}

// reloadCertificate returns the current serving certificate, which the node reissues when its names change.
func reloadCertificate(initial tls.Certificate, files pki.APIServerFiles) func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	var (
		mu       sync.Mutex // guards the following variables
		current  = &initial
		loadedAt time.Time
	)
	return func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		mu.Lock()
		defer mu.Unlock()
		if info, err := os.Stat(files.Cert); err == nil && !info.ModTime().Equal(loadedAt) {
			if renewed, err := tls.LoadX509KeyPair(files.Cert, files.Key); err == nil { // fails until both files are written
				current, loadedAt = &renewed, info.ModTime()
			}
		}
		return current, nil
	}
}
