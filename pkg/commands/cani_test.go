package commands

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestCanIWarnsOfUnsafeNodesInAListOfNames(t *testing.T) {
	stdout, stderr, code := vipctl(t, "can-i reboot -o name --from "+snapshots+"member-removed-other.json")
	if code != 3 || len(strings.Fields(stdout)) != 3 || !strings.Contains(stderr, "warning") || !strings.Contains(stderr, "cp-2") {
		t.Errorf("exit code %d, stdout %q, stderr %q; want 3, all nodes, and a warning that names cp-2", code, stdout, stderr)
	}
	if _, stderr, _ := vipctl(t, "can-i reboot -o name --from "+snapshots+"healthy.json"); stderr != "" {
		t.Errorf("stderr = %q for a healthy cluster; want none", stderr)
	}
}

func TestCanIPrintsTheImageUnlessTheUsersImageIsUsable(t *testing.T) {
	schematic := strings.Repeat("5c", 32)
	s := snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Schematic, n.Version.Value.Platform = cluster.Got(schematic), "nocloud" })
	}))
	path := filepath.Join(t.TempDir(), "snapshot.json")
	if err := saveSnapshot(path, s); err != nil {
		t.Fatal(err)
	}
	image := "factory.talos.dev/nocloud-installer/" + schematic
	for flag, want := range map[string]string{
		"": image + ":v1.13.9",
		"--image ghcr.io/siderolabs/installer:v1.14.1":  image + ":v1.14.1",
		"--image ghcr.io/siderolabs/installer:v1.13.10": image + ":v1.13.10",
		"--image " + image + ":v1.17.0":                 image + ":v1.13.9",
		"--image " + image + ":v1.14.1":                 "",
	} {
		_, stderr, _ := vipctl(t, "can-i upgrade --from "+path+" "+flag)
		if !strings.Contains(stderr, want) || strings.Contains(stderr, "--image") != (want != "") {
			t.Errorf("%q: stderr = %q; want the image %q", flag, stderr, want)
		}
	}
}

func TestCanIListsARetiredNodeOnRequest(t *testing.T) {
	path := filepath.Join(t.TempDir(), "snapshot.json")
	if err := saveSnapshot(path, snap.Healthy(4, snap.Retired(4))); err != nil {
		t.Fatal(err)
	}
	stdout, _, code := vipctl(t, "can-i reset -n cp-1,cp-4,cp-4 -o jsonpath={.items[*].node} --from "+path)
	if code != 0 || strings.TrimSpace(stdout) != "cp-4 cp-1" {
		t.Errorf("exit code %d, stdout %q; want 0, cp-4, and then the VIP owner cp-1", code, stdout)
	}
}

func TestShutdownRecipeOmitsARetiredNode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "snapshot.json")
	if err := saveSnapshot(path, snap.Healthy(4, snap.Retired(4))); err != nil {
		t.Fatal(err)
	}
	stdout, _, code := vipctl(t, "can-i shutdown --from "+path)
	if code != 0 || strings.Count(stdout, "shutdown --force") != 3 || strings.Contains(stdout, snap.NodeAddr(4).String()) {
		t.Errorf("exit code %d, stdout %q; want 0, and commands for cp-1 to cp-3", code, stdout)
	}
}

func TestCanIOmitsANodeThatIsPoweringOffAfterItsReset(t *testing.T) {
	stdout, _, code := vipctl(t, "can-i upgrade -o jsonpath={.items[*].node} --from ../checks/testdata/causes/node-was-just-retired.json")
	if code != 0 || strings.TrimSpace(stdout) != "cp-2 cp-3 cp-1" {
		t.Errorf("exit code %d, stdout %q; want 0, and the three members", code, stdout)
	}
}

func TestCanIPrintsTheRemovalOfANodeThatIsOff(t *testing.T) {
	const removal = "talosctl -n 192.0.2.1 -e 192.0.2.1 etcd remove-member "
	isUnconfigured := snap.EditNode(3, func(n *cluster.Node) { n.Reachable.Reason = cluster.Maintenance })
	newLeader := snap.ForEachNode(func(i int) snap.Change { return snap.SetEtcdLeader(i, snap.MemberID(2)) })
	for _, tt := range []struct {
		name, args string
		snapshot   *cluster.Snapshot
		want       string // the command, or "" for none
		wantWipe   bool
		wantCode   int
	}{
		{name: "reset", args: "reset cp-3", snapshot: snap.Healthy(3, snap.PoweredOff(3)), want: removal + "a3", wantWipe: true},
		{name: "remove", args: "remove cp-3", snapshot: snap.Healthy(3, snap.PoweredOff(3)), want: removal + "a3", wantWipe: true},
		{name: "all nodes", args: "remove", snapshot: snap.Healthy(3, snap.PoweredOff(3)), want: removal + "a3", wantWipe: true, wantCode: 3},
		{
			name: "the first node's etcd is stopped", args: "remove cp-5",
			snapshot: snap.Healthy(5, newLeader, snap.MoveVIP(2), snap.EtcdStopped(1), snap.PoweredOff(5)),
			want:     "talosctl -n 192.0.2.2 -e 192.0.2.2 etcd remove-member a5", wantWipe: true,
		},
		{name: "maintenance mode", args: "reset cp-3", snapshot: snap.Healthy(3, snap.PoweredOff(3), isUnconfigured), want: removal + "a3"},
		{name: "already removed", args: "reset cp-4", snapshot: snap.Healthy(4, snap.Retired(4)), wantWipe: true},
		{name: "only etcd is down", args: "remove cp-3", snapshot: snap.Healthy(3, snap.EtcdStopped(3))},
		{name: "a running node", args: "reset cp-3", snapshot: snap.Healthy(3)},
		{name: "only the Talos API is down", args: "remove cp-3", snapshot: snap.Healthy(3, snap.TalosAPIDown(3)), wantCode: 3},
		{name: "no quorum", args: "remove cp-3", snapshot: snap.Healthy(3, snap.PoweredOff(2), snap.PoweredOff(3)), wantCode: 3},
		{name: "another action", args: "reboot cp-3", snapshot: snap.Healthy(3, snap.PoweredOff(3))},
	} {
		path := filepath.Join(t.TempDir(), "snapshot.json")
		if err := saveSnapshot(path, tt.snapshot); err != nil {
			t.Fatal(err)
		}
		for _, format := range []string{"table", "json"} {
			stdout, _, code := vipctl(t, "can-i "+tt.args+" -o "+format+" --from "+path)
			hasRemoval := strings.Contains(stdout, "-e 192.0.2") && strings.Contains(stdout, "remove-member")
			hasWipe := strings.Contains(stdout, "Wipe the machine")
			if int(code) != tt.wantCode || !strings.Contains(stdout, tt.want) || hasRemoval != (tt.want != "") || hasWipe != tt.wantWipe {
				t.Errorf("%s: exit code %d; want %d, the command %q, and a wipe: %t\n%s", tt.name, code, tt.wantCode, tt.want, tt.wantWipe, stdout)
			}
		}
	}
}
