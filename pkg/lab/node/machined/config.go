//go:build linux

package machined

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/google/renameio/v2"
	talosconfig "github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/kubelet"
)

// configFile is the file on the node's disk that holds the last machine configuration that a client applied.
const configFile = "machine-config.yaml"

// loadConfig activates the saved machine configuration at boot, or the generated configuration if none was saved.
func (m *machine) loadConfig(generated talosconfig.Provider) error {
	cfg, err := configloader.NewFromFile(m.Config.Path(configFile))
	if errors.Is(err, fs.ErrNotExist) {
		cfg = generated
	} else if err != nil {
		return fmt.Errorf("failed to load the machine configuration: %w", err)
	}
	m.etcd.BootArgs = cfg.Cluster().Etcd().ExtraArgs()
	m.State.PublishMachineConfig(config.PersistentID, cfg)
	return m.activateConfig(cfg)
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
	if err := renameio.WriteFile(m.Config.Path(configFile), data, 0o600, renameio.WithTempDir(m.Config.Dir)); err != nil {
		return fmt.Errorf("failed to save the machine configuration: %w", err)
	}
	m.State.PublishMachineConfig(config.PersistentID, cfg)
	if staged {
		return nil
	}
	return m.activateConfig(cfg)
}

// activateConfig passes the settings that the lab emulates to the node's components.
func (m *machine) activateConfig(cfg talosconfig.Provider) error {
	m.State.PublishMachineConfig(config.ActiveID, cfg)
	m.State.PublishTimeServers(node.TimeServers(cfg))
	m.kubelet.SetSpec(kubelet.Spec{Args: cfg.Machine().Kubelet().ExtraArgs(), ExtraConfig: cfg.Machine().Kubelet().ExtraConfig()})
	if m.Config.Worker {
		return nil
	}
	m.State.PublishEtcdArgs(cfg.Cluster().Etcd().ExtraArgs())
	return m.kubelet.SetAPIServerArgs(cfg.Cluster().APIServer().ExtraArgs())
}
