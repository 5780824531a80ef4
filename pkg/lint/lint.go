// Package lint checks Talos configuration files before they are applied. It detects settings that Talos
// accepts but that break the VIP. The package performs no I/O and never includes a secret from a file in its
// output.
//
// A run has four stages, each in an internal package that depends only on the earlier stages:
//
//   - input parses the files and detects their formats.
//   - build applies the patches and produces a machine (package model) for each configuration.
//   - validate reports what Talos itself would reject.
//   - rules checks the machines of each cluster together.
package lint

import (
	"net/netip"

	"github.com/vipctl/vipctl/internal/configpatch"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/rules"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
)

// File is an input to Lint, either a configuration file or a patch.
type File struct {
	Name string
	Data []byte
	// Load, if set, returns the content in place of Data, so that unrelated files need not stay in memory. Lint may
	// call Load twice. If Load fails, Lint ignores the file, and the caller must report the error.
	Load func() ([]byte, error)
	// Siblings, if set, returns the names of the entries in the file's directory. Lint uses it to find a script that
	// generates a missing patch.
	Siblings func() []string
	// Found is true if the file was discovered in a directory rather than named by the user.
	Found bool
	// Only restricts a patch to one machine type, "controlplane" or "worker". If Only is "", the patch
	// applies to all machines.
	Only string
}

// MaxSize is the maximum size of a file in bytes.
const MaxSize = input.MaxSize

// IsTemplate reports whether a file name has a template extension.
func IsTemplate(name string) bool { return input.IsTemplate(name) }

// Lint applies the patches to each machine configuration and checks all files together. It calls read to load
// a file that another file references. The path passed to read is relative to the same directory as the file
// names.
func Lint(files, patches []File, read func(name string) ([]byte, error)) *Result {
	return LintFor("", files, patches, read)
}

// LintFor is like Lint but checks against the given Talos release, such as v1.14, instead of the release in
// the files.
func LintFor(talos string, files, patches []File, read func(name string) ([]byte, error)) (result *Result) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case finding.LimitExceeded:
			result = &Result{Findings: []Finding{exportFinding(finding.Finding(p))}, Judged: []string{p.File}}
		default:
			panic(p)
		}
	}()
	return run(talos, files, patches, read)
}

// IsRelease reports whether text is a Talos version that LintFor accepts.
func IsRelease(text string) bool { return schema.ParseMinorVersion(text) > 0 }

// The IDs of the rules that cover errors from the YAML parser and from the Talos configuration loader.
const (
	Syntax  = finding.Syntax
	Invalid = finding.Invalid
)

// Rule is a check that Lint performs.
type Rule struct {
	// ID is stable across releases. It is also the rule's heading in docs/lint.md.
	ID string
	// Title is a statement that is true when the rule has no findings.
	Title string
}

// Rules lists all rules in the order of docs/lint.md.
var Rules = listRules()

func listRules() (list []Rule) {
	for _, rule := range rules.All {
		list = append(list, Rule{ID: rule.ID, Title: rule.Title})
	}
	return list
}

// The configuration styles that Snippet can generate.
const (
	Documents = "document" // a Layer2VIPConfig document, for Talos 1.12 and later
	Legacy    = "legacy"   // machine.network.interfaces
)

// StyleFor returns the newest style that a Talos release accepts, or Documents if the release is unknown.
func StyleFor(talos string) string {
	if IsRelease(talos) && schema.ParseMinorVersion(talos) < configpatch.VIPDocumentSince {
		return Legacy
	}
	return Documents
}

// Notice is a legacy-style patch that enables the ndisc_notify sysctl, so that a node announces an IPv6 VIP
// to its neighbors after a failover.
const Notice = rules.NDISCNotifyPatch

// Snippet returns a patch that configures a VIP on an interface.
//
// The Legacy style enables DHCP, because listing an interface disables default DHCP on that interface. It
// also includes Notice for an IPv6 VIP. With the Documents style, the caller must add Notice once for all
// VIPs.
func Snippet(style string, addr netip.Addr, link string) string {
	if style == Documents {
		return configpatch.VIPDocument(addr.String(), link).YAML() + "\n"
	}
	return configpatch.AnnouncedLegacyVIP(addr.String(), configpatch.ParseInterface(link).AssumingDHCP()).YAML() + "\n"
}
