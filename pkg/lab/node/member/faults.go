//go:build linux

package member

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/vipctl/vipctl/pkg/lab/background"
	labetcd "github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/node"
)

// By default, the slow-disk fault pauses etcd for about as long as a write to a busy hard disk takes. The
// pause is too short to trigger a leader election.
const (
	slowDiskPause    = 200 * time.Millisecond
	slowDiskInterval = time.Second
)

// Faults returns the node's etcd faults by name.
func (e *Member) Faults() map[string]node.Fault {
	return map[string]node.Fault{
		"etcd-kill": {
			Inject: e.injectEtcdKill,
			Undo: func(ctx context.Context, args node.FaultArgs) error {
				e.Process.SetHeldDown(false)
				if args.Flag("expired-cert") {
					return errors.Join(e.RenewPeer(24*time.Hour), e.Process.AwaitRunning(ctx))
				}
				return e.Process.AwaitRunning(ctx)
			},
		},
		"etcd-nospace":      {Inject: e.newNoSpaceAlarmAction(true), Undo: e.newNoSpaceAlarmAction(false)},
		"etcd-peer-address": {Inject: e.injectWrongPeerAddress, Undo: func(ctx context.Context, _ node.FaultArgs) error { return e.overridePeerAddress(ctx, nil) }},
		"etcd-peer-vip":     {Inject: e.addVIPToPeerURLs, Undo: e.removeVIPFromPeerURLs},
		"learner":           {Inject: e.addLearner, Undo: e.removeLearner},
		"learner-stuck":     {Inject: e.newReplaceMemberAction(e.startStalledLearner), Undo: e.rejoin},
		"member-removed":    {Inject: func(ctx context.Context, _ node.FaultArgs) error { return e.Leave(ctx) }, Undo: e.rejoin},
		"own-etcd":          {Inject: e.newReplaceMemberAction(e.startSingleMemberCluster), Undo: e.rejoin},
		"slow-disk":         {Inject: e.injectSlowDisk, Undo: func(context.Context, node.FaultArgs) error { e.Process.StopPausing(); return nil }},
	}
}

// localMemberTimeout is longer than a leader election, which takes up to 2s.
const localMemberTimeout = 3 * time.Second

// NewFaultClient returns a client for the etcd cluster of this node. Another node may belong to a different cluster, so the
// client uses the members that the local member lists. If the local member cannot serve requests, the client uses every node.
func (e *Member) NewFaultClient(ctx context.Context) (*clientv3.Client, error) {
	client, err := labetcd.NewClient(e.files, labetcd.ClientURL(e.Config.Addr.Addr()))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, localMemberTimeout)
	defer cancel()
	if err := client.Sync(ctx); err != nil {
		_ = client.Close()
		return e.NewClusterClient(true)
	}
	return client, nil
}

