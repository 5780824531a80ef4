package roll

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/configpatch"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/regression"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	oldIssuer    = "https://192.0.2.50:6443"
	loadBalancer = "https://192.0.2.80:6443"
)

var (
	newVIP  = snap.NodeAddr(60)
	noRoute = cluster.APIServer{Reason: cluster.NoConnection, Error: "no route to host"}
)

// configChange is the effect of a patch on node i.
type configChange struct {
	name  string
	apply func(i int) snap.Change
	harm  diagnosis.Harm
	// failsDoctor is true if doctor reports a harmless change as a failure.
	failsDoctor bool
	needsARP    bool
	wantUndo    string
}

// addsVIP configures a VIP, which the first node acquires. The edits apply to the probes of the VIP.
func addsVIP(addr netip.Addr, edits ...func(*cluster.Snapshot, *cluster.VIP)) func(int) snap.Change {
	return func(i int) snap.Change {
		return func(s *cluster.Snapshot) {
			n := &s.Nodes[i-1]
			if n.VIPs.Value = append(n.VIPs.Value, addr); s.VIP(addr) != nil {
				return
			}
			snap.AddAddress(i, addr.String()+"/32", "eth0")(s)
			response := snap.APIServerResponse(i, 200)
			response.Certificate.Addresses = append(response.Certificate.Addresses, addr)
			s.VIPs = append(s.VIPs, cluster.VIP{Addr: addr, APIServer: cluster.Got(response)})
			for _, edit := range edits {
				edit(s, s.VIP(addr))
			}
		}
	}
}

func isUnreachable(_ *cluster.Snapshot, v *cluster.VIP) { v.APIServer = cluster.Got(noRoute) }

func isAlsoOnThirdNode(s *cluster.Snapshot, v *cluster.VIP) {
	snap.AddAddress(3, v.Addr.String()+"/32", "eth0")(s)
}

func isOnForeignHost(_ *cluster.Snapshot, v *cluster.VIP) {
	v.ARP = cluster.Got([]cluster.ARPReply{{HardwareAddr: snap.MAC(2)}, {HardwareAddr: snap.MAC(99)}})
}

// removesVIP removes the first VIP. Like Talos, it deletes the finalizer of the interface. The owner must go last.
func removesVIP(i int) snap.Change {
	return func(s *cluster.Snapshot) {
		n := &s.Nodes[i-1]
		n.VIPs.Value, n.Campaigns.Value = n.VIPs.Value[1:], nil
		if _, isOwner := n.Holds(snap.TestVIP); isOwner {
			n.Addresses.Value = slices.DeleteFunc(n.Addresses.Value, func(a cluster.Address) bool { return a.Prefix.Addr() == snap.TestVIP })
			s.VIPs = s.VIPs[1:]
		}
	}
}

func setsEndpoint(endpoint string) func(int) snap.Change {
	return func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Endpoint = cluster.Got(endpoint) })
	}
}

func setsIssuers(audience string, issuers ...string) func(int) snap.Change {
	return func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.Tokens = cluster.Got(cluster.TokenSettings{Issuers: issuers, Audiences: []string{audience}})
		})
	}
}

var (
	vipChanges = []configChange{
		{name: "new VIP", apply: addsVIP(newVIP), harm: diagnosis.Harmless},
		{name: "VIP that this machine cannot reach", apply: addsVIP(newVIP, isUnreachable), harm: diagnosis.Harmless, failsDoctor: true},
		{name: "VIP in another subnet", apply: addsVIP(netip.MustParseAddr("203.0.113.5"), isUnreachable), wantUndo: "192.0.2.3 edit"},
		{name: "VIP of another host", apply: addsVIP(newVIP, isOnForeignHost), harm: diagnosis.Unintended, needsARP: true, wantUndo: "192.0.2.2 edit"},
		{name: "VIP of kube-vip", apply: addsVIP(newVIP, isAlsoOnThirdNode), harm: diagnosis.Unintended, wantUndo: "192.0.2.2 edit"},
		{name: "address of the node", apply: addsVIP(snap.NodeAddr(2)), harm: diagnosis.Unintended, wantUndo: "-e 192.0.2.2"},
		{name: "forgotten VIP", apply: removesVIP, harm: diagnosis.Unintended, wantUndo: "--accept " + vips.ConfiguredID},
		{name: "blocked VIP", apply: func(int) snap.Change { return snap.VIPUnreachable }, harm: diagnosis.Unintended, wantUndo: "undo"},
	}
	endpointChanges = []configChange{
		{name: "endpoint at a load balancer", apply: setsEndpoint(loadBalancer), harm: diagnosis.Harmless},
		{name: "endpoint at a node", apply: setsEndpoint("https://192.0.2.1:6443"), harm: diagnosis.Harmless},
		{name: "endpoint at nothing", apply: setsEndpoint("https://192.0.2.99:6443"), wantUndo: `"endpoint":"https://192.0.2.50:6443"`},
		{name: "endpoint at the wrong port", apply: setsEndpoint("https://192.0.2.50:443"), wantUndo: `"endpoint":"https://192.0.2.50:6443"`},
	}
	issuerChanges = []configChange{
		{name: "second issuer", apply: setsIssuers(oldIssuer, oldIssuer, loadBalancer), harm: diagnosis.Harmless},
		{name: "second issuer that signs", apply: setsIssuers(oldIssuer, loadBalancer, oldIssuer), harm: diagnosis.Harmless},
		{name: "new issuer", apply: setsIssuers(loadBalancer, loadBalancer), wantUndo: "earlier issuer " + oldIssuer},
		{name: "new audience", apply: setsIssuers(loadBalancer, oldIssuer), wantUndo: `"api-audiences":"` + oldIssuer},
	}
)

