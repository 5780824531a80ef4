package diagnosis

// The instructions that doctor and the backup share for a restore.
const (
	// UseOriginalSecrets precedes a restore. Kubernetes Secrets are encrypted with a key from the machine configuration.
	UseOriginalSecrets = "A restore requires machine configurations with the cluster's original secrets. " +
		"With new secrets, the restored Kubernetes Secrets are unreadable."
	// RestartWatchers follows a restore, because Talos does not raise the revision (etcd-io/etcd#16028).
	RestartWatchers = "After a restore, restart the clients that watch the Kubernetes API, one node at a time: " +
		"worker kubelets, CNI agents and controllers. Their caches can be newer than the restored data."
)
