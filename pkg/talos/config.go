package talos

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/notyaml"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/userfile"
	"github.com/vipctl/vipctl/internal/util/yamlfile"
)

// DefaultTimeout is the default for Options.Timeout.
const DefaultTimeout = 5 * time.Second

// Options selects a cluster and its credentials, like the flags of talosctl. The zero value matches talosctl
// without flags.
type Options struct {
	// Talosconfig is the path of the file. If it is empty, Load searches $TALOSCONFIG, $TALOS_HOME/config or
	// ~/.talos/config, and /var/run/secrets/talos.dev/config, in that order.
	Talosconfig string
	// Context is the talosconfig context. The default is the current context.
	Context string
	// Cluster is the cluster name to send to a proxy such as Omni. The default is the context's cluster.
	Cluster string
	// KeysDir is the directory of the SideroV1 keys. $SIDEROV1_KEYS_DIR overrides it.
	KeysDir string
	// Nodes and Endpoints override the values in the context. All control plane nodes are queried regardless
	// of Nodes.
	Nodes     []string
	Endpoints []string
	// Timeout limits the time to connect to a node and receive its response. Zero means DefaultTimeout.
	Timeout time.Duration
	// Heartbeat is the interval between the liveness checks of a watch. Zero means 500ms.
	Heartbeat time.Duration
}

// Config is a validated talosconfig context. It has endpoints, and its client certificate was valid when it
// was loaded.
type Config struct {
	// Path is the path of the talosconfig.
	Path string
	// Context is the name of the context in use.
	Context string
	// Endpoints and Nodes are copied verbatim from the file or the Options.
	Endpoints []string
	Nodes     []string
	// Timeout limits the time to connect to a node and receive its response. It is never zero.
	Timeout time.Duration

	// Forwarded reports whether the nodes are reachable only through the endpoint, which is a proxy such as
	// Omni.
	Forwarded bool
	// Heartbeat is the interval between the liveness checks of a watch. Zero means 500ms.
	Heartbeat time.Duration
	// Dial opens the connections. If it is nil, the client connects as talosctl does.
	Dial func(ctx context.Context, addr string) (net.Conn, error)

	dial    dialFunc // used if Dial is nil
	proxy   string   // the context's proxy-url, or ""
	cluster string
	keysDir string
	file    *clientconfig.Config
	pair    *tls.Certificate // the client certificate and its key, nil if the context has none
}

// Roles returns the roles that the client certificate grants, such as os:reader. It returns nil if there is
// no certificate.
func (c *Config) Roles() []string {
	if cert := c.certificate(); cert != nil {
		return cert.Subject.Organization
	}
	return nil
}

// Expires returns the expiry time of the client certificate, or the zero time if there is no certificate.
func (c *Config) Expires() time.Time {
	if cert := c.certificate(); cert != nil {
		return cert.NotAfter
	}
	return time.Time{}
}

// LastsUntil is like Expires, but returns the zero time for a certificate that was issued for less than 60
// days. Such a certificate is assumed to be renewed automatically.
func (c *Config) LastsUntil() time.Time {
	if cert := c.certificate(); cert != nil && cert.NotAfter.Sub(cert.NotBefore) >= 60*24*time.Hour {
		return cert.NotAfter
	}
	return time.Time{}
}

// certificate returns the client certificate, nil if the context has none.
func (c *Config) certificate() *x509.Certificate {
	if c.pair == nil {
		return nil
	}
	return c.pair.Leaf
}

