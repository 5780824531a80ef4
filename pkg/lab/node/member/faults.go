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
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/vipctl/vipctl/pkg/lab/background"
	labetcd "github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/node"
)

// By default slow-disk stops etcd for as long as a write to a busy hard disk can take. This is too short to
// cause an election.
const (
	slowDiskPause    = 200 * time.Millisecond
	slowDiskInterval = time.Second
)

// Faults returns the faults of the node's etcd, by name.
func (e *Member) Faults() map[string]node.Fault {
	return map[string]node.Fault{
		"etcd-kill": {
			Inject: e.kill,
			Undo: func(ctx context.Context, args node.FaultArgs) error {
				e.Process.Hold(false)
				if args.Flag("expired-cert") {
					return errors.Join(e.RenewPeer(24*time.Hour), e.Process.AwaitRunning(ctx))
				}
				return e.Process.AwaitRunning(ctx)
			},
		},
		"etcd-nospace":      {Inject: e.noSpace(true), Undo: e.noSpace(false)},
		"etcd-peer-address": {Inject: e.misplacePeer, Undo: func(ctx context.Context, _ node.FaultArgs) error { return e.misplace(ctx, nil) }},
		"etcd-peer-vip":     {Inject: e.advertiseVIP, Undo: e.stopAdvertisingVIP},
		"learner":           {Inject: e.addLearner, Undo: e.removeLearner},
		"learner-stuck":     {Inject: e.replace(e.startStalled), Undo: e.rejoin},
		"member-removed":    {Inject: func(ctx context.Context, _ node.FaultArgs) error { return e.Leave(ctx) }, Undo: e.rejoin},
		"own-etcd":          {Inject: e.replace(e.startAlone), Undo: e.rejoin},
		"slow-disk":         {Inject: e.slowDisk, Undo: func(context.Context, node.FaultArgs) error { e.Process.Steady(); return nil }},
	}
}

// kill kills etcd. If its disk is to be full, etcd first logs what it does when it ends by itself for that reason. For an expired
// certificate it is only restarted, because existing connections survive that.
func (e *Member) kill(ctx context.Context, args node.FaultArgs) error {
	if args.Flag("expired-cert") {
		if err := errors.Join(e.awaitBegun(ctx), e.RenewPeer(-24*time.Hour)); err != nil {
			return err
		}
		e.Stop()
		e.Start()
		return nil
	}
	e.exitCode.Store(137)
	if args.Flag("disk-full") {
		e.exitCode.Store(1)
		e.logs("fatal", "etcdserver/raft.go:257", `"msg":"failed to save Raft hard state and entries",`+
			`"error":"write /var/lib/etcd/member/wal/0000000000000001-0000000000002a4f.wal: no space left on device"`)
	}
	e.Process.Kill(args.Flag("hold"))
	return nil
}

// logs writes a line to etcd's log, as etcd v3.7.4 does.
func (e *Member) logs(level, caller, fields string) {
	at := time.Now().UTC().Format("2006-01-02T15:04:05.000000Z0700")
	_, _ = fmt.Fprintf(e.Journal.Logs.Service("etcd"), `{"level":%q,"ts":%q,"caller":%q,%s}`+"\n", level, at, caller, fields)
}

