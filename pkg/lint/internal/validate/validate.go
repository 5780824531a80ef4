// Package validate is the third stage of lint. It runs Talos's own validation, and locates the value that causes each
// error.
package validate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/build"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// maxViolations limits the number of Talos errors that are examined for one machine.
const maxViolations = 100

// validator reports the errors that Talos finds in a machine's configuration but not in its base configuration.
type validator struct {
	log     *finding.Log
	files   *input.Files
	patches []*build.Patch // from the command line
	m       *model.Machine
	release int
	isNamed bool // the files name the release
	search  causeSearch
}

// diagnosis is a Talos error with the user's value that causes it.
type diagnosis struct {
	violation
	cause
	isMissing bool // a setting is missing, as opposed to invalid
	fix       string
}

// All reports the errors that Talos would find in the configuration of each machine.
func All(b *build.Builder) {
	for _, m := range b.Inventory.Machines {
		if m.IsFullyKnown || len(m.OwnSettings) > 0 {
			v := &validator{log: b.Log, files: b.Files, patches: b.Patches, m: m}
			v.validate()
		}
	}
}

func (v *validator) validate() {
	m := v.m
	if build.ReportDuplicateDocuments(v.log, m.Documents, m.IsPatch) {
		return
	}
	if m.TypeAt.KnownText() != "" && !schema.IsMachineType(m.TypeAt.Text()) { // checkMachineType reports the cause
		return
	}
	checkKubernetesImages(v.log, m)
	checkDiskPaths(v.log, m)
	checkCreatedFiles(v.log, m)
	checkBondPrimaries(v.log, m)
	v.release, v.isNamed = findRelease(m)
	if m.IsFullyKnown {
		m.Validated = !m.GeneratesConfig && len(selectLoadable(m.Documents)) == len(m.Documents)
		for _, d := range v.diagnose(m.Documents) {
			v.report(d, finding.Error, "")
		}
		return
	}
	v.validatePatch(m.OwnSettings)
}

// validatePatch validates settings whose base configuration is unknown. An error must hold for every base.
func (v *validator) validatePatch(own []*tree.Node) {
	isReported := make(map[string]bool)
	merged := build.ApplyPatchesSilently(minimalBaseConfig(v.role()), []*build.Patch{build.NewPatch(v.m.At, own...)})
	for _, d := range v.diagnose(merged) {
		isReported[d.message] = true
		switch {
		case v.m.HasOmittedBlocks && d.mayDependOnOtherSettings():
		case !d.isMissing:
			v.report(d, finding.Error, "")
		case v.m.HasUnreadParts || v.m.HasJSONPatch:
		case v.m.GeneratesConfig:
			v.report(d, finding.Error, "")
		case !v.isMentionedElsewhere(d):
			v.report(d, finding.Warning, finding.UnlessSetElsewhere)
		}
	}
	// Another file could remove the generated setting that a patch conflicts with.
	isOnlyFile := len(v.files.Sources) == 1 && !v.m.GeneratesConfig
	isGenerated := v.m.Document("").Has("machine", "ca")
	isPatchWithType := !v.m.Endpoint.Exists() && v.release >= schema.MultiDocumentRelease
	isPatch := !isGenerated && (v.m.IsPatch || isPatchWithType)
	if isOnlyFile && isPatch && !v.m.HasUnreadParts {
		v.validateWithGeneratedBase(v.files.Sources[0], isReported)
	}
}

// mayDependOnOtherSettings reports whether a setting in an omitted template block could resolve the error.
func (d diagnosis) mayDependOnOtherSettings() bool {
	if missingPattern().MatchString(d.message) { // even if the message names the document
		return true
	}
	return d.valueMentionIndex(d.message) < 0 && (d.document == nil || isLegacyDocument(d.document))
}

// listIndexPattern matches a JSON pointer into a list item, which another file may define.
var listIndexPattern = text.LazyRegexp(`/\d+(/|$)`)

// validateWithGeneratedBase reports conflicts between a patch and the configuration that talosctl generates today.
// They are not errors, because the patch may be for a configuration that an earlier release generated.
func (v *validator) validateWithGeneratedBase(s *input.Source, isReported map[string]bool) {
	severity, release := finding.Warning, min(v.release, schema.LinkedRelease)
	if !v.isNamed && release < schema.MultiDocumentRelease {
		severity, release = finding.Note, schema.MultiDocumentRelease
	}
	patches := slices.Concat([]*build.Patch{build.NewPatch(s.Documents[0], s.Documents...)}, v.patches)
	for _, p := range patches {
		if slices.ContainsFunc(p.Operations, func(op *tree.Node) bool { return listIndexPattern().MatchString(op.TextAt("path")) }) {
			return
		}
	}
	if v.m.HasJSONPatch { // later releases generate several documents, to which a JSON patch does not apply
		severity, release = finding.Warning, min(release, schema.MultiDocumentRelease-1)
	}
	patched := build.ApplyPatchesSilently(build.LoadBaseConfig(v.role(), release), patches)
	for _, d := range v.diagnose(patched) {
		if !isReported[d.message] {
			v.report(d, severity, fmt.Sprintf(" (if the patch is applied to a configuration generated for Talos 1.%d)", release))
		}
	}
}

