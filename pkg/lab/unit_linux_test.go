//go:build integration || slow

package lab

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

func TestVIPOwners(t *testing.T) {
	vip := netip.MustParseAddr("10.5.0.50")
	added := func(node, prefix string) truth.Event {
		return truth.Event{Node: node, Kind: truth.AddressAdded, Detail: prefix}
	}
	removed := func(node, prefix string) truth.Event {
		return truth.Event{Node: node, Kind: truth.AddressRemoved, Detail: prefix}
	}
	const vipPrefix = "10.5.0.50/32"
	for name, row := range map[string]struct {
		events []truth.Event
		want   []string
	}{
		"no events":                   {want: []string{}},
		"one node added the VIP":      {events: []truth.Event{added("cp-1", vipPrefix)}, want: []string{"cp-1"}},
		"a node address is not a VIP": {events: []truth.Event{added("cp-1", "10.5.0.2/24")}, want: []string{}},
		"handed over": {
			events: []truth.Event{added("cp-1", vipPrefix), removed("cp-1", vipPrefix), added("cp-2", vipPrefix)},
			want:   []string{"cp-2"},
		},
		"two nodes added the VIP": {
			events: []truth.Event{added("cp-1", vipPrefix), added("cp-2", vipPrefix)},
			want:   []string{"cp-1", "cp-2"},
		},
		"a powered-off node is not an owner": {
			events: []truth.Event{added("cp-1", vipPrefix), {Node: "cp-1", Kind: truth.PowerOff, Detail: "-"}},
			want:   []string{},
		},
		"another node's removal": {
			events: []truth.Event{added("cp-1", vipPrefix), removed("cp-2", vipPrefix)},
			want:   []string{"cp-1"},
		},
		"another VIP": {events: []truth.Event{added("cp-1", "10.5.0.51/32")}, want: []string{}},
	} {
		t.Run(name, func(t *testing.T) {
			if got := vipOwners(row.events, vip); !slices.Equal(got, row.want) {
				t.Errorf("vipOwners(%v) = %v; want %v", row.events, got, row.want)
			}
		})
	}
}

func TestReadiness(t *testing.T) {
	r := newReadiness(Spec{ControlPlanes: 1}.Default())
	steps := []struct {
		event truth.Event
		line  string
		done  bool
	}{
		{event: truth.Event{At: 1e9, Node: "cp-1", Kind: truth.PowerOn}, line: ""},
		{event: truth.Event{At: 2e9, Node: "cp-1", Kind: truth.Booted}, line: "cp-1 booted (2.0s)"},
		{event: truth.Event{At: 2e9, Node: "cp-1", Kind: truth.Booted}, line: ""}, // a second boot is not reported
		{event: truth.Event{At: 2e9, Node: "cp-1", Kind: truth.AddressAdded, Detail: "10.5.0.2/24"}, line: ""},
		{
			event: truth.Event{At: 3e9, Node: "cp-1", Kind: truth.AddressAdded, Detail: "10.5.0.50/32"},
			line:  "10.5.0.50 is owned by cp-1 (3.0s)",
			done:  true,
		},
	}
	for _, s := range steps {
		line, err := r.handleEvent(s.event, 0)
		if line != s.line || err != nil || r.isReady() != s.done {
			t.Errorf("handleEvent(%v) = %q, %v, done %v; want %q, done %v", s.event, line, err, r.isReady(), s.line, s.done)
		}
	}
	r = newReadiness(Spec{}.Default())
	if _, err := r.handleEvent(truth.Event{Node: "cp-2", Kind: truth.PowerOff, Detail: crashPrefix + "exit status 2"}, 0); err == nil {
		t.Error("handleEvent(a crash of cp-2 during its boot) = nil; want an error")
	}
	want := "cp-1 has not booted, cp-2 has not booted, cp-3 has not booted, 10.5.0.50 has no owner"
	if got := r.describePending(); got != want {
		t.Errorf("describePending() = %q; want %q", got, want)
	}
}

