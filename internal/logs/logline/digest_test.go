package logline

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/logs/logparse"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var bootTime = time.Date(2026, 12, 1, 3, 0, 0, 0, time.UTC)

func formatTimestamp(second int) string {
	return bootTime.Add(time.Duration(second) * time.Second).Format(time.RFC3339Nano)
}

func kernelLine(second int, level, message string) string {
	return fmt.Sprintf("kern: %7s: [%s]: %s\n", level, formatTimestamp(second), message)
}

func talosLine(second int, message string) string {
	return fmt.Sprintf("user: warning: [%s]: [talos] %s\n", formatTimestamp(second), message)
}

func etcdLine(second int, level, message, fields string) string {
	return fmt.Sprintf(`{"level":%q,"ts":%q,"caller":"a/b.go:1","msg":%q%s}`+"\n", level, formatTimestamp(second), message, fields)
}

func describeGroups(digests ...cluster.LogDigest) (lines []string) {
	for _, d := range digests {
		for _, g := range d.Groups {
			line := fmt.Sprintf("%dx %s %s", g.Count, g.Level, g.Line)
			if g.Secondary {
				line += " [secondary]"
			}
			lines = append(lines, line)
		}
	}
	return lines
}

func TestDigest(t *testing.T) {
	kernel, etcd := Source{Name: cluster.KernelLog}, Source{Name: "etcd"}
	for _, tt := range []struct {
		name   string
		source Source
		log    string
		want   []string
	}{
		{
			name:   "numbers and addresses",
			source: etcd,
			log: etcdLine(1, "warn", "slow fdatasync", `,"took":"1.2s"`) + etcdLine(2, "info", "compacted", "") +
				etcdLine(3, "warn", "slow fdatasync", `,"took":"6s"`) +
				etcdLine(4, "warn", "probe", `,"error":"dial tcp 10.0.0.1:2380: connect: no route to host"`) +
				etcdLine(5, "warn", "probe", `,"error":"dial tcp [fd00::a]:2380: connect: no route to host"`),
			want: []string{
				"2x warning slow fdatasync (took=6s)",
				"2x warning probe: dial tcp [fd00::a]:2380: connect: no route to host [secondary]",
			},
		},
		{
			name:   "an orderly etcd restart after a failed start",
			source: etcd,
			log: etcdLine(1, "info", etcdStopping, "") + etcdLine(1, "error", "serving failed", "") +
				etcdLine(5, "info", EtcdStarting, "") + etcdLine(5, "fatal", "failed to open WAL", "") +
				etcdLine(9, "info", EtcdStarting, "") + etcdLine(9, "warn", "simple token is not cryptographically signed", "") +
				etcdLine(10, "info", logparse.EtcdReady, ""),
			want: []string{"1x fatal failed to open WAL"},
		},
		{
			name:   "kernel levels and dumps",
			source: kernel,
			log: kernelLine(1, "info", "eth0: renamed from tmp1") + kernelLine(2, "info", "igb eth0: NIC Link is Down") +
				kernelLine(3, "err", "ata1.00: exception Emask 0x0") +
				kernelLine(4, "warning", "Call Trace:") + kernelLine(4, "warning", " do_page_fault_error+0x1/0x2") +
				kernelLine(4, "warning", "RAX: ffffffffffffffda RBX: 0") +
				kernelLine(5, "warning", "nf_conntrack: table full, dropping packet") +
				kernelLine(6, "info", "mce: [Hardware Error]: Machine check events logged"),
			want: []string{
				"1x warning igb eth0: NIC Link is Down", "1x error ata1.00: exception Emask 0x0",
				"1x warning nf_conntrack: table full, dropping packet", "1x error mce: [Hardware Error]: Machine check events logged",
			},
		},
		{
			name:   "Talos messages",
			source: kernel,
			log: talosLine(1, `rendered new static pod {"id": "failover"}`) +
				talosLine(2,
					`volume status {"component": "controller-runtime", "volume": "STATE", "error": "wrong \"key\"\n\ngoroutine 1`,
				) +
				talosLine(3, "task writeUserFiles (1/1): failed:") + "user: warning: [" + formatTimestamp(3) +
				"]:  read-only file system\n" +
				talosLine(3, "boot sequence: failed"),
			want: []string{
				`1x error [talos] volume status: wrong "key" (volume=STATE)`,
				"1x fatal [talos] task writeUserFiles (1/1): failed: read-only file system",
				"1x error [talos] boot sequence: failed [secondary]",
			},
		},
		{
			name:   "the slowest operation",
			source: etcd,
			log:    etcdLine(1, "warn", "slow fdatasync", `,"took":"6s"`) + etcdLine(2, "warn", "slow fdatasync", `,"took":"1.2s"`),
			want:   []string{"2x warning slow fdatasync (took=6s)"},
		},
		{name: "usage text", source: etcd, log: "bad flag -x\nUsage:\n  --strict  fail on error\n", want: []string{"1x fatal bad flag -x"}},
		{
			name:   "a panic",
			source: etcd,
			log:    "panic: page 3 already freed\n\ngoroutine 1 [running]:\npanic({0x1})\n",
			want:   []string{"1x fatal panic: page 3 already freed"},
		},
		{
			name:   "plain text before an exit",
			source: Source{Name: "ext-a", HasExited: true},
			log:    "starting\nlicense expired\n\n",
			want:   []string{"1x error license expired"},
		},
		{
			name:   "a recovered program",
			source: Source{Name: "kube-scheduler", RecoveredAt: bootTime.Add(time.Minute)},
			log: formatTimestamp(50) + " stderr F E1201 03:00:50.000000 1 a.go:1] bad \x1b[31mprofile\a\n" + formatTimestamp(70) +
				" stderr F E1201 03:01:10.000000 1 a.go:1] routine\n",
			want: []string{"1x error bad profile\uFFFD"},
		},
	} {
		if got := describeGroups(Digest(tt.source, tt.log)); !slices.Equal(got, tt.want) {
			t.Errorf("%s:\ngot  %q\nwant %q", tt.name, got, tt.want)
		}
	}
}

