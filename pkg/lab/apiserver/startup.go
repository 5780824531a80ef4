//go:build linux

package apiserver

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// startup is the schedule of a starting server. A real kube-apiserver passes through the same four stages,
// which have equal lengths in the lab.
type startup struct {
	// Until listenAt, connections are refused.
	listenAt time.Time
	// Until serveAt, the kernel accepts connections, but the TLS handshake does not finish.
	serveAt time.Time
	// Until authorizeAt, the RBAC rule that allows anonymous health checks is not loaded.
	authorizeAt time.Time
	// Until readyAt, the health checks fail because a post-start hook is still running.
	readyAt time.Time
}

func newStartup(now time.Time, total time.Duration) startup {
	stage := total / 4
	return startup{
		listenAt:    now.Add(stage),
		serveAt:     now.Add(2 * stage),
		authorizeAt: now.Add(3 * stage),
		readyAt:     now.Add(total),
	}
}

// authorizeAnonymous responds with HTTP 403 until anonymous health checks are allowed.
func (s startup) authorizeAnonymous(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if time.Now().Before(s.authorizeAt) {
			reason := fmt.Sprintf("User %q cannot get path %q", "system:anonymous", r.URL.Path)
			writeError(w, apierrors.NewForbidden(schema.GroupResource{}, "", errors.New(reason)))
			return
		}
		next.ServeHTTP(w, r)
	})
}
