package redact

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/logs/logparse"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var redactTests = []struct{ name, text, want string }{
	{
		name: "Go struct",
		text: "container &Container{Env:[]EnvVar{EnvVar{Name:A,Value:b}c,},},} start failed: ErrImagePull",
		want: "container &Container{[redacted]} start failed: ErrImagePull",
	},
	{name: "struct without its end", text: "container &Container{Ports:[]Port{},Args:[plum", want: "container &Container{[redacted]}"},
	{name: "struct without its start", text: "plum,ValueFrom:nil,},} start failed", want: "{[redacted]} start failed"},
	{name: "JSON", text: `bad {"token": "a b", "PrivateKey": "c"} given`, want: "bad {[redacted]} given"},
	{name: "Go map", text: "bad options map[a:plum b:pear]", want: "bad options map[redacted]"},
	{name: "YAML", text: "cannot apply:\nmachine:\n  a: plum", want: "cannot apply:"},
	{
		name: "YAML on one line",
		text: "unknown keys found during decoding: machine: a: plum",
		want: "unknown keys found during decoding: [redacted]",
	},
	{name: "list of errors", text: "2 errors occurred:\n\t* first\n\t* second\nplum", want: "2 errors occurred: * first * second"},
	{
		name: "response body",
		text: `status code 403, body "plum \"pear\" fig": retrying`,
		want: "status code 403, body [redacted]: retrying",
	},
	{name: "HTML", text: "403 <html><p>plum", want: "403 <html[redacted]"},
	{name: "command line", text: "command 'login bob plum' exited with 1", want: "command [redacted] exited with 1"},
	{name: "argument list", text: "cannot run [sh -c login plum]: timeout", want: "cannot run [[redacted]]: timeout"},
	{name: "byte slice", text: "bad input [112 108 117 109 112 108]", want: "bad input [[redacted]]"},
	{name: "word after a credential", text: "invalid token plum: expired", want: "invalid token [redacted]: expired"},
	{name: "two credential words", text: `basic auth "bob:plum" rejected`, want: `basic auth "[redacted]" rejected`},
	{name: "name after a credential word", text: "bad token apiKey: plum", want: "bad token [redacted]"},
	{name: "PEM block", text: "key -----BEGIN KEY----- abc", want: "key [redacted] [redacted]"},
	{name: "password", text: "wrong password for bob: open sesame", want: "wrong password [redacted]"},
	{name: "URL", text: `Get "https://bob:pw@example.org/a?sig=abc": EOF`, want: `Get "https://[redacted]@example.org/a?[redacted]": EOF`},
	{
		name: "URL password with a slash",
		text: `parse "https://bob:pl/u@m@example.org": invalid port ":pl" after host`,
		want: `parse "https://[redacted]@example.org": invalid port "[redacted]" after host`,
	},
	{name: "URL password with a space", text: `parse "https://bob:ripe plum@example.org"`, want: `parse "https://[redacted]@example.org"`},
	{name: "userinfo without a scheme", text: "open bob:plum@tcp(db:3306)/app", want: "open [redacted]@tcp(db:3306)/app"},
	{name: "header", text: "Authorization: Bearer a1b2.c3 rejected", want: "Authorization: [redacted]"},
	{name: "environment variable", text: "TS_AUTHKEY=abc secret: x9 set", want: "TS_AUTHKEY=[redacted]"},
	{name: "unknown assignment", text: "bad SMTP_LOGIN=plum, port=25", want: "bad SMTP_LOGIN=[redacted], port=25"},
	{name: "flags", text: "run --token plum -p pear -pfig failed", want: "run --token [redacted] -p [redacted] -p[redacted] failed"},
	{
		name: "value before its name",
		text: `invalid value "plum" for flag -token: parse "plum": bad`,
		want: `invalid value "[redacted]" for flag -token: [redacted]`,
	},
	{
		name: "YAML value",
		text: "line 3: cannot unmarshal !!str `plum` into int",
		want: "line 3: cannot unmarshal !!str `[redacted]` into int",
	},
	{name: "tokens", text: "join with abcdef.0123456789abcdef or eyJa.b.c", want: "join with [redacted] or [redacted]"},
	{name: "base64", text: "peer " + strings.Repeat("A", 43) + "= lost", want: "peer [redacted] lost"},
	{name: "token in place of a name", text: "unknown node key-a8Bq7LmZ2xW9rT4v", want: "unknown node [redacted]"},
	{name: "hash without context", text: "rejected " + strings.Repeat("0a1b", 10), want: "rejected [redacted]"},
	{
		name: "random path element",
		text: "Post https://example.org/hooks/qZ7xW2kP9vLm/send: EOF",
		want: "Post https://example.org/hooks/[redacted]: EOF",
	},
	{
		name: "last log",
		text: `exit code 1 (last log "{\"level\":\"info\",\"a\":\"plum\"}\n{\"level\":\"fatal\",\"msg\":\"bad WAL\"}")`,
		want: `exit code 1 (last log "bad WAL")`,
	},
	{name: "usage text in a last log", text: `exit code 2 (last log "Usage:\n\n  etcd [flags]")`, want: `exit code 2 (last log "Usage:")`},
}

func TestRedact(t *testing.T) {
	for _, tt := range redactTests {
		t.Run(tt.name, func(t *testing.T) {
			if got := Text(tt.text); got != tt.want {
				t.Errorf("Redact(%q)\ngot  %q\nwant %q", tt.text, got, tt.want)
			}
			if got := Text(tt.want); got != tt.want { // --from redacts a snapshot again
				t.Errorf("a second pass changed %q to %q", tt.want, got)
			}
		})
	}
}

