// Package config reads vipctl's configuration file, which defines VIPs, power controllers, downtime
// objectives and suppressed checks. An unknown key is an error that includes the line number.
package config

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/notyaml"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/internal/util/userfile"
	"github.com/vipctl/vipctl/internal/util/yamlfile"
	"github.com/vipctl/vipctl/pkg/power"
)

// APIVersion is the only supported version of the file format.
const APIVersion = "vipctl.dev/v1alpha1"

// maxSize is the size limit for a configuration or password file, in bytes.
const maxSize = 1 << 20

// Config is the content of the file. The zero value represents a missing file.
type Config struct {
	APIVersion string `json:"apiVersion" yaml:"apiVersion"`
	// VIPs lists virtual IPs to check in addition to the discovered VIPs.
	VIPs []netip.Addr `json:"vips,omitempty" yaml:"vips,omitempty"`
	// LeaseTTL is the TTL of the VIP owner's etcd lease. Zero means the Talos default of 60s.
	LeaseTTL Duration `json:"leaseTTL,omitempty" yaml:"leaseTTL,omitempty"`
	// Nodes holds the settings of each node, by hostname.
	Nodes map[string]Node `json:"nodes,omitempty" yaml:"nodes,omitempty"`
	// Objectives holds the maximum acceptable downtime for each drill mode.
	Objectives map[string]Duration `json:"objectives,omitempty" yaml:"objectives,omitempty"`
	// Suppress lists the doctor checks to ignore.
	Suppress []Suppression `json:"suppress,omitempty" yaml:"suppress,omitempty"`

	// Path is the absolute path of the file; "" if there is none.
	Path string `json:"-" yaml:"-"`
}

// Suppression ignores a check until a date.
type Suppression struct {
	Check  string `json:"check" yaml:"check"`
	Reason string `json:"reason" yaml:"reason"`
	// Until is the last day of the suppression, such as 2027-01-31.
	Until string `json:"until" yaml:"until"`
}

// Holds reports whether the suppression still applies.
func (s Suppression) Holds(now time.Time) bool { return now.Format(time.DateOnly) <= s.Until }

// Names provides the valid drill modes and check IDs, which other packages define.
type Names struct {
	Modes  func() []string // drill modes
	Checks func() []string // check IDs
}

// Node holds the settings of one node.
type Node struct {
	// Power configures the node's power controller. It is nil if the node has no power controller.
	Power *Power `json:"power,omitempty" yaml:"power,omitempty"`
}

// Power configures a node's power controller. It holds the location of the password, never the password
// itself. Load resolves relative paths against the directory of the configuration file.
type Power struct {
	power.Settings `yaml:",inline"`
	// PasswordEnv is the environment variable that contains the password.
	PasswordEnv string `json:"passwordEnv,omitempty" yaml:"passwordEnv,omitempty"`
	// PasswordFile is a file that contains the password. Trailing newlines are ignored.
	PasswordFile string `json:"passwordFile,omitempty" yaml:"passwordFile,omitempty"`
	// Verified records that a person has confirmed that the power controller belongs to this node. It is
	// required if the controller cannot identify its machine.
	Verified bool `json:"verified,omitempty" yaml:"verified,omitempty"`
}

// Duration is a time.Duration, written as "60s" or "1m30s".
type Duration time.Duration

// MarshalText formats d like time.Duration.String, so that a marshaled Config can be loaded again.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// UnmarshalText accepts the format of time.ParseDuration, including negative durations.
func (d *Duration) UnmarshalText(text []byte) error {
	parsed, err := time.ParseDuration(string(text))
	*d = Duration(parsed)
	return err
}

// Error describes invalid content in the configuration file.
type Error struct {
	File   string
	Line   int // starts at 1; 0 if unknown
	Reason string
	Remedy string // the suggested fix, which Hint returns; may be ""
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return fmt.Sprintf("%s: %s", e.File, e.Reason)
	}
	return fmt.Sprintf("%s:%d: %s", e.File, e.Line, e.Reason)
}

// Hint returns a suggestion for fixing the error, or "".
func (e *Error) Hint() string { return e.Remedy }

// Load reads and validates the file at path. If the file does not exist, the error wraps fs.ErrNotExist. If
// its content is invalid, the error is an *Error.
func Load(path string, known Names) (*Config, error) {
	data, err := readFile(path)
	if err != nil {
		return nil, fmt.Errorf("configuration file %s: %w", path, err)
	}
	c, err := parse(path, data, known)
	if err != nil {
		return nil, err
	}
	dir, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return nil, fmt.Errorf("configuration file: %w", err)
	}
	c.Path = filepath.Join(dir, filepath.Base(path))
	for _, node := range c.Nodes {
		if node.Power == nil {
			continue
		}
		node.Power.From(dir)
		if file := &node.Power.PasswordFile; *file != "" && !filepath.IsAbs(*file) {
			*file = filepath.Join(dir, *file)
		}
	}
	return c, nil
}

