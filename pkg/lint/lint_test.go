package lint

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
)

// files maps the file names in a directory to their contents.
type files map[string]string

// lintAndFormat lints the files and formats the findings as FILE:LINE:COLUMN: severity: ID.
func lintAndFormat(t testing.TB, all files, patches ...string) (list []string, result *Result) {
	t.Helper()
	var given, changes []File
	for name := range all {
		others := strings.HasPrefix(name, "apps/") || strings.HasPrefix(name, "charts/") || name == "ci.yml"
		given = append(given, File{Name: name, Data: []byte(all[name]), Found: others})
	}
	slices.SortFunc(given, func(a, b File) int { return strings.Compare(a.Name, b.Name) })
	for i, patch := range patches {
		changes = append(changes, File{Name: fmt.Sprintf("patch-%d.yaml", i), Data: []byte(patch)})
	}
	result = Lint(given, changes, func(name string) ([]byte, error) {
		if text, ok := all[name]; ok {
			return []byte(text), nil
		}
		return nil, fs.ErrNotExist
	})
	for _, f := range result.Findings {
		list = append(list, fmt.Sprintf("%s:%d:%d: %s: %s", f.File, f.Line, f.Column, f.Severity, f.ID))
	}
	return list, result
}

// expectFindings fails the test unless Lint reports exactly the given findings.
func expectFindings(t *testing.T, name string, all files, patches []string, want ...string) {
	t.Helper()
	got, result := lintAndFormat(t, all, patches...)
	if !slices.Equal(got, want) {
		t.Errorf("%s: lint reports\n  %s\nwant\n  %s\nin words: %+v",
			name, strings.Join(got, "\n  "), strings.Join(want, "\n  "), result.Findings)
	}
}

// TestRealWorldCases covers real-world mistakes that talosctl validate accepts.
func TestRealWorldCases(t *testing.T) {
	messages := newTranscript(t)
	for dir, want := range map[string][]string{
		"vip-in-the-pool-of-a-load-balancer": {
			"lan.yaml:14:27: warning: vip-taken",
		},
		"vip-off-the-subnet": {
			"cp-1.yaml:8:21: error: vip-subnet",
			"cp-2.yaml:2:1: warning: control-planes",
			"cp-2.yaml:8:21: error: vip-subnet",
		},
		"vip-on-two-of-three": {
			"cp-1.yaml:5:9: error: vip-alike",
		},
		"etcd-election-timeout": {
			"cp-1.yaml:9:35: note: etcd-timeouts",
		},
		"vip-and-nothing-else-on-the-link": {
			"documents.yaml:10:7: error: vip-link-unaddressed",
			"legacy.yaml:6:9: error: vip-link-unaddressed",
		},
		"vip-on-the-parent-of-its-vlan": {
			"documents.yaml:17:7: error: vip-link",
		},
		"characters-that-look-like-spaces": {
			"fence.yaml:1:1: error: syntax",
			"no-break-space.yaml:2:8: error: syntax",
			"tab.yaml:5:1: error: syntax",
		},
		"defaults-that-patches-delete": nil,
		"dollar-written-twice":         {"talconfig.yaml:2:15: note: release"},
		"fetched-from-the-machines": {
			"cp-1.yaml:20:25: error: vip-subnet",
			"cp-2.yaml:20:25: error: vip-subnet",
			"cp-3.yaml:20:25: error: vip-subnet",
		},
		"keys-that-documents-have-replaced": {
			"1.13/node/cp-a/name.yaml:1:31: error: release",
			"1.14/talconfig.yaml:13:11: error: release",
			"1.14/talconfig.yaml:15:11: error: release",
		},
		"json-patch-beside-the-vip":     nil,
		"json-patch-file":               {"vip.yaml:7:9: error: invalid"},
		"newer-document-beside-the-vip": nil,
		"one-entry-for-three-machines": {
			"vip-is-the-second/talconfig.yaml:6:16: error: vip-taken",
		},
		"nodes-in-the-service-subnet": {
			"cp-1.yaml:9:19: error: vip-cluster-network",
			"cp-1.yaml:1:1: note: control-planes",
		},
		"one-mac-on-three-machines": {
			"cp-2.yaml:6:40: error: machines-apart",
			"cp-3.yaml:6:40: error: machines-apart",
		},
		"only-secrets-encrypted": {
			"controlplane.sops.yaml:8:19: error: vip-subnet",
			"controlplane.sops.yaml:1:1: note: control-planes",
		},
		"patch-that-is-not-there": {"talconfig.yaml:10:7: error: invalid"},
		"patches-inside-other-manifests": {
			"capi.yaml:16:29: error: vip-subnet",
			"omni-cluster.yaml:15:27: error: machines-apart",
			"omni-cluster.yaml:16:25: error: vip-subnet",
		},
		"patches-that-belong-together":       nil,
		"references-for-secrets":             {"controlplane.yaml:1:1: warning: kubeprism-off"},
		"talconfig-patch-that-talos-refuses": {"talconfig.yaml:12:11: error: invalid"},
		"talosconfig-in-the-folder":          {"talosconfig:4:17: error: talosconfig-endpoint"},
		"templates": {
			"talconfig.yaml.j2:2:1: error: syntax",
		},
		"title-above-the-yaml": {"vip.yaml:1:1: error: syntax"},
		"true-with-a-capital":  {"talconfig.yaml:4:5: note: control-planes"},
		"type-written-otherwise": {
			"cp-1.yaml:2:9: error: machine-type",
			"cp-2.yaml:2:9: error: machine-type",
			"cp-3.yaml:2:9: error: machine-type",
		},
		"variable-beside-the-vip": {"talconfig.yaml:2:15: note: release"},
	} {
		all := files{}
		for name, text := range loadCases(t) {
			if inside, ok := strings.CutPrefix(name, dir+"/"); ok {
				all[inside] = text
			}
		}
		_, result := lintAndFormat(t, all)
		messages.add(result)
		var got []string
		for _, f := range result.Findings {
			got = append(got, fmt.Sprintf("%s:%d:%d: %s: %s", f.File, f.Line, f.Column, f.Severity, f.ID))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: lint reports\n  %s\nwant\n  %s", dir, strings.Join(got, "\n  "), strings.Join(want, "\n  "))
		}
	}
}

