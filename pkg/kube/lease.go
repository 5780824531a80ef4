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

// The Lease that marks a drill in progress.
const (
	leaseNamespace = "kube-system"
	leaseName      = "vipctl-drill"
	// leaseDuration is how long the Lease stays valid after a renewal, and therefore how long a crashed drill
	// blocks other drills. It must outlast the etcd leader election after a power cut, during which the
	// kube-apiservers cannot write.
	leaseDuration = time.Minute
	leaseRenewal  = 10 * time.Second
)

// HeldError is returned when another drill or roll holds the cluster's Lease.
type HeldError struct {
	Holder string
	Since  time.Time
	Until  time.Time // when the Lease expires unless it is renewed; zero if unknown
}

func (e *HeldError) Error() string {
	return fmt.Sprintf("a drill or roll started by %s has been running on this cluster since %s", e.Holder, e.Since.Local().Format(time.TimeOnly))
}

// Hint explains how to wait for the Lease or remove it.
func (e *HeldError) Hint() string {
	ends := "automatically"
	if !e.Until.IsZero() {
		ends = "at " + e.Until.Local().Format(time.TimeOnly)
	}
	return fmt.Sprintf("wait for the other run to finish. If that run crashed, its lock (a Kubernetes Lease) expires %s. "+
		"To remove the lock sooner, confirm that any command started by that run has exited, and then run: %s", ends, e.HintCommand())
}

// HintCommand returns the command at the end of Hint.
func (e *HeldError) HintCommand() string {
	return fmt.Sprintf("kubectl -n %s delete lease %s", leaseNamespace, leaseName)
}

// errNoCredentials is returned when a request requires credentials and there is no kubeconfig.
var errNoCredentials = errors.New("no kubeconfig for this cluster was found")

// Lease is the cluster-wide lock for a drill, stored as a Kubernetes Lease. HoldLease acquires it.
type Lease struct {
	holder        string
	since         time.Time // the acquire time; zero matches any Lease with the same holder
	duration      time.Duration
	deleteTimeout time.Duration // limits the time to delete the Lease

	mu      sync.Mutex // serializes the requests to servers
	servers []leaseServer
	stop    func() // stops the renewals
}

// HoldLease acquires the cluster's drill Lease, and renews it until Release is called. It uses the
// kube-apiservers on the nodes, because a drill takes the VIP down. The holder name must be unique to this
// process.
//
// If another drill holds the Lease, the error is a *HeldError. Any other error means that the Lease is
// unavailable, for example for lack of credentials.
func (c *Client) HoldLease(ctx context.Context, nodes []netip.Addr, holder string) (*Lease, error) {
	l, err := c.newLease(nodes, holder)
	if err != nil {
		return nil, err
	}
	l.since = time.Now().Add(c.Ahead).Truncate(time.Microsecond) // on the nodes' clock, with the precision of a Lease
	if err := l.Renew(ctx); err != nil {
		return nil, err
	}
	renewing, stop := context.WithCancel(context.WithoutCancel(ctx))
	var renewals sync.WaitGroup
	l.stop = func() { stop(); renewals.Wait() }
	renewals.Go(func() {
		for tick := time.Tick(leaseRenewal); ; {
			select {
			case <-renewing.Done():
				return
			case <-tick:
				_ = l.Renew(renewing) // the drill calls Renew before each fault and sees any lasting error
			}
		}
	})
	return l, nil
}

// Renew renews the Lease. It reacquires a Lease that expired or was deleted, for example while this machine
// was asleep or disconnected. If another drill has acquired the Lease, the error is a *HeldError. Call Renew
// immediately before each fault.
func (l *Lease) Renew(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tryServers(ctx, func(server leaseServer) error { return l.acquireOrRenew(ctx, server) })
}

// Release stops the renewals and deletes the Lease. If the deletion fails, the Lease expires later.
func (l *Lease) Release() { _ = l.Close() }

// Close is like Release, but returns an error if the Lease may still exist.
func (l *Lease) Close() error {
	l.stop()
	return l.deleteIfOwned()
}

