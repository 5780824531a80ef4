package collect_test

import (
	"context"
	"fmt"
	"log"

	"github.com/vipctl/vipctl/pkg/collect"
	"github.com/vipctl/vipctl/pkg/talos"
)

// This example collects a snapshot from the current talosconfig context and prints the nodes that have each VIP. It
// requires a live cluster. To evaluate the snapshot, pass it to checks.Assess.
func ExampleCollect() {
	cfg, err := talos.Load(talos.Options{})
	if err != nil {
		log.Fatal(err)
	}
	client, err := talos.New(cfg)
	if err != nil {
		log.Fatal(err)
	}

	snapshot, err := collect.Collect(context.Background(), client, cfg, collect.Options{Facts: talos.Ownership})
	if err != nil {
		log.Fatal(err)
	}

	for _, node := range snapshot.Nodes {
		if !node.Reachable.Known() {
			fmt.Printf("%s is unreachable: %s\n", node.Name, node.Reachable.Why())
			continue
		}
		for _, vip := range snapshot.VIPs {
			if _, owns := node.Holds(vip.Addr); owns {
				fmt.Printf("%s owns %s\n", node.Name, vip.Addr)
			}
		}
	}
}
