package logline

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// credentialWords lists the words that end the name of a credential.
const credentialWords = `pass(?:w(?:or)?d|phrase|code)?|pwd?|psk|token|secret|key|auth|bearer|cred(?:ential)?s?|cookie`

// The kinds of names, in lower case.
var (
	credentialName = text.LazyRegexp(`(authorization|` + credentialWords + `)([_.-]?(id|data|hash|b64|base64|\d+))?$|(^|[_.-])(pin|otp|basic)$`)
	// payloadName names text that a program has copied from elsewhere.
	payloadName = text.LazyRegexp(`^-*(\w*body|output|stdout|stderr|cmdline|args|arguments|headers?|env|environment|payload|value)$`)
	// quotedPayloadName names a payload only before a quotation or list. Otherwise it is a word of an error message.
	quotedPayloadName = text.LazyRegexp(`^(command|cmd|exec|hook|request|response|data|config|contents?|options|line)$`)
	// publicName names the values that locate or describe an error.
	publicName = text.LazyRegexp(`^(err|error|msg|level|time|verb|task|comm|cpuset|constraint|dev|op|user)$|(message|reason|controller|` +
		`component|volume|phase|pod|container|image|host|node|name|namespace|id|type|kind|state|status|service|resource|device|link|` +
		`interface|version|path|plugin|operator|prefix|addr|address|endpoint|ready)$`)
)

var (
	// nameAndSeparator matches a word and the text between the word and its possible value.
	nameAndSeparator = text.LazyRegexp(`(-{0,2}[A-Za-z_][\w.-]*)(\\*["']?: ?| = |=| |)`)
	// publicValue matches Booleans, quantities, times, addresses, short IDs, paths and URLs.
	publicValue = text.LazyRegexp(`^(|true|false|<?nil>?|\(null|-?([\d.]+(ns|[µum]?s|[mh%]|[kKMGT]i?B?)?)+|0x[\da-f]+(\(.*)?|` +
		`[\da-f]{1,16}|[\d:.TZ+-]+|\[?[\da-f]*[:.][\da-f:.\]/]+|/[a-z][\w./-]*|[a-z]+://\S*)$`)
	// errorStart matches the start of a wrapped error, as in "failed to get token: connection refused".
	errorStart = text.LazyRegexp(`^\[?(([45]\d\d|\d+ error\S*|failed|error|unable|cannot|could|no|not|is|invalid|illegal|unexpected|unknown|missing|` +
		`connection|context|dial|rpc|open|read|timed|permission|secrets?|Get|Head|Post) |(x509|tls|etcdserver|[Uu]nauthorized): |` +
		`(EOF|Unauthorized|Forbidden|timeout|expired)\b)`)
	// ordinaryWord matches a word that continues a sentence, as in "the token has expired".
	ordinaryWord = text.LazyRegexp(`^([a-z]{0,3}|[a-z]+(ed|ing|ion|ly)|from|with|that|were|does|must|cannot|could|found|invalid|unknown|` +
		`error|failure|mismatch|auth|token|secret|files?|data|pair|slot|size|length|type|name|usage|cache|volume|options|config|provider|` +
		`request|=|\d{1,2}|/[a-z][\w./-]*)[\\"',:;.)]*$`)
	// passwordOption matches the short options with which common clients accept a password.
	passwordOption = text.LazyRegexp(`^-([pPauw]|-user)$`)
	quotationStart = text.LazyRegexp(`^(\\*["'\x60]|\(?\[)`)
)

// isPublicField reports whether the value of a structured field can be kept. Unknown fields are not public.
func isPublicField(name, value string) bool {
	lower := strings.ToLower(name)
	if credentialName().MatchString(lower) {
		return false
	}
	isEnvironmentVariable := name == strings.ToUpper(name)
	return publicValue().MatchString(value) || (publicName().MatchString(lower) && !isEnvironmentVariable)
}

