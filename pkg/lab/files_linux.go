package lab

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/machined"
	"github.com/vipctl/vipctl/pkg/lab/node/member"
	"github.com/vipctl/vipctl/pkg/lab/pki"
)

// certificateLifetime is the validity period of the lab's client certificates.
const certificateLifetime = 365 * 24 * time.Hour

// bmcUser is the username for all BMCs.
const bmcUser = "admin"

// labFiles provides the paths of the lab's files, which are all under dir.
type labFiles struct{ dir string }

func (f labFiles) path(name string) string { return filepath.Join(f.dir, name) }

func (f labFiles) secretsPath() string { return f.path("secrets.yaml") }

func (f labFiles) etcdVersionsPath() string { return filepath.Join(f.dir, "etcd-versions.json") }
func (f labFiles) talosconfigPath() string  { return f.path("talosconfig") }
func (f labFiles) kubeconfigPath() string   { return f.path("kubeconfig") }
func (f labFiles) configPath() string       { return f.path("vipctl.yaml") }
func (f labFiles) passwordPath() string     { return f.path("bmc-password") }
func (f labFiles) nodeDir(name string) string {
	return f.path(filepath.Join("nodes", name))
}

// write writes the client configuration files and the cluster secrets that the nodes share. It returns the
// BMC password.
func (f labFiles) write(s Spec, cluster *pki.Cluster) (password string, err error) {
	if err := cluster.WriteFile(f.secretsPath()); err != nil {
		return "", err
	}
	if err := f.writeTalosconfigs(s, cluster); err != nil {
		return "", err
	}
	kubeconfig, err := cluster.Kubeconfig(s.Name, "https://"+net.JoinHostPort(s.endpointHost(), strconv.Itoa(int(s.APIServerPort))))
	if err != nil {
		return "", fmt.Errorf("failed to generate the kubeconfig: %w", err)
	}
	config, err := yaml.Marshal(newConfigFile(s, f.passwordPath()))
	if err != nil {
		return "", fmt.Errorf("failed to generate the vipctl configuration: %w", err)
	}
	password = rand.Text()
	for path, data := range map[string][]byte{
		f.kubeconfigPath(): kubeconfig, f.configPath(): config, f.passwordPath(): []byte(password + "\n"),
	} {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			return "", err
		}
	}
	return password, nil
}

// writeTalosconfigs writes a talosconfig for each role. It also writes a talosconfig that uses the VIPs as
// endpoints, a setup that the Talos documentation advises against.
func (f labFiles) writeTalosconfigs(s Spec, cluster *pki.Cluster) error {
	nodes, _ := s.nodeAddresses()
	nodes = nodes[:s.ControlPlanes] // without the spare nodes
	for suffix, role := range map[string]string{
		"": "os:admin", "-operator": "os:operator", "-reader": "os:reader", "-vip": "os:admin",
	} {
		endpoints := nodes
		if suffix == "-vip" {
			endpoints = addrStrings(s.VIPs)
		}
		data, err := cluster.Talosconfig(s.Name, endpoints, nodes, role, certificateLifetime)
		if err != nil {
			return fmt.Errorf("failed to generate the talosconfig for %s: %w", role, err)
		}
		if err := os.WriteFile(f.talosconfigPath()+suffix, data, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// environment returns the environment variables that the lab sets for commands on the workstation.
func (f labFiles) environment(s Spec) map[string]string {
	nodes, workers := s.nodeAddresses()
	return map[string]string{
		"TALOSCONFIG": f.talosconfigPath(), "KUBECONFIG": f.kubeconfigPath(), "VIPCTL_CONFIG": f.configPath(),
		envFiles: f.dir, EnvName: s.Name, EnvVIP: strings.Join(addrStrings(s.VIPs), ","), EnvNodes: strings.Join(nodes, ","),
		EnvWorkers: strings.Join(workers, ","),
	}
}

func addrStrings(addrs []netip.Addr) (all []string) {
	for _, a := range addrs {
		all = append(all, a.String())
	}
	return all
}

// These types are the subset of the vipctl configuration file that the lab generates.
type (
	configFile struct {
		APIVersion string                `yaml:"apiVersion"`
		VIPs       []string              `yaml:"vips,omitempty"`
		LeaseTTL   string                `yaml:"leaseTTL,omitempty"`
		Nodes      map[string]configNode `yaml:"nodes"`
	}
	configNode struct {
		Power configPower `yaml:"power"`
	}
	configPower struct {
		Driver       string `yaml:"driver"`
		URL          string `yaml:"url"`
		Username     string `yaml:"username"`
		PasswordFile string `yaml:"passwordFile"`
	}
)

func newConfigFile(s Spec, passwordFile string) configFile {
	c := configFile{APIVersion: "vipctl.dev/v1alpha1", Nodes: make(map[string]configNode)}
	for _, v := range s.initialVIPs() {
		c.VIPs = append(c.VIPs, v.String())
	}
	if s.LeaseTTL != defaultLeaseTTL {
		c.LeaseTTL = s.LeaseTTL.String()
	}
	for _, p := range s.nodeLayouts() {
		c.Nodes[p.Name] = configNode{Power: configPower{
			Driver: "redfish", URL: "http://" + p.BMC.String(), Username: bmcUser, PasswordFile: passwordFile,
		}}
	}
	return c
}

// envFiles names the directory that has the machine configuration of each spare node, as NODE.yaml.
const envFiles = "VIPCTL_LAB_FILES"

// prepareSpareNode empties the disk of a node, and writes the machine configuration that a user can apply.
func (f labFiles) prepareSpareNode(cfg node.Config, cluster *pki.Cluster) error {
	generated, err := node.MachineConfig(cfg, cluster.Bundle())
	if err != nil {
		return err
	}
	data, err := generated.Bytes()
	return errors.Join(err, os.WriteFile(f.path(cfg.Name+".yaml"), data, 0o600), member.WipeEtcdData(cfg.Dir), machined.Unconfigure(cfg.Dir))
}
