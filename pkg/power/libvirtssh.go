package power

import (
	"context"
	"errors"
	"io"
	"net"
	"net/url"
	"os/exec"
	"strings"
	"time"

	libvirtapi "github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket/dialers"

	"github.com/vipctl/vipctl/internal/util/child"
	"github.com/vipctl/vipctl/internal/util/text"
)

// remoteLibvirt is a shell script for the other machine. Its arguments are libvirt's URI there, and a socket or "".
// virt-ssh-helper, which libvirt has since 6.8, finds the daemon for the URI.
const remoteLibvirt = `if [ -z "$2" ] && command -v virt-ssh-helper >/dev/null; then exec virt-ssh-helper "$1"; fi; ` +
	`exec nc -U "${2:-/var/run/libvirt/libvirt-sock}"`

// connectBySSH connects to a libvirt daemon with this machine's ssh, as virsh does. Only ssh reads ~/.ssh/config, and
// asks a host for the kind of key that is in known_hosts.
func connectBySSH(ctx context.Context, at *url.URL) (*libvirtapi.Libvirt, error) {
	uri, query := libvirtapi.RemoteURI(at), at.Query()
	args := []string{"-T", "-e", "none", "-o", "BatchMode=yes"}
	for _, option := range [][2]string{{"-p", at.Port()}, {"-l", at.User.Username()}, {"-i", query.Get("keyfile")}} {
		if option[1] != "" {
			args = append(args, option[:]...)
		}
	}
	if query.Get("no_verify") == "1" {
		args = append(args, "-o", "StrictHostKeyChecking=no")
	}
	args = append(args, "--", at.Hostname(), "sh", "-c", quoted(remoteLibvirt), "sh", quoted(string(uri)), quoted(query.Get("socket")))

	var said child.Tail
	here, there := net.Pipe()
	ssh := exec.CommandContext(ctx, "ssh", args...)
	ssh.Stdout, ssh.Stderr, ssh.Env = there, &said, environment()
	ssh.WaitDelay = 100 * time.Millisecond // for a ControlMaster, which keeps its output open
	input, err := ssh.StdinPipe()
	if err == nil {
		err = ssh.Start()
	}
	if err != nil {
		return nil, err
	}
	ended := make(chan struct{})
	go func() {
		_, _ = io.Copy(input, there)
		_ = input.Close()
	}()
	go func() {
		_ = ssh.Wait()
		_ = there.Close()
		close(ended)
	}()
	l := libvirtapi.NewWithDialer(dialers.NewAlreadyConnected(here))
	if err = l.ConnectToURI(uri); err == nil {
		return l, nil
	}
	_ = here.Close()
	<-ended
	if _, answered := errors.AsType[libvirtapi.Error](err); !answered && said.String() != "" && ctx.Err() == nil {
		return nil, &refusal{"ssh: " + strings.TrimPrefix(child.Reason(said.String()), "ssh: "), "check that you can log in without a prompt: ssh " + text.ShellQuote(at.Hostname())}
	}
	return nil, err
}

// quoted quotes a word for the shell of the other machine.
func quoted(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
