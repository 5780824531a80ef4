package logline

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var redactTests = []struct{ name, text, want string }{
	{"Go struct", "container &Container{Env:[]EnvVar{EnvVar{Name:A,Value:b}c,},},} start failed: ErrImagePull", "container &Container{[redacted]} start failed: ErrImagePull"},
	{"struct without its end", "container &Container{Ports:[]Port{},Args:[plum", "container &Container{[redacted]}"},
	{"struct without its start", "plum,ValueFrom:nil,},} start failed", "{[redacted]} start failed"},
	{"JSON", `bad {"token": "a b", "PrivateKey": "c"} given`, "bad {[redacted]} given"},
	{"Go map", "bad options map[a:plum b:pear]", "bad options map[redacted]"},
	{"YAML", "cannot apply:\nmachine:\n  a: plum", "cannot apply:"},
	{"YAML on one line", "unknown keys found during decoding: machine: a: plum", "unknown keys found during decoding: [redacted]"},
	{"list of errors", "2 errors occurred:\n\t* first\n\t* second\nplum", "2 errors occurred: * first * second"},
	{"response body", `status code 403, body "plum \"pear\" fig": retrying`, "status code 403, body [redacted]: retrying"},
	{"HTML", "403 <html><p>plum", "403 <html[redacted]"},
	{"command line", "command 'login bob plum' exited with 1", "command [redacted] exited with 1"},
	{"argument list", "cannot run [sh -c login plum]: timeout", "cannot run [[redacted]]: timeout"},
	{"byte slice", "bad input [112 108 117 109 112 108]", "bad input [[redacted]]"},
	{"word after a credential", "invalid token plum: expired", "invalid token [redacted]: expired"},
	{"two credential words", `basic auth "bob:plum" rejected`, `basic auth "[redacted]" rejected`},
	{"name after a credential word", "bad token apiKey: plum", "bad token [redacted]"},
	{"PEM block", "key -----BEGIN KEY----- abc", "key [redacted] [redacted]"},
	{"password", "wrong password for bob: open sesame", "wrong password [redacted]"},
	{"URL", `Get "https://bob:pw@example.org/a?sig=abc": EOF`, `Get "https://[redacted]@example.org/a?[redacted]": EOF`},
	{"URL password with a slash", `parse "https://bob:pl/u@m@example.org": invalid port ":pl" after host`, `parse "https://[redacted]@example.org": invalid port "[redacted]" after host`},
	{"URL password with a space", `parse "https://bob:ripe plum@example.org"`, `parse "https://[redacted]@example.org"`},
	{"userinfo without a scheme", "open bob:plum@tcp(db:3306)/app", "open [redacted]@tcp(db:3306)/app"},
	{"header", "Authorization: Bearer a1b2.c3 rejected", "Authorization: [redacted]"},
	{"environment variable", "TS_AUTHKEY=abc secret: x9 set", "TS_AUTHKEY=[redacted]"},
	{"unknown assignment", "bad SMTP_LOGIN=plum, port=25", "bad SMTP_LOGIN=[redacted], port=25"},
	{"flags", "run --token plum -p pear -pfig failed", "run --token [redacted] -p [redacted] -p[redacted] failed"},
	{"value before its name", `invalid value "plum" for flag -token: parse "plum": bad`, `invalid value "[redacted]" for flag -token: [redacted]`},
	{"YAML value", "line 3: cannot unmarshal !!str `plum` into int", "line 3: cannot unmarshal !!str `[redacted]` into int"},
	{"tokens", "join with abcdef.0123456789abcdef or eyJa.b.c", "join with [redacted] or [redacted]"},
	{"base64", "peer " + strings.Repeat("A", 43) + "= lost", "peer [redacted] lost"},
	{"hash without context", "rejected " + strings.Repeat("0a1b", 10), "rejected [redacted]"},
	{"random path element", "Post https://example.org/hooks/qZ7xW2kP9vLm/send: EOF", "Post https://example.org/hooks/[redacted]: EOF"},
	{"last log", `exit code 1 (last log "{\"level\":\"info\",\"a\":\"plum\"}\n{\"level\":\"fatal\",\"msg\":\"bad WAL\"}")`, `exit code 1 (last log "bad WAL")`},
	{"usage text in a last log", `exit code 2 (last log "Usage:\n\n  etcd [flags]")`, `exit code 2 (last log "Usage:")`},
}

func TestRedact(t *testing.T) {
	for _, tt := range redactTests {
		t.Run(tt.name, func(t *testing.T) {
			if got := Redact(tt.text); got != tt.want {
				t.Errorf("Redact(%q)\ngot  %q\nwant %q", tt.text, got, tt.want)
			}
			if got := Redact(tt.want); got != tt.want { // --from redacts a snapshot again
				t.Errorf("a second pass changed %q to %q", tt.want, got)
			}
		})
	}
}

func TestRedactKeepsErrors(t *testing.T) {
	hash := strings.Repeat("0a1b", 16)
	for _, line := range []string{
		"Unable to authenticate the request: [invalid bearer token, expired]",
		"[invalid --bind-address, --etcd-servers must be specified]",
		"no matching key was found for the provided Secretbox transformer",
		"failed to get token: connection refused",
		"failed to fetch anonymous token: unexpected status: 401 Unauthorized",
		"open /etc/passwd: no such file or directory",
		"open /system/secrets/etcd/ca.key: bad file descriptor",
		`secret "registry" not found`,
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
	} {
		if got := Redact(line); got != line {
			t.Errorf("Redact changed an error:\ngot  %q\nwant %q", got, line)
		}
	}
}

func FuzzRedact(f *testing.F) {
	for _, tt := range redactTests {
		f.Add(tt.text)
	}
	f.Fuzz(func(t *testing.T, message string) {
		if got := Redact(message); strings.ContainsAny(got, "\n\r\x1b") || len(got) > maxTextLength+len("...") {
			t.Errorf("Redact(%q) = %q; want one printable line of limited length", message, got)
		}
	})
}

func TestGroupKeyDoesNotDependOnSecrets(t *testing.T) {
	key := func(secret string) string {
		return Digest(Source{Name: "kubelet"}, "login failed: token="+secret+"\n").Groups[0].Key
	}
	if a, b := key("plum"), key("pear"); a != b {
		t.Errorf("the keys are %s and %s; want equal keys", a, b)
	}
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

// A new string field of cluster.Node fails this test until RedactNode handles it or the golden file lists it.
func TestRedactNodeKeepsOnlyIdentifiers(t *testing.T) {
	const address = "https://bob:plum@example.org"
	var original cluster.Node
	visitStrings(reflect.ValueOf(&original).Elem(), "Node", func(_ string, s reflect.Value) { s.SetString(address) })
	node := RedactNode(original)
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
