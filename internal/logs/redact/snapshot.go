package redact

import (
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/etcdflags"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// maxDetailLength limits each text of a diagnostic or volume, in bytes. A list of pending CSRs can have thousands of entries.
const maxDetailLength = 400

// Snapshot redacts a snapshot that was read from a file, because older releases redacted less.
func Snapshot(snap *cluster.Snapshot) {
	for s := snap; s != nil; s = s.Earlier {
		for i, n := range s.Nodes {
			s.Nodes[i] = Node(n)
		}
		for i, lease := range s.LeaderLeases {
			s.LeaderLeases[i].Error = Line(lease.Error)
		}
		s.LeaderLeasesError = Line(s.LeaderLeasesError)
		for _, v := range s.VIPs {
			for i, move := range v.History {
				v.History[i].Reason = Text(move.Reason)
			}
		}
	}
}

// Node returns a copy of a node in which all free-form text is redacted. It keeps names, addresses and IDs. It does
// not write to the slices and maps of n, which earlier readings share.
func Node(n cluster.Node) cluster.Node {
	redactFactErrors(&n)
	n.AgentTrouble, n.AgentPodReason = Text(n.AgentTrouble), Text(n.AgentPodReason)
	n.EtcdError.Value = Line(n.EtcdError.Value)
	n.EtcdMembership.Value.Error = redactDetail(n.EtcdMembership.Value.Error)
	n.Endpoint.Value = stripURL(n.Endpoint.Value)
	n.EtcdConfig.Value.ExtraArgs = redactEtcdArgs(n.EtcdConfig.Value.ExtraArgs)
	n.Stage.Value.Unmet = mapStrings(n.Stage.Value.Unmet, Text)
	n.Etcd.Value.Errors = mapStrings(n.Etcd.Value.Errors, Text)
	n.EtcdLater.Value.Errors = mapStrings(n.EtcdLater.Value.Errors, Text)
	n.Services.Value = editCopy(n.Services.Value, func(s *cluster.Service) { s.Why = Text(s.Why) })
	n.Volumes.Value = editCopy(n.Volumes.Value, func(v *cluster.Volume) { v.Error = redactDetail(v.Error) })
	n.StaticPod.Value.Message = redactDetail(n.StaticPod.Value.Message)
	n.StaticPods.Value = editCopy(n.StaticPods.Value, func(p *cluster.StaticPod) { p.Status.Message = redactDetail(p.Status.Message) })
	n.FailingControllers.Value = editCopy(n.FailingControllers.Value, func(f *cluster.ControllerFailure) { f.Error = Line(f.Error) })
	n.Logs = editCopy(n.Logs, func(l *cluster.LogLine) { l.Line = Line(l.Line) })
	n.Past.Value = editCopy(n.Past.Value, func(e *cluster.Event) { e.Of, e.Why = Line(e.Of), Line(e.Why) })
	n.Members.Value = editCopy(n.Members.Value, func(m *cluster.Member) {
		m.PeerURLs, m.ClientURLs = mapStrings(m.PeerURLs, stripURL), mapStrings(m.ClientURLs, stripURL)
	})
	n.Diagnostics.Value = editCopy(n.Diagnostics.Value, func(d *cluster.Diagnostic) {
		d.Message, d.Details = redactDetail(d.Message), mapStrings(d.Details, redactDetail)
	})
	n.Digests = editCopy(n.Digests, func(d *cluster.LogDigest) {
		d.Error = Text(d.Error)
		d.Groups = editCopy(d.Groups, func(g *cluster.LogGroup) { g.Line = Line(g.Line) })
	})
	return n
}

func redactDetail(detail string) string { return text.Truncate(Text(detail), maxDetailLength) }

// redactFactErrors redacts the Detail of each cluster.Fact of a node, which can quote an error from the node.
func redactFactErrors(n *cluster.Node) {
	node := reflect.ValueOf(n).Elem()
	for _, field := range node.Fields() {
		if strings.HasPrefix(field.Type().Name(), "Fact[") {
			detail := field.FieldByName("Detail")
			detail.SetString(Text(detail.String()))
		}
	}
}

// redactEtcdArgs redacts the values of credential flags, and of unknown flags, which can be misspelled credential flags.
func redactEtcdArgs(args map[string]string) map[string]string {
	args = maps.Clone(args)
	for name, value := range args {
		isOrdinaryFlag := etcdflags.IsKnown(name) && !credentialName().MatchString(name)
		args[name] = redacted
		if isOrdinaryFlag || value == "" || IsPublicField(name, value) {
			args[name] = Text(value)
		}
	}
	return args
}

// stripURL removes the userinfo and query from a URL that must remain valid.
func stripURL(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return redactMatches(address, urlSecrets)
	}
	if u.User == nil && u.RawQuery == "" {
		return address
	}
	u.User, u.RawQuery = nil, ""
	return u.String()
}

// editCopy returns a copy of list in which edit has changed each element.
func editCopy[T any](list []T, edit func(*T)) []T {
	list = slices.Clone(list)
	for i := range list {
		edit(&list[i])
	}
	return list
}

func mapStrings(list []string, convert func(string) string) []string {
	return editCopy(list, func(s *string) { *s = convert(*s) })
}
