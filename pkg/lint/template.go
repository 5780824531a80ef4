package lint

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
	suffixes []string              // of file names
	mark     func() *regexp.Regexp // what only this language has; nil if there is nothing
	byName   bool                  // the mark only counts in a file that is named like a template
	command  string                // renders FILE
}

// templates are the languages in which people write configurations. The first whose mark is in a file is the right one;
// if there is none, the file's name decides.
var templates = []language{
	{nil, text.Pattern(`(?s)cluster\.x-k8s\.io/.*\.Values\b`), false, "helm template CHART | vipctl lint -"},
	{nil, text.Pattern(`\.Values\b|include "talos`), false, "talm template -f NODE | vipctl lint -"},
	{nil, text.Pattern(`\{\{-? *["']?op://`), false, "op inject -i FILE | vipctl lint -"},
	{nil, text.Pattern(`#%|#\{.*\}#`), false, "makejinja && vipctl lint OUTPUT_DIR"},
	{nil, text.Pattern(`\{\{ *ENV\.`), false, "minijinja-cli FILE | vipctl lint -"},
	{nil, text.Pattern(`\{\{.*\.(Node|Data|ClusterName|ClusterEndpoint)\b`), true, "topf render && vipctl lint output"},
	{nil, text.Pattern(`\{\{-? *([.$(]|(if|range|end|define|with|else|block|template|getenv|ds|datasource)\b)`), false, "gomplate -f FILE | vipctl lint -"},
	{nil, text.Pattern(`\{[{%].*\b(ansible|hostvars|inventory_hostname|groups\[|lookup\()`), true, "ansible localhost -m template -a 'src=FILE dest=out.yaml' && vipctl lint out.yaml"},
	{[]string{".j2", ".jinja", ".jinja2"}, text.Pattern(`\{%|\{\{-? *[a-z_]\w* *(\||\}\}|\[|\.)`), false, "minijinja-cli FILE VARIABLES | vipctl lint -"},
	{nil, text.Pattern(`\$\{|%\{`), true, "terraform output -raw NAME | vipctl lint -"},
	{[]string{".tftpl", ".tf"}, text.Pattern(`%\{`), false, "terraform output -raw NAME | vipctl lint -"},
	{[]string{".tpl"}, nil, false, "topf render && vipctl lint output"},
	{[]string{".tmpl", ".gotmpl"}, text.Pattern(`\{\{`), false, "gomplate -f FILE | vipctl lint -"},
	{nil, text.Pattern(`(?m)^\$\{\w+\}$`), false, "envsubst <FILE | vipctl lint -"},
}

// toRender matches what must be rendered, unlike a variable such as ${VIP}, which can be read as it is unless it stands for whole lines.
var toRender = text.Pattern(`%\{|\{\{|\{%|\{#|#%|#\{|\$\{\w*[^\w}]|(?m)^\$\{\w+\}$`)

// isPlain reports whether a file has nothing to render, whatever its name is.
func isPlain(name string, data []byte) bool {
	return !strings.HasSuffix(name, ".tf") && !toRender().Match(data)
}

// unrendered returns an error with the command that renders a template, at its first mark; nil for other files.
func unrendered(name string, data []byte) *syntaxError {
	isNamed, begin := IsTemplate(name), toRender().FindIndex(data)
	i := slices.IndexFunc(templates, func(t language) bool {
		return begin != nil && t.mark != nil && (isNamed || !t.byName) && t.mark().Match(data)
	})
	if i < 0 && !isPlain(name, data) {
		begin = []int{0}
		i = slices.IndexFunc(templates, func(t language) bool { return t.named(name) })
	}
	if i < 0 {
		return nil
	}
	line := 1 + bytes.Count(data[:begin[0]], []byte("\n"))
	err := problem(line, 1, templates[i].commandFor(path.Base(name)), "the file is an unrendered template")
	err.template = true
	return err
}

// commandFor returns the command that renders a file.
func (t language) commandFor(file string) string {
	quoted := text.ShellQuote(file)
	before, rest, hasQuotedArgument := strings.Cut(t.command, "'")
	if !hasQuotedArgument {
		return strings.ReplaceAll(t.command, "FILE", quoted)
	}
	// Ansible splits its quoted argument into words again, so the name is quoted twice.
	argument, after, _ := strings.Cut(rest, "'")
	return before + text.ShellQuote(strings.ReplaceAll(argument, "FILE", quoted)) + after
}

// IsTemplate reports whether a file is named like a template.
func IsTemplate(name string) bool {
	return slices.ContainsFunc(templates, func(t language) bool { return t.named(name) })
}

func (t language) named(name string) bool {
	return slices.ContainsFunc(t.suffixes, func(suffix string) bool { return strings.HasSuffix(strings.ToLower(name), suffix) })
}
