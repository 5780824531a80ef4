package redact

import (
	"cmp"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// credentialWords lists the words that end the name of a credential.
const credentialWords = `pass(?:w(?:or)?d|phrase|code)?|pwd?|psk|token|secret|key|auth|bearer|cred(?:ential)?s?|cookie`

// These patterns classify a value by its name.
var (
	credentialName = text.LazyRegexp(`(?i)(authorization|` + credentialWords + `)([_.-]?(id|data|hash|b64|base64|\d+))?$|(^|[_.-])(pin|otp|basic)$`)
	// payloadName names text that a program has copied from elsewhere.
	payloadName = text.LazyRegexp(`(?i)^-*(\w*body|output|stdout|stderr|cmdline|args|arguments|headers?|env|environment|payload|value)$`)
	// quotedPayloadName names a payload only before a quotation or list. Otherwise it is a word of an error message.
	quotedPayloadName = text.LazyRegexp(`(?i)^(command|cmd|exec|hook|request|response|data|config|contents?|options|line)$`)
	// publicName names the values that locate or describe an error.
	publicName = text.LazyRegexp(`(?i)(^| )(err|error|msg|level|time|verb|task|comm|cpuset|constraint|dev|op|user|cn|o|sn|sni|uri|url|s|` +
		`desc|flag|logger|index|ref|partition|registry)$|(message|reason|controller|` +
		`component|volume|phase|pod|container|image|host|node|name|namespace|id|type|kind|state|status|service|resource|device|link|` +
		`interface|version|path|plugin|operator|prefix|addr|address|endpoint|ready|result|method|mode|action|alarm|signal|severity|` +
		`class|context|member|peer|server|provider|driver|handler|group|policy|protocol|file|label|field|account|configmap|audience)s?$`)
)

var (
	// nameAndSeparator matches a word and the text between the word and its possible value.
	nameAndSeparator = text.LazyRegexp(`(-{0,2}[A-Za-z_][\w.-]*)(\\*["']?: ?| = |=| |)`)
	// publicValue matches Booleans, quantities, times, addresses, short IDs, paths and URLs.
	publicValue = text.LazyRegexp(`^(|true|false|on|off|none|(DID|DRIVER|GFP)_[A-Z_]+|<?nil>?|\(null|` +
		`-?([\d.]+(ns|[µum]?s|[mh%]|[kKMGT]i?B?)?)+|0x[\dA-Fa-f]+(\(.*)?|` +
		`[\da-f]{1,16}|[\d:.TZ+-]+|\[?[\da-f]*[:.][\da-f:.\]/]+|/[a-z][\w./-]*|[a-z]+://\S*)$`)
	// publicStart matches a value that is empty, redacted, a controller's name, an etcd key, or the result of a kubelet probe.
	publicStart = text.LazyRegexp(`^(, |\[redacted\]|\(controller=|\\*"?((key:\\*")?/registry/|HTTP probe |Get \\*"http|dial tcp ))`)
	// errorStart matches the start of a wrapped error, as in "failed to get token: connection refused".
	errorStart = text.LazyRegexp(`^\[?((?i:[45]\d\d|\d+ error\S*|failed|error|unable|cannot|can't|could|no|not|is|must|invalid|illegal|unexpected|` +
		`unknown|unsupported|missing|connection|context|dial|rpc|(open|stat|read|write) (/\S*|tcp|udp|unix)|timed|permission|` +
		`(get|head|post|put) \W*http\S*|\w+s \\*"\S+ (is|not)|secret \\*"\S+|i/o|(API|auth|node) key|transport|incorrect|hardware error|medium error) |` +
		`(?i:x509|tls|asn1|pem|oidc|oauth2|exec|http2?|json|yaml|tpm2?|mount\S*|modprobe|cipher|wgtypes|etcdserver|(net|crypto)/\w+|error|unauthorized): |` +
		`(EOF|Unauthorized|Forbidden|timeout|expired|unknown$|TPM_RC_\w+)\b)`)
	// failedAction matches the text that wraps a Go error, as in "failed to unseal the key: ".
	failedAction = text.LazyRegexp(`(?i)\b((failed|unable) to|cannot|could ?n.t|error( while)? \w+ing)( [\w-]+){1,8}: $`)
	// failureClause matches a clause that starts with plain words and reports a failure.
	failureClause = text.LazyRegexp(`^([A-Z]?[a-z/-]+|[A-Z]+) ([^\s:]+ ){0,6}(not?|\w+n't|is|has|was|too|many|error|failed|failure|denied|` +
		`refused|exceeded|expired|closed|mismatch|invalid|unavailable|status|timed?|timeout|busy|file|pipe|required)\b`)
	// predicate matches a clause about its first word, which can be a secret.
	predicate = text.LazyRegexp(`^\S+ (is|has|was|does|not|expired|invalid)\b`)
	// invalidField matches a Kubernetes validation error about a field that holds no secrets.
	invalidField = text.LazyRegexp(`(Duplicate|Required|Unsupported|(?i:name|label|ip|cidr|port|address|version|uid|pod|url|` +
		`requests|limits|score|percent|seconds|duration|timeout|period)s?(\[\d+\])?: Invalid) value: $`)
	// ordinaryWords matches words that continue a sentence, as in "the token has expired", and the names of files and objects.
	ordinaryWords = text.LazyRegexp(`^([,.(]*([a-z]{0,3}|[A-Z]{2,4}|[a-z]+(ed|ing|ion|ly|able|ture|[ae]nce|ment|icate|n't)s?|` +
		`(?i:from|into|with|that|were|does|must|will|cannot|could|found|invalid|unknown|error|failure|mismatch|auth|token|secret|key|file|data|pair|` +
		`slot|size|length|type|name|usage|cache|volume|config|provider|request|handler|helper|manager|server|store|source|lookup|review|check|` +
		`format|expiry|exist|already|because|after|before|when|while|should|contain|match|empty|user|range|space|plugin|issuer|` +
		`algorithm|exchange|refresh|response|controller|revision|header|block|mode|path|prefix|object|service|claim|endpoint|` +
		`credential|username|scheme|challenge|signer|verifier|status|resource|role|this|pull|flag|policy|field|hash|salt|update|kubeconfig)s?|=|\d{1,2}|/[a-z][\w./-]*|user-name=\w+)[\\"',:;.)\]]*( |$))+$`)
	// passwordOption matches the client options and HTTP authentication schemes that precede a credential.
	passwordOption = text.LazyRegexp(`^(-[pPauw]|--user|Bearer|Basic)$`)
	secretObject   = text.LazyRegexp(`^[sS]ecret ([a-z-]+/|bootstrap-token-)[a-z\d-]+:?$`)
	quotationStart = text.LazyRegexp(`^(\\*["'\x60]|\(?\[)`)
)

// IsPublicField reports whether the value of a structured field can be kept. Unknown fields are not public.
func IsPublicField(name, value string) bool {
	if credentialName().MatchString(name) {
		return false
	}
	isEnvironmentVariable := len(name) > len("UID") && name == strings.ToUpper(name)
	return publicValue().MatchString(value) || (publicName().MatchString(name) && !isEnvironmentVariable)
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
		isFile := strings.HasSuffix(before, "/") && separator == ": " // as in "open /pki/ca.key: bad file descriptor"
		isError := strings.HasSuffix(separator, ": ") && isWrappedError(out.String()[max(0, out.Len()-contextLength):], line)
		if separator == "" || isFile || isError || publicStart().MatchString(line) {
			continue
		}
		if length := secretLength(name, separator, line); length > 0 {
			out.WriteString(redacted)
			line = line[length:]
		}
	}
}