// loadCases returns the files in testdata/cases.
func loadCases(t testing.TB) files {
	t.Helper()
	all := files{}
	root := os.DirFS("testdata/cases")
	if err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := fs.ReadFile(root, name)
		all[name] = string(text)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return all
}

// controlPlane returns a legacy-style configuration with a static address, the VIP 10.5.0.50 and any
// additional lines.
func controlPlane(host string, n int, more ...string) string {
	return fmt.Sprintf(`machine:
  type: controlplane
  network:
    hostname: %s
    interfaces:
      - interface: eth0
        addresses: [10.5.0.%d/24]
        vip: {ip: 10.5.0.50}
cluster:
  controlPlane: {endpoint: "https://10.5.0.50:6443"}
%s`, host, n, strings.Join(more, ""))
}

func threeNodeCluster(first string) files {
	return files{"1.yaml": first, "2.yaml": controlPlane("cp-2", 3), "3.yaml": controlPlane("cp-3", 4)}
}

func replaceText(text, old, replacement string) string {
	if !strings.Contains(text, old) {
		panic(old + " is not in the text")
	}
	return strings.Replace(text, old, replacement, 1)
}

// TestFindingsPointToPatchOrBase checks that a finding points to the file that contains the mistake.
func TestFindingsPointToPatchOrBase(t *testing.T) {
	file := files{
		"a.yaml": "machine:\n" +
			"  type: controlplane\n" +
			"  network:\n" +
			"    interfaces:\n" +
			"      - interface: eth0\n" +
			"        addresses: [10.5.0.2/24]\n" +
			"        routes: [{gateway: 10.6.0.1}]\n",
	}
	alone, gateway := "a.yaml:1:1: note: control-planes", "a.yaml:7:28: error: gateway-unreachable"
	for _, tt := range []struct {
		name, patch string
		want        []string
	}{
		{
			name:  "a document",
			patch: "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.7.0.50\nlink: eth0\n",
			want:  []string{gateway, "patch-0.yaml:3:7: error: vip-subnet", alone},
		},
		{
			name:  "legacy",
			patch: "machine:\n  network:\n    interfaces:\n      - interface: eth0\n        vip: {ip: 10.7.0.50}\n",
			want:  []string{gateway, "patch-0.yaml:5:19: error: vip-subnet", alone},
		},
		{
			name:  "JSON",
			patch: `[{"op":"add","path":"/machine/network/interfaces/0/vip","value":{"ip":"10.7.0.50"}}]`,
			want:  []string{gateway, "patch-0.yaml:1:71: error: vip-subnet", alone},
		},
		{
			name:  "JSON in YAML, which puts it right",
			patch: "- op: replace\n  path: /machine/network/interfaces/0/routes/0/gateway\n  value: 10.5.0.1\n",
			want:  nil,
		},
		{
			name:  "it takes a document away that is not there",
			patch: "apiVersion: v1alpha1\nkind: KubePrismConfig\n$patch: delete\n",
			want:  []string{gateway},
		},
		{
			name: "the same document twice, which Talos 1.14 takes",
			patch: "apiVersion: v1alpha1\n" +
				"kind: Layer2VIPConfig\n" +
				"name: 10.7.0.50\n" +
				"---\n" +
				"apiVersion: v1alpha1\n" +
				"kind: Layer2VIPConfig\n" +
				"name: 10.7.0.50\n" +
				"link: eth0\n",
			want: []string{gateway, "patch-0.yaml:3:7: error: vip-subnet", alone},
		},
		{
			name:  "it takes something away",
			patch: "machine:\n  network:\n    interfaces:\n      - interface: eth0\n        $patch: delete\n",
			want:  nil,
		},
		{
			name:  "it takes a key of an interface away, which Talos cannot",
			patch: "machine:\n  network:\n    interfaces:\n      - interface: eth0\n        routes: {$patch: delete}\n",
			want:  []string{"patch-0.yaml:5:17: error: invalid"},
		},
		{
			name:  "a path without a slash",
			patch: `[{"op":"add","path":"machine/certSANs","value":[]}]`,
			want:  []string{gateway, "patch-0.yaml:1:21: error: invalid"},
		},
		{
			name:  "a document with the apiVersion of Kubernetes",
			patch: "apiVersion: v1\nkind: Layer2VIPConfig\nname: 10.7.0.50\nlink: eth0\n",
			want:  []string{gateway, "patch-0.yaml:1:13: error: invalid", "patch-0.yaml:3:7: error: vip-subnet", alone},
		},
		{name: "no such path", patch: `[{"op":"remove","path":"/machine/kubelet"}]`, want: []string{gateway}},
		{name: "no such key", patch: "machine:\n  netwrk: {}\n", want: []string{gateway, "patch-0.yaml:2:3: error: invalid"}},
		{name: "no YAML", patch: "machine: [\n", want: []string{gateway, "patch-0.yaml:2:1: error: syntax"}},
	} {
		expectFindings(t, tt.name, file, []string{tt.patch}, tt.want...)
	}
	complete := files{
		"a.yaml": file["a.yaml"] +
			"  certSANs: [a]\n" +
			"  ca: {crt: '', key: ''}\n" +
			"  features: {kubePrism: {enabled: true}}\n" +
			"cluster: {controlPlane: {endpoint: 'https://lab:6443'}}\n",
	}
	expectFindings(t,
		"it takes an interface away by its selector, which Talos cannot",
		files{"a.yaml": strings.Replace(file["a.yaml"], "interface: eth0", "deviceSelector: {driver: igb}", 1)},
		[]string{"machine:\n  network:\n    interfaces:\n      - deviceSelector: {driver: igb}\n        $patch: delete\n"},
		gateway,
		"patch-0.yaml:4:9: error: invalid",
	)
	for path, want := range map[string][]string{
		"/machine/certSANs/-": {gateway},
		"/machine/certSANs/1": {gateway},
		"/machine/certSANs/2": {gateway, "patch-0.yaml:1:2: error: invalid"},
		"/machine/type/x":     {gateway, "patch-0.yaml:1:2: error: invalid"},
	} {
		expectFindings(t, path, complete, []string{`[{"op":"add","path":"` + path + `","value":"b"}]`}, want...)
	}
	newer := "---\napiVersion: v1alpha1\nkind: KubeNodeConfig\nnodeIP:\n  validSubnets: [10.5.0.50/32]\n"
	expectFindings(t,
		"it takes something away from a newer document",
		threeNodeCluster(controlPlane("cp-1", 2, newer)),
		[]string{"apiVersion: v1alpha1\nkind: KubeNodeConfig\nnodeIP:\n  $patch: delete\n"},
	)
	expectFindings(t,
		"it takes nothing away",
		threeNodeCluster(controlPlane("cp-1", 2, newer)),
		[]string{"apiVersion: v1alpha1\nkind: KubeNodeConfig\nlabels: {a: b}\n"},
		"1.yaml:15:17: error: subnets-only-vip",
	)
	expectFindings(t,
		"on several files, once",
		threeNodeCluster(controlPlane("cp-1", 2)),
		[]string{"machine: {features: {kubePrism: {enabled: false}}}"},
		"patch-0.yaml:1:43: warning: kubeprism-off",
	)
}

