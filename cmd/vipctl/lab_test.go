//go:build linux

package main

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/pkg/report"
)

// TestLab runs owner, etcd, doctor, failover-test and completion end to end, in one lab. It is the only lab test
// that needs no build tag. Package tests cover the output of each command for each fault.
func TestLab(t *testing.T) {
	t.Parallel()
	lab := newLab(t, "--lease-ttl", "8s") // long enough for two polls while the owner is down
	owner, _, _ := lab.roles()
	t.Run("healthy cluster", func(t *testing.T) { testHealthy(t, lab.forSubtest(t), owner) })
	t.Run("snapshot contains no secrets", func(t *testing.T) { testNoSecret(t, lab.forSubtest(t)) })
	t.Run("completion lists the nodes", func(t *testing.T) { testCompletion(t, lab.forSubtest(t)) })
	t.Run("graceful and hard drills", func(t *testing.T) { testGracefulAndHardDrills(t, lab.forSubtest(t)) })
	owner, _, bystander := lab.roles()
	t.Run("split brain", func(t *testing.T) {
		lab := lab.forSubtest(t)
		lab.fault("inject", "leftover-vip", bystander)
		both := []string{owner, bystander}
		slices.Sort(both)
		lab.runVipctl("owner").assertOutput(t, 6, "10.5.0.50  "+strings.Join(both, ",")+"  -          Split brain")
		lab.fault("undo", "leftover-vip", bystander)
		lab.waitForRecovery(owner)
	})
	t.Run("watch reports a failover", func(t *testing.T) { testMove(t, lab.forSubtest(t), owner) })
	t.Run("node powered off", func(t *testing.T) { // must be last, because the node stays off
		lab := lab.forSubtest(t)
		_, _, down := lab.roles()
		lab.fault("inject", "power-off", down)
		lab.runVipctl("owner", "--timeout", "2s").assertOutput(t, 0, "\n\nFAIL  "+down+" (10.5.0.")
		lab.runVipctl("etcd", "--timeout", "2s").assertOutput(t, 3, "2/3 healthy")
		lab.runVipctl("doctor", "--timeout", "2s").assertOutput(t, 3, "\n\nFAIL  "+down+" (10.5.0.")
	})
}

func testHealthy(t *testing.T, lab *testLab, owner string) {
	r, doc := lab.owner("--election")
	v := doc.VIPs[0]
	var kinds []string
	for _, w := range v.Witnesses {
		kinds = append(kinds, w.Witness)
		if w.Error != "" || (w.Witness != "address" && w.Owner != owner) {
			t.Errorf("%+v; want it to name %s", w, owner)
		}
	}
	if want := strings.Fields("address address address certificate arp neighbour election election election"); !slices.Equal(kinds, want) {
		t.Errorf("sources = %v; want %v", kinds, want)
	}
	if r.code != 0 || v.Election == nil || len(v.Election.Candidates) != 3 || v.Election.Candidates[0].Node != owner || v.Election.Predicted == nil {
		t.Errorf("the election is %+v; want three candidates, %s the first, and a prediction\n%s", v.Election, owner, r)
	}
	lab.waitForExitCode(0, "doctor", "--fail-on", "warn")
	lab.runVipctl("etcd").assertOutput(t, 0, "3/3 healthy (quorum 2)")
	for _, command := range []string{"owner", "etcd", "doctor"} { // a read-only role is sufficient
		if r := lab.sh("vipctl " + command + " --talosconfig $TALOSCONFIG-reader"); r.code != 0 {
			t.Errorf("with the role os:reader: want exit code 0\n%s", r)
		}
	}
}

func testCompletion(t *testing.T, lab *testLab) {
	want := []string{"cp-1", "cp-2", "cp-3"}
	eventually(t, "the completions "+strings.Join(want, ", "), func() (result, bool) { // completion gives up on a busy machine
		r := lab.runVipctl("__complete", "can-i", "reboot", "cp-")
		return r, slices.Equal(regexp.MustCompile(`(?m)^cp-\d`).FindAllString(r.stdout, -1), want)
	})
}

// testNoSecret searches a saved snapshot for every key and token of the lab, both encoded and decoded.
func testNoSecret(t *testing.T, lab *testLab) {
	path := filepath.Join(t.TempDir(), "snapshot.json")
	live := lab.runVipctl("owner", "--election", "-o", "json", "--save", path)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("%v\n%s", err, live)
	}
	result{stdout: string(data)}.assertSchema(t, "snapshot")
	again := vipctl(t, "owner", "--from", path, "-o", "json") // outside the lab, without a talosconfig
	if again.code != live.code || again.stdout != live.stdout {
		t.Errorf("from the snapshot: %s\nwant the same as\n%s", again, live)
	}
	secrets := lab.sh(`d="$(dirname "$TALOSCONFIG")"
		cat "$d"/talosconfig* "$d"/kubeconfig* "$d"/secrets.yaml "$d"/bmc-password
		find "$d" -name '*.key' -exec cat {} +`)
	words := regexp.MustCompile(`[A-Za-z0-9+/=._-]{20,}`).FindAllString(secrets.stdout, -1)
	if secrets.code != 0 || len(words) < 20 {
		t.Fatalf("the lab's secrets cannot be read: there are %d\n%s", len(words), secrets.stderr)
	}
	for _, word := range append(words, "PRIVATE KEY") {
		raw, err := base64.StdEncoding.DecodeString(word)
		if strings.Contains(string(data), word) || (err == nil && len(raw) > 15 && strings.Contains(string(data), string(raw))) {
			t.Errorf("the snapshot holds %.12q..., which is a secret of the lab", word)
		}
	}
}

// testMove runs owner --watch during a failover.
func testMove(t *testing.T, lab *testLab, owner string) {
	watch := command(t, "lab", "exec", "--name", lab.Name, "--", "vipctl", "owner", "--watch", "-o", "json")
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
			lab.fault("inject", "kubelet-stop", owner)
		} else if err := watch.Process.Signal(syscall.SIGINT); err != nil {
			t.Fatal(err)
		}
	}
	_ = watch.Wait() // the exit code is checked instead
	lab.fault("undo", "kubelet-stop")
	if code := watch.ProcessState.ExitCode(); code != 130 || len(owners) != 2 || owners[0] != owner {
		t.Errorf("the watch exited with code %d and reported the owners %v; want 130, and %s and another", code, owners, owner)
	}
	if _, doc := lab.owner(); len(owners) == 2 && doc.VIPs[0].Owner != owners[1] {
		t.Errorf("the owner is %s; want %s, as the watch reported", doc.VIPs[0].Owner, owners[1])
	}
}

// normalizeLines returns the lines of text without the values that differ between labs.
func normalizeLines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		for i, w := range words {
			if strings.ContainsAny(w, "0123456789") {
				words[i] = "N"
			}
		}
		if len(words) > 0 && words[0] != "..." {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	return lines
}
