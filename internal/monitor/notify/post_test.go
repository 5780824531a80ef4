package notify

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"
)

// sendToHandler sends a message to a test server with the given handler. It returns the failure, or nil if
// the message was accepted.
func sendToHandler(t *testing.T, raw string, handle http.HandlerFunc) *failure {
	t.Helper()
	s := httptest.NewTLSServer(handle)
	defer s.Close()
	serverAddress.Store(s.Listener.Addr().String())
	f, _ := errors.AsType[*failure](send(t, strings.Replace(raw, "HOST", s.Listener.Addr().String(), 1)))
	return f
}

// Self-hosted servers often have no TLS. The failure explains how to change the URL, and the changed URL
// works.
func TestPlainHTTPServerYieldsHint(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") }))
	defer s.Close()
	host := s.Listener.Addr().String()
	serverAddress.Store(host)
	for _, tt := range []struct{ raw, hint, changed string }{
		{"ntfy://" + host + "/vip", "?scheme=http", "ntfy://" + host + "/vip?scheme=http"},
		{"gotify://" + host + "/Ahunter2hunter2", "?disabletls=yes", "gotify://" + host + "/Ahunter2hunter2?disabletls=yes"},
		{"generic+https://" + host + "/hook", "generic+http://", "generic+http://" + host + "/hook"},
	} {
		if err := send(t, tt.raw); err == nil || !strings.Contains(err.Error(), tt.hint) {
			t.Errorf("%s: %v; want a hint that contains %s", tt.raw, err, tt.hint)
		}
		if err := send(t, tt.changed); err != nil {
			t.Errorf("%s: %v", tt.changed, err)
		}
	}
}

// A URL must behave as the Shoutrrr documentation describes, with all its options.
func TestRequestsMatchShoutrrr(t *testing.T) {
	type capturedRequest struct {
		method, url string
		header      http.Header
		body        any
	}
	var last capturedRequest
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		last = capturedRequest{r.Method, r.Host + r.URL.String(), r.Header, string(body)}
		var document any
		if json.Unmarshal(body, &document) == nil {
			last.body = document
		}
		if form, err := url.ParseQuery(string(body)); err == nil && r.Header.Get("Content-Type") == contentTypeForm {
			last.body = form
		}
		response := `{"ok":true,"status":1}`
		if r.Host == "hooks.slack.com" {
			response = "ok"
		}
		_, _ = io.WriteString(w, response)
	}))
	defer s.Close()
	serverAddress.Store(s.Listener.Addr().String())
	for _, raw := range []string{
		"ntfy://HOST/vip?disabletlsverification=yes",
		"ntfy://me:" + secret + "@HOST/vip?disabletlsverification=yes&title=VIP&tags=a,b&priority=5&delay=5m" +
			"&actions=view,a,https://b;http,c,d&click=https://a&attach=https://b" +
			"&filename=c&email=a@b.de&icon=https://c&cache=no&firebase=no",
		"pushover://shoutrrr:" + secret + "@user?devices=a,b&priority=-1&title=VIP",
		"discord://" + secret + "@1234",
		"discord://" + secret + "@1234?username=me&avatar=https://a&title=VIP&color=0x50D9ff&splitlines=no&thread_id=7",
		"discord://" + secret + "@1234/raw",
		"slack://hook:AAAAAAAAA-BBBBBBBBB-" + secret + "@webhook?botname=me&color=good&title=VIP&icon=smile",
		"slack://xoxb:123456789-123456789-" + secret + "@C001?thread_ts=7&icon=https://a",
		"telegram://123:" + secret + "@telegram?chats=42:7&preview=no&notification=no&title=VIP",
		"telegram://123:" + secret + "@telegram?chats=@me",
		"gotify://HOST/Ahunter2hunter2?insecureskipverify=yes&useheader=yes&title=VIP&priority=8&extras=" + url.QueryEscape(`{"a":{"b":1}}`),
		"generic://HOST/hook?a=b",
		"generic+https://HOST/hook?a=b&template=json&messagekey=text&contenttype=text/json&method=PUT&@fooBar=1&@X-Key=" + secret + "&$extra=2",
	} {
		services, err := ParseServices(strings.Replace(raw, "HOST", s.Listener.Addr().String(), 1))
		if err != nil {
			t.Errorf("%s: %v", raw, err)
			continue
		}
		message := `cp-1 rebooted, "ü"` // TestClusterTextIsEscaped covers escaping
		if strings.HasSuffix(raw, "/raw") {
			message = `{"content":"cp-1"}`
		}
		http.DefaultClient.Transport = http.DefaultTransport
		theirs := services[0].sender.Send(message, nil)
		want := last
		last = capturedRequest{}
		ours := services[0].Send(t.Context(), message)
		if document, ok := last.body.(map[string]any); ok {
			delete(document, "allowed_mentions") // unlike the library, vipctl disables mentions
		}
		for _, name := range []string{"User-Agent", "Content-Length", "Accept-Encoding", "Connection"} {
			want.header.Del(name)
			last.header.Del(name)
		}
		if a, b := fmt.Sprint(last), fmt.Sprint(want); ours != nil || theirs != nil || a != b {
			t.Errorf("%s\nvipctl sends      %s, %v\nthe library sends %s, %v", raw, a, ours, b, theirs)
		}
	}
}