// CheckLease returns a *HeldError if a drill holds the Lease. It changes nothing. Any other error means that
// the Lease is unavailable, for example for lack of credentials.
func (c *Client) CheckLease(ctx context.Context, nodes []netip.Addr) error {
	l, err := c.newLease(nodes, "")
	if err != nil {
		return err
	}
	return l.tryServers(ctx, func(server leaseServer) error {
		_, err := l.getUnlessHeldByOther(ctx, server)
		return err
	})
}

// TakeLease calls HoldLease, or CheckLease if look is true.
//
// Deprecated: Use HoldLease, whose Lease can be renewed before each fault.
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

// DropLease deletes the Lease of a holder that has crashed. If the deletion fails, the Lease expires later.
func (c *Client) DropLease(nodes []netip.Addr, holder string) {
	if l, err := c.newLease(nodes, holder); err == nil {
		_ = l.deleteIfOwned()
	}
}

// newLease returns a Lease for a holder, with a client for each node's kube-apiserver. It makes no request.
func (c *Client) newLease(nodes []netip.Addr, holder string) (*Lease, error) {
	configs, err := c.nodeConfigs(nodes)
	if err != nil {
		return nil, err
	}
	l := &Lease{holder: holder, duration: max(leaseDuration, c.LeaseDuration), deleteTimeout: time.Duration(len(nodes)) * c.timeout}
	for _, config := range configs {
		clock := &serverClock{}
		config.Wrap(func(next http.RoundTripper) http.RoundTripper {
			clock.RoundTripper = next
			return clock
		})
		server, err := newRESTClient(config, coordination.SchemeGroupVersion)
		if err != nil {
			return nil, err
		}
		l.servers = append(l.servers, leaseServer{server, clock})
	}
	return l, nil
}

// owns reports whether spec belongs to this Lease. It compares the acquire time as well as the holder. Older
// releases derive the holder from the user, hostname and PID, which can be equal in two containers.
func (l *Lease) owns(spec coordination.LeaseSpec) bool {
	isNamed := spec.HolderIdentity != nil && *spec.HolderIdentity == l.holder
	if !isNamed {
		return false
	}
	return l.since.IsZero() || (spec.AcquireTime != nil && spec.AcquireTime.Time.Equal(l.since))
}

// getUnlessHeldByOther returns the Lease object if this drill may write it, because the object belongs to
// this drill or has expired. If no Lease exists, getUnlessHeldByOther returns a new object. If another drill
// holds the Lease, the error is a *HeldError. The object is never cached, because the response to an earlier
// write may have been lost.
func (l *Lease) getUnlessHeldByOther(ctx context.Context, server leaseServer) (*coordination.Lease, error) {
	lease, err := server.get(ctx)
	if apierrors.IsNotFound(err) {
		return &coordination.Lease{Name: leaseName, Namespace: leaseNamespace}, nil
	}
	if err != nil {
		return nil, err
	}
	spec, duration := lease.Spec, leaseDuration
	if spec.LeaseDurationSeconds != nil {
		duration = time.Duration(*spec.LeaseDurationSeconds) * time.Second
	}
	if l.owns(spec) || spec.RenewTime == nil || server.clock.now.Sub(spec.RenewTime.Time) >= duration {
		return lease, nil
	}
	held := &HeldError{Holder: unknownHolder, Since: spec.RenewTime.Time, Until: time.Now().Add(duration - server.clock.now.Sub(spec.RenewTime.Time))}
	if spec.HolderIdentity != nil {
		held.Holder = *spec.HolderIdentity
	}
	if spec.AcquireTime != nil {
		held.Since = spec.AcquireTime.Time
	}
	return nil, held
}

const unknownHolder = "another user"

