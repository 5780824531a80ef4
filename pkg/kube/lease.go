package kube

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"sync"
	"time"

	coordination "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
)

// This Lease marks a drill in progress.
const (
	leaseNamespace = "kube-system"
	leaseName      = "vipctl-drill"
	// leaseDuration is how long the Lease is valid after its last renewal, and so how long a drill that
	// died blocks others. It covers a power cut, in which the kube-apiservers cannot write while etcd
	// elects a leader.
	leaseDuration = time.Minute
	leaseRenewal  = 10 * time.Second
)

// HeldError says that another drill is in progress on this cluster.
type HeldError struct {
	Holder string
	Since  time.Time
	Until  time.Time // when the Lease ends if its holder has died; zero if unknown
}

func (e *HeldError) Error() string {
	return fmt.Sprintf("a drill or roll started by %s has been running on this cluster since %s", e.Holder, e.Since.Local().Format(time.TimeOnly))
}

// Hint says what to do.
func (e *HeldError) Hint() string {
	ends := "automatically"
	if !e.Until.IsZero() {
		ends = "at " + e.Until.Local().Format(time.TimeOnly)
	}
	return fmt.Sprintf("wait for the other run to finish. If that run crashed, its lock (a Kubernetes Lease) expires %s. To remove the lock sooner, confirm that any command started by that run has exited, and then run: %s", ends, e.HintCommand())
}

// HintCommand returns the command with which Hint ends, if any.
func (e *HeldError) HintCommand() string {
	return fmt.Sprintf("kubectl -n %s delete lease %s", leaseNamespace, leaseName)
}

// errNoCredentials says that there are no credentials with which to read an object of Kubernetes.
var errNoCredentials = errors.New("no kubeconfig with a client certificate or token specified")

// Lease is the cluster's Lease for a drill, which HoldLease takes.
type Lease struct {
	holder string
	since  time.Time // zero stands for any Lease with that holder
	lasts  time.Duration
	limit  time.Duration // for giving it back

	mu      sync.Mutex // guards servers: one request at a time
	servers []leaseServer
	stop    func() // ends the renewals
}

// HoldLease takes the cluster's Lease for a drill, and renews it until Release is called. It uses the
// nodes' own kube-apiservers, because a drill takes the VIP away. If another drill has the Lease, the
// error is a *HeldError; any other error means that it is not available with these credentials. The
// holder's name must belong to this process only.
func (c *Client) HoldLease(ctx context.Context, nodes []netip.Addr, holder string) (*Lease, error) {
	l, err := c.leaseOf(nodes, holder)
	if err != nil {
		return nil, err
	}
	l.since = time.Now().Add(c.Ahead).Truncate(time.Microsecond) // in the time of the nodes, as a Lease stores it
	if err := l.Renew(ctx); err != nil {
		return nil, err
	}
	renewing, stop := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	l.stop = func() { stop(); <-done }
	go func() {
		defer close(done)
		tick := time.NewTicker(leaseRenewal)
		defer tick.Stop()
		for {
			select {
			case <-renewing.Done():
				return
			case <-tick.C:
				_ = l.Renew(renewing) // if that fails, so does the drill's own call before its next fault
			}
		}
	}()
	return l, nil
}

// Renew renews the Lease. If it has expired or was deleted, because this machine slept or was cut off,
// Renew takes it again. If another drill has taken it meanwhile, the error is a *HeldError. Call it right
// before each fault.
func (l *Lease) Renew(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.try(ctx, func(server leaseServer) error { return l.write(ctx, server) })
}

// Release ends the renewals and deletes the Lease. If that fails, the Lease expires.
func (l *Lease) Release() {
	l.stop()
	l.drop()
}

// CheckLease returns a *HeldError if a drill has the Lease, and changes nothing. Any other error means that
// the Lease is not available with these credentials.
func (c *Client) CheckLease(ctx context.Context, nodes []netip.Addr) error {
	l, err := c.leaseOf(nodes, "")
	if err != nil {
		return err
	}
	return l.try(ctx, func(server leaseServer) error {
		_, err := l.read(ctx, server)
		return err
	})
}

