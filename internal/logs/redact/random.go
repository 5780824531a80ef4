package redact

import (
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// The lengths from which a run of letters and digits can be a secret.
const (
	minBase64Length = 12 // with upper and lower case
	minRandomLength = 16 // with any characters
)

var (
	// longWord matches a word in the alphabets of base64, tokens and paths.
	longWord = text.LazyRegexp(`([\w+/.~-]{8,}(?:=+\B)?)`)
	// wordPart matches a run of letters and digits. The first group is a UUID or hash.
	wordPart = text.LazyRegexp(`(?i)(?:pod)?([\da-f]{8}(?:[_-][\da-f]{4}){3}[_-][\da-f]{12}|[\da-f]{32,})|[a-z\d]{8,}`)
	// idContext matches the text before a public UUID or hash. Some API keys have the same form.
	idContext = text.LazyRegexp(`(?i)((sha\d+|container\w*|sandbox\w*|pods?|pvc|task|snapshot|schematic|volume|reserved|\bid|` +
		`[a-z](?-i:ID)|\bSN|serial)( for)?\W{1,4}|uid( in [a-z ]+)?\W{1,4}|pod|\w\(|name \W+\S+_|` +
		`(factory\S*/image|installer|kubepods|k8s\.io|containerd|/var/log/|/dev/disk/|/netns/)[\w./-]*)$`)
	// introducedName matches text that ends with the name of a host, pod, interface or disk.
	introducedName = text.LazyRegexp(`(?i:\b(nodes?|node_?name|host(name)?|lookup|member|link|interface|leases|pods?|valid for( \S+,)*( not)?))` +
		`[ =:/"\\]+([a-z\d]+[./-])*[a-z\d]{8,24}$|/dev/disk/\S*$`)
	// deviceName matches predictable interface names, and numbered hostnames.
	deviceName = text.LazyRegexp(`^((en|wl|ib)([Ppsfnduvoci]{1,2}\d+)+|([a-z]{0,3}[aeiou])+[a-z]{0,3}\d{1,2}|` +
		`(?i:[a-z]*\d{0,2}(k[38]s|talos|control|master|worker|node)([a-z]*\d{1,3}){0,2}[a-z]{0,3})|k8s[a-z]+)$`)
	// joinToken matches a Talos or Kubernetes join token, whose secret half can look like an etcd member ID.
	joinToken = text.LazyRegexp(`\b[a-z\d]{6}\.[a-z\d]{16}\b`)
	// knownWord matches etcd IDs, memory addresses, quantities, Talos type names, and Go names with a version or size.
	knownWord = text.LazyRegexp(`(Controller|Config)$|^((0x)?[\da-f]{1,16}|(0x)?[\dA-F]{1,16}|\d{1,20}([kKMGT]i?B|[KMG]bps|[KMG]Hz)?|` +
		`([A-Z]*[a-z]{2,}|[A-Z]+)*([vV]\d((alpha|beta)\d)?|X509|[iI]nt(32|64)|PKCS\d+|[sS]ha256|SHA\d+|Base64|TPM2|DHCP[46]|HTTP2)([A-Z][a-z]{2,})*)$`)
	camelCase    = text.LazyRegexp(`^[a-z]*([A-Z]{1,5}[a-z]{2,}|([A-Z]{3})?(Is|Of|To|Up|In|On|No|By|As|At|Or|Nf))*([A-Z]{2,5}s?)?$`)
	upperCase    = text.LazyRegexp(`[A-Z]`)
	consonantRun = text.LazyRegexp(`(?i)[^aeiouy]{6}`)
)

// redactRandomWord redacts a word that looks generated and is not a known kind of ID or name. A path or URL keeps the
// elements before the random one.
func redactRandomWord(before, word, _ string) string {
	offset := findRandomPart(before, word)
	if offset < 0 {
		return word
	}
	if strings.HasPrefix(word, "/") && !strings.HasSuffix(word, "=") {
		return word[:strings.LastIndex(word[:offset], "/")+1] + redacted
	}
	return redacted
}

// findRandomPart returns the offset of a random part of a word, or -1. before is the text that precedes the word.
func findRandomPart(before, word string) int {
	unpadded, isPadded := strings.CutSuffix(word, "=")
	isBase64 := isPadded && len(word)%4 == 0 && isOftenUpperCase(word) && !camelCase().MatchString(unpadded)
	if isBase64 || strings.HasPrefix(word, encodedJSON) {
		return 0
	}
	if token := joinToken().FindString(word); strings.ContainsAny(token, digits) {
		return strings.Index(word, token)
	}
	for _, match := range wordPart().FindAllStringSubmatchIndex(word, -1) {
		isID := match[2] >= 0
		if isID && !idContext().MatchString(before+word[:match[2]]) {
			return match[0]
		}
		if !isID && isRandom(word[match[0]:match[1]]) && !introducedName().MatchString(before+word[:match[1]]) {
			return match[0]
		}
	}
	return -1
}

const (
	digits = "0123456789"
	// encodedJSON starts a JSON object in base64, such as a JSON web token.
	encodedJSON = "eyJ"
)

// isOftenUpperCase reports whether at least a quarter of the characters are upper case.
func isOftenUpperCase(s string) bool {
	return 4*len(upperCase().FindAllString(s, -1)) >= len(s)
}

// isRandom reports whether a run of letters and digits looks generated. It uses the mix of characters, because
// Shannon entropy does not separate strings this short from Go identifiers.
func isRandom(s string) bool {
	isMixedCase := s != strings.ToLower(s) && s != strings.ToUpper(s)
	hasDigit := strings.ContainsAny(s, digits)
	switch {
	case knownWord().MatchString(s), deviceName().MatchString(s):
		return false
	case hasDigit:
		return isMixedCase || len(s) >= minRandomLength
	case isMixedCase:
		return len(s) >= minBase64Length && isOftenUpperCase(s) && !camelCase().MatchString(s)
	default:
		return len(s) >= minRandomLength && consonantRun().MatchString(s)
	}
}
