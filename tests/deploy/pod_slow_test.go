//go:build linux && slow

package deploy

import (
	stdx509 "crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/siderolabs/crypto/x509"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// talosService is the name under which the test binary emulates the Service through which pods reach the
// Talos API. It forwards connections to its arguments in round-robin order, even to nodes that are down.
const talosService = "talos-service"

func init() {
	e2etest.Programs[talosService] = func() int {
		l, err := net.Listen("tcp", "127.0.0.1:50000")
		if err != nil {
			fmt.Fprintln(os.Stderr, "error:", err)
			return 1
		}
		fmt.Fprintln(os.Stderr, "ready")
		var n atomic.Uint32
		relay(l, func() (net.Conn, error) {
			return net.Dial("tcp", net.JoinHostPort(os.Args[1+int(n.Add(1))%len(os.Args[1:])], "50000"))
		})
		return 0
	}
}

// pod emulates a pod of the chart: its container, and a directory in which Talos renews its credentials.
type pod struct {
	*e2etest.Lab
	container container
	authority *x509.PEMEncodedCertificateAndKey // the Talos API CA
	role      string
	volumes   string // a directory with a subdirectory for each volume
}

type container struct {
	Args         []string
	Env          []struct{ Name, Value string }
	VolumeMounts []struct {
		Name string
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
}

// newPod returns the pod of the first object of the given kind in the chart.
func newPod(t *testing.T, lab *e2etest.Lab, chart, kind, role string) *pod {
	t.Helper()
	cluster, err := secrets.LoadBundle(e2etest.WriteTempFile(t, "secrets.yaml", lab.Shell(`cat "$(dirname "$TALOSCONFIG")/secrets.yaml"`).Stdout))
	if err != nil {
		t.Fatal(err)
	}
	p := &pod{Lab: lab, authority: cluster.Certs.OS, role: role, volumes: t.TempDir()}
	for objects := yaml.NewDecoder(strings.NewReader(chart)); len(p.container.Args) == 0; {
		type template struct {
			Template struct {
				Spec struct{ Containers []container }
			}
		}
		var object struct {
			Kind string
			Spec struct {
				template    `yaml:",inline"`
				JobTemplate struct{ Spec template } `yaml:"jobTemplate"`
			}
		}
		if err := objects.Decode(&object); err != nil {
			t.Fatalf("no %s: %v", kind, err)
		}
		if object.Kind == kind {
			p.container = slices.Concat(object.Spec.Template.Spec.Containers, object.Spec.JobTemplate.Spec.Template.Spec.Containers)[0]
		}
	}
	for _, m := range p.container.VolumeMounts {
		if err := os.Mkdir(filepath.Join(p.volumes, m.Name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if kubernetes := filepath.Join(p.volumes, "kubeconfig"); len(p.container.Env) > 0 { // for the Lease of a drill
		if err := os.WriteFile(filepath.Join(kubernetes, "kubeconfig"), []byte(lab.Shell(`cat "$KUBECONFIG"`).Stdout), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p.renew(time.Hour)
	if err := os.Symlink("..data/config", filepath.Join(p.volumes, "talos", "config")); err != nil {
		t.Fatal(err)
	}
	return p
}

// renew replaces the credentials as the kubelet does, by atomically switching a symbolic link to a new
// directory.
func (p *pod) renew(lifetime time.Duration) {
	p.T.Helper()
	data, err := p.talosconfig(lifetime)
	if err != nil {
		p.T.Fatal(err)
	}
	dir := filepath.Join(p.volumes, "talos")
	current, link := filepath.Join(dir, "..data"), filepath.Join(dir, "..data_tmp")
	old, _ := os.Readlink(current) // there is none at first
	fresh, err := os.MkdirTemp(dir, "..")
	if err == nil {
		err = errors.Join(os.WriteFile(filepath.Join(fresh, "config"), data, 0o600), os.Symlink(filepath.Base(fresh), link))
	}
	if err == nil {
		err = os.Rename(link, current)
	}
	if err == nil && old != "" {
		err = os.RemoveAll(filepath.Join(dir, old))
	}
	if err != nil {
		p.T.Fatal(err)
	}
}

// talosconfig returns a talosconfig like the one that Talos creates for a pod, but with the given lifetime.
func (p *pod) talosconfig(lifetime time.Duration) ([]byte, error) {
	ca, err := x509.NewCertificateAuthorityFromCertificateAndKey(p.authority)
	if err != nil {
		return nil, err
	}
	pair, err := x509.NewKeyPair(ca, x509.Organization(p.role), x509.NotAfter(time.Now().Add(lifetime)),
		x509.ExtKeyUsage([]stdx509.ExtKeyUsage{stdx509.ExtKeyUsageClientAuth}))
	if err != nil {
		return nil, err
	}
	return clientconfig.NewConfig("default", []string{"talos.default"}, p.authority.Crt, x509.NewCertificateAndKeyFromKeyPair(pair)).Bytes()
}

// start starts vipctl in the pod. The root file system is read-only and contains only the image, the volumes
// and the libraries of the test binary.
func (p *pod) start(args ...string) *e2etest.Process {
	p.T.Helper()
	root := p.T.TempDir()
	script := `set -e; cd "$1"; shift
mkdir -p dev proc etc tmp lib lib64 usr; touch vipctl; echo 127.0.0.1 talos.default >etc/hosts
mount --bind . .; cd "$PWD"
for dir in dev proc lib lib64 usr; do mount --rbind /$dir $dir; done
mount --bind "$(command -v vipctl)" vipctl
`
	for _, m := range p.container.VolumeMounts {
		script += fmt.Sprintf("mkdir -p .%s; mount --bind %s .%[1]s\n", m.Path, filepath.Join(p.volumes, m.Name))
	}
	script += `mount -o remount,bind,ro .; exec chroot . /usr/bin/env -i HOME=/tmp `
	for _, e := range p.container.Env {
		script += e.Name + "=" + e.Value + " "
	}
	script += `/vipctl "$@" >&2`
	return e2etest.Start(p.T, "", append([]string{"lab", "exec", "--name", p.Name, "--", "unshare", "--mount", "sh", "-c", script, "sh", root}, args...)...)
}

// assertRun runs vipctl in the pod, and fails the test unless it exits with code and prints text.
func (p *pod) assertRun(code int, text string, args ...string) {
	p.T.Helper()
	if r := p.start(args...).Wait(); r.Code != code || !strings.Contains(r.Stderr, text) {
		p.T.Errorf("want exit code %d, and %q\n%s", code, text, r)
	}
}

// serveTalos runs the Service until the lab stops.
func serveTalos(l *e2etest.Lab) {
	l.T.Helper()
	nodes := strings.Split(strings.TrimSpace(l.Shell("echo $VIPCTL_LAB_NODES").Stdout), ",")
	e2etest.Start(l.T, "", append([]string{"lab", "exec", "--name", l.Name, "--", e2etest.ProgramPath(l.T, talosService)}, nodes...)...).WaitForStderr("ready")
}

// TestPod runs the chart's monitor and drill. The monitor's credentials expire and are renewed during the
// test, and one in three connections goes to a node that is powered off.
func TestPod(t *testing.T) {
	t.Parallel()
	chart := helm(t, "template", "../../deploy/vipctl", "--set", "drill.enabled=true,args={--look-every=3s}")
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	owner, _, _ := lab.Roles()
	serveTalos(lab)
	monitorPod, drillPod := newPod(t, lab, chart, "Deployment", "os:reader"), newPod(t, lab, chart, "CronJob", "os:operator")
	const lifetime = 15 * time.Second
	monitorPod.renew(lifetime)
	end := time.Now().Add(lifetime)
	monitorRun := monitorPod.start(monitorPod.container.Args...)
	monitorRun.WaitForStderr(`"type":"watching"`)
	monitorPod.renew(time.Hour)
	time.Sleep(time.Until(end)) // from now on the first certificate is refused

	lab.Fault("inject", "power-off", owner)
	next := lab.WaitForNewOwner(owner)
	monitorRun.WaitForStderr(`"type":"outage"`)
	for range 3 {
		monitorPod.assertRun(0, "10.5.0.50  "+next, "owner")
		monitorPod.assertRun(3, "\n\nFAIL  "+owner+" (10.5.0.", "doctor")
	}
	lab.Fault("undo", "power-off", owner)
	monitorRun.WaitForStderr(`"cause":"crashed"`)
	lab.WaitForExitCode(0, "doctor") // etcd has reconnected
	drill := drillPod.start(drillPod.container.Args...).Wait()
	if drill.Code != 0 || !strings.Contains(drill.Stderr, next+" -> ") || strings.Contains(drill.Stderr, "cannot acquire the Kubernetes Lease") {
		t.Errorf("want a drill that moves the VIP from %s, and has the Lease\n%s", next, drill)
	}
	monitorRun.WaitForStderr(`"cause":"rebooted"`)
	monitorRun.Signal(syscall.SIGINT)

	stderr := monitorRun.Wait().Stderr
	var last []string // the last message about each outage, and all other messages
	var id string
	for line := range strings.Lines(stderr) {
		var e monitor.Event
		if json.Unmarshal([]byte(line), &e) != nil {
			continue
		}
		if e.ID == "" || e.ID != id {
			last = append(last, "")
		}
		id, last[len(last)-1] = e.ID, strings.TrimSpace(fmt.Sprint(e.OldOwner, " ", e.Cause))
	}
	if want := []string{"", owner + " crashed", next + " rebooted"}; !slices.Equal(last, want) {
		t.Errorf("the monitor reported %q; want %q\n%s", last, want, stderr)
	}
}

// helm runs helm and returns its output.
func helm(t *testing.T, args ...string) string {
	t.Helper()
	if _, err := exec.LookPath("helm"); err != nil {
		testenv.SkipUnavailable(t, err)
	}
	r := e2etest.RunCommand(t, exec.CommandContext(t.Context(), "helm", args...))
	if r.Code != 0 {
		t.Fatalf("helm failed: %s", r)
	}
	return r.Stdout
}
