//go:build linux

package apiserver

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// etcdTimeout is the timeout for the etcd check (the kube-apiserver default for --etcd-readycheck-timeout
	// and --etcd-healthcheck-timeout).
	etcdTimeout = 2 * time.Second
	// healthKey is the etcd key that kube-apiserver reads to check etcd's health.
	healthKey = "/registry/health"
)

// health serves /livez, /readyz and /healthz.
type health struct {
	etcd        *clientv3.Client
	unreadyFile string    // path of a marker file that makes /readyz fail; optional
	readyAt     time.Time // all health checks fail until this time
	onReady     func()    // called whenever the checks of /readyz pass
}

// check is the result of a single health check. Check names match the real kube-apiserver.
type check struct {
	name   string
	passed bool
}

// runChecks runs the checks for a health endpoint. The etcd read is linearizable, so it requires quorum.
func (h *health) runChecks(ctx context.Context, report string) []check {
	ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
	defer cancel()
	_, err := h.etcd.Get(ctx, healthKey)
	checks := []check{{"ping", true}, {"etcd", err == nil}}
	if time.Now().Before(h.readyAt) {
		checks = append(checks, check{"poststarthook/rbac/bootstrap-roles", false})
	}
	if report != "readyz" {
		return checks
	}
	_, err = os.Stat(h.unreadyFile)
	checks = append(checks, check{"informer-sync", err != nil})
	if allPassed(checks) {
		h.onReady()
	}
	return checks
}

func allPassed(checks []check) bool {
	return !slices.ContainsFunc(checks, func(c check) bool { return !c.passed })
}

// isReady reports whether every check of /readyz passes.
func (h *health) isReady(ctx context.Context) bool {
	return allPassed(h.runChecks(ctx, "readyz"))
}

// handler returns the handler for a health endpoint. Like kube-apiserver, it responds with "ok", or with one
// line per check if the request has ?verbose. If a check fails, it responds with HTTP 500 and one line per
// check.
func (h *health) handler(report string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var lines strings.Builder
		verdict := "passed"
		for _, c := range h.runChecks(r.Context(), report) {
			if c.passed {
				fmt.Fprintf(&lines, "[+]%s ok\n", c.name)
			} else {
				fmt.Fprintf(&lines, "[-]%s failed: reason withheld\n", c.name)
				verdict = "failed"
			}
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		if verdict == "passed" && !r.URL.Query().Has("verbose") {
			_, _ = fmt.Fprint(w, "ok")
			return
		}
		if verdict == "failed" {
			w.WriteHeader(http.StatusInternalServerError)
		}
		_, _ = fmt.Fprintf(w, "%s%s check %s\n", lines.String(), report, verdict)
	}
}
