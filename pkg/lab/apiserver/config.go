//go:build linux

// Package apiserver implements a minimal emulation of a node's kube-apiserver. It serves HTTPS with the
// node's certificate, stores objects in the local etcd member, and is healthy only if that member is healthy.
// Clients with a certificate from the Kubernetes CA have full access. All other clients get HTTP 401, because
// Talos disables anonymous access.
//
// The server supports nodes, pods, config maps, leases and a few other kinds, to the extent that kubectl and
// client-go require. It does not implement admission, defaulting, server-side apply, dry runs or finalizers.
//
// Its exported names may change at any time.
package apiserver

import (
	"cmp"
	"fmt"
	"net/netip"
	"os/exec"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/pki"
	"github.com/vipctl/vipctl/pkg/lab/process"
)

// Config is the configuration of one node's API server.
type Config struct {
	Node  string             `json:"node"`
	Files pki.APIServerFiles `json:"files"`
	Etcd  pki.EtcdFiles      `json:"etcd"`
	// KubernetesVersion is the version that /version reports: "v1.36.3".
	KubernetesVersion string `json:"kubernetesVersion"`
	// Advertise is the address and port that the server advertises. Listen is the address to listen on. By
	// default, the server listens on the advertised port on all addresses.
	Advertise netip.AddrPort `json:"advertise"`
	Listen    string         `json:"listen,omitempty"`
	// EtcdEndpoint is the URL of the node's own etcd.
	EtcdEndpoint string `json:"etcdEndpoint"`
	// UnreadyFile is the path of a marker file. While the file exists, /readyz fails and all other requests
	// are served normally.
	UnreadyFile string `json:"unreadyFile,omitempty"`
	// OpenHealth serves /livez, /readyz and /healthz without authentication.
	OpenHealth bool `json:"openHealth,omitempty"`
	// StartTime is how long the server takes to become ready. See startup for the stages.
	StartTime time.Duration `json:"startTime,omitempty"`
}

// Command writes cfg to configPath and returns a command that runs the API server as a child process. The
// caller must set ExtraFiles and start the command.
func Command(cfg Config, configPath string) (*exec.Cmd, error) {
	return process.CommandWithConfig(process.APIServer, configPath, cfg)
}

func (c Config) listenAddress() string {
	return cmp.Or(c.Listen, fmt.Sprintf(":%d", c.Advertise.Port()))
}
