package notyaml

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/text"
)

var (
	noSpace    = text.LazyRegexp(`^\s*(?:- )?[\w-]+:[^\s/]`)
	emptyValue = text.LazyRegexp(`^\s*([\w-]+:)\s*(\{\s*\}|\[\s*\])\s*$`) // a key with an empty value in brackets
	wrongType  = text.LazyRegexp("cannot construct !!(\\w+)(?: `[^`]*`)? into (\\S+)")
	values     = text.LazyRegexp("`[^`]*`|\"[^\"]*\"")
)

// unclosed maps the construct that the YAML library was parsing to the message for its missing closing
// delimiter.
var unclosed = map[string]string{
	"while parsing a flow sequence":  "missing closing ]",
	"while parsing a flow mapping":   "missing closing }",
	"while scanning a quoted scalar": "missing closing quotation mark",
}

// rewordings replaces some messages of the YAML library with clearer messages.
var rewordings = strings.NewReplacer(
	"did not find expected node content", "a value is missing",
	"did not find expected '-' indicator", "the indentation of this line does not match the list above",
	"mapping values are not allowed in this context", "unexpected colon (quote the value or reduce the indentation)",
	"found character that cannot start any token", "a string that starts with this character must be quoted",
	"did not find expected alphabetic or numeric character", "a string that starts with this character must be quoted",
	"did not find expected <document start>", "unexpected content after the end of the document (check the indentation)",
	"found unknown escape character", `a backslash in a double-quoted string must be written as \\`,
	"did not find expected", "expected",
)

// Explain converts an error of the YAML library to a Problem. It prefers a common mistake near the position
// where parsing stopped, and never quotes a value.
func Explain(err error, data []byte) Problem {
	p := locateProblem(err, data)
	message := p.Reason
	lines := bytes.SplitAfter(data, []byte("\n"))
	p.Line, p.Column = min(max(p.Line, 1), len(lines)), max(p.Column, 1)
	p.Reason = rewordings.Replace(redactValues(p.Reason))
	if usual := FindCommonMistake(data, p.Line); usual != nil {
		return *usual
	}
	switch {
	case strings.Contains(message, "unknown anchor '"):
		p.Reason += anchorNameSuffix(message, data)
	case strings.Contains(message, "did not find expected key"):
		return p.explainIndentation(lines)
	case strings.Contains(message, "mapping values are not allowed"):
		line := lines[p.Line-1]
		isFirstColon := !bytes.Contains(line[:min(p.Column-1, len(line))], []byte(":"))
		if at := findStrayText(lines[:p.Line-1]); at > 0 && isFirstColon {
			return Problem{at, 1, "this line is neither a key (missing colon) nor a comment (missing #)", ""}
		}
		for at := max(p.Line-1, 1); at <= p.Line; at++ { // the previous line and this line
			if found := noSpace().FindIndex(lines[at-1]); found != nil {
				return missingSpaceProblem(at, found[1])
			}
		}
	}
	return p
}

// anchorNameSuffix returns a space and the name of the unknown anchor in a message. It returns "" if the alias could be an
// unquoted password, which is the case unless the file also defines or merges the anchor.
func anchorNameSuffix(message string, data []byte) string {
	_, name, _ := strings.Cut(message, "unknown anchor '")
	name, _, _ = strings.Cut(name, "'")
	for _, use := range []string{": &" + name, "- &" + name, "<<: *" + name} {
		for _, end := range []string{" ", "\n", "\r"} {
			if bytes.Contains(data, []byte(use+end)) {
				return " " + name
			}
		}
	}
	return ""
}

// locateProblem returns the position and message of an error of the YAML library.
func locateProblem(err error, data []byte) Problem {
	failure, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return Problem{Reason: strings.TrimPrefix(err.Error(), "yaml: ")}
	}
	stop, start := failure.Mark, failure.ContextMark
	if reason := unclosed[failure.ContextMsg]; reason != "" && start.Line != stop.Line {
		return Problem{Line: start.Line, Column: start.Column, Reason: reason}
	}
	if failure.Stage == yaml.ReaderStage { // encoding errors have only a byte offset
		line := 1 + bytes.Count(data[:min(stop.Index, len(data))], []byte("\n"))
		return Problem{Line: line, Reason: failure.Message}
	}
	return Problem{Line: stop.Line, Column: stop.Column, Reason: failure.Message}
}

