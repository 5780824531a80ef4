package text

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Printable makes s safe to print as part of one line. A newline becomes \n, and any other character that a terminal
// would interpret or hide becomes U+FFFD. Tabs and Unicode spaces, such as the no-break space, are kept. Text from
// nodes, certificates and files could otherwise control the terminal or forge a line of output.
func Printable(s string) string {
	return strings.ReplaceAll(PrintableDocument(s), "\n", `\n`)
}

// PrintableLines makes each line Printable and joins the lines with newlines.
func PrintableLines(lines []string) string {
	printable := make([]string, len(lines))
	for i, line := range lines {
		printable[i] = Printable(line)
	}
	return strings.Join(printable, "\n")
}

// PrintableDocument is like Printable but keeps newlines. It is for output such as JSON, whose encoder has already
// escaped the newlines in values.
func PrintableDocument(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsGraphic(r) || r == '\n' || r == '\t' {
			return r
		}
		return utf8.RuneError
	}, strings.ToValidUTF8(s, string(utf8.RuneError)))
}

// IsStrictlyPrintable reports whether s consists of visible characters and ASCII spaces, so that a reader can retype it. Unlike
// Printable, it rejects tabs and other spaces.
func IsStrictlyPrintable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}

// plainWord matches the words that need no quoting. zsh expands a leading "=".
var plainWord = LazyRegexp(`^[\w@%+:,./-][\w@%+:,./=-]*$`)

// ShellQuote quotes a word for a command that users paste into a shell. A word without special characters is returned
// unchanged. A word with unprintable characters is written as $'...', which bash and zsh decode, so the result is always
// one printable line.
func ShellQuote(word string) string {
	if plainWord().MatchString(word) {
		return word
	}
	if IsStrictlyPrintable(word) {
		return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	var escaped strings.Builder
	for _, b := range []byte(word) {
		switch {
		case b == '\n':
			escaped.WriteString(`\n`)
		case b < ' ', b > '~', b == '\'', b == '\\', b == '!': // "!" would start a history expansion
			fmt.Fprintf(&escaped, `\%03o`, b)
		default:
			escaped.WriteByte(b)
		}
	}
	return "$'" + escaped.String() + "'"
}

// ShellJoin quotes each word with ShellQuote and joins the words with spaces.
func ShellJoin(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = ShellQuote(word)
	}
	return strings.Join(quoted, " ")
}

var (
	quotedWord = LazyRegexp(`(?:\\'|'[^']*'|[^ '])+`)
	quotedPart = LazyRegexp(`\\'|\$?'[^']*'`)
)

// ShellSplit reverses ShellJoin. It returns nil for any other command line.
func ShellSplit(line string) (words []string) {
	for _, word := range quotedWord().FindAllString(line, -1) {
		words = append(words, quotedPart().ReplaceAllStringFunc(word, unquotePart))
	}
	if ShellJoin(words) != line {
		return nil
	}
	return words
}

func unquotePart(part string) string {
	switch part[0] {
	case '\\':
		return "'"
	case '$': // ShellQuote uses only the escapes that Go also has
		decoded, _ := strconv.Unquote(`"` + strings.ReplaceAll(part[2:len(part)-1], `"`, `\"`) + `"`)
		return decoded
	default:
		return part[1 : len(part)-1]
	}
}
