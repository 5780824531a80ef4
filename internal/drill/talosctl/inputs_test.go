package talosctl

import (
	"strings"
	"testing"
)

func TestInputs(t *testing.T) {
	const incomplete = "incomplete"
	for command, want := range map[string]string{
		"talosctl -n a reboot": "",
		"talosctl patch mc -p @a.yaml --patch b.yaml --patch-file c.yaml":  "c.yaml a.yaml b.yaml",
		"talosctl apply -f node.yaml --config-patch @a.yaml":               "node.yaml a.yaml",
		"sh -c set -e; talosctl patch mc -p @a.yaml && talosctl reboot":    "a.yaml",
		"sh -c talosctl get mc; sleep 5; talosctl apply-config -f 'a b'":   "a b",
		"talosctl apply-config -f /dev/stdin":                              incomplete,
		"talosctl edit mc":                                                 incomplete,
		"./apply a":                                                        incomplete,
		"./generate-then talosctl apply-config -f a.yaml":                  incomplete,
		"sh -c cd nodes && talosctl apply-config -f a.yaml":                incomplete,
		"sh -c echo x >a.yaml; talosctl patch mc -p @a.yaml":               incomplete,
		"sh -c talosctl mc patch a -p @b -o c; talosctl apply-config -f c": incomplete,
		`sh -c talosctl patch mc -p "$PATCH"`:                              incomplete,
		`sh -c talosctl patch mc -p "$(cat a.yaml)"`:                       incomplete,
		"sh -c talosctl patch mc -p ~/a.yaml":                              incomplete,
		"sh -c for f in a b; do talosctl patch mc --patch-file $f; done":   incomplete,
		"sh -c a=b": incomplete,
		"sh -c (":   incomplete,
	} {
		words := strings.Fields(command)
		if script, isScript := strings.CutPrefix(command, "sh -c "); isScript {
			words = []string{"sh", "-c", script}
		}
		files, isComplete := Inputs(words)
		got := strings.Join(files, " ")
		if !isComplete {
			got = incomplete
		}
		if got != want {
			t.Errorf("%s: inputs = %q; want %q", command, got, want)
		}
	}
}
