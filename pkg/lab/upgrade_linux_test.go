//go:build integration || slow

package lab

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	labnode "github.com/vipctl/vipctl/pkg/lab/node"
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
	testenv.OnlyNightly(t)
	const node, addr, installer = "cp-1", "10.5.0.2", "ghcr.io/siderolabs/installer:"
	const upgradeTime = 300 * time.Millisecond
	custom := strings.Repeat("ab", 32)
	l := start(t, singleControlPlane, func(s *Spec) { s.TalosVersion, s.APIServerStartTime, s.UpgradeTime = "v1.12.6", -1, upgradeTime })
	r := labClient{t, l}
	schematic := func() string {
		list, err := safe.StateListAll[*runtime.ExtensionStatus](t.Context(), r.talos(addr, "reader").COSI)
		if err != nil {
			t.Fatal(err)
		}
		for extension := range list.All() {
			if md := extension.TypedSpec().Metadata; md.Name == "schematic" {
				return md.Version
			}
		}
		return ""
	}
	if got := schematic(); got != labnode.DefaultSchematic {
		t.Errorf("initial schematic = %q; want the default", got)
	}
	fault := FaultRequest{Fault: "upgrade-rollback", Node: node}
	for _, step := range []struct {
		name            string
		do              func(*talosclient.Client) error
		want, schematic string
	}{
		{name: "legacy upgrade", want: "v1.13.9", schematic: custom, do: func(c *talosclient.Client) error {
			//nolint:staticcheck // Talos v1.12 has no other API
			_, err := c.UpgradeWithOptions(t.Context(), talosclient.WithUpgradeImage("factory.talos.dev/metal-installer/"+custom+":v1.13.9"))
			return err
		}},
		{name: "upgrade that rolls back", want: "v1.13.9", schematic: custom, do: func(c *talosclient.Client) error {
			return errors.Join(l.Inject(t.Context(), fault), upgradeWithLifecycleAPI(t, c, installer+"v1.14.0"))
		}},
		{name: "upgrade after the fault is undone", want: "v1.14.1", do: func(c *talosclient.Client) error {
			return errors.Join(l.Undo(t.Context(), fault), upgradeWithLifecycleAPI(t, c, installer+"v1.14.1"))
		}},
		{name: "reboot", want: "v1.14.1", do: func(c *talosclient.Client) error { return c.Reboot(t.Context()) }},
		{name: "rollback", want: "v1.13.9", schematic: custom, do: func(c *talosclient.Client) error {
			return errors.Join(enableEtcdDowngrade(t, c, "3.6"), c.Rollback(t.Context()))
		}},
		{name: "upgrade to v1.15", want: "v1.15.0-beta.0", do: func(c *talosclient.Client) error {
			return upgradeWithLifecycleAPI(t, c, installer+"v1.15.0-beta.0")
		}},
		{name: "downgrade from v1.15", want: "v1.14.5", do: func(c *talosclient.Client) error {
			return upgradeWithLifecycleAPI(t, c, installer+"v1.14.5")
		}},
	} {
		before := truth.Now()
		if err := step.do(r.talos(addr, "admin")); err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		if took := truth.Now() - before; strings.Contains(step.name, "upgrade") && took < upgradeTime {
			t.Errorf("%s took %s; want at least %s", step.name, took, upgradeTime)
		}
		eventually(t, "the node has rebooted", func() bool { return lastEventTime(events(t, l), node, truth.Booted) > before })
		version, err := r.talos(addr, "reader").Version(t.Context())
		if err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		if got := version.GetMessages()[0].GetVersion().GetTag(); got != step.want {
			t.Errorf("%s: version = %s; want %s", step.name, got, step.want)
		}
		if got := schematic(); got != step.schematic {
			t.Errorf("%s: schematic = %q; want %q", step.name, got, step.schematic)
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