// TestFileSelection checks which files are linted and which are skipped.
func TestFileSelection(t *testing.T) {
	good := controlPlane("cp-1", 2)
	for _, tt := range []struct {
		name, text  string
		found       bool // in a directory
		wantChecked bool
		want        string // the only finding, apart from the number of control-plane nodes
	}{
		{name: "empty", found: false, wantChecked: false, want: ""},
		{name: "a comment", text: "# nothing\n", found: false, wantChecked: false, want: ""},
		{name: "only null", text: "---\n---\n", found: false, wantChecked: false, want: ""},
		{name: "Kubernetes", text: "apiVersion: v1\nkind: ConfigMap\ndata: {machine: x}\n", found: false, wantChecked: false, want: ""},
		{name: "Helm values", text: "cluster:\n  name: x\nmachine: small\n", found: false, wantChecked: false, want: ""},
		{name: "a list", text: "- a\n- b\n", found: false, wantChecked: false, want: ""},
		{name: "encrypted", text: "machine: {type: ENC}\nsops: {age: []}\n", found: false, wantChecked: false, want: ""},
		{name: "CRLF", text: strings.ReplaceAll(good, "\n", "\r\n"), found: false, wantChecked: true, want: ""},
		{
			name:        "CRLF with a mistake",
			text:        strings.ReplaceAll(strings.Replace(good, "50}", "255}", 1), "\n", "\r\n"),
			found:       false,
			wantChecked: true,
			want:        "8:19: vip-address; 10:28: endpoint-reached",
		},
		{
			name:        "CR, with a mistake in a text",
			text:        strings.ReplaceAll("metadata: {type: MachineConfigs.config.talos.dev}\nspec: |\n  machine:\n    typo: x\n", "\n", "\r"),
			found:       false,
			wantChecked: true,
			want:        "4:3: invalid",
		},
		{name: "a byte order mark", text: "\ufeff" + good, found: false, wantChecked: true, want: ""},
		{name: "no end of a list", text: "machine:\n  a: [1,\n  b: 2\n", found: false, wantChecked: true, want: "2:6: syntax"},
		{name: "a tab", text: "machine:\n\ttype: x\n", found: false, wantChecked: true, want: "2:1: syntax"},
		{name: "no YAML at all", text: "# x\nsome words\nand: more\n", found: false, wantChecked: true, want: "2:1: syntax"},
		{name: "a key twice", text: "machine:\n  type: worker\n  type: worker\n", found: false, wantChecked: true, want: "3:3: syntax"},
		{name: "the second document", text: good + "---\n a: b: c\n", found: false, wantChecked: true, want: "12:6: syntax"},
		{name: "control characters", text: "machine:\n  a: \x01\n", found: false, wantChecked: true, want: "2:1: syntax"},
		{name: "garbage", text: "\x00\xff\xfe\x80", found: false, wantChecked: true, want: "1:1: syntax"},
		{name: "Latin-1", text: "machine:\n  type: worker # f\xfcr\n", found: false, wantChecked: true, want: "2:19: syntax"},
		{
			name:        "a document twice",
			text:        "apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\n---\napiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\n",
			found:       false,
			wantChecked: true,
			want:        "1:1: machine-unaddressed; 5:1: invalid",
		},
		{name: "a newer document", text: "apiVersion: v1alpha1\nkind: HTTPProbeConfig\nname: x\n", found: false, wantChecked: true, want: ""},
		{
			name:        "a document of KubeSpan without its version",
			text:        "kind: KubeSpanEndpointsConfig\nextraAnnouncedEndpoints: [192.0.2.2:51820]\n",
			found:       false,
			wantChecked: true,
			want:        "1:1: invalid",
		},
		{
			name:        "one of images without its version",
			text:        "kind: ImageVerificationConfig\n",
			found:       false,
			wantChecked: true,
			want:        "1:1: invalid",
		},
		{
			name:        "a document that nobody knows",
			text:        "apiVersion: v1alpha1\nkind: FrobnicationConfig\nname: x\n",
			found:       false,
			wantChecked: true,
			want:        "2:7: invalid",
		},
		{
			name:        "a VIP that is no mapping",
			text:        "machine:\n  network:\n    interfaces:\n      - interface: eth0\n        dhcp: true\n        vip: 10.5.0.50\n",
			found:       false,
			wantChecked: true,
			want:        "6:14: invalid",
		},
		{
			name:        "too many keys",
			text:        "machine:\n  nodeLabels:\n" + strings.Repeat("    a: b\n", 80000),
			found:       false,
			wantChecked: true,
			want:        "3:5: syntax",
		},
		{
			name:        "too deep",
			text:        "machine: " + strings.Repeat("[", 5000) + strings.Repeat("]", 5000),
			found:       false,
			wantChecked: true,
			want:        "1:110: syntax",
		},
		{
			name: "aliases of aliases",
			text: "a: &a [1,1,1,1,1,1,1,1,1]\n" +
				"b: &b [*a,*a,*a,*a,*a,*a,*a,*a,*a]\n" +
				"c: &c [*b,*b,*b,*b,*b,*b,*b,*b,*b]\n" +
				"d: &d [*c,*c,*c,*c,*c,*c,*c,*c,*c]\n" +
				"e: &e [*d,*d,*d,*d,*d,*d,*d,*d,*d]\n" +
				"machine: [*e,*e,*e,*e,*e,*e,*e,*e,*e]\n",
			found:       false,
			wantChecked: true,
			want:        "6:11: syntax",
		},
		{
			name:        "too large",
			text:        "machine:\n" + strings.Repeat("# nothing\n", MaxSize/10),
			found:       false,
			wantChecked: true,
			want:        "1:1: syntax",
		},
		{name: "a template", text: "machine:\n  {{ .Values.x }}: y\n", found: false, wantChecked: true, want: "2:1: syntax"},
		{name: "a template in a directory", text: "machine:\n  {{ .Values.x }}: y\n", found: true, wantChecked: false, want: ""},
		{name: "somebody else's in a directory", text: "a: [\n", found: true, wantChecked: false, want: ""},
		{name: "one of ours in a directory", text: "machine:\n  type: [\n", found: true, wantChecked: true, want: "3:1: syntax"},
		{name: "an anchor in itself", text: "machine: &a {<<: *a}\n", found: false, wantChecked: true, want: "1:18: syntax"},
		{
			name:        "an unknown key",
			text:        "machine:\n  network:\n    interface:\n      - interface: eth0\n",
			found:       false,
			wantChecked: true,
			want:        "3:5: invalid",
		},
		{
			name:        "an unknown key in a list",
			text:        "machine:\n  network:\n    interfaces:\n      - interface: eth0\n        vips: {ip: 10.5.0.50}\n",
			found:       false,
			wantChecked: true,
			want:        "5:9: invalid",
		},
		{
			name:        "an unknown document",
			text:        "apiVersion: v1alpha1\nkind: Layer2VipConfig\nname: 10.5.0.50\n",
			found:       false,
			wantChecked: true,
			want:        "2:7: invalid",
		},
		{
			name: "values that a template fills in",
			text: "apiVersion: v1alpha1\n" +
				"kind: LinkConfig\n" +
				"name: eth0\n" +
				"addresses: [{address: \"{{ .IP }}/24\"}]\n" +
				"---\n" +
				"apiVersion: v1alpha1\n" +
				"kind: Layer2VIPConfig\n" +
				"name: 10.5.0.50\n" +
				"link: eth0\n",
			found:       false,
			wantChecked: true,
			want:        "",
		},
		{name: "a wrong type", text: "machine:\n  type: [x]\n", found: false, wantChecked: true, want: "2:9: invalid"},
	} {
		result := Lint([]File{{Name: "x.yaml", Data: []byte(tt.text), Found: tt.found}}, nil, nil)
		var got []string
		for _, f := range result.Findings {
			if f.ID != "control-planes" {
				got = append(got, fmt.Sprintf("%d:%d: %s", f.Line, f.Column, f.ID))
			}
		}
		if checked := len(result.Judged) == 1; checked != tt.wantChecked || strings.Join(got, "; ") != tt.want {
			t.Errorf("%s: checked = %t, %q (%+v); want %t, %q", tt.name, checked, got, result.Findings, tt.wantChecked, tt.want)
		}
	}
}

