//go:build linux && (integration || slow)

package apiserver_test

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"

	"github.com/vipctl/vipctl/pkg/lab/etcd"
)

// stock is client-go's REST client, as kubectl uses it: it sends objects as protobuf and accepts JSON.
type stock struct{ *rest.RESTClient }

func (c *cluster) stock(t *testing.T) stock {
	t.Helper()
	scheme := runtime.NewScheme()
	metav1.AddToGroupVersion(scheme, corev1.SchemeGroupVersion)
	if err := corev1.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	client, err := rest.RESTClientFor(&rest.Config{
		Host: "https://" + c.Listen, APIPath: "/api", QPS: -1,
		CAFile: c.Files.CA, CertFile: c.Files.ClientCert, KeyFile: c.Files.ClientKey,
		GroupVersion: &corev1.SchemeGroupVersion, NegotiatedSerializer: serializer.NewCodecFactory(scheme).WithoutConversion(),
		ContentType: runtime.ContentTypeProtobuf, AcceptContentTypes: runtime.ContentTypeJSON,
	})
	if err != nil {
		t.Fatal(err)
	}
	return stock{client}
}

// do sends a request about the config map and returns the server's result.
func (s stock) do(t *testing.T, verb string, m *corev1.ConfigMap) (*corev1.ConfigMap, error) {
	t.Helper()
	r := s.Verb(verb).Namespace("default").Resource("configmaps")
	if verb != "POST" {
		r = r.Name(m.Name)
	}
	if verb == "POST" || verb == "PUT" {
		r = r.Body(m)
	}
	answer := r.Do(t.Context())
	if verb == "DELETE" {
		return nil, answer.Error()
	}
	got := &corev1.ConfigMap{}
	return got, answer.Into(got)
}

// watch watches the config maps that match the query.
func (s stock) watch(t *testing.T, query map[string]string) watch.Interface {
	t.Helper()
	r := s.Get().Namespace("default").Resource("configmaps").Param("watch", "true")
	for name, value := range query {
		r = r.Param(name, value)
	}
	w, err := r.Watch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Stop)
	return w
}

func configMap(name string, labels map[string]string) *corev1.ConfigMap {
	return &corev1.ConfigMap{Name: name, Labels: labels, Data: map[string]string{"n": "0"}}
}

func testNamespaces(t *testing.T, _ *cluster, kube stock) {
	want := []string{"default", "kube-node-lease", "kube-public", "kube-system"}
	for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		var list corev1.NamespaceList
		err := kube.Get().Resource("namespaces").Param("fieldSelector", "status.phase=Active").Do(t.Context()).Into(&list)
		var got []string
		for _, n := range list.Items {
			got = append(got, n.Name)
		}
		if err == nil && slices.Equal(got, want) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("namespaces = %q, %v; want %q", got, err, want)
		}
	}
}

func testConflict(t *testing.T, _ *cluster, kube stock) {
	first, err := kube.do(t, "POST", configMap("conflict", nil))
	if err != nil || first.ResourceVersion == "" || first.UID == "" || first.CreationTimestamp.IsZero() {
		t.Fatalf("Create() = %+v, %v; want a version, a UID and a time", first, err)
	}
	if _, err := kube.do(t, "POST", configMap("conflict", nil)); !apierrors.IsAlreadyExists(err) {
		t.Errorf("a second Create() = %v; want AlreadyExists", err)
	}
	stale := first.DeepCopy()
	first.Data["n"] = "1"
	second, err := kube.do(t, "PUT", first)
	if err != nil || second.ResourceVersion == stale.ResourceVersion || second.UID != stale.UID {
		t.Fatalf("Update() = %+v, %v; want a new version of the same object", second, err)
	}
	stale.Data["n"] = "2"
	if _, err := kube.do(t, "PUT", stale); !apierrors.IsConflict(err) {
		t.Errorf("Update() of a stale object = %v; want a conflict", err)
	}
	stale.ResourceVersion = ""
	if got, err := kube.do(t, "PUT", stale); err != nil || got.Data["n"] != "2" {
		t.Errorf("Update() without a version = %v, %v; want nil", got, err)
	}
	if _, err := kube.do(t, "DELETE", configMap("conflict", nil)); err != nil {
		t.Errorf("Delete() = %v; want nil", err)
	}
	if _, err := kube.do(t, "GET", configMap("conflict", nil)); !apierrors.IsNotFound(err) {
		t.Errorf("Get() after Delete() = %v; want NotFound", err)
	}
	if _, err := kube.do(t, "DELETE", configMap("conflict", nil)); !apierrors.IsNotFound(err) {
		t.Errorf("a second Delete() = %v; want NotFound", err)
	}
}

func testLists(t *testing.T, _ *cluster, kube stock) {
	for _, name := range []string{"list-a", "list-b", "list-c"} {
		if _, err := kube.do(t, "POST", configMap(name, map[string]string{"of": "lists", "name": name})); err != nil {
			t.Fatal(err)
		}
	}
	for _, row := range []struct {
		labels, fields string
		want           []string
	}{
		{labels: "of=lists", want: []string{"list-a", "list-b", "list-c"}},
		{labels: "of=lists,name notin (list-a)", want: []string{"list-b", "list-c"}},
		{fields: "metadata.name=list-b", want: []string{"list-b"}},
		{labels: "of=lists", fields: "data.n=1", want: nil},
	} {
		for _, namespace := range []string{"default", ""} {
			var list corev1.ConfigMapList
			err := kube.Get().Namespace(namespace).Resource("configmaps").
				Param("labelSelector", row.labels).Param("fieldSelector", row.fields).Do(t.Context()).Into(&list)
			var got []string
			for _, item := range list.Items {
				got = append(got, item.Name)
			}
			if err != nil || !slices.Equal(got, row.want) {
				t.Errorf("list %+v in namespace %q = %q, %v; want %q", row, namespace, got, err, row.want)
			}
		}
	}
}

