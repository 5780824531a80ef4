// Package kube probes the kube-apiservers of a control plane for their readiness and serving certificates.
// Probes accept any certificate, and use it to identify the responding node. With credentials, the
// package also finds what would block a drain, and manages the Lease that prevents concurrent drills.
package kube

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/userfile"
	"github.com/vipctl/vipctl/internal/util/yamlfile"
)

// Config holds the parts of a kubeconfig that the Client needs. The zero value makes anonymous requests.
type Config struct {
	// Path is the path of the kubeconfig, or "" if there is none.
	Path string
	// Unused is the reason why the specified kubeconfig is not used, or "". It is stored in snapshots.
	Unused string
	// Server is the server URL in the kubeconfig, such as https://192.0.2.50:6443, or "" if no kubeconfig is
	// used.
	Server string

	context      string // the name of the context
	certificates []tls.Certificate
	roots        *x509.CertPool // nil if the context has no CA
	full         *rest.Config   // nil if no kubeconfig is used

	entries      []contextEntry // all contexts of the file, for printed commands
	candidates   []*Config      // the contexts of the default kubeconfig that a Client can adopt, best first
	current      *Config        // the current context of the default kubeconfig, even if it is no candidate
	isDiscovered bool           // this Config is from the default kubeconfig
}

// ConfigError is returned when a kubeconfig is unreadable or invalid.
type ConfigError struct {
	Path string
	Err  error
}

func (e *ConfigError) Error() string { return fmt.Sprintf("kubeconfig %s: %v", e.Path, e.Err) }
func (e *ConfigError) Unwrap() error { return e.Err }

// Hint returns a suggestion for fixing the error.
func (e *ConfigError) Hint() string {
	return "specify a valid file with --kubeconfig or KUBECONFIG, or unset both to use ~/.kube/config"
}

// Load reads the kubeconfig at the path in flag, or the files in $KUBECONFIG. If both are empty, it returns
// an anonymous Config. LoadDefault reads ~/.kube/config.
func Load(flag string) (*Config, error) {
	path, files := flag, []string{flag}
	if flag == "" {
		path = os.Getenv(clientcmd.RecommendedConfigPathEnvVar)
		files = strings.FieldsFunc(path, func(r rune) bool { return r == os.PathListSeparator })
		if len(files) == 0 {
			return &Config{}, nil
		}
	}
	if err := checkReadable(files); err != nil {
		return nil, &ConfigError{Path: path, Err: err}
	}
	loader := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(&clientcmd.ClientConfigLoadingRules{Precedence: files}, nil)
	merged, err := loader.RawConfig()
	if err == nil {
		err = checkCredentialFiles(&merged, merged.CurrentContext)
	}
	if err != nil {
		return nil, &ConfigError{Path: path, Err: err}
	}
	cfg, err := loadContext(path, loader)
	if err != nil {
		return nil, &ConfigError{Path: path, Err: err}
	}
	cfg.context, cfg.entries = merged.CurrentContext, listContexts(&merged)
	return cfg, nil
}

// loadContext reads the server, CA and credentials of a context. It never runs an exec plugin, because a probe must
// not open a browser.
func loadContext(path string, loader clientcmd.ClientConfig) (*Config, error) {
	full, err := loader.ClientConfig()
	if err != nil && strings.Contains(err.Error(), "proxy-url") { // the URL may contain a password
		return nil, errors.New("invalid proxy-url")
	}
	if err != nil {
		return nil, err
	}
	if err := rest.LoadTLSFiles(full); err != nil {
		return nil, err
	}
	cfg := &Config{Path: path, Server: full.Host, full: full}
	if roots := x509.NewCertPool(); !full.Insecure && roots.AppendCertsFromPEM(full.CAData) {
		cfg.roots = roots
	}
	if len(full.CertData) > 0 {
		pair, err := tls.X509KeyPair(full.CertData, full.KeyData)
		if err != nil {
			return nil, fmt.Errorf("client certificate: %w", err)
		}
		cfg.certificates = []tls.Certificate{pair}
	}
	return cfg, nil
}

