//go:build linux && (integration || slow)

package cli

import (
	"bufio"
	"encoding/json"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

func TestQueriesDuringFaults(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "8s")
	owner, _, bystander := lab.Roles()
	t.Run("split brain", func(t *testing.T) {
		lab := lab.ForSubtest(t)
		lab.Fault("inject", "leftover-vip", bystander)
		both := []string{owner, bystander}
		slices.Sort(both)
		lab.RunVipctl("owner").AssertOutput(t, 6, "10.5.0.50  "+strings.Join(both, ",")+"  -          Split brain")
		lab.Fault("undo", "leftover-vip", bystander)
		lab.WaitForRecovery(owner)
	})
	t.Run("watch reports a failover", func(t *testing.T) { testMove(t, lab.ForSubtest(t), owner) })
	t.Run("node powered off", func(t *testing.T) { // must be last, because the node stays off
		lab := lab.ForSubtest(t)
		_, _, down := lab.Roles()
		lab.Fault("inject", "power-off", down)
		lab.RunVipctl("owner", "--timeout", e2etest.ShortTimeout.String()).AssertOutput(t, 0, "\n\nFAIL  "+down+" (10.5.0.")
		lab.RunVipctl("etcd", "--timeout", e2etest.ShortTimeout.String()).AssertOutput(t, 3, "2/3 healthy")
		lab.RunVipctl("doctor", "--timeout", e2etest.ShortTimeout.String()).AssertOutput(t, 3, "\n\nFAIL  "+down+" (10.5.0.")
	})
}

// testMove runs owner --watch during a failover.
func testMove(t *testing.T, lab *e2etest.Lab, owner string) {
	watch := e2etest.Command(t, "lab", "exec", "--name", lab.Name, "--", "vipctl", "owner", "--watch", "-o", "json")
	out, err := watch.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := watch.Start(); err != nil {
		t.Fatal(err)
	}
	var owners []string
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var e report.OwnershipEvent
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			t.Fatalf("%s: %v", lines.Text(), err)
		}
		if e.Verdict == "splitBrain" {
			t.Errorf("a handover was reported as a split brain: %s", lines.Text())
		}
		if e.Owner == "" || slices.Contains(owners, e.Owner) {
			continue
		}
		if owners = append(owners, e.Owner); len(owners) == 1 {
			lab.Fault("inject", "kubelet-stop", owner)
		} else if err := watch.Process.Signal(syscall.SIGINT); err != nil {
			t.Fatal(err)
		}
	}
	_ = watch.Wait() // the exit code is checked instead
	lab.Fault("undo", "kubelet-stop")
	if code := watch.ProcessState.ExitCode(); code != 130 || len(owners) != 2 || owners[0] != owner {
		t.Errorf("the watch exited with code %d and reported the owners %v; want 130, and %s and another", code, owners, owner)
	}
	if _, doc := lab.Owner(); len(owners) == 2 && doc.VIPs[0].Owner != owners[1] {
		t.Errorf("the owner is %s; want %s, as the watch reported", doc.VIPs[0].Owner, owners[1])
	}
}
