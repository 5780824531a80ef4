package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/testutil/etcdfile"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

const databasePath = "/var/lib/etcd/member/snap/db"

type responseHook = func(context.Context, string) error

// failCalls returns a hook that lets the first chunks of the named streams pass.
func failCalls(fail responseHook, calls ...string) responseHook {
	var chunks atomic.Int32
	return func(ctx context.Context, call string) error {
		if slices.Contains(calls, call) && chunks.Add(1) > 3 {
			return fail(ctx, call)
		}
		return nil
	}
}

func deny(context.Context, string) error {
	return status.Error(codes.PermissionDenied, "not authorized")
}
func endEarly(context.Context, string) error { return io.EOF }

func setUpBackup(t *testing.T) (*factorytest.Harness, []*talostest.Node) {
	h := newHarness(t)
	nodes, database := h.SetUpCluster(), etcdfile.Database(t, 20)
	for _, n := range nodes {
		n.SetLog(databasePath, string(database))
		n.SetLog("snapshot", string(etcdfile.Snapshot(database)))
	}
	return h, nodes
}

// loseQuorum leaves cp-1 as the only node.
func loseQuorum(nodes []*talostest.Node) {
	nodes[0].SetEtcdStatus(&machineapi.EtcdMemberStatus{MemberId: 1})
	nodes[0].SetMembers()
	nodes[0].SetSockets()
	nodes[1].RejectForwardedRequests()
	nodes[2].RejectForwardedRequests()
}

func TestEtcdBackup(t *testing.T) {
	database := etcdfile.Database(t, 20)
	for name, tt := range map[string]struct {
		hasQuorum  bool
		hook       responseHook // of cp-1
		database   []byte       // of cp-1, which then serves no snapshot
		wantStates string
		wantError  string // of the first copy
		wantsWipe  bool
	}{
		"healthy": {hasQuorum: true, wantStates: "valid"},
		"one snapshot hangs": {
			hasQuorum: true, hook: failCalls(talostest.Hang, "EtcdSnapshot"), wantStates: "failed valid", wantError: "stalled",
		},
		"one snapshot ends early": {
			hasQuorum: true, hook: failCalls(endEarly, "EtcdSnapshot"), wantStates: "failed valid", wantError: "incomplete",
		},
		"a slow transfer does not time out": {
			hasQuorum: true, wantStates: "valid",
			hook: failCalls(func(context.Context, string) error { time.Sleep(10 * time.Second); return nil }, "EtcdSnapshot"),
		},
		"no quorum":               {wantStates: "valid", wantsWipe: true},
		"the only snapshot hangs": {hook: failCalls(talostest.Hang, "EtcdSnapshot"), wantStates: "valid", wantsWipe: true},
		"the file ends early":     {database: database, hook: failCalls(endEarly, "Read"), wantStates: "failed", wantError: "ended after 300 of"},
		"the file is denied":      {database: database, hook: failCalls(deny, "Read"), wantStates: "denied", wantError: "not authorized"},
		"the file is truncated":   {database: database[:len(database)-etcdfile.PageSize], wantStates: "corrupt", wantError: "truncated"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, nodes := setUpBackup(t)
				if !tt.hasQuorum {
					loseQuorum(nodes)
					tt.wantStates += " unreachable unreachable"
				}
				if tt.database != nil {
					nodes[0].SetLog("snapshot", "")
					nodes[0].SetLog(databasePath, string(tt.database))
				}
				nodes[0].SetResponseHook(tt.hook)
				directory := t.TempDir()
				code := h.Run("etcd", "backup", directory, "-o", "json", "--context", "lab")

				var doc report.EtcdBackup
				if err := json.Unmarshal([]byte(h.Out.String()), &doc); err != nil || len(doc.Copies) == 0 {
					t.Fatalf("%v\n%s%s", err, h.Out, h.Err)
				}
				var states, files []string
				for _, c := range doc.Copies {
					states = append(states, c.State)
					if c.File != "" {
						files = append(files, c.File)
					}
				}
				if strings.Join(states, " ") != tt.wantStates || !strings.Contains(doc.Copies[0].Error, tt.wantError) {
					t.Errorf("copies = %+v; want %s, and the error %q", doc.Copies, tt.wantStates, tt.wantError)
				}
				if (code == cli.ExitOK) != slices.Contains(states, "valid") {
					t.Errorf("exit code = %d for %q", code, states)
				}
				if found, _ := filepath.Glob(directory + "/*"); !slices.Equal(found, files) {
					t.Errorf("files = %q; want %q", found, files)
				}
				for _, path := range files {
					data, _ := os.ReadFile(path)
					if bytes.Equal(data, etcdfile.Snapshot(database)) != strings.HasSuffix(path, "-rev20.snapshot") {
						t.Errorf("the name %s does not match the content", path)
					}
					if info, _ := os.Stat(path); runtime.GOOS != "windows" && info.Mode() != 0o600 {
						t.Errorf("mode = %s; want 0600", info.Mode())
					}
				}
				const wipe = " && talosctl -n 10.5.0.2 reset --system-labels-to-wipe EPHEMERAL --reboot --graceful=false --context lab"
				if strings.Contains(strings.Join(doc.Commands, "\n"), wipe) != tt.wantsWipe {
					t.Errorf("steps = %q; want a wipe: %t", doc.Steps, tt.wantsWipe)
				}
			})
		})
	}
}

