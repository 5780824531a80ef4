package safety

// checkRemoval blocks the removal of an etcd member that is still running.
func (p *Policy) checkRemoval(action Action, node string) []Blocker {
	if action.Name != Remove.Name {
		return nil
	}
	n := p.snapshot.Node(node)
	switch {
	case p.isHealthyVoter(node):
		return []Blocker{certain(action.Name, "%s is a healthy etcd member and would crash-loop if removed; use talosctl reset, which leaves etcd first", node)}
	case n != nil && p.etcd.Runs(n):
		return []Blocker{certain(action.Name, "%s is still running although its Talos API is unreachable, so its etcd would crash-loop if removed", node)}
	case n != nil && p.etcd.MayHaveMember(n):
		return []Blocker{uncertain(action.Name, "etcd may still be running on %s, and would crash-loop if removed", node)}
	}
	return nil
}
