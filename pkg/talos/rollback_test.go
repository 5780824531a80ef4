package talos

import (
	"strings"
	"testing"
)

func TestPreviousReleaseIsThatOfTheLastOtherImage(t *testing.T) {
	for boots, want := range map[string]string{
		"":                                "",
		"v1.14.2 v1.14.2":                 "",
		"v1.13.9 v1.14.2":                 "v1.13.9",
		"v1.13.9 v1.14.2 v1.14.2":         "v1.13.9",
		"v1.13.9":                         "v1.13.9", // the running boot is not written yet
		"v1.13.9 v1.14.1 v1.14.2":         "v1.14.1",
		"v1.13.9+a v1.14.2+a v1.14.2+a":   "v1.13.9",
		"v1.13.9+a v1.14.2+a v1.14.2+new": "v1.14.2",
	} {
		var log bootLog
		const prefix = "user: warning: [2026-10-12T08:00:00.1Z]: [talos] [initramfs] "
		for boot := range strings.FieldsSeq(boots) {
			release, schematic, hasSchematic := strings.Cut(boot, "+")
			log.parseLine([]byte(prefix + "booting Talos " + release))
			log.parseLine([]byte(prefix + "mounting the rootfs"))
			if hasSchematic {
				log.parseLine([]byte(prefix + "enabling system extension schematic " + schematic))
			}
		}
		if got := log.previousRelease("v1.14.2"); got != want {
			t.Errorf("after the boots %q, previousRelease = %q; want %q", boots, got, want)
		}
	}
}
