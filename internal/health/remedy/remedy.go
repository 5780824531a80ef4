// Package remedy makes the steps that people are advised to take. First, do no harm: a step that stops, wipes or restores
// something needs a Proof that nothing milder helps, and the rest of the cluster must be able to cope meanwhile.
package remedy

import (
	"strings"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/util/text"
)

// Step is a command to paste, or a sentence. Its text is a template with placeholders in braces, which the caller fills
// in. Names and other text from a cluster must therefore be passed as arguments, never as part of the format.
type Step struct {
	text      string
	isCommand bool
	isFilled  bool
}

// OpenBrace is the placeholder for a literal "{".
const OpenBrace = "{(}"

// Run returns a command that disrupts nothing. Each %s in the format is replaced by a shell-quoted word.
func Run(format string, words ...string) Step {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = text.ShellQuote(word)
	}
	return Step{text: insert(format, quoted), isCommand: true}
}

// Say returns a sentence about something that disrupts nothing. Each %s in the format is replaced by a value.
func Say(format string, values ...string) Step { return Step{text: insert(format, values)} }

// Escape returns the template that renders as s, whatever braces s contains.
func Escape(s string) string { return strings.ReplaceAll(s, "{", OpenBrace) }

// insert replaces each %s in the format with the next value, escaped.
func insert(format string, values []string) string {
	var template strings.Builder
	for _, value := range values {
		before, after, _ := strings.Cut(format, "%s")
		template.WriteString(before + Escape(value))
		format = after
	}
	return template.String() + format
}

// WithArgs returns the command with shell-quoted words appended.
func (s Step) WithArgs(words []string) Step {
	s.text += " " + Escape(text.ShellJoin(words))
	return s
}

// Text is the command or the sentence.
func (s Step) Text() string { return s.text }

// IsCommand says whether the text can be pasted into a shell.
func (s Step) IsCommand() bool { return s.isCommand }

// Filled returns the step with its final text, in which braces are no longer placeholders.
func (s Step) Filled(final string) Step {
	return Step{text: final, isCommand: s.isCommand, isFilled: true}
}

// IsFilled reports whether the text of the step is final.
func (s Step) IsFilled() bool { return s.isFilled }

// Proof is the reason why nothing milder helps. The zero value proves nothing.
type Proof struct {
	isSeen    bool
	condition string
}

// Seen is a proof found in the snapshot.
func Seen() Proof { return Proof{isSeen: true} }

// OnlyIf is a condition that people must check themselves first, such as "its console is frozen". Each %s in the
// format is replaced by a value.
func OnlyIf(format string, values ...string) Proof { return Proof{condition: insert(format, values)} }

// Disrupt returns steps that may stop, wipe or restore something on one node, preceded by the condition if there is one.
// {node} becomes the address of that node, so that they never reach another one. Without a proof, or unless the rest of
// the cluster is known to cope, it returns none.
func Disrupt(address string, proof Proof, rest quorum.Answer, steps ...Step) (disrupting []Step) {
	if proof == (Proof{}) || rest != quorum.Won {
		return nil
	}
	if proof.condition != "" {
		disrupting = append(disrupting, Step{text: "Do the following only if " + proof.condition + ":"})
	}
	for _, step := range steps {
		step.text = strings.ReplaceAll(step.text, "{node}", Escape(text.ShellQuote(address)))
		disrupting = append(disrupting, step)
	}
	return disrupting
}
