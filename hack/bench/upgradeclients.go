//go:build linux

package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"math"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/vipctl/vipctl/internal/util/pause"
)

const (
	// clientInterval is the time between two new connections, and between two events. It is the shortest possible gap.
	clientInterval       = 200 * time.Millisecond
	watchesPerConnection = 10
	configMapsPath       = "/api/v1/namespaces/default/configmaps"
)

// upgradeClients use the Kubernetes API through the server in the kubeconfig, which is the VIP.
type upgradeClients struct {
	config *rest.Config
	nodes  []string
	fresh  *http.Client // opens a connection for each request

	mu      sync.Mutex      // guards the fields below. Index 0 is for new connections, and the others for the watches
	last    []time.Time     // the last response or event
	longest []time.Duration // the longest gap between two responses or events
}

func newUpgradeClients(nodes []string) (*upgradeClients, error) {
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		return nil, err
	}
	config.Dial = (&net.Dialer{}).DialContext // keeps client-go from sharing one connection between all clients
	tlsConfig, err := rest.TLSConfigFor(config)
	fresh := &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{TLSClientConfig: tlsConfig, DisableKeepAlives: true}}
	return &upgradeClients{config: config, nodes: nodes, fresh: fresh}, err
}

func nodeURL(node string) string { return "https://" + net.JoinHostPort(node, "6443") }

// request sends a request over a new connection, and reports whether it succeeded.
func (c *upgradeClients) request(ctx context.Context, method, url, body string) bool {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return false
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := c.fresh.Do(request)
	if err != nil {
		return false
	}
	_ = response.Body.Close()
	return response.StatusCode < http.StatusMultipleChoices
}

// awaitRestart waits until the kube-apiserver of a node has closed its port, and is ready again.
func (c *upgradeClients) awaitRestart(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for pause.For(ctx, clientInterval) == nil {
		conn, err := net.Dial("tcp", net.JoinHostPort(node, "6443"))
		if err != nil {
			break
		}
		_ = conn.Close()
	}
	for ctx.Err() == nil && !c.request(ctx, http.MethodGet, nodeURL(node)+"/readyz", "") {
		_ = pause.For(ctx, clientInterval)
	}
	return ctx.Err()
}

// start runs the clients until ctx is done.
func (c *upgradeClients) start(ctx context.Context, watches int) (err error) {
	c.last, c.longest = make([]time.Time, watches+1), make([]time.Duration, watches+1)
	var client *http.Client
	for i := range watches {
		if i%watchesPerConnection == 0 {
			if client, err = rest.HTTPClientFor(c.config); err != nil {
				return err
			}
		}
		go c.watch(ctx, client, i+1)
	}
	go func() {
		for pause.For(ctx, clientInterval) == nil {
			go c.writeEvent(ctx)
			go func() {
				if c.request(ctx, http.MethodGet, c.config.Host+"/readyz", "") {
					c.record(0)
				}
			}()
		}
	}()
	return nil
}

// writeEvent changes the watched object without using the VIP. Each node is tried first equally often, so that a starting
// kube-apiserver cannot delay all events.
func (c *upgradeClients) writeEvent(ctx context.Context) {
	tick := int(time.Now().UnixNano() / int64(clientInterval))
	object := fmt.Sprintf(`{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "bench"}, "data": {"tick": "%d"}}`, tick)
	for i := range c.nodes {
		url := nodeURL(c.nodes[(tick+i)%len(c.nodes)]) + configMapsPath
		if c.request(ctx, http.MethodPut, url+"/bench", object) || c.request(ctx, http.MethodPost, url, object) {
			return
		}
	}
}

// watch keeps a watch open. Unlike an informer, it reconnects without a backoff.
func (c *upgradeClients) watch(ctx context.Context, client *http.Client, index int) {
	for pause.For(ctx, clientInterval) == nil {
		response, err := client.Get(c.config.Host + configMapsPath + "?watch=true&fieldSelector=metadata.name%3Dbench")
		if err != nil {
			continue
		}
		for events := bufio.NewScanner(response.Body); events.Scan(); {
			if bytes.Contains(events.Bytes(), []byte(`"tick"`)) {
				c.record(index)
			}
		}
		_ = response.Body.Close()
	}
}

func (c *upgradeClients) record(index int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.longest[index], c.last[index] = max(c.longest[index], time.Since(c.last[index])), time.Now()
}

// takeLongestGaps waits until no client is stalled, and returns the longest gaps since the previous call, in seconds.
func (c *upgradeClients) takeLongestGaps(ctx context.Context) (connections, watches float64) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for since := time.Now(); c.isStalledSince(since); {
		if pause.For(ctx, clientInterval) != nil {
			return math.Inf(1), math.Inf(1)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	defer clear(c.longest)
	return c.longest[0].Seconds(), slices.Max(c.longest[1:]).Seconds()
}

func (c *upgradeClients) isStalledSince(since time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.last, since.After)
}
