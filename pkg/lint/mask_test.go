package lint

import (
	"slices"
	"strings"
	"testing"
)

// expectDirectory compares the findings for a directory.
func expectDirectory(t *testing.T, all files, want ...string) *Result {
	t.Helper()
	got, result := lintDirectory(all)
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q\n%+v", got, want, result.Findings)
	}
	return result
}

func TestChecksTemplateWithUnknownValues(t *testing.T) {
	for _, value := range []string{"{{ host }}", "{{ ENV['HOST'] | lower }}", `"{{ .Node.Host }}"`, "${lower(host)}", "{{HOST}} {# comment #}"} {
		t.Run(value, func(t *testing.T) {
			template := "machine:\n  network:\n    hostname: " + value + "\n    nameserver: [10.5.0.1]\n"
			if result := expectDirectory(t, files{"cp.yaml.tpl": template}, "cp.yaml.tpl:4: error: invalid"); len(result.Left) > 0 {
				t.Errorf("skipped %+v, want a complete check", result.Left)
			}
		})
	}
}

func TestChecksTemplateOutsideBlocks(t *testing.T) {
	const (
		interfaces = "machine:\n  install: {disk: /dev/sda}\n  network:\n    interfaces:\n"
		document   = "---\napiVersion: v1alpha1\n"
		mistake    = document + "kind: HostnameConfig\nhostnam: cp-1\n"
	)
	for name, template := range map[string]string{
		"alternative keys":     "machine:\n  {% if a %}\n  type: worker\n  {% else %}\n  type: controlplane\n  {% endif %}\n",
		"inline block":         "machine:\n  type: {% if a %}worker{% else %}controlplane{% endif %}\n",
		"conditional parent":   interfaces + "{{- if .A }}\n    - interface: eth0\n{{- else }}\n    - interface: eth1\n{{- end }}\n      dhcp: true\n",
		"conditional address":  interfaces + "    - interface: eth0\n      vip: {ip: 10.5.0.50}\n%{ if a }\n      dhcp: true\n%{ endif }\n",
		"loop":                 interfaces + "{% for n in nics %}\n{% if n %}\n    - interface: {{ n }}\n{% endif %}\n{% endfor %}\n",
		"conditional kind":     document + "{% if a %}\nkind: LinkConfig\n{% else %}\nkind: BondConfig\n{% endif %}\nname: net0\n",
		"conditional setting":  document + "kind: BondConfig\nname: bond0\nlinks: [eth0]\n{% if a %}\nbondMode: 802.3ad\n{% endif %}\n",
		"expression as a key":  "machine:\n  {{ section }}:\n    disk: /dev/sda\n",
		"expression with keys": interfaces + "      {{ nics | to_yaml }}\n",
	} {
		t.Run(name, func(t *testing.T) {
			_, result := lintDirectory(files{"cp.yaml.j2": template + mistake})
			if len(result.Findings) != 1 || result.Findings[0].Line != strings.Count(template+mistake, "\n") {
				t.Errorf("got %+v, want only the mistake on the last line", result.Findings)
			}
			if len(result.Left) != 1 || !result.Left[0].IsPartial {
				t.Errorf("skipped %+v, want a partial check", result.Left)
			}
		})
	}
}

func TestDifferentExpressionsAreDifferentValues(t *testing.T) {
	const link = "---\napiVersion: v1alpha1\nkind: DHCPv4Config\nname: "
	expectDirectory(t, files{"cp.yaml.j2": link + "{{ ENV['A'] }}\n" + link + "{{ ENV['B'] }}\n"})
}

func TestCheckIsCompleteWithoutTemplateSources(t *testing.T) {
	_, result := lintDirectory(files{
		"talos/talconfig.yaml":                 talconfigFor("v1.11.6", "v1.34.3", ""),
		"templates/talos/talconfig.yaml.j2":    "talosVersion: #{ version }#\n",
		"templates/talos/patches/time.yaml.j2": "machine:\n  time: #{ time }#\n",
		"vm.tf":                                "module \"vm\" {\n  source = \"./modules/talos-vm\"\n}\n",
	})
	if slices.ContainsFunc(result.Left, func(l Left) bool { return l.Why != "" }) {
		t.Errorf("skipped %+v, want no Talos file", result.Left)
	}
}

