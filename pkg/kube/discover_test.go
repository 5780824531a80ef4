package kube

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// issue returns a certificate from the template. It is self-signed if ca is nil.
func issue(t *testing.T, ca *tls.Certificate, template x509.Certificate) *tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if template.NotAfter.IsZero() {
		template.NotAfter = time.Now().Add(time.Hour)
	}
	if ca == nil {
		template.IsCA, template.BasicConstraintsValid = true, true
		ca = &tls.Certificate{Leaf: &template, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, &template, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

func certificatePEM(cert *tls.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Leaf.Raw})
}

func certificateUser(t *testing.T, ca *tls.Certificate, name string, expires time.Time) clientcmdapi.AuthInfo {
	t.Helper()
	cert := issue(t, ca, x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: expires})
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return clientcmdapi.AuthInfo{
		ClientCertificateData: certificatePEM(cert),
		ClientKeyData:         pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
	}
}

// testContext is a context of a kubeconfig. Without a CA, it has insecure-skip-tls-verify.
type testContext struct {
	ca   *tls.Certificate
	user clientcmdapi.AuthInfo
}

// writeDefaultKubeconfig writes ~/.kube/config in a new home directory. The context "current" is the current context.
func writeDefaultKubeconfig(t *testing.T, contexts map[string]testContext) (path string) {
	t.Helper()
	file := clientcmdapi.NewConfig()
	file.CurrentContext = "current"
	for name, c := range contexts {
		file.Clusters[name] = &clientcmdapi.Cluster{Server: "https://192.0.2.50:6443", InsecureSkipTLSVerify: c.ca == nil}
		if c.ca != nil {
			file.Clusters[name].CertificateAuthorityData = certificatePEM(c.ca)
		}
		file.AuthInfos[name], file.Contexts[name] = &c.user, &clientcmdapi.Context{Cluster: name, AuthInfo: name}
	}
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	path = filepath.Join(home, ".kube", "config")
	if err := clientcmd.WriteToFile(*file, path); err != nil {
		t.Fatal(err)
	}
	return path
}

// probeNode probes a server as a node's kube-apiserver. It returns the client, and the tokens or the names in the
// client certificates that the server received. The server rejects the token or name "revoked".
func probeNode(t *testing.T, cfg *Config, serving *tls.Certificate, node cluster.Node) (c *Client, received string) {
	t.Helper()
	var mu sync.Mutex
	var credentials []string
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		credential := r.Header.Get("Authorization")
		for _, cert := range r.TLS.PeerCertificates {
			credential += cert.Subject.CommonName
		}
		mu.Lock()
		defer mu.Unlock()
		credentials = append(credentials, credential)
		if credential == "" || strings.HasSuffix(credential, "revoked") {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{*serving}, ClientAuth: tls.RequestClientCert}
	server.StartTLS()
	t.Cleanup(server.Close)
	at := netip.MustParseAddrPort(server.Listener.Addr().String())
	c = newClient(t, cfg)
	c.port, node.Addr = at.Port(), at.Addr()
	snap := &cluster.Snapshot{Nodes: []cluster.Node{node}}
	c.Source(true)(t.Context(), cluster.Subject{Addr: at.Addr()})(snap)
	if probe := snap.Nodes[0].APIServer.Value; !probe.Answered {
		t.Fatalf("probe = %+v; want a response", probe)
	}
	mu.Lock()
	defer mu.Unlock()
	return c, strings.Join(credentials, ", ")
}

