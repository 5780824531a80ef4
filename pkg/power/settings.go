package power

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

const guide = "https://github.com/vipctl/vipctl/blob/main/docs/power.md"

// Settings describes how to reach a power controller, excluding the password. Each driver accepts only the
// keys listed in its entry in the drivers table.
type Settings struct {
	// Driver is the type of power controller. It must be one of Drivers.
	Driver string `json:"driver" yaml:"driver"`
	// URL is the address of the controller, without credentials.
	URL string `json:"url,omitempty" yaml:"url,omitempty"`
	// Username is "" if the controller requires no authentication. For proxmox, it is the ID of an API token.
	Username string `json:"username,omitempty" yaml:"username,omitempty"`
	// CAFile is a PEM file with the controller's certificate or its CA certificates. If CAFile is "", the
	// system roots are used.
	CAFile string `json:"caFile,omitempty" yaml:"caFile,omitempty"`
	// InsecureSkipVerify accepts any certificate, so anyone on the network path can read the password.
	InsecureSkipVerify bool `json:"insecureSkipVerify,omitempty" yaml:"insecureSkipVerify,omitempty"`
	// SystemID selects a computer system if a Redfish service has several.
	SystemID string `json:"systemID,omitempty" yaml:"systemID,omitempty"`
	// VMID is the ID of a Proxmox VE virtual machine.
	VMID int `json:"vmID,omitempty" yaml:"vmID,omitempty"`
	// Domain is the name or UUID of a libvirt domain.
	Domain string `json:"domain,omitempty" yaml:"domain,omitempty"`
	// OnCommand, OffCommand and StatusCommand are the commands of the exec driver, each a program followed by
	// its arguments. They are run without a shell.
	OnCommand     []string `json:"onCommand,omitempty" yaml:"onCommand,omitempty"`
	OffCommand    []string `json:"offCommand,omitempty" yaml:"offCommand,omitempty"`
	StatusCommand []string `json:"statusCommand,omitempty" yaml:"statusCommand,omitempty"`
}

// driver describes one type of power controller.
type driver struct {
	name string
	open func(ctx context.Context, s Settings, password string) (session, error)
	// required and optional list the keys of Settings that the driver accepts. They may include "password".
	required, optional []string
	// urlPattern is a regular expression that matches valid URLs, and exampleURL is a valid URL. Both are ""
	// if the driver takes no URL.
	urlPattern string
	exampleURL string
	// supportsSSHKeys indicates that a user can log in with an SSH key instead of a password.
	supportsSSHKeys bool
}

// drivers lists the supported power controllers. A new driver needs an open function, a session
// implementation (see ipmi.go for an example), and a section in docs/power.md.
var drivers = []driver{
	{name: "redfish", open: openRedfish, required: []string{"url"}, optional: []string{"username", "password", "caFile", "insecureSkipVerify", "systemID"},
		urlPattern: `^https?://[^:/?#][^?#]*$`, exampleURL: "https://bmc.example"},
	{name: "ipmi", open: openIPMI, required: []string{"url", "username", "password"},
		urlPattern: `^ipmi://[^:/?#][^/?#]*$`, exampleURL: "ipmi://bmc.example"},
	{name: "proxmox", open: openProxmox, required: []string{"url", "vmID", "username", "password"}, optional: []string{"caFile", "insecureSkipVerify"},
		urlPattern: `^https://[^:/?#][^?#]*$`, exampleURL: "https://pve.example:8006"},
	{name: "libvirt", open: openLibvirt, required: []string{"url", "domain"}, optional: []string{"username", "password"}, supportsSSHKeys: true,
		urlPattern: `^\w+(\+unix)?:///|^\w+\+(ssh|tls|tcp)://[^:/?#]`, exampleURL: "qemu+ssh://kvm.example/system"},
	{name: "exec", open: openExec, required: []string{"onCommand", "offCommand", "statusCommand"}, optional: []string{"password"}},
}

// Drivers returns the valid names for Settings.Driver.
func Drivers() []string {
	var names []string
	for _, d := range drivers {
		names = append(names, d.name)
	}
	return names
}

