package talos

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/protobuf"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// apiServerSettings has the keys of cluster.apiServer and of KubeAPIServerConfig.
type apiServerSettings struct {
	CertSANs      []string       `yaml:"certSANs"`
	CertExtraSANs []string       `yaml:"certExtraSANs"`
	ExtraArgs     map[string]any `yaml:"extraArgs"`
}

// etcdSettings has the keys of cluster.etcd and of EtcdMemberConfig.
type etcdSettings struct{ Image string }

// MachineConfig returns the active machine configuration of a node, which contains the cluster's keys. It requires the os:admin
// role.
func (c *Client) MachineConfig(ctx context.Context, n cluster.Node) ([]byte, error) {
	return readFromNode(ctx, c, n, readMachineConfig)
}

// PersistentMachineConfig is like MachineConfig, for the configuration with which the node will boot. It requires Talos 1.10.
func (c *Client) PersistentMachineConfig(ctx context.Context, n cluster.Node) ([]byte, error) {
	return readFromNode(ctx, c, n, func(ctx context.Context, c *connection) ([]byte, error) {
		return readConfigDocuments(ctx, c, config.PersistentID)
	})
}

// ConfigLayout returns the layout of a node's active machine configuration. It requires the os:admin role.
func (c *Client) ConfigLayout(ctx context.Context, n cluster.Node) (cluster.ConfigLayout, error) {
	return readFromNode(ctx, c, n, readConfigLayout)
}

func readFromNode[T any](ctx context.Context, c *Client, n cluster.Node, read readFunc[T]) (value T, err error) {
	ctx, cancel := stall.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	conn, ctx, err := c.connectToNode(ctx, n)
	if err != nil {
		return value, err
	}
	defer conn.close()
	return read(ctx, conn)
}

func readMachineConfig(ctx context.Context, c *connection) ([]byte, error) {
	return readConfigDocuments(ctx, c, config.ActiveID)
}

// readConfigDocuments returns all documents of a configuration. Talos 1.11 and older send those documents as the YAML of the
// spec, of which Spec keeps only the first. Later releases send one YAML string that contains them.
func readConfigDocuments(ctx context.Context, c *connection, id resource.ID) ([]byte, error) {
	pointer := resource.NewMetadata(config.NamespaceName, config.MachineConfigType, id, resource.VersionUndefined)
	found, err := c.COSI.Get(ctx, pointer, state.WithGetUnmarshalOptions(state.WithSkipProtobufUnmarshal()))
	if err != nil {
		return nil, err
	}
	undecoded, err := protobuf.FromResource(found)
	if err != nil {
		return nil, err
	}
	message, err := undecoded.Marshal()
	if err != nil {
		return nil, err
	}
	spec := []byte(message.GetSpec().GetYamlSpec())
	if len(spec) == 0 {
		return nil, errEmpty
	}
	var unquoted string
	if yaml.Unmarshal(spec, &unquoted) == nil && unquoted != "" {
		return []byte(unquoted), nil
	}
	return spec, nil
}

func readConfigLayout(ctx context.Context, c *connection) (cluster.ConfigLayout, error) {
	source, err := readMachineConfig(ctx, c)
	if err != nil {
		return cluster.ConfigLayout{}, err
	}
	layout, err := parseConfigLayout(source)
	if err != nil { // the error can quote a secret
		return cluster.ConfigLayout{}, newMissingError(cluster.Absent, "the machine configuration has an unknown format")
	}
	layout.Interfaces = readConfiguredInterfaces(ctx, c)
	if persistent, err := readConfigDocuments(ctx, c, config.PersistentID); err == nil && !bytes.Equal(persistent, source) {
		if staged, err := parseConfigLayout(persistent); err == nil {
			layout.EtcdImage = staged.EtcdImage
		}
	}
	return layout, nil
}

// parseConfigLayout does not use Talos's loader, which rejects the documents of newer releases.
func parseConfigLayout(source []byte) (layout cluster.ConfigLayout, err error) {
	decoder := yaml.NewDecoder(bytes.NewReader(source))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return layout, nil
		} else if err != nil {
			return layout, err
		}
		if err := addDocument(&layout, &document); err != nil {
			return layout, err
		}
	}
}

func addDocument(layout *cluster.ConfigLayout, document *yaml.Node) error {
	var content struct {
		Kind    string
		Cluster struct {
			APIServer apiServerSettings `yaml:"apiServer"`
			Etcd      etcdSettings
		}
	}
	if err := document.Decode(&content); err != nil {
		return err
	}
	if content.Kind != "" {
		layout.Kinds = text.AppendUnique(layout.Kinds, content.Kind)
	}
	member := content.Cluster.Etcd
	if content.Kind == "EtcdMemberConfig" {
		if err := document.Decode(&member); err != nil {
			return err
		}
	}
	layout.EtcdImage = cmp.Or(member.Image, layout.EtcdImage)
	server := content.Cluster.APIServer
	if content.Kind == "KubeAPIServerConfig" {
		if err := document.Decode(&server); err != nil {
			return err
		}
	}
	layout.CertSANs = slices.Concat(layout.CertSANs, server.CertSANs, server.CertExtraSANs)
	if server.ExtraArgs["service-account-issuer"] != nil || server.ExtraArgs["api-audiences"] != nil {
		layout.HasTokenArguments = true
	}
	return nil
}

// readConfiguredInterfaces reads the interface entries after Talos has resolved their selectors. An ID has the form NAME/INDEX.
func readConfiguredInterfaces(ctx context.Context, c *connection) (names []string) {
	kind := resource.NewMetadata(network.NamespaceName, network.DeviceConfigSpecType, "", resource.VersionUndefined)
	found, _ := c.COSI.List(ctx, kind, state.WithListUnmarshalOptions(state.WithSkipProtobufUnmarshal())) // the list may be incomplete
	for _, r := range found.Items {
		name, _, _ := strings.Cut(r.Metadata().ID(), "/")
		names = text.AppendUnique(names, name)
	}
	return names
}
