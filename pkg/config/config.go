// Package config reads vipctl's configuration file, which has VIPs, power switches and objectives. An unknown key is
// an error that names its line.
package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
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
	"github.com/vipctl/vipctl/pkg/power"
)

// APIVersion is the only version of the file so far.
const APIVersion = "vipctl.dev/v1alpha1"

// maxSize is more than a configuration or password file ever has, in bytes.
const maxSize = 1 << 20

// Config is the content of the file. The zero value stands for a missing file.
type Config struct {
	APIVersion string `json:"apiVersion" yaml:"apiVersion"`
	// VIPs are the virtual IPs to look at, in addition to those that are discovered.
	VIPs []netip.Addr `json:"vips,omitempty" yaml:"vips,omitempty"`
	// LeaseTTL is the lease time of the VIP's owner; 0 means Talos's default of 60 s.
	LeaseTTL Duration `json:"leaseTTL,omitempty" yaml:"leaseTTL,omitempty"`
	// Nodes has the nodes by host name.
	Nodes map[string]Node `json:"nodes,omitempty" yaml:"nodes,omitempty"`
	// Objectives has the longest acceptable outage for each mode of drill.
	Objectives map[string]Duration `json:"objectives,omitempty" yaml:"objectives,omitempty"`
	// Suppress has checks of the doctor to ignore.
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

// Names has the valid names of things that this package does not know.
type Names struct {
	Modes  func() []string // of drills
	Checks func() []string // of the doctor
}

// Node has the settings of a node.
type Node struct {
	// Power is the node's power switch, or nil.
	Power *Power `json:"power,omitempty" yaml:"power,omitempty"`
}

// Power is a node's power switch. It only says where to find the password. Paths in the file can be relative to it;
// Load makes them absolute.
type Power struct {
	power.Settings `yaml:",inline"`
	// PasswordEnv is the environment variable that contains the password.
	PasswordEnv string `json:"passwordEnv,omitempty" yaml:"passwordEnv,omitempty"`
	// PasswordFile is a file that contains the password. A newline after it is ignored.
	PasswordFile string `json:"passwordFile,omitempty" yaml:"passwordFile,omitempty"`
	// Verified means that a person has checked that the switch belongs to this node. It is needed if the switch does
	// not identify its machine.
	Verified bool `json:"verified,omitempty" yaml:"verified,omitempty"`
}

// Duration is a time.Duration, written as "60s" or "1m30s".
type Duration time.Duration

// MarshalText writes d like time.Duration.String, so that a Config that is written as YAML or JSON can be read again.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// UnmarshalText reads whatever time.ParseDuration reads, including negative durations.
func (d *Duration) UnmarshalText(text []byte) error {
	parsed, err := time.ParseDuration(string(text))
	*d = Duration(parsed)
	return err
}

// Error is a mistake in the file.
type Error struct {
	File   string
	Line   int // from 1; 0 if unknown
	Reason string
	Remedy string // for Hint; may be ""
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return fmt.Sprintf("%s: %s", e.File, e.Reason)
	}
	return fmt.Sprintf("%s:%d: %s", e.File, e.Line, e.Reason)
}

// Hint says how to correct the mistake.
func (e *Error) Hint() string { return e.Remedy }

// Load reads the file at path. If there is no file, the error wraps fs.ErrNotExist. If there is a mistake in it, the
// error is an *Error.
func Load(path string, known Names) (*Config, error) {
	data, err := read(path)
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

// read returns the content of a file. The error does not contain the path.
func read(path string) ([]byte, error) {
	data, err := userfile.Read(path, maxSize)
	return text.UTF8(data), nameless(err)
}

// nameless removes the path from an error of the os package.
func nameless(err error) error {
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		return at.Err
	}
	return err
}

// parse reads the content of a file. Every error is an *Error. None repeats a value that could be a secret, because
// the file could be another program's, or have a password in the wrong place.
func parse(file string, data []byte, known Names) (*Config, error) {
	var head header
	c, decoder := &Config{}, yaml.NewDecoder(bytes.NewReader(data))
	decoder.KnownFields(true)
	err := yaml.Unmarshal(data, &head)
	switch {
	case err == nil && len(bytes.TrimSpace(data)) == 0:
		return nil, &Error{file, 1, "the file is empty", begin}
	case err == nil && head.APIVersion != APIVersion:
		return nil, &Error{file, 1, "apiVersion is missing or is not supported by this version of vipctl", begin}
	case err == nil:
		err = decoder.Decode(c)
	}
	if err == nil && !errors.Is(decoder.Decode(&yaml.Node{}), io.EOF) {
		err = errors.New("the file must contain only one YAML document")
	}
	if err != nil {
		wrong := explain(file, data, err)
		if !bytes.Contains(data, []byte(APIVersion)) { // another program's file can have secrets as keys
			wrong.Reason = text.WithoutValues(wrong.Reason)
		}
		return nil, wrong
	}
	if wrong := c.check(known); wrong != nil {
		wrong.File, wrong.Line = file, lineOf(data, wrong.path...)
		return nil, &wrong.Error
	}
	return c, nil
}

// header distinguishes this file from other programs' files.
type header struct {
	APIVersion string `yaml:"apiVersion"`
}

const begin = `start the file with "apiVersion: ` + APIVersion + `"`

// mistake is an Error at the key that path leads to.
type mistake struct {
	Error
	path []string
}

