//go:build linux

package apiserver

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
)

// object is a Kubernetes object of any kind.
type object = unstructured.Unstructured

// objectFields adapts an object for field selectors such as "status.phase".
type objectFields struct{ *object }

// Has reports whether the object has the field.
func (f objectFields) Has(field string) bool { return f.Get(field) != "" }

// Get returns the field's value as text.
func (f objectFields) Get(field string) string {
	value, found, _ := unstructured.NestedFieldNoCopy(f.Object, strings.Split(field, ".")...)
	if !found {
		return ""
	}
	return fmt.Sprint(value)
}

// store stores objects in etcd. As in kube-apiserver, an object's resource version is its modification
// revision, and a list's resource version is the revision of the read.
type store struct{ *clientv3.Client }

// etcdKey returns an object's etcd key. With an empty name, it returns the prefix for the namespace. With an
// empty namespace as well, it returns the prefix for the kind.
func (k *kind) etcdKey(namespace, name string) string {
	return path.Join("/registry", k.Group, k.plural, namespace) + "/" + name
}

func decodeStoredObject(kv *mvccpb.KeyValue) (*object, error) {
	o := &object{}
	if err := o.UnmarshalJSON(kv.Value); err != nil {
		return nil, fmt.Errorf("%s: %w", kv.Key, err)
	}
	o.SetResourceVersion(strconv.FormatInt(kv.ModRevision, 10))
	return o, nil
}

func (s *store) get(ctx context.Context, k *kind, namespace, name string) (*object, error) {
	resp, err := s.Get(ctx, k.etcdKey(namespace, name))
	if err != nil {
		return nil, err
	}
	if len(resp.Kvs) == 0 {
		return nil, apierrors.NewNotFound(k.groupResource(), name)
	}
	return decodeStoredObject(resp.Kvs[0])
}

// list returns the objects that match the request, and the revision of the read.
func (s *store) list(ctx context.Context, q *request) (all []*object, revision int64, err error) {
	resp, err := s.Get(ctx, q.kind.etcdKey(q.namespace, ""), clientv3.WithPrefix())
	if err != nil {
		return nil, 0, err
	}
	for _, kv := range resp.Kvs {
		o, err := decodeStoredObject(kv)
		if err != nil {
			return nil, 0, err
		}
		if q.matchesSelectors(o) {
			all = append(all, o)
		}
	}
	return all, resp.Header.Revision, nil
}

// createNamespaces creates the default namespaces, retrying until etcd is available.
func (s *store) createNamespaces(ctx context.Context) {
	for _, name := range []string{metav1.NamespaceDefault, metav1.NamespaceSystem, metav1.NamespacePublic, corev1.NamespaceNodeLease} {
		o := &object{Object: map[string]any{"status": map[string]any{"phase": string(corev1.NamespaceActive)}}}
		o.SetGroupVersionKind(namespaceKind().GroupVersionKind)
		o.SetName(name)
		for err := s.create(ctx, namespaceKind(), o); err != nil && !apierrors.IsAlreadyExists(err) && ctx.Err() == nil; err = s.create(ctx, namespaceKind(), o) {
			time.Sleep(200 * time.Millisecond)
		}
	}
}

// create writes a new object.
func (s *store) create(ctx context.Context, k *kind, o *object) error {
	o.SetUID(types.UID(uuid.NewString()))
	o.SetCreationTimestamp(metav1.NewTime(time.Now()))
	done, err := s.putIfVersionMatches(ctx, k, o, "0")
	if err == nil && !done {
		return apierrors.NewAlreadyExists(k.groupResource(), o.GetName())
	}
	return err
}

// putIfVersionMatches writes the object if its key is still at the given version, and reports whether the
// write happened. Version "0" requires that the key does not exist.
func (s *store) putIfVersionMatches(ctx context.Context, k *kind, o *object, version string) (bool, error) {
	o.SetResourceVersion("")
	value, err := o.MarshalJSON()
	if err != nil {
		return false, err
	}
	key := k.etcdKey(o.GetNamespace(), o.GetName())
	resp, err := s.Txn(ctx).If(compareModRevision(key, version)).Then(clientv3.OpPut(key, string(value))).Commit()
	if err != nil {
		return false, err
	}
	o.SetResourceVersion(strconv.FormatInt(resp.Header.Revision, 10))
	return resp.Succeeded, nil
}

func compareModRevision(key, version string) clientv3.Cmp {
	revision, _ := strconv.ParseInt(version, 10, 64) // always valid, because decode formatted it
	return clientv3.Compare(clientv3.ModRevision(key), "=", revision)
}

// update replaces an object with the object that change returns. If the new object specifies a resource
// version, the version must match the stored object. If the new object specifies no version, update retries
// after a concurrent write.
func (s *store) update(ctx context.Context, k *kind, namespace, name string, change func(old *object) (*object, error)) (*object, error) {
	for {
		old, err := s.get(ctx, k, namespace, name)
		if err != nil {
			return nil, err
		}
		o, err := change(old)
		if err != nil {
			return nil, err
		}
		version := old.GetResourceVersion()
		if v := o.GetResourceVersion(); v != "" && v != version {
			return nil, apierrors.NewConflict(k.groupResource(), name,
				errors.New("the object has been modified; please apply your changes to the latest version and try again"))
		}
		o.SetName(name)
		o.SetUID(old.GetUID())
		o.SetCreationTimestamp(old.GetCreationTimestamp())
		if done, err := s.putIfVersionMatches(ctx, k, o, version); done || err != nil {
			return o, err
		}
	}
}

func (s *store) delete(ctx context.Context, k *kind, namespace, name string) error {
	resp, err := s.Delete(ctx, k.etcdKey(namespace, name))
	if err == nil && resp.Deleted == 0 {
		return apierrors.NewNotFound(k.groupResource(), name)
	}
	return err
}
