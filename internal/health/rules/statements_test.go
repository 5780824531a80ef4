package rules_test

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// observations derives who serves, who votes and who owns each VIP from a raw snapshot. It must not use the analysis
// that it verifies.
type observations struct{ *cluster.Snapshot }

func isReady(server cluster.Fact[cluster.APIServer]) bool {
	return server.Value.Answered && server.Value.Status == http.StatusOK
}

// serves reports whether a kube-apiserver is ready and has a valid certificate.
func (o observations) serves(server cluster.Fact[cluster.APIServer]) bool {
	expiry := server.Value.Certificate.NotAfter
	return isReady(server) && (expiry.IsZero() || expiry.After(o.TakenAt))
}

// isServedByNode reports whether the kube-apiserver of one of the nodes serves on the VIP.
func (o observations) isServedByNode(addr netip.Addr) bool {
	v := o.VIP(addr)
	if v == nil || !o.serves(v.APIServer) || o.Forwarded {
		return false
	}
	return slices.ContainsFunc(o.Each(), func(n *cluster.Node) bool {
		certificate := n.APIServer.Value.Certificate
		hasExpired := isReady(n.APIServer) && !o.serves(n.APIServer)
		return certificate.Fingerprint == v.APIServer.Value.Certificate.Fingerprint && !hasExpired
	})
}

func (o observations) owners(addr netip.Addr) (names []string) {
	for _, n := range o.Each() {
		if _, holds := n.Holds(addr); holds && isReachable(n) {
			names = append(names, n.Name)
		}
	}
	return names
}

func (o observations) count(matches func(*cluster.Node) bool) (count int) {
	for _, n := range o.Each() {
		if matches(n) {
			count++
		}
	}
	return count
}

// majority returns the nodes that follow one leader and are a quorum of the voters that the leader lists. If several
// clusters have a quorum, it returns the largest. If they have the same size, it returns nil.
func (o observations) majority() (largest []string) {
	size := 0
	for _, leader := range o.Each() {
		status := leader.LatestEtcd().Value
		if status.Leader == "" || status.Leader != status.MemberID {
			continue
		}
		voters := slices.DeleteFunc(slices.Clone(leader.Members.Value), func(m cluster.Member) bool { return m.Learner })
		var followers []string
		for _, voter := range voters {
			if names := o.nodesFollowing(status, voter.ID); len(names) == 1 { // cloned disks share a member ID
				followers = append(followers, names[0])
			}
		}
		switch {
		case len(followers) <= len(voters)/2:
		case len(followers) > size:
			largest, size = followers, len(followers)
		case len(followers) == size:
			largest = nil
		}
	}
	return largest
}

// nodesFollowing returns the nodes that have the member ID, follow the leader in its term, and can list the members.
func (o observations) nodesFollowing(leader cluster.EtcdStatus, memberID string) (names []string) {
	for _, n := range o.Each() {
		status := n.LatestEtcd().Value
		if status.MemberID == memberID && status.Leader == leader.MemberID && status.Term == leader.Term && n.Members.Known() {
			names = append(names, n.Name)
		}
	}
	return names
}