// check finds invalid values, and keys that are missing or do not fit together.
func (c *Config) check(known Names) *mistake {
	wrong := func(path []string, remedy, format string, args ...any) *mistake {
		return &mistake{Error{Reason: fmt.Sprintf(format, args...), Remedy: remedy}, path}
	}
	for i, addr := range c.VIPs {
		c.VIPs[i] = addr.Unmap()
		if !addr.IsGlobalUnicast() {
			return wrong([]string{"vips"}, "", "VIP %s is not a routable unicast address", addr)
		}
		if slices.Contains(c.VIPs[:i], c.VIPs[i]) {
			return wrong([]string{"vips"}, "", "VIP %s is listed more than once", addr)
		}
	}
	if c.LeaseTTL < 0 {
		return wrong([]string{"leaseTTL"}, "", "leaseTTL must be greater than zero")
	}
	for mode, longest := range c.Objectives {
		switch {
		case !slices.Contains(known.Modes(), mode):
			return wrong([]string{"objectives", mode}, typo.Hint(mode, known.Modes()), "unknown drill mode %q under objectives", mode)
		case longest <= 0:
			return wrong([]string{"objectives", mode}, "", "objectives.%s must be greater than zero", mode)
		}
	}
	for _, s := range c.Suppress {
		_, err := time.Parse(time.DateOnly, s.Until)
		switch {
		case !slices.Contains(known.Checks(), s.Check):
			remedy := `run "vipctl doctor --all" to list the check IDs`
			if near := typo.Meant(s.Check, known.Checks()); near != "" {
				remedy = "did you mean " + near + "?"
			}
			return wrong([]string{"suppress"}, remedy, "unknown check ID %q under suppress", s.Check)
		case s.Reason == "":
			return wrong([]string{"suppress"}, "add a \"reason\" key that explains why the check is suppressed", "the suppress entry for %s is missing a reason", s.Check)
		case err != nil:
			return wrong([]string{"suppress"}, "set \"until\" to a date in YYYY-MM-DD format, such as 2027-01-31", "the suppress entry for %s has an invalid expiry date %q", s.Check, s.Until)
		}
	}
	for name, node := range c.Nodes {
		if reason, remedy := node.Power.wrong(); reason != "" {
			return wrong([]string{"nodes", name, "power"}, remedy, "the power controller of %s %s", name, reason)
		}
	}
	return nil
}

// wrong returns what is wrong with a power switch, or "".
func (p *Power) wrong() (reason, remedy string) {
	if p == nil {
		return "", ""
	}
	paths := []string{p.PasswordFile, p.CAFile}
	for _, command := range [][]string{p.OnCommand, p.OffCommand, p.StatusCommand} {
		paths = append(paths, command[:min(len(command), 1)]...) // a remote shell can replace ~ in the arguments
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

// explain turns an error of the YAML library into one for people, without the values that it quotes.
func explain(file string, data []byte, err error) *Error {
	remedy := "for valid keys, see " + schemaURL
	if wrong, ok := errors.AsType[*yaml.LoadErrors](err); ok {
		first := wrong.Errors[0]
		reason := first.Err.Error()
		if m := unknownField.FindStringSubmatch(reason); m != nil {
			reason = fmt.Sprintf("unknown key %q", m[1])
			if near := typo.Meant(m[1], keysOf(m[2])); near != "" {
				remedy = "did you mean " + near + "? For valid keys, see " + schemaURL
			}
		} else if !strings.HasPrefix(reason, "mapping key") { // which comes twice
			reason = notyaml.Mismatch(err)
		}
		if strings.Contains(reason, "duration") {
			remedy = "use a duration with a unit, such as 60s or 1m30s"
		}
		return &Error{file, first.Line, reason, remedy}
	}
	p := notyaml.Explain(err, bytes.TrimRight(data, "\r\n"))
	e := &Error{file, p.Line, p.Reason, remedy}
	if p.Instead != "" {
		e.Remedy = p.Hint()
	}
	return e
}

// keysOf returns the keys of a mapping by the name of its type.
func keysOf(name string) (keys []string) {
	for _, t := range []reflect.Type{reflect.TypeFor[Config](), reflect.TypeFor[Node](), reflect.TypeFor[Power](), reflect.TypeFor[Suppression]()} {
		for _, field := range reflect.VisibleFields(t) {
			if key, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); t.String() == name {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// lineOf returns the line of the key that the path leads to, or of the last one on the way that exists.
func lineOf(data []byte, path ...string) int {
	var root yaml.Node
	if err := yaml.Unmarshal(data, &root); err != nil || len(root.Content) == 0 {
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

// Password reads the password, which is "" if none is configured. An empty variable or file is an error, because the
// switch would be asked without a password. No error repeats the name of the variable or file, because somebody could
// have put the password there.
func (p *Power) Password() (string, error) {
	switch {
	case p.PasswordEnv != "":
		password := os.Getenv(p.PasswordEnv)
		if password == "" {
			return "", &passwordError{"the environment variable specified by passwordEnv is empty or not set", "set the variable to the power controller's password"}
		}
		return password, nil
	case p.PasswordFile != "":
		data, err := read(p.PasswordFile)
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

// Switch reads the password and returns the power switch.
func (p *Power) Switch() (power.Switch, error) {
	password, err := p.Password()
	if err != nil {
		return nil, err
	}
	return power.New(p.Settings, password)
}

type passwordError struct{ reason, hint string }

func (e *passwordError) Error() string { return e.reason }

// Hint says where the password belongs.
func (e *passwordError) Hint() string { return e.hint }
