package power

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// open returns a Switch, with the test password if the driver takes one.
func open(t *testing.T, s Settings) Switch {
	t.Helper()
	secret := password
	if s.Driver == "libvirt" {
		secret = ""
	}
	sw, err := New(s, secret)
	if err != nil {
		t.Fatalf("New(%+v): %v", s, err)
	}
	return sw
}

// checkPowerCycle powers the machine off and on, twice each, because repeating a request is not an error.
func checkPowerCycle(t *testing.T, sw Switch, machine cluster.Machine) {
	t.Helper()
	for i, on := range []bool{false, false, true, true} {
		if err := sw.Set(t.Context(), on); err != nil {
			t.Fatalf("step %d: Set(%t) = %v", i, on, err)
		}
		want := State{On: on, CanOn: true, CanOff: true, Machine: machine}
		got, err := sw.Read(t.Context())
		for until := time.Now().Add(20 * time.Second); err == nil && got.On != on && time.Now().Before(until); { // the state may change after Set returns
			got, err = sw.Read(t.Context())
		}
		if err != nil || got != want {
			t.Errorf("step %d: Read() = %+v, %v; want %+v", i, got, err, want)
		}
	}
}

// checkSetFails checks the error that Set returns. An empty hint matches any hint.
func checkSetFails(t *testing.T, sw Switch, on, unsure bool, want, hint string) {
	t.Helper()
	err := sw.Set(t.Context(), on)
	var e *Error
	if !errors.As(err, &e) {
		t.Fatalf("Set(%t) = %v; want an *Error", on, err)
	}
	if !strings.Contains(e.Error(), want) || !strings.Contains(e.Hint(), hint) {
		t.Errorf("Set(%t) = %q with the hint %q; want %q in the error and %q in the hint", on, e, e.Hint(), want, hint)
	}
	if e.Unsure != unsure {
		t.Errorf("Set(%t) = %q: Unsure = %t; want %t", on, e, e.Unsure, unsure)
	}
	if strings.Contains(e.Error()+e.Hint(), password) {
		t.Errorf("the error leaks the password: %q", e)
	}
}

func TestCheck(t *testing.T) {
	tests := []struct {
		name     string
		settings Settings
		password bool
		want     string // a substring of the error, or "" for no error
	}{
		{
			name: "redfish",
			settings: Settings{
				Driver:   "redfish",
				URL:      "https://bmc.example/x",
				Username: "u",
				CAFile:   "ca",
				SystemID: "1",
			},
			password: true,
			want:     "",
		},
		{
			name:     "redfish without credentials",
			settings: Settings{Driver: "redfish", URL: "http://[::1]:8080"},
			want:     "",
		},
		{
			name:     "ipmi",
			settings: Settings{Driver: "ipmi", URL: "ipmi://192.0.2.1:6230", Username: "u"},
			password: true,
			want:     "",
		},
		{
			name:     "proxmox",
			settings: Settings{Driver: "proxmox", URL: "https://pve.example:8006", VMID: 104, Username: "u@pve!t"},
			password: true,
			want:     "",
		},
		{
			name:     "local libvirt",
			settings: Settings{Driver: "libvirt", URL: "qemu+unix:///system", Domain: "cp-1"},
			want:     "",
		},
		{
			name: "libvirt over SSH with a key",
			settings: Settings{
				Driver:   "libvirt",
				URL:      "qemu+ssh://kvm.example/system?keyfile=/k",
				Username: "u",
				Domain:   "cp-1",
			},
			want: "",
		},
		{
			name: "exec",
			settings: Settings{
				Driver:        "exec",
				OnCommand:     []string{"a"},
				OffCommand:    []string{"b"},
				StatusCommand: []string{"c"},
			},
			password: true,
			want:     "",
		},

		{name: "no driver", settings: Settings{URL: "https://bmc.example"}, want: "driver"},
		{name: "another driver's key", settings: Settings{Driver: "redfish", URL: "https://b", VMID: 1}, want: "vmID"},
		{
			name:     "a password that the driver does not use",
			settings: Settings{Driver: "libvirt", URL: "qemu+unix:///system", Domain: "cp-1"},
			password: true,
			want:     "username",
		},
		{name: "no url", settings: Settings{Driver: "ipmi", Username: "u"}, password: true, want: "url"},
		{
			name:     "another driver's url",
			settings: Settings{Driver: "ipmi", URL: "https://b", Username: "u"},
			password: true,
			want:     "ipmi",
		},
		{name: "a url without a host", settings: Settings{Driver: "redfish", URL: "https://"}, want: "url"},
		{
			name:     "a password in the url",
			settings: Settings{Driver: "redfish", URL: "https://u:p@b"},
			want:     "credentials",
		},
		{
			name:     "no password",
			settings: Settings{Driver: "proxmox", URL: "https://b", Username: "u", VMID: 1},
			want:     "password",
		},
		{
			name:     "no vmID",
			settings: Settings{Driver: "proxmox", URL: "https://b", Username: "u"},
			password: true,
			want:     "vmID",
		},
		{name: "no domain", settings: Settings{Driver: "libvirt", URL: "qemu+unix:///system"}, want: "domain"},
		{
			name:     "a username without a password",
			settings: Settings{Driver: "redfish", URL: "https://b", Username: "u"},
			want:     "password",
		},
		{
			name:     "caFile with insecureSkipVerify",
			settings: Settings{Driver: "redfish", URL: "https://b", CAFile: "c", InsecureSkipVerify: true},
			want:     "caFile",
		},
		{
			name: "an empty command",
			settings: Settings{
				Driver:        "exec",
				OnCommand:     []string{},
				OffCommand:    []string{"b"},
				StatusCommand: []string{"c"},
			},
			want: "onCommand",
		},
		{
			name:     "no offCommand",
			settings: Settings{Driver: "exec", OnCommand: []string{"a"}, StatusCommand: []string{"c"}},
			want:     "offCommand",
		},
	}
	for _, tt := range tests {
		err := tt.settings.Check(tt.password)
		if (err == nil) != (tt.want == "") || (err != nil && !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s: Check() = %v; want %q", tt.name, err, tt.want)
		}
	}
	for _, name := range Drivers() {
		if err := (Settings{Driver: name}).Check(false); err == nil {
			t.Errorf("driver %s accepts empty settings", name)
		}
	}
}

// disconnectingSession reports that it is busy after a request that may have taken effect, and then becomes
// unreachable.
type disconnectingSession struct{ requested bool }

func (*disconnectingSession) readState(context.Context) (State, error) { return State{On: true}, nil }
func (*disconnectingSession) close(context.Context)                    {}
func (f *disconnectingSession) setPower(context.Context, bool) error {
	f.requested = true
	return &busyError{errors.New("HTTP 500")}
}
