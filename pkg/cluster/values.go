package cluster

// This file names the values of Talos, Kubernetes and etcd that vipctl compares. A node can report other values too. The
// constants are untyped, because the fields are strings in the Go API.

// Values of Stage.Stage.
const (
	StageBooting      = "booting"
	StageRunning      = "running"
	StageRebooting    = "rebooting"
	StageShuttingDown = "shutting down"
	StageResetting    = "resetting"
	StageUpgrading    = "upgrading"
)

// Values of Service.State.
const (
	ServiceInitialized = "Initialized"
	ServicePreparing   = "Preparing"
	ServiceWaiting     = "Waiting"
	ServiceRunning     = "Running"
	ServiceStopping    = "Stopping"
	ServiceFinished    = "Finished"
	ServiceFailed      = "Failed"
	ServiceSkipped     = "Skipped"
)

// Values of APIServerPod.Phase.
const (
	PodPending = "Pending"
	PodFailed  = "Failed"
)

// Values of ContainerEnd.Reason.
const (
	ContainerCompleted  = "Completed"
	ContainerError      = "Error"
	ContainerStartError = "StartError"
	ContainerOOMKilled  = "OOMKilled"
	ContainerUnknown    = "Unknown"
)

// Values of Connection.State.
const (
	TCPSynSent     = "SYN_SENT"
	TCPEstablished = "ESTABLISHED"
	TCPFinWait1    = "FIN_WAIT1"
	TCPCloseWait   = "CLOSEWAIT"
	TCPLastAck     = "LASTACK"
)

// Values of Connection.Timer.
const (
	TimerRetransmit = "ON"
	TimerKeepalive  = "KEEPALIVE"
)

// Values of Alarm.Alarm.
const (
	AlarmNoSpace = "NOSPACE"
	AlarmCorrupt = "CORRUPT"
)

// TypeWorker is the Node.Type of a worker.
const TypeWorker = "worker"

// LayerOperator is the Layered.Layer of the addresses that DHCP or the VIP election assigns.
const LayerOperator = "operator"
