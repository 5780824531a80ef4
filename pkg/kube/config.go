// Package kube looks at the kube-apiservers of a control plane: whether each is ready, and which serving
// certificate it presents. It does not verify that certificate, but uses it to identify the node that
// answers. With credentials it also reads what blocks a drain, and keeps the Lease of a drill.
package kube

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/userfile"
)

// Config is the part of a kubeconfig that is needed here. The zero value is anonymous.
type Config struct {
	// Path is the file it was read from, "" if there is none.
	Path string
	// Unused is why the named kubeconfig is not used, "" if none was named or it is used. Snapshots keep
	// it.
	Unused string
	// Server is the kube-apiserver that it names, such as https://192.0.2.50:6443; "" if no kubeconfig is
	// used.
	Server string

	certificates []tls.Certificate
	full         *rest.Config // nil if no kubeconfig is used
}

// ConfigError says that a kubeconfig cannot be used.
type ConfigError struct {
	Path string
	Err  error
}

func (e *ConfigError) Error() string { return fmt.Sprintf("kubeconfig %s: %v", e.Path, e.Err) }
func (e *ConfigError) Unwrap() error { return e.Err }

// Hint says what to try.
func (e *ConfigError) Hint() string {
	return "specify a valid file with --kubeconfig or KUBECONFIG, or unset both to skip the checks that need a kubeconfig"
}

// Load reads the kubeconfig that the flag names, or those in $KUBECONFIG. If neither names one, the Config
// is anonymous: ~/.kube/config is not used automatically, because it may be another cluster's.
func Load(flag string) (*Config, error) {
	path, files := flag, []string{flag}
	if flag == "" {
		path = os.Getenv(clientcmd.RecommendedConfigPathEnvVar)
		files = strings.FieldsFunc(path, func(r rune) bool { return r == os.PathListSeparator })
		if len(files) == 0 {
			return &Config{}, nil
		}
	}
	if err := readable(files); err != nil {
		return nil, &ConfigError{Path: path, Err: err}
	}
	rules := &clientcmd.ClientConfigLoadingRules{Precedence: files}
	kubeconfig, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, nil).ClientConfig()
	if err != nil && strings.Contains(err.Error(), "proxy-url") { // it may hold a password
		err = errors.New("invalid proxy-url")
	}
	if err != nil {
		return nil, &ConfigError{Path: path, Err: err}
	}
	cfg, err := credentials(kubeconfig)
	if err != nil {
		return nil, &ConfigError{Path: path, Err: err}
	}
	cfg.Path, cfg.Server, cfg.full = path, kubeconfig.Host, kubeconfig
	return cfg, nil
}

// notOne begins every error about a file's contents.
const notOne = "not a valid kubeconfig"

// Without returns the anonymous configuration that replaces a kubeconfig that Load refuses. It keeps
// nothing of the error that could come from the file.
func Without(err error) *Config {
	reason := err.Error()
	if text, _, cut := strings.Cut(reason, notOne+": "); cut {
		reason = text + notOne
	}
	return &Config{Unused: reason}
}

// fileLimit is more than the size of any kubeconfig, in bytes.
const fileLimit = 16 << 20

// readable says in plain words why no file can be read; client-go names its own variables or Go types. As
// with kubectl, some of several files in $KUBECONFIG may be missing.
func readable(paths []string) error {
	found := false
	for _, path := range paths {
		err := userfile.Check(path, fileLimit) // it is read again later
		if err == nil {
			_, err = clientcmd.LoadFromFile(path)
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue
		case err != nil && len(paths) > 1:
			return fmt.Errorf("%s: %w", path, unread(err))
		case err != nil:
			return unread(err)
		}
		found = true
	}
	if !found {
		return fs.ErrNotExist
	}
	return nil
}

// unread says on one line why a file is not a kubeconfig. It quotes nothing: the file may be a different
// one, with a password.
func unread(err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return failed.Err
	}
	_, said, isYAML := strings.Cut(err.Error(), "yaml: ")
	if !isYAML { // the error names a Go type, or the kind that the file claims
		return errors.New(notOne)
	}
	return fmt.Errorf(notOne+": %s", text.OneLine(text.WithoutValues(said)))
}

// credentials reads the client certificate from a kubeconfig. It ignores tokens and runs no exec plugins:
// a look must not open a browser.
func credentials(k *rest.Config) (*Config, error) {
	if err := rest.LoadTLSFiles(k); err != nil {
		return nil, err
	}
	if len(k.CertData) == 0 {
		return &Config{}, nil
	}
	pair, err := tls.X509KeyPair(k.CertData, k.KeyData)
	if err != nil {
		return nil, fmt.Errorf("client certificate: %w", err)
	}
	return &Config{certificates: []tls.Certificate{pair}}, nil
}
