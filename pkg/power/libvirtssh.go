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

// remoteLibvirtScript is the shell script that runs on the remote host. Its arguments are the libvirt URI on
// that host and an optional socket path. virt-ssh-helper, available since libvirt 6.8, finds the daemon for
// the URI.
const remoteLibvirtScript = `if [ -z "$2" ] && command -v virt-ssh-helper >/dev/null; then exec virt-ssh-helper "$1"; fi; ` +
	`exec nc -U "${2:-/var/run/libvirt/libvirt-sock}"`

// connectBySSH connects to a libvirt daemon through the local ssh program, as virsh does. Unlike the built-in
// SSH client, ssh reads ~/.ssh/config and negotiates the host key type that is listed in known_hosts.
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
	args = append(args, "--", at.Hostname(), "sh", "-c", quoteForRemoteShell(remoteLibvirtScript),
		"sh", quoteForRemoteShell(string(uri)), quoteForRemoteShell(query.Get("socket")))

	var stderr child.Tail
	local, remote := net.Pipe()
	ssh := exec.CommandContext(ctx, "ssh", args...)
	ssh.Stdout, ssh.Stderr, ssh.Env = remote, &stderr, commandEnv()
	ssh.WaitDelay = 100 * time.Millisecond // a ControlMaster process keeps the output pipes open
	input, err := ssh.StdinPipe()
	if err == nil {
		err = ssh.Start()
	}
	if err != nil {
		return nil, err
	}
	ended := make(chan struct{})
	go func() {
		_, _ = io.Copy(input, remote)
		_ = input.Close()
	}()
	go func() {
		_ = ssh.Wait()
		_ = remote.Close()
		close(ended)
	}()
	l := libvirtapi.NewWithDialer(dialers.NewAlreadyConnected(local))
	if err = l.ConnectToURI(uri); err == nil {
		return l, nil
	}
	_ = local.Close()
	<-ended
	if _, answered := errors.AsType[libvirtapi.Error](err); !answered && stderr.String() != "" && ctx.Err() == nil {
		return nil, &rejectedError{
			"ssh: " + strings.TrimPrefix(child.FailureReason(stderr.String()), "ssh: "),
			"check that you can log in without a prompt: ssh " + text.ShellQuote(at.Hostname()),
		}
	}
	return nil, err
}

// quoteForRemoteShell quotes a word for the POSIX shell on the remote host.
func quoteForRemoteShell(word string) string {
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
