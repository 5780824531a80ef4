package talosctl

import (
	"fmt"
	"strings"
	"testing"
)

func TestFind(t *testing.T) {
	for script, want := range map[string]string{
		`talosctl -n {} reboot && talosctl -n $NODES etcd status >> reboot.log`: "reboot[{}]; etcd status[]",
		"talosctl -n a,b version # talosctl -n a,b reboot":                      "version[]",
		`talosctl -n a,b dmesg > upgrade-{}.txt`:                                "dmesg[]",
		`echo talosctl reboot; notify "talosctl reboot"; which talosctl`:        "",
		"cat <<EOF\ntalosctl reboot\nEOF":                                       "",
		`talosctl -n "$1,a" --nodes='b' -n $(list) reboot`:                      "reboot[$UNKNOWN a b $UNKNOWN]",
		"/opt/talosctl -n a \\\n  upgrade -i \"$REPO:v1.14.1\"":                 "upgrade[a]$UNKNOWN:v1.14.1",
		`talosctl upgrade -i repo\:v1.14.1`:                                     "upgrade[]$UNKNOWN",
		`talosctl -n a,b reboot $FLAGS`:                                         "reboot[]",
		`talosctl -n a,b $VERB`:                                                 "",
		`if true; then out=$(A=1 talosctl -n a shutdown | tee log); fi`:         "shutdown[a]",
		`env NODES={} bash -euo pipefail -c 'talosctl -n $NODES reboot'`:        "reboot[$UNKNOWN]",
		`mise exec talosctl -- talosctl -n a reboot`:                            "reboot[a]",
		`ssh host 'cd talos && talosctl -n a reboot'`:                           "reboot[a]",
		`sh ./after-storage talosctl -n a reboot`:                               "reboot[a]",
		`talosctl -n a reboot; fi`:                                              "",
		`sh -c`:                                                                 "",
	} {
		var got []string
		for _, c := range Find([]string{"/bin/sh", "-ec", script}) {
			got = append(got, fmt.Sprintf("%s%v%s", c.Verb, c.Nodes, c.Image))
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("calls of %q = %q; want %q", script, got, want)
		}
	}
}
