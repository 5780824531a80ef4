package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// serve answers clients until the listener is closed.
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
		go s.answer(c)
	}
}

func (s *supervisor) answer(u *net.UnixConn) {
	defer func() { _ = u.Close() }()
	c := newConn(u)
	if _, err := checkPeer(u); err != nil {
		_ = c.out.Encode(lastAnswer(err))
		return
	}
	r, files, err := c.receive()
	if err != nil {
		return
	}
	defer closeAll(files)
	var last answer
	if r.Op == opExec {
		last = s.exec(c, r, files)
	} else {
		ctx, cancel := context.WithCancel(s.ctx)
		defer cancel()
		go func() { // the client sends nothing more, so this returns when it is gone
			defer cancel()
			var more request
			_ = c.in.Decode(&more)
		}()
		last = lastAnswer(s.do(ctx, c, r))
	}
	_ = c.out.Encode(last)
	if r.Op == opDown {
		s.end()
	}
}

// do handles every request except exec.
func (s *supervisor) do(ctx context.Context, c *conn, r request) error {
	switch {
	case r.Op == opStatus:
		status := s.status()
		return c.out.Encode(answer{Status: &status})
	case r.Op == opEvents:
		send := func(e truth.Event) error { return c.out.Encode(answer{Event: &e}) }
		if r.Follow {
			return s.log.Follow(ctx, send)
		}
		for _, e := range s.log.Settled(ctx) {
			if err := send(e); err != nil {
				return err
			}
		}
		return nil
	case r.Op == opLogs:
		m, err := s.faults.node(r.Node)
		if err != nil {
			return err
		}
		return c.out.Encode(answer{Text: m.console.copy()})
	case r.Op == opFaults:
		return c.out.Encode(answer{Faults: s.faults.list()})
	case r.Op == opInject && r.Fault != nil:
		return s.faults.inject(context.WithoutCancel(ctx), *r.Fault)
	case r.Op == opUndo && r.Fault != nil:
		return s.faults.undo(context.WithoutCancel(ctx), *r.Fault)
	case r.Op == opPower:
		return s.faults.power(context.WithoutCancel(ctx), r.Node, r.Power)
	case r.Op == opDown:
		s.killAll()
		return nil
	default:
		return fmt.Errorf("unsupported request %q: the lab may have been started by a different vipctl version", r.Op)
	}
}

// exec runs a command for a client, passes its signals on, and kills it when
// the client is gone.
func (s *supervisor) exec(c *conn, r request, stdio []*os.File) answer {
	if r.Exec == nil {
		return lastAnswer(errors.New("no command specified"))
	}
	cmd, err := s.workstation.start(*r.Exec, stdio)
	if err != nil {
		return answer{Last: true, Exit: startCode(err), Text: []byte(err.Error())}
	}
	closeAll(stdio) // otherwise the reader of a pipe waits until the supervisor closes it
	pid := cmd.Process.Pid
	gone := make(chan struct{})
	go func() {
		defer close(gone)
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
	ended := make(chan struct{})
	go func() {
		select {
		case <-gone:
			killSession(pid)
		case <-ended:
		}
	}()
	_ = s.reaper.wait(cmd) // the result is in its ProcessState
	close(ended)
	return answer{Last: true, Exit: exitCode(cmd.ProcessState)}
}

// status describes the lab as it is now.
func (s *supervisor) status() Status {
	events, active := s.log.Events(), s.faults.list()
	st := Status{
		Name: s.spec.Name, Dir: s.files.dir, TalosVersion: s.spec.TalosVersion, TalosTiming: s.spec.TalosTiming,
		ClusterID:       s.clusterID,
		LeaseTTLSeconds: s.spec.LeaseTTL.Seconds(), BootTimeSeconds: s.spec.BootTime.Seconds(),
		Ready: wasReady(s.spec, events), ConfigStyle: s.spec.configStyle(), Segments: s.spec.segmentStatus(), Faults: []string{},
	}
	for _, a := range active {
		if a.Node == "" {
			st.Faults = append(st.Faults, a.String())
		}
	}
	held := make(map[string][]string)
	for _, vip := range s.spec.VIPs {
		nodes := holders(events, vip)
		st.VIPs = append(st.VIPs, VIPStatus{Address: vip.String(), Holders: nodes,
			Eligible: append([]string{}, s.spec.eligible(vip)...), Note: s.spec.vipNote(vip)})
		for _, n := range nodes {
			held[n] = append(held[n], vip.String())
		}
	}
	for _, p := range s.spec.places() {
		power, pid := s.faults.machines[p.Name].state()
		n := s.spec.nodeStatus(p)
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

func wasReady(spec Spec, events []truth.Event) bool {
	r := newReadiness(spec)
	for _, e := range events {
		_, _ = r.see(e, 0)
	}
	return r.done()
}
