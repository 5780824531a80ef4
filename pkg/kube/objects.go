package kube

import (
	"context"
	"net/netip"
	"sync"

	coordination "k8s.io/api/coordination/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/rest"
)

// apiScheme registers only the Kubernetes types that vipctl uses. A client-go clientset registers all types,
// which would slow down the start of every command.
var apiScheme = sync.OnceValue(func() *runtime.Scheme {
	s := runtime.NewScheme()
	builder := runtime.NewSchemeBuilder(coordination.AddToScheme, core.AddToScheme, policy.AddToScheme)
	utilruntime.Must(builder.AddToScheme(s))
	return s
})

// newRESTClient returns a client for one API group version on one kube-apiserver. It does not connect.
func newRESTClient(config *rest.Config, version schema.GroupVersion) (*rest.RESTClient, error) {
	c := rest.CopyConfig(config)
	c.GroupVersion, c.APIPath = &version, "/apis"
	if version.Group == "" {
		c.APIPath = "/api"
	}
	c.NegotiatedSerializer = serializer.NewCodecFactory(apiScheme()).WithoutConversion()
	return rest.RESTClientFor(c)
}

// listObjects reads the objects of one resource in all namespaces. It tries each node's kube-apiserver until a
// request succeeds or fails permanently. The fields argument is a field selector, or "" for all objects.
func (c *Client) listObjects(ctx context.Context, nodes []netip.Addr, version schema.GroupVersion, resource, fields string, into runtime.Object) error {
	configs, err := c.nodeConfigs(nodes)
	for _, config := range configs {
		server, invalid := newRESTClient(config, version)
		if invalid != nil {
			return invalid
		}
		err = server.Get().Resource(resource).Param("resourceVersion", "0").Param("fieldSelector", fields).Do(ctx).Into(into)
		if err == nil || isPermanentError(err) || ctx.Err() != nil {
			break
		}
	}
	return err
}