// newPatchRoll returns a roll of a patch, in a cluster whose token issuer is known.
func (c *simulation) newPatchRoll(change func(int) snap.Change, accept ...string) *Roll {
	c.during(0, forever, snap.ForEachNode(setsIssuers(oldIssuer, oldIssuer)))
	c.command = causes(change)
	return c.newRoll(patch, accept...)
}

func describeProblems(r *Roll) (description string) {
	for _, p := range r.Problems() {
		description += fmt.Sprintln(p.Message(), r.Advice(p, nil))
	}
	return description
}

// expectReaction checks how a finished roll has reacted to a change.
func (c *simulation) expectReaction(t *testing.T, r *Roll, change configChange) {
	t.Helper()
	wantDone, wantPrompts := c.size, 0
	switch change.harm {
	case diagnosis.Unintended:
		wantDone = 0
	case diagnosis.PossiblyIntended:
		wantPrompts = 1
	case diagnosis.Harmless:
	}
	problems := describeProblems(r)
	if len(r.Done()) != wantDone || len(c.prompts) != wantPrompts || (wantPrompts > 0 && c.prompts[0] != r.Done()[1]) {
		t.Errorf("done = %q, prompts before %q; want %d nodes and %d prompts\n%s%q", r.Done(), c.prompts, wantDone, wantPrompts, problems, c.progress)
	}
	if wantProblems := change.harm != diagnosis.Harmless || change.failsDoctor; (problems != "") != wantProblems || !strings.Contains(problems, change.wantUndo) {
		t.Errorf("problems = %q; want problems: %t, with %q", problems, wantProblems, change.wantUndo)
	}
}

func TestRollReactsToTheKindOfHarm(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	for _, change := range slices.Concat(vipChanges, endpointChanges, issuerChanges) {
		simulate(t, change.name, func(t *testing.T, c *simulation) {
			r := c.newPatchRoll(change.apply)
			c.run(t.Context(), r)
			c.expectReaction(t, r, change)
		})
	}
}

func TestBaselineExcusesOnlyWhatTheClusterHad(t *testing.T) {
	simulate(t, "another host had the address before it became a VIP", func(t *testing.T, c *simulation) {
		c.failUntilRepaired(2, func(s *cluster.Snapshot) { // vipctl's configuration file names the VIP
			s.VIPs = append(s.VIPs, cluster.VIP{Addr: newVIP, ARP: cluster.Got([]cluster.ARPReply{{HardwareAddr: snap.MAC(99)}})})
		})
		r := c.newPatchRoll(addsVIP(newVIP, isOnForeignHost))
		c.run(t.Context(), r)
		c.expectReaction(t, r, configChange{harm: diagnosis.Unintended})
	})
	simulate(t, "kube-vip has the address on the first node", func(t *testing.T, c *simulation) {
		c.failUntilRepaired(2, snap.AddAddress(2, newVIP.String()+"/32", "eth0"))
		r := c.newPatchRoll(addsVIP(newVIP))
		c.run(t.Context(), r)
		c.expectReaction(t, r, configChange{harm: diagnosis.PossiblyIntended})
	})
	simulate(t, "the issuer is unreadable", func(t *testing.T, c *simulation) {
		c.command = causes(setsEndpoint(loadBalancer))
		r := c.newRoll(patch)
		c.run(t.Context(), r)
		c.expectReaction(t, r, configChange{harm: diagnosis.PossiblyIntended})
	})
	simulate(t, "an old failure moves with the VIP", func(t *testing.T, c *simulation) {
		c.applyProfile = snap.VIPUnreachable
		r := c.newRoll("")
		c.run(t.Context(), r)
		c.expectReaction(t, r, configChange{harm: diagnosis.Harmless})
	})
	simulate(t, "a problem ends during the verification", func(t *testing.T, c *simulation) {
		c.during(2*time.Second, 9*time.Second, snap.SetTalosconfigEndpoint(cluster.Endpoint{Name: "api", Addresses: []netip.Addr{snap.TestVIP}}))
		r := c.newPatchRoll(noChange)
		c.run(t.Context(), r)
		c.expectReaction(t, r, configChange{harm: diagnosis.Harmless})
	})
	simulate(t, "the roll leaves a change half done", func(t *testing.T, c *simulation) {
		r := c.newPatchRoll(addsVIP(newVIP))
		r.All = false
		r.SetLeft("cp-2")
		if result, err := c.run(t.Context(), r); result != chaos.ResultPass || len(r.Problems()) != 1 {
			t.Errorf("result = %s, %v with %q; want a pass with one problem", result, err, describeProblems(r))
		}
	})
}