// invalidKubeconfig is the prefix of every error about a file's contents.
const invalidKubeconfig = "not a valid kubeconfig"

// Without returns the anonymous Config to use when Load fails with err. The recorded reason omits any part of
// the error that could come from the file.
func Without(err error) *Config {
	reason := err.Error()
	if text, _, cut := strings.Cut(reason, invalidKubeconfig+": "); cut {
		reason = text + invalidKubeconfig
	}
	return &Config{Unused: reason}
}

// The size limits are in bytes.
const (
	maxFileSize       = 16 << 20
	maxCredentialSize = 1 << 20 // a certificate, key or token file
)

// checkCredentialFiles checks the files that a context refers to, because client-go reads them
// without a limit. It leaves missing files and contexts to client-go.
func checkCredentialFiles(merged *clientcmdapi.Config, name string) error {
	current := merged.Contexts[name]
	if current == nil {
		return nil
	}
	var paths []string
	if cluster := merged.Clusters[current.Cluster]; cluster != nil {
		paths = append(paths, cluster.CertificateAuthority)
	}
	if user := merged.AuthInfos[current.AuthInfo]; user != nil {
		paths = append(paths, user.ClientCertificate, user.ClientKey, user.TokenFile)
	}
	for _, path := range paths {
		if _, err := os.Stat(path); err != nil {
			continue
		}
		if err := userfile.Check(path, maxCredentialSize); err != nil {
			return err
		}
	}
	return nil
}

// checkKubeconfigFile returns an error if a kubeconfig exceeds a limit or is invalid.
func checkKubeconfigFile(path string) error {
	if err := userfile.Check(path, maxFileSize); err != nil { // the file must be readable more than once
		return err
	}
	data, err := userfile.Read(path, maxFileSize)
	if err != nil {
		return err
	}
	_, err = yamlfile.Parse(text.ToUTF8(data))
	if exceeded, ok := errors.AsType[*yamlfile.LimitError](err); ok { // client-go decides what is a syntax error
		return exceeded
	}
	_, err = clientcmd.Load(data)
	return err
}

// checkReadable returns an error if a file is invalid or none of the files exists. As with kubectl, some of
// the files in $KUBECONFIG may be missing. It runs before client-go, whose errors mention internal variables
// and Go types.
func checkReadable(paths []string) error {
	found := false
	for _, path := range paths {
		err := checkKubeconfigFile(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue
		case err != nil && len(paths) > 1:
			return fmt.Errorf("%s: %w", path, sanitizeLoadError(err))
		case err != nil:
			return sanitizeLoadError(err)
		}
		found = true
	}
	if !found {
		return fs.ErrNotExist
	}
	return nil
}

// sanitizeLoadError converts a load error to a one-line message. The message never quotes the file, which could be
// an unrelated file that contains a password.
func sanitizeLoadError(err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return failed.Err
	}
	if exceeded, ok := errors.AsType[*yamlfile.LimitError](err); ok {
		return exceeded
	}
	_, message, isYAML := strings.Cut(err.Error(), "yaml: ")
	if !isYAML { // the error would name a Go type or quote the file's kind
		return errors.New(invalidKubeconfig)
	}
	return fmt.Errorf(invalidKubeconfig+": %s", text.OneLine(text.StripQuotedValues(message)))
}

// MergeWithContext returns one kubeconfig that merges the files and has the given current context. It returns nil if that
// context is already current.
func MergeWithContext(files []string, name string) ([]byte, error) {
	merged, err := (&clientcmd.ClientConfigLoadingRules{Precedence: files}).Load()
	if err != nil || merged.CurrentContext == name {
		return nil, err
	}
	merged.CurrentContext = name
	return clientcmd.Write(*merged)
}
