package safety

// checkRemoval blocks the removal of an etcd member that is still running.
func (p *Policy) checkRemoval(action Action, node string) []Blocker {
	if action.Name != Remove.Name {
		return nil
	}
	const crashLoop = "Removing a running member makes etcd crash-loop on that node"
	n := p.snapshot.Node(node)
	switch {
	case isHealthyVoter(p.etcd, node):
		return []Blocker{
			certainBlocker(action.Name, "%s is a healthy etcd member. "+crashLoop+". Use talosctl reset, which removes the member and wipes the node", node),
		}
	case n != nil && p.etcd.Liveness.IsRunningButUnreachable(n):
		return []Blocker{certainBlocker(action.Name, "%s is still running, and only its Talos API is unreachable. "+crashLoop, node)}
	case n != nil && p.etcd.MayHaveRunningMember(n):
		return []Blocker{uncertainBlocker(action.Name, "etcd may still be running on %s. "+crashLoop, node)}
	}
	return nil
}