// redactNamedValues redacts the values of credentials and payloads, and of all assignments that are not known to be public.
func redactNamedValues(line string) string {
	var out strings.Builder
	for {
		match := nameAndSeparator().FindStringSubmatchIndex(line)
		if match == nil {
			return out.String() + line
		}
		before, name, separator := line[:match[0]], line[match[2]:match[3]], line[match[4]:match[5]]
		out.WriteString(line[:match[1]])
		line = line[match[1]:]
		isFile := strings.HasSuffix(before, "/") && separator == ": "      // as in "open /pki/ca.key: bad file descriptor"
		isListItem := strings.HasSuffix(out.String(), "Duplicate value: ") // Kubernetes reports only names this way
		if separator == "" || isFile || isListItem || strings.HasPrefix(line, redacted) {
			continue
		}
		if length := secretLength(name, separator, line); length > 0 {
			out.WriteString(redacted)
			line = line[length:]
		}
	}
}

// secretLength returns the length of the value at the start of rest, or 0 if the value can be kept.
func secretLength(name, separator, rest string) int {
	lower := strings.ToLower(name)
	word, _, _ := strings.Cut(rest, " ")
	quotation := quotationAt(rest)
	isCredential := credentialName().MatchString(lower)
	isPayload := payloadName().MatchString(lower)
	isQuotedPayload := quotation != "" && (isPayload || quotedPayloadName().MatchString(lower))
	switch {
	case strings.HasSuffix(separator, ": ") && errorStart().MatchString(rest):
		return 0
	case isQuotedPayload && strings.ContainsAny(quotation, " ,=&") && !strings.Contains(word, "HTTP/"):
		return len(quotation)
	case separator == " ":
		return nextWordSecretLength(name, rest)
	case quotation != "" && (isCredential || isPayload):
		return len(quotation)
	case isPayload:
		return len(rest)
	case isCredential && separator == "=" && name != strings.ToUpper(name):
		return len(word)
	case isCredential: // YAML values, headers and environment variables can contain spaces
		return lengthBeforeError(rest)
	default:
		return assignedSecretLength(name, separator, rest)
	}
}

// assignedSecretLength is secretLength for a name that is not known to hold a secret. The value of such an assignment
// is kept only if it is known to be public.
func assignedSecretLength(name, separator, rest string) int {
	quotation := quotationAt(rest)
	isAssignment := separator == "=" || (quotation != "" && separator != ": " && strings.Contains(separator, ":"))
	if !isAssignment {
		return 0
	}
	word, _, _ := strings.Cut(rest, " ")
	value, _, _ := strings.Cut(word, ",")
	value, length := strings.TrimRight(value, `\":;)]`), len(strings.TrimRight(word, ",:)"))
	if quotation != "" {
		value, length = strings.Trim(quotation, `\"'`), len(quotation)
	}
	if isPublicField(name, value) {
		return 0
	}
	return length
}

// nextWordSecretLength is secretLength for a value that only a space separates from its name.
func nextWordSecretLength(name, rest string) int {
	word, _, _ := strings.Cut(rest, " ")
	quotation := quotationAt(rest)
	isCredential := credentialName().MatchString(strings.ToLower(name))
	isOption := passwordOption().MatchString(name) || (isCredential && strings.HasPrefix(name, "-"))
	switch {
	case isOption, name == "Bearer", name == "Basic":
		return cmp.Or(len(quotation), len(word))
	case name == "body", isCredential && strings.HasPrefix(quotation, "["):
		return len(quotation)
	case isCredential && quotation == "" && !ordinaryWord().MatchString(word):
		if next, isName := strings.CutSuffix(word, ":"); isName && credentialName().MatchString(strings.ToLower(next)) {
			return lengthBeforeError(rest)
		}
		return len(strings.TrimRight(word, ",:"))
	default: // redactNearCredentials handles other quotations
		return 0
	}
}

// lengthBeforeError returns the length of the text before the next wrapped error, or of all of s.
func lengthBeforeError(s string) int {
	for i := range len(s) {
		if rest, ok := strings.CutPrefix(s[i:], ": "); ok && errorStart().MatchString(rest) {
			return i
		}
	}
	return len(s)
}

