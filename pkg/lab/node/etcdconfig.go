package node

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	confdoc "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/types/meta"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"
)

// The documents that replace cluster.etcd in Talos v1.15 (pkg/machinery/config/types/etcd). The machinery module
// does not include them, and its loader cannot be extended.
const (
	etcdMemberKind = "EtcdMemberConfig"
	etcdCAKind     = "EtcdCAConfig"
)

type etcdMemberDocument struct {
	meta.Meta         `yaml:",inline"`
	Image             string        `yaml:"image,omitempty"`
	ExtraArgs         v1alpha1.Args `yaml:"extraArgs,omitempty"`
	AdvertisedSubnets []string      `yaml:"advertisedSubnets,omitempty"`
	ListenSubnets     []string      `yaml:"listenSubnets,omitempty"`
}

// Clone returns a copy.
func (d etcdMemberDocument) Clone() confdoc.Document {
	d.ExtraArgs = maps.Clone(d.ExtraArgs)
	d.AdvertisedSubnets, d.ListenSubnets = slices.Clone(d.AdvertisedSubnets), slices.Clone(d.ListenSubnets)
	return &d
}

type etcdCADocument struct {
	meta.Meta `yaml:",inline"`
	IssuingCA struct {
		Cert string `yaml:"cert"`
		Key  string `yaml:"key"`
	} `yaml:"issuingCA"`
	AcceptedCAs []string `yaml:"acceptedCAs,omitempty"`
}

// Clone returns a copy.
func (d etcdCADocument) Clone() confdoc.Document {
	d.AcceptedCAs = slices.Clone(d.AcceptedCAs)
	return &d
}

// newEtcdDocuments returns the documents that are equivalent to a generated cluster.etcd section.
func newEtcdDocuments(section *v1alpha1.EtcdConfig) []confdoc.Document {
	ca := &etcdCADocument{MetaAPIVersion: "v1alpha1", MetaKind: etcdCAKind}
	ca.IssuingCA.Cert, ca.IssuingCA.Key = string(section.RootCA.Crt), string(section.RootCA.Key)
	return []confdoc.Document{ca, &etcdMemberDocument{
		MetaAPIVersion: "v1alpha1", MetaKind: etcdMemberKind,
		ExtraArgs: section.EtcdExtraArgs, ListenSubnets: section.EtcdListenSubnets,
	}}
}

// LoadConfig parses a machine configuration as the release does.
func (r Release) LoadConfig(data []byte) (config.Provider, error) {
	if !r.HasChange(EtcdDocuments) {
		return configloader.NewFromBytes(data)
	}
	etcdDocs, rest, err := extractEtcdDocuments(data)
	if err != nil {
		return nil, err
	}
	if len(etcdDocs) == 0 {
		return configloader.NewFromBytes(data)
	}
	base, err := configloader.NewFromBytes(rest)
	if err != nil {
		return nil, err
	}
	cfg, err := container.NewReadonly(data, slices.Concat(base.Documents(), etcdDocs)...)
	if err != nil {
		return nil, err
	}
	if etcdSection(cfg) != nil {
		return nil, errors.New("etcd config is already set in v1alpha1 config (.cluster.etcd)")
	}
	if len(EtcdSettingsOf(cfg).CAs) == 0 {
		return nil, fmt.Errorf("%s with an issuing CA is required", etcdCAKind)
	}
	return cfg, nil
}

// extractEtcdDocuments decodes the etcd documents in a YAML stream, and returns the other documents as YAML.
func extractEtcdDocuments(data []byte) (docs []confdoc.Document, rest []byte, err error) {
	stream := yaml.NewDecoder(bytes.NewReader(data))
	for {
		var fields yaml.Node
		if err := stream.Decode(&fields); errors.Is(err, io.EOF) {
			return docs, rest, nil
		} else if err != nil {
			return nil, nil, err
		}
		var header meta.Meta
		text, err := yaml.Marshal(&fields)
		if err := cmp.Or(err, fields.Decode(&header)); err != nil {
			return nil, nil, err
		}
		var doc confdoc.Document
		switch header {
		case meta.Meta{MetaAPIVersion: "v1alpha1", MetaKind: etcdMemberKind}:
			doc = &etcdMemberDocument{}
		case meta.Meta{MetaAPIVersion: "v1alpha1", MetaKind: etcdCAKind}:
			doc = &etcdCADocument{}
		default:
			rest = fmt.Appendf(rest, "---\n%s", text)
			continue
		}
		strict := yaml.NewDecoder(bytes.NewReader(text))
		strict.KnownFields(true)
		if err := strict.Decode(doc); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", header.Kind(), err)
		}
		docs = append(docs, doc)
	}
}

// etcdSection returns cluster.etcd, or nil.
func etcdSection(cfg config.Provider) *v1alpha1.EtcdConfig {
	if main := cfg.RawV1Alpha1(); main != nil && main.ClusterConfig != nil {
		return main.ClusterConfig.EtcdConfig
	}
	return nil
}

// EtcdSettings holds the parts of a machine configuration that take effect only when etcd starts.
type EtcdSettings struct {
	Image string // empty for the default image
	Args  Args
	// ListenSubnets defaults to the advertised subnets.
	ListenSubnets []string
	// CAs lists the trusted CA certificates in PEM format, starting with the issuing CA.
	CAs []string
}

// EtcdSettingsOf returns the settings in either cluster.etcd or the etcd documents.
func EtcdSettingsOf(cfg config.Provider) EtcdSettings {
	var s EtcdSettings
	if section := etcdSection(cfg); section != nil {
		s = EtcdSettings{Image: section.ContainerImage, Args: section.ExtraArgs(), ListenSubnets: section.ListenSubnets()}
		if section.RootCA != nil {
			s.CAs = []string{string(section.RootCA.Crt)}
		}
	}
	for _, doc := range cfg.Documents() {
		switch doc := doc.(type) {
		case *etcdMemberDocument:
			s.Image, s.Args, s.ListenSubnets = doc.Image, doc.ExtraArgs.ToMap(), doc.ListenSubnets
			if len(s.ListenSubnets) == 0 {
				s.ListenSubnets = doc.AdvertisedSubnets
			}
		case *etcdCADocument:
			if doc.IssuingCA.Cert != "" {
				s.CAs = append([]string{doc.IssuingCA.Cert}, doc.AcceptedCAs...)
			}
		}
	}
	return s
}

// Equal reports whether etcd runs the same way with both settings.
func (s EtcdSettings) Equal(other EtcdSettings) bool {
	sameCommand := s.Image == other.Image && s.Args.Equal(other.Args) && slices.Equal(s.ListenSubnets, other.ListenSubnets)
	return sameCommand && bytes.Equal(s.CABundle(), other.CABundle())
}

// CABundle returns the content of etcd's ca.crt.
func (s EtcdSettings) CABundle() (bundle []byte) {
	for _, ca := range s.CAs {
		bundle = fmt.Appendf(bundle, "%s\n", bytes.TrimSpace([]byte(ca)))
	}
	return bundle
}
