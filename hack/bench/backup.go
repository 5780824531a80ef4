//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/vipctl/vipctl/pkg/lab"
)

// benchBackup compares "vipctl etcd backup" with "talosctl etcd snapshot", which must be in PATH.
func benchBackup(ctx context.Context, args []string, out io.Writer) error {
	isOnWorkstation := len(args) > 0 && args[0] == workstationFlag
	if isOnWorkstation {
		args = args[1:]
	}
	flags := flag.NewFlagSet("bench backup", flag.ContinueOnError)
	rounds := flags.Int("n", 5, "number of rounds")
	megabytes := flags.Int("size", 1000, "size of the data in MB")
	vipctl := flags.String("vipctl", "", "absolute path of the vipctl binary to measure (required)")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *rounds < 1 || !filepath.IsAbs(*vipctl) {
		return errors.New("-n must be positive, and -vipctl must be an absolute path")
	}
	if isOnWorkstation {
		if err := fillEtcd(ctx, *megabytes); err != nil {
			return err
		}
		return runBackupRounds(ctx, *rounds, *vipctl, out)
	}
	values, err := runOnWorkstation(ctx, lab.Spec{ControlPlanes: 1}, "backup", args...)
	if err != nil {
		return err
	}
	r := report{Bench: fmt.Sprintf("backup of %d MB", *megabytes), Machine: readMachineInfo(), Figures: []figure{
		newFigure("talosctl", "s", 0, values["talosctl"]...),
		newFigure("vipctl", "s", 0, values["vipctl"]...),
		newFigure("vipctl", "of talosctl", 1.2, values["ratio"]...),
		newFigure("largest heap of vipctl", "MB", 0, values["heap"]...),
	}}
	return r.write(out, "table")
}

// fillEtcd creates ConfigMaps of the given total size.
func fillEtcd(ctx context.Context, megabytes int) error {
	const objectSize = 40_000
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		return err
	}
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return err
	}
	writers, ctx := errgroup.WithContext(ctx)
	writers.SetLimit(8)
	for i := 0; i < megabytes*1e6/objectSize && ctx.Err() == nil; i++ {
		writers.Go(func() error {
			object := fmt.Sprintf(`{"metadata": {"name": "filler-%d"}, "data": {"text": "%s"}}`, i, strings.Repeat("x", objectSize))
			response, err := client.Post(config.Host+"/api/v1/namespaces/default/configmaps", "application/json", strings.NewReader(object))
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if response.StatusCode != http.StatusCreated {
				return fmt.Errorf("creating a ConfigMap: %s", response.Status)
			}
			_, err = io.Copy(io.Discard, response.Body)
			return err
		})
	}
	return writers.Wait()
}

func runBackupRounds(ctx context.Context, rounds int, vipctl string, out io.Writer) error {
	values := map[string][]float64{}
	for range rounds {
		baseline, _, baselineErr := measureBackup(ctx, "talosctl", "-n", "10.5.0.2", "etcd", "snapshot", "db")
		seconds, heap, err := measureBackup(ctx, vipctl, "etcd", "backup")
		if err := errors.Join(baselineErr, err); err != nil {
			return err
		}
		for name, value := range map[string]float64{"talosctl": baseline, "vipctl": seconds, "ratio": seconds / baseline, "heap": heap} {
			values[name] = append(values[name], value)
		}
	}
	return json.NewEncoder(out).Encode(values)
}

// heapTrace matches the size of the heap at the end of a garbage collection, before it is swept.
var heapTrace = regexp.MustCompile(`\d+->(\d+)->\d+ MB`)

// measureBackup runs a command in a temporary directory.
func measureBackup(ctx context.Context, name string, args ...string) (seconds, heapMB float64, err error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "GODEBUG=gctrace=1")
	if cmd.Dir, err = os.MkdirTemp("", "vipctl-bench-"); err != nil {
		return 0, 0, err
	}
	defer func() { _ = os.RemoveAll(cmd.Dir) }()
	started := time.Now()
	output, err := cmd.CombinedOutput()
	if err != nil {
		return 0, 0, fmt.Errorf("%s: %w: %s", name, err, output)
	}
	seconds = time.Since(started).Seconds()
	for _, match := range heapTrace.FindAllSubmatch(output, -1) {
		size, _ := strconv.ParseFloat(string(match[1]), 64)
		heapMB = max(heapMB, size)
	}
	return seconds, heapMB, nil
}
