package talosctl

// The tables in this file follow cmd/talosctl and the CLI reference of Talos 1.8 to 1.15.

// aliases maps the other names of a command to its verb.
var aliases = map[Verb]Verb{
	"apply": ApplyConfig, "services": Service, "c": "containers", "cat": "read", "cg": "cgroups", "cp": "copy", "df": "diskfree",
	"du": "usage", "free": "memory", "g": "get", "images": "image", "image l": "image list", "image ls": "image list", "ls": "list",
	"m": "memory", "mc": "machineconfig", "mount": "mounts", "p": "processes", "ps": "processes", "ss": "netstat", "tcpdump": "pcap",
}

// groups are the commands whose effect depends on a subcommand.
var groups = []Verb{"etcd", "etcd alarm", "image"}

// readOnlyVerbs change no node. Some of them write local files.
var readOnlyVerbs = []Verb{
	"cgroups", "completion", "config", "containers", "copy", "dashboard", "diskfree", "disks", "dmesg", "etcd alarm list", "etcd members",
	"etcd snapshot", "etcd status", "events", "gen", "get", "health", "help", "image list", "inject", "inspect", "kubeconfig", "list",
	"logs", "machineconfig", "memory", "mounts", "netstat", "pcap", "processes", "read", "stats", "support", "time", "usage", "validate",
	"version",
}

// otherVerbs change something, but neither take a node down nor apply a given configuration.
var otherVerbs = []Verb{
	"bootstrap", "cluster", "conformance", "debug", "etcd alarm disarm", "etcd defrag", EtcdDowngrade, "etcd forfeit-leadership",
	"image pull", "image remove", "meta", "restart", "rotate-ca", "wipe",
}

// grammar lists the flags of a command in all releases, as NAME or NAME,SHORTHAND.
type grammar struct {
	switches, values string
	maxArgs          int
}

// commonGrammar has the flags that all commands in grammars accept.
var commonGrammar = grammar{switches: "help,h dry-run", values: "nodes,n endpoints,e talosconfig context cluster,c siderov1-keys-dir"}

var grammars = map[Verb]grammar{
	Reboot:   {switches: "wait debug drain", values: "timeout mode,m progress drain-timeout k8s-endpoint"},
	Shutdown: {switches: "wait debug force", values: "timeout"},
	Reset: {
		switches: "wait debug graceful reboot insecure,i",
		values:   "timeout wipe-mode system-labels-to-wipe user-disks-to-wipe cert-fingerprint",
	},
	Upgrade: {
		switches: "wait debug drain legacy no-reboot secure-boot insecure force,f preserve,p stage,s",
		values:   "timeout image,i talos-version schematic-id image-factory-host reboot-mode,m namespace progress drain-timeout k8s-endpoint",
	},
	Rollback:         {},
	Patch:            {values: "timeout mode,m namespace patch,p patch-file", maxArgs: 2},
	Edit:             {values: "timeout mode,m namespace", maxArgs: 2},
	ApplyConfig:      {switches: "insecure,i", values: "timeout mode,m file,f config-patch,p cert-fingerprint", maxArgs: 1},
	Service:          {switches: "insecure,i", values: "cert-fingerprint", maxArgs: 2},
	EtcdLeave:        {},
	EtcdRemoveMember: {maxArgs: 1},
	UpgradeKubernetes: {
		switches: "pre-pull-images upgrade-kubelet with-docs with-examples manifests-force manifests-no-prune",
		values: "from to endpoint apiserver-image controller-manager-image kubelet-image proxy-image scheduler-image " +
			"manifests-inventory-policy manifests-reconcile-timeout",
	},
}
