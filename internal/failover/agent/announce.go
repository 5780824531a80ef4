package agent

import (
	"context"
	"net/netip"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
)

const (
	// announceEvery is how often the owner of a VIP announces it while the last owner can still have the address, and heldAtMost how
	// long that has it at most.
	announceEvery, heldAtMost = 300 * time.Millisecond, 90 * time.Second
	// forgetsWithin is how long neighbours can ignore an announcement because they have just heard another one.
	forgetsWithin = 3 * time.Second
)

// announce announces the VIPs that this node has won from one that still answers, until ctx ends.
func (a *Agent) announce(ctx context.Context) {
	for nth := 0; ctx.Err() == nil; _ = pause.For(ctx, announceEvery) {
		for _, addr := range a.contested() {
			if err := announceAddress(addr, nth); err != nil {
				a.Log("failed to announce VIP %s: %v", addr, err)
			}
			nth++
		}
	}
}

// contested are the VIPs of this node that their last owner can still have: it was cut off and is back, or it has just let go.
func (a *Agent) contested() (list []netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now, own := a.clock.Now(), a.nodes[a.leadership.Member]
	for addr, v := range a.vips {
		last := a.named(v.last.Hostname)
		hasLetGo := v.joinedAt > 0 && now-v.joinedAt > forgetsWithin
		if own != nil && v.isOn(own.seen.Name) && last != nil && !last.isSilent() && !hasLetGo && now-v.wonAt < heldAtMost {
			list = append(list, addr)
		}
	}
	return list
}

// contradict has every neighbour look for a VIP of this node here again, at once. Its last owner has just joined the election
// again. If that was cut off and has several links, one of them won for a moment when it came back, and announced the VIP.
func (a *Agent) contradict(v *vip) {
	if last := a.named(v.last.Hostname); last == nil || last.backAt < v.wonAt {
		return
	}
	go func(addr netip.Addr) {
		if err := announceElsewhere(addr); err != nil {
			a.Log("failed to announce VIP %s: %v", addr, err)
		}
	}(v.at.Addr())
}
