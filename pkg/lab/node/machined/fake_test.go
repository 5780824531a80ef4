//go:build linux && (integration || slow)

package machined

import (
	"context"
	"io"
	"log"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/member"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// fakeProc is a process that exits at the first signal.
type fakeProc struct {
	once sync.Once
	done chan struct{}
	note func(os.Signal)
}

func (p *fakeProc) Done() <-chan struct{} { return p.done }
func (p *fakeProc) Signal(sig os.Signal) error {
	p.once.Do(func() { p.note(sig); close(p.done) })
	return nil
}

// diary records what happens to a machine, in order.
type diary struct {
	mu    sync.Mutex // guards lines
	lines []string
}

func (d *diary) note(line string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lines = append(d.lines, line)
}

// Record adds an event of the truth log.
func (d *diary) Record(e truth.Event) { d.note(string(e.Kind) + " " + e.Detail) }

func (d *diary) all() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.lines)
}

func (d *diary) index(line string) int { return slices.Index(d.all(), line) }

func (d *diary) has(line string) bool { return d.index(line) >= 0 }

// fakeOperator owns the VIP whenever its gate allows it.
func fakeOperator(m *machine, d *diary) func(context.Context, node.VIP) error {
	return func(ctx context.Context, _ node.VIP) error {
		g := &gate{state: m.State, finalizer: "vip/eth0"}
		for g.Enter(ctx) == nil {
			d.note("vip taken")
			select {
			case <-g.ResignSignal(ctx):
			case <-ctx.Done():
			}
			d.note("vip released")
			if err := g.Leave(context.WithoutCancel(ctx)); err != nil {
				return err
			}
		}
		return nil
	}
}

// newFake starts a machine with fake processes and a fake operator. The channel gets its
// exit code.
func newFake(t *testing.T, change func(*node.Config)) (*machine, *diary, <-chan int) {
	t.Helper()
	d := &diary{}
	cfg := node.Config{
		Cluster: "test", Name: "cp-1", Addr: netip.MustParsePrefix("10.5.0.2/24"), Link: "eth0",
		VIPs: []node.VIP{{Addr: testVIP, Link: "eth0"}}, AllVIPs: []netip.Addr{testVIP}, TalosVersion: "v1.13.9", Dir: t.TempDir(),
	}
	if change != nil {
		change(&cfg)
	}
	m, err := newMachine(cfg, d, log.New(t.Output(), "", 0), bootInfo{Time: 1, ID: "1"})
	if err != nil {
		t.Fatal(err)
	}
	m.Launch = func(cmd *exec.Cmd, _ io.Writer) (services.Proc, error) {
		return &fakeProc{done: make(chan struct{}), note: func(s os.Signal) {
			if s == syscall.SIGTERM {
				d.note(cmd.Args[2] + " got SIGTERM") // its role, as in package process
			}
		}}, nil
	}
	m.kubelet.PodRefresh = 5 * time.Millisecond
	m.etcd.Parts = member.Parts{
		Health:    func(context.Context) (uint64, error) { return 1, nil },
		Advertise: func(context.Context) error { return nil },
		Members:   func(context.Context) ([]string, error) { return []string{cfg.Name}, nil },
	}
	m.kubelet.APIServerReady = func(context.Context) error { return nil }
	m.deps = dependencies{
		operator: fakeOperator(m, d),
		listen:   func(*machine) (func(), error) { return func() { d.note("api closed") }, nil },
	}
	resources.Modify(m.State, "test", network.NewLinkStatus(network.NamespaceName, "eth0"), func(r *network.LinkStatus) {
		r.TypedSpec().OperationalState = nethelpers.OperStateUp
	})
	exit := make(chan int, 1)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); exit <- m.run(ctx) }()
	t.Cleanup(func() { cancel(); m.operators.stop(); <-done })
	return m, d, exit
}