// isWrappedError reports whether the text after a colon continues an error message instead of starting a secret value.
func isWrappedError(before, rest string) bool {
	if errorStart().MatchString(rest) || invalidField().MatchString(before) {
		return true
	}
	word, _, _ := strings.Cut(rest, " ")
	isOrdinary := len(word) > 3 && ordinaryWords().MatchString(word)
	isCause := failedAction().MatchString(before) && !predicate().MatchString(rest)
	return (isOrdinary || isCause) && failureClause().MatchString(rest)
}

// secretLength returns the length of the value at the start of rest, or 0 if the value can be kept.
func secretLength(name, separator, rest string) int {
	word, _, _ := strings.Cut(rest, " ")
	quotation := quotationAt(rest)
	isCredential := credentialName().MatchString(name)
	isPayload := payloadName().MatchString(name)
	isQuotedPayload := quotation != "" && (isPayload || quotedPayloadName().MatchString(name))
	switch {
	case isQuotedPayload && strings.ContainsAny(quotation, " ,=&") && !strings.Contains(word, "HTTP/"):
		return len(quotation)
	case separator == " ":
		return nextWordSecretLength(name, rest)
	case quotation != "" && (isCredential || isPayload):
		return len(quotation)
	case isCredential && separator == "=" && name != strings.ToUpper(name):
		return len(word)
	case isPayload:
		return len(rest)
	case isCredential: // YAML values, headers and environment variables can contain spaces
		return lengthBeforeError(rest)
	case separator == "=", quotation != "" && separator != ": " && strings.Contains(separator, ":"):
		return assignedSecretLength(name, word, quotation)
	default:
		return 0
	}
}

