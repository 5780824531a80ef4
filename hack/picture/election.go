//go:build linux

package main

import (
	"context"
	"fmt"
	"time"
)

// leaseTTL is the TTL of the election's lease in Talos, and the default of the lab.
const leaseTTL = 60 * time.Second

// drawElection draws the graceful and the hard failover in the lab's event log.
func drawElection(ctx context.Context) ([]byte, error) {
	output, err := vipctl(ctx, "lab", "events", "--name", labName, "-o", "json")
	if err != nil {
		return nil, err
	}
	log, err := parseEvents(output)
	if err != nil {
		return nil, err
	}
	return renderElection(log)
}

func renderElection(log eventLog) ([]byte, error) {
	graceful, err := findFailover(log, event.isReboot)
	if err != nil {
		return nil, fmt.Errorf("graceful failover: %w", err)
	}
	hard, err := findFailover(log, event.isPowerCut)
	if err != nil {
		return nil, fmt.Errorf("hard failover: %w", err)
	}
	return renderDiagram("How Talos moves the VIP after a reboot and after a power cut", []panel{
		{
			failover: graceful,
			heading:  "Reboot: the VIP is down for " + graceful.downtime(),
			summary: fmt.Sprintf("%s resigns from the etcd election before it shuts down, so %s acquires the VIP at once.",
				graceful.oldOwner, graceful.newOwner),
			fault: graceful.oldOwner + " reboots",
		},
		{
			failover: hard,
			heading:  "Power cut: the VIP is down for " + hard.downtime(),
			summary: fmt.Sprintf("%s cannot resign, so %s must wait until the %.0fs etcd lease of %[1]s expires.",
				hard.oldOwner, hard.newOwner, leaseTTL.Seconds()),
			fault: hard.oldOwner + " loses power",
		},
	}), nil
}

// downtime returns how long no running node had the VIP.
func (f failover) downtime() string {
	d := f.downTo - f.downFrom
	if d < time.Second {
		return fmt.Sprintf("%.2fs", d.Seconds())
	}
	return fmt.Sprintf("%.0fs", d.Seconds())
}