// TakeLease is HoldLease, or CheckLease if look is true.
//
// Deprecated: see HoldLease, whose Lease can be renewed before each fault.
func (c *Client) TakeLease(ctx context.Context, nodes []netip.Addr, holder string, look bool) (release func(), err error) {
	if look {
		return func() {}, c.CheckLease(ctx, nodes)
	}
	l, err := c.HoldLease(ctx, nodes, holder)
	if err != nil {
		return nil, err
	}
	return l.Release, nil
}

// DropLease deletes the Lease of a holder that has died. If that fails, the Lease expires.
func (c *Client) DropLease(nodes []netip.Addr, holder string) {
	if l, err := c.leaseOf(nodes, holder); err == nil {
		l.drop()
	}
}

// leaseOf returns the Lease of a holder, without asking for it. It leads there through each node's kube-apiserver.
func (c *Client) leaseOf(nodes []netip.Addr, holder string) (*Lease, error) {
	configs, err := c.servers(nodes)
	if err != nil {
		return nil, err
	}
	l := &Lease{holder: holder, lasts: max(leaseDuration, c.LeaseDuration), limit: time.Duration(len(nodes)) * c.timeout}
	for _, config := range configs {
		clock := &serverClock{}
		config.Wrap(func(next http.RoundTripper) http.RoundTripper {
			clock.RoundTripper = next
			return clock
		})
		server, err := clientFor(config, coordination.SchemeGroupVersion)
		if err != nil {
			return nil, err
		}
		l.servers = append(l.servers, leaseServer{server, clock})
	}
	return l, nil
}

// owns says whether the Lease is this one. The name alone does not prove that: two containers can have the
// same user, host name and PID, which is all that older releases use.
func (l *Lease) owns(spec coordination.LeaseSpec) bool {
	isNamed := spec.HolderIdentity != nil && *spec.HolderIdentity == l.holder
	return isNamed && (l.since.IsZero() || spec.AcquireTime != nil && spec.AcquireTime.Time.Equal(l.since))
}

// read returns the Lease if this drill may write it: its own, an expired one, or a new one if there is none.
// If another drill is in progress, the error is a *HeldError. It always asks, because the answer to an
// earlier write may have been lost.
func (l *Lease) read(ctx context.Context, server leaseServer) (*coordination.Lease, error) {
	lease, err := server.get(ctx)
	if apierrors.IsNotFound(err) {
		return &coordination.Lease{ObjectMeta: meta.ObjectMeta{Name: leaseName, Namespace: leaseNamespace}}, nil
	}
	if err != nil {
		return nil, err
	}
	spec, lasts := lease.Spec, leaseDuration
	if spec.LeaseDurationSeconds != nil {
		lasts = time.Duration(*spec.LeaseDurationSeconds) * time.Second
	}
	if l.owns(spec) || spec.RenewTime == nil || server.clock.now.Sub(spec.RenewTime.Time) >= lasts {
		return lease, nil
	}
	held := &HeldError{Holder: somebody, Since: spec.RenewTime.Time, Until: time.Now().Add(lasts - server.clock.now.Sub(spec.RenewTime.Time))}
	if spec.HolderIdentity != nil {
		held.Holder = *spec.HolderIdentity
	}
	if spec.AcquireTime != nil {
		held.Since = spec.AcquireTime.Time
	}
	return nil, held
}

const somebody = "another user"

// write takes or renews the Lease. If two drills try at once, the kube-apiserver accepts only one, and the
// other reads whose it is.
func (l *Lease) write(ctx context.Context, server leaseServer) error {
	for range 3 {
		lease, err := l.read(ctx, server)
		if err != nil {
			return err
		}
		lease.Spec = coordination.LeaseSpec{
			HolderIdentity: &l.holder, LeaseDurationSeconds: new(int32(l.lasts / time.Second)),
			AcquireTime: &meta.MicroTime{Time: l.since}, RenewTime: &meta.MicroTime{Time: server.clock.now},
		}
		request := server.request(http.MethodPost)
		if lease.ResourceVersion != "" { // it exists
			request = server.request(http.MethodPut).Name(leaseName)
		}
		err = request.Body(lease).Do(ctx).Error()
		if !apierrors.IsAlreadyExists(err) && !apierrors.IsConflict(err) {
			return err
		}
	}
	return &HeldError{Holder: somebody, Since: time.Now()}
}

