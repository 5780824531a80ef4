package talos

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/protobuf"

	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// runWithNetwork runs a test with its own network in a synctest bubble. All goroutines must exit before the
// test ends.
func runWithNetwork(t *testing.T, test func(*testing.T, *talostest.Network)) {
	t.Helper()
	clear(mountsBackoff.nodes) // every bubble starts at the same time, and has the same node IDs
	synctest.Test(t, func(t *testing.T) { test(t, talostest.New(t)) })
}

// newTestClient returns a client with the os:reader role.
func newTestClient(t *testing.T, w *talostest.Network, endpoints ...string) *Client {
	t.Helper()
	cfg, err := Load(Options{Talosconfig: w.WriteTalosconfig(time.Hour, endpoints...)})
	if err != nil {
		t.Fatal(err)
	}
	cfg.Dial = w.Dial
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// failRequest returns a response hook that fails the requests for one method or resource type.
func failRequest(method string, err error) func(context.Context, string) error {
	return func(_ context.Context, request string) error {
		if request == method {
			return err
		}
		return nil
	}
}

// hangRequest returns a response hook that blocks the requests for one method or resource type.
func hangRequest(method string) func(context.Context, string) error {
	return func(ctx context.Context, request string) error {
		if request == method {
			return talostest.Hang(ctx, request)
		}
		return nil
	}
}

// checkError checks that err and its hint contain the given texts. If wantErr is empty, err must be nil.
func checkError(t *testing.T, err error, wantErr, wantHint string) {
	t.Helper()
	if (err == nil) != (wantErr == "") || !strings.Contains(errText(err), wantErr) {
		t.Errorf("error = %v; want %q", err, wantErr)
	}
	if got := hint(err); !strings.Contains(got, wantHint) {
		t.Errorf("hint = %q; want %q", got, wantHint)
	}
}

// newRawResource returns a resource whose spec the Talos 1.13 machinery cannot represent.
func newRawResource(t *testing.T, namespace, resourceType, id, yamlSpec string) resource.Resource {
	t.Helper()
	r, err := protobuf.Unmarshal(&v1alpha1.Resource{
		Metadata: &v1alpha1.Metadata{Namespace: namespace, Type: resourceType, Id: id, Version: "1", Phase: "running"},
		Spec:     &v1alpha1.Spec{YamlSpec: yamlSpec},
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}