// acquireOrRenew writes the Lease with this drill as its holder. If two drills race, the kube-apiserver
// accepts one write, and the loser reads the holder on its retry.
func (l *Lease) acquireOrRenew(ctx context.Context, server leaseServer) error {
	for range 3 {
		lease, err := l.getUnlessHeldByOther(ctx, server)
		if err != nil {
			return err
		}
		lease.Spec = coordination.LeaseSpec{
			HolderIdentity: &l.holder, LeaseDurationSeconds: new(int32(l.duration / time.Second)),
			AcquireTime: &meta.MicroTime{Time: l.since}, RenewTime: &meta.MicroTime{Time: server.clock.now},
		}
		request := server.request(http.MethodPost)
		if lease.ResourceVersion != "" { // the Lease exists
			request = server.request(http.MethodPut).Name(leaseName)
		}
		err = request.Body(lease).Do(ctx).Error()
		if !apierrors.IsAlreadyExists(err) && !apierrors.IsConflict(err) {
			return err
		}
	}
	return &HeldError{Holder: unknownHolder, Since: time.Now()}
}

// deleteIfOwned deletes the Lease object if it belongs to this Lease.
func (l *Lease) deleteIfOwned() error {
	ctx, cancel := context.WithTimeout(context.Background(), l.deleteTimeout)
	defer cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tryServers(ctx, func(server leaseServer) error {
		lease, err := server.get(ctx)
		if err != nil || !l.owns(lease.Spec) {
			return err
		}
		only := &meta.DeleteOptions{Preconditions: &meta.Preconditions{UID: &lease.UID, ResourceVersion: &lease.ResourceVersion}}
		return server.request(http.MethodDelete).Name(leaseName).Body(only).Do(ctx).Error()
	})
}

// leaseServer is a client for the Lease on one kube-apiserver.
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

// serverClock records the Date header of a server's last response. The Lease is timed by the kube-apiserver's
// clock, because a workstation's clock can be wrong or be corrected during a drill.
type serverClock struct {
	http.RoundTripper
	now time.Time
}

// RoundTrip uses a new connection for each request, because an idle connection can break while this machine
// is asleep.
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

// nodeConfigs returns a client configuration for each node's kube-apiserver, with the kubeconfig's
// credentials. They take the same path as the probes, so DialContext selects the proxy instead of client-go.
func (c *Client) nodeConfigs(nodes []netip.Addr) (configs []*rest.Config, err error) {
	cfg := c.config()
	full := cfg.full
	switch {
	case full == nil && cfg.Unused != "":
		return nil, errors.New(cfg.Unused)
	case full == nil:
		return nil, errNoCredentials
	case full.ExecProvider != nil: // the plugin could prompt for a login during a drill
		return nil, fmt.Errorf("%s uses the exec plugin %s, but vipctl requires a kubeconfig with a client certificate or token",
			cfg.Path, full.ExecProvider.Command)
	case full.AuthProvider != nil:
		return nil, fmt.Errorf("%s uses the auth provider %s, but vipctl requires a kubeconfig with a client certificate or token",
			cfg.Path, full.AuthProvider.Name)
	case len(nodes) == 0:
		return nil, errors.New("no kube-apiserver is reachable from this host")
	}
	for _, node := range nodes {
		config := rest.CopyConfig(full)
		config.Host, config.Timeout, config.Proxy = "https://"+c.At(node).String(), c.timeout, http.ProxyURL(nil)
		config.Dial = c.DialContext
		configs = append(configs, config)
	}
	return configs, nil
}

// tryServers calls do with each server until it succeeds or fails permanently.
func (l *Lease) tryServers(ctx context.Context, do func(leaseServer) error) (err error) {
	for _, server := range l.servers {
		if err = do(server); err == nil || isPermanentError(err) || ctx.Err() != nil {
			break
		}
	}
	if urlErr, ok := errors.AsType[*url.Error](err); ok { // strip the long URL
		return urlErr.Err
	}
	return err
}

// isPermanentError reports whether every kube-apiserver would return the same error. Other errors, such as those
// from an unhealthy etcd member, are worth retrying on another server.
func isPermanentError(err error) bool {
	_, held := errors.AsType[*HeldError](err)
	isRefused := apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err)
	return held || isRefused || apierrors.IsNotFound(err) || apierrors.IsConflict(err)
}