// Neither the log, the election nor the configuration is readable.
func TestBaselineExplainsAMissingFinalizer(t *testing.T) {
	losesFinalizer := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.Campaigns.Value = nil
			n.Services.Value[0].Since, n.EtcdConfig.Value.ChangedAt = snap.TestTime.Add(-time.Hour), snap.TestTime
		})
	}
	for name, tt := range map[string]struct {
		before, after []netip.Addr // the VIPs of cp-2
		want          string
		wantDone      int
	}{
		"added VIP":         {after: []netip.Addr{snap.TestVIP}, want: "cp-2 is not in the election"},
		"changed interface": {before: []netip.Addr{snap.TestVIP}, after: []netip.Addr{snap.TestVIP}, want: "cp-2 is not in the election"},
		"removed VIP":       {before: []netip.Addr{snap.TestVIP, newVIP}, after: []netip.Addr{snap.TestVIP}, want: "cannot confirm", wantDone: 1},
		"replaced VIP":      {before: []netip.Addr{newVIP}, after: []netip.Addr{snap.TestVIP}, want: "cannot confirm", wantDone: 1},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			c.applyProfile = func(s *cluster.Snapshot) {
				if len(c.acted) > 0 {
					together(snap.SetConfiguredVIPs(2, tt.after...), losesFinalizer(2))(s)
				} else if snap.SetConfiguredVIPs(2, tt.before...)(s); len(tt.before) == 0 {
					snap.SetCampaigningLinks(2)(s)
				}
			}
			r := c.newPatchRoll(noChange, vips.ConfiguredID)
			r.All = false
			r.SetLeft("cp-2")
			_, err := c.run(t.Context(), r)
			if got := fmt.Sprint(err, describeProblems(r)); len(r.Done()) != tt.wantDone || !strings.Contains(got, tt.want) {
				t.Errorf("done = %q with %q; want %d nodes and %q", r.Done(), got, tt.wantDone, tt.want)
			}
		})
	}
}

func TestRollTellsAnIssuerRepairFromItsSpread(t *testing.T) {
	const pinned = "https://192.0.2.1:6443"
	for issuer, harm := range map[string]diagnosis.Harm{pinned: diagnosis.Harmless, oldIssuer: diagnosis.PossiblyIntended} {
		simulate(t, issuer, func(t *testing.T, c *simulation) {
			r := c.newPatchRoll(setsIssuers(issuer, issuer))
			c.during(0, forever, setsIssuers(pinned, pinned)(1))
			c.during(0, forever, setsIssuers(pinned, pinned)(2))
			c.run(t.Context(), r)
			c.expectReaction(t, r, configChange{harm: harm})
		})
	}
}

