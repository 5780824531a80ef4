package powerctl

import "github.com/vipctl/vipctl/pkg/chaos"

// UnresponsiveHint returns the next step for a node that does not respond although its controller reports that power is on.
func UnresponsiveHint(driver string) string {
	switch driver {
	case "redfish", "ipmi":
		return "open the node's console in its BMC. If Talos has booted, check the node's network cable and switch port"
	case "proxmox", "libvirt":
		return "open the VM's console in the hypervisor. If Talos has booted, check the VM's network device and bridge"
	default: // a command usually switches an outlet
		return chaos.UnresponsiveHint
	}
}
