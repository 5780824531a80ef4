// Package notyaml explains why a file is not YAML. The YAML library only reports where reading stopped.
package notyaml

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Problem is where a text is not YAML, and why. Lines and columns count from 1.
type Problem struct {
	Line, Column int
	Reason       string // such as "YAML does not allow tabs for indentation"
	Instead      string // the correction, as a sentence or a command; "" if unknown
}

// UnicodeSpace is the reason for a character that looks like a space, but that YAML does not treat as one.
const UnicodeSpace = "unexpected Unicode space character, such as a non-breaking space"

// rawOutput is the only correction that is a command instead of a sentence.
const rawOutput = "terraform output -raw NAME | vipctl lint -"

const removeFences = "Remove the code fences."

// mistakes are common ones. If the expression has a group, the problem is where that begins.
var mistakes = []struct {
	mark            func() *regexp.Regexp
	reason, instead string
}{
	{text.Pattern(`(?m)^(<<-?[A-Z]+)\s*$`), "unexpected heredoc marker from terraform output (use its -raw flag)", rawOutput},
	{text.Pattern(`(?m)^(<<<<<<<) `), "unresolved Git merge conflict", "Keep one version and remove the conflict markers."},
	{text.Pattern("(?m)^\\s*(```|~~~)"), "unexpected Markdown code fence", removeFences},
	{text.Pattern(`(?m)^ *\t`), "YAML does not allow tabs for indentation", "Replace the tab with spaces."},
	{text.Pattern(`[\x{00a0}\x{2000}-\x{200b}\x{202f}\x{3000}]`), UnicodeSpace, "Replace the character with a regular space."},
	{text.Pattern(`(?m)(?:^|[,{\[])[ \t]*(//|/\*)`), "JavaScript-style comments are not valid in JSON or YAML", "Start the comment with #."},
	{text.Pattern(`[“”„‘’]`), "YAML does not recognize typographic quotation marks", `Use straight quotation marks (").`},
}

// Find looks for a common mistake up to the line after the one where reading stopped. It returns nil if there is none.
func Find(data []byte, stopped int) *Problem {
	if !utf8.Valid(data) && !bytes.Contains(data, []byte{0}) { // with a 0 it is UTF-16, which YAML can be
		first := bytes.IndexByte(bytes.ToValidUTF8(data, []byte{0}), 0) // there is no other 0
		return at(data, first, "invalid UTF-8 character", "Save the file as UTF-8.")
	}
	lines := bytes.SplitAfter(data, []byte("\n"))
	until := len(bytes.Join(lines[:min(stopped+1, len(lines))], nil))
	for _, m := range mistakes {
		all := m.mark().FindAllSubmatchIndex(data[:until], -1)
		if len(all) == 0 {
			continue
		}
		last := all[len(all)-1]
		_, size := utf8.DecodeLastRune(data[:last[1]])
		offset := last[1] - size
		switch {
		case m.instead == removeFences:
			offset = all[0][2]
		case len(last) > 2:
			offset = last[2]
		}
		return at(data, offset, m.reason, m.instead)
	}
	return nil
}

// at places a problem by its offset in bytes.
func at(data []byte, offset int, reason, instead string) *Problem {
	begin := 1 + bytes.LastIndexByte(data[:offset], '\n')
	return &Problem{1 + bytes.Count(data[:offset], []byte("\n")), 1 + utf8.RuneCount(data[begin:offset]), reason, instead}
}

// Hint returns the correction in the style of an error hint, in lower case and without a period. It is "" if unknown.
func (p *Problem) Hint() string {
	if p.Instead == "" {
		return ""
	}
	return strings.ToLower(p.Instead[:1]) + strings.TrimSuffix(p.Instead[1:], ".")
}

// String returns the line, the reason and the correction, if known, on one line.
func (p *Problem) String() string {
	if p.Instead == "" {
		return fmt.Sprintf("line %d: %s", p.Line, p.Reason)
	}
	return fmt.Sprintf("line %d: %s (%s)", p.Line, p.Reason, p.Hint())
}
