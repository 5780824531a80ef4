//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
)

const (
	// envInLab is set for the copy of this program that runs on the lab's workstation.
	envInLab = "PICTURE_IN_LAB"
	// labName appears in the pictures as the name of the cluster.
	labName        = "example"
	monitorAddress = "127.0.0.1:9633"
	monitorURL     = "http://" + monitorAddress
)

// rerunInLab runs this program again in a temporary lab. The records of the drills and the monitor go to stateDir.
func rerunInLab(ctx context.Context, stateDir string, names []string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := command(ctx, "vipctl", append([]string{"lab", "run", "--name", labName, "--", self}, names...)...)
	cmd.Env = append(os.Environ(), envInLab+"=1", "XDG_STATE_HOME="+stateDir)
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("vipctl lab run: %w", err)
	}
	return nil
}

// drawAfterFailovers runs a graceful and a hard drill under a monitor, and draws the pictures once the cluster has recovered.
func drawAfterFailovers(ctx context.Context, selected []picture) error {
	ctx, stopMonitor := context.WithCancel(ctx)
	defer stopMonitor()
	monitor := command(ctx, "vipctl", "monitor", "--listen", monitorAddress)
	if err := monitor.Start(); err != nil {
		return err
	}
	defer func() {
		stopMonitor()
		_ = monitor.Wait() // reports the cancellation
	}()

	// A new etcd leader resets every lease. The baseline follows the leadership transfer and is longer than the
	// history in election.svg, so that the diagram shows only the owner's renewals.
	_, err := vipctl(ctx, "failover-test", "--mode", "graceful,hard", "--leader", "other", "--baseline", "50s", "--yes")
	if err != nil {
		return err
	}
	if err := waitUntil(ctx, isMonitorAllClear); err != nil {
		return fmt.Errorf("waiting for the monitor to report a healthy cluster: %w", err)
	}
	return drawAll(ctx, selected)
}

// isMonitorAllClear reports whether the status page shows no problem, and every node as safe to reboot.
func isMonitorAllClear() bool {
	client := http.Client{Timeout: waitLimit}
	response, err := client.Get(monitorURL)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err != nil {
		return false
	}
	const controlPlanes = 3
	return strings.Contains(string(page), `<h1 class="good">`) && strings.Count(string(page), `"good">yes<`) == controlPlanes
}