// next returns a watch's next event.
func next(t *testing.T, w watch.Interface) watch.Event {
	t.Helper()
	select {
	case e, open := <-w.ResultChan():
		if !open {
			t.Fatal("the watch ended")
		}
		return e
	case <-time.After(patience):
		t.Fatal("the watch is silent")
	}
	return watch.Event{}
}

func testWatchEvents(t *testing.T, _ *cluster, kube stock) {
	var list corev1.ConfigMapList
	if err := kube.Get().Namespace("default").Resource("configmaps").Do(t.Context()).Into(&list); err != nil {
		t.Fatal(err)
	}
	// The watch includes earlier changes, from its version on.
	o, err := kube.do(t, "POST", configMap("watch", map[string]string{"seen": "yes"}))
	if err != nil {
		t.Fatal(err)
	}
	w := kube.watch(t, map[string]string{"resourceVersion": list.ResourceVersion, "labelSelector": "seen=yes"})
	step := func(want watch.EventType, value string) {
		t.Helper()
		e := next(t, w)
		got, ok := e.Object.(*corev1.ConfigMap)
		if !ok || e.Type != want || got.Name != "watch" || got.Data["n"] != value {
			t.Fatalf("event = %s %+v; want %s with %q", e.Type, e.Object, want, value)
		}
		if got.ResourceVersion != o.ResourceVersion && want != watch.Deleted {
			t.Errorf("%s has version %s; want %s", want, got.ResourceVersion, o.ResourceVersion)
		}
	}
	change := func(value string, labels map[string]string) {
		t.Helper()
		o.Data["n"], o.Labels = value, labels
		if o, err = kube.do(t, "PUT", o); err != nil {
			t.Fatal(err)
		}
	}
	step(watch.Added, "0")
	change("1", o.Labels)
	step(watch.Modified, "1")
	change("2", nil) // no longer matches the selector
	step(watch.Deleted, "1")
	change("3", nil)
	change("4", map[string]string{"seen": "yes"})
	step(watch.Added, "4")
	if e := next(t, kube.watch(t, map[string]string{"fieldSelector": "metadata.name=watch"})); e.Type != watch.Added {
		t.Errorf("a watch without a version begins with %s; want ADDED for existing objects", e.Type)
	}
	if _, err := kube.do(t, "DELETE", configMap("watch", nil)); err != nil {
		t.Fatal(err)
	}
	step(watch.Deleted, "4")
}

func testCompacted(t *testing.T, c *cluster, kube stock) {
	client, err := etcd.NewClient(c.Etcd, c.EtcdEndpoint)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	for range 2 {
		resp, err := client.Put(t.Context(), "x", "")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := client.Compact(t.Context(), resp.Header.Revision); err != nil {
			t.Fatal(err)
		}
	}
	e := next(t, kube.watch(t, map[string]string{"resourceVersion": "1"}))
	if e.Type != watch.Error || !apierrors.IsResourceExpired(apierrors.FromObject(e.Object)) {
		t.Errorf("event = %s %v; want an expired version", e.Type, e.Object)
	}
}

func testPatches(t *testing.T, _ *cluster, kube stock) {
	n := &corev1.Node{Name: "patch", Spec: corev1.NodeSpec{Taints: []corev1.Taint{{Key: "a", Effect: "NoSchedule"}}}}
	if err := kube.Post().Resource("nodes").Body(n).Do(t.Context()).Error(); err != nil {
		t.Fatal(err)
	}
	patch := func(kind types.PatchType, subresource, patch string) (got corev1.Node, err error) {
		err = kube.Patch(kind).Resource("nodes").Name("patch").SubResource(subresource).Body([]byte(patch)).Do(t.Context()).Into(&got)
		return got, err
	}
	got, err := patch(types.MergePatchType, "", `{"spec":{"taints":null,"unschedulable":true}}`)
	if err != nil || len(got.Spec.Taints) != 0 || !got.Spec.Unschedulable {
		t.Errorf("spec after a merge patch = %+v, %v; want no taint, and the node unschedulable", got.Spec, err)
	}
	// Conditions merge by their type.
	for _, condition := range []string{`{"type":"Ready","status":"True"}`, `{"type":"DiskPressure","status":"False"}`} {
		if got, err = patch(types.StrategicMergePatchType, "status", `{"status":{"conditions":[`+condition+`]}}`); err != nil {
			t.Fatal(err)
		}
	}
	if len(got.Status.Conditions) != 2 || !got.Spec.Unschedulable {
		t.Errorf("the node after two patches of its status = %+v; want both conditions, and its spec unchanged", got)
	}
	if _, err = patch(types.MergePatchType, "", `{"metadata":{"resourceVersion":"1"}}`); !apierrors.IsConflict(err) {
		t.Errorf("a patch of version 1 = %v; want a conflict", err)
	}
}

func testRefusals(t *testing.T, _ *cluster, kube stock) {
	if _, err := kube.do(t, "POST", configMap("No_Name", nil)); !apierrors.IsBadRequest(err) {
		t.Errorf("a name with capitals = %v; want a bad request", err)
	}
	dry := kube.Post().Namespace("default").Resource("configmaps").Param("dryRun", "All").Body(configMap("dry", nil))
	if err := dry.Do(t.Context()).Error(); !apierrors.IsBadRequest(err) {
		t.Errorf("a dry run = %v; want a bad request", err)
	}
	if _, err := kube.do(t, "GET", configMap("dry", nil)); !apierrors.IsNotFound(err) {
		t.Errorf("the object after a dry run = %v; want NotFound", err)
	}
}
