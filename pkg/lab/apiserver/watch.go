//go:build linux

package apiserver

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/watch"
)

// defaultWatchTimeout is the duration of a watch if the client does not specify a timeout (Kubernetes v1.36:
// at least --min-request-timeout).
const defaultWatchTimeout = 30 * time.Minute

// watchStream streams watch events to a client.
type watchStream struct {
	*request
	out   *json.Encoder
	flush func() error
}

// watch streams object changes as JSON lines until the client disconnects, the timeout expires or the server
// stops.
func (a *api) watch(w http.ResponseWriter, q *request) error {
	query := q.URL.Query()
	if query.Get("sendInitialEvents") == "true" {
		return apierrors.NewBadRequest("sendInitialEvents is not supported") // client-go falls back to a list request
	}
	timeout := defaultWatchTimeout
	if seconds, err := strconv.Atoi(query.Get("timeoutSeconds")); err == nil && seconds > 0 {
		timeout = time.Duration(seconds) * time.Second
	}
	// The etcd member ends the watch if it has no leader, which makes the client try another node.
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(q.Context()), timeout)
	defer cancel()

	revision, _ := strconv.ParseInt(query.Get("resourceVersion"), 10, 64)
	var present []*object
	if revision == 0 { // send the existing objects first, as Added events
		var err error
		if present, revision, err = a.store.list(ctx, q); err != nil {
			return err
		}
	}
	w.Header().Set("Content-Type", "application/json")
	s := &watchStream{request: q, out: json.NewEncoder(w), flush: http.NewResponseController(w).Flush}
	open := s.flush() == nil // send the response header now, because the client waits for it
	for _, o := range present {
		open = open && s.writeEvent(watch.Added, s.render(o))
	}
	changes := a.store.Watch(ctx, q.kind.etcdKey(q.namespace, ""), clientv3.WithPrefix(), clientv3.WithRev(revision+1), clientv3.WithPrevKV())
	for open {
		select {
		case <-a.shutdown:
			return nil
		case resp, more := <-changes:
			open = more && s.sendEvents(resp)
		}
	}
	return nil
}

// sendEvents sends the events in an etcd watch response, and reports whether the watch should continue.
func (s *watchStream) sendEvents(resp clientv3.WatchResponse) bool {
	if err := resp.Err(); err != nil {
		if errors.Is(err, rpctypes.ErrCompacted) {
			err = apierrors.NewResourceExpired("too old resource version")
		}
		s.writeEvent(watch.Error, toStatus(err))
		return false
	}
	for _, event := range resp.Events {
		kind, o, err := s.convertEvent(event)
		if err != nil {
			s.writeEvent(watch.Error, toStatus(err))
			return false
		}
		if o != nil && !s.writeEvent(kind, s.render(o)) {
			return false
		}
	}
	return true
}

// convertEvent converts an etcd event to a watch event, taking the client's selectors into account. The
// object is nil if the change is not visible to the client.
func (s *watchStream) convertEvent(event *clientv3.Event) (kind watch.EventType, o *object, err error) {
	var before, after *object
	if event.PrevKv != nil {
		if before, err = decodeStoredObject(event.PrevKv); err != nil {
			return "", nil, err
		}
	}
	if event.Type == clientv3.EventTypePut {
		if after, err = decodeStoredObject(event.Kv); err != nil {
			return "", nil, err
		}
	}
	had, has := before != nil && s.matchesSelectors(before), after != nil && s.matchesSelectors(after)
	switch {
	case had && has:
		return watch.Modified, after, nil
	case has:
		return watch.Added, after, nil
	case had:
		// A deleted object has the revision of its deletion.
		before.SetResourceVersion(strconv.FormatInt(event.Kv.ModRevision, 10))
		return watch.Deleted, before, nil
	}
	return "", nil, nil
}

// writeEvent sends an event, and reports whether the client is still connected.
func (s *watchStream) writeEvent(kind watch.EventType, v any) bool {
	return s.out.Encode(map[string]any{"type": kind, "object": v}) == nil && s.flush() == nil
}
