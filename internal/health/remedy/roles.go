package remedy

import (
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// role is a Talos role. Each role allows every call of the lower roles.
type role int

const (
	reader role = iota
	operator
	admin // Omni grants only os:operator (internal/backend/grpc/router/talos_backend.go in siderolabs/omni)
)

var roleNames = []string{reader: "os:reader", operator: "os:operator", admin: "os:admin"}

// rolesOf returns the roles of the talosconfig, or nil if they are unknown. An older snapshot shows only whether the machine
// configuration was unreadable.
func rolesOf(s *cluster.Snapshot) []string {
	isDenied := func(n cluster.Node) bool { return n.ConfigLayout.Reason == cluster.Unauthorized }
	if len(s.Roles) == 0 && !s.Forwarded && slices.ContainsFunc(s.Nodes, isDenied) {
		return []string{roleNames[reader]}
	}
	return s.Roles
}

// requiredRole returns the lowest role that allows every command of the steps.
func requiredRole(steps []Step) (required role) {
	for _, step := range steps {
		for _, c := range step.calls {
			_, outer := c.classify()
			_, inner := c.innermost().classify()
			if !c.hasFlag("--insecure") { // a node in maintenance mode checks no role
				required = max(required, outer.role, inner.role)
			}
		}
	}
	return required
}

// describeMissingRole returns the sentence that names the role for the steps, or "" unless the talosconfig is known to lack it.
func (r Renderer) describeMissingRole(steps []Step) string {
	required := requiredRole(steps)
	isSufficient := func(name string) bool { return slices.Contains(roleNames[required:], name) }
	if required == reader || len(r.Roles) == 0 || slices.ContainsFunc(r.Roles, isSufficient) {
		return ""
	}
	return "These steps require the " + roleNames[required] + " role. Run them with a talosconfig and context that have it."
}
