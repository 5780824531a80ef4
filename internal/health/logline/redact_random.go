package logline

import (
	"strings"
	"unicode"

	"github.com/vipctl/vipctl/internal/util/text"
)

// The lengths from which a run of letters and digits can be a secret.
const (
	minMixedLength  = 8  // with upper case, lower case and digits
	minBase64Length = 12 // with upper and lower case
	minRandomLength = 16 // with any characters
)

var (
	// longWord matches a word in the alphabets of base64, tokens and paths.
	longWord     = text.LazyRegexp(`[\w+/.~-]{8,}(=+\B)?`)
	alphanumeric = text.LazyRegexp(`[A-Za-z\d]{8,}`)
	// longID matches a UUID or hash. Some API keys have the same form, so idContext must precede it.
	longID    = text.LazyRegexp(`(?i)[\da-f]{8}([_-][\da-f]{4}){3}[_-][\da-f]{12}|[\da-f]{32,}`)
	idContext = text.LazyRegexp(`(?i)((sha\d+|containerd?|sandbox(es)?|pods?|pvc|task|\bid|uid|[a-z](?-i:ID)|k8s\.io)\W{1,4}|pod|\w\()$`)
	// joinToken matches a Talos or Kubernetes join token, whose secret half can look like an etcd member ID.
	joinToken = text.LazyRegexp(`\b[a-z\d]{6}\.[a-z\d]{16}\b`)
	// knownWord matches etcd IDs, memory addresses, quantities, and Go names with a version or size.
	knownWord = text.LazyRegexp(`^((0x)?[\da-f]{1,16}|(0x)?[\dA-F]{1,16}|\d{1,20}([kKMGT]i?B|[KMG]bps|[KMG]Hz)?|` +
		`([A-Z]*[a-z]{2,}|[A-Z]+)*([vV]\d((alpha|beta)\d)?|X509|[iI]nt(32|64))([A-Z][a-z]{2,})*)$`)
	camelCase    = text.LazyRegexp(`^[a-z]*([A-Z]{1,5}[a-z]{2,}|Is|Of|To|Up|In|On|No|By|As|At|Or)*([A-Z]{2,5}s?)?$`)
	consonantRun = text.LazyRegexp(`(?i)[^aeiouy]{6}`)
)

// redactRandomWords redacts the words that look generated and are not a known kind of ID. A path or URL keeps the
// elements before the random one.
func redactRandomWords(line string) string {
	var out strings.Builder
	copied := 0
	for _, match := range longWord().FindAllStringIndex(line, -1) {
		start, end := match[0], match[1]
		offset := findRandomPart(line[:start], line[start:end])
		if offset < 0 {
			continue
		}
		if line[start] == '/' && line[end-1] != '=' {
			start += strings.LastIndex(line[start:start+offset], "/") + 1
		}
		out.WriteString(line[copied:start] + redacted)
		copied = end
	}
	return out.String() + line[copied:]
}

// findRandomPart returns the offset of a random part of a word, or -1. before is the text that precedes the word.
func findRandomPart(before, word string) int {
	const contextLength = 20 // bytes; enough for idContext
	unpadded, isPadded := strings.CutSuffix(word, "=")
	isBase64 := isPadded && len(word)%4 == 0 && isOftenUpperCase(word) && !camelCase().MatchString(unpadded)
	if isBase64 || strings.HasPrefix(word, encodedJSON) {
		return 0
	}
	if token := joinToken().FindStringIndex(word); token != nil && strings.ContainsAny(word[token[0]:token[1]], digits) {
		return token[0]
	}
	first := -1
	for _, id := range longID().FindAllStringIndex(word, -1) {
		context := before[max(0, len(before)-contextLength):] + word[:id[0]]
		if !idContext().MatchString(context) {
			first = id[0]
			break
		}
		word = word[:id[0]] + strings.Repeat("-", id[1]-id[0]) + word[id[1]:]
	}
	for _, part := range alphanumeric().FindAllStringIndex(word, -1) {
		if (first < 0 || part[0] < first) && isRandom(word[part[0]:part[1]]) {
			return part[0]
		}
	}
	return first
}

const (
	digits = "0123456789"
	// encodedJSON starts a JSON object in base64, such as a JSON web token.
	encodedJSON = "eyJ"
)

// isOftenUpperCase reports whether at least a quarter of the characters are upper case.
func isOftenUpperCase(s string) bool {
	count := 0
	for _, r := range s {
		if unicode.IsUpper(r) {
			count++
		}
	}
	return 4*count >= len(s)
}

// isRandom reports whether a run of letters and digits looks generated. It uses the mix of characters, because
// Shannon entropy does not separate strings this short from Go identifiers.
func isRandom(s string) bool {
	isMixedCase := s != strings.ToLower(s) && s != strings.ToUpper(s)
	hasDigit := strings.ContainsAny(s, digits)
	switch {
	case strings.HasSuffix(s, "Controller"), strings.HasSuffix(s, "Config"): // Talos type names contain acronyms and digits
		return false
	case hasDigit && isMixedCase:
		return len(s) >= minMixedLength && !knownWord().MatchString(s)
	case hasDigit:
		return len(s) >= minRandomLength && !knownWord().MatchString(s)
	case isMixedCase:
		return len(s) >= minBase64Length && isOftenUpperCase(s) && !camelCase().MatchString(s)
	default:
		return len(s) >= minRandomLength && consonantRun().MatchString(s)
	}
}