func TestContinuedRollKeepsItsBaseline(t *testing.T) {
	simulate(t, "declined problem", func(t *testing.T, c *simulation) {
		r := c.newPatchRoll(setsIssuers(loadBalancer, loadBalancer))
		r.Env.Confirm = func(context.Context, string, []regression.Problem) error { return ErrDeclined }
		if _, err := c.run(t.Context(), r); !errors.Is(err, ErrDeclined) || len(c.acted) != 1 {
			t.Fatalf("error = %v after %q; want a stop after one node", err, c.acted)
		}
		if problems := describeProblems(r); !strings.Contains(problems, `"service-account-issuer":"`+oldIssuer) {
			t.Errorf("problems = %q; want the command that restores the issuer", problems)
		}
		r = c.continuedRoll(t)
		c.run(t.Context(), r)
		c.expectReaction(t, r, configChange{harm: diagnosis.PossiblyIntended, wantUndo: "earlier issuer " + oldIssuer})
	})
	for name, hasBaseline := range map[string]bool{"accepted loss of a VIP": true, "the same roll from an earlier release": false} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			if result, err := c.run(t.Context(), c.newPatchRoll(removesVIP)); result != chaos.ResultStopped {
				t.Fatalf("result = %s, %v; want a stop", result, err)
			}
			r := c.continuedRoll(t)
			if r.Accept = []string{vips.ConfiguredID}; !hasBaseline {
				r.Baseline = nil
			}
			if result, err := c.run(t.Context(), r); result != chaos.ResultPass || strings.Join(c.acted, " ") != allNodes {
				t.Errorf("result = %s, %v after %q; want a pass that repeats no node", result, err, c.acted)
			}
		})
	}
}

// The clock of cp-3 was wrong before this roll, which then changed the token issuer of cp-1. Only the baseline tells the two apart.
func TestContinuedRollUsesTheBaselineOfARelease(t *testing.T) {
	const release = "../../../pkg/commands/testdata/releases/b690fd4c/"
	simulate(t, "stopped at cp-2", func(t *testing.T, c *simulation) {
		var err error
		if c.saved, err = os.ReadFile(release + "roll/01MBDX9QXWNNK8XSW8F4FPAV5P/roll.json"); err != nil {
			t.Fatal(err)
		}
		r, stopped := c.continuedRoll(t), snap.Load(t, release+"snapshots/doctor-stopped-roll.json")
		r.Env.VIPs = []netip.Addr{stopped.VIPs[0].Addr}
		r.Env.Collect = func(context.Context) (chaos.State, error) { return chaos.State{Snapshot: stopped, Owner: "cp-3"}, nil }
		if _, _, err := r.Plan(t.Context()); err != nil {
			t.Fatal(err)
		}
		if len(r.inherited) != 1 || !strings.Contains(describeProblems(r), `"service-account-issuer":"https://10.5.0.50:6443"`) {
			t.Errorf("%d new problems: %q; want only the issuer, and the command that restores it", len(r.inherited), describeProblems(r))
		}
	})
}

func TestContinuedRollAddsTheSuccessorsOfANewVIP(t *testing.T) {
	for name, isRepaired := range map[string]bool{"the other host has released the address": true, "the conflict remains": false} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			hasConflict := true
			r := c.newPatchRoll(addsVIP(newVIP, func(s *cluster.Snapshot, v *cluster.VIP) {
				if hasConflict {
					isOnForeignHost(s, v)
				}
			}))
			c.run(t.Context(), r)
			hasConflict, r = !isRepaired, c.continuedRoll(t)
			r.Env.VIPs = append(r.Env.VIPs, newVIP)
			result, err := c.run(t.Context(), r)
			want := map[bool]string{true: "cp-2 " + allNodes, false: "cp-2 cp-2"}[isRepaired]
			if strings.Join(c.acted, " ") != want || (err == nil) != isRepaired {
				t.Errorf("result = %s, %v after %q; want the nodes %s", result, err, c.acted, want)
			}
		})
	}
}

func TestRollRemovesAVIPWithConsent(t *testing.T) {
	simulate(t, "the endpoint", func(t *testing.T, c *simulation) {
		r := c.newPatchRoll(removesVIP, vips.ConfiguredID)
		c.run(t.Context(), r)
		c.expectReaction(t, r, configChange{harm: diagnosis.PossiblyIntended, wantUndo: "undo that change"})
		if r.HasRemoved(snap.TestVIP) {
			t.Error("the removal of the cluster endpoint must count as downtime")
		}
	})
	simulate(t, "one of two VIPs on an interface", func(t *testing.T, c *simulation) {
		c.during(0, forever, together(snap.AddElectionView(9, "cp-1", "cp-2", "cp-3"), snap.TwoVIPs, snap.SetClusterEndpoint("https://192.0.2.51:6443")))
		c.during(0, forever, func(s *cluster.Snapshot) { s.VIPs[1].Elections, s.VIPs[0].Elections = s.VIPs[0].Elections, nil })
		r := c.newPatchRoll(removesVIP, vips.ConfiguredID)
		r.Env.VIPs = append(r.Env.VIPs, snap.NodeAddr(51))
		c.run(t.Context(), r)
		c.expectReaction(t, r, configChange{harm: diagnosis.Harmless})
	})
}

