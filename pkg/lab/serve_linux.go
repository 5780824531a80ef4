package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// serve accepts client connections until the listener is closed.
func (s *supervisor) serve(l *net.UnixListener) {
	for {
		c, err := l.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // out of file descriptors, for example
			sleep(s.ctx, 10*time.Millisecond)
			continue
		}
		go s.handleConn(c)
	}
}

func (s *supervisor) handleConn(u *net.UnixConn) {
	defer func() { _ = u.Close() }()
	c := newConn(u)
	if _, err := authorizePeer(u); err != nil {
		_ = c.out.Encode(finalResponse(err))
		return
	}
	r, files, err := c.receive()
	if err != nil {
		return
	}
	defer closeAll(files)
	var last response
	if r.Op == opExec {
		last = s.handleExec(c, r, files)
	} else {
		ctx, cancel := context.WithCancel(s.ctx)
		defer cancel()
		go func() { // the client sends no more data, so Decode returns on disconnect
			defer cancel()
			var more request
			_ = c.in.Decode(&more)
		}()
		last = finalResponse(s.handleRequest(ctx, c, r))
	}
	_ = c.out.Encode(last)
	if r.Op == opDown {
		s.stop()
	}
}

// handleRequest handles every type of request except exec.
func (s *supervisor) handleRequest(ctx context.Context, c *conn, r request) error {
	switch {
	case r.Op == opStatus:
		status := s.status()
		return c.out.Encode(response{Status: &status})
	case r.Op == opEvents:
		send := func(e truth.Event) error { return c.out.Encode(response{Event: &e}) }
		if r.Follow {
			return s.log.Follow(ctx, send)
		}
		for _, e := range s.log.SettledEvents(ctx) {
			if err := send(e); err != nil {
				return err
			}
		}
		return nil
	case r.Op == opLogs:
		m, err := s.faults.findMachine(r.Node)
		if err != nil {
			return err
		}
		return c.out.Encode(response{Text: m.console.contents()})
	case r.Op == opFaults:
		return c.out.Encode(response{Faults: s.faults.listActive()})
	case r.Op == opInject && r.Fault != nil:
		return s.faults.inject(context.WithoutCancel(ctx), *r.Fault)
	case r.Op == opUndo && r.Fault != nil:
		return s.faults.undo(context.WithoutCancel(ctx), *r.Fault)
	case r.Op == opPower:
		return s.faults.applyPowerAction(context.WithoutCancel(ctx), r.Node, r.Power)
	case r.Op == opDown:
		s.killAll()
		return nil
	default:
		return fmt.Errorf("unsupported request %q: the lab may have been started by a different vipctl version", r.Op)
	}
}

// handleExec runs a command for a client and forwards the client's signals. The command is killed if the
// client disconnects.
func (s *supervisor) handleExec(c *conn, r request, stdio []*os.File) response {
	if r.Exec == nil {
		return finalResponse(errors.New("no command specified"))
	}
	cmd, err := s.workstation.start(*r.Exec, stdio)
	if err != nil {
		return response{Last: true, Exit: exitCodeForStartError(err), Text: []byte(err.Error())}
	}
	closeAll(stdio) // otherwise the supervisor's copies would delay EOF on the client's pipes
	pid := cmd.Process.Pid
	disconnected := make(chan struct{})
	go func() {
		defer close(disconnected)
		for {
			var more request
			if c.in.Decode(&more) != nil {
				return
			}
			if more.Signal > 0 {
				_ = unix.Kill(-pid, unix.Signal(more.Signal))
			}
		}
	}()
	exited := make(chan struct{})
	go func() {
		select {
		case <-disconnected:
			killSession(pid)
		case <-exited:
		}
	}()
	_ = s.reaper.wait(cmd) // the result is in cmd.ProcessState
	close(exited)
	return response{Last: true, Exit: exitCode(cmd.ProcessState)}
}

// status returns the current state of the lab.
func (s *supervisor) status() Status {
	events, active := s.log.Events(), s.faults.listActive()
	st := Status{
		Name: s.spec.Name, Dir: s.files.dir, TalosVersion: s.spec.TalosVersion, TalosTiming: s.spec.TalosTiming,
		ClusterID:       s.clusterID,
		LeaseTTLSeconds: s.spec.LeaseTTL.Seconds(), BootTimeSeconds: s.spec.BootTime.Seconds(),
		Ready: eventsShowLabReady(s.spec, events), ConfigStyle: s.spec.configStyle(), Segments: s.spec.segmentStatuses(), Faults: []string{},
	}
	for _, a := range active {
		if a.Node == "" {
			st.Faults = append(st.Faults, a.String())
		}
	}
	held := make(map[string][]string)
	for _, vip := range currentVIPs(s.spec, events) {
		nodes := vipOwners(events, vip)
		status := VIPStatus{Address: vip.String(), Holders: nodes, Eligible: append([]string{}, s.spec.eligibleNodes(vip)...)}
		if slices.Contains(s.spec.initialVIPs(), vip) {
			status.Note = s.spec.describeVIPProblem(vip)
		}
		st.VIPs = append(st.VIPs, status)
		for _, n := range nodes {
			held[n] = append(held[n], vip.String())
		}
	}
	for _, p := range s.spec.nodeLayouts() {
		power, pid := s.faults.machines[p.Name].powerStateAndPID()
		n := s.spec.staticNodeStatus(p)
		n.Power, n.PID, n.VIPs, n.Faults = power, pid, append([]string{}, held[p.Name]...), []string{}
		for _, a := range active {
			if a.Node == p.Name {
				n.Faults = append(n.Faults, a.String())
			}
		}
		st.Nodes = append(st.Nodes, n)
	}
	return st
}

func eventsShowLabReady(spec Spec, events []truth.Event) bool {
	r := newReadiness(spec)
	for _, e := range events {
		_, _ = r.handleEvent(e, 0)
	}
	return r.isReady()
}
