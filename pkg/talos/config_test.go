package talos

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

func TestTalosconfigSearchOrder(t *testing.T) {
	w, home := talostest.New(t), t.TempDir()
	flagPath, envPath := w.WriteTalosconfig(time.Hour, "10.5.0.2"), w.WriteTalosconfig(time.Hour, "10.5.0.2")
	homePath := filepath.Join(t.TempDir(), "config")
	data, err := os.ReadFile(flagPath)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(homePath, data, 0o600); err != nil {
		t.Fatal(err)
	}
	missing := filepath.Join(home, "none")
	for _, tt := range []struct {
		name, flag, env, talosHome string
		want                       string // the path of the talosconfig, or a prefix of the error
	}{
		{name: "the flag overrides TALOSCONFIG", flag: flagPath, env: envPath, want: flagPath},
		{name: "TALOSCONFIG overrides TALOS_HOME", env: envPath, talosHome: filepath.Dir(homePath), want: envPath},
		{
			name:      "TALOS_HOME is used if the TALOSCONFIG file is missing",
			env:       missing,
			talosHome: filepath.Dir(homePath),
			want:      homePath,
		},
		{
			name: "the flag names a missing file",
			flag: missing,
			env:  envPath,
			want: "talosconfig " + missing + ": no such file or directory",
		},
		{name: "no talosconfig exists", env: missing, want: "no talosconfig found: tried " + missing + ", " + home},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Setenv("HOME", home)
			t.Setenv("TALOS_HOME", tt.talosHome)
			t.Setenv("TALOSCONFIG", tt.env)
			cfg, err := Load(Options{Talosconfig: tt.flag})
			if err == nil && cfg.Path != tt.want {
				t.Errorf("Load read %s; want %s", cfg.Path, tt.want)
			}
			if err != nil {
				checkError(t, err, tt.want, "--talosconfig or TALOSCONFIG")
				if !strings.HasPrefix(err.Error(), tt.want) {
					t.Errorf("Load = %v; want the prefix %q", err, tt.want)
				}
				if strings.Contains(hint(err), "config info") {
					t.Errorf("hint = %q; want no advice to inspect a missing file", hint(err))
				}
			}
			if created, _ := os.ReadDir(home); len(created) > 0 {
				t.Errorf("Load created %v; want no files", created)
			}
		})
	}
	for _, variable := range []string{"HOME", "TALOS_HOME"} { // as in a container
		t.Setenv(variable, "")
	}
	t.Setenv("TALOSCONFIG", envPath)
	if cfg, err := Load(Options{}); err != nil || cfg.Path != envPath {
		t.Errorf("without a home directory Load = %+v, %v; want %s", cfg, err, envPath)
	}
}

