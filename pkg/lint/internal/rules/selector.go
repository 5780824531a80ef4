package rules

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// mismatch explains why a selector or an interface name cannot match any NIC.
type mismatch struct {
	at     *tree.Node
	reason string
	fix    string // "" if the intended value is unknown
}

// nicProperty is a property of a NIC that a selector can compare. Talos compares the text exactly, including case and
// whitespace, and * is the only wildcard (see selectDevices in controllers/network/device_config.go).
type nicProperty struct {
	name   string
	format string // how Talos formats the property
	// canMatch reports whether any NIC could match the pattern.
	canMatch func(pattern string) bool
	// normalize converts other common notations to the format of Talos.
	normalize func(pattern string) string
}

var (
	macProperty = nicProperty{
		name:      "MAC address",
		format:    "six lower-case hexadecimal pairs separated by colons",
		canMatch:  canMatchMAC,
		normalize: normalizeMAC,
	}
	pciIDProperty = nicProperty{
		name:      "PCI ID",
		format:    "upper-case hexadecimal text, such as 8086:15B8",
		canMatch:  func(pattern string) bool { return canMatchShape(pattern, "hhhh:hhhh", upperHex) },
		normalize: strings.ToUpper,
	}
	busPathProperty = nicProperty{
		name:      "bus path",
		format:    "lower-case text with the PCI domain, such as 0000:00:1f.6",
		canMatch:  func(pattern string) bool { return pattern == normalizeBusPath(pattern) },
		normalize: normalizeBusPath,
	}
	driverProperty = nicProperty{
		name:      "driver",
		format:    "the name of the kernel driver, such as virtio_net",
		canMatch:  func(pattern string) bool { return pattern == normalizeDriver(pattern) },
		normalize: normalizeDriver,
	}
)

// nicProperties maps the keys of a deviceSelector and the fields of a link alias expression to their properties.
var nicProperties = map[string]nicProperty{
	"hardwareAddr": macProperty, "hardware_addr": macProperty,
	"permanentAddr": macProperty, "permanent_addr": macProperty,
	"pciID": pciIDProperty, "pciid": pciIDProperty,
	"busPath": busPathProperty, "bus_path": busPathProperty,
	"driver": driverProperty,
}

// exampleValuePattern matches values that stand for a real one in examples and in redacted files.
var exampleValuePattern = text.LazyRegexp(`(?i)xx|yy|zz|\?\?|\.\.\.|^aa[:-]bb[:-]cc|mac|todo|tbd|change|replace|redact|your|placeholder|fill`)

// findMismatch returns the reason why no NIC can match the pattern, or nil.
func (p nicProperty) findMismatch(at *tree.Node, pattern string) *mismatch {
	trimmed := strings.TrimSpace(pattern)
	if trimmed == "" || tree.ContainsPlaceholder(pattern) || exampleValuePattern().MatchString(pattern) {
		return nil
	}
	if trimmed == pattern && p.canMatch(pattern) {
		return nil
	}
	found := &mismatch{at: at, reason: fmt.Sprintf("no NIC can match %s %q, because Talos expects %s", p.name, pattern, p.format)}
	if p.canMatch(trimmed) {
		found.reason = fmt.Sprintf("no NIC can match %s %q, because Talos does not ignore whitespace", p.name, pattern)
	}
	if corrected := p.normalize(trimmed); p.canMatch(corrected) {
		found.fix = corrected
	}
	return found
}

func canMatchMAC(pattern string) bool {
	const ethernet = "hh:hh:hh:hh:hh:hh"
	const infiniBand = ethernet + ":hh:hh:hh:hh:hh:hh:hh:hh:hh:hh:hh:hh:hh:hh"
	isInfiniBand := !strings.Contains(pattern, "*") && canMatchShape(pattern, infiniBand, lowerHex)
	return isInfiniBand || canMatchShape(pattern, ethernet, lowerHex)
}

func normalizeMAC(pattern string) string {
	pattern = strings.ToLower(strings.NewReplacer("-", ":", " ", "").Replace(pattern))
	digits := strings.NewReplacer(":", "", ".", "").Replace(pattern)
	if mac, err := hex.DecodeString(digits); err == nil {
		return strings.ReplaceAll(fmt.Sprintf("% x", mac), " ", ":")
	}
	return pattern
}

var pciAddressPattern = text.LazyRegexp(`(?i)^(?:pci[@-])?([0-9a-f]{4}:)?([0-9a-f]{2}:[0-9a-f]{2}\.[0-7*])$`)

// normalizeBusPath corrects a PCI address as lspci or lshw print it. Other buses have no fixed format.
func normalizeBusPath(pattern string) string {
	groups := pciAddressPattern().FindStringSubmatch(pattern)
	if groups == nil {
		return pattern
	}
	return strings.ToLower(cmp.Or(groups[1], "0000:") + groups[2])
}

// normalizeDriver corrects the names that hypervisors use for the virtio_net driver.
func normalizeDriver(pattern string) string {
	if slices.Contains([]string{"virtio", "virtio-net"}, strings.ToLower(pattern)) {
		return "virtio_net"
	}
	return pattern
}

