//go:build integration || slow

package talosapi

import (
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"
)

// A lab node accepts the commands that vipctl recommends and reports what it does instead.
func TestUpgradeAndConfigChangesAreSimulated(t *testing.T) {
	const addr = "127.0.0.1"
	admin := newFleet(t, addr).client(addr, "os:admin")

	const image = "ghcr.io/siderolabs/installer:v1.14.1"
	//nolint:staticcheck // talosctl still uses this API
	upgraded, err := admin.MachineClient.Upgrade(t.Context(), &machine.UpgradeRequest{Image: image})
	if err != nil {
		t.Fatal(err)
	}
	if m := upgraded.GetMessages()[0]; m.GetActorId() != "reboot-DEFAULT" || !strings.Contains(m.GetAck(), "v1.14.1") {
		t.Errorf("the upgrade says %q, by the actor %q; want a reboot, and the release", m.GetAck(), m.GetActorId())
	}

	if err := admin.Rollback(t.Context()); err != nil {
		t.Errorf("the rollback: %v; want a reboot", err)
	}

	apply := func(data string) (string, error) {
		done, err := admin.ApplyConfiguration(t.Context(), &machine.ApplyConfigurationRequest{
			Data: []byte(data),
			Mode: machine.ApplyConfigurationRequest_STAGED,
		})
		if err != nil {
			return "", err
		}
		return done.GetMessages()[0].GetModeDetails(), nil
	}
	const minimal = "version: v1alpha1\nmachine: {type: controlplane}\ncluster: {controlPlane: {endpoint: 'https://10.5.0.50:6443'}}\n"
	if details, err := apply(minimal); err != nil || !strings.Contains(details, "emulates only") {
		t.Errorf("a configuration: %q, %v; want the settings that take effect", details, err)
	}
	if _, err := apply("version: v1alpha1\n"); client.StatusCode(err) != codes.InvalidArgument {
		t.Errorf("an incomplete configuration: %v; want InvalidArgument", err)
	}
	if _, err := apply("machine: [no, map]\n"); client.StatusCode(err) != codes.InvalidArgument {
		t.Errorf("no configuration: %v; want InvalidArgument", err)
	}

	made, err := admin.GenerateClientConfiguration(t.Context(), &machine.GenerateClientConfigurationRequest{
		Roles:  []string{"os:reader"},
		CrtTtl: durationpb.New(time.Hour),
	})
	if err != nil {
		t.Fatal(err)
	}
	file, err := clientconfig.FromBytes(made.GetMessages()[0].GetTalosconfig())
	if err != nil || file.Contexts[file.Context].Crt != string(made.GetMessages()[0].GetCrt()) {
		t.Errorf("the new talosconfig: %v; want one with the certificate of the answer", err)
	}
}

func TestInstallSelectsTheVersionInTheTag(t *testing.T) {
	const running = "v1.13.9"
	for _, test := range []struct{ name, image, want string }{
		{name: "tag", image: "ghcr.io/siderolabs/installer:v1.14.1", want: "v1.14.1"},
		{name: "registry port", image: "registry.test:5000/installer:v1.14.0-beta.1", want: "v1.14.0-beta.1"},
		{name: "tag and digest", image: "registry.test/installer:v1.14.1@sha256:0123", want: "v1.14.1"},
		{name: "digest only", image: "registry.test:5000/installer@sha256:0123", want: running},
		{name: "tag without a version", image: "registry.test/installer:latest", want: running},
		{name: "unsupported version", image: "registry.test/installer:v1.7.6", want: running},
	} {
		t.Run(test.name, func(t *testing.T) {
			fake := &fakeNode{}
			empty := state.WrapCore(namespaced.NewState(inmem.Build))
			_, err := Config{TalosVersion: running, State: empty, Sequencer: fake, Logs: NewLogs()}.install(t.Context(), test.image)
			if err != nil || fake.installed != test.want {
				t.Errorf("install(%q) installed %q, %v; want %s", test.image, fake.installed, err, test.want)
			}
		})
	}
}
