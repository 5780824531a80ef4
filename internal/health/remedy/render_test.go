package remedy

import (
	"errors"
	"testing"

	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestRendererSelectsCluster(t *testing.T) {
	implicit := Renderer{Context: "a", Selection: cluster.Selection{KubeContext: "admin@a"}}
	otherDefault := Renderer{Selection: cluster.Selection{KubeContext: "admin@a", RequiresKubeContext: true}}
	byContext := Renderer{Context: "a", Selection: cluster.Selection{Context: "a"}}
	byFiles := Renderer{Context: "a", Selection: cluster.Selection{Talosconfig: "t", Kubeconfig: "k", Config: "c", KubeContext: "admin@a"}}
	byAddress := Renderer{Selection: cluster.Selection{Endpoints: []string{"e1", "e2"}, Nodes: []string{"n1"}}}
	omni := Renderer{IsOmni: true, Selection: cluster.Selection{Cluster: "a", Nodes: []string{"n1"}}}
	for _, tt := range []struct {
		renderer      Renderer
		command, want string
	}{
		{implicit, "vipctl doctor", "vipctl doctor"},
		{implicit, "talosctl -n n1 reboot", "talosctl -n n1 reboot"},
		{implicit, "kubectl -n ns get pods", "kubectl -n ns get pods"},
		{implicit, "kubectl -n ns delete lease l", "kubectl -n ns delete lease l --context admin@a"},
		{implicit, "talosctl config endpoint n1", "talosctl config endpoint n1 --context a"},
		{implicit, "vipctl roll cp-1 -- talosctl -n {} reboot", "vipctl roll cp-1 --context a -- talosctl -n {} reboot"},
		{otherDefault, "kubectl get nodes | grep ^a", "kubectl get nodes --context admin@a | grep ^a"},
		{byContext, "kubectl get nodes", "kubectl get nodes --context KUBE_CONTEXT"},
		{byContext, "vipctl doctor --context=a", "vipctl doctor --context=a"},
		{byContext, "vipctl recover RUN", "vipctl recover RUN"},
		{byContext, "talosctl config endpoint n1 --talosconfig new", "talosctl config endpoint n1 --talosconfig new"},
		{byFiles, "talosctl -n n1 kubeconfig", "talosctl -n n1 kubeconfig k --talosconfig t"},
		{byFiles, "vipctl power on cp-1", "vipctl power on cp-1 --config c"},
		{byFiles, "vipctl etcd verify FILE", "vipctl etcd verify FILE"},
		{byFiles, "kubectl config set-cluster a", "kubectl config set-cluster a --kubeconfig k"},
		{byFiles, "ping -c 3 n1", "ping -c 3 n1"},
		{byAddress, "talosctl -n n2 dmesg", "talosctl -n n2 dmesg --endpoints e1,e2"},
		{byAddress, "talosctl -n n2 -e n2 reset", "talosctl -n n2 -e n2 reset"},
		{byAddress, "vipctl etcd backup", "vipctl etcd backup --endpoints e1,e2 --nodes n1"},
		{byAddress, "vipctl roll --all", "vipctl roll --all --endpoints e1,e2"},
		{omni, "vipctl roll --all", "vipctl roll --all --cluster a --nodes n1"},
		{omni, "talosctl -n n1 reset", "Omni denies talosctl reset. Use Omni for this step on n1."},
		{
			omni, "vipctl roll cp-1 --no-reboot -- talosctl -n {} patch machineconfig --patch P",
			"Omni denies talosctl patch. Use Omni for this step on cp-1, with one config patch that contains P",
		},
	} {
		if got := tt.renderer.Command(tt.command); got != tt.want {
			t.Errorf("%+v:\n got %s\nwant %s", tt.renderer, got, tt.want)
		}
	}
}

func TestGuardAlsoSelectsCluster(t *testing.T) {
	renderer := Renderer{Selection: cluster.Selection{Context: "a"}}
	got := renderer.Line(Command("talosctl -n n1 reboot").After(Command("vipctl can-i reboot n1")))
	if want := "vipctl can-i reboot n1 --context a && talosctl -n n1 reboot --context a"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestHintSelectsClusterOnce(t *testing.T) {
	renderer, cause := Renderer{Selection: cluster.Selection{Context: "it's"}}, errors.New("failed")
	for _, node := range []string{"cp-1", "", `a 'b' "c" \`, "a$'b", "a\n\"'\xff!", "--x $HOME"} {
		step := Command("vipctl power test %s", node)
		err := renderer.Hint(renderer.Hint(usererr.WithCommandHint(cause, "run", step.Text())))
		if got, want := usererr.HintOf(err), "run: "+renderer.Line(step); got != want || !errors.Is(err, cause) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