// nodesIn returns the nodes that a list such as "cp-1 (192.0.2.1) and cp-2" names.
func (o observations) nodesIn(list string) (nodes []*cluster.Node) {
	words := strings.FieldsFunc(list, func(r rune) bool { return r == ' ' || r == ',' })
	for _, n := range o.Each() {
		if slices.Contains(words, n.Name) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// claim is a statement that the observations can refute.
type claim struct {
	pattern *regexp.Regexp
	// isRefuted receives the submatches of the pattern.
	isRefuted func(o observations, groups []string) bool
}

const (
	nodeListPattern = `([\w.-]+(?: \([^)]+\))?(?:(?:, | and | or )[\w.-]+(?: \([^)]+\))?)*)`
	addressPattern  = `([0-9a-f.:]*[.:][0-9a-f]+)`
)

// nodeClaim returns a claim about each of the nodes that replace NODES in the pattern.
func nodeClaim(pattern string, isRefuted func(observations, *cluster.Node) bool) claim {
	return claim{
		pattern: regexp.MustCompile(strings.Replace(pattern, "NODES", nodeListPattern, 1)),
		isRefuted: func(o observations, groups []string) bool {
			return slices.ContainsFunc(o.nodesIn(groups[0]), func(n *cluster.Node) bool { return isRefuted(o, n) })
		},
	}
}

// vipClaim returns a claim about the address that replaces ADDRESS in the pattern.
func vipClaim(pattern string, isRefuted func(observations, netip.Addr) bool) claim {
	return claim{
		pattern: regexp.MustCompile(strings.Replace(pattern, "ADDRESS", addressPattern, 1)),
		isRefuted: func(o observations, groups []string) bool {
			return isRefuted(o, parseAddr(groups[0]))
		},
	}
}

// ownerClaim returns a claim that names all owners of a VIP.
func ownerClaim(pattern string) claim {
	return claim{
		pattern: regexp.MustCompile(strings.NewReplacer("ADDRESS", addressPattern, "NODES", nodeListPattern).Replace(pattern)),
		isRefuted: func(o observations, groups []string) bool {
			var named []string
			for _, n := range o.nodesIn(groups[1]) {
				named = append(named, n.Name)
			}
			return !slices.Equal(named, o.owners(parseAddr(groups[0])))
		},
	}
}

// countClaim returns a claim about the number in the first group of the pattern.
func countClaim(pattern string, isRefuted func(o observations, count int) bool) claim {
	return claim{
		pattern: regexp.MustCompile(pattern),
		isRefuted: func(o observations, groups []string) bool {
			count, err := strconv.Atoi(groups[0])
			return err != nil || isRefuted(o, count)
		},
	}
}

func clusterClaim(pattern string, isRefuted func(observations) bool) claim {
	return claim{pattern: regexp.MustCompile(pattern), isRefuted: func(o observations, _ []string) bool { return isRefuted(o) }}
}

// parseAddr parses an address with an optional port.
func parseAddr(text string) netip.Addr {
	if addrPort, err := netip.ParseAddrPort(text); err == nil {
		return addrPort.Addr()
	}
	addr, _ := netip.ParseAddr(text)
	return addr
}

func isInMajority(o observations, n *cluster.Node) bool { return slices.Contains(o.majority(), n.Name) }
func hasMajority(o observations) bool                   { return len(o.majority()) > 0 }
func isReachable(n *cluster.Node) bool                  { return n.Reachable.Known() }
func hasLeader(n *cluster.Node) bool                    { return n.LatestEtcd().Value.Leader != "" }

func vipResponds(o observations, addr netip.Addr) bool {
	return o.VIP(addr) != nil && o.VIP(addr).APIServer.Value.Answered
}

func hasOwner(o observations, addr netip.Addr) bool { return len(o.owners(addr)) > 0 }

var claims = map[string]claim{
	// Who serves.
	"the API is down":       vipClaim(`API is down for all clients of ADDRESS`, observations.isServedByNode),
	"the VIP is down":       vipClaim(`ADDRESS is (?:down|unreachable)`, vipResponds),
	"the owned VIP is down": vipClaim(`^ADDRESS on [^;]*, but unreachable`, vipResponds),
	"the VIP is reachable": vipClaim(`ADDRESS is reachable`, func(o observations, addr netip.Addr) bool {
		v := o.VIP(addr)
		return v != nil && v.APIServer.Value.Reason == cluster.NoConnection && !v.Apid.Known()
	}),
	"the owner's kube-apiserver fails": vipClaim(`ADDRESS on [^;]*, whose kube-apiserver is failing`, func(o observations, addr netip.Addr) bool {
		hasFailingOwner := slices.ContainsFunc(o.owners(addr), func(name string) bool { return !o.serves(o.Node(name).APIServer) })
		return !hasFailingOwner && (!vipResponds(o, addr) || o.isServedByNode(addr))
	}),
	"a kube-apiserver fails": nodeClaim(`kube-apiserver on NODES (?:is not|may not be) (?:ready|responding)`,
		func(_ observations, n *cluster.Node) bool { return isReady(n.APIServer) }),
	"kube-apiservers are ready": countClaim(`(\d+)/\d+ API servers ready`, func(o observations, count int) bool {
		return count > o.count(func(n *cluster.Node) bool { return isReady(n.APIServer) })
	}),
	"no kube-apiserver is ready": clusterClaim(`\b0/\d+ API servers`, func(o observations) bool {
		return slices.ContainsFunc(o.VIPs, func(v cluster.VIP) bool { return o.isServedByNode(v.Addr) })
	}),
	"nodes are reachable": countClaim(`^(\d+)/\d+ reachable`, func(o observations, count int) bool { return count > o.count(isReachable) }),
	"a node is unreachable": nodeClaim(`^NODES (?:is|are) unreachable`,
		func(_ observations, n *cluster.Node) bool { return isReachable(n) }),
	"no node is reachable": clusterClaim(`no control plane node is reachable`, func(o observations) bool {
		return o.count(isReachable) > 0
	}),

	// Who votes.
	"etcd has no quorum":   clusterClaim(`etcd has (?:lost|no) quorum`, hasMajority),
	"etcd has not started": clusterClaim(`etcd has not started on any node|waiting to be bootstrapped|until etcd starts`, hasMajority),
	"members are healthy": countClaim(`(\d+)/\d+ members healthy`, func(o observations, count int) bool {
		staysInMajority := func(n *cluster.Node) bool { return isInMajority(o, n) && n.Stage.Value.Stage == "running" }
		if count == 0 {
			return o.count(staysInMajority) > 0
		}
		return count > o.count(func(n *cluster.Node) bool { return hasLeader(n) || n.Members.Known() })
	}),
	"a member is in another cluster": nodeClaim(`etcd on NODES has the data of another`, isInMajority),
	"a node is not a member": nodeClaim(
		`NODES (?:is not an etcd member|are not etcd members|(?:was|were) removed from etcd|(?:has|have) not joined|cannot join)`,
		isInMajority,
	),
	"a member is stopped": nodeClaim(`etcd is not running on NODES`, isInMajority),
	"a member has no leader": nodeClaim(`NODES (?:has|have) no leader`,
		func(_ observations, n *cluster.Node) bool { return hasLeader(n) }),

	// Who owns.
	"the row names the owners": ownerClaim(`(?:^|; )ADDRESS on NODES`),
	"the VIP has two owners":   ownerClaim(`ADDRESS has multiple owners \(NODES\)`),
	"the VIP has no owner":     vipClaim(`no node owns ADDRESS`, hasOwner),
	"no reachable node owns":   vipClaim(`ADDRESS (?:is not on any reachable node|possibly on|is down$)`, hasOwner),
	"a node may own the VIP": nodeClaim(`but NODES may own the VIP`, func(_ observations, n *cluster.Node) bool {
		return n.Reachable.Reason == cluster.Maintenance || (isReachable(n) && n.Addresses.Known())
	}),
	"a node owns the VIP": nodeClaim(`NODES (?:owns the VIP|will release)`, func(o observations, n *cluster.Node) bool {
		return !slices.ContainsFunc(o.VIPs, func(v cluster.VIP) bool { return slices.Contains(o.owners(v.Addr), n.Name) })
	}),
}

var placeholderPattern = regexp.MustCompile(`\{(?:\w+|[^{}"]*\|[^{}"]*)\}|%!\w?\(`)

// verifyStatements fails the test if doctor contradicts the snapshot, leaves a placeholder, or reports a problem without
// a fix. It returns the names of the claims that doctor made.
func verifyStatements(t *testing.T, name string, s *cluster.Snapshot) (made []string) {
	t.Helper()
	a := checks.Assess(s)
	results := a.Run(checks.All())
	var statements, otherTexts []string
	for _, line := range a.Summary(results) {
		statements = append(statements, line.Text)
	}
	problems := a.Problems(results)
	verifyFixes(t, name, problems)
	verifyFixes(t, name+", with empty logs", problemsOf(withEmptyLogs(s)))
	for _, p := range problems {
		otherTexts = append(otherTexts, p.Do...)
		statements = append(statements, p.What, p.Evidence, p.So)
	}
	for _, r := range results {
		otherTexts = append(otherTexts, r.Message)
	}
	for _, text := range slices.Concat(statements, otherTexts) {
		if placeholderPattern.MatchString(text) {
			t.Errorf("%s: unresolved placeholder in %q", name, text)
		}
	}
	for claimName, c := range claims {
		for _, statement := range statements {
			for _, match := range c.pattern.FindAllStringSubmatch(statement, -1) {
				made = append(made, claimName)
				if c.isRefuted(observations{s}, match[1:]) {
					t.Errorf("%s: the snapshot refutes that %s: %q", name, claimName, statement)
				}
			}
		}
	}
	return made
}

func verifyFixes(t *testing.T, name string, problems []checks.Problem) {
	t.Helper()
	for _, p := range problems {
		if defect := defectOfFix(p); defect != "" {
			t.Errorf("%s: %q %s", name, p.What, defect)
		}
	}
}

// adminOnlyPattern matches the talosctl queries that the roles os:reader and os:operator cannot run.
var adminOnlyPattern = regexp.MustCompile(
	`^talosctl .*\b(?:get (?:machineconfig|volumeconfig|oomaction|operatorspec|linkspec|kubelet(?:config|spec))|config new |read )`,
)

// defectOfFix returns what is wrong with the fix of a problem, or "".
func defectOfFix(p checks.Problem) string {
	if len(p.Do) == 0 {
		if p.Severity == string(checks.Note) {
			return ""
		}
		return "has no fix"
	}
	if last := p.Do[len(p.Do)-1]; strings.HasSuffix(last, ":") {
		return fmt.Sprintf("ends with %q, which introduces no command", last)
	}
	namesRole := slices.ContainsFunc(p.Do, func(step string) bool { return strings.Contains(step, "os:admin") })
	if i := slices.IndexFunc(p.Commands, adminOnlyPattern.MatchString); i >= 0 && !namesRole {
		return fmt.Sprintf("does not state that %q requires os:admin", p.Commands[i])
	}
	return cmp.Or(defectOfCondition(p), defectOfWait(p))
}

var (
	conditionPattern = regexp.MustCompile(`^(If|Unless|Otherwise|Only)\b|\. (If|Unless|Otherwise)\b|[Oo]nly if`)
	// decisionPattern matches the commands that a script must not run if their condition is false.
	decisionPattern = regexp.MustCompile(
		`^(talosctl|kubectl) (.* )?(reboot|reset|rollback|shutdown|remove-member|bootstrap|apply-config|restart|delete|disarm|uncordon)( |$)`)
)

// defectOfCondition reports a disruptive command that follows a condition, but is no alternative.
func defectOfCondition(p checks.Problem) string {
	condition := ""
	for _, step := range p.Do {
		if slices.Contains(p.Commands, step) && condition != "" && decisionPattern.MatchString(step) {
			return fmt.Sprintf("lists %q as a command, although it follows %q", step, condition)
		}
		isGuard := strings.HasPrefix(condition, "Do the following only if")
		isCommand := slices.Contains(p.Commands, step) || slices.Contains(p.Alternatives, step)
		if isGuard || isCommand {
			continue
		}
		condition = ""
		if conditionPattern.MatchString(step) {
			condition = step
		}
	}
	return ""
}

// withEmptyLogs returns a copy of a snapshot in which the logs of each reachable node were read and have no errors.
func withEmptyLogs(s *cluster.Snapshot) *cluster.Snapshot {
	changed := *s
	changed.Nodes = slices.Clone(s.Nodes)
	for _, n := range changed.Each() {
		n.Logs, n.Digests = nil, nil
		for _, log := range []string{cluster.KernelLog, "etcd", "kubelet", "kube-apiserver", "kube-controller-manager"} {
			if isReachable(n) {
				n.Digests = append(n.Digests, cluster.LogDigest{Log: log})
			}
		}
	}
	return &changed
}
