package talos

import (
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
)

// HasUnknownKeys reports whether Talos's loader rejects a machine configuration document because of an unknown key. It
// returns false for a kind of document that the loader does not know.
func HasUnknownKeys(document []byte) bool {
	_, err := configloader.NewFromBytes(document)
	return err != nil && strings.Contains(err.Error(), "unknown keys found")
}
