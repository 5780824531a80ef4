package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// killedExitCode is the exit code of a process that received SIGKILL.
const killedExitCode = 128 + 9

// Kill is the OOM kill that ended the previous process of a service or static pod. The component's own log cannot show it.
type Kill struct {
	evidence.Kill
	// IsCurrent is true if the component is still down, has just restarted, or keeps being killed.
	IsCurrent bool

	component string
}

// Killer returns the name of what killed the process.
func (k *Kill) Killer() string {
	if k.By == evidence.OOMController {
		return "the OOM controller of Talos"
	}
	return "the kernel"
}

// lastExit describes how the previous process of a component ended.
type lastExit struct {
	at time.Time // on the node's clock, or zero if unknown
	// wasKilled and wasNotKilled are both false if the exit code is unknown.
	wasKilled, wasNotKilled bool
	isDown                  bool
}

func lastExitOf(n *cluster.Node, component string) lastExit {
	if strings.HasPrefix(component, "kube-") {
		pod := n.StaticPod.Value
		if component != "kube-apiserver" {
			i := slices.IndexFunc(n.StaticPods.Value, func(pod cluster.StaticPod) bool { return pod.Name == component })
			if i < 0 {
				return lastExit{wasNotKilled: true}
			}
			pod = n.StaticPods.Value[i].Status
		}
		wasKilled := pod.Ended.ExitCode == killedExitCode && pod.Ended.Reason != cluster.ContainerUnknown
		isDown := !pod.Ready && !pod.StartedAt.After(pod.Ended.At)
		return lastExit{at: pod.Ended.At, wasKilled: wasKilled, wasNotKilled: !wasKilled, isDown: isDown}
	}
	service := analysis.Service(n, component)
	exit := lastExit{wasKilled: strings.Contains(service.Why, analysis.KilledStatus), isDown: service.State != cluster.ServiceRunning}
	exit.wasNotKilled = service.ID == "" || (!exit.wasKilled && analysis.HasExitedUnexpectedly(service))
	if ends := service.EndedAt.List(); len(ends) > 0 {
		exit.at = ends[len(ends)-1]
	} else if exit.isDown {
		exit.at = service.Since
	} else {
		exit.wasNotKilled = true
	}
	return exit
}

// LastKill returns the OOM kill that caused the last exit of a service or static pod, or nil if the kernel log shows none.
func (d *Diagnosis) LastKill(n *cluster.Node, component string) *Kill {
	const restartTime = 2 * time.Minute
	exit := lastExitOf(n, component)
	if exit.wasNotKilled {
		return nil
	}
	exitedAt := d.Snapshot.TakenAt
	if !exit.at.IsZero() {
		exitedAt = d.Nodes.Clocks.ToLocalTime(n, exit.at)
	}
	logged := d.Logs().FindKill(n, component, exitedAt, exit.wasKilled)
	if logged == nil {
		return nil
	}
	age := d.Snapshot.TakenAt.Sub(exitedAt)
	keepsBeingKilled := logged.Line.Count > 1 && age < analysis.CrashLoopWindow
	return &Kill{Kill: *logged, IsCurrent: exit.isDown || age < restartTime || keepsBeingKilled, component: component}
}

// CheckForKill names an OOM kill of the component as the cause of a symptom on one node, if there is a current one.
func (s *Symptom) CheckForKill(component string) {
	kill := s.d.LastKill(s.FirstNode(), component)
	if kill == nil || !kill.IsCurrent {
		return
	}
	s.SetKill(kill)
	s.Summary += ", because {killer} killed it"
	if kill.By == evidence.CgroupLimit {
		s.Summary += " at its memory limit"
	}
}

// SetKill makes an OOM kill the cause of a symptom on one node, which then quotes the kill and advises on memory. It sets
// the placeholder {killer}.
func (s *Symptom) SetKill(kill *Kill) {
	s.With("killer", kill.Killer()).With("victim", kill.component)
	s.kill, s.Cause, s.Variant = kill, analysis.OutOfMemory, fmt.Sprint("killed ", kill.By)
	s.ShowMemory()
	if kill.By == evidence.CgroupLimit {
		s.Needs &^= Hardware
	} else {
		s.Needs = s.Needs&^FastWrites | Memory
	}
}

// fix returns the step templates that prevent another kill.
func (k *Kill) fix() []string {
	if k.By == evidence.CgroupLimit {
		return []string{"Raise the memory limit of {victim} in the machine configuration, or reduce its load."}
	}
	return fixByCause[analysis.OutOfMemory]
}

// ShowMemory adds the memory of the node to the evidence of a symptom about a kill, if the memory is known.
func (s *Symptom) ShowMemory() {
	n := s.FirstNode()
	memory, isKnown := n.Memory.Get()
	if !isKnown {
		return
	}
	s.memory = fmt.Sprintf("%s has %s of %s available now, but a kill frees memory.", n.Name, text.ByteSize(memory.Available), text.ByteSize(memory.Total))
}