func TestEtcdBackupNeedsOnlyItsRoleAndReplacesNoFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, nodes := setUpBackup(t)
		for _, n := range nodes {
			n.SetResponseHook(func(ctx context.Context, call string) error {
				if slices.Contains([]string{"EtcdSnapshot", "EtcdStatus", "EtcdMemberList", "EtcdAlarmList"}, call) {
					return nil
				}
				return deny(ctx, call)
			})
		}
		nodes[0].RejectForwardedRequests()
		directory := t.TempDir()
		for range 2 { // the clock does not advance
			h.Run("etcd", "backup", directory, "-o", "name")
		}
		if files, _ := filepath.Glob(directory + "/*cp-2*.snapshot"); len(files) != 2 || strings.Count(h.Out.String(), "\n") != 2 {
			t.Errorf("files = %q; want two snapshots of cp-2\n%s%s", files, h.Out, h.Err)
		}
	})
}

func TestInterruptedEtcdBackupLeavesNoFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, nodes := setUpBackup(t)
		loseQuorum(nodes)
		directory := t.TempDir()
		ctx, interrupt := context.WithCancel(t.Context())
		nodes[0].SetResponseHook(failCalls(func(ctx context.Context, call string) error {
			if files, _ := filepath.Glob(directory + "/*"); len(files) != 1 || filepath.Ext(files[0]) != ".part" {
				t.Errorf("SIGKILL would leave %q; want one file that is marked as partial", files)
			}
			interrupt()
			return talostest.Hang(ctx, call)
		}, "EtcdSnapshot"))
		code := h.RunContext(ctx, "etcd", "backup", directory)
		if files, _ := os.ReadDir(directory); code != cli.ExitInterrupted || len(files) > 0 || h.Out.String() != "" {
			t.Errorf("exit code %d, files %v, output %q; want 130 and nothing else", code, files, h.Out)
		}
	})
}

func TestEtcdBackupPrintsNoWipeIfQuorumReturnsDuringTheTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, nodes := setUpBackup(t)
		loseQuorum(nodes)
		nodes[0].SetResponseHook(failCalls(func(context.Context, string) error {
			nodes[0].SetMembers(nodes...)
			nodes[0].SetEtcdStatus(&machineapi.EtcdMemberStatus{MemberId: 1, Leader: 1})
			return nil
		}, "EtcdSnapshot"))
		if code := h.Run("etcd", "backup", t.TempDir()); code != cli.ExitOK || strings.Contains(h.Out.String(), "talosctl") {
			t.Errorf("exit code %d; want 0 and no talosctl command\n%s%s", code, h.Out, h.Err)
		}
	})
}

