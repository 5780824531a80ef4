package talos

import (
	"bytes"
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// LostFinalizers reads cluster.Node.LostFinalizers from a node's controller log. It requires the os:reader role. The
// result is unknown if the log no longer reaches back to the boot.
func (c *Client) LostFinalizers(ctx context.Context, n cluster.Node) cluster.Fact[[]cluster.Campaign] {
	ctx, cancel := stall.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	conn, ctx, err := c.connectToNode(ctx, n)
	if err != nil {
		return cluster.See[[]cluster.Campaign](nil, err)
	}
	defer conn.close()
	var log operatorLogParser
	err = conn.readLog(ctx, log.parseLine, func(ctx context.Context) (logStream, error) {
		return conn.Logs(ctx, constants.SystemContainerdNamespace, common.ContainerDriver_CONTAINERD, controllerLog, false, -1)
	})
	if err == nil && !log.isComplete {
		err = newMissingError(cluster.Absent, "the controller log is truncated")
	}
	return cluster.See(append([]cluster.Campaign{}, log.withoutFinalizer...), err)
}

// ConfiguredCampaigns reads cluster.Node.ConfiguredCampaigns. It requires the os:admin role.
func (c *Client) ConfiguredCampaigns(ctx context.Context, n cluster.Node) cluster.Fact[[]cluster.Campaign] {
	return cluster.See(readFromNode(ctx, c, n, readConfiguredCampaigns))
}

// readConfiguredCampaigns reads the specs of the VIP operators, in which Talos has resolved selectors and aliases.
func readConfiguredCampaigns(ctx context.Context, c *connection) ([]cluster.Campaign, error) {
	operators, err := safe.StateListAll[*network.OperatorSpec](ctx, c.COSI)
	if err != nil {
		return nil, c.classifyError(err)
	}
	campaigns := []cluster.Campaign{}
	for operator := range operators.All() {
		if spec := operator.TypedSpec(); spec.Operator == network.OperatorVIP {
			campaigns = append(campaigns, cluster.Campaign{VIP: spec.VIP.IP.Unmap(), Link: spec.LinkName})
		}
	}
	return campaigns, nil
}

// operatorLogParser follows the VIP operators of one boot through the controller log (Talos v1.14
// internal/app/machined/pkg/controllers/network/operator_spec.go).
type operatorLogParser struct {
	isComplete       bool // the log includes the start of the controller
	running          []cluster.Campaign
	withoutFinalizer []cluster.Campaign // a subset of running
}

func (p *operatorLogParser) parseLine(line []byte) {
	if !bytes.Contains(line, []byte(`"`+operatorController+`"`)) {
		return
	}
	head, fields, _ := bytes.Cut(line, []byte(" {"))
	var by struct {
		Operator string     `json:"operator"`
		Link     string     `json:"link"`
		IP       netip.Addr `json:"ip"`
	}
	if err := json.Unmarshal(append([]byte("{"), fields...), &by); err != nil {
		return
	}
	campaign, isVIP := parseOperatorID(by.Operator)
	switch message := string(head); {
	case strings.HasSuffix(message, msgStarting):
		*p = operatorLogParser{isComplete: true}
	case strings.HasSuffix(message, "campaign failure"): // each attempt adds the finalizer again
		p.withoutFinalizer = removeCampaign(p.withoutFinalizer, cluster.Campaign{VIP: by.IP, Link: by.Link})
	case !isVIP:
	case strings.HasSuffix(message, "starting operator"):
		p.running = append(p.running, campaign)
	case strings.HasSuffix(message, "stopping operator"), strings.HasSuffix(message, "replacing operator"):
		p.recordStop(campaign)
	}
}

// recordStop records that an operator has exited, and has deleted the finalizer of its interface.
func (p *operatorLogParser) recordStop(stopped cluster.Campaign) {
	p.running, p.withoutFinalizer = removeCampaign(p.running, stopped), removeCampaign(p.withoutFinalizer, stopped)
	for _, other := range p.running {
		if other.Link == stopped.Link && !slices.Contains(p.withoutFinalizer, other) {
			p.withoutFinalizer = append(p.withoutFinalizer, other)
		}
	}
}

func removeCampaign(list []cluster.Campaign, removed cluster.Campaign) []cluster.Campaign {
	return slices.DeleteFunc(list, func(c cluster.Campaign) bool { return c == removed })
}

// parseOperatorID parses "vip/LINK/ADDRESS". Before Talos 1.12, an ID has no address, and an interface has only one VIP.
func parseOperatorID(id string) (campaign cluster.Campaign, isVIP bool) {
	parts := strings.Split(id, "/")
	if len(parts) != 3 || parts[0] != "vip" {
		return campaign, false
	}
	addr, err := netip.ParseAddr(parts[2])
	return cluster.Campaign{VIP: addr, Link: parts[1]}, err == nil
}
