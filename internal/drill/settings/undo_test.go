package settings

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

var sharedSecrets = sync.OnceValues(func() (*secrets.Bundle, error) {
	return secrets.NewBundle(secrets.NewClock(), config.TalosVersionCurrent)
})

var styles = map[string]*config.VersionContract{"legacy": config.TalosVersion1_11, "documents": config.TalosVersionCurrent}

func generateConfig(t *testing.T, style string) []byte {
	t.Helper()
	bundle, err := sharedSecrets()
	check(t, err)
	input, err := generate.NewInput("test", "https://192.0.2.50:6443", "1.34.3",
		generate.WithVersionContract(styles[style]), generate.WithSecretsBundle(bundle), generate.WithInstallDisk("/dev/sda"))
	check(t, err)
	generated, err := input.Config(machine.TypeControlPlane)
	check(t, err)
	encoded, err := generated.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	check(t, err)
	return encoded
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// applyPatches does what talosctl and the node do.
func applyPatches(source []byte, patches ...string) ([]byte, error) {
	loaded, err := configpatcher.LoadPatches(patches)
	if err != nil {
		return nil, err
	}
	output, err := configpatcher.Apply(configpatcher.WithBytes(source), loaded)
	if err != nil {
		return nil, err
	}
	patched, err := output.Bytes()
	if err == nil {
		_, err = configloader.NewFromBytes(patched)
	}
	return patched, err
}

func mustPatch(t *testing.T, source []byte, patches ...string) []byte {
	t.Helper()
	patched, err := applyPatches(source, patches...)
	if err != nil {
		t.Fatalf("%v: %q", err, patches)
	}
	return patched
}

// isSameConfig compares the text of two configurations, apart from the order of their documents.
func isSameConfig(a, b []byte) bool {
	documents := func(source []byte) []string { return slices.Sorted(strings.SplitSeq(string(source), "---\n")) }
	return slices.Equal(documents(a), documents(b))
}

func changeOf(before, after []byte) Change {
	c := Begin(before, Change{})
	c.After = Parse(after)
	stored, _ := json.Marshal(c)
	c = Change{}
	_ = json.Unmarshal(stored, &c)
	return c
}

func document(kind, content string) string {
	return fmt.Sprintf("{apiVersion: v1alpha1, kind: %s, %s}", kind, content)
}

// Each # in a template is a random digit from 1 to 3.
var (
	commonTemplates = []string{
		"machine: {certSANs: [host-#.example.com, 192.0.2.#]}",
		`machine: {nodeLabels: {example.com/rack-#: "r#", empty-#: "", version: "1.#0"}}`,
		"machine: {nodeTaints: {taint-#: 'true:NoSchedule'}}",
		`machine: {sysctls: {net.core.somaxconn: "#000"}}`,
		"machine: {install: {wipe: true, image: 'factory.talos.dev/installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba:v1.13.#'}}",
		"machine: {install: {wipe: false, diskSelector: {size: '>= #GB'}}}",
		"machine: {features: {kubePrism: {enabled: false, port: 744#}}}",
		`machine: {kubelet: {extraArgs: {max-pods: "#0", node-labels: "a=b#"}, nodeIP: {validSubnets: [192.0.#.0/24]}}}`,
		"machine: {kubelet: {extraConfig: {maxPods: #00, evictionHard: {memory.available: #00Mi}, featureGates: {Gate#: false}}}}",
		"machine: {kubelet: {extraMounts: [{destination: /var/d#, type: bind, source: /var/d#, options: [bind, rw]}]}}",
		"machine: {kernel: {modules: [{name: module#}]}}",
		"cluster: {controlPlane: {endpoint: 'https://k8s-#.example.com:6443'}}",
		`cluster: {apiServer: {extraArgs: {feature-gates: "Gate#=true,Other=false", audit-log-maxage: "#", anonymous-auth: "false"}}}`,
		"cluster: {apiServer: {extraArgs: {service-account-issuer: 'https://issuer-#.example.com', enable-admission-plugins: Plugin#}}}",
		"cluster: {apiServer: {auditPolicy: {apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Request, verbs: [get#]}]}}}",
		"cluster: {apiServer: {admissionControl: [{name: PodSecurity, configuration: {exemptions: {namespaces: [ns-#]}}}]}}",
		"cluster: {apiServer: {resources: {requests: {cpu: #, memory: #Gi}}}}",
		`cluster: {etcd: {image: "registry.k8s.io/etcd:v3.6.#", extraArgs: {election-timeout: "#000"}, advertisedSubnets: [192.0.#.0/24]}}`,
		"cluster: {network: {podSubnets: [10.#.0.0/16], cni: {name: none}}}",
		"cluster: {allowSchedulingOnControlPlanes: true, proxy: {disabled: true}, adminKubeconfig: {certLifetime: #h}}",
		document("NetworkRuleConfig", "name: rule, portSelector: {ports: [#000, 2379-2380], protocol: tcp}, ingress: [{subnet: 192.0.#.0/24}]"),
		document("NetworkDefaultActionConfig", "ingress: block"),
	}
	templates = map[string][]string{
		"legacy": {
			document("NetworkRuleConfig", "name: rule, portSelector: {ports: [#], protocol: udp}, ingress: [{subnet: 192.0.#.0/24}]"),
			"machine: {network: {hostname: cp-#, nameservers: [192.0.2.#]}}",
			"machine: {network: {interfaces: [{interface: eth#, dhcp: false, addresses: [192.0.2.#/24], vip: {ip: 192.0.2.5#}}]}}",
			"machine: {network: {interfaces: [{deviceSelector: {physical: true}, vlans: [{vlanId: #, routes: [{gateway: 192.0.2.#}]}]}]}}",
			"machine: {time: {servers: [ntp-#.example.com], bootTimeout: #m}}",
			"machine: {registries: {mirrors: {registry-#.example.com: {endpoints: ['https://mirror-#.example.com']}}}}",
		},
		"documents": {
			document("Layer2VIPConfig", "name: 192.0.2.5#, link: eth#"),
			document("LinkConfig", "name: eth#, mtu: #000, up: false, addresses: [{address: 192.0.2.#/24}], routes: [{gateway: 192.0.2.#}]"),
			document("VLANConfig", "name: eth0.#, vlanID: #, parent: eth#"),
			document("DHCPv4Config", "name: eth#"),
			document("HostnameConfig", "auto: 'off', hostname: cp-#"),
			document("ResolverConfig", "nameservers: [{address: 192.0.2.#}], searchDomains: {domains: [d#.example.com]}"),
			document("TimeSyncConfig", "bootTimeout: #m, ntp: {servers: [ntp-#.example.com]}"),
			document("RegistryMirrorConfig", "name: registry-#.example.com, endpoints: [{url: 'https://mirror-#.example.com'}]"),
		},
	}
)

// randomPatch sets values, or deletes a public key, list or document of the configuration.
func randomPatch(random *rand.Rand, style string, source []byte) string {
	if random.IntN(3) > 0 {
		all := slices.Concat(commonTemplates, templates[style], templates[style])
		return strings.Map(func(r rune) rune {
			if r == '#' {
				return '1' + random.Int32N(3)
			}
			return r
		}, all[random.IntN(len(all))])
	}
	c := Begin(source, Change{})
	c.After = Digests{tokenPath: c.Before[tokenPath]}
	secrets := slices.DeleteFunc(c.paths(), func(path Path) bool { return !c.lacksValue(path) })
	candidates := slices.DeleteFunc(c.paths(), func(path Path) bool {
		return slices.ContainsFunc(secrets, path.contains) || path == "///version/" || isInUnknownDocument([]Path{path})(path)
	})
	if random.IntN(4) == 0 && slices.ContainsFunc(candidates, Path.isDocument) {
		candidates = slices.DeleteFunc(candidates, func(path Path) bool { return !path.isDocument() })
	}
	var deletion patchSet
	deletion.set(candidates[random.IntN(len(candidates))], map[string]any{"$patch": "delete"})
	return deletion.encode()[0]
}

func applyRandomPatches(random *rand.Rand, style string, source []byte, count int) (patched []byte, applied []string) {
	for range count {
		patch := randomPatch(random, style, source)
		if next, err := applyPatches(source, patch); err == nil {
			source, applied = next, append(applied, patch)
		}
	}
	return source, applied
}

func TestUndoRestoresTheOriginal(t *testing.T) {
	for style := range styles {
		generated, seen := generateConfig(t, style), map[string]int{}
		for seed := range uint64(testenv.Count(80, 1000)) {
			random := rand.New(rand.NewPCG(seed, 0))
			original, _ := applyRandomPatches(random, style, generated, random.IntN(25))
			patched, patches := applyRandomPatches(random, style, original, 1+random.IntN(4))
			change := changeOf(original, patched)
			if seed%3 == 0 { // the operator resumes without the undo
				var more []string
				change = Begin(patched, change)
				patched, more = applyRandomPatches(random, style, patched, 2)
				change.After, patches = Parse(patched), append(patches, more...)
			}
			undo := change.Undo(Parse(patched))
			if isSameConfig(original, patched) {
				continue
			}
			if undo.Patches == nil {
				t.Fatalf("%s, seed %d: no undo of %q for %q", style, seed, undo.Names, patches)
			}
			restored, err := applyPatches(patched, undo.Patches...)
			if err != nil || !isSameConfig(restored, original) {
				t.Fatalf("%s, seed %d: %v\npatches: %q\nundo: %q\nstill differs: %q", style, seed, err, patches, undo.Patches,
					changeOf(original, restored).paths())
			}
			if again, err := applyPatches(restored, undo.Patches...); err == nil && !isSameConfig(again, original) {
				t.Fatalf("%s, seed %d: a second paste of %q has changed %q", style, seed, undo.Patches, changeOf(original, again).paths())
			}
			if rest := change.Undo(Parse(restored)); len(rest.Names) > 0 || !change.IsUndoneIn(Parse(restored)) {
				t.Fatalf("%s, seed %d: %q remain after the undo", style, seed, rest.Names)
			}
			for _, path := range change.paths() {
				seen[classify(change, path)]++
			}
		}
		for _, verb := range []string{"added", "changed", "deleted"} {
			for _, noun := range []string{"key", "list", "document"} {
				if seen[verb+" "+noun] == 0 {
					t.Errorf("%s: no patch has %s a %s: %v", style, verb, noun, seen)
				}
			}
		}
	}
}

func classify(c Change, path Path) string {
	verb, noun := "changed", "key"
	if c.Before[path] == "" {
		verb = "added"
	} else if c.After[path] == "" {
		verb = "deleted"
	}
	header, _ := path.split()
	switch {
	case path.isDocument(), header[1] != "" && verb == "changed":
		noun = "document"
	case c.Before[path].items() != nil || c.After[path].items() != nil:
		noun = "list"
	}
	return verb + " " + noun
}

// talosctl drops the comments, anchors and zero values of a file that a person has written.
func TestUndoOfAHandwrittenConfiguration(t *testing.T) {
	original := []byte(`version: v1alpha1
machine:
  token: abcdef.0123456789abcdef # from the vault
  nodeLabels: &labels {version: 1.10, 1: one, since: 2026-01-02}
  nodeAnnotations: {<<: *labels}
  time: {bootTimeout: 2m, servers: []}
  files: [{path: /var/secret, content: hunter2, permissions: 0o600}]
cluster:
  clusterName: ""
  controlPlane: {endpoint: "https://192.0.2.50:6443", localAPIServerPort: 0}
  apiServer:
    extraArgs: {audit-log-maxage: 30}
    extraVolumes: [{hostPath: /var/a, mountPath: /a, readonly: false}]
`)
	patched := mustPatch(t, original, `{machine: {nodeLabels: {version: "2"}}, cluster: {apiServer: {extraArgs: {audit-log-maxage: "x"}}}}`)
	change := changeOf(original, patched)
	restored := mustPatch(t, patched, change.Undo(Parse(patched)).Patches...)
	if want := mustPatch(t, original, "machine: {}"); !isSameConfig(restored, want) {
		t.Errorf("restored:\n%s\nwant:\n%s", restored, want)
	}
	now := Parse(restored)
	if rest := change.Undo(now).Names; len(rest) > 0 || change.HasDeletionIn(now) || change.IsOverwrittenIn(now) {
		t.Errorf("%q remain after the undo, or count as deleted or overwritten", rest)
	}
}

func TestUndoKeepsLaterChanges(t *testing.T) {
	original := generateConfig(t, "legacy")
	patched := mustPatch(t, original, "machine: {sysctls: {typo: '1', corrected: '1'}}")
	const later = "machine: {sysctls: {corrected: '2', unrelated: '1'}}"
	now := mustPatch(t, patched, later)
	undo := changeOf(original, patched).Undo(Parse(now))
	if got := mustPatch(t, now, undo.Patches...); !isSameConfig(got, mustPatch(t, original, later)) {
		t.Errorf("undo = %+v; want only the typo deleted", undo)
	}
}

func TestUndoRemovesNoLaterListItem(t *testing.T) {
	original := mustPatch(t, generateConfig(t, "legacy"), "machine: {certSANs: [first]}")
	patched := mustPatch(t, original, "machine: {certSANs: [typo]}")
	now := mustPatch(t, patched, "machine: {certSANs: [later]}")
	first := changeOf(original, patched)
	for _, change := range []Change{first, Begin(now, first).Until(Parse(now))} {
		if undo := change.Undo(Parse(now)); undo.Patches != nil || len(undo.Names) != 1 {
			t.Errorf("undo = %+v; want only the name of the list", undo)
		}
	}
}

func TestUnreadableConfigurationKeepsTheEarliestState(t *testing.T) {
	original := generateConfig(t, "legacy")
	patched := mustPatch(t, original, "machine: {certSANs: [typo]}")
	change := Begin(nil, changeOf(original, patched)).Until(Parse(patched))
	if undo := change.Undo(change.After); !isSameConfig(mustPatch(t, patched, undo.Patches...), original) || change.HasLatestAttemptEffect() {
		t.Errorf("undo = %+v; want the undo of the first attempt, and no effect of the second", undo)
	}
}

func TestUndoPatchesNoUnknownDocument(t *testing.T) {
	const volume = `name: data, provisioning: {diskSelector: {match: "!system_disk"}, minSize: 1GB`
	original := mustPatch(t, generateConfig(t, "documents"), document("UserVolumeConfig", volume+"}"))
	patched := mustPatch(t, original, document("UserVolumeConfig", volume+", grow: true}"))
	if undo := changeOf(original, patched).Undo(Parse(patched)); undo.Patches != nil || len(undo.Names) == 0 {
		t.Errorf("undo = %+v; want no patch, which would delete the disk selector", undo)
	}
}

func TestUndoSurvivesThePlaceholderOfARoll(t *testing.T) {
	original := []byte("machine: {network: {}, nodeLabels: {a: '{}'}}")
	undo := changeOf(original, []byte("machine: {}")).Undo(Parse([]byte("machine: {}")))
	var got, want any
	check(t, yaml.Unmarshal([]byte(strings.ReplaceAll(strings.Join(undo.Patches, ""), "{}", "192.0.2.2")), &got))
	if check(t, yaml.Unmarshal(original, &want)); !reflect.DeepEqual(got, want) {
		t.Errorf("patches = %q; want %s", undo.Patches, original)
	}
}

func TestLeftovers(t *testing.T) {
	original := generateConfig(t, "legacy")
	for name, tt := range map[string]struct {
		wrong, corrected string
		want             []string
	}{
		"a replaced value": {"machine: {sysctls: {a: '1', b: '1'}}", "machine: {sysctls: {a: '2', b: '1'}}", nil},
		"a misspelled key": {"machine: {sysctls: {typo: '1'}}", "machine: {sysctls: {a: '1'}}", []string{"machine.sysctls.typo"}},
		"a list item":      {"machine: {certSANs: [typo]}", "machine: {certSANs: [a]}", []string{"machine.certSANs"}},
		"a nested item": {
			"machine: {network: {interfaces: [{interface: eth0, addresses: [192.0.2.9/24]}]}}",
			"machine: {network: {interfaces: [{interface: eth0, addresses: [192.0.2.2/24]}]}}", []string{"machine.network.interfaces"},
		},
		"a deletion": {
			"machine: {install: {disk: {$patch: delete}}}", "machine: {install: {wipe: true}}", []string{"machine.install.disk"},
		},
	} {
		first := mustPatch(t, original, tt.wrong)
		change := Begin(first, changeOf(original, first))
		change.After = Parse(mustPatch(t, first, tt.corrected))
		if got := change.Leftovers(changeOf(original, mustPatch(t, original, tt.corrected))); !slices.Equal(got, tt.want) {
			t.Errorf("%s: leftovers = %q; want %q", name, got, tt.want)
		}
	}
}
