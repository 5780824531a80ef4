package cluster

import (
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
)

// Machine is the hardware identity of a machine, as its firmware or its power controller reports it. Unknown
// fields are "".
type Machine struct {
	UUID   string `json:"uuid,omitempty"`
	Serial string `json:"serial,omitempty"`
	// Name is the machine's name in its power controller.
	Name string `json:"name,omitempty"`
}

// Is reports whether m and other identify the same machine. known is false if neither the UUIDs nor the
// serial numbers can be compared. It is also false if only the UUIDs differ, because machines in one chassis
// can share a serial number, and a BMC can have its own UUID.
func (m Machine) Is(other Machine) (same, known bool) {
	a, b := parseUUID(m.UUID), parseUUID(other.UUID)
	s, t := normalizeSerial(m.Serial), normalizeSerial(other.Serial)
	sameSerial := s == t && s != ""
	switch {
	case a == nil || b == nil:
		return sameSerial, s != "" && t != ""
	case slices.ContainsFunc(byteOrderVariants(b), func(r []byte) bool { return slices.Equal(a, r) }):
		return true, true
	default:
		return false, !sameSerial
	}
}

// byteOrderVariants returns the UUIDs that the bytes can represent: the bytes unchanged, with the first three
// fields reversed as in SMBIOS (DMTF DSP0134, 7.2.1), and fully reversed as in IPMI (v2.0, 20.8) after being
// misread as SMBIOS.
func byteOrderVariants(uuid []byte) [][]byte {
	turned := swapSMBIOSFields(uuid)
	backwards := slices.Clone(turned)
	slices.Reverse(backwards)
	return [][]byte{uuid, turned, backwards, swapSMBIOSFields(backwards)}
}

func swapSMBIOSFields(uuid []byte) []byte {
	uuid = slices.Clone(uuid)
	for _, field := range [][]byte{uuid[:4], uuid[4:6], uuid[6:8]} {
		slices.Reverse(field)
	}
	return uuid
}

// placeholderUUIDs lists the values that firmware reports if the vendor set no UUID. Sixteen equal bytes are
// also a placeholder.
var placeholderUUIDs = []string{
	"03000200040005000006000700080009", "00020003000400050006000700080009",
	"12345678123456789012345678901234", "123456781234567890abcdeffedcba90", "123456781234567890abcddeefaabbcc",
}

// parseUUID returns the 16 bytes of a UUID, or nil for an invalid or placeholder value.
func parseUUID(text string) []byte {
	text = strings.ToLower(strings.ReplaceAll(strings.TrimSpace(text), "-", ""))
	uuid, err := hex.DecodeString(text)
	if err != nil || len(uuid) != 16 {
		return nil
	}
	isOneByte := len(slices.Compact(slices.Clone(uuid))) == 1
	if isOneByte || slices.Contains(placeholderUUIDs, text) {
		return nil
	}
	return uuid
}

// placeholderSerial matches the values that firmware reports if the vendor set no serial number.
var placeholderSerial = regexp.MustCompile(`^(default|to be filled|tobefilled|0?123456789|` +
	`system serial|chassis serial|serial number|not |unknown|invalid|undefined)` +
	`|^(none|n/?a|null|empty|oem|o\.e\.m\.?)$`)

// normalizeSerial returns the serial number in lower case, or "" for a placeholder.
func normalizeSerial(text string) string {
	text = strings.ToLower(strings.TrimSpace(text))
	if len(slices.Compact([]byte(text))) < 2 || placeholderSerial.MatchString(text) {
		return ""
	}
	return text
}