// Fingerprint returns a hash of the context's endpoints and credentials. Long-running commands reconnect when
// it changes.
func (c *Config) Fingerprint() string {
	text, err := yaml.Marshal(c.file.Contexts[c.Context])
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// Only returns a talosconfig that contains only this context and the given node, so that a mistyped talosctl
// command cannot target another node.
func (c *Config) Only(node string) ([]byte, error) {
	one := *c.file.Contexts[c.Context]
	one.Endpoints, one.Nodes, one.Cluster = c.Endpoints, []string{node}, cmp.Or(c.cluster, one.Cluster)
	type context struct {
		clientconfig.Context `yaml:",inline"`
		ProxyURL             string `yaml:"proxy-url,omitempty"`
	}
	return yaml.Marshal(map[string]any{"context": c.Context, "contexts": map[string]context{c.Context: {one, c.proxy}}})
}

// Load finds and reads the talosconfig and selects a context. It does not connect, and never creates a file.
// Its errors have a Hint method.
func Load(opts Options) (*Config, error) {
	file, err := Open(opts.Talosconfig)
	if err != nil {
		return nil, err
	}
	return file.Select(opts)
}

// Contexts returns the sorted context names of the talosconfig at path. If path is empty, it searches as Load
// does.
func Contexts(path string) ([]string, error) {
	file, err := Open(path)
	if err != nil {
		return nil, err
	}
	return file.Contexts(), nil
}

// findTalosconfig returns the path of the file to read. It avoids the Open function of the Talos machinery,
// which would create a missing file.
func findTalosconfig(path string) (string, error) {
	if path != "" {
		if _, err := os.Stat(path); err != nil {
			return "", &FileError{Path: path, Err: userfile.StripPath(err)}
		}
		return path, nil
	}
	candidates, err := clientconfig.GetDefaultPaths()
	if err != nil { // these locations do not depend on a home directory
		candidates = []clientconfig.Path{{Path: filepath.Join(constants.ServiceAccountMountPath, constants.TalosconfigFilename)}}
		if named := os.Getenv(constants.TalosConfigEnvVar); named != "" {
			candidates = slices.Insert(candidates, 0, clientconfig.Path{Path: named})
		}
	}
	missing := &MissingError{}
	for _, c := range candidates {
		if _, err := os.Stat(c.Path); err == nil {
			return c.Path, nil
		}
		missing.Searched = append(missing.Searched, c.Path)
	}
	return "", missing
}

// parseTalosconfig decodes a talosconfig like the Talos machinery does, but returns an error for an empty
// context instead of panicking. The caller sets the Path of the result.
func parseTalosconfig(data []byte) (*File, error) {
	document, err := yamlfile.Parse(data)
	if err != nil {
		return nil, sanitizeDecodeError(data, err)
	}
	file := &clientconfig.Config{}
	switch err := document.Decode(file); {
	case document.IsEmpty():
		return nil, errors.New("file is empty")
	case err != nil:
		return nil, sanitizeDecodeError(data, err)
	case len(file.Contexts) == 0:
		return nil, errors.New("no contexts defined")
	}
	for name, c := range file.Contexts {
		if c == nil {
			return nil, fmt.Errorf("context %q is empty", name)
		}
		if c.DeprecatedTarget != "" {
			c.Endpoints = append(c.Endpoints, c.DeprecatedTarget)
			c.DeprecatedTarget = ""
		}
	}
	var proxies proxySettings
	_ = document.Decode(&proxies) // the document has already been decoded successfully
	return &File{parsed: file, proxies: &proxies}, nil
}

// sanitizeDecodeError converts a YAML error to a one-line message. The message never quotes the file, which could be
// an unrelated file that contains a password.
func sanitizeDecodeError(data []byte, err error) error {
	if exceeded, ok := errors.AsType[*yamlfile.LimitError](err); ok {
		return exceeded
	}
	if types, ok := errors.AsType[*yaml.LoadErrors](err); ok {
		return fmt.Errorf("not a valid talosconfig: unexpected value on line %d", types.Errors[0].Mark.Line)
	}
	problem := notyaml.Explain(err, data)
	return fmt.Errorf("not a valid talosconfig: %s", &problem)
}

// validate checks the endpoints and loads the client certificate, so that errors are reported before
// connecting.
func (c *Config) validate(selected *clientconfig.Context, now time.Time) error {
	if len(c.Endpoints) == 0 {
		return &EndpointsError{Path: c.Path, Context: c.Context}
	}
	for _, e := range c.Endpoints {
		if _, err := EndpointHost(e); err != nil {
			return &EndpointsError{Path: c.Path, Context: c.Context, Err: err}
		}
	}
	var err error
	if c.pair, err = talosclient.CertificateFromConfigContext(selected); err != nil {
		return &FileError{Path: c.Path, Err: fmt.Errorf("context %q: %w", c.Context, err)}
	}
	if cert := c.certificate(); cert != nil && (now.After(cert.NotAfter) || now.Before(cert.NotBefore)) {
		return &CertificateError{Path: c.Path, Context: c.Context, NotBefore: cert.NotBefore, NotAfter: cert.NotAfter, Now: now}
	}
	return nil
}

// File is a parsed talosconfig, from which any number of contexts can be selected. It is safe for concurrent
// use.
type File struct {
	// Path is the path of the talosconfig.
	Path string

	parsed  *clientconfig.Config // immutable
	proxies *proxySettings       // the pointer keeps File comparable
}

// maxFileSize is the size limit for a talosconfig, in bytes.
const maxFileSize = 16 << 20

// Open reads the talosconfig at path. If path is empty, it searches as Load does. Its errors have a Hint
// method.
func Open(path string) (*File, error) {
	path, err := findTalosconfig(path)
	if err != nil {
		return nil, err
	}
	data, err := userfile.Read(path, maxFileSize)
	if err != nil {
		return nil, &FileError{Path: path, Err: userfile.StripPath(err)}
	}
	file, err := parseTalosconfig(text.ToUTF8(data))
	if err != nil {
		return nil, &FileError{Path: path, Err: err}
	}
	file.Path = path
	return file, nil
}

// Contexts returns the names of the contexts, in alphabetical order.
func (f *File) Contexts() []string { return slices.Sorted(maps.Keys(f.parsed.Contexts)) }

// Check returns a *ContextError if the file has no context of that name.
func (f *File) Check(context string) error {
	if f.parsed.Contexts[context] == nil {
		return &ContextError{Path: f.Path, Context: context, Known: f.Contexts()}
	}
	return nil
}

// Select returns the context that opts names, or the current context. It ignores opts.Talosconfig.
func (f *File) Select(opts Options) (*Config, error) {
	name := cmp.Or(opts.Context, f.parsed.Context)
	if err := f.Check(name); err != nil {
		return nil, err
	}
	selected := f.parsed.Contexts[name]
	cfg := &Config{
		Path: f.Path, Context: name, file: f.parsed, cluster: opts.Cluster,
		Endpoints: selected.Endpoints, Nodes: selected.Nodes,
		Timeout:   cmp.Or(max(opts.Timeout, 0), DefaultTimeout),
		Heartbeat: opts.Heartbeat,
		keysDir:   clientconfig.CustomSideroV1KeysDirPath(opts.KeysDir),
		Forwarded: selected.Auth.SideroV1 != nil,
		proxy:     f.proxies.Contexts[name].ProxyURL,
	}
	if len(opts.Endpoints) > 0 {
		cfg.Endpoints = opts.Endpoints
	}
	if len(opts.Nodes) > 0 {
		cfg.Nodes = opts.Nodes
	}
	var err error
	if cfg.dial, err = newDialer(cfg.proxy); err != nil {
		return nil, &FileError{Path: f.Path, Err: fmt.Errorf("context %q: %w", name, err)}
	}
	return cfg, cfg.validate(selected, time.Now())
}

// EndpointHost returns the IP address or hostname of an endpoint, which can include a port or be a URL.
func EndpointHost(endpoint string) (string, error) {
	host := strings.TrimSpace(endpoint)
	if u, err := url.Parse(host); err == nil && u.Host != "" {
		host = u.Host
	}
	if h, port, err := net.SplitHostPort(host); err == nil {
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return "", fmt.Errorf("endpoint %q has an invalid port", endpoint)
		}
		host = h
	}
	host = strings.Trim(host, "[]")
	if _, err := netip.ParseAddr(host); err != nil && !hostnamePattern.MatchString(host) {
		return "", fmt.Errorf("endpoint %q is not a valid IP address or hostname", endpoint)
	}
	return host, nil
}

var hostnamePattern = regexp.MustCompile(`^[0-9A-Za-z._-]+$`)
