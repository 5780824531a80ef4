//go:build integration || slow

package lab

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// agentScript stands in for vipctl. It prints the agent's user, capabilities and file access, and then sleeps.
const agentScript = `#!/bin/sh
echo "$1 $2, user $(id -u) with$(grep CapEff /proc/self/status | cut -f 2)"
cat "$3"/ca.crt "$3"/admin.crt "$3"/admin.key "$3"/peer.crt >/dev/null && echo "can read"
touch "$3"/admin.key 2>/dev/null && echo "can write"
exec sleep 1000
`

// TestAgent checks how the Talos API reports an agent's containers when the agent is killed and when its node
// reboots.
func TestAgent(t *testing.T) {
	program := filepath.Join(t.TempDir(), "vipctl")
	if err := os.WriteFile(program, []byte(agentScript), 0o700); err != nil {
		t.Fatal(err)
	}
	l := start(t, func(s *Spec) { s.Agent = program })
	w := watchNodes(t, l)
	reader := w.talos(w.addrs["cp-2"], "reader")
	containers := func() (all []*machineapi.ContainerInfo) {
		resp, err := reader.Containers(t.Context(), "k8s.io", common.ContainerDriver_CRI)
		if err != nil {
			return nil
		}
		for _, c := range resp.GetMessages()[0].GetContainers() {
			if c.GetName() == "vipctl-agent" {
				all = append(all, c)
			}
		}
		return all
	}
	log := func(id string) string {
		text, err := readStream(reader.Logs(t.Context(), "k8s.io", common.ContainerDriver_CRI, id, false, -1))
		if err != nil {
			t.Errorf("Logs(%s) = %v", id, err)
		}
		return text
	}

	first := containers()
	wantID := regexp.MustCompile(`^kube-system/vipctl-agent-\w{5}:vipctl-agent:[0-9a-f]{12}$`)
	if len(first) != 1 || first[0].GetStatus() != "CONTAINER_RUNNING" || !wantID.MatchString(first[0].GetId()) {
		t.Fatalf("the agent's containers are %v; want one running container", first)
	}
	eventually(t, "the agent has logged its permissions", func() bool { return strings.Contains(log(first[0].GetId()), "can read") })
	wantLog := regexp.MustCompile(`^\S+Z stderr F agent --certificates, user 60 with0{16}\n\S+Z stderr F can read\n$`)
	if text := log(first[0].GetId()); !wantLog.MatchString(text) {
		t.Errorf("the agent's log is %q; want user 60, no capabilities and read-only access", text)
	}

	w.inject("agent-kill", "cp-2", map[string]string{"once": "true"})
	eventually(t, "a replacement container is running", func() bool {
		now := containers()
		return len(now) == 2 && now[0].GetId() == first[0].GetId() && now[0].GetStatus() == "CONTAINER_EXITED" && now[1].GetStatus() == "CONTAINER_RUNNING"
	})
	w.undo("agent-kill", "cp-2")
	name, _, _ := strings.Cut(first[0].GetId(), ":")
	eventually(t, "the pod log matches the log of the newest container", func() bool {
		return log(name+":vipctl-agent") == log(containers()[1].GetId())
	})

	began := truth.Now()
	if _, err := w.api["cp-2"].RebootWithResponse(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the agent runs after a reboot", func() bool {
		now := containers()
		if lastEventTime(events(t, l), "cp-2", truth.Booted) <= began {
			return false
		}
		return len(now) == 1 && now[0].GetPodId() == name && now[0].GetStatus() == "CONTAINER_RUNNING"
	})
}
