//go:build linux

package e2etest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/safe"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	configpb "github.com/siderolabs/talos/pkg/machinery/api/resource/config"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	configres "github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/spf13/pflag"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
)

// The test binary can also act as a minimal talosctl. It accepts the real flags and makes the API calls of
// "upgrade", "patch", "shutdown" and the commands that doctor suggests. It does not wait for a node to reboot.
func init() {
	Programs["talosctl"] = func() int {
		if err := talosctl(os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, "error:", err)
			return 1
		}
		return 0
	}
}

func talosctl(args []string) error { //nolint:funlen // one case for each command
	flags := pflag.NewFlagSet("talosctl", pflag.ContinueOnError)
	node := flags.StringP("nodes", "n", "", "")
	endpoints := flags.StringSliceP("endpoints", "e", nil, "")
	wipe := flags.StringSlice("system-labels-to-wipe", nil, "")
	reboot := flags.Bool("reboot", false, "")
	graceful := flags.Bool("graceful", true, "")
	image := flags.StringP("image", "i", "", "")
	patches := flags.StringArrayP("patch", "p", nil, "")
	recoverFrom := flags.String("recover-from", "", "")
	skipsHashCheck := flags.Bool("recover-skip-hash-check", false, "")
	file := flags.StringP("file", "f", "", "")
	mode := flags.StringP("mode", "m", "auto", "")
	flags.Bool("drain", false, "") // lab nodes have no pods to evict
	flags.Bool("wait", false, "")
	force := flags.Bool("force", false, "")
	if err := flags.Parse(args); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c, err := talosclient.New(ctx, talosclient.WithConfigFromFile(os.Getenv("TALOSCONFIG")), talosclient.WithEndpoints(*endpoints...))
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	ctx = talosclient.WithNode(ctx, *node)
	switch words := flags.Args(); strings.Join(words[:min(2, len(words))], " ") {
	case "bootstrap":
		return bootstrap(ctx, c, *recoverFrom, *skipsHashCheck)
	case "kubeconfig":
		return saveKubeconfig(ctx, c)
	case "reboot":
		return c.Reboot(ctx)
	case "rollback":
		return c.Rollback(ctx)
	case "shutdown":
		return c.Shutdown(ctx)
	case "upgrade":
		return upgradeNode(context.WithoutCancel(ctx), c, *image, *force) // the installation can take minutes
	case "patch machineconfig", "patch mc":
		return patchMachineConfig(ctx, c, *patches, *mode)
	case "get machineconfig":
		return printMachineConfig(ctx, c, os.Stdout)
	case "edit machineconfig":
		return editMachineConfig(ctx, c)
	case "apply-config":
		return applyConfigFile(ctx, c, *file)
	case "reset":
		req := &machineapi.ResetRequest{Graceful: *graceful, Reboot: *reboot}
		for _, label := range *wipe {
			req.SystemPartitionsToWipe = append(req.SystemPartitionsToWipe, &machineapi.ResetPartitionSpec{Label: label, Wipe: true})
		}
		if err := c.ResetGeneric(ctx, req); err != nil {
			return err
		}
		return awaitShutdown(context.WithoutCancel(ctx), c)
	case "service kubelet":
		_, err = c.ServiceRestart(ctx, "kubelet")
		return err
	}
	if flags.Arg(0) == "etcd" {
		return manageEtcd(ctx, c, flags.Arg(1), flags.Arg(2), flags.Arg(3))
	}
	return nil // a read-only command
}

func saveKubeconfig(ctx context.Context, c *talosclient.Client) error {
	data, err := c.Kubeconfig(ctx)
	if err != nil {
		return err
	}
	return os.WriteFile(os.Getenv("KUBECONFIG"), data, 0o600)
}

