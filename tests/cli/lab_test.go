//go:build linux

package cli

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestLab runs owner, etcd, doctor, failover-test and completion end to end, in one lab. It is the only lab test
// that needs no build tag. Package tests cover the output of each command for each fault.
func TestLab(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "8s") // long enough for two polls while the owner is down
	owner, _, _ := lab.Roles()
	t.Run("healthy cluster", func(t *testing.T) { testHealthy(t, lab.ForSubtest(t), owner) })
	t.Run("snapshot contains no secrets", func(t *testing.T) { testNoSecret(t, lab.ForSubtest(t)) })
	t.Run("completion lists the nodes", func(t *testing.T) { testCompletion(t, lab.ForSubtest(t)) })
	t.Run("hard drill", func(t *testing.T) { testHardDrill(t, lab.ForSubtest(t)) })
}

func testHealthy(t *testing.T, lab *e2etest.Lab, owner string) {
	r, doc := lab.Owner("--election")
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
	if r.Code != 0 || v.Election == nil || len(v.Election.Candidates) != 3 || v.Election.Candidates[0].Node != owner || v.Election.Predicted == nil {
		t.Errorf("the election is %+v; want three candidates, %s the first, and a prediction\n%s", v.Election, owner, r)
	}
	lab.WaitForExitCode(0, "doctor", "--fail-on", "warn")
	lab.RunVipctl("etcd").AssertOutput(t, 0, "3/3 healthy (quorum 2)")
	for _, command := range []string{"owner", "etcd", "doctor"} { // a read-only role is sufficient
		if r := lab.Shell("vipctl " + command + " --talosconfig $TALOSCONFIG-reader"); r.Code != 0 {
			t.Errorf("with the role os:reader: want exit code 0\n%s", r)
		}
	}
}

func testCompletion(t *testing.T, lab *e2etest.Lab) {
	want := []string{"cp-1", "cp-2", "cp-3"}
	e2etest.Eventually(t, "the completions "+strings.Join(want, ", "), func() (e2etest.Result, bool) { // completion gives up on a busy machine
		r := lab.RunVipctl("__complete", "can-i", "reboot", "cp-")
		return r, slices.Equal(regexp.MustCompile(`(?m)^cp-\d`).FindAllString(r.Stdout, -1), want)
	})
}

// testNoSecret searches a saved snapshot for every key and token of the lab, both encoded and decoded.
func testNoSecret(t *testing.T, lab *e2etest.Lab) {
	path := filepath.Join(t.TempDir(), "snapshot.json")
	live := lab.RunVipctl("owner", "--election", "-o", "json", "--save", path)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("%v\n%s", err, live)
	}
	e2etest.Result{Stdout: string(data)}.AssertSchema(t, "snapshot")
	again := e2etest.Vipctl(t, "owner", "--from", path, "-o", "json") // outside the lab, without a talosconfig
	if again.Code != live.Code || again.Stdout != live.Stdout {
		t.Errorf("from the snapshot: %s\nwant the same as\n%s", again, live)
	}
	secrets := lab.Shell(`d="$(dirname "$TALOSCONFIG")"
		cat "$d"/talosconfig* "$d"/kubeconfig* "$d"/secrets.yaml "$d"/bmc-password
		find "$d" -name '*.key' -exec cat {} +`)
	words := regexp.MustCompile(`[A-Za-z0-9+/=._-]{20,}`).FindAllString(secrets.Stdout, -1)
	if secrets.Code != 0 || len(words) < 20 {
		t.Fatalf("the lab's secrets cannot be read: there are %d\n%s", len(words), secrets.Stderr)
	}
	for _, word := range append(words, "PRIVATE KEY") {
		raw, err := base64.StdEncoding.DecodeString(word)
		if strings.Contains(string(data), word) || (err == nil && len(raw) > 15 && strings.Contains(string(data), string(raw))) {
			t.Errorf("the snapshot holds %.12q..., which is a secret of the lab", word)
		}
	}
}
