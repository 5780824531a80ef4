package talosctl

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for args, want := range map[string]Call{
		"-n a,b --nodes=c reboot -nd -m powercycle": {Verb: Reboot, Nodes: []string{"a", "b", "c", "d"}, Mode: "powercycle"},
		"--talosconfig f --context reboot -e a -c x shutdown": {
			Verb: Shutdown, Talosconfig: "f", Context: "reboot", Endpoints: []string{"a"}, Cluster: "x",
		},
		"--wait=false upgrade -i old --image=new -sp":             {Verb: Upgrade, Image: "new", Stage: true},
		"upgrade --talos-version 1.15.0 --schematic-id ab":        {Verb: Upgrade, TalosVersion: "1.15.0", SchematicID: "ab"},
		"apply -i -f cp.yaml -p @p.yaml":                          {Verb: ApplyConfig, Insecure: true, File: "cp.yaml", HasPatch: true},
		"reset --reboot --system-labels-to-wipe STATE,EPHEMERAL":  {Verb: Reset, Graceful: true, Reboot: true, WipeLabels: []string{"STATE", "EPHEMERAL"}},
		"reset --graceful=false --wipe-mode user-disks":           {Verb: Reset, WipeMode: "user-disks"},
		"etcd -n a remove-member 8e9e05c52164694d":                {Verb: EtcdRemoveMember, Nodes: []string{"a"}, Member: "8e9e05c52164694d"},
		"reboot --later -z 1 now -n a":                            {Verb: Reboot, Nodes: []string{"a"}},
		"services etcd restart":                                   {Verb: Service, Service: "etcd", ServiceAction: "restart"},
		"-n a g members --a-flag-of-a-later-release -o reboot.md": {Verb: "get"},
	} {
		want.Understood = true
		if got := Parse(strings.Fields(args)); !reflect.DeepEqual(got, want) {
			t.Errorf("Parse(%q) = %+v; want %+v", args, got, want)
		}
	}
}

func TestEffects(t *testing.T) {
	for args, want := range map[string]string{
		"":                             "",
		"hibernate":                    "",
		"etcd":                         "",
		"reboot --later":               "reboots down",
		"reboot --wait=maybe --mode":   "reboots down",
		"rollback v1.12.5":             "reboots down",
		"reboot --later --dry-run":     "read-only",
		"service --later etcd restart": "etcd down",
		"patch --later":                "config",
		"-n reboot":                    "",
		"etcd defrag":                  "",
		"service kubelet restart":      "",
		"upgrade --no-reboot":          "",
		"upgrade-k8s --to 1.36.0":      "",
		"etcd status":                  "read-only",
		"etcd alarm list":              "read-only",
		"logs reboot":                  "read-only",
		"service etcd":                 "read-only",
		"reboot --help":                "read-only",
		"-h patch":                     "read-only",
		"mc patch cp.yaml":             "read-only",
		"apply -m reboot --dry-run":    "read-only",
		"patch mc -p reboot":           "config",
		"edit mc --mode=staged":        "config",
		"patch mc -m reboot":           "config reboots down",
		"reboot":                       "reboots down",
		"rollback":                     "reboots down",
		"upgrade --stage":              "reboots down",
		"upgrade --no-reboot=false":    "reboots down",
		"upgrade --no-reboot --legacy": "reboots down",
		"shutdown --force":             "reboots down stays-down",
		"reset --reboot":               "reboots down stays-down",
		"service etcd stop":            "etcd down",
		"etcd leave":                   "etcd down",
		"etcd remove-member 1":         "etcd down",

		"reset --system-labels-to-wipe EPHEMERAL":          "reboots down stays-down",
		"reset --system-labels-to-wipe EPHEMERAL --reboot": "reboots down",
		"reset --system-labels-to-wipe STATE --reboot":     "reboots down stays-down",
	} {
		c := Parse(strings.Fields(args))
		var got []string
		names := []string{"read-only", "config", "reboots", "etcd", "down", "stays-down"}
		for i, applies := range []bool{c.IsReadOnly(), c.ChangesConfig(), c.Reboots(), c.StopsEtcd(), c.TakesNodeDown(), c.LeavesNodeDown()} {
			if applies {
				got = append(got, names[i])
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("effects of %q = %q; want %q", args, got, want)
		}
	}
}

func TestCallContainsNoPatch(t *testing.T) {
	for _, args := range []string{"patch mc -p SECRET", "apply -f cp.yaml --config-patch=SECRET", "patch mc --new SECRET", "meta write 1 SECRET", "SECRET"} {
		if stored, err := json.Marshal(Parse(strings.Fields(args))); err != nil || strings.Contains(string(stored), "SECRET") {
			t.Errorf("%q is stored as %s, %v", args, stored, err)
		}
	}
}

func TestWithNodes(t *testing.T) {
	for args, want := range map[string]string{
		"reboot":                              "reboot --nodes=x",
		"-e a etcd leave":                     "-e a etcd --nodes=x leave",
		"-n a,b patch mc -nc --nodes d -p -n": "patch --nodes=x mc -p -n",
		"apply --nodes=a,b -f - -- --nodes=c": "apply --nodes=x -f - -- --nodes=c",
		"upgrade --image":                     "upgrade --nodes=x --image",
		"apply -in a":                         "",
		"get members":                         "",
	} {
		if got := strings.Join(WithNodes(strings.Fields(args), []string{"x"}), " "); got != want {
			t.Errorf("WithNodes(%q) = %q; want %q", args, got, want)
		}
	}
}

func TestOperation(t *testing.T) {
	const first = "-n a,b patch mc -p @one -m staged"
	for args, want := range map[string]bool{
		"patch --nodes=b mc --mode=staged --patch @one":        true,
		"-e c --talosconfig file patch mc -p @one -m staged":   true,
		"-n a,b patch mc -p @two -m staged":                    false,
		"-n a,b patch mc -p @one":                              true,
		"-n a,b patch mc -p @one -m staged --dry-run":          false,
		"-n a,b apply-config mc --config-patch @one -m staged": false,
	} {
		if got := reflect.DeepEqual(Operation(strings.Fields(args)), Operation(strings.Fields(first))); got != want {
			t.Errorf("%q has the operation of %q: %t; want %t", args, first, got, want)
		}
	}
}
