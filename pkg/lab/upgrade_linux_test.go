//go:build integration || slow

package lab

import (
	"errors"
	"io"
	"net/http"
	"testing"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// drain reads a stream to its end.
func drain[T any](stream grpc.ServerStreamingClient[T], err error) error {
	for err == nil {
		_, err = stream.Recv()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// upgradeWithLifecycleAPI makes the calls of "talosctl upgrade" in v1.13 and later.
func upgradeWithLifecycleAPI(t *testing.T, c *talosclient.Client, image string) error {
	t.Helper()
	if err := drain(c.ImageClient.Pull(t.Context(), &machineapi.ImageServicePullRequest{ImageRef: image})); err != nil {
		return err
	}
	req := &machineapi.LifecycleServiceUpgradeRequest{Source: &machineapi.InstallArtifactsSource{ImageName: image}}
	if err := drain(c.LifecycleClient.Upgrade(t.Context(), req)); err != nil {
		return err
	}
	return c.Reboot(t.Context())
}

func TestUpgradeAndRollback(t *testing.T) {
	const node, addr, installer = "cp-1", "10.5.0.2", "factory.talos.dev/metal-installer/abc:"
	l := start(t, singleControlPlane, func(s *Spec) { s.TalosVersion, s.APIServerStartTime = "v1.12.6", -1 })
	r := labClient{t, l}
	fault := FaultRequest{Fault: "upgrade-rollback", Node: node}
	for _, step := range []struct {
		name string
		do   func(*talosclient.Client) error
		want string
	}{
		{name: "legacy upgrade", want: "v1.13.9", do: func(c *talosclient.Client) error {
			//nolint:staticcheck // Talos v1.12 has no other API
			_, err := c.UpgradeWithOptions(t.Context(), talosclient.WithUpgradeImage(installer+"v1.13.9"))
			return err
		}},
		{name: "upgrade that rolls back", want: "v1.13.9", do: func(c *talosclient.Client) error {
			return errors.Join(l.Inject(t.Context(), fault), upgradeWithLifecycleAPI(t, c, installer+"v1.14.0"))
		}},
		{name: "upgrade after the fault is undone", want: "v1.14.1", do: func(c *talosclient.Client) error {
			return errors.Join(l.Undo(t.Context(), fault), upgradeWithLifecycleAPI(t, c, installer+"v1.14.1"))
		}},
		{name: "reboot", want: "v1.14.1", do: func(c *talosclient.Client) error { return c.Reboot(t.Context()) }},
		{name: "rollback", want: "v1.13.9", do: func(c *talosclient.Client) error { return c.Rollback(t.Context()) }},
	} {
		before := truth.Now()
		if err := step.do(r.talos(addr, "admin")); err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		eventually(t, "the node has rebooted", func() bool { return lastEventTime(events(t, l), node, truth.Booted) > before })
		version, err := r.talos(addr, "reader").Version(t.Context())
		if err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		if got := version.GetMessages()[0].GetVersion().GetTag(); got != step.want {
			t.Errorf("%s: version = %s; want %s", step.name, got, step.want)
		}
		// An upgrade keeps the machine configuration, which disables anonymous access.
		resp, err := r.https().Get("https://" + addr + ":6443/readyz")
		if err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusUnauthorized {
			t.Errorf("%s: anonymous GET /readyz = %s; want 401", step.name, resp.Status)
		}
	}
}
