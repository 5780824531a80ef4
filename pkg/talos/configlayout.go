package talos

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// apiServerSettings has the keys of cluster.apiServer and of KubeAPIServerConfig.
type apiServerSettings struct {
	CertSANs      []string       `yaml:"certSANs"`
	CertExtraSANs []string       `yaml:"certExtraSANs"`
	ExtraArgs     map[string]any `yaml:"extraArgs"`
}

func readConfigLayout(ctx context.Context, c *connection) (cluster.ConfigLayout, error) {
	spec, _, err := readSpec[any](ctx, c, config.NamespaceName, config.MachineConfigType, config.ActiveID)
	if err != nil {
		return cluster.ConfigLayout{}, err
	}
	layout, err := parseConfigLayout(spec)
	if err != nil { // the error can quote a secret
		return cluster.ConfigLayout{}, newMissingError(cluster.Absent, "the machine configuration has an unknown format")
	}
	layout.Interfaces = readConfiguredInterfaces(ctx, c)
	return layout, nil
}

// parseConfigLayout does not use Talos's loader, which rejects the documents of newer releases.
func parseConfigLayout(spec any) (layout cluster.ConfigLayout, err error) {
	source, isText := spec.(string)
	if !isText { // older releases embed the v1alpha1 document
		data, err := yaml.Marshal(spec)
		if err != nil {
			return layout, err
		}
		source = string(data)
	}
	decoder := yaml.NewDecoder(strings.NewReader(source))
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
		}
	}
	if err := document.Decode(&content); err != nil {
		return err
	}
	if content.Kind != "" {
		layout.Kinds = text.AppendUnique(layout.Kinds, content.Kind)
	}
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
