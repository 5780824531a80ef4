package schema

import (
	"testing"

	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

func TestSuggestsCorrectKeyName(t *testing.T) {
	schemas := map[string]*tree.Node{
		"": {},
		"LinkConfig": tree.Mapping(
			tree.Null,
			"apiVersion",
			tree.Scalar(tree.Null, "v1alpha1"),
			"kind",
			tree.Scalar(tree.Null, "LinkConfig"),
		),
	}
	for _, tt := range []struct{ kind, place, key, want string }{
		{kind: "", place: "machine.network.interfaces[]", key: "vips", want: "vip"},
		{kind: "", place: "machine.network.interfaces[].vlans[]", key: "VIP", want: "vip"},
		{kind: "", place: "machine.network.interfaces[]", key: "interfaxe", want: "interface"}, // its parent's name begins alike
		{kind: "LinkConfig", place: "addresses[]", key: "addrexs", want: "address"},
		{kind: "", place: "machine.network.interfaces[]", key: "colour", want: ""},
		{kind: "", place: "machine", key: "interfaxe", want: ""},
	} {
		if got := typo.Closest(tt.key, ListKeys(LookupPathType(Lookup(schemas[tt.kind]), tt.place))); got != tt.want {
			t.Errorf("%s %s.%s: got %q, want %q", tt.kind, tt.place, tt.key, got, tt.want)
		}
	}
}

func TestFindCorrectPath(t *testing.T) {
	for path, want := range map[string]string{
		"machine.network.vip": "machine.network.interfaces[].vip", // not that of a VLAN, which is a level lower
		"cluster.cni":         "cluster.network.cni",
		"machine.colour":      "",
	} {
		if got := FindCorrectPath(path); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}