func TestDigestParsesLogFormats(t *testing.T) {
	const at = "2026-12-01T03:00:00Z"
	for _, tt := range []struct {
		name, log string
		want      []string
	}{
		{
			name: "klog with level= in the message",
			log:  at + " stderr F E1201 03:00:00.000000 1 a.go:1] invalid audit policy level=Verbose",
			want: []string{"1x error invalid audit policy level=Verbose"},
		},
		{name: "logfmt", log: `time="` + at + `" level=warning msg="slow shim"`, want: []string{"1x warning slow shim"}},
		{
			name: "zap console warning",
			log:  at + "\t\x1b[33mWARN\x1b[0m\tapp/main.go:12\tclock jumped",
			want: []string{"1x warning clock jumped"},
		},
		{
			name: "zap console error with fields",
			log:  at + ` ERROR sync stopped {"error": "bad address"}`,
			want: []string{"1x error sync stopped: bad address"},
		},
		{name: "zap console info that mentions a failure", log: at + " INFO 0 checks failed"},
		{name: "containerd info", log: `{"level":"info","msg":"loading plugin","time":"` + at + `"}`},
		{
			name: "containerd error",
			log:  `{"error":"not found","level":"error","msg":"PullImage failed","time":"` + at + `"}`,
			want: []string{"1x error PullImage failed: not found"},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			digest := Digest(Source{Name: "program"}, tt.log+"\n")
			if diff := cmp.Diff(tt.want, describeGroups(digest)); diff != "" {
				t.Errorf("groups (-want +got):\n%s", diff)
			}
			if !digest.To.Equal(bootTime) {
				t.Errorf("the log ends at %s, want %s", digest.To, bootTime)
			}
		})
	}
}