// TestSkipReasons checks the reasons for skipping files in a directory. Unrelated files have no reason.
func TestSkipReasons(t *testing.T) {
	messages := newTranscript(t)
	for text, command := range map[string]string{
		"machine:\n  type: {{ .Role }}\n{{ if .VIP }}\n":                       "gomplate -f cp.yaml | vipctl lint -",
		"machine:\n  {{- include \"talos.config\" . }}\n":                      "talm template -f NODE | vipctl lint -",
		"apiVersion: v1\nkind: Service\nspec:\n  {{- toYaml .Values.x }}\n":    "",
		"# talm: nodes=[\"10.5.0.2\"], templates=[\"x\"]\n":                    "talm template -f cp.yaml | vipctl lint -",
		"apiVersion: v1\nkind: Service\n":                                      "",
		"machine:\n  type: ENC[x]\nsops: {age: []}\n":                          "sops --decrypt cp.yaml | vipctl lint -",
		"\x00GITCRYPT\x00\x01\x02":                                             "git-crypt unlock",
		"$ANSIBLE_VAULT;1.1;AES256\n6162\n":                                    "ansible-vault view cp.yaml | vipctl lint -",
		"machine:\n  type: {{ op://lab/cp/type }}\n  {{ op://lab/cp/more }}\n": "op inject -i cp.yaml | vipctl lint -",
	} {
		result := Lint([]File{{Name: "cp.yaml", Data: []byte(text), Found: true}}, nil, nil)
		messages.add(result)
		if len(result.Left) != 1 {
			t.Fatalf("for %q, skipped files = %+v; want one", text, result.Left)
		}
		left := result.Left[0]
		if _, got, _ := strings.Cut(left.Why, ": "); left.Name != "cp.yaml" || !left.Found || got != command {
			t.Errorf("for %q, skipped file = %+v; want the command %q", text, left, command)
		}
	}
}