func TestLoadRejectsInvalidTalosconfig(t *testing.T) {
	w, dir := talostest.New(t), t.TempDir()
	path := filepath.Join(dir, "talosconfig")
	good, expired := w.WriteTalosconfig(time.Hour, "10.5.0.2"), w.WriteTalosconfig(-time.Hour, "10.5.0.2")
	for _, tt := range []struct {
		name, text        string // text is an absolute path or the file content
		opts              Options
		wantErr, wantHint string // substrings of the error and of the hint
	}{
		{name: "empty", wantErr: "empty", wantHint: "talosctl --talosconfig " + path + " config info"},
		{name: "invalid YAML", text: "{{", wantErr: "line 1: a value is missing", wantHint: "--talosconfig"},
		{
			name:     "control characters",
			text:     "a: \x01",
			wantErr:  "line 1: control characters are not allowed",
			wantHint: "--talosconfig",
		},
		{
			name:     "wrong field types",
			text:     "contexts: [1]\ncontext: {}\n",
			wantErr:  "line 1",
			wantHint: "--talosconfig",
		},
		{name: "no contexts", text: "context: a", wantErr: "no contexts", wantHint: "--talosconfig"},
		{
			name:     "an empty context",
			text:     "contexts: {a: }",
			wantErr:  "talosconfig " + path + `: context "a" is empty`,
			wantHint: "--talosconfig",
		},
		{
			name:     "no current context",
			text:     "contexts: {a: {}, b: {}}",
			wantErr:  "talosconfig " + path + " has no current context",
			wantHint: ": a, b",
		},
		{
			name:     "an unknown context",
			text:     good,
			opts:     Options{Context: "x"},
			wantErr:  "talosconfig " + good + ` has no context "x"`,
			wantHint: ": lab",
		},
		{
			name:     "no endpoints",
			text:     "context: a\ncontexts: {a: {}}",
			wantErr:  path + " has no endpoints",
			wantHint: "talosctl config endpoint --context a ADDRESS...",
		},
		{
			name:     "an invalid endpoint",
			text:     good,
			opts:     Options{Endpoints: []string{"a b"}},
			wantErr:  `endpoint "a b"`,
			wantHint: "--endpoints",
		},
		{
			name:     "an invalid port",
			text:     good,
			opts:     Options{Endpoints: []string{"a:0"}},
			wantErr:  `endpoint "a:0"`,
			wantHint: "--endpoints",
		},
		{
			name:     "an invalid certificate",
			text:     "context: a\ncontexts: {a: {endpoints: [a], crt: AAAA, key: AAAA}}",
			wantErr:  "talosconfig " + path + `: context "a": could not load`,
			wantHint: "--talosconfig",
		},
		{
			name:     "a certificate that has expired",
			text:     expired,
			wantErr:  `the client certificate of context "lab" in ` + expired + " expired at 20",
			wantHint: "talosctl -n NODE config new FILE",
		},
		{
			name:     "a directory",
			text:     dir,
			wantErr:  "talosconfig " + dir + ": is a directory",
			wantHint: "--talosconfig",
		},
	} {
		tt.opts.Talosconfig = tt.text
		if !filepath.IsAbs(tt.text) {
			tt.opts.Talosconfig = path
			if err := os.WriteFile(path, []byte(tt.text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		t.Run(tt.name, func(t *testing.T) {
			_, err := Load(tt.opts)
			checkError(t, err, tt.wantErr, tt.wantHint)
			if strings.Contains(errText(err), "\n") {
				t.Errorf("Load = %q; want a single line", err)
			}
		})
	}
}

func TestLoadSelectsContext(t *testing.T) {
	path := filepath.Join(t.TempDir(), "talosconfig")
	if err := os.WriteFile(path, []byte(`context: b
contexts:
  b: {endpoints: [10.5.0.2], nodes: [10.5.0.3]}
  a: {target: 10.5.0.9, auth: {siderov1: {identity: me}}}
`), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := Contexts(path); err != nil || !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("Contexts = %q, %v; want a and b", got, err)
	}
	if got, err := Contexts(path + "x"); err == nil {
		t.Errorf("Contexts of a missing file = %q; want an error", got)
	}
	for _, tt := range []struct {
		name string
		opts Options
		want Config
	}{
		{
			name: "the current context",
			want: Config{
				Context:   "b",
				Endpoints: []string{"10.5.0.2"},
				Nodes:     []string{"10.5.0.3"},
				Timeout:   DefaultTimeout,
			},
		},
		{
			name: "a context with Omni authentication",
			opts: Options{Context: "a", Timeout: -1, Cluster: "c"},
			want: Config{
				Context:   "a",
				Endpoints: []string{"10.5.0.9"},
				Timeout:   DefaultTimeout,
				Forwarded: true,
				cluster:   "c",
			},
		},
		{
			name: "the options override the context",
			opts: Options{Endpoints: []string{"x"}, Nodes: []string{"y"}, Timeout: 1},
			want: Config{Context: "b", Endpoints: []string{"x"}, Nodes: []string{"y"}, Timeout: 1},
		},
	} {
		tt.opts.Talosconfig, tt.want.Path = path, path
		got, err := Load(tt.opts)
		if err != nil {
			t.Fatalf("%s: Load = %v", tt.name, err)
		}
		got.file, got.dial, got.keysDir = nil, nil, ""
		if !reflect.DeepEqual(*got, tt.want) {
			t.Errorf("%s: Load = %+v; want %+v", tt.name, *got, tt.want)
		}
	}
}

// Both NotBefore and NotAfter are checked.
func TestCertificateValidityPeriod(t *testing.T) {
	cfg, err := Load(Options{Talosconfig: talostest.New(t).WriteTalosconfig(time.Hour, "10.5.0.2")})
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name              string
		now               time.Time
		wantErr, wantHint string
	}{
		{name: "within the validity period", now: time.Now()},
		{
			name:     "the local clock is years behind",
			now:      time.Now().AddDate(-9, 0, 0),
			wantErr:  "is not valid before 20",
			wantHint: "clock",
		},
		{
			name:     "the certificate has expired",
			now:      time.Now().Add(2 * time.Hour),
			wantErr:  "expired at 20",
			wantHint: "talosctl -n NODE config new FILE",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			checkError(t, cfg.validate(cfg.file.Contexts["lab"], tt.now), tt.wantErr, tt.wantHint)
		})
	}
}

// Every error about a talosconfig has a hint, whatever the file contains.
func FuzzLoad(f *testing.F) {
	f.Add([]byte("context: a\ncontexts: {a: {endpoints: [10.5.0.2], crt: AAAA, key: AAAA}}"))
	f.Add([]byte("context: a\ncontexts: {a: {target: 10.5.0.2, ca: AAAA}}"))
	f.Add([]byte("context: a\ncontexts: {a: {endpoints: ['https://h:1'], auth: {basic: {username: u}}}}"))
	f.Add([]byte("contexts: {a: }"))
	path := filepath.Join(f.TempDir(), "talosconfig")
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, err := Load(Options{Talosconfig: path})
		if err == nil {
			_, err = New(cfg)
		}
		if file, ok := errors.AsType[*FileError](err); err != nil && hint(err) == "" || ok && file.Path != path {
			t.Errorf("Load(%q) = %v, with the hint %q; want a hint", data, err, hint(err))
		}
	})
}