// readFile returns the content of a file as UTF-8. The error does not contain the path.
func readFile(path string) ([]byte, error) {
	data, err := userfile.Read(path, maxSize)
	return text.ToUTF8(data), userfile.StripPath(err)
}

// parse decodes and validates the content of a file. Every error is an *Error. Errors never quote a value
// that could be a secret, because the file could belong to another program or contain a misplaced password.
func parse(file string, data []byte, known Names) (*Config, error) {
	document, err := yamlfile.Parse(data)
	if exceeded, ok := errors.AsType[*yamlfile.LimitError](err); ok {
		return nil, &Error{File: file, Reason: exceeded.Error(), Remedy: exceeded.Hint()}
	}
	var head header
	if err == nil {
		err = document.Decode(&head)
	}
	c := &Config{}
	switch {
	case err == nil && len(bytes.TrimSpace(data)) == 0:
		return nil, &Error{file, 1, "the file is empty", apiVersionHint}
	case err == nil && head.APIVersion != APIVersion:
		return nil, &Error{file, 1, "apiVersion is missing or is not supported by this version of vipctl", apiVersionHint}
	case err == nil:
		err = document.Decode(c, yaml.WithKnownFields())
	}
	if err == nil && !document.IsLast() {
		err = errors.New("the file must contain only one YAML document")
	}
	if err != nil {
		invalid := convertYAMLError(file, data, err)
		if !bytes.Contains(data, []byte(APIVersion)) { // another program's file can have secrets as keys
			invalid.Reason = text.StripQuotedValues(invalid.Reason)
		}
		return nil, invalid
	}
	if invalid := c.validate(known); invalid != nil {
		invalid.File, invalid.Line = file, findKeyLine(&document.Root, invalid.path...)
		return nil, &invalid.Error
	}
	return c, nil
}

// header distinguishes this file from other programs' files.
type header struct {
	APIVersion string `yaml:"apiVersion"`
}

// apiVersionHint is the hint for a file without a valid apiVersion.
const apiVersionHint = `start the file with "apiVersion: ` + APIVersion + `". For a talosconfig or kubeconfig, use --talosconfig or --kubeconfig instead`

// validationError is an Error with the path of the offending YAML key.
type validationError struct {
	Error
	path []string
}

// validate checks for invalid values, and for missing or conflicting keys. It also unmaps IPv4-mapped VIPs.
func (c *Config) validate(known Names) *validationError {
	invalid := func(path []string, remedy, format string, args ...any) *validationError {
		return &validationError{Error{Reason: fmt.Sprintf(format, args...), Remedy: remedy}, path}
	}
	isListed := make(map[netip.Addr]bool, len(c.VIPs))
	for i, addr := range c.VIPs {
		c.VIPs[i] = addr.Unmap()
		if !addr.IsGlobalUnicast() {
			return invalid([]string{"vips"}, "", "VIP %s is not a routable unicast address", addr)
		}
		if isListed[c.VIPs[i]] {
			return invalid([]string{"vips"}, "", "VIP %s is listed more than once", addr)
		}
		isListed[c.VIPs[i]] = true
	}
	if c.LeaseTTL < 0 {
		return invalid([]string{"leaseTTL"}, "", "leaseTTL must be greater than zero")
	}
	for mode, longest := range c.Objectives {
		switch {
		case !slices.Contains(known.Modes(), mode):
			return invalid([]string{"objectives", mode}, typo.Hint(mode, known.Modes()), "unknown drill mode %q under objectives", mode)
		case longest <= 0:
			return invalid([]string{"objectives", mode}, "", "objectives.%s must be greater than zero", mode)
		}
	}
	for _, s := range c.Suppress {
		_, err := time.Parse(time.DateOnly, s.Until)
		switch {
		case !slices.Contains(known.Checks(), s.Check):
			remedy := `run "vipctl doctor --all" to list the check IDs`
			if near := typo.Closest(s.Check, known.Checks()); near != "" {
				remedy = "did you mean " + near + "?"
			}
			return invalid([]string{"suppress"}, remedy, "unknown check ID %q under suppress", s.Check)
		case s.Reason == "":
			return invalid([]string{"suppress"}, "add a \"reason\" key that explains why the check is suppressed",
				"the suppress entry for %s is missing a reason", s.Check)
		case err != nil:
			return invalid([]string{"suppress"}, "set \"until\" to a date in YYYY-MM-DD format, such as 2027-01-31",
				"the suppress entry for %s has an invalid expiry date %q", s.Check, s.Until)
		}
	}
	for name, node := range c.Nodes {
		if reason, remedy := node.Power.validate(); reason != "" {
			return invalid([]string{"nodes", name, "power"}, remedy, "the power controller of %s %s", name, reason)
		}
	}
	return nil
}

