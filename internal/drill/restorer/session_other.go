//go:build !unix

package restorer

import (
	"os/exec"

	"github.com/vipctl/vipctl/internal/util/usererr"
)

// canOutliveParent reports whether a child process keeps running after this process has exited.
const canOutliveParent = false

// setNewSession refuses, because closing the console window would also terminate the child.
func setNewSession(*exec.Cmd) error {
	return usererr.Refusef("this mode requires Linux or macOS, where a background process can restore power if vipctl exits. Use a different --mode")
}

func ignoreSignals() {}