func TestDefaultKubeconfig(t *testing.T) {
	kubernetes := x509.Certificate{Subject: pkix.Name{Organization: []string{"kubernetes"}}}
	ours, theirs := issue(t, nil, kubernetes), issue(t, nil, kubernetes)
	apiServer := issue(t, ours, x509.Certificate{DNSNames: []string{serviceName}})
	admin := testContext{ca: ours, user: certificateUser(t, ours, "admin", time.Time{})}
	token := func(ca *tls.Certificate, value string) testContext {
		return testContext{ca: ca, user: clientcmdapi.AuthInfo{Token: value}}
	}
	for _, tt := range []struct {
		name         string
		contexts     map[string]testContext
		serving      *tls.Certificate // the default is apiServer
		node         *cluster.Node    // the default is a reachable node
		wantReceived string
		wantAdopted  bool
	}{
		{
			name:         "the current context is another cluster",
			contexts:     map[string]testContext{"current": token(theirs, "theirs"), "ours": admin},
			wantReceived: "admin", wantAdopted: true,
		},
		{
			name:         "the current context is preferred",
			contexts:     map[string]testContext{"a": token(ours, "other"), "current": token(ours, "developer")},
			wantReceived: "Bearer developer", wantAdopted: true,
		},
		{
			name:         "a certificate is preferred to a token",
			contexts:     map[string]testContext{"current": token(ours, "revoked"), "other": admin},
			wantReceived: "admin", wantAdopted: true,
		},
		{
			name: "unusable contexts are skipped",
			contexts: map[string]testContext{
				"current": {ca: ours, user: clientcmdapi.AuthInfo{Token: "plugin", Exec: &clientcmdapi.ExecConfig{
					Command: "login", APIVersion: "client.authentication.k8s.io/v1", InteractiveMode: "Never",
				}}},
				"expired":      {ca: ours, user: certificateUser(t, ours, "expired", time.Now().Add(-time.Minute))},
				"missing file": {ca: ours, user: clientcmdapi.AuthInfo{ClientCertificate: "absent", ClientKey: "absent"}},
				"valid":        token(ours, "valid"),
			},
			wantReceived: "Bearer valid", wantAdopted: true,
		},
		{
			name:         "the node's clock is ahead",
			contexts:     map[string]testContext{"current": admin},
			serving:      issue(t, ours, x509.Certificate{DNSNames: []string{serviceName}, NotBefore: time.Now().Add(time.Minute)}),
			wantReceived: "admin", wantAdopted: true,
		},
		{
			name: "only other clusters",
			contexts: map[string]testContext{
				"current": token(theirs, "theirs"),
				"other":   {ca: theirs, user: certificateUser(t, theirs, "theirs", time.Time{})},
			},
		},
		{name: "a context without a CA", contexts: map[string]testContext{"current": token(nil, "insecure")}},
		{
			name:     "the server has a kubelet's certificate",
			contexts: map[string]testContext{"current": token(ours, "developer")},
			serving:  issue(t, ours, x509.Certificate{DNSNames: []string{"worker-1"}}),
		},
		{
			name:         "the token is rejected",
			contexts:     map[string]testContext{"current": token(ours, "revoked")},
			wantReceived: "Bearer revoked",
		},
		{
			name: "rejected contexts are skipped",
			contexts: map[string]testContext{
				"current": {ca: ours, user: certificateUser(t, ours, "revoked", time.Time{})},
				"d":       token(ours, "revoked"),
				"e":       token(theirs, "theirs"),
				"f":       token(ours, "valid"),
				"g":       token(ours, "spare"),
			},
			wantReceived: "revoked, Bearer revoked, Bearer valid", wantAdopted: true,
		},
		{
			name:         "every context is rejected",
			contexts:     map[string]testContext{"current": token(ours, "revoked"), "other": token(ours, "also-revoked")},
			wantReceived: "Bearer revoked, Bearer also-revoked",
		},
		{
			name:         "the address may belong to another cluster's node",
			contexts:     map[string]testContext{"current": admin},
			node:         &cluster.Node{},
			wantReceived: "admin",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			writeDefaultKubeconfig(t, tt.contexts)
			if tt.serving == nil {
				tt.serving = apiServer
			}
			if tt.node == nil {
				tt.node = &cluster.Node{Reachable: cluster.Got(true)}
			}
			c, received := probeNode(t, LoadDefault(), tt.serving, *tt.node)
			if received != tt.wantReceived {
				t.Errorf("the server received %q; want %q", received, tt.wantReceived)
			}
			if c.HasCredentials() != tt.wantAdopted {
				t.Errorf("HasCredentials() = %t; want %t", c.HasCredentials(), tt.wantAdopted)
			}
			if config, _ := c.ProbeTLS(); tt.wantAdopted && config.VerifyConnection == nil {
				t.Error("ProbeTLS() would present the credentials to any server")
			}
			if server := c.Server(t.Context()); server != nil {
				t.Errorf("Server() = %+v; want nil, so that the file causes no finding", server)
			}
		})
	}

	t.Run("a broken file is ignored", func(t *testing.T) {
		if err := os.WriteFile(writeDefaultKubeconfig(t, nil), []byte("clusters: ["), 0o600); err != nil {
			t.Fatal(err)
		}
		if c := newClient(t, LoadDefault()); c.HasKubeconfig() {
			t.Error("HasKubeconfig() = true")
		}
	})

	for name, tt := range map[string]struct {
		context testContext
		want    string
	}{
		"verified":   {context: token(ours, "secret"), want: "Bearer secret"},
		"unverified": {context: token(theirs, "secret")},
		"insecure":   {context: token(nil, "secret")},
	} {
		t.Run("token of a specified kubeconfig/"+name, func(t *testing.T) {
			cfg, err := Load(writeDefaultKubeconfig(t, map[string]testContext{"current": tt.context}))
			if err != nil {
				t.Fatal(err)
			}
			if _, received := probeNode(t, cfg, apiServer, cluster.Node{}); received != tt.want {
				t.Errorf("the server received %q; want %q", received, tt.want)
			}
		})
	}
}

