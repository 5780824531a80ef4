//go:build linux

package e2etest

import (
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// WithoutAnonymousAuth is a Talos release whose kube-apiserver returns 401 for anonymous requests.
const WithoutAnonymousAuth = "v1.13.9"

// ReadKubeconfig returns the workstation's kubeconfig.
func (l *Lab) ReadKubeconfig() *clientcmdapi.Config {
	l.T.Helper()
	kubeconfig, err := clientcmd.Load([]byte(l.Shell(`cat "$KUBECONFIG"`).Stdout))
	if err != nil {
		l.T.Fatal(err)
	}
	return kubeconfig
}

// TalosCA returns a CA that does not verify the lab's kube-apiservers.
func (l *Lab) TalosCA() []byte {
	return []byte(l.Shell(`sed -n 's/^ *ca: //p' "$TALOSCONFIG" | head -n 1 | base64 -d`).Stdout)
}
