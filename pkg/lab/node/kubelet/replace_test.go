//go:build linux && (integration || slow)

package kubelet

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
)

func TestTerminationTime(t *testing.T) {
	limited := node.Args{"shutdown-watch-termination-grace-period": {"2s"}}
	for _, tt := range []struct {
		name string
		cfg  node.Config
		args node.Args
		want time.Duration
	}{
		{name: "default", want: 30 * time.Second},
		{name: "scaled", cfg: node.Config{KubeletDelay: 11 * time.Second}, want: 15 * time.Second},
		{name: "limited watches", args: limited, want: 2 * time.Second},
		{name: "real server", cfg: node.Config{KubeAPIServer: "/kube-apiserver"}, args: limited, want: 30 * time.Second},
	} {
		k := New(&services.Runtime{Config: tt.cfg}, "one", nil)
		if _, got := k.terminationSettings(&podSpec{settings: node.APIServerSettings{Args: tt.args}}); got != tt.want {
			t.Errorf("%s: termination takes %s; want %s", tt.name, got, tt.want)
		}
	}
}
