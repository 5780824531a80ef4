package talos

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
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
)

// DefaultTimeout is how long a node may take to answer unless Options set it.
const DefaultTimeout = 5 * time.Second

// Options choose a cluster and the credentials for it, in talosctl's terms.
// The zero value is what talosctl does without flags.
type Options struct {
	// Talosconfig is the file; "" searches $TALOSCONFIG, $TALOS_HOME/config or ~/.talos/config, and
	// /var/run/secrets/talos.dev/config, in this order.
	Talosconfig string
	// Context is the talosconfig context; "" means the file's current one.
	Context string
	// Cluster is the cluster to name to a proxy (Omni); "" means the context's own.
	Cluster string
	// KeysDir holds SideroV1 keys; $SIDEROV1_KEYS_DIR overrides it.
	KeysDir string
	// Nodes and Endpoints override those of the context. All control-plane nodes are asked, whatever Nodes
	// are.
	Nodes     []string
	Endpoints []string
	// Timeout is how long each node may take to answer, including the connection; 0 means DefaultTimeout.
	Timeout time.Duration
	// Heartbeat is how often a watch asks a node whether it is still there; 0 is twice a second.
	Heartbeat time.Duration
}

// Config is a usable talosconfig context: it has endpoints, and its client certificate is valid now.
type Config struct {
	// Path is the file it was read from.
	Path string
	// Context is the name of the context in use.
	Context string
	// Endpoints and Nodes are as written, in the file or in the Options.
	Endpoints []string
	Nodes     []string
	// Timeout is how long each node may take to answer, never 0.
	Timeout time.Duration

	// Forwarded says that the nodes can only be reached through the endpoint, a proxy such as Omni.
	Forwarded bool
	// Heartbeat is how often a watch asks a node whether it is still there; 0 is twice a second.
	Heartbeat time.Duration
	// Dial makes the connections; nil means as talosctl does.
	Dial func(ctx context.Context, addr string) (net.Conn, error)

	dial    func(ctx context.Context, addr string) (net.Conn, error) // used if Dial is nil
	proxy   string                                                   // of the context, as a URL; "" if it has none
	cluster string
	keysDir string
	file    *clientconfig.Config
	pair    *tls.Certificate // the client certificate and its key, nil if the context has none
}

// Roles are those that the client certificate grants, such as os:reader; none if there is no certificate.
func (c *Config) Roles() []string {
	if cert := c.certificate(); cert != nil {
		return cert.Subject.Organization
	}
	return nil
}

// Expires is when the client certificate of the context expires, zero if it has none.
func (c *Config) Expires() time.Time {
	if cert := c.certificate(); cert != nil {
		return cert.NotAfter
	}
	return time.Time{}
}

// LastsUntil is Expires for a long-lived certificate; the zero value if it was issued for less than 60
// days, which means that something renews it.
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

