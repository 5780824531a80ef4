package kube

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The drill plan shows the reason why the Lease is unavailable.
func TestLeaseUnavailableReasons(t *testing.T) {
	const head = "apiVersion: v1\nkind: Config\ncurrent-context: a\ncontexts: [{name: a, context: {cluster: a, user: a}}]\n" +
		"clusters: [{name: a, cluster: {server: 'https://127.0.0.1:6443'}}]\n"
	for _, tt := range []struct{ name, users, want string }{
		{
			name: "an exec plugin",
			users: "users: [{name: a, user: {exec: {apiVersion: client.authentication.k8s.io/v1, " +
				"command: aws, args: [hunter2], interactiveMode: Never}}}]",
			want: "plugin aws",
		},
		{
			name:  "an auth provider",
			users: "users: [{name: a, user: {auth-provider: {name: oidc, config: {id-token: hunter2}}}}]",
			want:  "provider oidc",
		},
		{name: "an invalid kubeconfig", users: "users: hunter2", want: invalidKubeconfig},
		{name: "no kubeconfig", want: errNoCredentials.Error()},
	} {
		t.Setenv("KUBECONFIG", "")
		path := ""
		if tt.users != "" {
			path = filepath.Join(t.TempDir(), "kubeconfig")
			if err := os.WriteFile(path, []byte(head+tt.users), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		cfg, err := Load(path)
		if err != nil {
			cfg = Without(err)
		}
		_, err = newClient(t, cfg).TakeLease(t.Context(), nil, "ann@desk", true)
		if err == nil || !strings.Contains(err.Error(), tt.want) || !strings.Contains(err.Error(), path) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: TakeLease = %v; want an error with %q that names the file", tt.name, err, tt.want)
		}
	}
}
