//go:build linux

package apiserver

import (
	"fmt"
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/duration"
)

// table produces the rows that "kubectl get" prints, with the same columns as kube-apiserver (Kubernetes
// v1.36 pkg/printers/internalversion/printers.go).
type table struct {
	columns []metav1.TableColumnDefinition
	cells   func(*object) []any
}

// newTable returns a table whose cells are read from a Go type. Columns after a "|" are shown only with -o
// wide.
func newTable[T any](columns string, cells func(*T) []any) *table {
	t := &table{cells: func(o *object) []any {
		typed := new(T)
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, typed); err != nil {
			return append([]any{o.GetName()}, err.Error())
		}
		return cells(typed)
	}}
	priority := int32(0)
	for name := range strings.FieldsSeq(columns) {
		if name == "|" {
			priority = 1
			continue
		}
		t.columns = append(t.columns, metav1.TableColumnDefinition{Name: name, Type: "string", Priority: priority})
	}
	t.columns[0].Format = "name"
	return t
}

// build returns a Table of the objects with the given resource version.
func (t *table) build(objects []*object, version string) *metav1.Table {
	all := &metav1.Table{
		Kind: "Table", APIVersion: metav1.SchemeGroupVersion.String(),
		ResourceVersion: version, ColumnDefinitions: t.columns, Rows: []metav1.TableRow{},
	}
	for _, o := range objects {
		all.Rows = append(all.Rows, metav1.TableRow{Cells: t.cells(o), Object: runtime.RawExtension{Object: o}})
	}
	return all
}

// formatAge returns the object's age as kubectl shows it.
func formatAge(o metav1.ObjectMeta) string {
	return duration.HumanDuration(time.Since(o.CreationTimestamp.Time))
}

// nameAndAgeTable returns the table for a kind whose other columns the lab does not emulate. Every kind needs a
// table, because "kubectl get all" prefixes names with their kind only if it receives several tables.
func nameAndAgeTable() *table {
	return newTable("Name Age", func(o *metav1.PartialObjectMetadata) []any { return []any{o.Name, formatAge(o.ObjectMeta)} })
}

func namespaceTable() *table {
	return newTable("Name Status Age", func(n *corev1.Namespace) []any { return []any{n.Name, string(n.Status.Phase), formatAge(n.ObjectMeta)} })
}

func nodeTable() *table {
	return newTable("Name Status Roles Age Version | Internal-IP External-IP OS-Image Kernel-Version Container-Runtime", func(n *corev1.Node) []any {
		var roles []string
		for label := range n.Labels {
			if role, ok := strings.CutPrefix(label, "node-role.kubernetes.io/"); ok {
				roles = append(roles, role)
			}
		}
		if len(roles) == 0 {
			roles = []string{"<none>"}
		}
		address := "<none>"
		if i := slices.IndexFunc(n.Status.Addresses, func(a corev1.NodeAddress) bool { return a.Type == corev1.NodeInternalIP }); i >= 0 {
			address = n.Status.Addresses[i].Address
		}
		info := n.Status.NodeInfo
		return []any{
			n.Name, formatNodeStatus(n), strings.Join(roles, ","), formatAge(n.ObjectMeta), info.KubeletVersion,
			address, "<none>", info.OSImage, info.KernelVersion, info.ContainerRuntimeVersion,
		}
	})
}

func formatNodeStatus(n *corev1.Node) string {
	state := "Unknown"
	for _, c := range n.Status.Conditions {
		switch {
		case c.Type != corev1.NodeReady:
		case c.Status == corev1.ConditionTrue:
			state = "Ready"
		default:
			state = "NotReady"
		}
	}
	if n.Spec.Unschedulable {
		state += ",SchedulingDisabled"
	}
	return state
}

func podTable() *table {
	return newTable("Name Ready Status Restarts Age | IP Node", func(p *corev1.Pod) []any {
		ready, restarts := 0, int32(0)
		for _, c := range p.Status.ContainerStatuses {
			restarts += c.RestartCount
			if c.Ready {
				ready++
			}
		}
		return []any{
			p.Name, fmt.Sprintf("%d/%d", ready, len(p.Spec.Containers)), string(p.Status.Phase), restarts, formatAge(p.ObjectMeta),
			p.Status.PodIP, p.Spec.NodeName,
		}
	})
}

func leaseTable() *table {
	return newTable("Name Holder Age", func(l *coordinationv1.Lease) []any {
		holder := ""
		if l.Spec.HolderIdentity != nil {
			holder = *l.Spec.HolderIdentity
		}
		return []any{l.Name, holder, formatAge(l.ObjectMeta)}
	})
}
