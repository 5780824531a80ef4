package vip

// hasVIP is the observation that a node's address list contains the VIP.
func hasVIP(node string) Witness {
	return Witness{Source: Address, From: node, Owner: node}
}

// hasVIPFrom is like hasVIP, with the origin of the address.
func hasVIPFrom(node string, origin Origin) Witness {
	return Witness{Source: Address, From: node, Owner: node, By: origin}
}

// lacksVIP is the observation that a node's address list does not contain the VIP.
func lacksVIP(node string) Witness {
	return Witness{Source: Address, From: node}
}

// unreachable is a failed query of a node's address list.
func unreachable(node string) Witness {
	return Witness{Source: Address, From: node, Silence: NoAnswer, Error: "deadline exceeded"}
}

func reportsOwner(source Source, node string) Witness {
	return Witness{Source: source, From: "here", Owner: node}
}

func reportsNoOwner(source Source) Witness {
	return Witness{Source: source, From: "here"}
}

func reportsForeignHost(source Source, host string) Witness {
	return Witness{Source: source, From: "here", Stranger: host}
}

func timedOut(source Source) Witness {
	return Witness{Source: source, From: "here", Silence: NoAnswer, Error: "deadline exceeded"}
}