func TestRedactKeepsErrors(t *testing.T) {
	hash := strings.Repeat("0a1b", 16)
	for _, line := range append([]string{
		"Unable to authenticate the request: [invalid bearer token, expired]",
		"[invalid --bind-address, --etcd-servers must be specified]",
		"no matching key was found for the provided Secretbox transformer",
		"failed to get token: connection refused",
		"failed to fetch anonymous token: unexpected status: 401 Unauthorized",
		"open /etc/passwd: no such file or directory",
		"open /system/secrets/etcd/ca.key: bad file descriptor",
		`secret "registry" not found`,
		`error merging CRI config: error decoding "20-customization.part": toml: expected '=' after key`,
		`error parsing "hosts.toml": toml: expected '=' after key`,
		`invalid value "8G" for flag -quota-backend-bytes: parse error`,
		`exec: "kubelet": executable file not found in $PATH`,
		"unrecognized feature gate: UserNamespacesPodSecurityStandards",
		`exemptions.namespaces[1]: Duplicate value: "kube-system"`,
		`failed to pull image "example.org/etcd:v3.6.1@sha256:` + hash + `": not found`,
		"Head https://example.org/v2/etcd@sha256:" + hash + ": EOF",
		`failed to stop container "` + hash + `"`,
		"pod coredns-5d78c9869d-x7k2p_kube-system(0a1b2c3d-0a1b-4c3d-8a1b-0a1b2c3d4e5f) failed",
		"member 4e8d454852097618 at [fd00::a]:2380 is unreachable (took=1m2.5s, controller=secrets.APICertSANsController)",
		"oom-kill:constraint=CONSTRAINT_NONE,nodemask=(null),task_memcg=/system/runtime,task=udevd,pid=1448 total-vm:12914336kB",
	}, readLines(t, "testdata/harmless.txt")...) {
		if got := Text(line); got != line {
			t.Errorf("Redact changed an error:\ngot  %q\nwant %q", got, line)
		}
	}
}

func TestRedactRemovesSecrets(t *testing.T) {
	secrets := []string{"plumtree", "Hunter2024", "S3cr3t!x", "xk29fj3ls0qp7zmv81", "blue-fox-run", "MY_BIG_PLUM", "talosnode01"}
	for _, template := range readLines(t, "testdata/secret-positions.txt") {
		for _, secret := range secrets {
			if got := Text(strings.Replace(template, "@@", secret, 1)); strings.Contains(got, secret) {
				t.Errorf("Redact kept %q: %s", secret, got)
			}
		}
	}
}

func readLines(t *testing.T, path string) []string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(content)), "\n")
}

func FuzzRedact(f *testing.F) {
	for _, tt := range redactTests {
		f.Add(tt.text)
	}
	f.Fuzz(func(t *testing.T, message string) {
		if got := Text(message); strings.ContainsAny(got, "\n\r\x1b") || len(got) > logparse.MaxMessageLength+len("...") {
			t.Errorf("Redact(%q) = %q; want one printable line of limited length", message, got)
		}
	})
}

// visitStrings calls visit for each string below v, after giving each empty list one element.
func visitStrings(v reflect.Value, path string, visit func(path string, s reflect.Value)) {
	switch v.Kind() {
	case reflect.String:
		visit(path, v)
	case reflect.Slice:
		if v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		visitStrings(v.Index(0), path, visit)
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() {
				visitStrings(v.Field(i), path+"."+field.Name, visit)
			}
		}
	default:
	}
}

// A new string field of cluster.Node fails this test until Node handles it or the golden file lists it.
func TestRedactNodeKeepsOnlyIdentifiers(t *testing.T) {
	const address = "https://bob:plum@example.org"
	var original cluster.Node
	visitStrings(reflect.ValueOf(&original).Elem(), "Node", func(_ string, s reflect.Value) { s.SetString(address) })
	node := Node(original)
	var kept []string
	visitStrings(reflect.ValueOf(&node).Elem(), "Node", func(path string, s reflect.Value) {
		if s.String() == address && s.Type() == reflect.TypeFor[string]() {
			kept = append(kept, path)
		}
	})
	slices.Sort(kept)
	golden.Compare(t, "testdata/unredacted-fields.txt", strings.Join(kept, "\n")+"\n")
	visitStrings(reflect.ValueOf(&original).Elem(), "Node", func(path string, s reflect.Value) {
		if s.String() != address {
			t.Errorf("RedactNode changed %s of its argument", path)
		}
	})
}

func TestRedactEtcdArgs(t *testing.T) {
	got := redactEtcdArgs(map[string]string{
		"initial-cluster-token": "1234", "discovery-pass-word": "plum", "discovery-endpoints": "https://bob:plum@example.org",
		"auth-token-ttl": "300", "log-level": "debug", "quota-backend-bytes": "8G", "listen-metrics-url": "http://0.0.0.0:2381",
	})
	want := map[string]string{
		"initial-cluster-token": redacted, "discovery-pass-word": redacted, "discovery-endpoints": "https://[redacted]@example.org",
		"auth-token-ttl": "300", "log-level": "debug", "quota-backend-bytes": "8G", "listen-metrics-url": "http://0.0.0.0:2381",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("extraArgs (-want +got):\n%s", diff)
	}
}
