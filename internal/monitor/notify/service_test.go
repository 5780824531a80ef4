package notify

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/internal/util/usererr"
)

// delivery is a request that a test server received. For mail, path holds the recipient.
type delivery struct{ path, authorization, body string }

// serverAddress is the address of the most recently started web server.
var serverAddress atomic.Value

// TestMain redirects all HTTPS connections to the test server, because Discord, Pushover, Slack and Telegram
// have fixed addresses.
func TestMain(m *testing.M) {
	http.DefaultTransport = &http.Transport{DialTLSContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
		dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}
		return dialer.DialContext(ctx, network, serverAddress.Load().(string))
	}}
	os.Exit(testenv.Run(m.Run))
}

// startWebServer starts a TLS server that responds to every request with the given status and body.
func startWebServer(t *testing.T, status int, response string) (s *httptest.Server, received chan delivery) {
	t.Helper()
	return startWebServerAt(t, "127.0.0.1:0", status, response)
}

func startWebServerAt(t *testing.T, address string, status int, response string) (s *httptest.Server, received chan delivery) {
	t.Helper()
	received = make(chan delivery, 10)
	s = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		received <- delivery{r.Host + r.URL.Path, r.Header.Get("Authorization"), string(body)}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, response)
	}))
	t.Cleanup(s.Close)
	_ = s.Listener.Close()
	var err error
	if s.Listener, err = net.Listen("tcp", address); err != nil {
		t.Fatal(err)
	}
	s.Config.SetKeepAlivesEnabled(false) // an open connection would stop the synctest clock
	s.StartTLS()
	serverAddress.Store(s.Listener.Addr().String())
	return s, received
}

// startMailServer starts an SMTP server that accepts every recipient except refused@example.org.
func startMailServer(t *testing.T, at string) (address string, received chan delivery) {
	t.Helper()
	listener, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	received = make(chan delivery, 10)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go serveSMTP(conn, received)
		}
	}()
	return listener.Addr().String(), received
}

func serveSMTP(conn net.Conn, received chan delivery) {
	defer func() { _ = conn.Close() }()
	r := textproto.NewReader(bufio.NewReader(conn))
	_, _ = fmt.Fprint(conn, "220 ready\r\n")
	var mail delivery
	for {
		line, err := r.ReadLine()
		if err != nil {
			return
		}
		response := "250 ok"
		switch command := strings.ToUpper(line); {
		case strings.HasPrefix(command, "EHLO"):
			response = "250 AUTH PLAIN"
		case strings.HasPrefix(command, "AUTH"):
			mail.authorization, response = line, "235 ok"
		case strings.Contains(line, "refused@example.org"):
			response = "550 no such user"
		case strings.HasPrefix(command, "RCPT"):
			mail.path = line
		case command == "DATA":
			_, _ = fmt.Fprint(conn, "354 go on\r\n")
			body, _ := r.ReadDotBytes()
			mail.body = string(body)
			received <- mail
		case command == "QUIT":
			response = "221 bye"
		}
		_, _ = fmt.Fprint(conn, response+"\r\n")
	}
}

const (
	secret   = "hunter2hunter2hunter2abc"
	sentence = "10.5.0.50 was gone for 52.3s: cp-1 rebooted"
)

func send(t *testing.T, url string) error {
	t.Helper()
	services, err := ParseServices(url)
	if err != nil {
		t.Fatalf("%s: %v; %s", url, err, usererr.HintOf(err))
	}
	for _, s := range services {
		if strings.Contains(s.Name, "hunter2") {
			t.Errorf("the name of %s is %s; want it without the secret", url, s.Name)
		}
		if err = s.Send(t.Context(), sentence); err != nil {
			return err
		}
	}
	return nil
}

// services lists a URL for each type of service. HOST is a placeholder for the test server's address.
var services = []struct{ url, response, path, body string }{
	{"ntfy://user:" + secret + "@HOST/vip?disabletlsverification=yes", "{}", "/vip", sentence},
	{"pushover://shoutrrr:" + secret + "@user", `{"status":1}`, "api.pushover.net/1/messages.json", "cp-1+rebooted"},
	{"discord://" + secret + "@1234", "", "discord.com/api/webhooks/1234/" + secret, sentence},
	{"slack://hook:AAAAAAAAA-BBBBBBBBB-" + secret + "@webhook", "ok", "hooks.slack.com/services/AAAAAAAAA/BBBBBBBBB/" + secret, sentence},
	{"slack://xoxb:123456789-123456789-" + secret + "@C001", `{"ok":true}`, "slack.com/api/chat.postMessage", sentence},
	{"telegram://123:" + secret + "@telegram?chats=42", `{"ok":true}`, "api.telegram.org/bot123:" + secret + "/sendMessage", `"chat_id":"42"`},
	{"gotify://HOST/Ahunter2hunter2?insecureskipverify=yes", "{}", "/message", sentence},
	{"generic+https://HOST/hook/" + secret, "", "/hook/" + secret, sentence},
	{"generic://HOST/hook?template=json", "", "/hook", `{"message":"` + sentence},
}