// role returns the role to validate for. Without an explicit machine type, that is the control plane, because Talos
// rejects or ignores many settings on a worker.
func (v *validator) role() string {
	if v.m.IsPatch {
		return schema.ControlPlane
	}
	return v.m.Role
}

// isMentionedElsewhere reports whether another file could supply a missing setting, because it contains the document
// kind or the key that lacks the setting.
func (v *validator) isMentionedElsewhere(d diagnosis) bool {
	return v.files.CountMentions(cmp.Or(d.document.DocumentKind(), d.parentKey)) > 1
}

// selectLoadable returns the documents that the linked Talos loader supports.
func selectLoadable(documents []*tree.Node) []*tree.Node {
	return slices.DeleteFunc(slices.Clone(documents), func(d *tree.Node) bool { return schema.Lookup(d) == nil || build.HasOnlyDeleteDirectives(d) })
}

// diagnose returns the Talos errors that the user's values cause in a whole configuration.
func (v *validator) diagnose(documents []*tree.Node) (list []diagnosis) {
	documents = v.prepareValidation(documents)
	result := runTalosValidation(documents, v.search.mode)
	if len(result.violations) == 0 {
		return nil
	}
	// The linked Talos module reports some errors in the base configuration of a later release.
	unpatched := runTalosValidation(selectLoadable(v.search.base), runtimeMode{requiresInstall: true})
	isDone := make(map[violation]bool)
	for _, found := range result.violations {
		if isDone[found] || len(isDone) == maxViolations || unpatched.countViolations(found.message) > 0 {
			continue
		}
		isDone[found] = true
		d, ok := v.attributeViolation(found, v.search.findCauses(found, documents, result))
		hasSameCause := func(other diagnosis) bool { return other.value == d.value && d.value.Kind == yaml.ScalarNode }
		if ok && !slices.ContainsFunc(list, hasSameCause) {
			list = append(list, d)
		}
	}
	return list
}

// prepareValidation selects the base configuration and the runtime mode, and returns the documents to pass to Talos.
func (v *validator) prepareValidation(documents []*tree.Node) []*tree.Node {
	documents = selectLoadable(documents)
	for i, d := range documents {
		documents[i] = withoutBondPrimary(d)
	}
	v.search.base = build.LoadBaseConfig(v.role(), schema.OldestRelease)
	i := slices.IndexFunc(documents, isLegacyDocument)
	if i < 0 {
		return documents
	}
	legacy := documents[i]
	if v.release >= schema.KubeDocumentsRelease && !legacy.Has("cluster", "controlPlane") {
		v.search.base = build.LoadBaseConfig(v.role(), schema.KubeDocumentsRelease)
	}
	// Only bare metal needs an installation. A configuration without the section may be for any other platform.
	v.search.mode.requiresInstall = v.m.Platform == model.BareMetal || (!v.m.Cloud && legacy.Has("machine", "install"))
	if !v.m.Validated { // CheckTalosVersionSupport reports these keys
		for _, conflict := range v.m.FindLegacyConflicts() {
			if path := strings.Split(conflict.Path, "."); legacy.Get(path...) != nil {
				legacy = legacy.WithValueAt(path, legacy, nil, true)
			}
		}
	}
	documents[i] = withBaseSecretsAndEndpoint(legacy, v.search.base[0])
	return documents
}

// attributeViolation selects the cause at which to report a violation. It returns false if the user's values may be valid.
func (v *validator) attributeViolation(found violation, causes []cause) (diagnosis, bool) {
	if slices.ContainsFunc(causes, cause.mayHaveUnknownValue) {
		return diagnosis{}, false
	}
	rank := func(c cause) int {
		if isGenerated(v.m, c.location()) {
			return -3
		}
		index := c.mentionIndex(found.message)
		isInBase := c.value.File == v.m.At.File
		if v.m.IsLayered { // the machine starts at the node's patch
			isInBase = !isInBase
		}
		if index < 0 && isInBase { // a patch is the more likely cause than the file that it modifies
			return -2
		}
		return index
	}
	best := slices.MaxFunc(causes, func(a, b cause) int { return cmp.Compare(rank(a), rank(b)) }).narrowToMentionedKey(found.message)
	d := diagnosis{violation: found, cause: best, isMissing: isMissingSetting(found.message, best, len(causes))}
	if v.mayBeFalsePositive(d) {
		return diagnosis{}, false
	}
	d.fix = v.suggestFix(d)
	return d, true
}

