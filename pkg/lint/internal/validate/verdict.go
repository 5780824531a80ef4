package validate

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"

	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// runtimeMode selects the platform-specific checks of Talos validation.
type runtimeMode struct{ requiresInstall bool }

func (runtimeMode) String() string { return model.BareMetal }

func (m runtimeMode) RequiresInstall() bool { return m.requiresInstall }

func (runtimeMode) InContainer() bool { return false }

// violation is one error message of Talos validation.
type violation struct {
	message string
	// document is the document that is invalid in isolation. It is nil if the message concerns several documents.
	document *tree.Node
}

// verdict is the result of Talos validation.
type verdict struct {
	violations []violation
	isComplete bool // false if Talos stopped before it had run all checks
	size       int  // bytes validated
}

// runTalosValidation validates documents as talosctl validate does. The linked Talos loader must support every
// document kind. Warnings are omitted, because they only concern deprecated settings that still work.
func runTalosValidation(documents []*tree.Node, mode runtimeMode) (v verdict) {
	var current *tree.Node
	defer func() {
		if p := recover(); p != nil { // Talos validation can panic on empty values that the loader accepts
			const message = "Talos cannot validate this configuration, probably because a required value is empty"
			v.violations = append(v.violations, violation{message: message, document: current})
		}
	}()
	if len(documents) == 0 {
		return verdict{isComplete: true}
	}
	encoded := tree.Encode(documents...)
	v.size = len(encoded)
	loaded, err := configloader.NewFromBytes(encoded, configloader.WithAllowPatchDelete())
	if err != nil {
		v.addViolations(nil, err)
		return v
	}
	// Talos lists the legacy document first and keeps the order of the other documents.
	ordered := slices.Clone(documents)
	if i := slices.IndexFunc(ordered, isLegacyDocument); i > 0 {
		ordered = slices.Concat(documents[i:i+1], documents[:i], documents[i+1:])
	}
	legacy := loaded.RawV1Alpha1()
	for i, d := range loaded.Documents() {
		current = ordered[i]
		if validator, ok := d.(config.Validator); ok {
			_, err := validator.Validate(mode, validation.WithLocal())
			v.addViolations(current, err)
		}
		if validator, ok := d.(container.V1Alpha1ConflictValidator); ok && legacy != nil {
			v.addViolations(nil, validator.V1Alpha1ConflictValidate(legacy))
		}
	}
	v.isComplete = true
	return v
}

func isLegacyDocument(d *tree.Node) bool { return !d.Has("kind") }

// addViolations records each message in a Talos error, which can be a list of errors.
func (v *verdict) addViolations(document *tree.Node, err error) {
	if err == nil {
		return
	}
	for line := range strings.Lines(err.Error()) {
		line = strings.TrimPrefix(strings.TrimSpace(line), "* ")
		isExcerpt := strings.HasPrefix(line, "|") // an error in a CEL expression quotes the expression
		if line != "" && !isExcerpt && !strings.HasSuffix(line, "occurred:") {
			v.violations = append(v.violations, violation{message: line, document: document})
		}
	}
}

// countViolations returns the number of violations with the given message.
func (v verdict) countViolations(message string) (n int) {
	for _, other := range v.violations {
		if other.message == message {
			n++
		}
	}
	return n
}
