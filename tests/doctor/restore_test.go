//go:build linux && (integration || slow)

package doctor

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/tests/e2etest"
)

func init() { e2etest.Programs["configmap"] = runConfigMap }

// runConfigMap creates or prints a ConfigMap, which is data that a restore must keep.
func runConfigMap() int {
	const path, object = "/api/v1/namespaces/default/configmaps", `{"metadata": {"name": "kept"}, "data": {"text": "written before the loss"}}`
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		panic(err)
	}
	client, _ := rest.HTTPClientFor(config) // the lab's credentials are valid
	request, _ := http.NewRequestWithContext(context.Background(), http.MethodGet, config.Host+path+"/kept", nil)
	if os.Args[1] == "create" {
		request, _ = http.NewRequestWithContext(context.Background(), http.MethodPost, config.Host+path, strings.NewReader(object))
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := client.Do(request)
	if err != nil {
		panic(err)
	}
	defer response.Body.Close()
	_, _ = io.Copy(os.Stdout, response.Body)
	return 0
}

// operator pastes the talosctl commands that vipctl prints, in one working directory.
type operator struct {
	*e2etest.Lab
	directory, talosctlDir string
}

func newOperator(t *testing.T, flags ...string) operator {
	t.Helper()
	l := e2etest.NewLab(t, append([]string{"--lease-ttl", "2s", "--boot-time", "500ms"}, flags...)...)
	return operator{Lab: l, directory: t.TempDir(), talosctlDir: e2etest.BestTalosctlDir(t)}
}

func (o operator) paste(command string) string {
	o.T.Helper()
	r := o.Shell(fmt.Sprintf("cd %s && PATH=%s:$PATH && %s", o.directory, o.talosctlDir, command))
	if r.Code != 0 {
		o.T.Fatalf("%s\n%s", command, r)
	}
	return r.Stdout
}

var printedCommand = regexp.MustCompile(`(?m)^ +\$ ((?:.* && )?talosctl .*)$`)

// awaitCommands waits until "vipctl args..." prints the text, and returns the talosctl commands of that output.
func (o operator) awaitCommands(text string, args ...string) (commands []string) {
	o.T.Helper()
	r := e2etest.Eventually(o.T, "vipctl prints "+text, func() (e2etest.Result, bool) {
		r := o.RunVipctl(append(args, "--timeout", e2etest.ShortTimeout.String())...)
		return r, strings.Contains(r.Stdout, text)
	})
	for _, match := range printedCommand.FindAllStringSubmatch(r.Stdout, -1) {
		commands = append(commands, match[1])
	}
	return commands
}

func TestDoctorGuidesARestore(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"v1.12.12", "v1.14.5", "v1.15.0"} {
		t.Run(release, func(t *testing.T) {
			if release != "v1.14.5" {
				testenv.OnlyNightly(t)
			}
			t.Parallel()
			o := newOperator(t, "--talos-version", release)
			o.WaitForNoProblems()
			configMap := e2etest.ProgramPath(t, "configmap")
			o.Run(configMap, "create").AssertOutput(t, 0, "written before the loss")
			o.Fault("inject", "power-off", "cp-2", "--wipe")
			o.WaitForExitCode(0, "etcd", "backup", t.TempDir())
			o.Fault("inject", "power-off", "cp-3", "--wipe")
			// After a restart, etcd serves no snapshot without quorum, so the backup must read the database file.
			o.Fault("inject", "power-off", "cp-1")
			o.Fault("undo", "power-off", "cp-1")

			if commands := o.awaitCommands("$ vipctl etcd backup", "doctor"); len(commands) > 0 {
				t.Fatalf("doctor prints %q without quorum; want only the backup", commands)
			}
			o.paste("echo left from a rehearsal >db")
			const fillDisk = "unshare --map-root-user --mount sh -c 'mount -t tmpfs -o size=4k none %[1]s && exec vipctl etcd backup %[1]s'"
			if r := o.Shell(fmt.Sprintf(fillDisk, t.TempDir())); r.Code != 1 || r.Stdout != "" || !strings.Contains(r.Stderr, "no space left") {
				t.Errorf("want only the error of a full directory\n%s", r)
			}
			commands := o.awaitCommands("--recover-from", "etcd", "backup", o.directory)
			wipe, restore := commands[0], commands[1]
			o.paste("mkdir elsewhere && mv *.snapshot elsewhere && ! (" + wipe + ") && mv elsewhere/* .")
			o.paste("for f in *.snapshot; do mv $f elsewhere && head -c 5000 elsewhere/$f >$f; done && ! (" + wipe + ") && mv elsewhere/* .")
			o.paste(wipe)
			o.awaitCommands("--recover-from=FILE", "doctor")
			o.paste(restore)
			o.awaitCommands("etcd runs only on cp-1", "doctor")
			o.Fault("undo", "--all")

			o.WaitForNoProblems()
			o.Run(configMap, "get").AssertOutput(t, 0, "written before the loss")
			o.RunVipctl("etcd", "-o", "jsonpath={.members[*].node}").AssertOutput(t, 0, "cp-1 cp-2 cp-3")
		})
	}
}

func TestNodeRejoinsAfterEtcdLeave(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.WaitForNoProblems()
	_, _, node := o.Roles()
	o.paste("talosctl -n " + o.Address(node) + " etcd leave")
	for _, command := range o.awaitCommands("left the etcd cluster", "doctor") {
		o.paste(command)
	}
	o.WaitForNoProblems()
}

func TestRestoreFromALearner(t *testing.T) {
	testenv.OnlyNightly(t)
	t.Parallel()
	o := newOperator(t)
	o.WaitForNoProblems()
	o.Fault("inject", "learner-stuck", "cp-3")
	o.awaitCommands("learner cp-3 is not catching up", "doctor")
	o.Fault("inject", "power-off", "cp-1", "--wipe")
	o.Fault("inject", "power-off", "cp-2", "--wipe")

	o.awaitCommands("$ vipctl etcd backup", "doctor")
	commands := o.awaitCommands("--recover-from", "etcd", "backup", o.directory)
	o.paste(commands[0])
	o.awaitCommands("--recover-from=FILE", "doctor")
	o.paste(commands[1])
	o.awaitCommands("etcd runs only on cp-3", "doctor")
}