// awaitShutdown waits until the node has stopped its API. Without quorum, that takes up to a minute, as it does on Talos.
func awaitShutdown(ctx context.Context, c *talosclient.Client) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for {
		if _, err := c.Version(ctx); err != nil {
			return ctx.Err()
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// manageEtcd runs a subcommand of "talosctl etcd". Subcommands that only read do nothing.
func manageEtcd(ctx context.Context, c *talosclient.Client, subcommand, argument, version string) (err error) {
	switch subcommand {
	case "downgrade":
		return downgradeEtcd(ctx, c, argument, version)
	case "alarm":
		_, err = c.EtcdAlarmDisarm(ctx)
	case "defrag":
		_, err = c.EtcdDefragment(ctx)
	case "forfeit-leadership":
		_, err = c.EtcdForfeitLeadership(ctx, &machineapi.EtcdForfeitLeadershipRequest{})
	case "leave":
		err = c.EtcdLeaveCluster(ctx, &machineapi.EtcdLeaveClusterRequest{})
	case "remove-member":
		id, _ := strconv.ParseUint(argument, 16, 64)
		err = c.EtcdRemoveMemberByID(ctx, &machineapi.EtcdRemoveMemberByIDRequest{MemberId: id})
	}
	return err
}

func downgradeEtcd(ctx context.Context, c *talosclient.Client, action, version string) (err error) {
	switch action {
	case "validate":
		_, err = c.EtcdDowngradeValidate(ctx, &machineapi.EtcdDowngradeValidateRequest{Version: version})
	case "enable":
		_, err = c.EtcdDowngradeEnable(ctx, &machineapi.EtcdDowngradeEnableRequest{Version: version})
	case "cancel":
		_, err = c.EtcdDowngradeCancel(ctx)
	default:
		err = fmt.Errorf("unknown command %q for etcd downgrade", action)
	}
	return err
}

func bootstrap(ctx context.Context, c *talosclient.Client, snapshotPath string, skipsHashCheck bool) error {
	if snapshotPath != "" {
		snapshot, err := os.ReadFile(snapshotPath)
		if err != nil {
			return err
		}
		if _, err := c.EtcdRecover(ctx, bytes.NewReader(snapshot)); err != nil {
			return err
		}
	}
	return c.Bootstrap(ctx, &machineapi.BootstrapRequest{RecoverEtcd: snapshotPath != "", RecoverSkipHashCheck: skipsHashCheck})
}

// printMachineConfig prints the active configuration without decoding it, so that it can have the documents of any release.
func printMachineConfig(ctx context.Context, c *talosclient.Client, out io.Writer) error {
	req := &cosiv1alpha1.GetRequest{Namespace: configres.NamespaceName, Type: configres.MachineConfigType, Id: configres.ActiveID}
	resp, err := cosiv1alpha1.NewStateClient(c.Conn()).Get(ctx, req)
	if err != nil {
		return err
	}
	var spec configpb.MachineConfigSpec
	if err := proto.Unmarshal(resp.GetResource().GetSpec().GetProtoSpec(), &spec); err != nil {
		return err
	}
	_, err = out.Write(spec.GetYamlMarshalled())
	return err
}

// editMachineConfig runs $TALOS_EDITOR on the node's active configuration, and applies the result.
func editMachineConfig(ctx context.Context, c *talosclient.Client) error {
	file, err := os.CreateTemp("", "talosctl-edit-")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(file.Name()) }()
	if err := errors.Join(printMachineConfig(ctx, c, file), file.Close()); err != nil {
		return err
	}
	if err := exec.CommandContext(ctx, "sh", "-c", `$TALOS_EDITOR "$0"`, file.Name()).Run(); err != nil {
		return err
	}
	return applyConfigFile(ctx, c, file.Name())
}

func applyConfigFile(ctx context.Context, c *talosclient.Client, path string) error {
	data, err := os.ReadFile(path)
	if err == nil {
		_, err = c.ApplyConfiguration(ctx, &machineapi.ApplyConfigurationRequest{Data: data, Mode: machineapi.ApplyConfigurationRequest_AUTO})
	}
	return err
}

// patchMachineConfig applies the patches, each either YAML or @file, to the node's active configuration.
func patchMachineConfig(ctx context.Context, c *talosclient.Client, sources []string, modeName string) error {
	mode, ok := machineapi.ApplyConfigurationRequest_Mode_value[strings.ToUpper(strings.ReplaceAll(modeName, "-", "_"))]
	if !ok {
		return fmt.Errorf("invalid mode %q", modeName)
	}
	patches, err := configpatcher.LoadPatches(sources)
	if err != nil {
		return err
	}
	active, err := safe.StateGetByID[*configres.MachineConfig](ctx, c.COSI, configres.ActiveID)
	if err != nil {
		return err
	}
	patched, err := configpatcher.Apply(configpatcher.WithConfig(active.Provider()), patches)
	if err != nil {
		return err
	}
	req := &machineapi.ApplyConfigurationRequest{Mode: machineapi.ApplyConfigurationRequest_Mode(mode)}
	if req.Data, err = patched.Bytes(); err != nil {
		return err
	}
	_, err = c.ApplyConfiguration(ctx, req)
	return err
}

// upgradeNode installs the image and reboots the node. Like talosctl, it uses the legacy API on a node that has
// no LifecycleService.
func upgradeNode(ctx context.Context, c *talosclient.Client, image string, force bool) error {
	req := &machineapi.LifecycleServiceUpgradeRequest{Source: &machineapi.InstallArtifactsSource{ImageName: image}}
	stream, err := c.LifecycleClient.Upgrade(ctx, req)
	for err == nil {
		_, err = stream.Recv()
	}
	switch {
	case errors.Is(err, io.EOF):
		return c.Reboot(ctx)
	case talosclient.StatusCode(err) == codes.Unimplemented:
		//nolint:staticcheck // for Talos v1.12
		_, err = c.UpgradeWithOptions(ctx, talosclient.WithUpgradeImage(image), talosclient.WithUpgradeForce(force))
	}
	return err
}

// TalosctlDir returns a directory that contains the fake talosctl.
func TalosctlDir(t *testing.T) string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.Symlink(self, filepath.Join(dir, "talosctl")); err != nil {
		t.Fatal(err)
	}
	return dir
}

// Talosctl runs a talosctl command as a user would paste it.
func (l *Lab) Talosctl(dir, args string) {
	l.T.Helper()
	if r := l.Shell(dir + "/talosctl " + args); r.Code != 0 {
		l.T.Fatalf("talosctl %s\n%s", args, r)
	}
}

// BestTalosctlDir returns the directory of the real talosctl if that is in PATH, and otherwise TalosctlDir.
func BestTalosctlDir(t *testing.T) string {
	t.Helper()
	if path, err := exec.LookPath("talosctl"); err == nil {
		t.Log("using", path)
		return filepath.Dir(path)
	}
	return TalosctlDir(t)
}
