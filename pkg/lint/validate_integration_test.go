//go:build integration || slow

package lint

import (
	"fmt"
	"testing"

	talos "github.com/siderolabs/talos/pkg/machinery/config/machine"
)

func TestValidatesPatchInEveryForm(t *testing.T) {
	const (
		document  = "apiVersion: v1alpha1\nkind: "
		bond      = document + "BondConfig\nname: bond0\nlinks: [eth1, eth2]\n"
		wireguard = "machine:\n  network:\n    interfaces:\n      - interface: wg0\n        wireguard:\n          privateKey: "
	)
	complete := genConfig(t, 12, talos.TypeControlPlane)
	for _, tt := range []struct {
		name, patch string
		line        int      // 0 if the patch is valid
		alone       Severity // the severity without a base configuration
	}{
		{"unknown CNI", "cluster:\n  network:\n    dnsDomain: lab.local\n    cni:\n      name: cilium\n", 5, Error},
		{"CNI from a variable", "cluster:\n  network:\n    cni:\n      name: ${CNI}\n", 0, ""},
		{"bond without a mode", bond, 1, Warning},
		{"bond mode from a variable", bond + "bondMode: ${MODE}\n", 0, ""},
		{"protected kubelet field", "machine:\n  kubelet:\n    extraConfig:\n      maxPods: 200\n      port: 1\n", 5, Error},
		{"kernel arguments with the UKI command line", "machine:\n  install:\n    extraKernelArgs: [net.ifnames=0]\n", 3, Note},
		{"kernel arguments without the UKI command line", "machine:\n  install:\n    extraKernelArgs: [quiet]\n    grubUseUKICmdline: false\n", 0, ""},
		{"two messages for one value", "machine:\n  nodeLabels:\n    -rack: row 1\n", 3, Error},
		{"malformed key", wireguard + "not-base64\n", 6, Error},
		{"redacted key", wireguard + "REDACTED\n", 0, ""},
		{"error next to a variable", "machine:\n  nodeLabels:\n    zone: ${ZONE}\n    rack: row 1\n", 4, Error},
	} {
		t.Run(tt.name, func(t *testing.T) {
			want := func(severity Severity) []string {
				if tt.line == 0 {
					return nil
				}
				return []string{fmt.Sprintf("patch-0.yaml:%d: %s", tt.line, severity)}
			}
			expectValidation(t, files{"controlplane.yaml": complete}, []string{tt.patch}, want(Error)...)
			talconfig := talconfigFor("v1.12.6", "v1.34.3", "patches: ['@patch-0.yaml']")
			expectValidation(t, files{"talconfig.yaml": talconfig, "patch-0.yaml": tt.patch}, nil, want(Error)...)
			expectValidation(t, files{"patch-0.yaml": tt.patch}, nil, want(tt.alone)...)
		})
	}
}
