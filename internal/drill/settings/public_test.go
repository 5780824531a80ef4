package settings

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestUndoRevealsNoSecret(t *testing.T) {
	for _, template := range []string{
		"machine: {ca: {crt: public, key: %s}}",
		"machine: {env: {PROXY_USER: %s}}",
		"machine: {files: [{path: /var/a, content: %s}]}",
		"machine: {pods: [{spec: {containers: [{name: a, args: [%s]}]}}]}",
		"machine: {install: {extraKernelArgs: [option=%s]}}",
		"machine: {install: {image: 'user:%s@registry.example.com/installer:v1.14.5'}}",
		"machine: {kernel: {modules: [{name: a, parameters: [%s]}]}}",
		"machine: {kubelet: {extraArgs: {custom: %s}}}",
		"machine: {kubelet: {extraConfig: {staticPodURLHeader: {X-Name: [%s]}}}}",
		"machine: {kubelet: {credentialProviderConfig: {providers: [{name: %s}]}}}",
		"machine: {logging: {destinations: [{endpoint: 'tcp://192.0.2.9:514', extraTags: {tenant: %s}}]}}",
		"machine: {network: {interfaces: [{interface: wg0, wireguard: {privateKey: %s}}]}}",
		"machine: {network: {interfaces: [{interface: eth0, vip: {hcloud: {apiToken: %s}}}]}}",
		"machine: {nodeAnnotations: {example.com/note: %s}}",
		"machine: {nodeLabels: {example.com/token: %s}}",
		"machine: {registries: {config: {example.com: {auth: {username: a, password: %s}}}}}",
		"machine: {registries: {mirrors: {example.com: {endpoints: ['https://user:%s@example.com']}}}}",
		"machine: {systemDiskEncryption: {state: {keys: [{static: {passphrase: %s}}]}}}",
		"cluster: {secret: %s}",
		"cluster: {token: %s}",
		"cluster: {secretboxEncryptionSecret: %s}",
		"cluster: {apiServer: {env: {name: %s}}}",
		"cluster: {apiServer: {extraArgs: {oidc-client-secret: %s}}}",
		"cluster: {apiServer: {extraArgs: {oidc-issuer-url: 'https://example.com/?code=%s'}}}",
		"cluster: {apiServer: {admissionControl: [{name: Webhook, configuration: {custom: %s}}]}}",
		"cluster: {etcd: {ca: {key: %s}}}",
		"cluster: {extraManifests: ['https://example.com/%s/a.yaml']}",
		"cluster: {extraManifestHeaders: {X-Name: %s}}",
		"cluster: {inlineManifests: [{name: a, contents: %s}]}",
		"cluster: {futureSetting: %s}",
		document("ExtensionServiceConfig", "name: a, environment: [NAME=%s]"),
		document("KubeAPIServerConfig", "env: {name: %s}"),
		document("KubeServiceAccountConfig", "issuer: {privateKey: %s}"),
		document("RegistryAuthConfig", "name: example.com, username: %s"),
		document("SideroLinkConfig", "apiUrl: 'https://example.com/%s'"),
		document("WireguardConfig", "name: wg0, peers: [{presharedKey: %s}]"),
		document("FutureConfig", "setting: %s"),
	} {
		before, after := fmt.Appendf(nil, template, "plainword"), fmt.Appendf(nil, template, "otherword")
		for _, later := range [][]byte{after, []byte("version: v1alpha1")} {
			change := changeOf(before, later)
			undo := change.Undo(Parse(later))
			stored, _ := json.Marshal(change)
			if output := fmt.Sprint(string(stored), undo); strings.Contains(output, "plainword") || strings.Contains(output, "otherword") {
				t.Errorf("%s: the secret is in %s", template, output)
			}
			if undo.Patches != nil || len(undo.Names) == 0 {
				t.Errorf("%s: undo = %+v; want only names", template, undo)
			}
		}

		// An added secret has no earlier value, so its undo is exact.
		undo := changeOf([]byte("version: v1alpha1"), after).Undo(Parse(after))
		if undo.Patches == nil || strings.Contains(fmt.Sprint(undo), "otherword") {
			t.Errorf("%s: undo = %+v; want a deletion", template, undo)
		}
	}
}