func TestNodePatchConflictsWithSharedTemplate(t *testing.T) {
	const (
		document = "---\napiVersion: v1alpha1\nname: bond0\nkind: "
		base     = "machine:\n  token: {{ token }}\n" + document + "BondConfig\nlinks: [eth0]\nbondMode: active-backup\n"
		address  = "\naddresses: [{address: 10.5.0.2/24}]\n---\nmachine: {type: worker}\n"
	)
	expectDirectory(t, files{"base.yaml.j2": base, "nodes/a.yaml": document + "LinkConfig" + address}, "nodes/a.yaml:3: error: invalid")
	expectDirectory(t, files{"base.yaml.j2": base, "nodes/a.yaml": document + "BondConfig" + address})
}

func TestOmittedBlockMayAddAddress(t *testing.T) {
	const (
		subnets = "machine:\n  kubelet:\n    nodeIP: {validSubnets: [10.5.0.0/24]}\n"
		node    = "apiVersion: v1alpha1\nkind: LinkConfig\nname: eth1\naddresses: [{address: 10.9.0.2/24}]\n---\nmachine: {type: worker}\n"
	)
	expectDirectory(t, files{"base.yaml": subnets, "nodes/a.yaml": node}, "base.yaml:3: error: subnets-only-vip")
	const block = "{% if a %}\n  network: {}\n{% endif %}\n"
	expectDirectory(t, files{"base.yaml.j2": subnets + block, "nodes/a.yaml": node})
	expectDirectory(t, files{"base.yaml.j2": subnets + "  token: a\n" + block, "nodes/a.yaml": node})
}

func TestReportsYAMLErrorInTemplate(t *testing.T) {
	const start = "machine:\n  token: {{ token }}\n  install:\n    disk: /dev/sda\n"
	expectDirectory(t, files{"cp.yaml.j2": start + "  install:\n    wipe: true\n"}, "cp.yaml.j2:5: error: syntax")
	expectDirectory(t, files{"cp.yaml.j2": start + "      wipe: true\n"}, "cp.yaml.j2:5: error: syntax")
	const loop = "  sysfs:\n{% for cpu in cpus %}\n    cpu{{ cpu }}: performance\n{% endfor %}\n"
	expectDirectory(t, files{"cp.yaml.j2": start + "      wipe: true\n" + loop}, "cp.yaml.j2:5: error: syntax")
	// The rendered text may be valid.
	expectDirectory(t, files{"cp.yaml.j2": start + "  certSANs: [\n    a,\n    {% for n in names %}{{ n }},{% endfor %}]\n"})
	expectDirectory(t, files{"cp.yaml.j2": start + "  {{ anchors }}\n  sysfs: {}\n  kubelet: *kubelet\n"})
	expectDirectory(t, files{"cp.yaml.j2": start + "{% if a %}\n  time: &time {}\n{% endif %}\n  sysfs: {}\n  kubelet: *time\n"})
	expectDirectory(t, files{"cp.yaml.j2": start + "  kubelet: {{ anchor }}\n\n    image: kubelet\n"})
	expectDirectory(t, files{"cp.yaml.j2": start + "{% include 'separator' %}\nmachine: {}\n"})
}

func TestMaskedTextIsNotMissing(t *testing.T) {
	const (
		service = "apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: ups\nconfigFiles:\n"
		content = service + "  - mountPath: /etc/ups.conf\n    content: "
		alias   = "apiVersion: v1alpha1\nkind: LinkAliasConfig\nname: net0\nselector:\n  match: "
	)
	for _, template := range []string{
		content + "|\n      ${trimspace(settings)}\n",
		content + "|\n      ${indent(6, settings)}\n",
		content + ">-\n      {{ settings | trim }}\n",
		content + "|\n{{ .Settings | nindent 6 }}\n",
		content + "|\n{% for line in lines %}\n      {{ line }}\n{% endfor %}\n",
		content + "${jsonencode(settings)}\n",
		service + "{% for file in files %}\n  - {{ file }}\n{% endfor %}\n",
		alias + "|\n    link.driver == 'igc' &&\n    ${lower(condition)}\n",
		alias + "|\n    link.driver == 'igc' &&\n    ${indent(4, condition)}\n",
		"machine:\n  network:\n    interfaces:\n      - interface: eth0\n        dhcp: true\n        vip:\n          ip: >-\n            ${lower(vip)}\n",
	} {
		t.Run(template, func(t *testing.T) { expectDirectory(t, files{"a.yaml.tpl": template}) })
	}
	const invalid = "\n---\n" + alias + "|\n    link.driver ==\n"
	expectDirectory(t, files{"a.yaml.tpl": content + "|\n      ${trimspace(settings)}" + invalid}, "a.yaml.tpl:14: error: invalid")
}
