//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

const (
	// interruption is how long etcd and the VIP can be gone because they elect again, or because this machine is busy.
	interruption = 3 * time.Second
	// backWithin is how long a node can take to come back: cordoning it can take a minute, and releasing its VIP half of one.
	backWithin = 2 * time.Minute
)

// unseen are faults that do not show before the VIP has moved, so that it can be gone after a yes.
var unseen = []string{"port-security", "lose-garp"}

// errNotPossible means that neither the Talos API nor the BMC can do the action.
var errNotPossible = errors.New("not possible")

// carryOut does the action, waits until everything that worked before works again, and returns an error if a promise was broken.
// isWhole means that no member of etcd is missing afterwards.
func (t *trial) carryOut(ctx context.Context, p permission) (result string, isWhole bool, err error) {
	before, begin := t.watch.working(truth.Now()), truth.Now()
	if slices.ContainsFunc(t.faults, func(f lab.FaultRequest) bool { return slices.Contains(unseen, f.Fault) }) {
		before = slices.DeleteFunc(before, func(s string) bool { return s == theVIP })
	}
	if err := t.order(ctx, p); err != nil {
		return "", false, err
	}
	mustReturn := slices.Clone(before)
	if p.Action == "remove" {
		err = pause.For(ctx, 2*interruption)
	} else {
		err = t.awaitBoot(ctx, p, begin)
	}
	if p.Action == "remove" || p.Action == "reset" {
		mustReturn = slices.DeleteFunc(mustReturn, func(s string) bool { return strings.HasSuffix(s, " on "+p.host) })
	}
	if err == nil {
		err = t.watch.await(ctx, mustReturn, backWithin)
	}
	if err != nil {
		return "", false, err
	}
	isWhole = p.Action != "remove" && t.watch.await(ctx, before, backWithin/6) == nil
	if p.Action == "reset" && !isWhole {
		result = ", but " + p.Node + " did not join again"
	}
	took := truth.Now() - begin
	if err := t.watch.kept(p, mustReturn, begin); err != nil {
		return "", false, err
	}
	return fmt.Sprintf("VIP gone for %.1f s, recovered after %.1f s%s", t.watch.gone(begin, theVIP).Seconds(), took.Seconds(), result), isWhole, nil
}

// order sends the action to the Talos API. If the node does not respond there, its BMC switches it off and on.
func (t *trial) order(ctx context.Context, p permission) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	said, err := t.output(ctx, self, "can-i", "-talos", p.Action, p.Address, p.Node)
	switch {
	case err != nil:
		return err
	case string(said) == "done":
		return nil
	case p.Action == "reset" || p.Action == "remove":
		return fmt.Errorf("%w: %s", errNotPossible, said)
	}
	_ = t.lab.Power(ctx, p.host, "off") // it can be off
	return t.lab.Power(ctx, p.host, "on")
}

// awaitBoot waits until the node has started and, if it can, booted since then. After a shutdown it switches the node on.
func (t *trial) awaitBoot(ctx context.Context, p permission, since time.Duration) error {
	const bootsWithin = 15 * time.Second
	within, cancel := context.WithTimeout(ctx, backWithin)
	defer cancel()
	for {
		var started time.Duration
		hasBooted := false
		err := t.lab.Events(within, false, func(e truth.Event) error {
			if e.Node == p.host && e.At > since && e.Kind == truth.PowerOn {
				started = e.At
			}
			hasBooted = hasBooted || started > 0 && e.Node == p.host && e.Kind == truth.Booted
			return nil
		})
		if hasBooted || started > 0 && truth.Now() > started+bootsWithin {
			return nil
		}
		st, noStatus := t.lab.Status(within)
		if errors.Join(err, noStatus, pause.For(within, watchEvery)) != nil {
			return fmt.Errorf("%s has not started after %v", p.Node, backWithin)
		}
		for _, n := range st.Nodes {
			if n.Name == p.host && n.Power == lab.PowerOff && p.Action == "shutdown" {
				if err := errors.Join(pause.For(within, interruption), t.lab.Power(within, p.host, "on")); err != nil {
					return err
				}
			}
		}
	}
}

// promised are the numbers of members in the reason for a yes.
var promised = regexp.MustCompile(`etcd (keeps|will have) (\d+)`)

