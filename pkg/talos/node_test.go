package talos

import (
	"context"
	stdx509 "crypto/x509"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/crypto/x509"
	clusterres "github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	secretsres "github.com/siderolabs/talos/pkg/machinery/resources/secrets"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// snapshotNode is cp-1 as it appears in a snapshot.
var snapshotNode = cluster.Node{Name: "cp-1", ID: "id-of-cp-1", Addr: cp1}

func TestNodeActions(t *testing.T) {
	reboot := func(mode string) func(*NodeClient, context.Context) error {
		return func(n *NodeClient, ctx context.Context) error { return n.Reboot(ctx, mode) }
	}
	shutdown := (*NodeClient).Shutdown
	restart := func(n *NodeClient, ctx context.Context) error { return n.RestartService(ctx, "kubelet") }
	loseRestartResponse := func(kubeletState string) func(*talostest.Network, *talostest.Node) {
		return func(_ *talostest.Network, n *talostest.Node) {
			n.SetResponseHook(hangRequest("ServiceRestart"))
			n.AddUnhealthyService("kubelet", kubeletState, "")
		}
	}
	failCall := func(call string, err error) func(*talostest.Network, *talostest.Node) {
		return func(_ *talostest.Network, n *talostest.Node) { n.SetResponseHook(failRequest(call, err)) }
	}
	for _, tt := range []struct {
		name       string
		action     func(*NodeClient, context.Context) error
		arrange    func(*talostest.Network, *talostest.Node)
		wantAction string // on cp-1
		wantErr    string // a substring of the error
		wantHint   string // a substring of the hint
		wantUnsure bool
	}{
		{name: "reboot", action: reboot("default"), wantAction: "reboot DEFAULT"},
		{name: "power cycle", action: reboot("powercycle"), wantAction: "reboot POWERCYCLE"},
		{name: "forced reboot", action: reboot("force"), wantAction: "reboot FORCE"},
		{name: "unknown mode", action: reboot("hard"), wantErr: `"hard"`},
		{name: "shutdown", action: shutdown, wantAction: "shutdown"},
		{name: "etcd leadership transfer", action: (*NodeClient).ForfeitLeadership, wantAction: "forfeit"},
		{name: "restart", action: restart, wantAction: "restart kubelet"},
		{name: "restart that only stops the service", action: restart, arrange: loseRestartResponse("Finished"), wantAction: "start kubelet"},
		{name: "restart that may not have arrived", action: restart, arrange: loseRestartResponse("Running"), wantErr: "timed out", wantUnsure: true},
		{
			name:       "restart of a service that never stops",
			action:     restart,
			arrange:    loseRestartResponse("Stopping"),
			wantErr:    ErrServiceMayBeStopped.Error(),
			wantHint:   "talosctl -n 10.5.0.2 service kubelet start",
			wantUnsure: true,
		},
		{
			name:    "restart that fails",
			action:  func(n *NodeClient, ctx context.Context) error { return n.RestartService(ctx, "x") },
			arrange: failCall("ServiceRestart", errors.New("no such service")),
			wantErr: "cp-1: no such service",
		},
		{
			name:     "reboot without the required role",
			action:   reboot("default"),
			arrange:  failCall("Reboot", status.Error(codes.PermissionDenied, "not authorized")),
			wantErr:  "cp-1: not authorized",
			wantHint: "os:operator",
		},
		{
			name:   "shutdown in container mode",
			action: shutdown,
			arrange: failCall(
				"Shutdown",
				status.Error(codes.FailedPrecondition, "method is not supported in container mode"),
			),
			wantErr:  "cp-1: method is not supported in container mode",
			wantHint: "vipctl lab",
		},
		{
			name:    "shutdown with a failed precondition",
			action:  shutdown,
			arrange: failCall("Shutdown", status.Error(codes.FailedPrecondition, "locked")),
			wantErr: "cp-1: locked",
		},
		{
			name:   "the node hangs after receiving the request",
			action: reboot("default"),
			arrange: func(_ *talostest.Network, n *talostest.Node) {
				n.SetResponseHook(hangRequest("Reboot"))
			},
			wantErr:    "timed out",
			wantUnsure: true,
		},
		{
			name: "interrupted during the request",
			action: func(n *NodeClient, ctx context.Context) error {
				ctx, cancel := context.WithCancel(ctx)
				time.AfterFunc(time.Second, cancel)
				return n.Reboot(ctx, "default")
			},
			arrange: func(_ *talostest.Network, n *talostest.Node) {
				n.SetResponseHook(hangRequest("Reboot"))
			},
			wantErr:    "cp-1: interrupted",
			wantUnsure: true,
		},
		{
			name:     "the node hangs before the request",
			action:   reboot("default"),
			arrange:  func(_ *talostest.Network, n *talostest.Node) { n.SetResponseHook(talostest.Hang) },
			wantErr:  "timed out",
			wantHint: "vipctl owner",
		},
		{
			name:     "connection refused",
			action:   reboot("default"),
			arrange:  func(w *talostest.Network, _ *talostest.Node) { w.SetDialer("10.5.0.2:50000", nil) },
			wantErr:  "cp-1: connection refused",
			wantHint: "vipctl owner",
		},
		{
			name:   "another machine has the node's address",
			action: reboot("default"),
			arrange: func(w *talostest.Network, _ *talostest.Node) {
				w.Redirect("10.5.0.2:50000", "10.5.0.3:50000")
			},
			wantErr:  errOtherMachine.Error(),
			wantHint: "vipctl owner",
		},
		{
			name:   "a node that does not report its identity",
			action: reboot("default"),
			arrange: func(_ *talostest.Network, n *talostest.Node) {
				n.DestroyResource(clusterres.NewIdentity(clusterres.NamespaceName, clusterres.LocalIdentity))
			},
			wantAction: "reboot DEFAULT",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
				n, other := w.StartNode("cp-1", "10.5.0.2"), w.StartNode("cp-2", "10.5.0.3")
				if tt.arrange != nil {
					tt.arrange(w, n)
				}
				err := tt.action(newTestClient(t, w, "10.5.0.3").Node(snapshotNode), t.Context())
				checkError(t, err, tt.wantErr, tt.wantHint)
				if tt.wantHint == "" && hint(err) != "" {
					t.Errorf("hint = %q; want none", hint(err))
				}
				if call, ok := errors.AsType[*CallError](err); ok && call.Unsure != tt.wantUnsure {
					t.Errorf("CallError.Unsure = %t; want %t", call.Unsure, tt.wantUnsure)
				}
				if got := strings.Join(n.RequestedActions(), ", "); got != tt.wantAction {
					t.Errorf("actions on cp-1 = %q; want %q", got, tt.wantAction)
				}
				if got := other.RequestedActions(); len(got) > 0 {
					t.Errorf("actions on cp-2 = %q; want none", got)
				}
			})
		})
	}
}