// validate returns the problem with the power settings and its fix. The reason is "" if the settings are
// valid.
func (p *Power) validate() (reason, remedy string) {
	if p == nil {
		return "", ""
	}
	paths := []string{p.PasswordFile, p.CAFile}
	for _, command := range [][]string{p.OnCommand, p.OffCommand, p.StatusCommand} {
		paths = append(paths, command[:min(len(command), 1)]...) // only the program, because a remote shell can expand ~ in the arguments
	}
	switch {
	case p.PasswordEnv != "" && p.PasswordFile != "":
		return "has both passwordEnv and passwordFile set", "remove one of the two keys"
	case strings.Contains(p.PasswordEnv, "$"):
		return "has a $ in passwordEnv", "set passwordEnv to the name of the variable, without the $"
	case slices.ContainsFunc(paths, func(path string) bool { return strings.HasPrefix(path, "~/") }):
		return "has a path that starts with ~, which vipctl does not expand", "use an absolute path, or a path relative to the configuration file"
	}
	if e, ok := errors.AsType[*power.SettingsError](p.Check(p.PasswordEnv != "" || p.PasswordFile != "")); ok {
		return e.Reason, e.Remedy
	}
	return "", ""
}

const schemaURL = "https://github.com/vipctl/vipctl/blob/main/schemas/config.json"

var unknownField = regexp.MustCompile(`field (\S+) not found in type (\S+)`)

// convertYAMLError converts an error of the YAML library to an *Error that quotes no values.
func convertYAMLError(file string, data []byte, err error) *Error {
	remedy := "for valid keys, see " + schemaURL
	if invalid, ok := errors.AsType[*yaml.LoadErrors](err); ok {
		first := invalid.Errors[0]
		reason := first.Message
		if m := unknownField.FindStringSubmatch(reason); m != nil {
			reason = fmt.Sprintf("unknown key %q", m[1])
			if near := typo.Closest(m[1], yamlKeysOfType(m[2])); near != "" {
				remedy = "did you mean " + near + "? For valid keys, see " + schemaURL
			}
		} else if !strings.HasPrefix(reason, "mapping key") { // keep the library's message for a duplicate key
			reason = notyaml.DescribeTypeMismatch(err)
		}
		if strings.Contains(reason, "duration") {
			remedy = "use a duration with a unit, such as 60s or 1m30s"
		}
		return &Error{file, first.Mark.Line, reason, remedy}
	}
	p := notyaml.Explain(err, bytes.TrimRight(data, "\r\n"))
	e := &Error{file, p.Line, p.Reason, remedy}
	if p.Instead != "" {
		e.Remedy = p.Hint()
	}
	return e
}

// yamlKeysOfType returns the valid YAML keys of the Go type with the given name.
func yamlKeysOfType(name string) (keys []string) {
	for _, t := range []reflect.Type{reflect.TypeFor[Config](), reflect.TypeFor[Node](), reflect.TypeFor[Power](), reflect.TypeFor[Suppression]()} {
		for _, field := range reflect.VisibleFields(t) {
			if key, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); t.String() == name {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// findKeyLine returns the line of the key at path, or of its deepest existing ancestor.
func findKeyLine(root *yaml.Node, path ...string) int {
	if len(root.Content) == 0 {
		return 0
	}
	n, line := root.Content[0], root.Content[0].Line
	for _, key := range path {
		i := slices.IndexFunc(n.Content, func(k *yaml.Node) bool { return k.Value == key })
		if i < 0 || i+1 >= len(n.Content) {
			break
		}
		line, n = n.Content[i].Line, n.Content[i+1]
	}
	return line
}

// Password reads the password, or returns "" if none is configured. An empty variable or file is an error,
// because the power controller would receive a request without a password. Errors never include the name of
// the variable or file, in case the user entered the password there by mistake.
func (p *Power) Password() (string, error) {
	switch {
	case p.PasswordEnv != "":
		password := os.Getenv(p.PasswordEnv)
		if password == "" {
			return "", &passwordError{
				"the environment variable specified by passwordEnv is empty or not set",
				"set the variable to the power controller's password",
			}
		}
		return password, nil
	case p.PasswordFile != "":
		data, err := readFile(p.PasswordFile)
		if err != nil {
			return "", &passwordError{fmt.Sprintf("cannot read passwordFile: %v", err), "set passwordFile to the path of a file that contains the password"}
		}
		password := strings.TrimRight(string(data), "\r\n")
		if password == "" {
			return "", &passwordError{"the file specified by passwordFile is empty", "write the power controller's password to the file"}
		}
		return password, nil
	default:
		return "", nil
	}
}

// Switch reads the password and returns a client for the power controller.
func (p *Power) Switch() (power.Switch, error) {
	password, err := p.Password()
	if err != nil {
		return nil, err
	}
	return power.New(p.Settings, password)
}

type passwordError struct{ reason, hint string }

func (e *passwordError) Error() string { return e.reason }

// Hint explains where to put the password.
func (e *passwordError) Hint() string { return e.hint }
