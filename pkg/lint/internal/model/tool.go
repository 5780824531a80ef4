package model

import "github.com/vipctl/vipctl/pkg/lint/internal/tree"

// Tool describes the program that consumes a file, such as talhelper or Omni. The zero value means that Talos
// reads the file directly.
type Tool struct {
	GeneratorFile       string // the file that lists all machines of a cluster; "" if each machine has its own file
	ClusterName         string // "" if unknown
	Version             string // Talos version; "" if unknown
	Platform            string // Talos platform of the machines; "" if unknown
	GeneratesConfig     bool   // the tool generates the rest of each configuration, including secrets
	ConvertsInterfaces  bool   // the tool converts interface entries to documents for Talos 1.12 and later
	KeepsOriginalLayout bool   // a cluster keeps the configuration layout of the Talos release that created it
	VersionIsLayoutOnly bool   // Version selects the configuration layout, and the machines may run a later release
	// NewestRelease is the Talos 1.x minor version of Version or else of the installer image, or 0. A prerelease
	// counts as the minor version that it leads to.
	NewestRelease int
	// IsLayered is true if a script is assumed to merge several files for a node. The script may apply further
	// patches. LayerRole is the machine type of the node.
	IsLayered bool
	LayerRole string
	// BootSettings select the boot image and its kernel arguments. An entry may be nil.
	BootSettings []*tree.Node
	// ExtraFiles is a list that the tool adds to machine.files, or nil.
	ExtraFiles *tree.Node
	// Converted holds the settings that the tool turns into documents which lint does not reproduce, or is nil.
	Converted *tree.Node
}

// IsFromRunningNode reports whether the configuration is the output of talosctl get machineconfig.
func (t Tool) IsFromRunningNode() bool { return t.GeneratesConfig && t.GeneratorFile == "" }
