//go:build integration || slow

package lab

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// countElectionKeys returns the number of election keys per hostname.
func countElectionKeys(t *testing.T, l *Lab) map[string]int {
	t.Helper()
	keys := make(map[string]int)
	for _, e := range events(t, l) {
		_, host, _ := strings.Cut(strings.TrimSuffix(e.Detail, ")"), "(")
		switch e.Kind {
		case truth.KeyWritten:
			keys[host]++
		case truth.KeyDeleted:
			keys[host]--
		}
	}
	return keys
}

func TestTwoNetworkCards(t *testing.T) {
	l := start(t, func(s *Spec) { s.NetworkCards = 2 })
	r := labClient{t, l}
	eventually(t, "each standby node campaigns on both interfaces", func() bool {
		st, _ := status(t, l, "")
		keys := countElectionKeys(t, l)
		for _, owner := range st.VIPs[0].Holders { // as on Talos, the owner's second operator may have deleted the first operator's key
			delete(keys, owner)
		}
		return slices.Equal(slices.Collect(maps.Values(keys)), []int{2, 2})
	})
	owner := requireOwner(t, l, DefaultVIP.String())
	have := r.addressesOf(owner.Address)
	_, first := have["eth0/10.5.0.50/32"]
	if _, second := have["eth1/10.5.0.50/32"]; !first && !second {
		t.Errorf("addresses of the owner = %v; want the VIP on eth0 or eth1", have)
	}
	for _, link := range r.linksOf(owner.Address) {
		if link.Kind != "" {
			t.Errorf("link %+v; want only physical interfaces, because a deviceSelector has to match them", link)
		}
	}
	for _, id := range []string{"vip/eth0/10.5.0.50", "vip/eth1/10.5.0.50"} {
		if _, err := r.talos(owner.Address, "admin").COSI.Get(t.Context(), network.NewOperatorSpec(network.NamespaceName, id).Metadata()); err != nil {
			t.Errorf("OperatorSpec %s: %v", id, err)
		}
	}
	if err := l.Inject(t.Context(), FaultRequest{Fault: "link-down", Node: owner.Name}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "another node owns the VIP", func() bool {
		st, _ := status(t, l, "")
		return slices.ContainsFunc(st.VIPs[0].Holders, func(n string) bool { return n != owner.Name })
	})
	if second := strings.TrimSuffix(owner.Links[1].Addresses[0], "/24"); r.acceptsTCP(owner.Address) || r.acceptsTCP(second) {
		t.Error("an unplugged node is still reachable on one of its interfaces")
	}
}

func TestHetznerCloud(t *testing.T) {
	const call = 200 * time.Millisecond
	l := start(t, func(s *Spec) { s.ControlPlanes, s.HCloudCall = 2, call })
	r := labClient{t, l}
	old := requireOwner(t, l, DefaultVIP.String())
	if err := r.restartKubelet(old.Address); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the other node owns the VIP", func() bool {
		st, _ := status(t, l, "")
		return len(st.VIPs[0].Holders) == 1 && st.VIPs[0].Holders[0] != old.Name
	})
	owner := requireOwner(t, l, DefaultVIP.String())
	all := events(t, l)
	if waited := lastEventTime(all, owner.Name, truth.AddressAdded) - lastEventTime(all, owner.Name, truth.Elected); waited < 3*call {
		t.Errorf("%s added the VIP %v after it was elected; want a delay of three API calls of %v each", owner.Name, waited, call)
	}
	eventually(t, "the VIP is reachable", func() bool { return r.acceptsTCP("10.5.0.50") })
	reader, admin := r.talos(owner.Address, "reader"), r.talos(owner.Address, "admin")
	version, err := reader.Version(t.Context())
	if err != nil || version.GetMessages()[0].GetPlatform().GetName() != "hcloud" {
		t.Errorf("version = %v, %v; want the platform hcloud", version, err)
	}
	address, err := safe.StateGetByID[*network.AddressSpec](t.Context(), reader.COSI, "eth0/10.5.0.50/32")
	if err != nil || address.TypedSpec().AnnounceWithARP {
		t.Errorf("AddressSpec of the VIP = %v, %v; want AnnounceWithARP disabled", address, err)
	}
	if _, err := safe.StateGetByID[*network.OperatorSpec](t.Context(), reader.COSI, "vip/eth0/10.5.0.50"); err == nil {
		t.Error("os:reader can read the Hetzner Cloud API token")
	}
	operator, err := safe.StateGetByID[*network.OperatorSpec](t.Context(), admin.COSI, "vip/eth0/10.5.0.50")
	if err != nil || operator.TypedSpec().VIP.HCloud.DeviceID == 0 || operator.TypedSpec().VIP.GratuitousARP {
		t.Errorf("OperatorSpec = %v, %v; want a Hetzner Cloud device ID and no gratuitous ARP", operator, err)
	}
}

// TestReturnedOwnerStillHasVIP revokes the lease of a partitioned owner, as fast failover does.
func TestReturnedOwnerStillHasVIP(t *testing.T) {
	l := start(t, func(s *Spec) { s.LeaseTTL, s.VIPTraffic = time.Minute, true })
	r := labClient{t, l}
	old := requireOwner(t, l, DefaultVIP.String())
	other := map[bool]string{true: "10.5.0.3", false: "10.5.0.2"}[old.Name == "cp-1"]
	etcd := r.etcd(r.talos(other, "admin"), other)
	first, err := etcd.Get(t.Context(), "talos:v1:vip:election:10.5.0.50/", clientv3.WithFirstCreate()...)
	if err != nil || len(first.Kvs) != 1 {
		t.Fatalf("the first key of the election = %v, %v", first, err)
	}
	others := slices.DeleteFunc([]string{"cp-1", "cp-2", "cp-3"}, func(n string) bool { return n == old.Name })
	partition := FaultRequest{Fault: "partition", Node: old.Name, Args: map[string]string{FlagFrom: strings.Join(others, ",")}}
	if err := l.Inject(t.Context(), partition); err != nil {
		t.Fatal(err)
	}
	eventually(t, "etcd has a leader and revokes the lease", func() bool {
		_, err := etcd.Revoke(t.Context(), clientv3.LeaseID(first.Kvs[0].Lease))
		return err == nil || errors.Is(err, rpctypes.ErrLeaseNotFound)
	})
	holders := func() []string { st, _ := status(t, l, ""); return st.VIPs[0].Holders }
	eventually(t, "two nodes own the VIP", func() bool { return len(holders()) == 2 })
	eventually(t, "a client goes back to the former owner", func() bool {
		r.acceptsTCP("10.5.0.50")
		all := events(t, l)
		return lastEventTime(all, old.Name, truth.Answered) > max(lastEventTime(all, others[0], truth.ARPSent), lastEventTime(all, others[1], truth.ARPSent))
	})
	if err := l.Undo(t.Context(), partition); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the former owner releases the VIP", func() bool { now := holders(); return len(now) == 1 && now[0] != old.Name })
	all := events(t, l)
	if lastEventTime(all, old.Name, truth.AddressRemoved) < lastEventTime(all, old.Name, truth.FaultUndone) {
		t.Errorf("%s removed the VIP while partitioned; want the VIP kept until its etcd member reconnects", old.Name)
	}
}
