//go:build linux && (integration || slow)

package apiserver

import (
	"reflect"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
)

// Patches must have the same result as with Kubernetes' own library.
func TestStrategicMerge(t *testing.T) {
	const (
		node = `{
			"metadata":{"name":"cp-1","labels":{"a":"1","b/c":"2"},"finalizers":["x","y"]},
			"spec":{"podCIDRs":["10.0.0.0/24"],"taints":[{"key":"a","effect":"NoSchedule"}]},
			"status":{
				"conditions":[{"type":"Ready","status":"False","reason":"r"},{"type":"DiskPressure","status":"False"}],
				"addresses":[{"type":"InternalIP","address":"10.5.0.2"}]}}`
		deployment = `{"spec":{
			"replicas":1,
			"strategy":{"type":"RollingUpdate","rollingUpdate":{"maxSurge":1}},
			"template":{"spec":{"containers":[
				{"name":"a","image":"a:1","env":[{"name":"E","value":"1"}]},
				{"name":"b","image":"b:1"}]}}}}`
	)
	for _, tt := range []struct {
		name, old, patch string
		kind             any
		wantError        bool
	}{
		{name: "a value", old: node, patch: `{"spec":{"unschedulable":true}}`, kind: &corev1.Node{}},
		{
			name:  "a field is removed",
			old:   node,
			patch: `{"spec":{"taints":null,"unschedulable":null}}`,
			kind:  &corev1.Node{},
		},
		{
			name:  "a new object with nulls",
			old:   `{}`,
			patch: `{"metadata":{"labels":{"a":null,"b":"1"}}}`,
			kind:  &corev1.Node{},
		},
		{
			name:  "labels",
			old:   node,
			patch: `{"metadata":{"labels":{"a":null,"b/c":"3","d":"4"}}}`,
			kind:  &corev1.Node{},
		},
		{
			name:  "a list is replaced",
			old:   node,
			patch: `{"spec":{"taints":[{"key":"b","effect":"NoExecute"}]}}`,
			kind:  &corev1.Node{},
		},
		{
			name:  "an element is changed by its key",
			old:   node,
			patch: `{"status":{"conditions":[{"type":"Ready","status":"True"}]}}`,
			kind:  &corev1.Node{},
		},
		{
			name: "a new element",
			old:  node,
			patch: `{"status":{
				"$setElementOrder/conditions":[{"type":"Ready"},{"type":"DiskPressure"},{"type":"PIDPressure"}],
				"conditions":[{"type":"PIDPressure","status":"False"}]}}`,
			kind: &corev1.Node{},
		},
		{
			name:  "the first element",
			old:   `{}`,
			patch: `{"status":{"conditions":[{"type":"Ready","status":"True"}]}}`,
			kind:  &corev1.Node{},
		},
		{
			name:  "an element is removed",
			old:   node,
			patch: `{"status":{"conditions":[{"type":"Ready","$patch":"delete"}]}}`,
			kind:  &corev1.Node{},
		},
		{
			name:  "a missing element is removed",
			old:   node,
			patch: `{"status":{"conditions":[{"type":"Other","$patch":"delete"}]}}`,
			kind:  &corev1.Node{},
		},
		{
			name:  "all elements are replaced",
			old:   node,
			patch: `{"status":{"conditions":[{"$patch":"replace"},{"type":"Other","status":"True"}]}}`,
			kind:  &corev1.Node{},
		},
		{name: "values are added", old: node, patch: `{"metadata":{"finalizers":["y","z"]}}`, kind: &corev1.Node{}},
		{
			name:  "a value is removed",
			old:   node,
			patch: `{"metadata":{"$deleteFromPrimitiveList/finalizers":["x"]}}`,
			kind:  &corev1.Node{},
		},
		{
			name:  "an object is replaced",
			old:   node,
			patch: `{"metadata":{"labels":{"$patch":"replace","z":"1"}}}`,
			kind:  &corev1.Node{},
		},
		{
			name:  "an object is emptied",
			old:   node,
			patch: `{"metadata":{"labels":{"$patch":"delete"}}}`,
			kind:  &corev1.Node{},
		},
		{
			name: "kubectl apply",
			old:  deployment,
			patch: `{"spec":{"replicas":2,"template":{"spec":{
				"$setElementOrder/containers":[{"name":"b"},{"name":"a"}],
				"containers":[{"name":"a","image":"a:2",
					"$setElementOrder/env":[{"name":"F"},{"name":"E"}],"env":[{"name":"F","value":"2"}]}]}}}}`,
			kind: &appsv1.Deployment{},
		},
		{
			name:  "another strategy",
			old:   deployment,
			patch: `{"spec":{"strategy":{"$retainKeys":["type"],"type":"Recreate"}}}`,
			kind:  &appsv1.Deployment{},
		},
		{
			name:      "an element without its key",
			old:       node,
			patch:     `{"status":{"conditions":[{"status":"True"}]}}`,
			kind:      &corev1.Node{},
			wantError: true,
		},
		{
			name:      "an unknown directive",
			old:       node,
			patch:     `{"spec":{"$patch":"other"}}`,
			kind:      &corev1.Node{},
			wantError: true,
		},
		{
			name:      "an unknown field",
			old:       node,
			patch:     `{"spec":{"taint":{"a":{}}},"status":{"conditions":{}}}`,
			kind:      &corev1.Node{},
			wantError: true,
		},
		{name: "no JSON", old: node, patch: `{`, kind: &corev1.Node{}, wantError: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got, err := strategicMerge([]byte(tt.old), []byte(tt.patch), tt.kind)
			if tt.wantError {
				if err == nil {
					t.Errorf("result = %s; want an error", got)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			text, err := strategicpatch.StrategicMergePatch([]byte(tt.old), []byte(tt.patch), tt.kind)
			if err != nil {
				t.Fatal(err)
			}
			var is, want any
			if err := utiljson.Unmarshal(got, &is); err != nil {
				t.Fatal(err)
			}
			if err := utiljson.Unmarshal(text, &want); err != nil || !reflect.DeepEqual(is, want) {
				t.Errorf("it is   %s\nwant it %s, %v", got, text, err)
			}
		})
	}
}
