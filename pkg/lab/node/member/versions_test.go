//go:build linux && (integration || slow)

package member

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestClusterVersionFollowsTheMembers(t *testing.T) {
	v := versions{Cluster: 6}
	expect := func(when string, a, b, want uint64) {
		t.Helper()
		v.Members = map[string]uint64{"a": a, "b": b, "removed": 6}
		if v.settle([]string{"a", "b"}); v.Cluster != want {
			t.Fatalf("%s: the cluster has 3.%d; want 3.%d", when, v.Cluster, want)
		}
	}
	request := func(action clientv3.DowngradeAction, target string, want error) {
		t.Helper()
		if err := v.downgrade(action, target); !errors.Is(err, want) {
			t.Fatalf("downgrade(%d, %q) = %v; want %v", action, target, err, want)
		}
	}
	expect("in the middle of an upgrade", 7, 6, 6)
	expect("while a member is down", 7, 0, 6)
	expect("after the upgrade", 7, 7, 7)
	request(clientv3.DowngradeCancel, "", rpctypes.ErrNoInflightDowngrade)
	request(clientv3.DowngradeEnable, "3.5", rpctypes.ErrInvalidDowngradeTargetVersion)
	request(clientv3.DowngradeValidate, "3.6", nil)
	expect("after a validation", 7, 7, 7)
	request(clientv3.DowngradeEnable, "3.6", nil)
	request(clientv3.DowngradeEnable, "3.6", rpctypes.ErrDowngradeInProcess)
	expect("after enabling a downgrade", 7, 7, 6)
	request(clientv3.DowngradeCancel, "", nil)
	expect("after canceling", 7, 7, 7)
	request(clientv3.DowngradeEnable, "3.6", nil)
	expect("in the middle of a downgrade", 6, 7, 6)
	expect("after the downgrade", 6, 6, 6)
	expect("after another upgrade", 7, 7, 7)
}
