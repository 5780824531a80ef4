package input

import (
	"bytes"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// language is a template language.
type language struct {
	suffixes       []string              // file name extensions
	marker         func() *regexp.Regexp // syntax unique to the language; nil if there is none
	needsExtension bool                  // the marker counts only in a file with a template extension
	command        string                // the command that renders FILE
}

// templateLanguages lists the template languages used for Talos configurations. The first language whose
// marker occurs in a file is selected. If no marker occurs, the file extension decides.
var templateLanguages = []language{
	{nil, text.LazyRegexp(`(?s)cluster\.x-k8s\.io/.*\.Values\b`), false, "helm template CHART | vipctl lint -"},
	{nil, text.LazyRegexp(`\.Values\b|include "talos`), false, "talm template -f NODE | vipctl lint -"},
	{nil, text.LazyRegexp(`\{\{-? *["']?op://`), false, "op inject -i FILE | vipctl lint -"},
	{nil, text.LazyRegexp(`#%|#\{.*\}#`), false, "makejinja && vipctl lint OUTPUT_DIR"},
	{nil, text.LazyRegexp(`\{\{ *ENV\.`), false, "minijinja-cli FILE | vipctl lint -"},
	{nil, text.LazyRegexp(`\{\{.*\.(Node|Data|ClusterName|ClusterEndpoint)\b`), true, "topf render && vipctl lint output"},
	{nil, text.LazyRegexp(`\{\{-? *([.$(]|(if|range|end|define|with|else|block|template|getenv|ds|datasource)\b)`), false, "gomplate -f FILE | vipctl lint -"},
	{
		nil, text.LazyRegexp(`\{[{%].*\b(ansible|hostvars|inventory_hostname|groups\[|lookup\()`), true,
		"ansible localhost -m template -a MODULE_ARGS && vipctl lint out.yaml",
	},
	{[]string{".j2", ".jinja", ".jinja2"}, text.LazyRegexp(`\{%|\{\{-? *[a-z_]\w* *(\||\}\}|\[|\.)`), false, "minijinja-cli FILE VARIABLES | vipctl lint -"},
	{nil, text.LazyRegexp(`\$\{|%\{`), true, "terraform output -raw NAME | vipctl lint -"},
	{[]string{".tftpl", ".tf"}, text.LazyRegexp(`%\{`), false, "terraform output -raw NAME | vipctl lint -"},
	{[]string{".tpl"}, nil, false, "topf render && vipctl lint output"},
	{[]string{".tmpl", ".gotmpl"}, text.LazyRegexp(`\{\{`), false, "gomplate -f FILE | vipctl lint -"},
	{nil, text.LazyRegexp(`(?m)^\$\{\w+\}$`), false, "envsubst <FILE | vipctl lint -"},
}

// templateSyntaxPattern matches syntax that must be rendered before parsing. A simple variable such as ${VIP}
// can be parsed as is, so it matches only if it fills a whole line.
var templateSyntaxPattern = text.LazyRegexp(`%\{|\{\{|\{%|\{#|#%|#\{|\$\{\w*[^\w}]|(?m)^\$\{\w+\}$`)

// needsNoRendering reports whether a file is free of template syntax, even if it has a template extension.
// Terraform source always needs rendering.
func needsNoRendering(name string, data []byte) bool {
	return !strings.HasSuffix(name, ".tf") && !templateSyntaxPattern().Match(data)
}

// detectTemplate returns an error if the file is a template, and nil otherwise. The error points to the first
// template syntax and suggests a command that renders the file.
func detectTemplate(name string, data []byte) *SyntaxError {
	isNamed, begin := IsTemplate(name), templateSyntaxPattern().FindIndex(data)
	i := slices.IndexFunc(templateLanguages, func(t language) bool {
		return begin != nil && t.marker != nil && (isNamed || !t.needsExtension) && t.marker().Match(data)
	})
	if i < 0 && !needsNoRendering(name, data) {
		begin = []int{0}
		i = slices.IndexFunc(templateLanguages, func(t language) bool { return t.matchesExtension(name) })
	}
	if i < 0 {
		return nil
	}
	line := 1 + bytes.Count(data[:begin[0]], []byte("\n"))
	err := newSyntaxError(line, 1, templateLanguages[i].renderingCommandFor(path.Base(name)), "the file is an unrendered template")
	err.IsTemplate = true
	return err
}

// renderingCommandFor returns the command that renders a file.
func (t language) renderingCommandFor(file string) string {
	quoted := text.ShellQuote(file)
	// Ansible splits its quoted argument into words again, so the name is quoted twice.
	return strings.NewReplacer("MODULE_ARGS", text.ShellQuote("src="+quoted+" dest=out.yaml"), "FILE", quoted).Replace(t.command)
}

// IsTemplate reports whether a file name has a template extension.
func IsTemplate(name string) bool {
	return slices.ContainsFunc(templateLanguages, func(t language) bool { return t.matchesExtension(name) })
}

func (t language) matchesExtension(name string) bool {
	return slices.Contains(t.suffixes, strings.ToLower(path.Ext(name)))
}
