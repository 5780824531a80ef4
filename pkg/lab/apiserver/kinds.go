//go:build linux

package apiserver

import (
	"net/http"
	"path"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// kind describes a type of object that the API server stores.
type kind struct {
	schema.GroupVersionKind
	plural     string
	short      string
	namespaced bool
	// empty is a zero object of the kind. Its Go type determines how protobuf is decoded and how lists are
	// merged.
	empty runtime.Object
	// table defines the columns for table output.
	table *table
}

// servedKinds lists all kinds that are served. Daemon sets and deployments have no effect; they exist only because
// "talosctl health" reads them.
func servedKinds() []*kind {
	core, apps := corev1.SchemeGroupVersion, appsv1.SchemeGroupVersion
	return []*kind{
		namespaceKind(),
		{core.WithKind("Node"), "nodes", "no", false, &corev1.Node{}, nodeTable()},
		{core.WithKind("Pod"), "pods", "po", true, &corev1.Pod{}, podTable()},
		{core.WithKind("ConfigMap"), "configmaps", "cm", true, &corev1.ConfigMap{}, nameAndAgeTable()},
		{core.WithKind("Service"), "services", "svc", true, &corev1.Service{}, nameAndAgeTable()},
		{core.WithKind("Event"), "events", "ev", true, &corev1.Event{}, nameAndAgeTable()},
		{coordinationv1.SchemeGroupVersion.WithKind("Lease"), "leases", "", true, &coordinationv1.Lease{}, leaseTable()},
		{policyv1.SchemeGroupVersion.WithKind("PodDisruptionBudget"), "poddisruptionbudgets", "pdb", true, &policyv1.PodDisruptionBudget{}, nameAndAgeTable()},
		{apps.WithKind("DaemonSet"), "daemonsets", "ds", true, &appsv1.DaemonSet{}, nameAndAgeTable()},
		{apps.WithKind("Deployment"), "deployments", "deploy", true, &appsv1.Deployment{}, nameAndAgeTable()},
	}
}

func namespaceKind() *kind {
	return &kind{corev1.SchemeGroupVersion.WithKind("Namespace"), "namespaces", "ns", false, &corev1.Namespace{}, namespaceTable()}
}

func (k *kind) groupResource() schema.GroupResource {
	return schema.GroupResource{Group: k.Group, Resource: k.plural}
}

// groupVersionPath returns the URL path of an API group version.
func groupVersionPath(gv schema.GroupVersion) string {
	if gv.Group == "" {
		return "/api/" + gv.Version
	}
	return path.Join("/apis", gv.Group, gv.Version)
}

// registerDiscovery registers the discovery and OpenAPI endpoints.
func registerDiscovery(mux *http.ServeMux) {
	groups := &metav1.APIGroupList{Kind: "APIGroupList", APIVersion: "v1", Groups: []metav1.APIGroup{}}
	lists, openAPI := map[schema.GroupVersion]*metav1.APIResourceList{}, map[string]any{}
	for _, k := range servedKinds() {
		gv := k.GroupVersion()
		if lists[gv] == nil {
			lists[gv] = &metav1.APIResourceList{Kind: "APIResourceList", APIVersion: "v1", GroupVersion: gv.String()}
			registerStaticJSON(mux, groupVersionPath(gv), lists[gv])
			registerStaticJSON(mux, "/openapi/v3"+groupVersionPath(gv), newOpenAPIDocument(gv))
			openAPI[strings.TrimPrefix(groupVersionPath(gv), "/")] = map[string]string{"serverRelativeURL": "/openapi/v3" + groupVersionPath(gv)}
			if gv.Group != "" {
				version := metav1.GroupVersionForDiscovery{GroupVersion: gv.String(), Version: gv.Version}
				groups.Groups = append(groups.Groups, metav1.APIGroup{
					Name: gv.Group, Versions: []metav1.GroupVersionForDiscovery{version}, PreferredVersion: version,
				})
			}
		}
		var categories []string
		if slices.Contains([]string{"pods", "services", "daemonsets", "deployments"}, k.plural) {
			categories = []string{"all"} // includes the kind in the output of "kubectl get all"
		}
		lists[gv].APIResources = append(lists[gv].APIResources, metav1.APIResource{
			Categories: categories, Name: k.plural, SingularName: strings.ToLower(k.Kind), Namespaced: k.namespaced, Kind: k.Kind,
			Verbs: []string{"create", "delete", "get", "list", "patch", "update", "watch"}, ShortNames: slices.DeleteFunc([]string{k.short}, func(s string) bool { return s == "" }),
		})
	}
	registerStaticJSON(mux, "/api", &metav1.APIVersions{Kind: "APIVersions", Versions: []string{"v1"}})
	registerStaticJSON(mux, "/apis", groups)
	registerStaticJSON(mux, "/openapi/v3", map[string]any{"paths": openAPI})
}

// newOpenAPIDocument returns a minimal OpenAPI document, which declares that each kind can be patched and
// that the server validates fields. Otherwise, "kubectl apply" would need a full schema for client-side
// validation.
func newOpenAPIDocument(gv schema.GroupVersion) any {
	paths := map[string]any{}
	for _, k := range servedKinds() {
		if k.GroupVersion() == gv {
			paths[groupVersionPath(gv)+"/"+k.plural+"/{name}"] = map[string]any{"patch": map[string]any{
				"parameters":                      []any{map[string]any{"name": "fieldValidation", "in": "query", "schema": map[string]any{"type": "string"}}},
				"responses":                       map[string]any{"200": map[string]any{"description": "OK"}},
				"x-kubernetes-group-version-kind": map[string]any{"group": k.Group, "version": k.Version, "kind": k.Kind},
			}}
		}
	}
	return map[string]any{"openapi": "3.0.0", "info": map[string]any{"title": "Kubernetes", "version": "unversioned"}, "paths": paths}
}

// registerStaticJSON registers a GET handler that always responds with v as JSON.
func registerStaticJSON(mux *http.ServeMux, path string, v any) {
	mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, v) })
}