// Most redirects drop the request body, which would lose the message.
func TestRedirectsDoNotLoseMessage(t *testing.T) {
	for _, tt := range []struct {
		status   int
		url, to  string
		accepted bool
	}{
		{http.StatusMovedPermanently, "generic+https://HOST/old", "/new", false},
		{http.StatusFound, "generic+https://HOST/old", "/login", false},
		{http.StatusSeeOther, "ntfy://HOST/old?disabletlsverification=yes", "/login", false},
		{http.StatusTemporaryRedirect, "generic+https://HOST/old", "/new", true},
		{http.StatusPermanentRedirect, "gotify://HOST/Ahunter2hunter2?insecureskipverify=yes", "/new", true},
		{http.StatusFound, "generic+https://script.google.com/macros/s/1/exec", "https://script.googleusercontent.com/echo", true},
	} {
		delivered := false
		f := sendToHandler(t, tt.url, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			isNew := r.URL.Path == "/new"
			delivered = delivered || (strings.Contains(string(body), "cp-1") && (isNew || r.Host == "script.google.com"))
			if !isNew && r.URL.Path != "/login" && r.URL.Path != "/echo" {
				http.Redirect(w, r, tt.to, tt.status)
				return
			}
			_, _ = io.WriteString(w, "{}")
		})
		if (f == nil) != tt.accepted || delivered != tt.accepted || (f != nil && !strings.Contains(f.reason, "to https://")) {
			t.Errorf("%d from %s to %s: %v, delivered: %t; want accepted: %t", tt.status, tt.url, tt.to, f, delivered, tt.accepted)
		}
	}
}

