package remedy

import (
	"errors"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestStepsNameTheMissingRole(t *testing.T) {
	withRole := func(role string) *cluster.Snapshot { return &cluster.Snapshot{Roles: []string{role}} }
	ofEarlierRelease := &cluster.Snapshot{Nodes: []cluster.Node{{ConfigLayout: cluster.Fact[cluster.ConfigLayout]{Reason: cluster.Unauthorized}}}}
	const reboot, patch = "vipctl roll cp-1", "vipctl roll cp-1 -- talosctl -n {} patch machineconfig"
	for _, tt := range []struct {
		snapshot      *cluster.Snapshot
		command, want string
	}{
		{withRole("os:reader"), reboot, "os:operator"},
		{withRole("os:reader"), "talosctl -n a service kubelet restart", "os:operator"},
		{withRole("os:reader"), patch, "os:admin"},
		{withRole("os:reader"), "talosctl -n a service kubelet", ""},
		{withRole("os:reader"), "talosctl -n a logs etcd", ""},
		{withRole("os:reader"), "talosctl apply-config --insecure -n a", ""},
		{withRole("os:operator"), reboot, ""},
		{withRole("os:operator"), patch, "os:admin"},
		{withRole("os:admin"), patch, ""},
		{&cluster.Snapshot{}, patch, ""},
		{ofEarlierRelease, reboot, "os:operator"},
	} {
		lines, _ := For(tt.snapshot).Steps(Command(tt.command))
		if got := strings.Join(lines[1:], " "); !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%v: %s is followed by %q; want %q", tt.snapshot.Roles, tt.command, got, tt.want)
		}
	}
}

func TestHintToCreateCredentialsOmitsTheDeniedOnes(t *testing.T) {
	err := usererr.WithCommandHint(errors.New("denied"), "create a talosconfig", "talosctl -n NODE config new FILE --roles os:operator")
	r := Renderer{Selection: cluster.Selection{Talosconfig: "reader.yaml", Context: "reader"}}
	if hint := usererr.HintOf(r.Hint(err)); strings.Contains(hint, "reader") {
		t.Errorf("hint = %q; want no reader", hint)
	}
}
