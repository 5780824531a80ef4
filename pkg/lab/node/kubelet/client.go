//go:build linux

package kubelet

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/vipctl/vipctl/pkg/lab/node"
)

const (
	// kubeTimeout is the timeout for a Kubernetes API request. The kubelet uses 10s, a quarter of the node
	// lease duration (Kubernetes v1.36 pkg/kubelet).
	kubeTimeout = 10 * time.Second
	// kubeDialTimeout limits how long one server can take to accept a connection.
	kubeDialTimeout = time.Second
)

// kubeClient is a minimal Kubernetes API client.
//
// It emulates KubePrism by connecting to the control plane nodes in round-robin order. Without KubePrism, it
// connects to the local kube-apiserver or, on a worker, to the cluster endpoint.
type kubeClient struct {
	servers []string // API server addresses in HOST:PORT form
	next    atomic.Uint32
	http    func() (*http.Client, error)
}

// newKubeClient returns a client that loads its certificate on first use. The client uses HTTP/1.1, so that a
// timed-out request closes its connection and the next request goes to another server.
func newKubeClient(servers []string, config func() (*tls.Config, error)) *kubeClient {
	c := &kubeClient{servers: servers}
	c.http = sync.OnceValues(func() (*http.Client, error) {
		config, err := config()
		if err != nil {
			return nil, err
		}
		config.ServerName = "localhost" // included in every kube-apiserver certificate
		return &http.Client{Transport: &http.Transport{TLSClientConfig: config, DialContext: c.dial}, Timeout: kubeTimeout}, nil
	})
	return c
}

// apiServerAddresses returns the addresses of the API servers that the node's kubelet connects to.
func apiServerAddresses(cfg node.Config) (servers []string) {
	hosts := cfg.ControlPlaneAddrs()
	switch {
	case cfg.NoKubePrism && cfg.Worker:
		return []string{strings.TrimPrefix(cfg.EndpointURL(), "https://")}
	case cfg.NoKubePrism:
		hosts = []string{"127.0.0.1"}
	}
	for _, host := range hosts {
		servers = append(servers, net.JoinHostPort(host, strconv.Itoa(int(cfg.APIPort()))))
	}
	return servers
}

// dial connects to the next server that accepts a connection.
func (c *kubeClient) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	var errs error
	for range c.servers {
		server := c.servers[int(c.next.Add(1))%len(c.servers)]
		conn, err := (&net.Dialer{Timeout: kubeDialTimeout}).DialContext(ctx, network, server)
		if err == nil {
			return conn, nil
		}
		errs = errors.Join(errs, err)
	}
	return nil, errs
}

// do sends a JSON request and decodes the response. A Kubernetes Status error is returned as an
// *apierrors.StatusError.
func (c *kubeClient) do(ctx context.Context, method, path string, send, into any) error {
	client, err := c.http()
	if err != nil {
		return err
	}
	var body bytes.Buffer
	if send != nil {
		if err := json.NewEncoder(&body).Encode(send); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, "https://kubernetes"+path, &body)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Accept", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode >= http.StatusBadRequest {
		var status metav1.Status
		if json.Unmarshal(data, &status) != nil || status.Reason == "" {
			return fmt.Errorf("%s %s: %s", method, path, resp.Status)
		}
		return &apierrors.StatusError{ErrStatus: status}
	}
	if into == nil {
		return nil
	}
	return json.Unmarshal(data, into)
}
