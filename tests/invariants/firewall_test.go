//go:build linux && integration

package invariants

import (
	"fmt"
	"math/rand/v2"
	"time"
)

const (
	// peerPortPatch admits only a documentation subnet to etcd's peer port.
	peerPortPatch = `apiVersion: v1alpha1
kind: NetworkRuleConfig
name: etcd-peers
portSelector: {ports: [2380], protocol: tcp}
ingress: [{subnet: 192.0.2.0/24}]
`
	// workingFirewallPatch blocks everything except the APIs, and etcd within the nodes' subnet.
	workingFirewallPatch = `apiVersion: v1alpha1
kind: NetworkDefaultActionConfig
ingress: block
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: apis
portSelector: {ports: [6443, 50000], protocol: tcp}
ingress: [{subnet: 0.0.0.0/0}, {subnet: "::/0"}]
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: etcd
portSelector: {ports: [2379-2380], protocol: tcp}
ingress: [{subnet: 10.5.0.0/24}]
`
)

// cloudFirewallDetectionTime is the age at which a firewall without a readable chain has made the members' health
// probes fail. Until then, the probes reuse their connections.
const cloudFirewallDetectionTime = 45 * time.Second

var (
	// peerFirewall keeps a rebooted member out if it is on every node. On one node, it is harmless, because two
	// members can talk as long as one of them can connect to the other.
	peerFirewall  = faultKind{name: "peer port blocked", patch: peerPortPatch}
	cloudFirewall = faultKind{name: "behind a cloud firewall", fault: "etcd-firewall", hiddenFor: cloudFirewallDetectionTime}
)

// planFirewall gives some histories a firewall. A firewall on every node replaces the other faults, which could keep
// it from reaching a node.
func (h *history) planFirewall(random *rand.Rand) {
	f := plannedFault{kind: peerFirewall, node: roleEvery, stage: beforeCommand}
	if h.command != commandCanI {
		f.stage = chooseUniform(random, beforeCommand, duringPrompt)
	}
	switch random.IntN(20) {
	case 0, 1:
		h.faults = []plannedFault{f}
	case 2:
		f.kind = cloudFirewall
		h.faults = []plannedFault{f}
	case 3:
		if f.node = chooseUniform(random, electionOrder...); h.canAdd(f) {
			h.faults = append(h.faults, f)
		}
	case 4, 5:
		h.hasWorkingFirewall = true
	}
}

// patch applies a machine configuration patch to a node, or to every node if node is "".
func (l *historyLab) patch(node, patch string) error {
	l.T.Helper()
	for name, address := range l.truth.addresses {
		if node != "" && node != name {
			continue
		}
		if r := l.Run("timeout", "15", l.bin+"/talosctl", "-n", address, "patch", "machineconfig", "--patch", patch); r.Code != 0 {
			return fmt.Errorf("failed to patch %s: %s", name, r)
		}
	}
	return nil
}

func (l *historyLab) mustPatchEveryNode(patch string) {
	l.T.Helper()
	if err := l.patch("", patch); err != nil {
		l.T.Fatal(err)
	}
}