func TestRollCorrectsAMistypedVIP(t *testing.T) {
	simulate(t, "only node with the address", func(t *testing.T, c *simulation) {
		c.failUntilRepaired(2, together(snap.SetConfiguredVIPs(2), addsVIP(newVIP)(2)))
		r := c.newPatchRoll(noChange, "successor")
		r.Env.VIPs = append(r.Env.VIPs, newVIP)
		c.run(t.Context(), r)
		c.expectReaction(t, r, configChange{harm: diagnosis.Harmless})
	})
}

func TestRollNamesTheSettingBehindAnOutage(t *testing.T) {
	simulate(t, "the VIP cuts off another node", func(t *testing.T, c *simulation) {
		r := c.newPatchRoll(func(i int) snap.Change { return together(addsVIP(snap.NodeAddr(3))(i), snap.TalosAPIDown(3)) })
		result, err := c.run(t.Context(), r)
		if result != chaos.ResultNotRecovered || !strings.Contains(fmt.Sprint(err), "is the address of cp-3") {
			t.Errorf("result = %s, %v; want a failure that names the VIP", result, err)
		}
	})
}

// changesAddress replaces a node's VIP and endpoint with newVIP. The owner must go last.
func changesAddress(i int) snap.Change {
	return func(s *cluster.Snapshot) {
		campaigns := s.Nodes[i-1].Campaigns
		together(removesVIP(i), addsVIP(newVIP)(i), setsEndpoint("https://192.0.2.60:6443")(i))(s)
		s.Nodes[i-1].Campaigns = campaigns
	}
}

func TestRollChangesTheAddressOfAVIP(t *testing.T) {
	simulate(t, "the first node", func(t *testing.T, c *simulation) {
		r := c.newPatchRoll(changesAddress, vips.ConfiguredID)
		r.All = false
		r.SetLeft("cp-2")
		if result, err := c.run(t.Context(), r); result != chaos.ResultPass || len(r.Problems()) != 1 || r.HasRemoved(snap.TestVIP) {
			t.Errorf("result = %s, %v with %q; want a pass that reports the unfinished change", result, err, describeProblems(r))
		}
	})
	simulate(t, "all nodes", func(t *testing.T, c *simulation) {
		r := c.newPatchRoll(changesAddress, vips.ConfiguredID)
		c.run(t.Context(), r)
		c.expectReaction(t, r, configChange{harm: diagnosis.Harmless})
		if !r.HasRemoved(snap.TestVIP) || r.HasRemoved(newVIP) {
			t.Error("the roll must report only the old VIP as removed")
		}
		n := r.latest.nodes.Node("cp-1")
		endpoint := n.Endpoint
		n.Endpoint = snap.Missing[string](cluster.Failed)
		if r.HasRemoved(snap.TestVIP) {
			t.Error("a node with an unknown endpoint may still use the VIP")
		}
		n.Endpoint, n.Addresses = endpoint, snap.Missing[[]cluster.Address](cluster.Failed)
		if r.HasRemoved(snap.TestVIP) {
			t.Error("a node with unknown addresses may still have the VIP")
		}
	})
	simulate(t, "without consent", func(t *testing.T, c *simulation) {
		r := c.newPatchRoll(changesAddress)
		c.run(t.Context(), r)
		c.expectReaction(t, r, configChange{harm: diagnosis.Unintended})
	})
}

// Since Talos 1.14, the patch depends on the documents of the configuration, which the roll's regular queries do not read.
func TestRepairHasOnlyThePatchThatFits(t *testing.T) {
	simulate(t, "documents", func(t *testing.T, c *simulation) {
		r := c.newPatchRoll(setsIssuers(loadBalancer, loadBalancer))
		c.during(0, forever, snap.ForEachNode(func(i int) snap.Change { return snap.SetTalosRelease(i, "v1.14.5") }))
		r.Env.ReadLayout = func(context.Context, cluster.Node) (cluster.ConfigLayout, error) {
			return configpatch.DocumentLayout(), nil
		}
		r.Env.Confirm = func(context.Context, string, []regression.Problem) error { return ErrDeclined }
		if _, err := c.run(t.Context(), r); !errors.Is(err, ErrDeclined) {
			t.Fatalf("error = %v; want a stop", err)
		}
		if problems := describeProblems(r); strings.Count(problems, "vipctl roll") != 1 || !strings.Contains(problems, configpatch.ServiceAccountKind) {
			t.Errorf("problems = %q; want one repair, for the documents", problems)
		}
	})
}
