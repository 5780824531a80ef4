package cluster

// Selection describes how the user selected a cluster. The commands that vipctl advises repeat the selection.
type Selection struct {
	// These fields hold the values of the flags with the same names, and are empty if the user omitted the flag.
	Talosconfig, Context, Cluster, KeysDir, Kubeconfig, Config string
	Endpoints, Nodes                                           []string

	// HasClientCertificate is true if the talosconfig context carries its own Talos roles, which a context of Omni does not.
	HasClientCertificate bool
	// KubeContext is the kubeconfig context of the cluster, or "" if that context is unknown.
	KubeContext string
	// KubeCluster and KubeServer are the name and the URL of that context's cluster entry.
	KubeCluster, KubeServer string
	// RequiresKubeContext is true if kubectl would use another context by default.
	RequiresKubeContext bool
}