// The digits with which Talos formats hexadecimal properties.
const (
	lowerHex = "0123456789abcdef"
	upperHex = "0123456789ABCDEF"
)

// canMatchShape reports whether a glob pattern matches any text of the given shape. In the shape, h is one of the digits.
func canMatchShape(pattern, shape, digits string) bool {
	glob := strings.Map(func(r rune) rune {
		switch {
		case strings.ContainsRune(digits, r):
			return 'h'
		case r == '*', r == ':':
			return r
		}
		return '!' // no shape has this character
	}, pattern)
	matches, _ := path.Match(glob, shape)
	return matches
}

// findSelectorMismatch returns the reason why a deviceSelector cannot match any NIC, or nil.
func findSelectorMismatch(selector *tree.Node) *mismatch {
	for key, value := range selector.Pairs() {
		property, isKnown := nicProperties[key.Text()]
		if !isKnown || value.Text() == "" {
			continue
		}
		if found := property.findMismatch(value, value.Value); found != nil {
			return found
		}
	}
	return nil
}

// These patterns match the comparisons in a link alias expression. Each has a group for the field and a group for the
// string literal.
const (
	fieldExpression   = `(?:mac\()?link\.(\w+)\)?`
	literalExpression = `["']([^"'\\]*)["']`
)

var (
	equalityPattern     = text.LazyRegexp(`^` + fieldExpression + `\s*==\s*` + literalExpression + `$`)
	prefixPattern       = text.LazyRegexp(`^` + fieldExpression + `\.startsWith\(` + literalExpression + `\)$`)
	globPattern         = text.LazyRegexp(`^glob\(` + literalExpression + `,\s*` + fieldExpression + `\)$`)
	reversedGlobPattern = text.LazyRegexp(`^glob\(` + fieldExpression + `,\s*` + literalExpression + `\)$`)
)

// findExpressionMismatch returns the reason why the CEL expression of a link alias cannot match any NIC, or nil. It
// evaluates only comparisons that are joined with &&, because each of those must hold.
func findExpressionMismatch(match *tree.Node) *mismatch {
	expression := match.RawText()
	if strings.ContainsAny(expression, "|?") || strings.Contains(expression, "!(") {
		return nil
	}
	for comparison := range strings.SplitSeq(expression, "&&") {
		if found := findComparisonMismatch(match, strings.TrimSpace(comparison)); found != nil {
			return found
		}
	}
	return nil
}

func findComparisonMismatch(at *tree.Node, comparison string) *mismatch {
	var field, pattern, suffix string
	if groups := globPattern().FindStringSubmatch(comparison); groups != nil {
		field, pattern = groups[2], groups[1]
	} else if groups := prefixPattern().FindStringSubmatch(comparison); groups != nil {
		field, pattern, suffix = groups[1], groups[2], "*"
	} else if groups := append(equalityPattern().FindStringSubmatch(comparison), reversedGlobPattern().FindStringSubmatch(comparison)...); groups != nil {
		field, pattern = groups[1], groups[2]
		if strings.Contains(pattern, "*") && !tree.ContainsPlaceholder(pattern) {
			return &mismatch{
				at:     at,
				reason: fmt.Sprintf("no NIC can match %q, because * is a wildcard only in the first argument of glob", pattern),
				fix:    "Pass the pattern as the first argument of glob.",
			}
		}
	}
	property, isKnown := nicProperties[field]
	if !isKnown {
		return nil
	}
	found := property.findMismatch(at, pattern+suffix)
	if found != nil {
		found.fix = strings.TrimSuffix(found.fix, suffix)
	}
	return found
}

// macNamePattern matches the name that Talos derives from a MAC address, in any case and of any length.
var macNamePattern = text.LazyRegexp(`^enx[0-9a-fA-F]{8,}$`)

// findInvalidInterfaceName returns the reason why no interface can have a name, or nil.
func findInvalidInterfaceName(at *tree.Node) *mismatch {
	name := at.KnownText()
	switch {
	case name == "" || exampleValuePattern().MatchString(name):
		return nil
	case name != at.Value:
		return &mismatch{at: at, reason: fmt.Sprintf("no interface can be named %q, because Talos does not ignore whitespace", at.Value), fix: name}
	case strings.Contains(name, ":") && canMatchMAC(normalizeMAC(name)) && !strings.Contains(name, "*"):
		return &mismatch{at: at, reason: name + " is a MAC address, not an interface name", fix: "enx" + strings.ReplaceAll(normalizeMAC(name), ":", "")}
	case strings.ContainsAny(name, "*,/ "):
		return &mismatch{at: at, reason: fmt.Sprintf("no interface can be named %q, because Talos expects one exact name", name)}
	case macNamePattern().MatchString(name) && !canMatchShape(name[len("enx"):], "hhhhhhhhhhhh", lowerHex):
		return &mismatch{at: at, reason: "no interface can be named " + name + ", because enx is followed by 12 lower-case hexadecimal digits"}
	}
	return nil
}