// assignedSecretLength is secretLength for a name that is not known to hold a secret. The value of such an assignment
// is kept only if it is known to be public.
func assignedSecretLength(name, word, quotation string) int {
	value, _, _ := strings.Cut(word, ",")
	value, length := strings.TrimRight(value, `\":;)]`), len(strings.TrimRight(word, ",:)"))
	if quotation != "" {
		value, length = strings.Trim(quotation, `\"'`), len(quotation)
	}
	if IsPublicField(name, value) {
		return 0
	}
	return length
}

// nextWordSecretLength is secretLength for a value that only a space separates from its name.
func nextWordSecretLength(name, rest string) int {
	word, _, _ := strings.Cut(rest, " ")
	quotation := quotationAt(rest)
	isCredential := credentialName().MatchString(name)
	isOption := passwordOption().MatchString(name) || (isCredential && strings.HasPrefix(name, "-"))
	switch {
	case isOption:
		return cmp.Or(len(quotation), len(word))
	case name == "body", isCredential && strings.HasPrefix(quotation, "["):
		return len(quotation)
	case secretObject().MatchString(name + " " + word):
		return 0
	case isCredential && quotation == "" && !ordinaryWords().MatchString(word):
		if next := strings.TrimSuffix(word, ":"); credentialName().MatchString(next) || next == "value" {
			return lengthBeforeError(rest)
		}
		return len(strings.TrimRight(word, ",:"))
	default: // redactUnlessName handles other quotations
		return 0
	}
}

// lengthBeforeError returns the length of the text before the next wrapped error, or of all of s.
func lengthBeforeError(s string) int {
	for i := range len(s) {
		if rest, ok := strings.CutPrefix(s[i:], ": "); ok && isWrappedError("", rest) {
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
		if isMark && !strings.HasSuffix(content, `\`) && strings.IndexByte(` ,:;.)]}\"`, s[end]) >= 0 {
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
	// passwordLike matches a word of letters with a digit or symbol. The first group is the word.
	passwordLike = text.LazyRegexp(` (\pL{3,}[\d!@#$%^&*][\pL\d!@#$%^&*]*)(?:[ ,;:)"]|\.?$)`)
	// publicTerm matches punctuation, flags, error messages, paths, URLs, image references and technical terms.
	publicTerm = text.LazyRegexp(`^(\W*|key|token|invalid bearer token|(?i:unable|failed) to( [a-z]+)+|-[a-z-]+|` +
		`.*: .*|/[a-z][\w./-]*|[a-z]+://\S*|[a-z\d.-]+[.:][a-z\d]+/[\w./:@-]+|\[redacted\]|` +
		`(?i:(base|sha|oauth|https?|luks|tpm|utf|ipv|u?int|pkcs|asn|tag#)\d+|(eth|en.|bond|sd.|nvme)\d\w*)|(system:|kube-)\S+)$`)
	// configFileName matches the name of a configuration file. Talos merges the CRI configuration from .part files.
	configFileName = text.LazyRegexp(`^[\w./-]+\.(part|toml|ya?ml|json|conf)$`)
	// objectError matches the text after the quoted name of an object or YAML key.
	objectError = text.LazyRegexp(`^\\*"( (not found|not registered|is forbidden|volume|already|in namespace)|/\\*")`)
	// afterPassword matches a line that mentions a password. The first group is the rest of the line.
	afterPassword = text.LazyRegexp(`(?i)(?:(?:^|[^/])passwd|password|passphrase)s?([^\pL/-].*)`)
)

// redactUnlessName redacts a quoted or password-like word in a line that mentions a credential. Such a line can have the
// value anywhere, as in `invalid value "x" for flag -token: parsing "x": invalid syntax`.
func redactUnlessName(before, value, after string) string {
	noun := strings.ToLower(strings.TrimRight(before, ` =[\"'`))
	isName := publicName().MatchString(noun) && !strings.HasSuffix(noun, "id") && !strings.ContainsAny(value, ": ")
	isPublic := publicTerm().MatchString(value) || configFileName().MatchString(value)
	if isName || isPublic || objectError().MatchString(after) {
		return value
	}
	return redacted
}

// redactPassword redacts the text between the word "password" and the next wrapped error, because a password can contain spaces.
func redactPassword(before, rest, _ string) string {
	end := lengthBeforeError(rest)
	if words, cause, _ := strings.Cut(rest, ": "); isWrappedError(before+": ", cause) {
		end = len(words)
	}
	value := rest[:end]
	if strings.Contains(strings.TrimSuffix(value, ":"), ":") || !ordinaryWords().MatchString(value) {
		value = strings.TrimSuffix(value, strings.TrimLeft(value, "=: ")) + redacted
	}
	return value + replaceGroup(rest[end:], afterPassword(), redactPassword)
}