func TestEtcdBackupOffersAnEarlierCopyWithNewerData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, nodes := setUpBackup(t)
		directory := t.TempDir()
		h.Run("etcd", "backup", directory)
		loseQuorum(nodes)
		nodes[0].SetLog("snapshot", string(etcdfile.Snapshot(etcdfile.Database(t, 10))))
		h.Run("etcd", "backup", directory)
		namesBoth := regexp.MustCompile(`(?s)earlier backup.*rev20.*Only if.*bootstrap.*--recover-from=\S+rev10`).MatchString(h.Out.String())
		if !namesBoth || strings.Count(h.Out.String(), " bootstrap ") != 1 {
			t.Errorf("want the earlier copy with its condition, and one bootstrap, of the verified copy:\n%s", h.Out)
		}
	})
}

// setUpTwoClusters creates one etcd cluster on cp-1 and cp-2, and another on cp-3. Both have quorum.
func setUpTwoClusters(t *testing.T) *factorytest.Harness {
	h, nodes := setUpBackup(t)
	for _, n := range nodes[:2] {
		n.SetMembers(nodes[:2]...)
		n.SetLog("snapshot", string(etcdfile.Snapshot(etcdfile.DatabaseWithMembers(t, 20, map[int]uint64{1: 1, 2: 2}))))
	}
	const id = 9
	nodes[2].BootstrapEtcd(id)
	nodes[2].SetLog("snapshot", string(etcdfile.Snapshot(etcdfile.DatabaseWithMembers(t, 30, map[int]uint64{3: id}))))
	return h
}

func TestEtcdBackupWipesOnlyTheClusterThatIsNotKept(t *testing.T) {
	wipe, choice := regexp.MustCompile(`talosctl .*-n (\S+) .*reset `), regexp.MustCompile(`vipctl etcd backup .* --keep (\S+)`)
	for _, tt := range []struct {
		flags, wantWiped, wantChoices string
		wantCode                      cli.ExitCode
		wantFiles                     int
	}{
		{flags: "", wantChoices: "cp-3,cp-1", wantFiles: 3},
		{flags: "--keep cp-2", wantWiped: "10.5.0.4", wantFiles: 3},
		{flags: "--keep 10.5.0.4", wantWiped: "10.5.0.2,10.5.0.3", wantFiles: 3},
		{flags: "--keep cp-4", wantCode: cli.ExitUsage},
		{flags: "--keep=", wantCode: cli.ExitUsage},
	} {
		synctest.Test(t, func(t *testing.T) {
			h, directory := setUpTwoClusters(t), t.TempDir()
			code := h.Run(append([]string{"etcd", "backup", directory}, strings.Fields(tt.flags)...)...)
			if files, _ := os.ReadDir(directory); code != tt.wantCode || len(files) != tt.wantFiles {
				t.Errorf("%q: exit code %d, files %v; want %d and %d files\n%s", tt.flags, code, files, tt.wantCode, tt.wantFiles, h.Err)
			}
			for command, want := range map[*regexp.Regexp]string{wipe: tt.wantWiped, choice: tt.wantChoices} {
				var nodes []string
				for _, match := range command.FindAllStringSubmatch(h.Out.String(), -1) {
					nodes = append(nodes, match[1])
				}
				if got := strings.Join(nodes, ","); got != want {
					t.Errorf("%q: the nodes of %q are %q; want %q\n%s", tt.flags, command, got, want, h.Out)
				}
			}
		})
	}
}

func TestEtcdBackupExplainsThatKeepIsNoCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _ := setUpBackup(t)
		if code := h.Run("etcd", "backup", t.TempDir(), "--keep", "7"); code != cli.ExitUsage || !strings.Contains(h.Err.String(), "backups.md") {
			t.Errorf("exit code %d; want a usage error that names the guide\n%s", code, h.Err)
		}
	})
}

