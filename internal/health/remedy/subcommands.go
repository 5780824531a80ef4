package remedy

import "strings"

// target is the object of a command. It determines the flags that select the cluster.
type target int

const (
	noCluster       target = iota // local files, or a host that the arguments name
	talosContext                  // a context of the talosconfig
	talosNodes                    // the nodes in --nodes
	kubeconfigFile                // like talosNodes, but the operand is a kubeconfig to write
	kubeconfigEntry               // the entry of the kubeconfig that the operand names
	kubernetes                    // the Kubernetes API
	wholeCluster                  // the Talos API and the Kubernetes API of all control plane nodes
	unfinishedRun                 // the run in the operand, or else the latest run. A run records its cluster.
	powerController               // a controller in vipctl's configuration file
)

// effect is what a command does to its target.
type effect int

const (
	changes effect = iota
	reads
)

// behavior describes a subcommand.
type behavior struct {
	target target
	effect effect
	role   role
}

// behaviors is keyed by the start of a command. The entry of a program covers its other subcommands, which count as changes.
var behaviors = map[string]behavior{
	"kubectl":          {target: kubernetes},
	"kubectl config":   {target: kubeconfigEntry},
	"kubectl describe": {target: kubernetes, effect: reads},
	"kubectl get":      {target: kubernetes, effect: reads},
	"kubectl logs":     {target: kubernetes, effect: reads},

	"talosctl":                         {target: talosNodes},
	"talosctl apply-config":            {target: talosNodes, role: admin},
	"talosctl bootstrap":               {target: talosNodes, role: admin},
	"talosctl config":                  {target: talosContext},
	"talosctl config info":             {target: talosContext, effect: reads},
	"talosctl config new":              {target: talosNodes, role: admin},
	"talosctl edit":                    {target: talosNodes, role: admin},
	"talosctl etcd forfeit-leadership": {target: talosNodes, role: admin},
	"talosctl etcd remove-member":      {target: talosNodes, role: admin},
	"talosctl etcd alarm disarm":       {target: talosNodes, role: operator},
	"talosctl etcd defrag":             {target: talosNodes, role: operator},
	"talosctl gen":                     {target: noCluster},
	"talosctl get machineconfig":       {target: talosNodes, effect: reads, role: admin},
	"talosctl image remove":            {target: talosNodes, role: admin},
	"talosctl kubeconfig":              {target: kubeconfigFile, role: admin},
	"talosctl patch":                   {target: talosNodes, role: admin},
	"talosctl reboot":                  {target: talosNodes, role: operator},
	"talosctl reset":                   {target: talosNodes, role: admin},
	"talosctl rollback":                {target: talosNodes, role: admin},
	"talosctl service kubelet restart": {target: talosNodes, role: operator},
	"talosctl shutdown":                {target: talosNodes, role: operator},

	"vipctl":                {target: wholeCluster},
	"vipctl agent":          {target: noCluster},
	"vipctl can-i":          {target: wholeCluster, effect: reads},
	"vipctl doctor":         {target: wholeCluster, effect: reads},
	"vipctl doctor explain": {target: noCluster},
	"vipctl etcd":           {target: wholeCluster, effect: reads},
	"vipctl etcd verify":    {target: noCluster},
	"vipctl failover":       {target: wholeCluster, role: operator},
	"vipctl failover-test":  {target: wholeCluster, role: operator},
	"vipctl lab":            {target: noCluster},
	"vipctl lint":           {target: noCluster},
	"vipctl monitor":        {target: wholeCluster, effect: reads},
	"vipctl monitor report": {target: noCluster},
	"vipctl owner":          {target: wholeCluster, effect: reads},
	"vipctl power on":       {target: powerController},
	"vipctl power status":   {target: powerController, effect: reads},
	"vipctl power test":     {target: wholeCluster, effect: reads},
	"vipctl recover":        {target: unfinishedRun},
	"vipctl roll":           {target: wholeCluster, role: operator},
	"vipctl runs":           {target: noCluster},
	"vipctl selftest":       {target: noCluster},
}

// classify returns the longest entry of behaviors that matches the call. Any other program has the target noCluster.
func (c call) classify() (name string, b behavior) {
	for words := append([]string{c.program}, c.subcommand()...); len(words) > 0; words = words[:len(words)-1] {
		name = strings.Join(words, " ")
		if b, isListed := behaviors[name]; isListed {
			return name, b
		}
	}
	return c.program, behavior{target: noCluster}
}
