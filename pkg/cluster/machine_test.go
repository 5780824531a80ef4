package cluster

import (
	"testing"
)

func TestMachineIs(t *testing.T) {
	const (
		uuid     = "4c4c4544-0042-3510-8053-b7c04f4e4732"
		swapped  = "44454c4c-4200-1035-8053-b7c04f4e4732" // in SMBIOS byte order
		reversed = "4f4e4732-b7c0-8053-1035-420044454c4c" // in IPMI byte order, misread as SMBIOS
		other    = "4c4c4544-0042-3510-8053-b7c04f4e4733"
	)
	type row struct {
		name        string
		a, b        Machine
		same, known bool
	}
	tests := []row{
		{name: "no identifiers", a: Machine{}, b: Machine{}, same: false, known: false},
		{
			name:  "one machine has no identifiers",
			a:     Machine{UUID: uuid, Serial: "B5S4G72"},
			b:     Machine{},
			same:  false,
			known: false,
		},
		{name: "the same UUID", a: Machine{UUID: uuid}, b: Machine{UUID: uuid}, same: true, known: true},
		{
			name:  "a UUID in upper case without dashes",
			a:     Machine{UUID: uuid},
			b:     Machine{UUID: "4C4C4544004235108053B7C04F4E4732"},
			same:  true,
			known: true,
		},
		{
			name:  "a UUID with the first fields byte-swapped",
			a:     Machine{UUID: uuid},
			b:     Machine{UUID: swapped},
			same:  true,
			known: true,
		},
		{
			name:  "a UUID in IPMI byte order",
			a:     Machine{UUID: uuid},
			b:     Machine{UUID: reversed},
			same:  true,
			known: true,
		},
		{
			name:  "UUIDs in SMBIOS and IPMI byte order",
			a:     Machine{UUID: swapped},
			b:     Machine{UUID: reversed},
			same:  true,
			known: true,
		},
		{name: "another UUID", a: Machine{UUID: uuid}, b: Machine{UUID: other}, same: false, known: true},
		{
			name:  "different UUIDs and serial numbers",
			a:     Machine{UUID: uuid, Serial: "B5S4G72"},
			b:     Machine{UUID: other, Serial: "B5S4G73"},
			same:  false,
			known: true,
		},
		{
			name:  "another UUID, and the same serial number",
			a:     Machine{UUID: uuid, Serial: "B5S4G72"},
			b:     Machine{UUID: other, Serial: "B5S4G72"},
			same:  false,
			known: false,
		},
		{
			name:  "the same UUID, and another serial number",
			a:     Machine{UUID: uuid, Serial: "B5S4G72"},
			b:     Machine{UUID: uuid, Serial: "CN7475"},
			same:  true,
			known: true,
		},
		{
			name:  "a serial number only",
			a:     Machine{Serial: " b5s4g72"},
			b:     Machine{UUID: uuid, Serial: "B5S4G72"},
			same:  true,
			known: true,
		},
		{
			name:  "another serial number only",
			a:     Machine{Serial: "B5S4G72"},
			b:     Machine{Serial: "B5S4G73"},
			same:  false,
			known: true,
		},
		{
			name:  "an invalid UUID",
			a:     Machine{UUID: "somewhere"},
			b:     Machine{UUID: "somewhere"},
			same:  false,
			known: false,
		},
		{
			name:  "a UUID of zeros",
			a:     Machine{UUID: "00000000-0000-0000-0000-000000000000"},
			b:     Machine{UUID: "00000000-0000-0000-0000-000000000000"},
			same:  false,
			known: false,
		},
		{
			name:  "a UUID of ones",
			a:     Machine{UUID: "FFFFFFFF-FFFF-FFFF-FFFF-FFFFFFFFFFFF"},
			b:     Machine{UUID: "ffffffff-ffff-ffff-ffff-ffffffffffff"},
			same:  false,
			known: false,
		},
		{
			name:  "a placeholder UUID that many boards share",
			a:     Machine{UUID: "03000200-0400-0500-0006-000700080009"},
			b:     Machine{UUID: "03000200-0400-0500-0006-000700080009"},
			same:  false,
			known: false,
		},
		{
			name:  "a placeholder UUID, and the same serial number",
			a:     Machine{UUID: "03000200-0400-0500-0006-000700080009", Serial: "S1"},
			b:     Machine{UUID: uuid, Serial: "S1"},
			same:  true,
			known: true,
		},
	}
	placeholders := []string{
		"Default string", "To Be Filled By O.E.M.", "0123456789", "123456789", "System Serial Number", "Not Specified",
		"N/A", "None", "0", "00000000", "........", " ",
	}
	for _, serial := range placeholders {
		m := Machine{Serial: serial}
		tests = append(tests, row{name: "the serial number " + serial, a: m, b: m, same: false, known: false})
	}
	for _, tt := range tests {
		if same, known := tt.a.Is(tt.b); same != tt.same || known != tt.known {
			t.Errorf("%s: %+v.Is(%+v) = %t, %t; want %t, %t", tt.name, tt.a, tt.b, same, known, tt.same, tt.known)
		}
	}
}