// withFaultClient calls do with a client from NewFaultClient, and closes the client afterward.
func (e *Member) withFaultClient(ctx context.Context, do func(*clientv3.Client) error) error {
	client, err := e.NewFaultClient(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	return do(client)
}

// injectEtcdKill implements the etcd-kill fault. With disk-full, the etcd log first gets the fatal error that etcd
// prints when its disk is full. With expired-cert, etcd is restarted with an expired peer certificate. The
// restart is necessary because existing connections are not affected by a certificate change.
func (e *Member) injectEtcdKill(ctx context.Context, args node.FaultArgs) error {
	if args.Flag("expired-cert") {
		if err := errors.Join(e.awaitFirstStart(ctx), e.RenewPeer(-24*time.Hour)); err != nil {
			return err
		}
		e.Stop()
		e.Start()
		return nil
	}
	e.exitCode.Store(137)
	if args.Flag("disk-full") {
		e.exitCode.Store(1)
		e.writeLog("fatal", "etcdserver/raft.go:257", `"msg":"failed to save Raft hard state and entries",`+
			`"error":"write /var/lib/etcd/member/wal/0000000000000001-0000000000002a4f.wal: no space left on device"`)
	}
	e.Process.Kill(args.Flag("hold"))
	return nil
}

// writeLog writes a line to the etcd log in the format of etcd v3.7.4.
func (e *Member) writeLog(level, caller, fields string) {
	at := time.Now().UTC().Format("2006-01-02T15:04:05.000000Z0700")
	_, _ = fmt.Fprintf(e.Journal.Logs.ServiceWriter("etcd"), `{"level":%q,"ts":%q,"caller":%q,%s}`+"\n", level, at, caller, fields)
}

// newNoSpaceAlarmAction returns a function that raises or disarms the member's NOSPACE alarm. While the alarm is
// active, etcd rejects all writes to the cluster.
func (e *Member) newNoSpaceAlarmAction(on bool) func(context.Context, node.FaultArgs) error {
	action := etcdserverpb.AlarmRequest_DEACTIVATE
	if on {
		action = etcdserverpb.AlarmRequest_ACTIVATE
	}
	return func(ctx context.Context, _ node.FaultArgs) error {
		if on {
			e.writeLog("warn", "etcdserver/server.go:1987", `"msg":"message exceeded backend quota; raising alarm","quota-size-bytes":2147483648,"quota-size":"2.1 GB","error":"etcdserver: no space"`)
		}
		return e.withFaultClient(ctx, func(client *clientv3.Client) error {
			member, err := e.findLocalMember(ctx, client)
			if err != nil {
				return err
			}
			_, err = etcdserverpb.NewMaintenanceClient(client.ActiveConnection()).Alarm(ctx, &etcdserverpb.AlarmRequest{
				Action: action, MemberID: member.ID, Alarm: etcdserverpb.AlarmType_NOSPACE,
			})
			return err
		})
	}
}

// addLearner adds a learner that never starts, which simulates an incomplete join. etcd rejects the request
// if a learner already exists or a member is unhealthy.
func (e *Member) addLearner(ctx context.Context, _ node.FaultArgs) error {
	return e.withFaultClient(ctx, func(client *clientv3.Client) error {
		for {
			err := retry(ctx, func() error {
				_, err := client.MemberAddAsLearner(ctx, []string{e.learnerURL()})
				return err
			})
			// etcd derives the ID from the URL and the current second, and rejects the ID of a removed member.
			if !errors.Is(err, rpctypes.ErrMemberNotFound) || !background.Sleep(ctx, retryInterval) {
				return err
			}
		}
	})
}

func (e *Member) removeLearner(ctx context.Context, _ node.FaultArgs) error {
	return e.withFaultClient(ctx, func(client *clientv3.Client) error {
		return removeMember(ctx, client, func(m *etcdserverpb.Member) bool { return slices.Contains(m.PeerURLs, e.learnerURL()) })
	})
}

func (e *Member) learnerURL() string { return labetcd.PeerURL(e.unusedAddr(0)) }

// unusedAddr returns the nth unused address in the node's subnet, counting down from the highest address.
func (e *Member) unusedAddr(n int) netip.Addr {
	p := e.Config.Addr
	b := p.Masked().Addr().AsSlice()
	for bit := p.Bits(); bit < 8*len(b); bit++ {
		b[bit/8] |= 1 << (7 - bit%8)
	}
	broadcast, _ := netip.AddrFromSlice(b)
	last := broadcast.Prev()
	for ; n > 0 || slices.Contains(e.Config.AllVIPs, last); last = last.Prev() {
		if !slices.Contains(e.Config.AllVIPs, last) {
			n--
		}
	}
	return last
}

// Leave removes the node's etcd member, like running `talosctl etcd remove-member` on another node. etcd then
// exits, and exits again after every restart. The other members reject the removal if they would lose quorum.
func (e *Member) Leave(ctx context.Context) error {
	return e.withClient(false, func(client *clientv3.Client) error { return removeMember(ctx, client, e.isLocalMember) })
}

// rejoin wipes the node's etcd data and restarts etcd, which then joins the other members as it would after a
// reset.
func (e *Member) rejoin(ctx context.Context, _ node.FaultArgs) error {
	return e.wipeAndRestart(ctx, e.Start)
}

// newReplaceMemberAction returns a function that removes the node's etcd member, wipes its data, and calls start to
// restart etcd.
func (e *Member) newReplaceMemberAction(start func()) func(context.Context, node.FaultArgs) error {
	return func(ctx context.Context, _ node.FaultArgs) error {
		if err := e.Leave(ctx); err != nil {
			return err
		}
		return e.wipeAndRestart(ctx, start)
	}
}

// startStalledLearner starts etcd as a learner that joins the cluster but never receives entries from the leader.
func (e *Member) startStalledLearner() {
	if err := node.SetMarkerFile(stalledLearnerMarkerPath(e.Config.Dir), true); err != nil {
		e.Log.Printf("stall etcd: %v", err)
	}
	e.Start()
}

// wipeAndRestart stops etcd, wipes its data, and calls start to restart etcd.
func (e *Member) wipeAndRestart(ctx context.Context, start func()) error {
	if err := e.awaitFirstStart(ctx); err != nil {
		return err
	}
	e.Process.Kill(false) // a graceful stop would wait up to 7s for clients, and the data is wiped anyway
	e.Stop()
	if err := WipeEtcdData(e.Config.Dir); err != nil {
		return err
	}
	start()
	return nil
}

// awaitFirstStart waits until the boot sequence has started etcd. This prevents the boot sequence from
// starting etcd while a fault is modifying the member.
func (e *Member) awaitFirstStart(ctx context.Context) error {
	for !e.GoingDown() {
		if e.joining.hasStarted() {
			return nil
		}
		if !background.Sleep(ctx, retryInterval) {
			break
		}
	}
	return errors.New("etcd did not start on the node")
}

// injectWrongPeerAddress sets the member's peer URL to an address that no node has, which simulates a DHCP
// address change. The member can still connect to the other members. etcd is restarted because existing
// connections are not affected by the change.
func (e *Member) injectWrongPeerAddress(ctx context.Context, args node.FaultArgs) error {
	self := slices.IndexFunc(e.Config.Peers, func(p node.Peer) bool { return p.Name == e.Config.Name })
	addr := e.unusedAddr(1 + self) // each member needs a unique peer URL
	if text, ok := args["address"]; ok {
		var err error
		if addr, err = netip.ParseAddr(text); err != nil {
			return err
		}
	}
	if err := e.awaitFirstStart(ctx); err != nil {
		return err
	}
	if err := e.overridePeerAddress(ctx, &addr); err != nil {
		return err
	}
	e.Stop()
	e.Start()
	return nil
}

// injectSlowDisk simulates a slow disk by pausing etcd periodically. Unlike a real slow disk, the pauses also
// delay responses that are served from memory.
func (e *Member) injectSlowDisk(_ context.Context, args node.FaultArgs) error {
	length, interval := args.Duration("pause", slowDiskPause), args.Duration("every", slowDiskInterval)
	if length >= interval {
		return fmt.Errorf("--pause (%v) must be shorter than --every (%v)", length, interval)
	}
	e.Process.PausePeriodically(length, interval)
	return nil
}

// addVIPToPeerURLs adds the VIP to the member's peer URLs, as Talos did when it mistook the VIP for a node
// address. The original URL remains, so the cluster stays healthy. Only one member can advertise the VIP,
// because etcd requires unique peer URLs.
func (e *Member) addVIPToPeerURLs(ctx context.Context, args node.FaultArgs) error {
	vip, err := e.Config.VIPFromArgs(args)
	if err != nil {
		return err
	}
	if err := node.WriteFile(e.advertisedVIPFilePath(), []byte(vip.String())); err != nil {
		return err
	}
	if err := e.updatePeerURLs(ctx); err != nil {
		return errors.Join(err, os.Remove(e.advertisedVIPFilePath()))
	}
	return nil
}

func (e *Member) removeVIPFromPeerURLs(ctx context.Context, _ node.FaultArgs) error {
	if err := os.Remove(e.advertisedVIPFilePath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return e.updatePeerURLs(ctx)
}

// overridePeerAddress sets the member's peer URL to addr. A nil addr restores the correct address.
func (e *Member) overridePeerAddress(ctx context.Context, addr *netip.Addr) error {
	e.peerOverride.Store(addr)
	err := e.updatePeerURLs(ctx)
	if err != nil {
		e.peerOverride.Store(nil)
	}
	return err
}