func TestResponseDeterminesRetry(t *testing.T) {
	const (
		pushover = "pushover://shoutrrr:" + secret + "@user"
		telegram = "telegram://123:" + secret + "@telegram?chats=42"
		webhook  = "generic+https://HOST/hook"
	)
	for _, tt := range []struct {
		name, url        string
		status           int
		retryAfter, body string
		want             failure
	}{
		{
			name:   "invalid Pushover user",
			url:    pushover,
			status: 400,
			body:   `{"user":"invalid","errors":["user identifier is invalid"],"status":0}`,
			want:   failure{reason: "400 Bad Request: [user identifier is invalid]", permanent: true},
		},
		{
			name:   "Pushover quota exhausted",
			url:    pushover,
			status: 429,
			want:   failure{reason: "429 Too Many Requests", permanent: true},
		},
		{
			name:   "Pushover server error",
			url:    pushover,
			status: 500,
			want:   failure{reason: "500 Internal Server Error"},
		},
		{
			name:   "Telegram rate limit",
			url:    telegram,
			status: 429,
			body:   `{"ok":false,"description":"Too Many Requests: retry after 35","parameters":{"retry_after":35}}`,
			want: failure{
				reason:     "429 Too Many Requests: Too Many Requests: retry after 35",
				retryAfter: 35 * time.Second,
			},
		},
		{
			name:       "webhook rate limit",
			url:        webhook,
			status:     429,
			retryAfter: "120",
			want:       failure{reason: "429 Too Many Requests", retryAfter: 2 * time.Minute},
		},
		{
			name:       "webhook temporarily unavailable",
			url:        webhook,
			status:     503,
			retryAfter: "1.5",
			body:       "<html>",
			want:       failure{reason: "503 Service Unavailable", retryAfter: 1500 * time.Millisecond},
		},
		{
			name:   "reverse proxy has no route to the webhook",
			url:    webhook,
			status: 404,
			want:   failure{reason: "404 Not Found"},
		},
		{
			name:       "Retry-After is too large",
			url:        webhook,
			status:     503,
			retryAfter: "1e300",
			want:       failure{reason: "503 Service Unavailable", retryAfter: maxMessageAge},
		},
	} {
		f := sendToHandler(t, tt.url, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", tt.retryAfter)
			w.WriteHeader(tt.status)
			_, _ = io.WriteString(w, tt.body)
		})
		if f == nil || *f != tt.want {
			t.Errorf("%s: %+v; want %+v", tt.name, f, tt.want)
		}
	}
	in5Minutes := time.Now().Add(5 * time.Minute).UTC().Format(http.TimeFormat)
	f := sendToHandler(t, webhook, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", in5Minutes)
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	if f == nil || f.retryAfter < 4*time.Minute || f.retryAfter > 5*time.Minute {
		t.Errorf("Retry-After: %s: %+v; want 5 minutes", in5Minutes, f)
	}
}

// Only a service that received the message may have accepted it.
func TestOnlySentRequestIsUnconfirmed(t *testing.T) {
	closeConnection := func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.ReadAll(r.Body)
		conn, _, _ := http.NewResponseController(w).Hijack()
		_ = conn.Close()
	}
	if f := sendToHandler(t, "generic+https://HOST/hook", closeConnection); f == nil || !f.unconfirmed {
		t.Errorf("connection closed after the request: %+v; want an unconfirmed failure", f)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = listener.Close()
	if f, _ := errors.AsType[*failure](send(t, "generic+http://"+listener.Addr().String())); f == nil || f.unconfirmed {
		t.Errorf("connection refused: %+v; want a definite failure", f)
	}
}

func TestResponseSizeIsLimited(t *testing.T) {
	urls := []string{
		"generic+https://HOST/hook",
		"ntfy://HOST/vip?disabletlsverification=yes",
		"gotify://HOST/Ahunter2hunter2?insecureskipverify=yes",
		"telegram://123:" + secret + "@telegram?chats=42",
	}
	for _, raw := range urls {
		const size = 100 << 20
		written := 0
		sendToHandler(t, raw, func(w http.ResponseWriter, _ *http.Request) {
			for block := make([]byte, 1<<20); written < size; written += len(block) {
				if _, err := w.Write(block); err != nil {
					return
				}
			}
		})
		if written == size {
			t.Errorf("%s: a 100 MB response was read completely", raw)
		}
	}
}