// driver returns the driver that s.Driver names, or nil if the name is unknown.
func (s Settings) driver() *driver {
	i := slices.IndexFunc(drivers, func(d driver) bool { return d.name == s.Driver })
	if i < 0 {
		return nil
	}
	return &drivers[i]
}

// SettingsError describes invalid Settings. It never includes a value, because a user may have entered a
// password in the wrong field.
type SettingsError struct {
	Reason string // completes the sentence "the power controller ..."
	Remedy string // the suggested fix, which Hint returns; may be ""
}

func (e *SettingsError) Error() string { return "the power controller " + e.Reason }

// Hint returns the suggested fix.
func (e *SettingsError) Hint() string { return e.Remedy }

// Check returns a *SettingsError if a key is missing, invalid, or in conflict with another key. password
// indicates whether a password is configured.
func (s Settings) Check(password bool) error {
	d, set := s.driver(), s.configuredKeys()
	if d == nil {
		return &SettingsError{"has a missing or unknown driver", "set driver to one of: " + strings.Join(Drivers(), ", ")}
	}
	if password {
		set = append(set, "password")
	}
	for _, key := range set {
		if !slices.Contains(d.required, key) && !slices.Contains(d.optional, key) {
			return &SettingsError{
				fmt.Sprintf("has %s set, which the %s driver does not support", key, d.name),
				"for an example of each driver, see " + guide,
			}
		}
	}
	remedy := map[string]string{"url": "use a URL such as " + d.exampleURL, "password": "add passwordEnv or passwordFile"}
	for _, key := range d.required {
		if !slices.Contains(set, key) {
			return &SettingsError{"is missing the required " + key + " setting", cmp.Or(remedy[key], "add the "+key+" key")}
		}
	}
	if err := s.checkURL(d); err != nil {
		return err
	}
	switch {
	case s.Username != "" && !password && !d.supportsSSHKeys:
		return &SettingsError{"has a username but no password", remedy["password"]}
	case s.Username == "" && password && slices.Contains(d.optional, "username"):
		return &SettingsError{"has a password but no username", "add the username key"}
	case s.CAFile != "" && s.InsecureSkipVerify:
		return &SettingsError{"has both caFile and insecureSkipVerify set", "remove one of the two keys"}
	}
	return nil
}

func (s Settings) checkURL(d *driver) error {
	if d.urlPattern == "" {
		return nil
	}
	u, err := url.Parse(s.URL)
	switch {
	case err == nil && u.User != nil:
		return &SettingsError{"has credentials in its url", "move the credentials to username and either passwordEnv or passwordFile"}
	case err != nil || !regexp.MustCompile(d.urlPattern).MatchString(s.URL):
		return &SettingsError{"has a url that is not valid for the " + d.name + " driver", "use a URL such as " + d.exampleURL}
	}
	return nil
}

// configuredKeys returns the keys that have a value, other than "driver".
func (s Settings) configuredKeys() []string {
	var keys []string
	for field, value := range reflect.ValueOf(s).Fields() {
		key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		isEmptyList := value.Kind() == reflect.Slice && value.Len() == 0
		if key != "driver" && !value.IsZero() && !isEmptyList {
			keys = append(keys, key)
		}
	}
	return keys
}

// From resolves relative paths against dir. It applies to CAFile and to programs whose name contains a slash,
// such as ./pdu.
func (s *Settings) From(dir string) {
	files := []*string{&s.CAFile}
	for _, command := range [][]string{s.OnCommand, s.OffCommand, s.StatusCommand} {
		if len(command) > 0 && strings.ContainsRune(command[0], '/') {
			files = append(files, &command[0])
		}
	}
	for _, file := range files {
		if *file != "" && !filepath.IsAbs(*file) {
			*file = filepath.Join(dir, *file)
		}
	}
}

// displayName identifies the controller in error messages. It omits the parts of the URL that may contain a
// secret.
func (s Settings) displayName() string {
	u, err := url.Parse(s.URL)
	switch {
	case len(s.StatusCommand) > 0:
		return s.StatusCommand[0]
	case err != nil:
		return s.Driver
	default:
		return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
	}
}
