// Package pki is the lab cluster's public-key infrastructure: the three certificate authorities of a Talos
// cluster (Talos API, etcd, Kubernetes) and the certificates of its nodes and clients.
//
// As on Talos, every certificate has a new key, so it identifies one node in one boot.
//
// Its exported names may change at any time.
package pki

import (
	"fmt"
	"os"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"go.yaml.in/yaml/v4"
)

// Cluster holds a cluster's secrets, including the CAs and their keys.
type Cluster struct {
	bundle *secrets.Bundle
}

// New generates the secrets for a new cluster with the given Talos version, such as "v1.13.9". The CAs are
// valid for ten years from now.
func New(talosVersion string, now time.Time) (*Cluster, error) {
	contract, err := config.ParseContractFromVersion(talosVersion)
	if err != nil {
		return nil, fmt.Errorf("talos version: %w", err)
	}
	// Since 1.7 the key for service account tokens is an RSA 4096 key, which takes
	// seconds to generate. The lab does not use it.
	if contract.Greater(config.TalosVersion1_6) {
		contract = config.TalosVersion1_6
	}
	bundle, err := secrets.NewBundle(secrets.NewFixedClock(now), contract)
	if err != nil {
		return nil, fmt.Errorf("failed to generate cluster secrets: %w", err)
	}
	return &Cluster{bundle: bundle}, nil
}

// WriteFile writes the secrets to path in the format of "talosctl gen secrets". Only the owner can read the
// file.
func (c *Cluster) WriteFile(path string) error {
	data, err := yaml.Marshal(c.bundle)
	if err != nil {
		return fmt.Errorf("failed to encode cluster secrets: %w", err)
	}
	return os.WriteFile(path, data, 0o600)
}

// ReadFile reads a file that WriteFile wrote. It returns an error if any secret is missing.
func ReadFile(path string) (*Cluster, error) {
	bundle, err := secrets.LoadBundle(path)
	if err != nil {
		return nil, fmt.Errorf("failed to read cluster secrets: %w", err)
	}
	if err := bundle.Validate(); err != nil {
		return nil, fmt.Errorf("invalid cluster secrets in %s: %w", path, err)
	}
	return &Cluster{bundle: bundle}, nil
}

// Bundle returns the secrets bundle for the Talos machine configuration generator. The caller must not modify
// it.
func (c *Cluster) Bundle() *secrets.Bundle { return c.bundle }