// TestDetectsTemplateLanguage checks that a template language is recognized by its variable syntax.
func TestDetectsTemplateLanguage(t *testing.T) {
	for _, tt := range []struct{ name, variable, tool string }{
		{name: "cp.yaml.tpl", variable: "${lower(link)}", tool: "terraform output -raw NAME"},
		{name: "cp.tftpl", variable: "%{ if vip != \"\" }", tool: "terraform output -raw NAME"},
		{name: "cp.yaml.tpl", variable: "{{ .Node.Host }}", tool: "topf render"},
		{name: "cp.yaml.j2", variable: "{{ vip }}", tool: "minijinja-cli cp.yaml.j2 VARIABLES"},
		{name: "cp.yaml.j2", variable: "{% if vip %}", tool: "minijinja-cli cp.yaml.j2 VARIABLES"},
		{name: "cp.yaml.j2", variable: "{{ hostvars['cp-1'].vip }}", tool: "ansible"},
		{name: "cp.yaml.j2", variable: "{{ ENV.VIP }}", tool: "minijinja-cli"},
		{name: "cp.yaml.j2", variable: "#{ vip }#", tool: "makejinja"},
		{name: "cp.tmpl", variable: "{{ op://lab/vip/ip }}", tool: "op inject"},
		{name: "cp.tmpl", variable: "{{ .Env.VIP }}", tool: "gomplate"},
		{name: "cp.tmpl", variable: "{{ getenv \"VIP\" }}", tool: "gomplate"},
		{name: "cp.yaml.tpl", variable: "{{ .Values.vip }}", tool: "talm template"},
		{
			name:     "cp.yaml",
			variable: "x}\napiVersion: bootstrap.cluster.x-k8s.io/v1alpha3\nspec: {vip: {{ .Values.vip }}",
			tool:     "helm template",
		},
	} {
		text := "machine:\n  type: controlplane\n  network: {hostname: " + tt.variable + "\n" // masking leaves invalid YAML
		result := Lint([]File{{Name: tt.name, Data: []byte(text), Found: true}}, nil, nil)
		if why := append(result.Left, Left{})[0].Why; !strings.Contains(why, ": "+tt.tool) {
			t.Errorf("of %s with %s lint reports %q; want %s", tt.name, tt.variable, why, tt.tool)
		}
	}
	terraform := "data \"talos_machine_configuration\" \"cp\" {\n  cluster_endpoint = \"https://${var.vip}:6443\"\n}\n"
	module := []File{{Name: "talos.tf", Data: []byte(terraform), Found: true}}
	if result := Lint(module, nil, nil); !strings.Contains(result.Left[0].Why, "terraform output -raw NAME") {
		t.Errorf("of a file of Terraform lint reports %+v", result.Left)
	}
	_, result := lintAndFormat(t, files{"stdin": "<<EOT\n" + controlPlane("cp-1", 2) + "EOT\n"})
	if f := result.Findings[0]; f.Line != 1 || !strings.HasPrefix(f.Instead, "terraform output -raw") {
		t.Errorf("of what terraform output prints without -raw lint reports %+v", f)
	}
}

