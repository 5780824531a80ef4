//go:build linux && (integration || slow)

package roll

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/lab"
)

func TestCanIWarnsOfAStagedConfiguration(t *testing.T) {
	t.Parallel()
	l := newRollLab(t, lab.Spec{})
	l.writeFile("patch.yaml", "machine: {nodeLabels: {rack: a}}")
	r := l.shell("talosctl -n $(address $A) patch machineconfig --patch @patch.yaml --mode staged && vipctl can-i reboot --wait 1m -o json")
	if r.Code != 0 || !strings.Contains(r.Stdout, l.expand("$A has not booted")) || strings.Contains(r.Stdout, l.expand("$B has not booted")) {
		t.Errorf("want a yes, with a warning only for the patched node\n%s", r)
	}
}