func TestServices(t *testing.T) {
	for _, tt := range services {
		t.Run(tt.url, func(t *testing.T) {
			s, received := startWebServer(t, http.StatusOK, tt.response)
			if err := send(t, strings.Replace(tt.url, "HOST", s.Listener.Addr().String(), 1)); err != nil {
				t.Fatalf("Send = %v", err)
			}
			if r := <-received; !strings.HasSuffix(r.path, tt.path) || !strings.Contains(r.body, tt.body) {
				t.Errorf("the server received %+v; want %s at %s", r, tt.body, tt.path)
			}
		})
	}
}

// A node can have any name. No service may interpret the name as a mention, a link or formatting.
func TestClusterTextIsEscaped(t *testing.T) {
	const name = "<!channel> @everyone *_[cp-1](https://x)"
	markdownExtras := url.QueryEscape(`{"client::display":{"contentType":"text/markdown"}}`)
	for _, tt := range []struct{ name, url, response, want string }{
		{
			name:     "Slack",
			url:      "slack://hook:AAAAAAAAA-BBBBBBBBB-" + secret + "@webhook",
			response: "ok",
			want:     "&lt;!channel&gt; @everyone *_[cp-1](https://x)",
		},
		{
			name: "Discord",
			url:  "discord://" + secret + "@1234",
			want: `\<!channel\> \@everyone \*\_\[cp-1\](https://x)`,
		},
		{
			name: "Discord disables mentions",
			url:  "discord://" + secret + "@1234",
			want: `"allowed_mentions":{"parse":[]}`,
		},
		{
			name: "Discord with a title",
			url:  "discord://" + secret + "@1234?title=VIP",
			want: `\<!channel\> \@everyone \*\_\[cp-1\](https://x)`,
		},
		{
			name:     "Telegram",
			url:      "telegram://123:" + secret + "@telegram?chats=42",
			response: `{"ok":true}`,
			want:     "<!channel> @\u2060everyone *_[cp-1](https://x)",
		},
		{
			name:     "Telegram with a title",
			url:      "telegram://123:" + secret + "@telegram?chats=42&title=VIP",
			response: `{"ok":true}`,
			want:     "&lt;!channel&gt; @\u2060everyone *_[cp-1](https://x)",
		},
		{name: "Gotify", url: "gotify://HOST/Ahunter2hunter2?insecureskipverify=yes", response: "{}", want: name},
		{
			name:     "Gotify with Markdown",
			url:      "gotify://HOST/Ahunter2hunter2?insecureskipverify=yes&extras=" + markdownExtras,
			response: "{}",
			want:     `\<!channel\> \@everyone \*\_\[cp-1\](https://x)`,
		},
		{name: "ntfy", url: "ntfy://HOST/vip?disabletlsverification=yes", response: "{}", want: name},
	} {
		s, received := startWebServer(t, http.StatusOK, tt.response)
		services, err := ParseServices(strings.Replace(tt.url, "HOST", s.Listener.Addr().String(), 1))
		if err != nil {
			t.Fatal(err)
		}
		if err := services[0].Send(t.Context(), name); err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		body := strings.NewReplacer(`\u003c`, "<", `\u003e`, ">", `\u0026`, "&", `\\`, `\`).Replace((<-received).body) // undoes JSON escaping
		if !strings.Contains(body, tt.want) {
			t.Errorf("%s: the service receives %s; want %s", tt.name, body, tt.want)
		}
	}
	address, received := startMailServer(t, "127.0.0.1:0")
	services, err := ParseServices("smtp://" + address + "/?from=vipctl@example.org&to=a@example.org&usehtml=yes")
	if err != nil {
		t.Fatal(err)
	}
	if err := services[0].Send(t.Context(), name); err != nil {
		t.Fatal(err)
	}
	if mail := (<-received).body; !strings.Contains(mail, "\n"+name+"\n") || !strings.Contains(mail, "<pre>&lt;!channel&gt; @everyone") {
		t.Errorf("the mail is %s; want the name verbatim in the text part and escaped in the HTML part", mail)
	}
}

// A response from something other than the service is a failure too, and so is an unreachable server.
func TestRejectionsAreFailures(t *testing.T) {
	responses := map[string]string{
		"JSON error":       `{"ok":false,"description":"Unauthorized","error":"unauthorized"}`,
		"proxy error page": "<html>",
		"empty response":   "",
	}
	for _, tt := range services {
		for name, response := range responses {
			t.Run(name+" from "+tt.url, func(t *testing.T) {
				s, _ := startWebServer(t, http.StatusUnauthorized, response)
				url := strings.Replace(tt.url, "HOST", s.Listener.Addr().String(), 1)
				check := func() {
					t.Helper()
					if err := send(t, url); err == nil || strings.Contains(err.Error(), "hunter2") {
						t.Errorf("Send = %v; want an error without the secret", err)
					} else {
						t.Log(err)
					}
				}
				check()
				if s.Close(); response == "" {
					check()
				}
			})
		}
	}
}

func TestMail(t *testing.T) {
	address, received := startMailServer(t, "127.0.0.1:0")
	services, err := ParseServices("smtp://me:" + secret + "@" + address + "/?fromAddress=vipctl@example.org&toAddresses=refused@example.org,a@example.org")
	if err != nil || len(services) != 2 {
		t.Fatalf("ParseServices = %d services, %v; want one for each recipient", len(services), err)
	}
	if err := services[0].Send(t.Context(), sentence); err == nil || !strings.Contains(err.Error(), "no such user") {
		t.Errorf("Send = %v; want the server's rejection of the recipient", err)
	}
	if err := services[1].Send(t.Context(), sentence); err != nil {
		t.Fatalf("Send = %v", err)
	}
	mail := <-received
	if !strings.Contains(mail.path, "a@example.org") {
		t.Errorf("recipient = %q; want a@example.org", mail.path)
	}
	if !strings.Contains(mail.body, "Subject: vipctl\n") || !strings.HasSuffix(mail.body, "\n\n"+sentence+"\n") {
		t.Errorf("mail = %q; want the subject vipctl and the message as the body", mail.body)
	}
	if mail.authorization == "" {
		t.Error("the client did not authenticate")
	}
}

func TestParseRejectsInvalidURLs(t *testing.T) {
	for raw, want := range map[string]string{
		"":                                   "unsupported",
		"hunter2":                            "unsupported",
		"https://hunter2.example.org/hook":   "unsupported",
		"ntfy+https://hunter2/vip":           "unsupported",
		"ntfy://user:hunter2%@host/vip":      "invalid URL",
		"ntfy://hunter2":                     "ntfy URL",
		"pushover://hunter2":                 "pushover URL",
		"discord://hunter2":                  "discord URL",
		"slack://hunter2":                    "slack URL",
		"telegram://hunter2@telegram":        "telegram URL",
		"telegram://1:hunter2@telegram":      "telegram URL",
		"gotify:///hunter2":                  "gotify URL",
		"smtp://a:hunter2@host/?from=a@b.de": "smtp URL",
		"generic:///hunter2":                 "generic URL",
		"generic+https:hunter2":              "generic URL",
		"ntfy://host/hunter2?priority=hunt":  "ntfy URL",
	} {
		_, err := ParseServices(raw)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error()+usererr.HintOf(err), "hunter2") || usererr.HintOf(err) == "" {
			t.Errorf("ParseServices(%q) = %v; want %q, a hint, and no secret", raw, err, want)
		}
	}
}

// A monitor that rejects a URL does not start, so an upgrade of Shoutrrr must not make its parser stricter.
func TestReleasedURLsParse(t *testing.T) {
	for _, raw := range []string{
		"smtp://host:25/?from=vipctl&to=root",
		"ntfy://host/vip?title=100%",
		"pushover://shoutrrr:" + secret + "@user?title=a;b",
	} {
		if _, err := ParseServices(raw); err != nil {
			t.Errorf("ParseServices(%q) = %v", raw, err)
		}
	}
}

func TestURLFormatsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/monitor.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, form := range URLFormats() {
		if !strings.Contains(string(page), "`"+form+"`") {
			t.Errorf("docs/monitor.md does not have %s", form)
		}
	}
}

func TestEachRecipientGetsAMessage(t *testing.T) {
	for _, query := range []string{"to=a@b,c@d", "to=a@b&to=c@d", "to=a@b&toaddresses=c@d", "TO=a@b&to=c@d,"} {
		var got []string
		for _, u := range splitRecipients(url.URL{Scheme: "smtp", RawQuery: query}) {
			got = append(got, u.Query().Get("to"))
		}
		slices.Sort(got)
		if !slices.Equal(got, []string{"a@b", "c@d"}) {
			t.Errorf("%s: the recipients are %q; want both", query, got)
		}
	}
}
