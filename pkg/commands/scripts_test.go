package commands

import (
	"strings"
	"testing"
)

func TestOutputForScripts(t *testing.T) {
	const snapshots = " --from ../checks/testdata/snapshots/"
	for _, tt := range []struct {
		args, wantOut, wantErr string
		wantCode               int
	}{
		{args: "owner -o name" + snapshots + "power-off-other.json", wantOut: "10.5.0.3\n"},
		{args: "owner -o name -n cp-3" + snapshots + "power-off-other.json", wantOut: "10.5.0.3\n"},
		{args: "owner -o name" + snapshots + "talos-two-of-three-off-for-a-minute.json", wantErr: "has no single owner", wantCode: 7},
		{args: "owner -o name --history", wantErr: "not supported", wantCode: 2},
		{args: "etcd -o jsonpath={.tolerance}" + snapshots + "power-off-other.json", wantOut: "0", wantCode: 3},
		{args: "etcd -o jsonpath={.members[?(@.term==0)].node}{.missing}" + snapshots + "power-off-other.json", wantOut: "cp-1", wantCode: 3},
		{args: "version -o jsonpath={.kind}", wantOut: "VersionReport"},
		{args: "version -o jsonpath", wantErr: "requires a template", wantCode: 2},
		{args: "version -o jsonpath={.kind", wantErr: "invalid JSONPath template", wantCode: 2},
		{args: "etcd -o jsonpath={.members[9]}" + snapshots + "power-off-other.json", wantErr: "cannot apply", wantCode: 1},
	} {
		out, stderr, code := vipctl(t, tt.args)
		if out != tt.wantOut || !strings.Contains(stderr, tt.wantErr) || int(code) != tt.wantCode {
			t.Errorf("%s = %q, %q, exit code %d; want %q, %q and %d", tt.args, out, stderr, code, tt.wantOut, tt.wantErr, tt.wantCode)
		}
	}
}