// kept compares what happened since then with the answer. before is what worked and should have come back.
func (w *watch) kept(p permission, before []string, since time.Duration) error {
	var wrong []string
	members := slices.DeleteFunc(slices.Clone(before), func(s string) bool { return !strings.HasPrefix(s, etcdOf) })
	stalls := interruption
	if p.Action == "remove" { // etcd first waits for its connections with a member that hangs
		stalls *= 2
	}
	if gone := w.gone(since, members...); gone > stalls {
		wrong = append(wrong, fmt.Sprintf("etcd had no majority for %.1f s", gone.Seconds()))
	}
	if gone, most := w.gone(since, theVIP), p.within()+interruption; slices.Contains(before, theVIP) && gone > most {
		wrong = append(wrong, fmt.Sprintf("the VIP was gone for %.1f s", gone.Seconds()))
	}
	if m := promised.FindStringSubmatch(p.Reason); m != nil {
		want, _ := strconv.Atoi(m[2])
		stayed := slices.DeleteFunc(members, func(s string) bool { return s == etcdOf+p.host || w.gone(since, s) > interruption })
		voters := w.voters(since)
		switch {
		case m[1] == "keeps" && len(stayed) < want:
			wrong = append(wrong, fmt.Sprintf("only %v stayed", stayed))
		case m[1] != "keeps" && !slices.Contains(voters, want):
			wrong = append(wrong, fmt.Sprintf("etcd had %v voting members", voters))
		}
	}
	if len(wrong) > 0 {
		return errors.New(strings.Join(wrong, "; "))
	}
	return nil
}

// inLab are the hidden arguments for running on the lab's workstation.
var inLab = map[string]func(context.Context, []string) error{"-talos": callTalos, "-watch": watchInLab}

func runInLab(ctx context.Context, do func(context.Context, []string) error, args []string) (code int) {
	if err := do(ctx, args); err != nil {
		fmt.Print(err)
		return 1
	}
	return 0
}

// callTalos does the action to the node with that address and name, as talosctl does. If the node does not respond to this host, it
// goes through the others.
func callTalos(ctx context.Context, args []string) (err error) {
	others := slices.DeleteFunc(strings.Split(os.Getenv(lab.EnvNodes), ","), func(addr string) bool { return addr == args[1] })
	endpoints := append([]string{args[1]}, others...)
	if args[0] == "remove" { // of a node that is gone
		endpoints = others
	}
	for _, endpoint := range endpoints {
		if err = callThrough(ctx, endpoint, args[0], args[1], args[2]); err == nil {
			fmt.Print("done")
			return nil
		}
	}
	return err
}

func callThrough(ctx context.Context, endpoint, action, addr, name string) error {
	limit := 2 * time.Second
	if action == "remove" {
		limit = 10 * time.Second
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	c, err := talosclient.New(ctx, talosclient.WithConfigFromFile(os.Getenv("TALOSCONFIG")), talosclient.WithEndpoints(endpoint))
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	node := talosclient.WithNode(ctx, addr)
	switch action {
	case "reboot":
		return c.Reboot(node)
	case "shutdown":
		return c.Shutdown(node)
	case "upgrade":
		_, err := c.UpgradeWithOptions( //nolint:staticcheck // the lab speaks the API of older releases
			node, talosclient.WithUpgradeImage("ghcr.io/siderolabs/installer:"+lab.DefaultTalosVersion))
		return err
	case "reset":
		return c.ResetGeneric(node, &machineapi.ResetRequest{
			Graceful: true, Reboot: true, SystemPartitionsToWipe: []*machineapi.ResetPartitionSpec{{Label: "EPHEMERAL", Wipe: true}},
		})
	}
	list, err := c.EtcdMemberList(ctx, &machineapi.EtcdMemberListRequest{})
	if err != nil {
		return err
	}
	for _, m := range list.GetMessages()[0].GetMembers() {
		id := fmt.Sprintf("%016x", m.GetId())
		if id == name || m.GetHostname() == name || strings.Contains(strings.Join(m.GetPeerUrls(), " "), "//"+addr+":") {
			return c.EtcdRemoveMemberByID(ctx, &machineapi.EtcdRemoveMemberByIDRequest{MemberId: m.GetId()})
		}
	}
	return fmt.Errorf("%s is not a member of etcd", name)
}
