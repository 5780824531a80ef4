package observer

import (
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// deferredEtcdFields returns the fields of cluster.Node that talos.EtcdHealth fills in only with its deferred queries.
func deferredEtcdFields(t *testing.T) (fields []string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		network := talostest.New(t)
		network.StartNode("cp-1", "10.5.0.2")
		cfg, err := talos.Load(talos.Options{Talosconfig: network.WriteTalosconfig(time.Hour, "10.5.0.2")})
		if err != nil {
			t.Fatal(err)
		}
		cfg.Dial = network.Dial
		client, err := talos.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		var first, last cluster.Node
		rest := make(chan struct{})
		client.ReadInTurn(t.Context(), talos.Route{Addr: "10.5.0.2"}, talos.EtcdHealth, rest, 0, func(r talos.Reading) {
			if last = r.Node; r.Held && r.Step == talos.Complete {
				first = r.Node
				close(rest)
			}
		})
		for field, value := range reflect.ValueOf(first).Fields() {
			if value.IsZero() && strings.HasPrefix(field.Type.Name(), "Fact[") && !reflect.ValueOf(last).FieldByName(field.Name).IsZero() {
				fields = append(fields, field.Name)
			}
		}
	})
	return fields
}

// withoutFields returns a copy of a snapshot without the given node fields, and with no log but that of etcd.
func withoutFields(s *cluster.Snapshot, fields []string) *cluster.Snapshot {
	reduced := new(*s)
	reduced.Nodes = slices.Clone(s.Nodes)
	for _, n := range reduced.Each() {
		for _, field := range fields {
			reflect.ValueOf(n).Elem().FieldByName(field).SetZero()
		}
		n.Digests = slices.DeleteFunc(slices.Clone(n.Digests), func(d cluster.LogDigest) bool { return d.Log != "etcd" })
	}
	return reduced
}

// If this test fails, an etcd rule needs a fact that talos.EtcdHealth defers. Move its query to memberQueries.
func TestDeferredFactsCannotChangeAHealthyEtcd(t *testing.T) {
	deferred := deferredEtcdFields(t)
	if !slices.Contains(deferred, "ConfigLayout") {
		t.Fatalf("deferred fields = %q; want ConfigLayout among them", deferred)
	}
	files, _ := filepath.Glob("../../pkg/checks/testdata/*/*.json")
	stoppedEarly := 0
	for _, file := range files {
		full := snap.Load(t, file)
		reduced := withoutFields(full, deferred)
		if !isEtcdConclusivelyHealthy(reduced) {
			continue
		}
		stoppedEarly++
		if problems := checks.Assess(full).Concerning(checks.Etcd); len(problems) > 0 {
			t.Errorf("%s: the deferred facts reveal %+v", file, problems)
		}
		if diff := cmp.Diff(checks.Assess(full).Etcd(), checks.Assess(reduced).Etcd(), cmpopts.IgnoreUnexported(checks.EtcdState{})); diff != "" {
			t.Errorf("%s: etcd state (-all facts +without the deferred facts):\n%s", file, diff)
		}
	}
	if stoppedEarly == 0 {
		t.Error("no snapshot ends the collection early")
	}
}
