//go:build linux && (integration || slow)

package node

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/pki"
)

func TestEtcdDocumentsReplaceTheEtcdSection(t *testing.T) {
	secrets, err := pki.New("v1.15.0", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	generate := func(version, style string) string {
		cfg, err := MachineConfig(Config{
			Cluster: "test", Name: "cp-1", Addr: netip.MustParsePrefix("10.5.0.2/24"), Link: "eth0", EtcdListenSubnets: true,
			TalosVersion: version, KubernetesVersion: "v1.36.3", ConfigStyle: style, EtcdArgs: map[string]string{"election-timeout": "2000"},
		}, secrets.Bundle())
		if err != nil {
			t.Fatal(err)
		}
		text, err := cfg.Bytes()
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	const member = "---\napiVersion: v1alpha1\nkind: EtcdMemberConfig\n"
	section, documents := generate("v1.14.5", ""), generate("v1.15.0", "")
	want := EtcdSettings{
		Args: Args{"election-timeout": {"2000"}}, ListenSubnets: []string{"10.5.0.0/24"},
		CAs: []string{string(secrets.Bundle().Certs.Etcd.Crt)},
	}
	for name, tt := range map[string]struct{ version, text, wantErr string }{
		"documents":              {version: "v1.15.0", text: documents},
		"section after upgrade":  {version: "v1.15.0", text: section},
		"legacy style on v1.14":  {version: "v1.14.5", text: generate("v1.15.0", StyleLegacy)},
		"advertised subnets":     {version: "v1.15.0", text: strings.Replace(documents, "listenSubnets", "advertisedSubnets", 1)},
		"documents on v1.14":     {version: "v1.14.5", text: documents, wantErr: "not registered"},
		"section and a document": {version: "v1.15.0", text: section + member, wantErr: ".cluster.etcd"},
		"unknown field":          {version: "v1.15.0", text: documents + "typo: 1\n", wantErr: "typo"},
		"no CA":                  {version: "v1.15.0", text: "version: v1alpha1\nmachine: {}\n" + member, wantErr: "EtcdCAConfig"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg, err := Config{TalosVersion: tt.version}.Release().LoadConfig([]byte(tt.text))
			if tt.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), tt.wantErr) {
					t.Errorf("LoadConfig() = %v; want an error with %q", err, tt.wantErr)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if got := EtcdSettingsOf(cfg); !got.Equal(want) {
				t.Errorf("EtcdSettingsOf() = %+v; want %+v", got, want)
			}
		})
	}
}
