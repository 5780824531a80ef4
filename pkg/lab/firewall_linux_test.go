//go:build integration || slow

package lab

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

const (
	defaultActionDocument = "apiVersion: v1alpha1\nkind: NetworkDefaultActionConfig\n"
	ruleDocument          = "apiVersion: v1alpha1\nkind: NetworkRuleConfig\n"
)

// firewallRule returns a document that admits only one subnet to a TCP port.
func firewallRule(port int, subnet string) string {
	return fmt.Sprintf("%sname: p%d\nportSelector: {ports: [%[2]d], protocol: tcp}\ningress: [{subnet: %s}]\n", ruleDocument, port, subnet)
}

func TestIngressFirewall(t *testing.T) {
	l := start(t, singleControlPlane, func(s *Spec) { s.APIServerStartTime = -1 })
	w := watchNodes(t, l)
	check := func(when string, wantRules int, wantOpen bool) (spec network.NfTablesChainSpec) {
		t.Helper()
		reader := w.talos(w.addrs[patchedNode], "reader")
		chain, err := safe.StateGetByID[*network.NfTablesChain](t.Context(), reader.COSI, "ingress")
		if !state.IsNotFoundError(err) {
			w.requireNoError(err)
			spec = *chain.TypedSpec()
		}
		if len(spec.Rules) != wantRules {
			t.Fatalf("%s: the chain has %d rules; want %d", when, len(spec.Rules), wantRules)
		}
		if open := w.acceptsPeers(wantOpen); open != wantOpen {
			t.Errorf("%s: the peer port is open: %t; want %t", when, open, wantOpen)
		}
		return spec
	}
	check("at first", 0, true)

	w.patch(firewallRule(2380, "192.0.2.0/24"))
	rule := check("with a rule for another subnet", 2, false).Rules[1]
	if !rule.MatchSourceAddress.Invert || *rule.Verdict != nethelpers.VerdictDrop {
		t.Errorf("rule = %+v; want it to drop the other sources", rule)
	}
	w.patch(ruleDocument + "name: p2380\n$patch: delete")
	check("after the deletion", 0, true)

	w.patchWithMode(defaultActionDocument+"ingress: block\n---\n"+firewallRule(50000, "10.5.0.0/24"), machineapi.ApplyConfigurationRequest_STAGED)
	check("while staged", 0, true)
	before := truth.Now()
	w.requireNoError(w.api[patchedNode].Reboot(t.Context()))
	eventually(t, "the node has rebooted", func() bool { return w.lastTime(truth.Booted) > before })
	w = watchNodes(t, l)
	if policy := check("after the reboot", 10, false).Policy; policy != nethelpers.VerdictDrop {
		t.Errorf("policy = %s; want drop", policy)
	}

	// The admin's connection is established, and outlives the rule that admitted it.
	w.patch(ruleDocument + "name: p50000\n$patch: delete")
	w.patch(firewallRule(2380, "10.5.0.0/24") + "---\n" + firewallRule(50000, "10.5.0.0/24"))
	check("with a rule for the own subnet", 11, true)
}

// acceptsPeers reports whether the workstation can connect to etcd's peer port. It waits longer if it expects to.
func (w *watcher) acceptsPeers(expected bool) bool {
	timeout := time.Second
	if expected {
		timeout = time.Minute
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), timeout)
	defer cancel()
	conn, err := w.dial(ctx, "tcp", w.addrs[patchedNode]+":2380")
	return err == nil && conn.Close() == nil
}
