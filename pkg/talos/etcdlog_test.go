package talos

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// The lines are from etcd 3.6, which Talos configures to log in JSON.
const (
	diskFullLine       = `{"level":"fatal","ts":"2026-12-22T04:24:51.145Z","caller":"etcdserver/raft.go:257","msg":"failed to save Raft hard state and entries","error":"write 0.wal: no space left on device","stacktrace":"a\nb"}` + "\n"
	lostRaftLogLine    = `{"level":"panic","ts":"2026-12-22T04:24:51.145Z","logger":"raft","msg":"tocommit(16) is out of range [lastIndex(0)]"}` + "\npanic: tocommit(16) is out of range\n\ngoroutine 1 [running]:\n"
	peerRejectedLine   = `{"level":"warn","ts":"2026-12-22T04:24:52.145Z","caller":"embed/config_logging.go:194","msg":"rejected connection on peer endpoint","error":"remote error: tls: bad certificate"}` + "\n"
	shutdownLine       = `{"level":"warn","ts":"2026-12-22T04:24:52.145Z","caller":"embed/serve.go:296","msg":"stopping secure grpc server due to error","error":"accept tcp 127.0.0.1:2379: use of closed network connection"}` + "\n"
	memberRemovedLine  = `{"level":"warn","ts":"2026-12-22T04:24:51.145Z","caller":"etcdserver/server.go:850","msg":"server error","error":"the member has been permanently removed from the cluster"}` + "\n"
	listenerFailedLine = `{"level":"fatal","ts":"2026-12-22T04:24:51.145Z","caller":"etcdmain/etcd.go:170","msg":"listener failed","error":"server is stopping"}` + "\n"
	readyLine          = `{"level":"info","ts":"2026-12-22T04:24:52.145Z","caller":"embed/serve.go:210","msg":"ready to serve client requests"}` + "\n"
	infoLine           = `{"level":"info","ts":"2026-12-22T04:24:53.145Z","msg":"starting an etcd server"}` + "\n"
)

// restartEvent is the last Talos service event after etcd exits unexpectedly.
const restartEvent = `Error running Containerd(etcd), going to restart forever: task "etcd" failed: exit code 1`

func TestReadEtcdError(t *testing.T) {
	for _, tt := range []struct {
		name, state, event, log string
		want                    cluster.Fact[string]
	}{
		{"a full disk", "Waiting", restartEvent, peerRejectedLine + diskFullLine + peerRejectedLine + infoLine, cluster.Got("failed to save Raft hard state and entries: write 0.wal: no space left on device")},
		{"lost data", "Waiting", restartEvent, infoLine + lostRaftLogLine, cluster.Got("tocommit(16) is out of range [lastIndex(0)]")},
		{"an unknown flag followed by the usage text", "Waiting", restartEvent, infoLine + "flag provided but not defined: -listen-metrics-url\nUsage:\n\n  etcd [flags]\n", cluster.Got("flag provided but not defined: -listen-metrics-url")},
		{"a panic that is not in JSON", "Waiting", restartEvent, infoLine + "panic: freepages: failed to get all reachable pages\n\ngoroutine 1 [running]:\n", cluster.Got("panic: freepages: failed to get all reachable pages")},
		{"a disk read error followed by a long stack trace", "Waiting", restartEvent, infoLine + "fatal error: fault\n[signal SIGBUS: bus error code=0x2]\n" + strings.Repeat("\ngoroutine 1 [running]:\nmain.main()\n", 300) + infoLine, cluster.Got("[signal SIGBUS: bus error code=0x2]")},
		{"a member that was removed", "Waiting", restartEvent, infoLine + memberRemovedLine + listenerFailedLine + infoLine, cluster.Got("server error: the member has been permanently removed from the cluster")},
		{"peers reject the certificate", "Running", "Started task etcd", peerRejectedLine + infoLine, cluster.Got("rejected connection on peer endpoint: remote error: tls: bad certificate")},
		{"Talos stopped etcd", "Finished", "Service finished successfully", peerRejectedLine + shutdownLine, cluster.Got("Service finished successfully")},
		{"etcd exited without logging an error", "Waiting", restartEvent, infoLine, cluster.Got(`task "etcd" failed: exit code 1`)},
		{"etcd is waiting for another service", "Waiting", `Waiting for service "cri" to be "up"`, shutdownLine, cluster.Got(`Waiting for service "cri" to be "up"`)},
		{"etcd was stopped and Talos reports no event", "Failed", "", peerRejectedLine + shutdownLine, cluster.Got("rejected connection on peer endpoint: remote error: tls: bad certificate")},
		{"etcd has recovered from an earlier fatal error", "Running", "Health check failed", diskFullLine + readyLine + infoLine, cluster.Got("")},
		{"a log without errors", "Running", "", infoLine, cluster.Got("")},
		{"a long error", "Waiting", strings.Repeat("o", 499) + "é", "", cluster.Got(strings.Repeat("o", 499) + "...")},
		{"the log of a healthy etcd is not read", "", "", diskFullLine, cluster.Fact[string]{}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
				n := w.StartNode("cp-1", "10.5.0.2")
				n.SetEtcdUnhealthy(tt.state, tt.event)
				n.SetLog("etcd", tt.log)
				if got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Elections).EtcdError; got != tt.want {
					t.Errorf("etcd's last error = %+v; want %+v", got, tt.want)
				}
			})
		})
	}
}
