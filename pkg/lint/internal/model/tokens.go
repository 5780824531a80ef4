package model

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/configpatch"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// apiServerArgument returns an extra argument of the kube-apiserver, or nil.
func (m *Machine) apiServerArgument(name string) *tree.Node {
	return m.Document(configpatch.APIServerKind).Or(m.LegacySetting("cluster", "apiServer")).Get("extraArgs", name)
}

// IssuerArgument returns the argument that overrides the issuers of service account tokens, or nil.
func (m *Machine) IssuerArgument() *tree.Node { return m.apiServerArgument("service-account-issuer") }

// AudiencesArgument returns the argument that overrides the audiences of service account tokens, or nil.
func (m *Machine) AudiencesArgument() *tree.Node { return m.apiServerArgument("api-audiences") }

// DefaultIssuer returns the value that Talos uses as the issuer and the audience, unless other settings override them.
func (m *Machine) DefaultIssuer() *tree.Node {
	if d := m.Document(configpatch.ServiceAccountKind); d != nil {
		return d.Get("issuer", "issuerURL")
	}
	return m.Endpoint
}

// Tokens returns the token settings of the kube-apiserver. They are zero if a variable or another file may affect them.
func (m *Machine) Tokens() (tokens cluster.TokenSettings) {
	accepted := m.Document(configpatch.ServiceAccountKind).Get("accepted")
	issuers, audiences := m.IssuerArgument().AsList(), m.AudiencesArgument().Or(accepted.Get("audiences")).AsList()
	if len(issuers) == 0 {
		issuers = append([]*tree.Node{m.DefaultIssuer()}, accepted.Get("issuers").Items()...)
	}
	if len(audiences) == 0 {
		audiences = []*tree.Node{m.DefaultIssuer()}
	}
	isUnknown := func(n *tree.Node) bool { return n.KnownText() == "" }
	if !m.Complete || m.HasUnreadParts || slices.ContainsFunc(slices.Concat(issuers, audiences), isUnknown) {
		return tokens
	}
	for _, issuer := range issuers {
		tokens.Issuers = append(tokens.Issuers, issuer.Text())
	}
	for _, list := range audiences {
		tokens.Audiences = append(tokens.Audiences, strings.Split(list.Text(), ",")...)
	}
	return tokens
}

// TokenLayout returns the part of the configuration's layout that a patch of the token settings depends on.
func (m *Machine) TokenLayout() cluster.ConfigLayout {
	layout := configpatch.DocumentLayout()
	layout.Kinds = slices.DeleteFunc(layout.Kinds, func(kind string) bool { return m.Document(kind) == nil })
	layout.HasTokenArguments = m.IssuerArgument().Or(m.AudiencesArgument()).Exists()
	return layout
}