// TestTalhelperKeys covers unknown keys, which talhelper ignores together with any VIP under them.
func TestTalhelperKeys(t *testing.T) {
	const nics = "[{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]"
	good := talhelperWith("v1.13.2", nics, "")
	for _, tt := range []struct{ old, new, finding, instead string }{
		{old: "networkInterfaces", new: "networkInterface", finding: "8:5: error", instead: "networkInterfaces"},
		{old: "controlPlane: true", new: "controlplane: true", finding: "7:5: error", instead: "controlPlane"},
		{
			old:     "    networkInterfaces: " + nics,
			new:     "networkInterfaces: " + nics,
			finding: "8:1: error",
			instead: "controlPlane:\n  networkInterfaces:",
		},
		{old: "clusterName", new: "colour: red\nclusterName", finding: "1:1: note"},
		{old: "clusterName", new: "x-nics: &x []\nclusterName"},
	} {
		got, result := lintAndFormat(t, files{"talconfig.yaml": replaceText(good, tt.old, tt.new)})
		want := []string{"talconfig.yaml:" + tt.finding + ": invalid"}
		got = slices.DeleteFunc(got, func(line string) bool { return strings.Contains(line, "control-planes") })
		if tt.finding == "" {
			want = nil
		}
		hasFix := slices.ContainsFunc(result.Findings, func(f Finding) bool { return f.ID == Invalid && f.Instead == tt.instead })
		if !slices.Equal(got, want) || (want != nil && !hasFix) || len(result.VIPs) != 1 {
			t.Errorf("of %q for %q lint reports %+v, with the VIPs %q; want %q", tt.new, tt.old, result.Findings, result.VIPs, want)
		}
	}
}