func TestDropNoiseDropsEarlyNodeIPWarning(t *testing.T) {
	nodeIPs := []netip.Addr{netip.MustParseAddr("10.5.0.2")}
	for _, tt := range []struct {
		name     string
		nodeIPs  []netip.Addr
		second   int
		wantKept bool
	}{
		{name: "the node got an address after the boot", nodeIPs: nodeIPs, second: 5},
		{name: "the node has no address", second: 5, wantKept: true},
		{name: "the node lost its address later", nodeIPs: nodeIPs, second: 600, wantKept: true},
	} {
		nodes := []cluster.Node{{
			Reachable: cluster.Got(true),
			Kernel:    cluster.Got(cluster.Kernel{BootedAt: bootTime}),
			NodeIPs:   cluster.Got(tt.nodeIPs),
			Digests:   []cluster.LogDigest{Digest(Source{Name: cluster.KernelLog}, talosLine(tt.second, "no suitable node IP found"))},
		}}
		DropNoise(&cluster.Snapshot{Nodes: nodes})
		if got := describeGroups(nodes[0].Digests...); (len(got) > 0) != tt.wantKept {
			t.Errorf("%s: got %q, want the message kept: %t", tt.name, got, tt.wantKept)
		}
	}
}

// The node has never been ready, so its messages are not dropped as startup noise.
func TestDropNoiseDropsHarmlessMessages(t *testing.T) {
	kernel := talosLine(1, "TPM device is not available, skipping PCR extension") +
		kernelLine(2, "err", "audit: rate limit exceeded") +
		kernelLine(3, "warning", "kauditd_printk_skb: 12 callbacks suppressed") +
		kernelLine(4, "warning", "sd 2:0:0:1: Power-on or device reset occurred") +
		kernelLine(5, "warning", "xfs filesystem being mounted at /var supports timestamps until 2038-01-19")
	etcd := etcdLine(6, "warn", "Running http and grpc server on single port. This is not recommended.", "") +
		etcdLine(7, "warn", "ID mismatch", "") +
		etcdLine(8, "warn", "request cluster ID mismatch", "")
	nodes := []cluster.Node{{
		Reachable: cluster.Got(true),
		Digests:   []cluster.LogDigest{Digest(Source{Name: cluster.KernelLog}, kernel), Digest(Source{Name: "etcd"}, etcd)},
	}}
	DropNoise(&cluster.Snapshot{Nodes: nodes})
	want := []string{"1x warning request cluster ID mismatch"}
	if diff := cmp.Diff(want, describeGroups(nodes[0].Digests...)); diff != "" {
		t.Errorf("groups (-want +got):\n%s", diff)
	}
}

