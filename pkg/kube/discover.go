package kube

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"k8s.io/client-go/tools/clientcmd"
)

// LoadDefault reads ~/.kube/config, which can have contexts for any number of clusters. A Client starts anonymous,
// and adopts the first context whose CA verifies the kube-apiserver of a control plane node. The current context is
// tried first, as kubectl would use it.
//
// The user did not ask vipctl to read the file, so an unusable file or context is ignored.
func LoadDefault() *Config {
	home, err := os.UserHomeDir()
	if err != nil {
		return &Config{}
	}
	path := filepath.Join(home, clientcmd.RecommendedHomeDir, clientcmd.RecommendedFileName)
	if checkKubeconfigFile(path) != nil {
		return &Config{}
	}
	file, err := (&clientcmd.ClientConfigLoadingRules{ExplicitPath: path}).Load()
	if err != nil {
		return &Config{}
	}
	// A client certificate, which talosctl issues, precedes a token, which may have expired.
	var current, withCertificate, withToken []*Config
	for _, name := range slices.Sorted(maps.Keys(file.Contexts)) {
		candidate, err := loadContext(path, file, name)
		if err != nil || !candidate.isAdoptable() {
			continue
		}
		candidate.isDiscovered = true
		switch {
		case name == file.CurrentContext:
			current = append(current, candidate)
		case candidate.usesToken():
			withToken = append(withToken, candidate)
		default:
			withCertificate = append(withCertificate, candidate)
		}
	}
	return &Config{candidates: slices.Concat(current, withCertificate, withToken)}
}

// isAdoptable reports whether a context has a CA, and credentials that work without a plugin.
func (c *Config) isAdoptable() bool {
	if c.roots == nil || c.full.ExecProvider != nil || c.full.AuthProvider != nil {
		return false
	}
	if len(c.certificates) > 0 {
		return time.Now().Before(c.certificates[0].Leaf.NotAfter)
	}
	return c.full.BearerToken != ""
}