func errText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func hint(err error) string {
	if h, ok := errors.AsType[interface {
		error
		Hint() string
	}](err); ok {
		return h.Hint()
	}
	return ""
}

func TestShutdownFailsWithoutNodeAddress(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		w.StartNode("cp-1", "10.5.0.2")
		if err := newTestClient(t, w, "10.5.0.2").Node(cluster.Node{Name: "cp-9"}).Shutdown(t.Context()); !hasReason(err, cluster.NoConnection) {
			t.Errorf("Shutdown of a node without an address = %v; want NoConnection", err)
		}
	})
}

func TestEtcdCredentials(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		n := w.StartNode("cp-1", "10.5.0.2")
		c := newTestClient(t, w, "10.5.0.2")
		expect := func(want string) {
			t.Helper()
			if _, err := c.EtcdCredentials(t.Context(), cp1); errText(err) != want {
				t.Errorf("EtcdCredentials = %v; want %q", err, want)
			}
		}
		expect("the Talos resource does not exist on the node yet")
		root, certs := newEtcdSecrets(t)
		n.PutResources(root)
		expect("the Talos resource does not exist on the node yet")
		n.PutResources(certs)
		got, err := c.EtcdCredentials(t.Context(), cp1)
		if err != nil || len(got.Certificates) != 1 || got.RootCAs == nil || got.InsecureSkipVerify {
			t.Errorf("EtcdCredentials = %+v, %v; want a certificate and a CA", got, err)
		}
		key := certs.TypedSpec().EtcdAdmin.Key
		certs.TypedSpec().EtcdAdmin.Key = nil
		n.PutResources(certs)
		expect("cannot read the etcd certificates")
		certs.TypedSpec().EtcdAdmin.Key = key
		admin, ca := certs.TypedSpec().EtcdAdmin, root.TypedSpec().EtcdCA
		for _, corrupt := range []func(){
			func() { certs.TypedSpec().EtcdAdmin = nil },
			func() { certs.TypedSpec().EtcdAdmin, root.TypedSpec().EtcdCA = admin, nil },
			func() { root.TypedSpec().EtcdCA = &x509.PEMEncodedCertificateAndKey{Key: ca.Key} },
		} {
			corrupt()
			n.PutResources(certs, root)
			expect("cannot read the etcd certificates")
		}
		for _, denied := range []string{root.Metadata().Type(), certs.Metadata().Type()} {
			n.SetResponseHook(failRequest(denied, status.Error(codes.PermissionDenied, "not authorized")))
			expect("reading the etcd certificates requires the os:admin role")
		}
		w.SetDialer("10.5.0.2:50000", nil)
		expect("connection refused")
	})
}

// newEtcdSecrets returns etcd's certificates as Talos publishes them.
func newEtcdSecrets(t *testing.T) (*secretsres.EtcdRoot, *secretsres.Etcd) {
	ca := talostest.NewCA(t)
	root, certs := secretsres.NewEtcdRoot(secretsres.EtcdRootID), secretsres.NewEtcd()
	root.TypedSpec().EtcdCA = ca
	certs.TypedSpec().EtcdAdmin = x509.NewCertificateAndKeyFromKeyPair(talostest.IssueCertificate(t, ca, time.Hour, stdx509.ExtKeyUsageClientAuth))
	return root, certs
}