// quotationAt returns the quoted string or the list at the start of s, or "" if there is none. Without a closing mark,
// it returns all of s.
func quotationAt(s string) string {
	mark := quotationStart().FindString(s)
	if mark == "" {
		return ""
	}
	if !strings.HasSuffix(mark, `"`) { // the content can contain the closing mark without an escape
		closing := strings.NewReplacer("([", "])", "[", "]").Replace(mark)
		if end := strings.LastIndex(s, closing); end >= len(mark) {
			return s[:end+len(closing)]
		}
		return s
	}
	for end := 2 * len(mark); end < len(s); end++ {
		content, isMark := strings.CutSuffix(s[:end], mark)
		if isMark && !strings.HasSuffix(content, `\`) && strings.IndexByte(` ,:;.)]\"`, s[end]) >= 0 {
			return s[:end]
		}
	}
	return s
}

var (
	// credentialMention matches a line that is about a credential, or that quotes a value from a configuration file.
	credentialMention = text.LazyRegexp(`(?i)(` + credentialWords + `|log ?in|authentication failed)([^\w/.-]|$)|\]@|` +
		`!!\w+ |toml: |environment file`)
	// shortQuotation matches text in quotes or backticks. The first group is the text.
	shortQuotation = text.LazyRegexp(`(?:^|[\s=(:\[])\\*["'\x60]((?:[^\s"'\x60]| [^\s"'\x60])+?)(?:\\*["'\x60]\B|$)`)
	// publicQuotation matches punctuation, flags, error messages, paths, URLs and image references.
	publicQuotation = text.LazyRegexp(`^(\W*|key|token|-[a-z-]+|.*: .*|/[a-z][\w./-]*|[a-z]+://\S*|[a-z\d.-]+[.:][a-z\d]+/[\w./:@-]+|\[redacted\])$`)
	// passwordLike matches a word of letters with a digit or symbol. The first group is the word.
	passwordLike  = text.LazyRegexp(` (\pL{3,}[\d!@#$%^&*][\pL\d!@#$%^&*]*)(?:[ ,;:)"]|\.?$)`)
	technicalTerm = text.LazyRegexp(`^(?i:base64|sha\d+|oauth2|https?2|luks2|tpm2|utf8|ipv[46]|u?int\d+|pkcs\d+|(eth|bond|sd.|nvme)\d\w*)$`)
)

// redactNearCredentials redacts the quoted and password-like words in a line that mentions a credential. Such a line
// can have the value anywhere, as in `invalid value "x" for flag -token: parsing "x": invalid syntax`.
func redactNearCredentials(line string) string {
	line = redactGroup(line, shortQuotation(), func(value, after string) bool {
		isObjectName := strings.HasPrefix(strings.TrimLeft(after, `\`), `" not found`)
		return isObjectName || publicQuotation().MatchString(value)
	})
	return redactGroup(line, passwordLike(), func(value, _ string) bool {
		return technicalTerm().MatchString(value)
	})
}

var (
	// argumentList matches a list that contains a flag, or a Go byte slice. The first group is the content.
	argumentList = text.LazyRegexp(`\[([^\[\]]*[ "]--?[a-zA-Z].*|(?:\d{1,3} ){5}[\d ]+)\]`)
	// attachedPassword matches the password option of MySQL clients. The first group is the password.
	attachedPassword = text.LazyRegexp(` -p([^\s"-]+)(?:[ "]|$)`)
)

// redactArguments redacts the command-line arguments that no name identifies.
func redactArguments(line string) string {
	isErrorList := func(content, _ string) bool { return strings.Contains(content, ", ") } // Kubernetes aggregates errors this way
	line = redactGroup(line, argumentList(), isErrorList)
	return redactGroup(line, attachedPassword(), func(string, string) bool { return false })
}

// redactGroup redacts the first group of each match, unless isPublic accepts the group and the text after it.
func redactGroup(line string, pattern *regexp.Regexp, isPublic func(value, after string) bool) string {
	var out strings.Builder
	copied := 0
	for _, match := range pattern.FindAllStringSubmatchIndex(line, -1) {
		if start, end := match[2], match[3]; !isPublic(line[start:end], line[end:]) {
			out.WriteString(line[copied:start] + redacted)
			copied = end
		}
	}
	return out.String() + line[copied:]
}
