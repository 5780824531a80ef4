//go:build linux && (integration || slow)

package roll

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/tests/e2etest"
)

func init() {
	e2etest.Programs["create-object"] = func() int {
		if err := createObject(os.Args[1]); err != nil {
			fmt.Fprintln(os.Stderr, "error:", err)
			return 1
		}
		return 0
	}
}

// createObject posts the Kubernetes object on standard input to an API path.
func createObject(path string) error {
	client, server, err := newKubeClient("")
	if err != nil {
		return err
	}
	response, err := client.Post(server+path, "application/json", os.Stdin)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusCreated {
		return errors.New(response.Status)
	}
	return nil
}

func TestPlanWarnsAboutABlockedDrain(t *testing.T) {
	t.Parallel()
	l := newRollLab(t, lab.Spec{})
	for path, object := range map[string]string{
		"/api/v1/namespaces/default/pods": `{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db-0", "labels": {"app": "db"}},
			"spec": {"nodeName": "$B"}, "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}`,
		"/apis/policy/v1/namespaces/default/poddisruptionbudgets": `{"apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
			"metadata": {"name": "db"}, "spec": {"selector": {"matchLabels": {"app": "db"}}}}`,
	} {
		l.writeFile("object.json", l.expand(object))
		l.shell(e2etest.ProgramPath(t, "create-object")+" "+path+" <object.json").AssertOutput(t, 0, "")
	}

	const upgrade = " --dry-run -- talosctl -n {} upgrade --image registry.test/installer:v1.14.6"
	warning := l.expand("Draining $B would be blocked by PodDisruptionBudget default/db.")
	for args, wantWarnings := range map[string]int{
		"can-i upgrade":        1,
		"roll --all" + upgrade: 1,
		"roll $A" + upgrade:    0,
		"roll --all --dry-run": 0,
		"roll --all --dry-run -- sh -c 'talosctl -n {} reboot --drain'": 1,
	} {
		r := l.shell("vipctl " + args + " 2>&1")
		if r.Code != 0 || strings.Count(r.Stdout, "Draining") != wantWarnings || strings.Count(r.Stdout, warning) != wantWarnings {
			t.Errorf("want exit code 0, and %d times %q\n%s", wantWarnings, warning, r)
		}
	}
	if r := l.shell("vipctl roll --all" + upgrade + " --legacy 2>&1"); r.Code != 0 || !strings.Contains(r.Stdout, "would violate") {
		t.Errorf("want exit code 0, and a warning that Talos violates the budget\n%s", r)
	}
}