func TestEtcdBackupWarnsInEveryFormat(t *testing.T) {
	withoutQuorum := func(t *testing.T) *factorytest.Harness {
		h, nodes := setUpBackup(t)
		loseQuorum(nodes)
		return h
	}
	healthy := func(t *testing.T) *factorytest.Harness {
		h, _ := setUpBackup(t)
		return h
	}
	for want, setUp := range map[string]func(*testing.T) *factorytest.Harness{
		"": healthy, "no quorum": withoutQuorum, "2 different etcd clusters": setUpTwoClusters,
	} {
		for _, format := range []string{report.Name, report.JSON, report.Table} {
			synctest.Test(t, func(t *testing.T) {
				h := setUp(t)
				if code := h.Run("etcd", "backup", t.TempDir(), "-o", format); code != cli.ExitOK {
					t.Errorf("%s: exit code %d; want 0", format, code)
				}
				assertStderr(t, h, want)
				if hasField := strings.Contains(h.Out.String(), `"warning":`); format == report.JSON && hasField != (want != "") {
					t.Errorf("want the warning %q in the document:\n%s", want, h.Out)
				}
			})
		}
	}
}

// Before Talos 1.9.6, the os:etcd:backup role can only save a snapshot.
func TestEtcdBackupWithoutTheMemberList(t *testing.T) {
	for name, tt := range map[string]struct {
		change      func([]*talostest.Node)
		wantWarning string
	}{
		"healthy":          {change: func([]*talostest.Node) {}},
		"one node is down": {change: func(nodes []*talostest.Node) { nodes[2].RejectForwardedRequests() }},
		"one survivor":     {change: loseQuorum, wantWarning: "1 of 3 members"},
		"a stale member": {
			change: func(nodes []*talostest.Node) {
				nodes[2].SetLog("snapshot", string(etcdfile.Snapshot(etcdfile.Database(t, 10))))
			},
			wantWarning: "older data",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, nodes := setUpBackup(t)
				for _, n := range nodes {
					n.SetResponseHook(func(ctx context.Context, call string) error {
						if call == "EtcdSnapshot" {
							return nil
						}
						return deny(ctx, call)
					})
				}
				tt.change(nodes)
				code := h.Run("etcd", "backup", t.TempDir(), "--nodes", "10.5.0.2,10.5.0.3,10.5.0.4")
				if hasSteps := strings.Contains(h.Out.String(), "os:admin"); code != cli.ExitOK || hasSteps != (tt.wantWarning != "") {
					t.Errorf("exit code %d; want 0, and steps only with a warning\n%s", code, h.Out)
				}
				assertStderr(t, h, tt.wantWarning)
			})
		})
	}
}

func TestEtcdBackupPromisesNoFileModeOnWindows(t *testing.T) {
	h := newHarness(t)
	h.Run("etcd", "backup", "--help")
	if !regexp.MustCompile(`Linux and macOS,\s+only you[^.]*\.\s+On\s+Windows`).MatchString(h.Out.String()) {
		t.Errorf("want the permissions of each platform:\n%s", h.Out)
	}
}

func TestEtcdBackupReportsTheOutageBehindADeniedRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, nodes := setUpBackup(t)
		for _, n := range nodes {
			n.SetResponseHook(func(ctx context.Context, call string) error {
				if strings.HasPrefix(call, "Etcd") {
					return status.Error(codes.Unknown, "connection refused")
				}
				return deny(ctx, call)
			})
		}
		code := h.Run("etcd", "backup", t.TempDir(), "--nodes", "10.5.0.2,10.5.0.3,10.5.0.4")
		if code != cli.ExitFailed || !strings.Contains(h.Err.String(), "not responding") {
			t.Errorf("exit code %d; want an error that reports the outage\n%s", code, h.Err)
		}
	})
}