// noSpace raises the alarm of a member without disk space, or disarms it. While the alarm is raised, etcd
// refuses every write to the cluster.
func (e *Member) noSpace(on bool) func(context.Context, node.FaultArgs) error {
	action := etcdserverpb.AlarmRequest_DEACTIVATE
	if on {
		action = etcdserverpb.AlarmRequest_ACTIVATE
	}
	return func(ctx context.Context, _ node.FaultArgs) error {
		if on {
			e.logs("warn", "etcdserver/server.go:1987", `"msg":"message exceeded backend quota; raising alarm","quota-size-bytes":2147483648,"quota-size":"2.1 GB","error":"etcdserver: no space"`)
		}
		return e.withMembers(true, func(client *clientv3.Client) error {
			member, err := e.own(ctx, client)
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

// addLearner adds a learner that is never started, like a join that was not completed.
// etcd refuses a second one, and any while a member is unhealthy.
func (e *Member) addLearner(ctx context.Context, _ node.FaultArgs) error {
	return e.withMembers(true, func(client *clientv3.Client) error {
		return retry(ctx, func() error {
			_, err := client.MemberAddAsLearner(ctx, []string{e.learnerURL()})
			return err
		})
	})
}

func (e *Member) removeLearner(ctx context.Context, _ node.FaultArgs) error {
	return e.withMembers(true, func(client *clientv3.Client) error {
		return removeMember(ctx, client, func(m *etcdserverpb.Member) bool { return slices.Contains(m.PeerURLs, e.learnerURL()) })
	})
}

func (e *Member) learnerURL() string { return labetcd.PeerURL(e.unusedAddr(0)) }

// unusedAddr returns the nth unused address of the node's network, counted down from the highest.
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

// Leave removes the node's member, like `talosctl etcd remove-member` on another node: etcd exits, and exits again
// whenever Talos restarts it. The other members refuse the removal if it would cost them the quorum.
func (e *Member) Leave(ctx context.Context) error {
	return e.withMembers(false, func(client *clientv3.Client) error { return removeMember(ctx, client, e.isOwn) })
}

// rejoin deletes the data of the node's etcd and starts it. It then joins the other members, as after a reset.
func (e *Member) rejoin(ctx context.Context, _ node.FaultArgs) error {
	return e.restartEmpty(ctx, e.Start)
}

// replace removes the node's member and its data, then calls start, which starts etcd again.
func (e *Member) replace(start func()) func(context.Context, node.FaultArgs) error {
	return func(ctx context.Context, _ node.FaultArgs) error {
		if err := e.Leave(ctx); err != nil {
			return err
		}
		return e.restartEmpty(ctx, start)
	}
}

// startStalled starts an etcd that joins the cluster but then gets nothing more from the leader.
func (e *Member) startStalled() {
	if err := node.SetFile(stalledFile(e.Config.Dir), true); err != nil {
		e.Log.Printf("stall etcd: %v", err)
	}
	e.Start()
}

// restartEmpty stops etcd, deletes its data, and calls start, which starts etcd again.
func (e *Member) restartEmpty(ctx context.Context, start func()) error {
	if err := e.awaitBegun(ctx); err != nil {
		return err
	}
	e.Process.Kill(false) // its data is deleted anyway, and an orderly stop waits up to 7 s for clients
	e.Stop()
	if err := EmptyEtcd(e.Config.Dir); err != nil {
		return err
	}
	start()
	return nil
}

// awaitBegun waits until the boot sequence has started etcd. Otherwise the boot sequence could start etcd
// while a fault changes it.
func (e *Member) awaitBegun(ctx context.Context) error {
	for !e.GoingDown() {
		if e.joining.hasBegun() {
			return nil
		}
		if !background.Pause(ctx, retryPause) {
			break
		}
	}
	return errors.New("etcd did not start on the node")
}

// misplacePeer makes etcd look for the node's member at an address that no node has, as after a DHCP address
// has changed. The member can still connect to members with correct addresses. etcd is restarted, because
// existing connections survive the change.
func (e *Member) misplacePeer(ctx context.Context, args node.FaultArgs) error {
	self := slices.IndexFunc(e.Config.Peers, func(p node.Peer) bool { return p.Name == e.Config.Name })
	addr := e.unusedAddr(1 + self) // etcd allows an address for only one member
	if text, ok := args["address"]; ok {
		var err error
		if addr, err = netip.ParseAddr(text); err != nil {
			return err
		}
	}
	if err := e.awaitBegun(ctx); err != nil {
		return err
	}
	if err := e.misplace(ctx, &addr); err != nil {
		return err
	}
	e.Stop()
	e.Start()
	return nil
}

// slowDisk imitates a slow disk by stopping etcd. Unlike a real slow disk, this also delays answers from memory.
func (e *Member) slowDisk(_ context.Context, args node.FaultArgs) error {
	length, interval := args.Duration("pause", slowDiskPause), args.Duration("every", slowDiskInterval)
	if length >= interval {
		return fmt.Errorf("--pause (%v) must be shorter than --every (%v)", length, interval)
	}
	e.Process.Stutter(length, interval)
	return nil
}

// advertiseVIP adds the VIP to the peer URLs of the node's member, as Talos did when it mistook the VIP for an
// address of the node. The member's own URL remains, so the cluster stays healthy. etcd allows the URL for only
// one member.
func (e *Member) advertiseVIP(ctx context.Context, args node.FaultArgs) error {
	vip, err := e.Config.FaultVIP(args)
	if err != nil {
		return err
	}
	if err := os.WriteFile(e.peerVIPFile(), []byte(vip.String()), 0o600); err != nil {
		return err
	}
	if err := e.updatePeerURLs(ctx); err != nil {
		return errors.Join(err, os.Remove(e.peerVIPFile()))
	}
	return nil
}

func (e *Member) stopAdvertisingVIP(ctx context.Context, _ node.FaultArgs) error {
	if err := os.Remove(e.peerVIPFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return e.updatePeerURLs(ctx)
}

// misplace makes etcd look for the node's member at a wrong address, or at its own if addr is nil.
func (e *Member) misplace(ctx context.Context, addr *netip.Addr) error {
	e.misplaced.Store(addr)
	err := e.updatePeerURLs(ctx)
	if err != nil {
		e.misplaced.Store(nil)
	}
	return err
}
