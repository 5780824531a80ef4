//go:build !unix

package drillcmd

import (
	"os/exec"

	"github.com/vipctl/vipctl/internal/cli"
)

// canStandBy reports whether a guardian can outlive this process.
const canStandBy = false

// ownSession refuses, because closing the window would end the guardian as well.
func ownSession(*exec.Cmd) error {
	return cli.Refusef("this mode requires Linux or macOS, where a background process can restore power if vipctl exits; use a different --mode")
}

func ignoreSignals() {}
