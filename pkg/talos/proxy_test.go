package talos

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// relay copies data in both directions until one side closes.
func relay(a, b net.Conn) {
	go func() { _, _ = io.Copy(a, b); _ = a.Close() }()
	_, _ = io.Copy(b, a)
	_ = b.Close()
}

// startSOCKSProxy starts a SOCKS5 proxy (RFC 1928) without authentication and returns its address. The proxy
// supports only IPv4 targets.
func startSOCKSProxy(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				hello, request := make([]byte, 3), make([]byte, 10)
				_, _ = io.ReadFull(client, hello)
				_, _ = client.Write([]byte{5, 0})
				_, _ = io.ReadFull(client, request)
				to, err := net.DialTCP("tcp", nil, &net.TCPAddr{IP: request[4:8], Port: int(request[8])<<8 | int(request[9])})
				if err != nil {
					_ = client.Close()
					return
				}
				_, _ = client.Write([]byte{5, 0, 0, 1, 0, 0, 0, 0, 0, 0})
				relay(client, to)
			}()
		}
	}()
	return l.Addr().String()
}

func TestContextProxyURL(t *testing.T) {
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "the node") }))
	defer target.Close()
	httpProxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		credentials := &http.Request{Header: http.Header{"Authorization": r.Header["Proxy-Authorization"]}}
		if name, password, ok := credentials.BasicAuth(); !ok || name != "anna" || password != "secret" {
			http.Error(w, "who are you?", http.StatusProxyAuthRequired)
			return
		}
		to, err := net.Dial("tcp", r.Host)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		client, _, err := w.(http.Hijacker).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		relay(client, to)
	}))
	defer httpProxy.Close()
	path := filepath.Join(t.TempDir(), "talosconfig")
	t.Setenv("HTTPS_PROXY", "http://127.0.0.1:1") // the context's proxy-url takes precedence
	for _, tt := range []struct{ proxy, err string }{
		{"direct", ""},
		{"socks5://" + startSOCKSProxy(t), ""},
		{strings.Replace(httpProxy.URL, "http://", "http://anna:secret@", 1), ""},
		{httpProxy.URL, "407 Proxy Authentication Required"},
		{"ftp://proxy", `context "a": proxy-url must be socks5://HOST:PORT`},
	} {
		if err := os.WriteFile(path, []byte("context: a\ncontexts: {a: {endpoints: [10.5.0.2], proxy-url: \""+tt.proxy+"\"}}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, err := Load(Options{Talosconfig: path})
		response := ""
		if err == nil {
			if cfg.HasProxyURL() != (tt.proxy != "direct") {
				t.Errorf("HasProxyURL() = %t for %s", cfg.HasProxyURL(), tt.proxy)
			}
			var conn net.Conn
			if conn, err = cfg.dialer()(t.Context(), target.Listener.Addr().String()); err == nil {
				_, _ = io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
				data, _ := io.ReadAll(conn)
				response = string(data)
			}
		}
		if tt.err == "" && !strings.HasSuffix(response, "the node") || tt.err != "" && (err == nil || !strings.Contains(err.Error(), tt.err)) {
			t.Errorf("via proxy %s: %q, %v; want %q", tt.proxy, response, err, tt.err)
		}
	}
}

func TestIsRelayed(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "http://proxy.example.org:3128")
	t.Setenv("NO_PROXY", "10.6.0.0/24")
	for name, tt := range map[string]struct {
		proxyURL string
		route    Route
		want     bool
	}{
		"HTTPS_PROXY":      {route: Route{Addr: "10.5.0.2"}, want: true},
		"NO_PROXY":         {route: Route{Addr: "10.6.0.2:50000"}},
		"proxy-url":        {proxyURL: "socks5://127.0.0.1:1080", route: Route{Addr: "10.6.0.2"}, want: true},
		"proxy-url direct": {proxyURL: "direct", route: Route{Addr: "10.5.0.2"}},
		"another node":     {proxyURL: "direct", route: Route{Addr: "10.6.0.2", Node: "10.6.0.3"}, want: true},
	} {
		if got := (&Config{proxy: tt.proxyURL}).IsRelayed(tt.route); got != tt.want {
			t.Errorf("%s: IsRelayed = %t; want %t", name, got, tt.want)
		}
	}
}
