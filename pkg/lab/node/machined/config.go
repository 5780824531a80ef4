//go:build linux

package machined

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	talosconfig "github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/kubelet"
)

// configFile is the file on the node's disk that holds the last machine configuration that a client applied.
const configFile = "machine-config.yaml"

// loadConfig activates the saved machine configuration at boot, or the generated configuration if none was saved.
func (m *machine) loadConfig(generated talosconfig.Provider) error {
	cfg := generated
	data, err := os.ReadFile(m.Config.Path(configFile))
	if err == nil {
		// The lab accepts the documents of every release here, so that a node also boots after a rollback.
		cfg, err = node.Release{}.LoadConfig(data)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("failed to load the machine configuration: %w", err)
	}
	m.configMu.Lock()
	defer m.configMu.Unlock()
	m.State.PublishMachineConfig(config.PersistentID, cfg)
	return m.activateConfig(cfg)
}

// editConfig applies a change to the active machine configuration, and to a staged configuration if there is one.
func (m *machine) editConfig(ctx context.Context, edit func(talosconfig.Provider) (talosconfig.Provider, error)) error {
	const loadTimeout = 30 * time.Second // a booting node may not have loaded its configuration yet
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	var edited []talosconfig.Provider
	for _, id := range []string{config.ActiveID, config.PersistentID} {
		pointer := config.NewMachineConfigWithID(nil, id).Metadata()
		current, err := safe.StateWatchFor[*config.MachineConfig](ctx, m.State, pointer, state.WithEventTypes(state.Created, state.Updated))
		if err != nil {
			return fmt.Errorf("failed to read the machine configuration: %w", err)
		}
		cfg, err := edit(current.Provider())
		if err != nil {
			return err
		}
		edited = append(edited, cfg)
	}
	return errors.Join(m.ApplyConfig(edited[0], false), m.ApplyConfig(edited[1], true))
}

// ApplyConfig saves the machine configuration for later boots. Unless staged is true, it also activates the
// configuration.
func (m *machine) ApplyConfig(cfg talosconfig.Provider, staged bool) error {
	m.configMu.Lock()
	defer m.configMu.Unlock()
	data, err := cfg.Bytes()
	if err != nil {
		return err
	}
	if err := node.WriteFile(m.Config.Path(configFile), data); err != nil {
		return fmt.Errorf("failed to save the machine configuration: %w", err)
	}
	if m.maintenance {
		defer m.leaveMaintenance()
		return node.SetMarkerFile(maintenanceMarkerPath(m.Config.Dir), false)
	}
	m.State.PublishMachineConfig(config.PersistentID, cfg)
	if staged {
		return nil
	}
	return m.activateConfig(cfg)
}

// activateConfig passes the settings that the lab emulates to the node's components.
func (m *machine) activateConfig(cfg talosconfig.Provider) error {
	if err := node.FirewallOf(cfg).Enforce(m.Config.Dir); err != nil {
		return fmt.Errorf("failed to enforce the firewall: %w", err)
	}
	networkErr := errors.Join(m.configureHostname(cfg), m.configureAddresses(cfg))
	m.State.PublishFirewall(cfg)
	m.State.PublishMachineConfig(config.ActiveID, cfg)
	m.State.PublishTimeServers(node.TimeServers(cfg))
	m.kubelet.SetSpec(kubelet.Spec{Args: cfg.Machine().Kubelet().ExtraArgs(), ExtraConfig: cfg.Machine().Kubelet().ExtraConfig()})
	m.State.PublishClusterInfo(cfg)
	m.operators.configure(m.resolveVIPs(cfg))
	if m.Config.Worker {
		return networkErr
	}
	settings := node.APIServerSettingsOf(cfg)
	m.endpoint.Store(&settings.Endpoint)
	return errors.Join(
		networkErr,
		m.reissueAPIServerCertificate(func(n *servingNames) { n.configured = settings.Names }),
		m.configureEtcd(node.EtcdSettingsOf(cfg)),
		m.kubelet.ConfigureAPIServer(settings),
	)
}

// resolveVIPs returns the VIPs of a configuration, each on one interface.
func (m *machine) resolveVIPs(cfg talosconfig.Provider) []node.VIP {
	configured := m.Config
	configured.VIPs = node.VIPsOf(cfg, m.Config.Release())
	if node.MarkerFileExists(wrongLinkMarkerPath(m.Config.Dir)) {
		configured.VIPs = moveVIPsToNonexistentLink(configured.VIPs)
	}
	return configured.WithResolvedVIPLinks().VIPs
}

// configureEtcd applies the etcd settings. The lab cannot replace the issuing CA, so the node keeps that CA and
// trusts the configured CAs in addition.
func (m *machine) configureEtcd(settings node.EtcdSettings) error {
	issuing := m.secrets.Cluster.Bundle().Certs.Etcd
	accepted := slices.DeleteFunc(settings.CAs, func(ca string) bool {
		return strings.TrimSpace(ca) == strings.TrimSpace(string(issuing.Crt))
	})
	settings.CAs = []string{string(issuing.Crt)}
	if m.Config.HasChange(node.EtcdDocuments) {
		settings.CAs = append(settings.CAs, accepted...)
		dir, name := m.secrets.etcdDir, filepath.Base(m.secrets.Etcd.CA)
		err := dir.WriteFile(name+".new", settings.CABundle(), 0o600)
		if err == nil {
			err = dir.Rename(name+".new", name)
		}
		if err != nil {
			return fmt.Errorf("failed to write the etcd CAs: %w", err)
		}
	}
	m.State.PublishEtcdSettings(settings, issuing)
	m.etcd.Configure(settings)
	return nil
}