func TestDropNoise(t *testing.T) {
	const hour, refused = 3600, `,"error":"dial tcp 10.0.0.2:2380: connect: connection refused"`
	newNode := func(boot int, isReady bool, kernel, etcd string) cluster.Node {
		return cluster.Node{
			Reachable: cluster.Got(true), Stage: cluster.Got(cluster.Stage{Ready: isReady}),
			Kernel:  cluster.Got(cluster.Kernel{BootedAt: bootTime.Add(time.Duration(boot) * time.Second)}),
			Digests: []cluster.LogDigest{Digest(Source{Name: cluster.KernelLog}, kernel), Digest(Source{Name: "etcd"}, etcd)},
		}
	}
	const ready, noNodeIP = "machine is running and ready", "no suitable node IP found"
	booting := kernelLine(0, "err", "ACPI Error") + talosLine(20, "pull failed")
	booted := booting + talosLine(200, ready)
	peerDown := etcdLine(hour-400, "warn", "slow fdatasync", "") + etcdLine(hour-300, "warn", "probe", refused) +
		etcdLine(hour+50, "warn", "stream closed", "")
	for _, tt := range []struct {
		name  string
		nodes []cluster.Node
		want  []string // the groups of the first node
	}{
		{name: "a healthy start", nodes: []cluster.Node{newNode(0, true, booted, etcdLine(230, "warn", "stream closed", ""))}, want: nil},
		{
			name:  "never ready",
			nodes: []cluster.Node{newNode(0, false, booting, "")},
			want:  []string{"1x error ACPI Error", "1x error [talos] pull failed"},
		},
		{
			name:  "a failure right after the start",
			nodes: []cluster.Node{newNode(0, false, booted+talosLine(210, "mount failed"), "")},
			want:  []string{"1x error [talos] mount failed"},
		},
		{name: "no node IP during the start", nodes: []cluster.Node{newNode(0, false, talosLine(5, noNodeIP)+booted, "")}, want: nil},
		{
			name:  "no node IP after the start",
			nodes: []cluster.Node{newNode(0, false, booted+talosLine(hour, noNodeIP), "")},
			want:  []string{"1x warning [talos] " + noNodeIP},
		},
		{
			name:  "a message that recurs",
			nodes: []cluster.Node{newNode(0, true, booted+talosLine(hour, "pull failed"), "")},
			want:  []string{"1x error [talos] pull failed"},
		},
		{
			name: "kernel faults",
			nodes: []cluster.Node{
				newNode(0, true, kernelLine(0, "err", "I/O error, dev sda")+booted+kernelLine(210, "err", "Out of memory"), ""),
			},
			want: []string{"1x error I/O error, dev sda", "1x error Out of memory"},
		},
		{
			name:  "a recovery in a wrapped log",
			nodes: []cluster.Node{newNode(0, true, talosLine(hour, "mount failed")+talosLine(hour+9, ready), "")},
			want:  []string{"1x error [talos] mount failed"},
		},
		{
			name:  "a peer rebooted",
			nodes: []cluster.Node{newNode(0, true, booted, peerDown), newNode(hour, true, talosLine(hour+30, ready), "")},
			want:  []string{"1x warning slow fdatasync"},
		},
		{
			name:  "a peer did not recover",
			nodes: []cluster.Node{newNode(0, true, booted, peerDown), newNode(hour, false, "", "")},
			want: []string{
				"1x warning slow fdatasync",
				"1x warning probe: dial tcp 10.0.0.2:2380: connect: connection refused [secondary]",
				"1x warning stream closed",
			},
		},
	} {
		DropNoise(&cluster.Snapshot{Nodes: tt.nodes})
		if got := describeGroups(tt.nodes[0].Digests...); !slices.Equal(got, tt.want) {
			t.Errorf("%s:\ngot  %q\nwant %q", tt.name, got, tt.want)
		}
	}
}

func TestGroupKeyDoesNotDependOnSecrets(t *testing.T) {
	key := func(secret string) string {
		return Digest(Source{Name: "kubelet"}, "login failed: token="+secret+"\n").Groups[0].Key
	}
	if a, b := key("plum"), key("pear"); a != b {
		t.Errorf("the keys are %s and %s; want equal keys", a, b)
	}
}

func TestFailedCommandIsFatalInEveryFormat(t *testing.T) {
	for _, line := range []string{
		`E1201 05:14:46.761948       1 run.go:72] "command failed" err="invalid configuration"`,
		`{"ts":1799176283013.73,"caller":"kubelet/run.go:72","msg":"command failed","err":"invalid configuration"}`,
	} {
		if groups := Digest(Source{Name: "kubelet"}, line+"\n").Groups; len(groups) != 1 || groups[0].Level != cluster.LogFatal {
			t.Errorf("%s: %+v; want a fatal error", line, groups)
		}
	}
}

func TestKernelFaultsAreKeptAtAnyLevel(t *testing.T) {
	for line, wantKept := range map[string]bool{
		"notice: [2026-03-03T12:00:00Z]: nfs: server 192.0.2.20 not responding, still trying":                 true,
		"info: [2026-03-03T12:00:00Z]: VFS: file-max limit 8192 reached":                                      true,
		"info: [2026-03-03T12:00:00Z]: e1000e eno1: NIC Link is Up 10 Mbps Half Duplex":                       true,
		"err: [2026-03-03T12:00:00Z]:  rport-1:0-2: blocked FC remote port time out: removing rport":          true,
		"info: [2026-03-03T12:00:00Z]: cni0: port 4(veth1c2d) entered blocking state":                         false,
		"info: [2026-03-03T12:00:00Z]: e1000e eno1: NIC Link is Up 1000 Mbps Full Duplex, Flow Control: None": false,
		"warning: [2026-03-03T12:00:00Z]:  ? __die_body+0x1a/0x60":                                            false,
	} {
		if groups := Digest(Source{Name: cluster.KernelLog}, "kern: "+line+"\n").Groups; (len(groups) > 0) != wantKept {
			t.Errorf("%s: %+v; want kept: %t", line, groups, wantKept)
		}
	}
}

