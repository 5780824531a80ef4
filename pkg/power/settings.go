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

// Settings say how to reach a power switch, without its password. Each driver takes only the keys in its line of the
// table drivers.
type Settings struct {
	// Driver is the kind of switch, one of Drivers.
	Driver string `json:"driver" yaml:"driver"`
	// URL is the address of the switch, without a user and password.
	URL string `json:"url,omitempty" yaml:"url,omitempty"`
	// Username is "" for a switch without authentication. For proxmox it is the ID of an API token.
	Username string `json:"username,omitempty" yaml:"username,omitempty"`
	// CAFile has the certificates (PEM) that the switch can use or be signed by; "" means those of the system.
	CAFile string `json:"caFile,omitempty" yaml:"caFile,omitempty"`
	// InsecureSkipVerify accepts any certificate, so anyone on the network path can read the password.
	InsecureSkipVerify bool `json:"insecureSkipVerify,omitempty" yaml:"insecureSkipVerify,omitempty"`
	// SystemID selects a computer system if a Redfish service has several.
	SystemID string `json:"systemID,omitempty" yaml:"systemID,omitempty"`
	// VMID is the number of a virtual machine of Proxmox VE.
	VMID int `json:"vmID,omitempty" yaml:"vmID,omitempty"`
	// Domain is the name or UUID of a virtual machine of libvirt.
	Domain string `json:"domain,omitempty" yaml:"domain,omitempty"`
	// OnCommand, OffCommand and StatusCommand are programs with their arguments, for exec. They are run without a shell.
	OnCommand     []string `json:"onCommand,omitempty" yaml:"onCommand,omitempty"`
	OffCommand    []string `json:"offCommand,omitempty" yaml:"offCommand,omitempty"`
	StatusCommand []string `json:"statusCommand,omitempty" yaml:"statusCommand,omitempty"`
}

// driver is a kind of switch.
type driver struct {
	name string
	open func(ctx context.Context, s Settings, password string) (session, error)
	// needs and takes are keys of Settings, and "password".
	needs, takes []string
	// url is a regular expression that URLs match, and example is one; "" if the driver has no URL.
	url     string
	example string
	// keys means that a user can log in with an SSH key instead of a password.
	keys bool
}

// drivers has all kinds of switches. A new one needs a function that connects and a type that reads the state and switches, as in
// ipmi.go, and a section in docs/power.md.
var drivers = []driver{
	{name: "redfish", open: openRedfish, needs: []string{"url"}, takes: []string{"username", "password", "caFile", "insecureSkipVerify", "systemID"},
		url: `^https?://[^:/?#][^?#]*$`, example: "https://bmc.example"},
	{name: "ipmi", open: openIPMI, needs: []string{"url", "username", "password"},
		url: `^ipmi://[^:/?#][^/?#]*$`, example: "ipmi://bmc.example"},
	{name: "proxmox", open: openProxmox, needs: []string{"url", "vmID", "username", "password"}, takes: []string{"caFile", "insecureSkipVerify"},
		url: `^https://[^:/?#][^?#]*$`, example: "https://pve.example:8006"},
	{name: "libvirt", open: openLibvirt, needs: []string{"url", "domain"}, takes: []string{"username", "password"}, keys: true,
		url: `^\w+(\+unix)?:///|^\w+\+(ssh|tls|tcp)://[^:/?#]`, example: "qemu+ssh://kvm.example/system"},
	{name: "exec", open: openExec, needs: []string{"onCommand", "offCommand", "statusCommand"}, takes: []string{"password"}},
}

// Drivers returns the valid names for Settings.Driver.
func Drivers() []string {
	var names []string
	for _, d := range drivers {
		names = append(names, d.name)
	}
	return names
}

// driver returns the driver of these settings, or nil.
func (s Settings) driver() *driver {
	i := slices.IndexFunc(drivers, func(d driver) bool { return d.name == s.Driver })
	if i < 0 {
		return nil
	}
	return &drivers[i]
}

// SettingsError is what is wrong with Settings. It never repeats a value, because somebody could have put a password
// in the wrong place.
type SettingsError struct {
	Reason string // continues "the power controller"
	Remedy string // for Hint; may be ""
}

func (e *SettingsError) Error() string { return "the power controller " + e.Reason }

// Hint says what would be right.
func (e *SettingsError) Hint() string { return e.Remedy }

// Check returns a *SettingsError if a key is missing or does not fit the others. password reports whether there is one.
func (s Settings) Check(password bool) error {
	d, set := s.driver(), s.set()
	if d == nil {
		return &SettingsError{"has a missing or unknown driver", "set driver to one of: " + strings.Join(Drivers(), ", ")}
	}
	if password {
		set = append(set, "password")
	}
	for _, key := range set {
		if !slices.Contains(d.needs, key) && !slices.Contains(d.takes, key) {
			return &SettingsError{fmt.Sprintf("has %s set, which the %s driver does not support", key, d.name), "see docs/power.md for an example of each driver"}
		}
	}
	remedy := map[string]string{"url": "use a URL such as " + d.example, "password": "add passwordEnv or passwordFile"}
	for _, key := range d.needs {
		if !slices.Contains(set, key) {
			return &SettingsError{"is missing the required " + key + " setting", cmp.Or(remedy[key], "add the "+key+" key")}
		}
	}
	if err := s.checkURL(d); err != nil {
		return err
	}
	switch {
	case s.Username != "" && !password && !d.keys:
		return &SettingsError{"has a username but no password", remedy["password"]}
	case s.Username == "" && password && slices.Contains(d.takes, "username"):
		return &SettingsError{"has a password but no username", "add the username key"}
	case s.CAFile != "" && s.InsecureSkipVerify:
		return &SettingsError{"has both caFile and insecureSkipVerify set", "remove one of the two keys"}
	}
	return nil
}

func (s Settings) checkURL(d *driver) error {
	if d.url == "" {
		return nil
	}
	u, err := url.Parse(s.URL)
	switch {
	case err == nil && u.User != nil:
		return &SettingsError{"has credentials in its url", "move the credentials to username and either passwordEnv or passwordFile"}
	case err != nil || !regexp.MustCompile(d.url).MatchString(s.URL):
		return &SettingsError{"has a url that is not valid for the " + d.name + " driver", "use a URL such as " + d.example}
	}
	return nil
}

// set returns the keys that have a value, except driver.
func (s Settings) set() []string {
	var keys []string
	v := reflect.ValueOf(s)
	for i := range v.NumField() {
		key, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
		isEmptyList := v.Field(i).Kind() == reflect.Slice && v.Field(i).Len() == 0
		if key != "driver" && !v.Field(i).IsZero() && !isEmptyList {
			keys = append(keys, key)
		}
	}
	return keys
}

// From makes paths absolute that are relative to dir: CAFile, and programs with a slash in their name, such as ./pdu.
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

// name identifies the switch in errors. It leaves out the parts of the URL that can contain a secret.
func (s Settings) name() string {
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