func TestContext(t *testing.T) {
	kubernetes := x509.Certificate{Subject: pkix.Name{Organization: []string{"kubernetes"}}}
	ourCA, theirCA := issue(t, nil, kubernetes), issue(t, nil, kubernetes)
	proxy := testContext{ca: issue(t, nil, x509.Certificate{Subject: pkix.Name{CommonName: "teleport.example.com"}})}
	k3s := testContext{ca: issue(t, nil, x509.Certificate{Subject: pkix.Name{CommonName: "k3s-server-ca@1700000000"}})}
	apiServer := issue(t, ourCA, x509.Certificate{DNSNames: []string{serviceName}})
	user := clientcmdapi.AuthInfo{Token: "token"}
	ours, theirs := testContext{ca: ourCA, user: user}, testContext{ca: theirCA, user: user}
	for name, tt := range map[string]struct {
		contexts    map[string]testContext
		isSpecified bool
		wantName    string
		wantForeign bool
	}{
		"adopted":                         {contexts: map[string]testContext{"current": theirs, "ours": ours}, wantName: "ours"},
		"only another cluster":            {contexts: map[string]testContext{"current": theirs}, wantName: "current", wantForeign: true},
		"another cluster, no credentials": {contexts: map[string]testContext{"current": {ca: theirCA}}, wantName: "current", wantForeign: true},
		"no CA":                           {contexts: map[string]testContext{"current": {user: user}}},
		"a K3s cluster":                   {contexts: map[string]testContext{"current": k3s}, wantName: "current", wantForeign: true},
		"a proxy":                         {contexts: map[string]testContext{"current": proxy}},
		"specified, a proxy":              {contexts: map[string]testContext{"current": proxy}, isSpecified: true, wantName: "current"},
		"specified":                       {contexts: map[string]testContext{"current": ours}, isSpecified: true, wantName: "current"},
		"specified, other cluster":        {contexts: map[string]testContext{"current": theirs}, isSpecified: true, wantName: "current", wantForeign: true},
	} {
		path := writeDefaultKubeconfig(t, tt.contexts)
		cfg := LoadDefault()
		if tt.isSpecified {
			cfg, _ = Load(path)
		}
		c, _ := probeNode(t, cfg, apiServer, cluster.Node{Reachable: cluster.Got(true)})
		_, got, isForeign := c.Context(t.Context(), []netip.Addr{netip.MustParseAddr("127.0.0.1")})
		if got != tt.wantName || isForeign != tt.wantForeign {
			t.Errorf("%s: Context = %q, %t; want %q, %t", name, got, isForeign, tt.wantName, tt.wantForeign)
		}
		wantUnverified := "current"
		if tt.contexts[tt.wantName].ca == ourCA {
			wantUnverified = ""
		}
		if got := c.UnverifiedContext(t.Context(), []netip.Addr{netip.MustParseAddr("127.0.0.1")}); got != wantUnverified {
			t.Errorf("%s: UnverifiedContext = %q; want %q", name, got, wantUnverified)
		}
	}
}
