//go:build linux && (integration || slow)

package cli

import (
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestLabStaysUp starts a lab that outlives its command. The lab is nested in another lab, which guarantees
// cleanup.
func TestLabStaysUp(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--control-planes", "1")
	name := lab.Name + "-stays"
	lab.RunVipctl("lab", "up", "--name", name, "--control-planes", "1", "-o", "json").AssertOutput(t, 0, `"ready": true`)
	lab.RunVipctl("lab", "exec", "--name", name, "--", "vipctl", "owner").AssertOutput(t, 0, "10.5.0.50  cp-1   eth0       Healthy")
	lab.RunVipctl("lab", "down", name).AssertOutput(t, 0, "")
	lab.RunVipctl("lab", "exec", "--name", name, "--", "true").AssertOutput(t, 1, "")
}

func TestLabShellHasJobControl(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--control-planes", "1")
	e2etest.RunCommand(t, e2etest.Command(t, "lab", "exec", "--name", lab.Name)).AssertOutput(t, 2, "")

	s := openScreen(t, 100, 30, e2etest.Command(t, "lab", "exec", "--name", lab.Name))
	s.waitFor(`lab\$`)
	s.press("stty size; vipctl owner --watch\r")
	s.waitFor("30 100")
	s.waitFor("10.5.0.50")
	s.press("\x03") // ends only the command
	s.press("echo $((6 * 7)) is the answer\r")
	s.waitFor("42 is the answer")
	s.press("exit\r")
	s.assertRestored()
}