// TestReleaseCompatibility covers documents that are too new for a Talos release and keys that are too old.
func TestReleaseCompatibility(t *testing.T) {
	messages := newTranscript(t)
	const nics = "[{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]"
	document := func(kind string) string {
		return "patches:\n  - |-\n    apiVersion: v1alpha1\n    kind: " + kind + "\n    name: x\n"
	}
	for _, tt := range []struct{ version, patch, want string }{
		{version: "v1.11.3", patch: document("DHCPv4Config"), want: "error: release"},
		{version: "v1.12.1", patch: document("DHCPv4Config"), want: ""},
		{
			version: "v1.10.0",
			patch:   document("SwapVolumeConfig") + "    provisioning: {diskSelector: {match: system_disk}, minSize: 1GB}\n",
			want:    "error: release",
		},
		{version: "v1.13.1", patch: document("KernelModuleConfig"), want: "error: release"},
		{version: "${VERSION}", patch: document("KernelModuleConfig"), want: ""},
		{version: "v1.14.0", patch: "patches: ['{cluster: {network: {podSubnets: [10.42.0.0/16]}}}']\n", want: "error: release"},
		{version: "v1.13.0", patch: "patches: ['{cluster: {network: {podSubnets: [10.42.0.0/16]}}}']\n", want: ""},
		{version: "v1.14.0", patch: "patches: ['{machine: {features: {hostDNS: {enabled: true}}}}']\n", want: "error: release"},
		{
			version: "v1.13.0",
			patch:   "patches: ['{machine: {features: {hostDNS: {enabled: true}}}}', '{apiVersion: v1alpha1, kind: ResolverConfig}']\n",
			want:    "",
		},
		{version: "v1.14.0", patch: "patches: ['{machine: {network: {disableSearchDomain: true}}}']\n", want: "error: release"},
		{version: "v1.14.0", patch: "patches: ['{machine: {network: {disableSearchDomain: false}}}']\n", want: ""},
		{version: "v1.14.0", patch: "patches: ['{cluster: {allowSchedulingOnControlPlanes: false}}']\n", want: "error: release"},
	} {
		_, result := lintAndFormat(t, files{"talconfig.yaml": talhelperWith(tt.version, nics, tt.patch)})
		messages.add(result)
		got := ""
		for _, f := range result.Findings {
			if f.Severity != Note {
				got += string(f.Severity) + ": " + f.ID
			}
		}
		if got != tt.want {
			t.Errorf("%s, %s: lint reports %q; want %q", tt.version, tt.patch, got, tt.want)
		}
	}
}