// findStrayText returns the number of the line at which the trailing run of plain text starts, such as a
// title. Plain text is neither a key nor a list item. The result is 0 if there is no such text, or if the
// text continues a value.
func findStrayText(lines [][]byte) (first int) {
	for at := len(lines); at > 0; at-- {
		switch line := bytes.TrimSpace(lines[at-1]); {
		case len(line) == 0 || line[0] == '#':
		case bytes.HasSuffix(line, []byte(":")) || bytes.HasPrefix(line, []byte("---")):
			return first
		case bytes.Contains(line, []byte(":")) || line[0] == '-':
			return 0
		default:
			first = at
		}
	}
	return first
}

func missingSpaceProblem(line, column int) Problem {
	return Problem{line, column, "missing space after the colon", "Add a space."}
}

// explainIndentation explains the error "did not find expected key". The line is either indented between two
// levels, or nested under an empty value. If parsing stopped further to the right, there is extra text after
// a value.
func (p Problem) explainIndentation(lines [][]byte) Problem {
	indent := func(line []byte) int { return len(line) - len(bytes.TrimLeft(line, " ")) }
	here, isNearest := indent(lines[p.Line-1]), true
	if p.Column > here+1 {
		p.Reason = "unexpected text after the value"
		return p
	}
	for at := p.Line - 1; at > 0; at-- {
		line := lines[at-1]
		if text := bytes.TrimSpace(line); len(text) == 0 || text[0] == '#' {
			continue
		}
		if found := noSpace().FindIndex(line); isNearest && found != nil {
			return missingSpaceProblem(at, found[1])
		}
		if isNearest && emptyValue().Match(line) && indent(line) < here {
			return Problem{at, indent(line) + 1, "a key with an empty value ([] or {}) cannot be followed by indented content", "Remove the brackets."}
		}
		isNearest = false
		if indent(line) < here {
			p.Reason = fmt.Sprintf("the indentation of this line (%d spaces) does not match any key above", here)
			p.Instead = fmt.Sprintf("Indent the line by %d spaces.", indent(line))
			return p
		}
	}
	return p
}

// typeNames maps Go and YAML type names to the terms used in messages.
var typeNames = map[string]string{
	"seq": "a list", "map": "a mapping", "str": "a string", "string": "a string",
	"int": "a number", "float": "a number", "bool": "true or false", "null": "null",
}

// DescribeTypeMismatch rewords a YAML library error about a value of the wrong type. The result omits the value.
func DescribeTypeMismatch(err error) string {
	message := err.Error()
	if failure, ok := errors.AsType[*yaml.LoadError](err); ok {
		message = failure.Message
	}
	text, _, _ := strings.Cut(message, "\n")
	switch {
	case strings.HasPrefix(text, "ParseAddr("):
		return "invalid IP address"
	case strings.HasPrefix(text, "time: "):
		return "invalid duration"
	}
	if m := wrongType().FindStringSubmatch(text); m != nil {
		wanted := m[2]
		switch {
		case strings.HasPrefix(wanted, "[]"), strings.HasSuffix(wanted, "List"):
			wanted = "seq"
		case strings.Contains(wanted, ".") || strings.HasPrefix(wanted, "map["):
			wanted = "map"
		}
		wanted = cmp.Or(typeNames[strings.Trim(wanted, "u123468")], "a "+wanted)
		text = strings.Replace(text, m[0], "must be "+wanted+", not "+typeNames[m[1]], 1)
	}
	return redactValues(text)
}

// redactValues removes the quoted file content from a message, because it could be a secret.
func redactValues(text string) string {
	if before, _, is := strings.Cut(text, "unknown anchor '"); is { // *hunter2 may be an unquoted password
		return before + "unknown anchor"
	}
	return values().ReplaceAllString(text, "...")
}
