package rules_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TestNodeFaultDiagnoses covers node and kube-apiserver faults that operators reported, and similar faults.
// The doctor's output is in testdata/doctor-nodes.txt.
func TestNodeFaultDiagnoses(t *testing.T) {
	portFiltered := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.APIServer = cluster.Got(cluster.APIServer{Reason: cluster.NoConnection, Error: "no connection within 5s"})
			n.Apid = cluster.Got(cluster.Certificate{Fingerprint: fmt.Sprint("t", i)})
		})
	}
	refuses := func(i int) snap.Change {
		return snap.SetNodeResponse(i, cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"})
	}
	vipPortFiltered := snap.EditVIP(func(v *cluster.VIP) {
		v.APIServer = cluster.Got(cluster.APIServer{Reason: cluster.NoConnection, Error: "no connection within 5s"})
		v.Apid = cluster.Got(cluster.Certificate{Fingerprint: "t1"})
	})
	hanging := cluster.APIServer{Reason: cluster.Silent, Error: "no answer within 5s"}
	hangs := func(i int) snap.Change { return snap.SetNodeResponse(i, hanging) }
	vipRefuses := snap.SetVIPResponse(cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"})
	kubeletInState := func(i int, state string, ago time.Duration) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			snap.SetService("kubelet", state, false)(n)
			n.Services.Value[1].Since = snap.TestTime.Add(-ago)
		})
	}
	// servicesWaiting stops a node's etcd and kubelet with the given Talos messages.
	servicesWaiting := func(i int, etcd, kubelet string) snap.Change {
		return func(s *cluster.Snapshot) {
			snap.EtcdStopped(i)(s)
			snap.SetCampaigningLinks(i)(s)
			n := &s.Nodes[i-1]
			n.Services = cluster.Got([]cluster.Service{
				{ID: "etcd", State: "Waiting", Why: etcd},
				{ID: "kubelet", State: "Waiting", Why: kubelet},
			})
			n.Stage = cluster.Got(cluster.Stage{Stage: "running", Unmet: []string{"services: etcd not running, kubelet not running"}})
		}
	}
	restartMessage := func(id, why string) string {
		return "Error running Containerd(" + id + "), going to restart forever: " + fmt.Sprintf(why, id)
	}
	servicesFailWith := func(i int, why string) snap.Change {
		return servicesWaiting(i, restartMessage("etcd", why), restartMessage("kubelet", why))
	}
	imagePullError := `Failed to run pre stage: failed to pull image "ghcr.io/siderolabs/kubelet:v1.34.1": TLS handshake timeout`
	expired := snap.APIServerResponse(1, 200)
	expired.Certificate.NotAfter = snap.TestTime.Add(-48 * time.Hour)
	rebooting, upgrading := snap.SetStage(3, cluster.Stage{Stage: "rebooting"}), snap.SetStage(3, cluster.Stage{Stage: "upgrading"})
	expectProblems(t, "doctor-nodes.txt", []doctorCase{
		{
			name:     "two nodes lost power together",
			snapshot: snap.Healthy(3, snap.BootedAfterCrash(1, 1, 9*time.Hour), snap.BootedAfterCrash(2, 1, 9*time.Hour)),
			problems: "note nodes-up [cp-1 cp-2]",
		},
		{
			name:     "a UPS shut down two nodes",
			snapshot: snap.Healthy(3, snap.BootedAfterShutdown(1), snap.BootedAfterShutdown(2)),
			problems: "note nodes-up [cp-1 cp-2]",
		},
		{name: "one node was shut down", snapshot: snap.Healthy(3, snap.BootedAfterShutdown(1)), problems: ""},
		{
			name:     "a kubelet is not listening on its health port yet",
			snapshot: snap.Healthy(3, snap.KubeletWaiting(3, "Health check failed: dial tcp 127.0.0.1:10248: connect: connection refused")),
			problems: "fail kubelet-runs [cp-3]",
		},
		// Unreachable nodes.
		{
			name: "port 50000 is filtered on one node",
			snapshot: snap.Healthy(3,
				snap.TalosAPIDown(3),
				snap.EditNode(3, func(n *cluster.Node) { n.Reachable = snap.Missing[bool](cluster.NoConnection) }),
			),
			problems: "fail nodes-answer [cp-3]",
		},
		{
			name:     "the Talos API is down on a node that etcd needs for quorum",
			snapshot: snap.Healthy(3, snap.PoweredOff(2), snap.TalosAPIDown(3)),
			problems: "fail nodes-answer [cp-2]; fail nodes-answer [cp-3]",
		},
		{
			name: "one node hangs",
			snapshot: snap.Healthy(3,
				snap.PoweredOff(3),
				snap.EditNode(3, func(n *cluster.Node) { n.Reachable = snap.Missing[bool](cluster.Silent) }),
			),
			problems: "fail nodes-answer [cp-3]",
		},
		{
			// siderolabs/talos#10269
			name:     "a node accepts TCP connections, but no service responds",
			snapshot: snap.Healthy(3, snap.Down(3, cluster.Silent)),
			problems: "fail nodes-answer [cp-3]",
		},
		{
			name: "one node hangs, and a firewall hides a ready node that gives etcd quorum",
			snapshot: snap.Healthy(3, snap.Down(1, cluster.Silent), snap.EtcdStarting(2), snap.EditNode(3, func(n *cluster.Node) {
				*n = cluster.Node{Name: n.Name, Addr: n.Addr, Reachable: snap.Missing[bool](cluster.NoConnection), APIServer: n.APIServer}
			})),
			problems: "fail nodes-answer [cp-1]; fail nodes-answer [cp-3]; fail etcd-one-leader [cp-2]",
		},
		{
			name:     "a node is unreachable from this machine, but acknowledges the leader's traffic",
			snapshot: snap.Healthy(3, snap.Down(3, cluster.NoConnection), snap.PeerTrafficAcknowledged(1)),
			problems: "fail nodes-answer [cp-3]",
		},
		{
			name: "all nodes accept connections but time out, as after a storage failure",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(func(i int) snap.Change { return snap.Down(i, cluster.Silent) }),
				snap.SetVIPResponse(hanging),
			),
			problems: "fail nodes-answer [cp-1 cp-2 cp-3]",
		},
		{
			name: "a slow disk makes a node's kube-apiserver unready",
			snapshot: snap.Healthy(3,
				snap.SetEtcdResponseTime(1, 0.01),
				snap.SetEtcdResponseTime(2, 3.1),
				snap.SetEtcdResponseTime(3, 0.01),
				snap.SetNodeResponse(2, snap.APIServerResponse(2, 500)),
			),
			problems: "fail etcd-voters-healthy [cp-2]",
		},
		{
			name: "some Talos API requests time out",
			snapshot: snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) { // siderolabs/talos#8049
				*n = cluster.Node{
					Name:      n.Name,
					Addr:      n.Addr,
					Reachable: n.Reachable,
					Version:   n.Version,
					APIServer: n.APIServer,
					Stage:     snap.Missing[cluster.Stage](cluster.Silent),
					Addresses: snap.Missing[[]cluster.Address](cluster.Silent),
					Services:  snap.Missing[[]cluster.Service](cluster.Silent),
					Etcd:      snap.Missing[cluster.EtcdStatus](cluster.Silent),
					Members:   snap.Missing[[]cluster.Member](cluster.Silent),
				}
			})),
			problems: "warn nodes-answer [cp-2]",
		},
		{
			name: "one node refuses connections",
			snapshot: snap.Healthy(3,
				snap.PoweredOff(3),
				snap.EditNode(3, func(n *cluster.Node) { n.Reachable = snap.Missing[bool](cluster.Refused) }),
			),
			problems: "fail nodes-answer [cp-3]",
		},
		{
			name:     "another service responds at a node's address",
			snapshot: snap.Healthy(3, snap.Down(3, cluster.Failed)),
			problems: "fail nodes-answer [cp-3]",
		},
		{
			name: "a node is unreachable, and peer connections were not collected",
			snapshot: snap.Healthy(3, snap.Down(3, cluster.NoConnection), snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) { n.Peers = cluster.Fact[[]cluster.Connection]{} })
			})),
			problems: "fail nodes-answer [cp-3]",
		},
		{
			name: "no node is reachable from this machine",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(snap.PoweredOff),
				snap.SetVIPResponse(cluster.APIServer{Reason: cluster.NoConnection, Error: "no route"}),
				func(s *cluster.Snapshot) { s.Endpoints = nil },
			),
			problems: "fail nodes-answer [cp-1 cp-2 cp-3]",
		},

		// A node without its configuration, and one whose certificate is not accepted.
		{
			name:     "maintenance mode",
			snapshot: snap.Healthy(3, snap.PoweredOff(3), snap.Down(3, cluster.Maintenance)),
			problems: "fail nodes-answer [cp-3]",
		},
		{
			name:     "a node's certificate is rejected, and the other clocks match the local clock",
			snapshot: snap.Healthy(3, snap.Down(3, cluster.WrongCertificate)),
			problems: "fail nodes-answer [cp-3]",
		},
		{
			name: "a node was installed with different secrets",
			snapshot: snap.Healthy(3, snap.PoweredOff(3), snap.EditNode(3, func(n *cluster.Node) { // siderolabs/talos#12575
				n.Reachable = snap.Missing[bool](cluster.WrongCertificate)
				n.Apid = cluster.Got(cluster.Certificate{
					Fingerprint: "t3",
					DNSNames:    []string{"cp-3"},
				})
			})),
			problems: "fail nodes-answer [cp-3]",
		},
		{
			name: "a node's certificate is rejected, and the other clocks are 13 hours behind",
			snapshot: snap.Healthy(3,
				snap.Down(3, cluster.WrongCertificate),
				snap.SetClockOffset(1, -13*3600, 0),
				snap.SetClockOffset(2, -13*3600, 0),
			),
			problems: "fail nodes-answer [cp-3]; note clocks-agree []",
		},
		{
			name: "a node's clock is a year ahead, so its peers reject its certificate",
			snapshot: snap.Healthy(3,
				snap.SetClockOffset(3, 365*86400, 0),
				snap.EditNode(3, snap.SetService("etcd", "Running", false)),
				snap.EtcdError(3, "remote error: tls: bad certificate"),
				snap.EditNode(3, func(n *cluster.Node) { n.Etcd = snap.Missing[cluster.EtcdStatus](cluster.Silent) }),
			),
			problems: "fail clocks-agree [cp-3]",
		},
		{
			name: "a node's certificate is rejected, and all clocks are unknown",
			snapshot: snap.Healthy(3, snap.Down(3, cluster.WrongCertificate), snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) { n.Clock = snap.Missing[cluster.Clock](cluster.Silent) })
			})),
			problems: "fail nodes-answer [cp-3]; warn time-server-answers [cp-1 cp-2]",
		},
		{
			name:     "a wrong local clock makes a kube-apiserver certificate appear expired",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change { return snap.SetClockOffset(i, -400*86400, 0) })),
			problems: "note clocks-agree []",
		},

		// Nodes that are shutting down, and a restarting kubelet.
		{
			name:     "a reboot has just begun",
			snapshot: snap.Healthy(3, rebooting, kubeletInState(3, "Stopping", time.Minute)),
			problems: "fail nodes-up [cp-3]",
		},
		{
			name:     "a reboot hangs after the kubelet has stopped",
			snapshot: snap.Healthy(3, rebooting, kubeletInState(3, "Finished", time.Hour)),
			problems: "fail nodes-up [cp-3]",
		},
		{
			name: "a rebooting node's clock is an hour ahead of the local clock",
			snapshot: snap.Healthy(1,
				snap.SetStage(1, cluster.Stage{Stage: "rebooting"}),
				snap.SetClockOffset(1, 3600, 0),
				kubeletInState(1, "Stopping", -59*time.Minute),
			),
			problems: "fail nodes-up [cp-1]; note clocks-agree []",
		},
		{
			name:     "a node is upgrading after the others were upgraded",
			snapshot: snap.Healthy(3, upgrading, snap.SetTalosReleaseOnMetal(3, "v1.13.8"), kubeletInState(3, "Stopping", time.Minute)),
			problems: "fail nodes-up [cp-3]",
		},
		{
			name:     "an upgrade hangs",
			snapshot: snap.Healthy(3, upgrading, kubeletInState(3, "Stopping", time.Hour)),
			problems: "fail nodes-up [cp-3]",
		},
		{
			name: "a kubelet is restarting",
			snapshot: snap.Healthy(3,
				kubeletInState(3, "Preparing", 3*time.Second),
				snap.SetCampaigningLinks(3),
				snap.APIServerPodUnknown(3, cluster.Absent),
				snap.SetStage(3, cluster.Stage{Stage: "running", Unmet: []string{"services: kubelet not running"}}),
			),
			problems: "warn kubelet-runs [cp-3]",
		},

		{
			name: "a kubelet waits for a restarting container runtime",
			snapshot: snap.Healthy(3,
				kubeletInState(3, "Waiting", 3*time.Second),
				snap.SetCampaigningLinks(3),
				snap.APIServerPodUnknown(3, cluster.Absent),
				snap.EditNode(3, func(n *cluster.Node) {
					n.Services.Value[1].Why = `Waiting for service "cri" to be "up"`
					n.Stage = cluster.Got(cluster.Stage{Stage: "running", Unmet: []string{"services: kubelet not running"}})
				}),
			),
			problems: "warn kubelet-runs [cp-3]",
		},

		{
			name: "an extension waits for its configuration",
			snapshot: snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) { // siderolabs/talos#12764
				n.Services.Value = append(slices.Clone(n.Services.Value),
					cluster.Service{ID: "ext-tailscale", State: "Waiting", Why: "Waiting for extension service config"},
				)
				n.Stage = cluster.Got(cluster.Stage{Stage: "running", Unmet: []string{"services: ext-tailscale not running"}})
			})),
			problems: "warn nodes-ready [cp-2]",
		},

		{
			// siderolabs/talos#14373
			name:     "an extension waits for a device and blocks the boot",
			snapshot: snap.Healthy(3, snap.BlockedBoot(3)),
			problems: "fail nodes-ready [cp-3]",
		},
		{
			name: "a node was deleted from Kubernetes",
			snapshot: snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) { // kubernetes/kubernetes#71398
				n.KubernetesReady = snap.Missing[bool](cluster.Absent)
				n.Stage.Value = cluster.Stage{Stage: "running", Unmet: []string{"nodeReady: node \"cp-2\" status is not available yet"}}
			})),
			problems: "fail nodes-ready [cp-2]",
		},

		// A node that rebooted unexpectedly.
		{
			name:     "a node has just crashed for the first time",
			snapshot: snap.Healthy(3, snap.BootedAfterCrash(3, 1, 24*time.Hour)),
			problems: "note nodes-up [cp-3]",
		},
		{
			name:     "a node crashes every two hours",
			snapshot: snap.Healthy(3, snap.BootedAfterCrash(3, 9, 2*time.Hour)),
			problems: "note nodes-up [cp-3]",
		},
		{
			name:     "all nodes lost power",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change { return snap.BootedAfterCrash(i, 1, 24*time.Hour) })),
			problems: "note nodes-up [cp-1 cp-2 cp-3]",
		},

		// Services that fail for a common reason.
		{
			// siderolabs/talos#7786
			name:     "no container can start",
			snapshot: snap.Healthy(3, servicesFailWith(3, `failed to create task: "%s": failed to start shim: mkdir /var: file exists`)),
			problems: "fail kubelet-runs [cp-3]",
		},
		{
			name:     "etcd and the kubelet fail with I/O errors",
			snapshot: snap.Healthy(3, servicesFailWith(3, `failed to clean up task "%s": failed rootfs umount: input/output error`)),
			problems: "fail nodes-up [cp-3]",
		},
		{
			// siderolabs/talos#4857
			name:     "etcd and the kubelet are killed",
			snapshot: snap.Healthy(3, servicesFailWith(3, `task "%s" failed: exit code 137`)),
			problems: "fail etcd-voters-healthy [cp-3]; fail kubelet-runs [cp-3]",
		},
		{
			// siderolabs/extensions#1091
			name:     "a node has no suitable address",
			snapshot: snap.Healthy(3, servicesWaiting(3, "Waiting for etcd spec", "Waiting for nodename, kubelet spec")),
			problems: "fail kubelet-runs [cp-3]",
		},
		{
			name: "the node's address is in the service subnet, so Talos does not start the kubelet",
			snapshot: snap.Healthy(1,
				snap.NoVIPs,
				servicesWaiting(1, "Waiting for etcd spec", ""),
				snap.EditNode(1, func(n *cluster.Node) { // siderolabs/talos#8882
					n.Addr, n.Services.Value[1].State = netip.MustParseAddr("10.100.0.100"), "Initialized"
					n.Addresses.Value = []cluster.Address{{Prefix: netip.MustParsePrefix("10.100.0.100/24"), Link: "eth0"}}
					n.NodeIPs = snap.Missing[[]netip.Addr](cluster.Absent)
					n.Apid = cluster.Got(cluster.Certificate{
						Fingerprint: "t1",
						Addresses:   []netip.Addr{netip.MustParseAddr("127.0.0.1")},
					})
				}),
			),
			problems: "fail kubelet-runs [cp-1]; fail vip-configured-alike []",
		},
		{
			name: "the pod subnet overlaps the node network",
			snapshot: snap.Healthy(3,
				servicesWaiting(3, "Waiting for etcd spec", "Waiting for nodename, kubelet spec"),
				snap.EditNode(3, func(n *cluster.Node) {
					n.Apid = cluster.Got(cluster.Certificate{Fingerprint: "t3", Addresses: []netip.Addr{netip.MustParseAddr("127.0.0.1")}})
				}),
			),
			problems: "fail kubelet-runs [cp-3]",
		},
		{
			name: "the container runtime and the kubelet hang",
			snapshot: snap.Healthy(3, snap.EditNode(3, func(n *cluster.Node) {
				n.Services.Value = []cluster.Service{
					n.Services.Value[0],
					{ID: "cri", State: "Running", HealthKnown: true},
					{ID: "kubelet", State: "Running", HealthKnown: true},
				}
				n.KubernetesReady.Value = false
				n.Stage.Value = cluster.Stage{
					Stage: "running",
					Unmet: []string{"services: cri not healthy, kubelet not healthy", "nodeReady: node \"cp-3\" is not ready"},
				}
			})),
			problems: "fail kubelet-runs [cp-3]",
		},
		{
			name: "Talos has not started the kubelet",
			snapshot: snap.Healthy(3,
				snap.SetCampaigningLinks(3),
				snap.APIServerPodUnknown(3, cluster.Absent),
				refuses(3),
				snap.SetKubeletState(3, "Initialized"),
			),
			problems: "fail kubelet-runs [cp-3]",
		},
		{
			name: "etcd waits for its PKI, so it has no log and no data to lose",
			snapshot: snap.Healthy(3,
				snap.EtcdStopped(3),
				snap.EditNode(3, func(n *cluster.Node) { n.Services.Value[0].Why = "Waiting for etcd PKI" }),
			),
			problems: "fail etcd-voters-healthy [cp-3]",
		},
		{
			// siderolabs/talos#14216
			name:     "the kernel's mount limit is reached",
			snapshot: snap.Healthy(3, snap.MountLimitReached(3)),
			problems: "fail kubelet-runs [cp-3]",
		},
		{
			name: "a directory that the kubelet mounts is missing",
			snapshot: snap.Healthy(3, snap.EditNode(3, func(n *cluster.Node) {
				n.Services.Value = []cluster.Service{
					n.Services.Value[0],
					{
						ID:    "kubelet",
						State: "Waiting",
						Why: restartMessage(
							"kubelet",
							`failed to create task: "%s": failed to create shim task: error mounting "/var/mnt/a" to rootfs at "/var/mnt/a": no such file or directory`,
						),
					},
				}
			})),
			problems: "fail kubelet-runs [cp-3]",
		},
		{
			name: "the volumes of all nodes are locked",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change { // siderolabs/talos#13383
				return servicesWaiting(i,
					`Waiting for volume "/var/lib" to be mounted, volume "ETCD" to be mounted`,
					`Waiting for volume "/var/lib" to be mounted`,
				)
			}), snap.VIPUnreachable, snap.ReleaseVIP()),
			problems: "fail kubelet-runs [cp-1 cp-2 cp-3]",
		},
		{
			name: "the volumes of two nodes are locked",
			snapshot: snap.Healthy(3,
				servicesWaiting(2,
					`Waiting for volume "/var/lib" to be mounted, volume "ETCD" to be mounted`,
					`Waiting for volume "/var/lib" to be mounted`,
				),
				servicesWaiting(3,
					`Waiting for volume "/var/lib" to be mounted, volume "ETCD" to be mounted`,
					`Waiting for volume "/var/lib" to be mounted`,
				),
				snap.Leaderless(1),
				snap.VIPUnreachable,
				snap.ReleaseVIP(),
			),
			problems: "fail kubelet-runs [cp-2 cp-3]",
		},
		{
			name:     "some connections to one node stall",
			snapshot: snap.Healthy(3, snap.TalosAPITimesOutDirectly(3)),
			problems: "warn nodes-answer [cp-3]",
		},
		{
			// siderolabs/talos#9271
			name:     "etcd and the kubelet wait for a service that has exited",
			snapshot: snap.Healthy(3, servicesWaiting(3, `Waiting for service "cri" to be "up"`, `Waiting for service "cri" to be "up"`)),
			problems: "fail kubelet-runs [cp-3]",
		},
		{
			name: "a kubelet exits as soon as it starts",
			snapshot: snap.Healthy(3,
				snap.SetCampaigningLinks(3),
				snap.APIServerPodUnknown(3, cluster.Absent),
				refuses(3),
				snap.EditNode(3, func(n *cluster.Node) { // siderolabs/talos#7977
					n.Services.Value = []cluster.Service{
						n.Services.Value[0],
						{
							ID:    "kubelet",
							State: "Waiting",
							Since: snap.TestTime.Add(-3 * time.Second),
							Why:   restartMessage("kubelet", `task "%s" failed: exit code 1`),
						},
					}
				}),
			),
			problems: "fail kubelet-runs [cp-3]",
		},
		{
			name: "etcd reports too many learners after an upgrade",
			snapshot: snap.Healthy(3,
				snap.EtcdStopped(3),
				snap.SetTalosReleaseOnMetal(3, "v1.14.2"),
				snap.SetTalosReleaseOnMetal(1, "v1.14.1"),
				snap.SetTalosReleaseOnMetal(2, "v1.14.1"),
				snap.EtcdError(3, "discovery failed: membership: too many learner members in cluster"),
			), // etcd-io/etcd#19557
			problems: "fail etcd-voters-healthy [cp-3]; warn versions-alike [cp-3]",
		},
		{
			name: "a new node cannot pull the etcd image, and Talos has stopped retrying",
			snapshot: snap.Healthy(3,
				snap.NonMember(3, "Failed"),
				snap.SetStage(3, cluster.Stage{Stage: "booting", Unmet: []string{"services: etcd not running"}}),
				snap.EditNode(3, func(n *cluster.Node) {
					n.Services.Value[0].Why, n.Services.Value[0].Since = imagePullError, snap.TestTime.Add(-4*time.Minute)
				}),
				snap.EtcdError(3, imagePullError),
			),
			problems: "fail etcd-members-agree [cp-3]",
		},
		{
			name: "all kubelets reject an unknown flag",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change { // siderolabs/talos#7977
				return snap.EditNode(i, func(n *cluster.Node) {
					n.Services.Value = []cluster.Service{
						n.Services.Value[0],
						{ID: "kubelet", State: "Waiting", Why: restartMessage("kubelet",
							`task "%s" failed: exit code 1 (last log "E1217 09:41:1`+fmt.Sprint(i)+`.601011 8162`+fmt.Sprint(i)+
								` run.go:72] \"command failed\" err=\"failed to parse kubelet flag: unknown flag: --rotate-server-certificate\"")`)},
					}
				})
			})),
			problems: "fail kubelet-runs [cp-1 cp-2 cp-3]",
		},
		{
			name: "the etcd and kubelet image pulls have been pending for 14 minutes",
			snapshot: snap.Healthy(1,
				servicesWaiting(1, "", ""),
				refuses(1),
				snap.VIPUnreachable,
				snap.ReleaseVIP(),
				snap.EditNode(1, func(n *cluster.Node) { // siderolabs/talos#12214
					for i := range n.Services.Value {
						n.Services.Value[i].State, n.Services.Value[i].Since = "Preparing", snap.TestTime.Add(-14*time.Minute)
					}
				}),
			),
			problems: "fail kubelet-runs [cp-1]",
		},
		{
			name: "one node waits for etcd data, and the others are in maintenance mode",
			snapshot: snap.Healthy(3,
				snap.NonMember(1, "Preparing"),
				snap.ReleaseVIP(),
				snap.VIPUnreachable,
				snap.Down(2, cluster.Maintenance),
				snap.Down(3, cluster.Maintenance),
			), // siderolabs/talos#9128
			problems: "fail nodes-answer [cp-2 cp-3]; fail etcd-bootstrapped [cp-1]",
		},
		{
			name: "no kubelet image can be pulled after a power outage",
			snapshot: snap.Healthy(3,
				snap.SetUptimeOnAll(90*time.Second),
				snap.VIPUnreachable,
				snap.ReleaseVIP(),
				snap.ForEachNode(func(i int) snap.Change {
					return func(s *cluster.Snapshot) {
						snap.SetCampaigningLinks(i)(s)
						s.Nodes[i-1].Services.Value = slices.Clone(s.Nodes[i-1].Services.Value)
						s.Nodes[i-1].Services.Value[1] = cluster.Service{ID: "kubelet", State: "Failed", Why: imagePullError}
					}
				}),
			),
			problems: "fail kubelet-runs [cp-1 cp-2 cp-3]",
		},

		// kube-apiservers that are not serving.
		{
			// kubernetes/kubernetes#138391
			name:     "the kube-apiserver pod has failed",
			snapshot: snap.Healthy(3, refuses(3), snap.SetAPIServerPodPhase(3, "Failed")),
			problems: "fail apiserver-ready [cp-3]",
		},
		{
			// siderolabs/talos#6633
			name: "the only node's kubelet starts no pods",
			snapshot: snap.Healthy(1,
				refuses(1),
				snap.APIServerPodUnknown(1, cluster.Absent),
				snap.SetCampaigningLinks(1),
				snap.ReleaseVIP(),
				snap.VIPUnreachable,
				snap.EditNode(1, func(n *cluster.Node) { n.KubernetesReady.Value = false }),
			),
			problems: "fail apiserver-ready [cp-1]; note etcd-quorum []",
		},
		{
			name:     "the VIP owner's kubelet does not start the kube-apiserver",
			snapshot: snap.Healthy(3, refuses(1), snap.APIServerPodUnknown(1, cluster.Absent), vipRefuses),
			problems: "fail apiserver-ready [cp-1]",
		},
		{
			name: "no kubelet starts the kube-apiserver",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(refuses),
				vipRefuses,
				snap.ForEachNode(func(i int) snap.Change { return snap.APIServerPodUnknown(i, cluster.Absent) }),
				snap.ForEachNode(func(i int) snap.Change {
					return snap.EditNode(i, func(n *cluster.Node) { n.KubernetesReady.Value = false })
				}),
			),
			problems: "fail apiserver-ready [cp-1 cp-2 cp-3]",
		},
		{
			// siderolabs/talos#13445
			name:     "no node has a kube-apiserver pod definition after an upgrade",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.NoAPIServerDefinition), vipRefuses),
			problems: "fail apiserver-ready [cp-1 cp-2 cp-3]",
		},
		{
			name: "a kube-apiserver is repeatedly OOM-killed",
			snapshot: snap.Healthy(3, refuses(3), snap.EditNode(3, func(n *cluster.Node) { // kubernetes/kubernetes#105265
				n.StaticPod.Value = cluster.APIServerPod{
					Phase:    "Running",
					Restarts: 25,
					Ended:    cluster.ContainerEnd{Reason: "OOMKilled", ExitCode: 137},
				}
			})),
			problems: "fail apiserver-ready [cp-3]",
		},
		{
			name: "all kube-apiservers are OOM-killed in turn",
			snapshot: snap.Healthy(3,
				refuses(1),
				vipRefuses,
				snap.ForEachNode(func(i int) snap.Change { // SovereignCloudStack/k8s-cluster-api-provider#516
					return snap.EditNode(i, func(n *cluster.Node) {
						n.StaticPod.Value = cluster.APIServerPod{
							Phase:    "Running",
							Ready:    i > 1,
							Restarts: 25 + i,
							Ended: cluster.ContainerEnd{
								Reason:   "OOMKilled",
								ExitCode: 137,
								At:       snap.TestTime.Add(-time.Duration(i) * time.Minute),
							},
						}
					})
				}),
			),
			problems: "fail apiserver-ready [cp-1 cp-2 cp-3]",
		},
		{
			name: "a kube-apiserver exits soon after each start",
			snapshot: snap.Healthy(3, refuses(3), snap.EditNode(3, func(n *cluster.Node) {
				n.StaticPod.Value = cluster.APIServerPod{
					Phase:    "Running",
					Restarts: 9,
					Ended:    cluster.ContainerEnd{Reason: "Error", ExitCode: 1, At: snap.TestTime.Add(-time.Minute)},
				}
			})),
			problems: "fail apiserver-ready [cp-3]",
		},
		{
			name: "a kube-apiserver has exited three times",
			snapshot: snap.Healthy(3, refuses(3), snap.EditNode(3, func(n *cluster.Node) {
				n.StaticPod.Value = cluster.APIServerPod{
					Phase:    "Running",
					Restarts: 3,
					Ended:    cluster.ContainerEnd{Reason: "Error", ExitCode: 1, At: snap.TestTime.Add(-time.Minute)},
				}
			})),
			problems: "fail apiserver-ready [cp-3]",
		},
		{
			// siderolabs/talos#5132
			name:     "a volume of the kube-apiserver pod cannot be created",
			snapshot: snap.Healthy(3, refuses(3), snap.SetAPIServerPodPhase(3, "Pending")),
			problems: "fail apiserver-ready [cp-3]",
		},
		{
			// kubernetes/kops#12620
			name:     "all kube-apiserver certificates have expired",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change { return snap.SetNodeResponse(i, expired) })),
			problems: "fail apiserver-certificate-lasts [cp-1 cp-2 cp-3]",
		},
		{
			name: "Talos cannot read the node status, and Kubernetes reports the nodes as ready",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change { // siderolabs/talos#9991
				return snap.SetStage(i, cluster.Stage{Stage: "running", Unmet: []string{"nodeReady: node status is not available yet"}})
			})),
			problems: "warn nodes-ready [cp-1 cp-2 cp-3]",
		},
		{
			name: "no controller manager runs",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change { // kyverno/kyverno#1780
				return snap.SetStage(i,
					cluster.Stage{
						Stage: "running",
						Unmet: []string{"staticPods: kube-system/kube-controller-manager-" + snap.NodeName(i) + " not ready"},
					},
				)
			})),
			problems: "fail nodes-ready [cp-1 cp-2 cp-3]",
		},
		{
			name: "the kube-apiservers of the owner and of a candidate are not ready",
			snapshot: snap.Healthy(3,
				snap.SetNodeResponse(1, snap.APIServerResponse(1, 500)),
				snap.SetVIPResponse(snap.APIServerResponse(1, 500)),
				snap.SetNodeResponse(3, snap.APIServerResponse(3, 500)),
			),
			problems: "fail apiserver-ready [cp-1 cp-3]",
		},
		{
			name: "the owner's kube-apiserver is not ready, and a candidate is in another subnet",
			snapshot: snap.Healthy(3,
				snap.SetNodeResponse(1, snap.APIServerResponse(1, 500)),
				snap.SetVIPResponse(snap.APIServerResponse(1, 500)),
				snap.InOtherSubnet(3),
			),
			problems: "fail apiserver-ready [cp-1]; fail vip-segment [cp-3]",
		},

		// Port 6443 from this machine.
		{
			name:     "port 6443 is filtered on all nodes",
			snapshot: snap.Healthy(3, snap.ForEachNode(portFiltered), vipPortFiltered),
			problems: "note apiserver-ready [cp-1 cp-2 cp-3]",
		},
		{
			name: "port 6443 is filtered on all nodes, and the VIP owner is unreachable",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(portFiltered),
				snap.Down(1, cluster.NoConnection),
				snap.SetVIPResponse(cluster.APIServer{Reason: cluster.NoConnection, Error: "no connection"}),
			),
			problems: "fail nodes-answer [cp-1]; note apiserver-ready [cp-2 cp-3]",
		},
		{name: "port 6443 is filtered on one node", snapshot: snap.Healthy(3, portFiltered(2)), problems: "fail apiserver-ready [cp-2]"},
		{
			name:     "port 6443 is filtered on the VIP owner",
			snapshot: snap.Healthy(3, portFiltered(1), vipPortFiltered),
			problems: "fail apiserver-ready [cp-1]",
		},
		{
			name:     "port 6443 is filtered on one node, and its pod is not ready",
			snapshot: snap.Healthy(3, portFiltered(2), snap.SetAPIServerPodPhase(2, "Running")),
			problems: "fail apiserver-ready [cp-2]",
		},
		{
			name:     "all kube-apiservers refuse connections, although their pods are ready",
			snapshot: snap.Healthy(3, snap.ForEachNode(refuses), vipRefuses),
			problems: "fail apiserver-ready [cp-1 cp-2 cp-3]",
		},
		{
			name:     "all kube-apiservers time out, although their pods are ready",
			snapshot: snap.Healthy(3, snap.ForEachNode(hangs), snap.SetVIPResponse(hanging)),
			problems: "warn apiserver-ready [cp-1 cp-2 cp-3]",
		},
		{name: "port 6443 is filtered only on the VIP", snapshot: snap.Healthy(3, vipPortFiltered), problems: "note vip-answers []"},
		{
			name: "the VIP accepts connections, but requests time out",
			snapshot: snap.Healthy(3,
				snap.SetVIPResponse(cluster.APIServer{
					Reason: cluster.Silent,
					Error:  "no response from 192.0.2.50:6443 within 2.5s",
					Tried:  8,
					Lost:   8,
				}),
			),
			problems: "fail vip-answers [cp-1]",
		},
		{name: "only the VIP refuses connections", snapshot: snap.Healthy(3, vipRefuses), problems: "fail vip-answers [cp-1]"},

		// Client paths to the Kubernetes API.
		{
			name: "KubePrism is disabled on all nodes, and the endpoint is a DNS name",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) { n.KubePrism.Value, n.Endpoint.Value = false, "https://k8s.example:6443" })
			})),
			problems: "note vip-used [cp-1 cp-2 cp-3]",
		},
		{
			name:     "an upgrade has stopped at an unhealthy node",
			snapshot: snap.Healthy(3, snap.SetTalosRelease(3, "v1.14.9"), refuses(3)),
			problems: "fail apiserver-ready [cp-3]; warn versions-alike [cp-3]",
		},
		{name: "the endpoint resolves to the VIP", snapshot: snap.Healthy(3, snap.EndpointResolvesTo("192.0.2.50")), problems: ""},
		{
			name:     "the endpoint resolves to one node",
			snapshot: snap.Healthy(3, snap.EndpointResolvesTo("192.0.2.2")),
			problems: "warn vip-used []",
		},
		{
			name:     "the endpoint resolves to all nodes",
			snapshot: snap.Healthy(3, snap.EndpointResolvesTo("192.0.2.1", "192.0.2.2", "192.0.2.3")),
			problems: "note vip-used []",
		},
		{name: "the endpoint does not resolve", snapshot: snap.Healthy(3, snap.EndpointResolvesTo()), problems: "warn vip-used []"},
		{
			name:     "the endpoint does not resolve, and the kubeconfig uses it",
			snapshot: snap.Healthy(3, snap.EndpointResolvesTo(), func(s *cluster.Snapshot) { s.Kubeconfig = s.ClusterEndpoint }),
			problems: "fail vip-used []",
		},
		{
			name: "the kubeconfig points to a powered-off node",
			snapshot: snap.Healthy(3, snap.PoweredOff(2), func(s *cluster.Snapshot) {
				s.Kubeconfig = &cluster.Endpoint{Name: "https://192.0.2.2:6443", Addresses: []netip.Addr{snap.NodeAddr(2)}}
			}),
			problems: "fail nodes-answer [cp-2]",
		},
		{
			name:     "the endpoint still resolves to a former node",
			snapshot: snap.Healthy(3, snap.EndpointResolvesTo("192.0.2.50", "192.0.2.9")),
			problems: "warn vip-used []",
		},
		{
			name:     "the endpoint resolves to an unknown address that may belong to a powered-off node",
			snapshot: snap.Healthy(3, snap.EndpointResolvesTo("192.0.2.50", "192.0.2.9"), snap.PoweredOff(3)),
			problems: "fail nodes-answer [cp-3]",
		},
		{
			name:     "without a VIP, a proxy at the endpoint terminates TLS",
			snapshot: snap.Healthy(3, snap.NoVIPs, snap.ExternalClusterEndpoint(404, "proxy.example")),
			problems: "fail vip-used []",
		},
		{
			name:     "a proxy serves the API with a certificate for the endpoint's name",
			snapshot: snap.Healthy(3, snap.NoVIPs, snap.ExternalClusterEndpoint(200, "*.example")),
			problems: "",
		},
		{
			name: "a proxy at the endpoint passes TLS through",
			snapshot: snap.Healthy(3,
				snap.NoVIPs,
				snap.ExternalClusterEndpoint(200, "kubernetes"),
				snap.SetNodeResponse(2, snap.EndpointResponse(200, "kubernetes")),
			),
			problems: "",
		},
		{
			name:     "another cluster responds at the endpoint",
			snapshot: snap.Healthy(3, snap.NoVIPs, snap.ExternalClusterEndpoint(401, "kubernetes")),
			problems: "fail vip-used []",
		},
		{
			name: "the load balancer still sends some connections to a powered-off node",
			snapshot: snap.Healthy(3, snap.NoVIPs, snap.ExternalClusterEndpoint(0, ""), snap.PoweredOff(3), func(s *cluster.Snapshot) {
				s.EndpointServer = cluster.Got(cluster.APIServer{Reason: cluster.Silent, Error: "no answer"})
			}),
			problems: "fail nodes-answer [cp-3]",
		},
		{
			name: "the endpoint has a port on which nothing listens",
			snapshot: snap.Healthy(3, snap.SetClusterEndpoint("https://192.0.2.50"), snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) { n.APIServerPort = cluster.Got(uint16(6443)) })
			})),
			problems: "warn vip-used []",
		},
		{
			name:     "the certificates lack the server name in the kubeconfig",
			snapshot: snap.Healthy(3, snap.AddKubeconfig("https://api.example:6443", cluster.Endpoint{})),
			problems: "fail apiserver-certificate [cp-1 cp-2 cp-3]",
		},
		{
			name: "the kubeconfig's server has a separate certificate for its name",
			snapshot: snap.Healthy(3,
				snap.AddKubeconfig(
					"https://api.example:6443",
					cluster.Endpoint{Certificate: cluster.Certificate{DNSNames: []string{"api.example"}}},
				),
			),
			problems: "",
		},
		{
			name: "the kubeconfig uses a node address that is in that node's certificate",
			snapshot: snap.Healthy(3,
				snap.AddKubeconfig("https://192.0.2.2:6443", cluster.Endpoint{Addresses: []netip.Addr{snap.NodeAddr(2)}}),
			),
			problems: "warn vip-used []",
		},
		{
			name:     "the kubeconfig uses a node's hostname",
			snapshot: snap.Healthy(3, snap.AddKubeconfig("https://cp-2:6443", cluster.Endpoint{Addresses: []netip.Addr{snap.NodeAddr(2)}})),
			problems: "warn vip-used []",
		},
		{
			name: "the kubeconfig uses the VIP, which Talos adds to a certificate once the node has owned it",
			snapshot: snap.Healthy(3,
				snap.EndpointResolvesTo("192.0.2.50"),
				snap.AddKubeconfig("https://192.0.2.50:6443", cluster.Endpoint{}),
				snap.EditNode(3, func(n *cluster.Node) {
					n.APIServer.Value.Certificate.Addresses = []netip.Addr{snap.NodeAddr(3)}
				}),
			),
			problems: "",
		},
		{
			name:     "the kubeconfig overrides the TLS server name",
			snapshot: snap.Healthy(3, snap.AddKubeconfig("https://api.example:6443", cluster.Endpoint{ServerName: "kubernetes"})),
			problems: "",
		},
		{
			name: "another cluster has the same VIP",
			snapshot: snap.Healthy(3,
				snap.SetARPReplies(snap.MAC(1), snap.MAC(9)),
				snap.SetVIPResponse(cluster.APIServer{Answered: true, Status: 401, Certificate: cluster.Certificate{
					Fingerprint: "f9",
					DNSNames:    []string{"kubernetes", "mgmt-1"},
					Addresses:   []netip.Addr{snap.TestVIP, snap.NodeAddr(9)},
				}}),
			),
			problems: "fail vip-witnesses-agree [cp-1]",
		},
		{
			name:     "the talosconfig has expired",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.RejectsTalosconfig), snap.TalosconfigExpiresIn(-1)),
			problems: "fail nodes-answer [cp-1 cp-2 cp-3]",
		},
		{
			name: "a ten-year talosconfig is rejected, and a node is powered off",
			snapshot: snap.Healthy(3,
				snap.PoweredOff(3),
				snap.RejectsTalosconfig(1),
				snap.RejectsTalosconfig(2),
				snap.TalosconfigExpiresIn(7*365),
			),
			problems: "fail nodes-answer [cp-1 cp-2]; fail nodes-answer [cp-3]",
		},
		{
			name:     "the talosconfig belongs to another cluster",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.RejectsTalosconfig)),
			problems: "fail nodes-answer [cp-1 cp-2 cp-3]",
		},
		{
			name: "the kubeconfig has expired",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(snap.RequiresAuthentication),
				snap.AddKubeconfig(
					"https://192.0.2.50:6443",
					cluster.Endpoint{ServerName: "192.0.2.50", ClientExpires: snap.TestTime.AddDate(0, 0, -1)},
				),
			),
			problems: "fail vip-used []",
		},
		{
			name: "the kubeconfig has a token, which is not sent",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(snap.RequiresAuthentication),
				snap.AddKubeconfig("https://192.0.2.50:6443", cluster.Endpoint{ServerName: "192.0.2.50"}),
			),
			problems: "",
		},
		{
			name: "it is unknown which credentials were sent",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(snap.RequiresAuthentication),
				snap.AddKubeconfig("https://192.0.2.50:6443", cluster.Endpoint{}),
			),
			problems: "note vip-used []",
		},
		{
			name:     "without a VIP, the endpoint resolves to a powered-off node",
			snapshot: snap.Healthy(3, snap.NoVIPs, snap.EndpointResolvesTo("192.0.2.1"), snap.PoweredOff(1)),
			problems: "fail nodes-answer [cp-1]",
		},
		{
			name: "without a VIP, the endpoint resolves to a node whose kube-apiserver is not ready",
			snapshot: snap.Healthy(3,
				snap.NoVIPs,
				snap.EndpointResolvesTo("192.0.2.1"),
				snap.SetNodeResponse(1, snap.APIServerResponse(1, 500)),
			),
			problems: "fail apiserver-ready [cp-1]; fail vip-configured-alike []",
		},
		{
			name: "without a VIP, the endpoint resolves to all nodes",
			snapshot: snap.Healthy(3,
				snap.NoVIPs,
				snap.ForEachNode(func(i int) snap.Change { return snap.SetConfiguredVIPs(i) }),
				snap.EndpointResolvesTo("192.0.2.1", "192.0.2.2", "192.0.2.3"),
			),
			problems: "",
		},

		// Nodes that differ from the others.
		{
			name:     "a member advertises a VPN address that its peers cannot reach",
			snapshot: snap.Healthy(3, snap.OnVPN(3), snap.PendingConnectionTo(1, "100.64.0.3:2380")),
			problems: "fail etcd-peer-addresses [cp-3]",
		},
		{
			// vehagn/homelab#229
			name:     "two members use a DHCP address, and have a static address in the same network",
			snapshot: snap.Healthy(3, snap.WithDHCP(2), snap.WithDHCP(3)),
			problems: "note etcd-peer-addresses [cp-2 cp-3]",
		},
		{
			name:     "a member advertises a VPN address that its peers can reach",
			snapshot: snap.Healthy(3, snap.OnVPN(3)),
			problems: "warn etcd-peer-addresses [cp-3]",
		},
		{
			name: "the addresses of a node are unknown",
			snapshot: snap.Healthy(1,
				snap.NoVIPs,
				snap.EditNode(1, func(n *cluster.Node) { *n = cluster.Node{Name: "cp-1", Reachable: cluster.Got(true)} }),
			),
			problems: "",
		},
		{name: "all members advertise VPN addresses", snapshot: snap.Healthy(3, snap.ForEachNode(snap.OnVPN)), problems: ""},
		{
			name: "Talos generated a hostname for one node during an upgrade",
			snapshot: snap.Healthy(3,
				snap.SetHostname(3, "talos-u4e-prh"),
				snap.SetTalosReleaseOnMetal(1, "v1.13.8"),
				snap.SetTalosReleaseOnMetal(2, "v1.13.8"),
			),
			problems: "warn hostnames-differ [cp-3]; warn versions-alike [cp-3]",
		},
		{
			name: "all nodes have generated hostnames",
			snapshot: snap.Healthy(3,
				snap.SetHostname(1, "talos-0a1-b2c"),
				snap.SetHostname(2, "talos-192-0-2-2"),
				snap.SetHostname(3, "talos-u4e-prh"),
			),
			problems: "",
		},
		{
			name: "one node still runs the previous release after a reboot",
			snapshot: snap.Healthy(3, snap.SetTalosReleaseOnMetal(3, "v1.13.8"), snap.EditNode(3, func(n *cluster.Node) {
				n.Kernel.Value.BootedAt = n.Kernel.Value.BootedAt.Add(time.Minute)
			})),
			problems: "warn versions-alike [cp-3]",
		},

		// The VIP's requirements on its segment or cloud.
		{
			name:     "another program manages the VIP",
			snapshot: snap.Healthy(3, snap.VIPManagedByKubeVIP),
			problems: "warn vip-witnesses-agree [cp-1]",
		},
		{
			name:     "two interfaces of the owner reply to ARP for the VIP",
			snapshot: snap.Healthy(3, snap.AddSecondLink(1), snap.SetARPReplies(snap.MAC(1), snap.MAC(11))),
			problems: "warn vip-segment [cp-1]",
		},
		{
			name:     "only one of the owner's two interfaces replies to ARP for the VIP",
			snapshot: snap.Healthy(3, snap.AddSecondLink(1), snap.SetARPReplies(snap.MAC(1))),
			problems: "",
		},
		{
			name: "a VLAN has the MAC address of its parent",
			snapshot: snap.Healthy(3,
				snap.AddSecondLink(1),
				snap.EditNode(1, func(n *cluster.Node) { n.Links.Value[1].HardwareAddr = snap.MAC(1) }),
				snap.SetARPReplies(snap.MAC(1)),
			),
			problems: "",
		},
		{
			name: "no node is in the VIP election on a cloud platform",
			snapshot: snap.Healthy(3, snap.ReleaseVIP(), snap.VIPUnreachable, snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) { n.Version.Value.Platform, n.Campaigns.Value = "hcloud", nil })
			})),
			problems: "fail vip-campaigns [cp-1 cp-2 cp-3]",
		},

		// A component that was not queried does not count as down.
		{name: "only ownership facts were collected", snapshot: snap.Healthy(3, snap.OwnershipFactsOnly), problems: ""},
		{
			name:     "only ownership facts were collected, and a node is unreachable",
			snapshot: snap.Healthy(3, snap.OwnershipFactsOnly, snap.Down(3, cluster.NoConnection)),
			problems: "fail nodes-answer [cp-3]",
		},
		{
			name: "the kube-apiservers were not queried",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) { n.APIServer = cluster.Fact[cluster.APIServer]{} })
			}), snap.EditVIP(func(v *cluster.VIP) { v.APIServer = cluster.Fact[cluster.APIServer]{} })),
			problems: "",
		},

		{
			name:     "one of two clocks is ahead, as the local clock confirms",
			snapshot: snap.Healthy(2, snap.SetClockOffset(2, 3600, 0)),
			problems: "fail clocks-agree [cp-2]; warn etcd-voters-odd []",
		},
		{
			name:     "one of two clocks is behind",
			snapshot: snap.Healthy(2, snap.SetClockOffset(2, -3600, 0)),
			problems: "fail clocks-agree [cp-2]; warn etcd-voters-odd []",
		},
		{
			name: "no time server responds, and a booting node waits for time sync",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(snap.NoTimeServer("192.0.2.9")),
				snap.SetStage(3, cluster.Stage{Stage: "booting", Unmet: []string{"time: time is not synced"}}),
			),
			problems: "fail nodes-up [cp-3]",
		},
		{
			name: "a node's time server is unreachable, and its kube-apiserver reveals a wrong clock",
			snapshot: snap.Healthy(3, snap.NoTimeServer("192.0.2.9")(2), func(s *cluster.Snapshot) {
				s.Nodes[1].APIServer.Value.Clock = cluster.Clock{Ahead: 3600, Error: 0.5}
			}),
			problems: "fail clocks-agree [cp-2]; warn time-server-answers [cp-2]",
		},
		{
			name:     "a kubelet image does not exist",
			snapshot: snap.Healthy(3, snap.KubeletWaiting(2, "Failed to pull image: not found")),
			problems: "fail kubelet-runs [cp-2]",
		},
		{
			name:     "a kubelet waits for another service",
			snapshot: snap.Healthy(3, snap.KubeletWaiting(2, `Waiting for service "cri" to be "up"`)),
			problems: "fail kubelet-runs [cp-2]",
		},
	})
}
