//go:build linux

package machined

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/vipctl/vipctl/pkg/lab/node"
)

// bootEntries holds the Talos images on the node's disk. An image without a version is not installed.
type bootEntries struct {
	Running  node.Image `json:"running"`
	Previous node.Image `json:"previous,omitzero"`
	// Pending is the image that an upgrade has installed for the next boot.
	Pending node.Image `json:"pending,omitzero"`
	// RollBack selects Previous for the next boot.
	RollBack bool `json:"rollBack,omitempty"`
}

// rollbackMarkerPath returns the path of the marker file that makes upgrades of the node roll back.
func rollbackMarkerPath(dir string) string { return filepath.Join(dir, "upgrade-rollback") }

// updateBootEntries applies change to the boot entries on the node's disk, and returns the result.
func updateBootEntries(cfg node.Config, change func(*bootEntries)) (bootEntries, error) {
	path := cfg.Path("boot-entries.json")
	entries := bootEntries{Running: node.Image{Version: cfg.TalosVersion, Schematic: node.DefaultSchematic}}
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &entries)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return entries, fmt.Errorf("failed to read the boot entries: %w", err)
	}
	change(&entries)
	if data, err = json.Marshal(entries); err != nil {
		return entries, err
	}
	return entries, node.WriteFile(path, data)
}

// selectBootImage acts as the bootloader and returns the Talos image to boot.
func selectBootImage(cfg node.Config) (node.Image, error) {
	upgradeFails := node.MarkerFileExists(rollbackMarkerPath(cfg.Dir))
	entries, err := updateBootEntries(cfg, func(e *bootEntries) {
		switch {
		case e.Pending.Version != "" && !upgradeFails:
			e.Running, e.Previous = e.Pending, e.Running
		case e.RollBack && e.Previous.Version != "":
			e.Running, e.Previous = e.Previous, e.Running
		}
		e.Pending, e.RollBack = node.Image{}, false
	})
	return entries.Running, err
}

// Install makes the node boot the given Talos image next.
func (m *machine) Install(image node.Image) error {
	return m.setNextBoot(image, false)
}

// SelectPrevious makes the node boot its previous Talos version next, if it has one.
func (m *machine) SelectPrevious() error {
	return m.setNextBoot(node.Image{}, true)
}

func (m *machine) setNextBoot(pending node.Image, rollBack bool) error {
	m.bootEntriesMu.Lock()
	defer m.bootEntriesMu.Unlock()
	_, err := updateBootEntries(m.Config, func(e *bootEntries) { e.Pending, e.RollBack = pending, rollBack })
	return err
}

// setUpgradeRollback makes every upgraded version fail to boot, so that the node keeps its version.
func (f *faultInjector) setUpgradeRollback(on bool, _ node.FaultArgs) error {
	return node.SetMarkerFile(rollbackMarkerPath(f.m.Config.Dir), on)
}