// Fingerprint changes with the context's endpoints and credentials, so that long-running commands know
// when to reconnect.
func (c *Config) Fingerprint() string {
	text, err := yaml.Marshal(c.file.Contexts[c.Context])
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// Only returns a talosconfig with this context only, and in it only this node, so that a mistyped talosctl
// command cannot reach another one.
func (c *Config) Only(node string) ([]byte, error) {
	one := *c.file.Contexts[c.Context]
	one.Endpoints, one.Nodes, one.Cluster = c.Endpoints, []string{node}, cmp.Or(c.cluster, one.Cluster)
	type context struct {
		clientconfig.Context `yaml:",inline"`
		ProxyURL             string `yaml:"proxy-url,omitempty"`
	}
	return yaml.Marshal(map[string]any{"context": c.Context, "contexts": map[string]context{c.Context: {one, c.proxy}}})
}

// Load finds and reads the talosconfig and selects a context. It does not connect, and never creates a
// file. Its errors have a Hint.
func Load(opts Options) (*Config, error) {
	file, err := Open(opts.Talosconfig)
	if err != nil {
		return nil, err
	}
	return file.Select(opts)
}

// Contexts returns the names of the contexts in the talosconfig at path, sorted; path "" searches as Load
// does.
func Contexts(path string) ([]string, error) {
	file, err := Open(path)
	if err != nil {
		return nil, err
	}
	return file.Contexts(), nil
}

// find returns the file to read. The machinery's own Open would create a missing file, so it is not used.
func find(path string) (string, error) {
	if path != "" {
		if _, err := os.Stat(path); err != nil {
			return "", &FileError{Path: path, Err: bare(err)}
		}
		return path, nil
	}
	candidates, err := clientconfig.GetDefaultPaths()
	if err != nil { // these exist even without a home directory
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

// parse decodes a talosconfig like the machinery, except that an empty context is an error instead of a
// panic.
func parse(data []byte) (*clientconfig.Config, error) {
	file := &clientconfig.Config{}
	switch err := yaml.NewDecoder(bytes.NewReader(data)).Decode(file); {
	case errors.Is(err, io.EOF):
		return nil, errors.New("file is empty")
	case err != nil:
		return nil, unread(data, err)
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
	return file, nil
}

// unread says on one line why the YAML is not a talosconfig. It quotes nothing: the file may be a
// different one, with a password.
func unread(data []byte, err error) error {
	if types, ok := errors.AsType[*yaml.LoadErrors](err); ok {
		return fmt.Errorf("not a valid talosconfig: unexpected value on line %d", types.Errors[0].Line)
	}
	problem := notyaml.Explain(err, data)
	return fmt.Errorf("not a valid talosconfig: %s", &problem)
}

// check finds errors that would otherwise show when connecting.
func (c *Config) check(selected *clientconfig.Context, now time.Time) error {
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

// bare removes the operation and the path, which the message already names.
func bare(err error) error {
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return path.Err
	}
	return err
}

// File is a talosconfig that is read once for any number of its contexts. It can be used by several
// goroutines.
type File struct {
	// Path is where it was read from.
	Path string

	parsed  *clientconfig.Config // never changed
	proxies *map[string]string   // by the name of the context; a File can be compared, as a map cannot
}

// fileLimit is more than the size of any talosconfig, in bytes.
const fileLimit = 16 << 20

// Open finds and reads the talosconfig at path; "" searches as Load does. Its
// errors have a Hint.
func Open(path string) (*File, error) {
	path, err := find(path)
	if err != nil {
		return nil, err
	}
	data, err := userfile.Read(path, fileLimit)
	if err != nil {
		return nil, &FileError{Path: path, Err: bare(err)}
	}
	data = text.UTF8(data)
	parsed, err := parse(data)
	if err != nil {
		return nil, &FileError{Path: path, Err: err}
	}
	proxies := proxiesOf(data)
	return &File{Path: path, parsed: parsed, proxies: &proxies}, nil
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

// Select returns the context that the options name, or the current one, as Load does; it ignores the
// options' Talosconfig.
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
		proxy:     (*f.proxies)[name],
	}
	if len(opts.Endpoints) > 0 {
		cfg.Endpoints = opts.Endpoints
	}
	if len(opts.Nodes) > 0 {
		cfg.Nodes = opts.Nodes
	}
	var err error
	if cfg.dial, err = dialVia(cfg.proxy); err != nil {
		return nil, &FileError{Path: f.Path, Err: fmt.Errorf("context %q: %w", name, err)}
	}
	return cfg, cfg.check(selected, time.Now())
}

// EndpointHost returns the address or name of an endpoint, which can have a port or be a URL.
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
	if _, err := netip.ParseAddr(host); err != nil && !isName.MatchString(host) {
		return "", fmt.Errorf("endpoint %q is not a valid IP address or hostname", endpoint)
	}
	return host, nil
}

var isName = regexp.MustCompile(`^[0-9A-Za-z._-]+$`)
