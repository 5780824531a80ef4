//go:build linux && (integration || slow)

package roll

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/spf13/pflag"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/vipctl/vipctl/tests/e2etest"
)

func init() {
	for name, run := range map[string]func([]string) error{"kubectl": kubectl, "with-proxy": withProxy} {
		e2etest.Programs[name] = func() int {
			if err := run(os.Args[1:]); err != nil {
				fmt.Fprintln(os.Stderr, "error:", err)
				return 1
			}
			return 0
		}
	}
}

// newKubeClient loads a kubeconfig with the library and the rules of kubectl. path is the value of --kubeconfig.
func newKubeClient(path string) (client *http.Client, server string, err error) {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = path
	kubeconfig, err := rules.Load()
	if err != nil {
		return nil, "", err
	}
	config, err := clientcmd.NewDefaultClientConfig(*kubeconfig, nil).ClientConfig()
	if err != nil {
		return nil, "", err
	}
	client, err = rest.HTTPClientFor(config)
	return client, config.Host, err
}

// kubectl implements "kubectl get --raw PATH".
func kubectl(args []string) error {
	flags := pflag.NewFlagSet("kubectl", pflag.ContinueOnError)
	kubeconfig, path := flags.String("kubeconfig", "", ""), flags.String("raw", "", "")
	if err := flags.Parse(args); err != nil {
		return err
	}
	client, server, err := newKubeClient(*kubeconfig)
	if err != nil {
		return err
	}
	response, err := client.Get(server + *path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}

// withProxy runs a command whose kubeconfig reaches the cluster through a proxy with its own CA, as with Teleport.
func withProxy(args []string) error {
	client, server, err := newKubeClient("")
	if err != nil {
		return err
	}
	upstream, err := url.Parse(server)
	if err != nil {
		return err
	}
	proxy := httptest.NewTLSServer(&httputil.ReverseProxy{Transport: client.Transport, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(upstream)
		r.Out.Header.Del("Authorization")
	}})
	defer proxy.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw})
	kubeconfig := clientcmdapi.Config{
		CurrentContext: "proxy",
		Contexts:       map[string]*clientcmdapi.Context{"proxy": {Cluster: "proxy", AuthInfo: "proxy"}},
		Clusters:       map[string]*clientcmdapi.Cluster{"proxy": {Server: proxy.URL, CertificateAuthorityData: ca}},
		AuthInfos:      map[string]*clientcmdapi.AuthInfo{"proxy": {Token: "proxy"}},
	}
	path := filepath.Join(os.Getenv("HOME"), "proxy-kubeconfig")
	if err := clientcmd.WriteToFile(kubeconfig, path); err != nil {
		return err
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "KUBECONFIG="+path), os.Stdout, os.Stderr
	return cmd.Run()
}