// drop deletes the Lease if it is this one.
func (l *Lease) drop() {
	ctx, cancel := context.WithTimeout(context.Background(), l.limit)
	defer cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.try(ctx, func(server leaseServer) error {
		lease, err := server.get(ctx)
		if err != nil || !l.owns(lease.Spec) {
			return err
		}
		only := &meta.DeleteOptions{Preconditions: &meta.Preconditions{UID: &lease.UID, ResourceVersion: &lease.ResourceVersion}}
		return server.request(http.MethodDelete).Name(leaseName).Body(only).Do(ctx).Error()
	})
}

// leaseServer is a kube-apiserver that is asked for the Lease.
type leaseServer struct {
	*rest.RESTClient
	clock *serverClock
}

func (s leaseServer) request(verb string) *rest.Request {
	return s.Verb(verb).Namespace(leaseNamespace).Resource("leases")
}

func (s leaseServer) get(ctx context.Context) (*coordination.Lease, error) {
	lease := &coordination.Lease{}
	return lease, s.request(http.MethodGet).Name(leaseName).Do(ctx).Into(lease)
}

// serverClock keeps the time of a server's last response. The times in a Lease are those of the
// kube-apiservers, because the clock of a workstation can be wrong, and corrected during a drill.
type serverClock struct {
	http.RoundTripper
	now time.Time
}

// RoundTrip uses a new connection each time: an old one can have broken while this machine slept.
func (c *serverClock) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Close = true
	resp, err := c.RoundTripper.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if c.now, err = http.ParseTime(resp.Header.Get("Date")); err != nil {
		_ = resp.Body.Close()
		return nil, fmt.Errorf("cannot read the kube-apiserver's clock: %w", err)
	}
	return resp, nil
}

// servers returns the nodes' own kube-apiservers, with the credentials of the kubeconfig. They are asked
// without a proxy, as Look does.
func (c *Client) servers(nodes []netip.Addr) (configs []*rest.Config, err error) {
	full := c.cfg.full
	switch {
	case full == nil && c.cfg.Unused != "":
		return nil, errors.New(c.cfg.Unused)
	case full == nil:
		return nil, errNoCredentials
	case full.ExecProvider != nil: // it could ask for a login in the middle of a drill
		return nil, fmt.Errorf("%s uses the exec plugin %s, but vipctl requires a kubeconfig with a client certificate or token", c.cfg.Path, full.ExecProvider.Command)
	case full.AuthProvider != nil:
		return nil, fmt.Errorf("%s uses the auth provider %s, but vipctl requires a kubeconfig with a client certificate or token", c.cfg.Path, full.AuthProvider.Name)
	case len(nodes) == 0:
		return nil, errors.New("no kube-apiserver is reachable from this host")
	}
	for _, node := range nodes {
		config := rest.CopyConfig(full)
		config.Host, config.Timeout, config.Proxy = "https://"+c.At(node).String(), c.timeout, http.ProxyURL(nil)
		configs = append(configs, config)
	}
	return configs, nil
}

// try asks the servers in order until one gives a final answer.
func (l *Lease) try(ctx context.Context, do func(leaseServer) error) (err error) {
	for _, server := range l.servers {
		if err = do(server); err == nil || final(err) || ctx.Err() != nil {
			break
		}
	}
	if asked, ok := errors.AsType[*url.Error](err); ok { // without its long URL
		return asked.Err
	}
	return err
}

// final says that every kube-apiserver would answer the same. If the etcd behind one is unhealthy, another
// may still answer.
func final(err error) bool {
	_, held := errors.AsType[*HeldError](err)
	isRefused := apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err)
	return held || isRefused || apierrors.IsNotFound(err) || apierrors.IsConflict(err)
}