// FuzzLint checks that every finding has a message and a position within its file, for any input.
func FuzzLint(f *testing.F) {
	for _, text := range loadCases(f) {
		f.Add([]byte(text), []byte("machine: {network: {interfaces: [{interface: eth0, vip: {ip: 10.5.0.50}}]}}"))
	}
	f.Add([]byte(talconfig), []byte(`[{"op":"add","path":"/machine/type","value":"worker"}]`))
	f.Add([]byte("contexts: {a: {endpoints: [10.5.0.50]}}"), []byte("- op: remove\n  path: /machine\n"))
	f.Add([]byte("kind: Config\nclusters: [{cluster: {server: 'https://10.5.0.2'}}]"), []byte(""))
	f.Add([]byte(controlPlane("cp-1", 2)), []byte("machine: {ca: {crt: '', key: ''}}"))
	f.Fuzz(func(t *testing.T, data, patch []byte) {
		good := File{Name: "good.yaml", Data: []byte(controlPlane("cp-2", 3))}
		patches := []File{{Name: "patch.yaml", Data: patch}}
		result := Lint(
			[]File{{Name: "fuzzed.yaml", Data: data}, good},
			patches,
			func(string) ([]byte, error) { return nil, errors.New("there is none") },
		)
		for _, found := range result.Findings {
			text := map[string][]byte{"fuzzed.yaml": data, "good.yaml": good.Data, "patch.yaml": patch}[found.File]
			lastLine := 1 + strings.Count(string(text), "\n") + strings.Count(string(text), "\r")
			isInFile := found.Line >= 1 && found.Line <= lastLine && found.Column >= 1
			if !isInFile || found.What == "" || found.ID == "" {
				t.Errorf("%+v is nowhere in %q", found, text)
			}
		}
	})
}
