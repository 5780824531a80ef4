//go:build linux && integration

package invariants

import (
	"errors"
	"math/rand/v2"
	"net"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// A roll must pass despite a brief loss of the workstation's network. A long loss lasts until the roll has stopped.
const (
	briefNetworkLoss = 4 * time.Second
	longNetworkLoss  = time.Hour
)

// planNetworkLoss disconnects the workstation during the first node, between two nodes, or during the second node.
func (h *history) planNetworkLoss(random *rand.Rand) {
	h.networkLoss = chooseUniform(random, briefNetworkLoss, briefNetworkLoss, longNetworkLoss)
	h.networkLossAt = time.Duration(3+random.IntN(12)) * time.Second
	h.continues = true
}

// isFaultFree reports whether nothing has happened that may stop a command.
func (l *historyLab) isFaultFree() bool {
	return len(l.injections) == 0 && l.history.networkLoss != longNetworkLoss && !l.history.isHarmfulDowngrade()
}

func (l *historyLab) isNetworkLossDue(confirmed time.Duration) bool {
	if confirmed == 0 || l.isContinuing {
		return false
	}
	elapsed := truth.Now() - confirmed - l.history.networkLossAt
	return elapsed >= 0 && elapsed < l.history.networkLoss
}

func (l *historyLab) setOffline(isOffline bool) {
	l.T.Helper()
	if l.isOffline == isOffline {
		return
	}
	l.isOffline = isOffline
	verb := "online"
	if isOffline {
		verb = "offline"
	}
	if r := l.runTool(labClientName, verb); r.Code != 0 {
		l.T.Error(r)
	}
}

// exemptTOS marks the packets of the lab client, which must keep observing the cluster from the workstation.
const exemptTOS = 0x10

var exemptDialer = net.Dialer{Control: func(_, _ string, conn syscall.RawConn) error {
	var optionErr error
	err := conn.Control(func(fd uintptr) { optionErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_TOS, exemptTOS) })
	return errors.Join(err, optionErr)
}}

// setRoutingRules adds or deletes the rules that make the Talos API and the Kubernetes API unreachable. It runs in the
// network namespace of the lab's workstation.
func setRoutingRules(isOffline bool) error {
	apply := netlink.RuleDel
	if isOffline {
		apply = netlink.RuleAdd
	}
	exempt := netlink.NewRule()
	exempt.Priority, exempt.Tos, exempt.Table = 1, exemptTOS, unix.RT_TABLE_MAIN
	errs := []error{apply(exempt)}
	for _, port := range []uint16{6443, 50000} {
		block := netlink.NewRule()
		block.Priority, block.Dport, block.Type = 2, netlink.NewRulePortRange(port, port), unix.FR_ACT_UNREACHABLE
		errs = append(errs, apply(block))
	}
	return errors.Join(errs...)
}