func TestExplainNamespaceError(t *testing.T) {
	refused := fmt.Errorf("making the lab's namespaces: %w", unix.EPERM)
	for name, row := range map[string]struct {
		sysctl map[string]string
		err    error
		want   string // in the hint
	}{
		"a container": {err: refused, want: "--privileged"},
		"too many namespaces": {
			err:  fmt.Errorf("x: %w", unix.ENOSPC),
			want: "max_*_namespaces",
		},
		"a kernel without namespaces": {
			err:  fmt.Errorf("x: %w", unix.EINVAL),
			want: "CONFIG_USER_NS",
		},
		"an unrelated error": {err: errors.New("x"), want: ""},
		"user namespaces disabled": {
			sysctl: map[string]string{"user/max_user_namespaces": "0"},
			err:    refused,
			want:   "user.max_user_namespaces=15000",
		},
		"unprivileged user namespaces disabled (Debian)": {
			sysctl: map[string]string{"kernel/unprivileged_userns_clone": "0"},
			err:    refused,
			want:   "kernel.unprivileged_userns_clone=1",
		},
		"restricted by AppArmor (Ubuntu)": {
			sysctl: map[string]string{"kernel/apparmor_restrict_unprivileged_userns": "1"},
			err:    refused,
			want:   "apparmor_restrict_unprivileged_userns=0",
		},
	} {
		t.Run(name, func(t *testing.T) {
			if row.sysctl != nil && !needsUserNamespace() {
				t.Skip("root does not need a user namespace; run as another user to test this")
			}
			err := explainNamespaceError(row.err, func(name string) string { return row.sysctl[name] })
			hint := ""
			if h, ok := err.(interface{ Hint() string }); ok {
				hint = h.Hint()
			}
			if !errors.Is(err, row.err) || !strings.Contains(hint, row.want) || (row.want == "") != (hint == "") {
				t.Errorf("explainNamespaceError(%v) has hint %q; want %q in it", row.err, hint, row.want)
			}
			if strings.Contains(err.Error(), unix.ENOSPC.Error()) {
				t.Errorf("explainNamespaceError(%v) = %q; want no mention of disk space", row.err, err)
			}
		})
	}
}

func TestParseStat(t *testing.T) {
	for stat, want := range map[string]procStat{
		"12 (etcd) S 1 12 12 0 -1":          {pid: 12, parent: 1, session: 12, state: 'S'},
		"7 (a) b (c) Z) T 3 7 5 0 -1":       {pid: 7, parent: 3, session: 5, state: 'T'},
		"7 (half":                           {},
		"":                                  {},
		"x (name) S 1 2 3":                  {},
		"9 (name) S 1":                      {},
		"1 (vipctl) S 0 1 1 0 -1 4194560 1": {pid: 1, session: 1, state: 'S'},
	} {
		got, ok := parseStat([]byte(stat))
		if ok != (want.pid != 0) || ok && got != want {
			t.Errorf("parseStat(%q) = %+v, %v; want %+v", stat, got, ok, want)
		}
	}
}

func TestWorkstationEnvironment(t *testing.T) {
	w := &workstation{bin: "/lab/bin", env: map[string]string{"KUBECONFIG": "/lab/kubeconfig"}}
	got := w.commandEnv([]string{"PATH=/bin", "KUBECONFIG=/home/me", "HTTPS_PROXY=http://x", "no_proxy=y", "LANG=C"})
	slices.Sort(got)
	want := []string{"KUBECONFIG=/lab/kubeconfig", "LANG=C", "PATH=/lab/bin:/bin"}
	if !slices.Equal(got, want) {
		t.Errorf("environment = %q; want %q", got, want)
	}
}

func TestLookPath(t *testing.T) {
	dir := t.TempDir()
	for name, mode := range map[string]os.FileMode{"tool": 0o755, "text": 0o644} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, mode); err != nil {
			t.Fatal(err)
		}
	}
	for _, row := range []struct{ name, cwd, path, want string }{
		{name: "tool", cwd: "/", path: "/nowhere:" + dir, want: filepath.Join(dir, "tool")},
		{name: "./tool", cwd: dir, path: "/nowhere", want: filepath.Join(dir, "tool")},
		{name: "/bin/tool", cwd: "/", want: "/bin/tool"},
		{name: "text", cwd: "/", path: dir, want: ""},
		{name: "missing", cwd: "/", path: dir, want: ""},
	} {
		got, err := lookPath(row.name, row.cwd, row.path)
		if got != row.want || (err == nil) != (row.want != "") {
			t.Errorf("lookPath(%q, %q, %q) = %q, %v; want %q", row.name, row.cwd, row.path, got, err, row.want)
		}
	}
}

func TestUndoForeignHostIsIdempotent(t *testing.T) {
	f := &faultInjector{} // an earlier undo removed the host, and then failed
	if err := f.setForeignHost(t.Context(), ActiveFault{Fault: faultForeignHost}, false); err != nil {
		t.Errorf("setForeignHost(off) = %v; want nil", err)
	}
}

func TestAPIServerStartTime(t *testing.T) {
	for _, test := range []struct {
		name string
		spec Spec
		want time.Duration
	}{
		{name: "follows the boot time", spec: Spec{BootTime: 10 * time.Second}, want: 10 * time.Second},
		{name: "short boot time", spec: Spec{BootTime: time.Millisecond}, want: 2500 * time.Millisecond},
		{name: "long boot time", spec: Spec{BootTime: time.Minute}, want: 25 * time.Second},
		{name: "explicit", spec: Spec{BootTime: time.Minute, APIServerStartTime: time.Second}, want: time.Second},
		{name: "disabled", spec: Spec{APIServerStartTime: -1}, want: 0},
	} {
		if got := test.spec.apiServerStartTime(); got != test.want {
			t.Errorf("%s: apiServerStartTime() = %s; want %s", test.name, got, test.want)
		}
	}
}