// Talos reports the machine as ready although it could not create the kube-apiserver pod.
func TestDropNoiseKeepsErrorsOfANodeWithoutKubeAPIServer(t *testing.T) {
	serving, refusing := cluster.APIServer{Answered: true, Status: 200}, cluster.APIServer{Reason: cluster.Refused}
	for _, tt := range []struct {
		name     string
		nodeType string
		server   cluster.APIServer
		wantKept bool
	}{
		{name: "the pod does not exist", server: refusing, wantKept: true},
		{name: "only the pod's status is missing", server: serving},
		{name: "a worker", nodeType: cluster.TypeWorker, server: refusing},
	} {
		kernel := talosLine(20, "machine is running and ready") + talosLine(90, "controller failed: error parsing memory request")
		nodes := []cluster.Node{{
			Reachable: cluster.Got(true),
			Type:      cluster.Got(tt.nodeType),
			Stage:     cluster.Got(cluster.Stage{Ready: true}),
			Kernel:    cluster.Got(cluster.Kernel{BootedAt: bootTime}),
			StaticPod: cluster.Fact[cluster.APIServerPod]{Reason: cluster.Absent},
			APIServer: cluster.Got(tt.server),
			Digests:   []cluster.LogDigest{Digest(Source{Name: cluster.KernelLog}, kernel)},
		}}
		DropNoise(&cluster.Snapshot{Nodes: nodes})
		if got := describeGroups(nodes[0].Digests...); (len(got) > 0) != tt.wantKept {
			t.Errorf("%s: got %q, want the message kept: %t", tt.name, got, tt.wantKept)
		}
	}
}

func TestKubeletMessageWithAnErrorIsKeptAtAnyLevel(t *testing.T) {
	for fields, want := range map[string][]string{
		`"msg":"Failed to read pods from URL","v":0,"err":"invalid pod"`: {"1x warning Failed to read pods from URL: invalid pod"},
		`"msg":"Failed to read pods from URL","v":4,"err":"invalid pod"`: nil,
		`"msg":"Adding static pod path","v":0`:                           nil,
	} {
		if got := describeGroups(Digest(Source{Name: "kubelet"}, "{"+fields+"}\n")); !slices.Equal(got, want) {
			t.Errorf("%s: got %q; want %q", fields, got, want)
		}
	}
}

func TestDropNoiseKeepsRareMessagesOfAHealthyProgramOnlyForComparison(t *testing.T) {
	const rejected, missing = "E1201 05:14:46.761948 1 a.go:1] invalid token\n", "W1201 05:14:47.761948 1 a.go:2] missing plugin\n"
	newNode := func(isHealthy bool, log string) cluster.Node {
		digest := Digest(Source{Name: "kube-apiserver", IsHealthy: isHealthy}, log)
		return cluster.Node{Reachable: cluster.Got(true), Digests: []cluster.LogDigest{digest}}
	}
	for _, tt := range []struct {
		name  string
		nodes []cluster.Node
		want  []string // the groups of the first node
	}{
		{name: "all are healthy", nodes: []cluster.Node{newNode(true, rejected), newNode(true, rejected)}},
		{name: "many errors", nodes: []cluster.Node{newNode(true, strings.Repeat(rejected, ManyErrors))}, want: []string{"20x error invalid token"}},
		{name: "many warnings", nodes: []cluster.Node{newNode(true, strings.Repeat(missing, ManyErrors))}},
		{
			name:  "a failing peer has one of the messages",
			nodes: []cluster.Node{newNode(true, rejected+missing), newNode(false, rejected)},
			want:  []string{"1x error invalid token"},
		},
	} {
		DropNoise(&cluster.Snapshot{Nodes: tt.nodes})
		if got := describeGroups(tt.nodes[0].Digests...); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %q; want %q", tt.name, got, tt.want)
		}
	}
}
