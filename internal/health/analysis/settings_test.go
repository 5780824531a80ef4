package analysis

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TestRejectedEtcdArgs checks which arguments prevent etcd on cp-1 from starting, now or in a later Talos
// release.
func TestRejectedEtcdArgs(t *testing.T) {
	setArgs := func(i int, args ...string) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.EtcdConfig.Value.ExtraArgs = map[string]string{}
			for _, arg := range args {
				name, value, _ := strings.Cut(arg, "=")
				n.EtcdConfig.Value.ExtraArgs[name] = value
			}
		})
	}
	const badValue, onlyUsage = `invalid value "never" for flag -auto-compaction-mode`, "Usage:\n  etcd [flags]"
	for _, tt := range []struct {
		name            string
		changes         []snap.Change
		wantRejected    []string
		wantUnsupported map[int][]string // by the first Talos minor release that rejects the arguments
	}{
		{name: "no extra arguments"},
		{name: "valid flag", changes: []snap.Change{setArgs(1, "heartbeat-interval=200")}},
		{
			name:         "Talos manages this flag",
			changes:      []snap.Change{setArgs(1, "data-dir=/var")},
			wantRejected: []string{"data-dir (Talos manages this flag)"},
		},
		{
			name:         "non-numeric value",
			changes:      []snap.Change{setArgs(1, "quota-backend-bytes=8G")},
			wantRejected: []string{"quota-backend-bytes: 8G (expected a whole number of bytes without a unit suffix)"},
		},
		{
			name:            "flag removed in etcd 3.6",
			changes:         []snap.Change{setArgs(1, "enable-v2=true")},
			wantUnsupported: map[int][]string{11: {"enable-v2"}},
		},
		{
			name:            "flag renamed in etcd 3.7",
			changes:         []snap.Change{setArgs(1, "experimental-memory-mlock=true")},
			wantUnsupported: map[int][]string{14: {"experimental-memory-mlock"}},
		},

		{
			name:         "misspelled flag",
			changes:      []snap.Change{setArgs(1, "hartbeat-interval=200")},
			wantRejected: []string{"hartbeat-interval (unknown etcd flag)"},
		},
		{
			name:    "unknown flag that a newer etcd may support",
			changes: []snap.Change{setArgs(1, "hartbeat-interval=200"), snap.SetTalosRelease(1, "v1.15.0")},
		},
		{
			name:    "invalid value that only etcd can detect",
			changes: []snap.Change{setArgs(1, "auto-compaction-mode=never")},
		},
		{
			name: "etcd exited because of the value",
			changes: []snap.Change{
				setArgs(1, "auto-compaction-mode=never", "max-wals=5"),
				snap.EtcdError(1, badValue),
			},
			wantRejected: []string{"auto-compaction-mode: never"},
		},
		{
			name: "etcd on another node exited because of the same value",
			changes: []snap.Change{
				setArgs(1, "auto-compaction-mode=never"),
				setArgs(2, "auto-compaction-mode=never"),
				snap.EtcdError(2, badValue),
			},
			wantRejected: []string{"auto-compaction-mode: never"},
		},
		{
			name: "etcd on another node exited, but runs a different Talos release",
			changes: []snap.Change{
				setArgs(1, "auto-compaction-mode=never"),
				setArgs(2, "auto-compaction-mode=never"),
				snap.EtcdError(2, badValue),
				snap.SetTalosRelease(2, "v1.14.0"),
			},
		},
		{
			name: "etcd exited without naming the rejected flag",
			changes: []snap.Change{
				setArgs(1, "auto-compaction-mode=never", "max-wals=5"),
				snap.EtcdError(1, onlyUsage),
			},
			wantRejected: []string{"auto-compaction-mode: never", "max-wals: 5"},
		},
	} {
		s := Analyze(snap.Healthy(3, tt.changes...))
		n := s.Node("cp-1")
		if diff := cmp.Diff(tt.wantRejected, s.RejectedEtcdArgs(n), cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s: rejected arguments (-want +got):\n%s", tt.name, diff)
		}
		if diff := cmp.Diff(tt.wantUnsupported, UnsupportedEtcdArgs(n), cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s: unsupported arguments (-want +got):\n%s", tt.name, diff)
		}
	}
}

// TestDatabaseNearQuota checks whether a database is close to its quota, and whether defragmentation helps.
// The default quota is 2 GiB.
func TestDatabaseNearQuota(t *testing.T) {
	for _, tt := range []struct {
		name                string
		size, inUse         int64 // in MiB
		change              snap.Change
		wantNearQuota       bool
		wantNearAfterDefrag bool
	}{
		{name: "80% of the quota", size: 1638, inUse: 1638, wantNearQuota: false},
		{name: "over 80% of the quota", size: 1639, inUse: 1639, wantNearQuota: true, wantNearAfterDefrag: true},
		{name: "over 80% of the quota, but mostly free pages", size: 1639, inUse: 100, wantNearQuota: true},
		{
			name:          "the quota is 8 GiB",
			size:          1639,
			inUse:         1639,
			change:        snap.SetEtcdQuota(2, "8589934592"),
			wantNearQuota: false,
		},
		{
			name:          "the quota is 8 GiB in hexadecimal",
			size:          1639,
			inUse:         1639,
			change:        snap.SetEtcdQuota(2, "0x200000000"),
			wantNearQuota: false,
		},
		{
			name:          "there is no quota",
			size:          100000,
			inUse:         100000,
			change:        snap.SetEtcdQuota(2, "-1"),
			wantNearQuota: false,
		},
		{
			name:          "another member has already raised a NOSPACE alarm",
			size:          1639,
			inUse:         100,
			change:        snap.RaiseAlarm("a1", "NOSPACE"),
			wantNearQuota: false,
		},
	} {
		s := snap.Healthy(3, snap.SetDatabaseSize(2, tt.size), snap.SetDatabaseSizeInUse(2, tt.inUse))
		if tt.change != nil {
			tt.change(s)
		}
		n := s.Node("cp-2")
		isNear, isNearAfterDefrag := Analyze(s).IsDatabaseNearQuota(n), IsNearQuotaAfterDefrag(n)
		if isNear != tt.wantNearQuota {
			t.Errorf("%s: IsDatabaseNearQuota() = %t; want %t", tt.name, isNear, tt.wantNearQuota)
		}
		if isNearAfterDefrag != tt.wantNearAfterDefrag {
			t.Errorf("%s: IsNearQuotaAfterDefrag() = %t; want %t", tt.name, isNearAfterDefrag, tt.wantNearAfterDefrag)
		}
	}
}