// isMissingSetting reports whether another patch could resolve a violation by adding a setting.
func isMissingSetting(message string, c cause, causes int) bool {
	switch {
	case c.valueMentionIndex(message) >= 0 || strings.Contains(message, "allowed"):
		return false
	case c.value.Text() != "" && slices.Contains(strings.Fields(message), c.parentKey):
		return false
	case c.key == nil && strings.HasPrefix(message, "name "): // a patch selects a document by its name
		return false
	case missingPattern().MatchString(message):
		return true
	}
	return causes == 1 && c.value.Kind == yaml.MappingNode && c.mentionIndex(message) < 0
}

// mayBeFalsePositive reports whether a violation may result from a difference between lint's model and the configuration
// that Talos receives.
func (v *validator) mayBeFalsePositive(d diagnosis) bool {
	isIncomplete := false
	if d.isMissing {
		scope := d.value
		if d.document != nil && !isLegacyDocument(d.document) {
			scope = d.document
		}
		scope.Walk(func(n *tree.Node) { isIncomplete = isIncomplete || (v.log.Trimmed[n.Position] && !isGenerated(v.m, n)) })
	}
	if isIncomplete || v.m.Converted == nil {
		return isIncomplete
	}
	// The tool turns these settings into documents, which have other rules and which patches can extend.
	name, _, _ := strings.Cut(d.document.TextAt("name"), ".")
	at, isConverted, isExtended := d.location().Position, false, strings.HasPrefix(name, build.TalhelperAliasPrefix)
	v.m.Converted.Walk(func(n *tree.Node) {
		isConverted = isConverted || n.Position == at
		isExtended = isExtended || (name != "" && n.Value == name)
	})
	isInvalidValue := d.valueMentionIndex(d.message) >= 0 && d.parentKey != "interface"
	return (isConverted && !isInvalidValue) || (isExtended && d.isMissing)
}

// suggestFix returns a value that Talos accepts in place of the cause, or "".
func (v *validator) suggestFix(d diagnosis) string {
	var candidate string
	prefix, err := netip.ParsePrefix(d.value.Text())
	switch {
	case v.m.Hostname.Exists() && d.value.Position == v.m.Hostname.Position:
		if d.document == nil || d.document.TextAt("auto") == "stable" {
			return v.m.RenderHostnameDocument()
		}
	case d.parentKey == "endpoint" && d.value.Equal(v.m.Endpoint) && len(v.m.VIPs) > 0 && v.m.VIPs[0].Addr.IsValid():
		candidate = model.HTTPSURL(v.m.VIPs[0].Addr.String(), "6443")
	case err == nil && prefix != prefix.Masked():
		candidate = prefix.Addr().String()
	}
	if candidate == "" || !v.search.isResolvedIn(d.replace(tree.Scalar(d.value, candidate))) {
		return ""
	}
	return candidate
}

// report records a diagnosis with at most the given severity. The suffix qualifies a severity below Error.
func (v *validator) report(d diagnosis, limit finding.Severity, suffix string) {
	severity, releaseSuffix := severityForRelease(d.violation, v.release, v.isNamed)
	mayNeedNoDisk := d.isMissing && v.m.Platform == "" && strings.Contains(d.message, "install disk")
	if severity == "" || mayNeedNoDisk {
		return
	}
	if severity == finding.Error || limit == finding.Note {
		severity = limit
	}
	message, at := d.message, d.location()
	if kind := d.document.DocumentKind(); kind != "" {
		message = strings.TrimSuffix(kind+"/"+d.document.TextAt("name"), "/") + ": " + message
	}
	message = schema.RedactSecrets(message, v.m.Documents) + releaseSuffix + suffix
	if at.File == "" { // part of the base configuration
		at = v.m.At
	}
	// A rule reports a whole link document for disabling default DHCP. That other mistake must not supersede this error.
	category := model.DocumentCategories[at.DocumentKind()]
	if severity == finding.Error && category != model.LinkCategory && category != model.DHCPCategory {
		v.log.RecordRejection(at, d.fix, "%s", message)
		return
	}
	v.log.Report(finding.Invalid, at, severity, d.fix, "%s", message)
}

// isGenerated reports whether a value comes from a base configuration rather than from the user's files.
func isGenerated(m *model.Machine, n *tree.Node) bool {
	return n.File == "" || (m.GeneratorFile != "" && n.Position == m.At.Position)
}

// missingPattern matches the Talos errors that an additional setting resolves.
var missingPattern = text.LazyRegexp(
	`required|(must|should) be (set|specified|defined|provided)|at least one|no .* (provided|found)|(can't|cannot|not) be empty|doesn't have`)
