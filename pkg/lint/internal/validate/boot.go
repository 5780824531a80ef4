package validate

import (
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// The checks in this file cover settings that pass Talos validation but fail when the node boots.

// checkDiskPaths reports disks that are not given by an absolute path. Talos does not look up such a name in /dev.
func checkDiskPaths(log *finding.Log, m *model.Machine) {
	settings := m.LegacySetting("machine")
	disks := []*tree.Node{settings.Get("install", "disk")}
	if settings.Has("install", "diskSelector") { // the selector takes precedence
		disks = nil
	}
	for _, disk := range settings.Get("disks").Items() {
		disks = append(disks, disk.Get("device"))
	}
	for _, at := range disks {
		disk := at.KnownText()
		if disk == "" || path.IsAbs(disk) {
			continue
		}
		fix := "Use the full path of the device, such as /dev/sda."
		if strings.HasPrefix(disk, "dev/") {
			fix = "/" + disk
		}
		log.Report(finding.Invalid, at, finding.Warning, fix, "disk %s is not an absolute path, so Talos may not find the disk", disk)
	}
}

// The locations outside /var at which Talos creates files (see WriteUserFiles in
// internal/app/machined/pkg/runtime/v1alpha1 in Talos).
const (
	staticPodDirectory   = "/etc/kubernetes/manifests"
	criCustomizationFile = "/etc/cri/conf.d/20-customization.part"
)

// checkCreatedFiles reports entries of machine.files or of talhelper's machineFiles that Talos refuses to create.
func checkCreatedFiles(log *finding.Log, m *model.Machine) {
	for _, file := range slices.Concat(m.LegacySetting("machine", "files").Items(), m.ExtraFiles.Items()) {
		name := file.Get("path").KnownText()
		top, _, _ := strings.Cut(strings.TrimLeft(name, "/"), "/")
		isAllowed := top == "var" || path.Dir(name) == staticPodDirectory || name == criCustomizationFile
		if file.TextAt("op") == "create" && name != "" && !isAllowed {
			log.Report(finding.Invalid, file.Get("path"), finding.Warning, "Choose a path in /var, or use op: overwrite if the file exists.",
				"the node will not finish booting, because Talos cannot create %s outside /var", name)
		}
	}
}