func TestGotify(t *testing.T) {
	const token = "gtfya.hunter2hunter2hunter2hunter2hunter2hunter2hunter2"
	for query, want := range map[string]string{"": `"title":"vipctl","priority":5`, "&priority=0&title=VIP": `"title":"VIP","priority":0`} {
		got := ""
		f := sendToHandler(t, "gotify://HOST/sub/path/"+token+"?insecureskipverify=yes"+query, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			got = r.URL.Path + " " + r.Header.Get("X-Gotify-Key") + " " + string(body)
			_, _ = io.WriteString(w, "{}")
		})
		if f != nil || !strings.HasPrefix(got, "/sub/path/message "+token) || !strings.Contains(got, want) {
			t.Errorf("with %q: %v, %s; want %s", query, f, got, want)
		}
	}
}

// Telegram rejects a message that is not valid Markdown or HTML.
func TestTelegramGetsNoMarkup(t *testing.T) {
	for query, want := range map[string]string{
		"&parsemode=markdownv2":   `"text":"` + sentence + `"`,
		"&parsemode=html":         `"text":"` + sentence + `"`,
		"&parsemode=html&title=a": `"parse_mode":"HTML"`,
	} {
		got := ""
		f := sendToHandler(t, "telegram://123:"+secret+"@telegram?chats=42"+query, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			got = string(body)
			_, _ = io.WriteString(w, `{"ok":true}`)
		})
		if f != nil || !strings.Contains(got, want) || strings.Contains(got, "parse_mode") != strings.Contains(query, "title") {
			t.Errorf("with %s: %v, %s; want %s", query, f, got, want)
		}
	}
}

func TestPushoverEmergency(t *testing.T) {
	var got url.Values
	f := sendToHandler(t, "pushover://shoutrrr:"+secret+"@user?priority=2", func(w http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm()
		got = r.PostForm
		_, _ = io.WriteString(w, `{"status":1}`)
	})
	if f != nil || got.Get("priority") != "2" || got.Get("retry") == "" || got.Get("expire") == "" {
		t.Errorf("%v, %v; want the priority 2, which needs retry and expire", f, got)
	}
}

// A server may quote the URL in any encoding.
func TestSecretsInResponsesAreMasked(t *testing.T) {
	paths := []string{
		"/hunter2%20hunter2",
		"/hunter2%2dhunter2",
		"/hunter2%2Fhunter2",
		"/a?token=hunter2+hunter2",
		"/a?token=hunter2%22hunter2",
		"/a?token=hunter2%2Bhunter2",
	}
	for _, path := range paths {
		f := sendToHandler(t, "generic+https://HOST"+path, func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(http.StatusNotFound)
			echo := fmt.Sprint(r.RequestURI, " ", r.URL.Path, " ", r.URL.Query(), " ", strings.TrimPrefix(path, "/"))
			quoted, _ := json.Marshal(map[string]string{"error": echo})
			_, _ = w.Write(quoted)
		})
		if f == nil || strings.Contains(f.reason, "hunter2") {
			t.Errorf("%s: %v; want an error without the secret", path, f)
		}
	}
	mail, err := ParseServices("smtp://me:abc@127.0.0.1/?from=a@b.de&to=a@b.de")
	if err != nil {
		t.Fatal(err)
	}
	if got := mail[0].secrets.Replace("wrong password abc"); strings.Contains(got, "abc") {
		t.Errorf("a short password is shown: %s", got)
	}
}

func TestMailServerDisconnectsAfterAccepting(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer func() { _ = conn.Close() }()
		_, _ = io.WriteString(conn, "220 ready\r\n")
		for lines := bufio.NewScanner(conn); lines.Scan() && lines.Text() != "QUIT"; {
			switch {
			case lines.Text() == "DATA":
				_, _ = io.WriteString(conn, "354 go on\r\n")
				for lines.Scan() && lines.Text() != "." {
				}
				fallthrough
			default:
				_, _ = io.WriteString(conn, "250 ok\r\n")
			}
		}
	}()
	if err := send(t, "smtp://"+listener.Addr().String()+"/?from=a@b.de&to=a@b.de"); err != nil {
		t.Errorf("Send = %v; want nil", err)
	}
}
