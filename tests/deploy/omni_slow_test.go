//go:build linux && slow

package deploy

import (
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/siderolabs/go-api-signature/pkg/pgp"
	"github.com/siderolabs/go-api-signature/pkg/serviceaccount"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// omni is a lab whose nodes are reachable from a remote laptop only through a proxy. Like Omni, the proxy
// requires a signature on every call.
type omni struct {
	t       *testing.T
	lab     *e2etest.Lab
	dir     string
	account string // the service account that the proxy trusts
	owner   string
	others  []string
	addrs   map[string]string // by node
}

const labVIP = "10.5.0.50"

func newOmni(t *testing.T) *omni {
	t.Helper()
	o := &omni{t: t, lab: e2etest.NewLab(t, "--lease-ttl", "5s"), dir: t.TempDir(), account: newAccount(t), addrs: map[string]string{}}
	o.lab.WaitForExitCode(0, "owner")
	_, doc := o.lab.Owner()
	o.owner = doc.VIPs[0].Owner
	for _, n := range doc.Nodes {
		o.addrs[n.Node] = n.Address
		if n.Node != o.owner {
			o.others = append(o.others, n.Node)
		}
	}
	o.configure()
	o.openProxy()
	return o
}

// newAccount returns an Omni service account, which consists of a name and a PGP key.
func newAccount(t *testing.T) string {
	t.Helper()
	key, err := pgp.GenerateKey("ops", "", "ops@example.com", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	account, err := serviceaccount.Encode("ops@example.com", key)
	if err != nil {
		t.Fatal(err)
	}
	return account
}

// configure writes the proxy's certificate and an Omni-style talosconfig with one endpoint, one node and no
// key.
func (o *omni) configure() {
	o.t.Helper()
	data, err := selfSigned("omni", "127.0.0.1")
	if err != nil {
		o.t.Fatal(err)
	}
	ca, _, _ := strings.Cut(string(data), "-----BEGIN PRIVATE KEY")
	talosconfig := fmt.Sprintf(`context: omni
contexts:
    omni:
        endpoints: ["https://127.0.0.1"]
        nodes: [%s]
        cluster: lab
        ca: %s
        auth:
            siderov1:
                identity: ops@example.com
`, o.addrs[o.others[0]], base64.StdEncoding.EncodeToString([]byte(ca)))
	for name, text := range map[string]string{"omni.pem": string(data), "talosconfig": talosconfig} {
		if err := os.WriteFile(filepath.Join(o.dir, name), []byte(text), 0o600); err != nil {
			o.t.Fatal(err)
		}
	}
}

func (o *omni) socket() string { return filepath.Join(o.dir, "omni.sock") }

// openProxy runs the proxy on the lab's workstation until the test ends.
func (o *omni) openProxy() {
	o.t.Helper()
	cmd := e2etest.Command(o.t, "lab", "exec", "--name", o.lab.Name, "--", e2etest.ProgramPath(o.t, omniProxy))
	cmd.Env = append(cmd.Env, omniSocket+"="+o.socket(), omniTLS+"="+filepath.Join(o.dir, "omni.pem"), omniTrusted+"="+o.account)
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		o.t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // it is killed when the test ends
	}()
	o.t.Cleanup(func() { <-ended })
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		conn, err := net.Dial("unix", o.socket())
		if err == nil {
			_ = conn.Close()
			return
		}
		select {
		case <-ended:
			o.t.Fatalf("the proxy exited: %s", output.String())
		default:
		}
		if time.Now().After(end) {
			o.t.Fatalf("the proxy is not listening: %v", err)
		}
	}
}

// laptop returns a "vipctl args..." command that runs in a network without nodes.
func (o *omni) laptop(t *testing.T, env []string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := e2etest.Command(t, args...)
	cmd.Args[0] = omniLaptop
	cmd.Env = append(cmd.Env, append([]string{
		omniSocket + "=" + o.socket(), serviceaccount.OmniServiceAccountKeyEnvVar + "=" + o.account,
		"TALOSCONFIG=" + filepath.Join(o.dir, "talosconfig"),
	}, env...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getegid(), Size: 1}}
	}
	return cmd
}

// run runs vipctl on the laptop to completion.
func (o *omni) run(t *testing.T, env []string, args ...string) e2etest.Result {
	t.Helper()
	return e2etest.RunCommand(t, o.laptop(t, env, args...))
}

// foreignCluster returns the setting for a second cluster with the same addresses on the laptop's network.
// Its VIP owner differs from the lab's.
func (o *omni) foreignCluster() string {
	return strings.Join([]string{omniForeignHosts + "=" + labVIP, o.addrs[o.others[0]], o.addrs[o.others[1]], o.addrs[o.owner]}, ",")
}

// Verdicts behind a proxy such as Omni must match those on the node network, even if other hosts use the node
// addresses on the laptop's network.
func TestOmni(t *testing.T) {
	t.Parallel()
	o := newOmni(t)
	for name, env := range map[string][]string{
		"no local hosts":                        nil,
		"local cluster with the same addresses": {o.foreignCluster()},
		"unresponsive local hosts":              {o.foreignCluster(), omniUnresponsive + "=yes"},
	} {
		t.Run(name, func(t *testing.T) {
			o.run(t, env, "owner").AssertOutput(t, 0, labVIP+"  "+o.owner+"   eth0 ")
			o.run(t, env, "etcd").AssertOutput(t, 0, "3/3 healthy")
			o.run(t, env, "doctor", "--fail-on", "warn").AssertOutput(t, 0, labVIP+" on "+o.owner)
		})
	}
	t.Run("untrusted signature", func(t *testing.T) {
		r := o.run(t, []string{serviceaccount.OmniServiceAccountKeyEnvVar + "=" + newAccount(t)}, "owner")
		if r.Code != 1 || !strings.Contains(r.Stderr, "error: cannot query any control plane node: ") {
			t.Errorf("want exit code 1, and an error\n%s", r)
		}
	})
	t.Run("unknown cluster", func(t *testing.T) {
		o.run(t, nil, "owner", "--cluster", "another").AssertOutput(t, 7, "no cluster is called")
	})
	t.Run("split brain", func(t *testing.T) {
		o.lab.ForSubtest(t).Fault("inject", "leftover-vip", o.others[1])
		o.run(t, []string{o.foreignCluster()}, "owner").AssertOutput(t, 6, "Split brain")
	})
}
