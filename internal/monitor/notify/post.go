package notify

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// answerLimit is how long a service can take to answer.
	answerLimit = time.Minute
	// answerSize is how much of an answer is read, in bytes.
	answerSize = 64 << 10
)

// failure is why a service has not accepted a message.
type failure struct {
	reason string
	// after is how long the service asks to wait before the next try, 0 if it does not say.
	after time.Duration
	// final says that the same message would be refused again.
	final bool
	// unanswered says that the service got the message but did not answer, so it may have accepted it.
	unanswered bool
}

func (f *failure) Error() string { return f.reason }

// request is an HTTP request that brings one message to a service.
type request struct {
	method string // "" is POST
	url    string
	header map[string]string
	body   string
	// direct says that no proxy is used, and insecure that the certificate of the server is not verified.
	direct, insecure bool
	// plain says how to change the URL of the service if its server speaks HTTP without TLS.
	plain string
	// accepts says whether the body of an answer with a good status means that the message is accepted. nil accepts all.
	accepts func(body []byte) bool
}

// clients are by whether they are direct, and whether they are insecure.
var clients = map[[2]bool]*http.Client{
	{false, false}: {CheckRedirect: keepMessage},
	{true, false}:  {CheckRedirect: keepMessage, Transport: &http.Transport{}},
	{true, true}:   {CheckRedirect: keepMessage, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}, //nolint:gosec // as the URL asks
}

// keepMessage follows no redirect that would lose the message: after most of them a POST goes on as a GET without a body.
func keepMessage(next *http.Request, before []*http.Request) error {
	const appsScript = "script.googleusercontent.com" // a web app of Google has accepted the message, and has its answer there
	if next.Method != before[0].Method && next.URL.Hostname() != appsScript {
		return http.ErrUseLastResponse
	}
	if len(before) == 10 {
		return errors.New("too many redirects")
	}
	return nil
}

// post sends a request and returns nil once the service has accepted it. A failure can quote
// secrets from the URL if the answer does.
func post(ctx context.Context, l request) *failure {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	var sent atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteRequest: func(w httptrace.WroteRequestInfo) { sent.Store(w.Err == nil) }})
	request, err := http.NewRequestWithContext(ctx, cmp.Or(l.method, http.MethodPost), l.url, strings.NewReader(l.body))
	if err != nil {
		return &failure{reason: "invalid URL"}
	}
	request.Close = true // the next one comes hours later, when a firewall may have forgotten the connection
	request.Header.Set("User-Agent", "vipctl")
	for name, value := range l.header {
		request.Header.Set(name, value)
	}
	response, err := clients[[2]bool{l.direct, l.insecure}].Do(request)
	if ctx.Err() != nil {
		return &failure{reason: "request timed out", unanswered: sent.Load()}
	}
	if _, isPlain := errors.AsType[tls.RecordHeaderError](err); isPlain || errors.Is(err, http.ErrSchemeMismatch) {
		return &failure{reason: "the server uses HTTP, not HTTPS" + l.plain}
	}
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return &failure{reason: wrapped.Err.Error(), unanswered: sent.Load()} // the rest is the URL
	}
	defer func() { _ = response.Body.Close() }()
	body, _ := io.ReadAll(io.LimitReader(response.Body, answerSize)) // the status is what counts
	if status := response.StatusCode; status >= 300 || l.accepts != nil && !l.accepts(body) {
		f := &failure{reason: said(response, body), after: retryAfter(response, body)}
		f.final = status < 500 && status != http.StatusRequestTimeout && f.after == 0 // Pushover's 429 is a quota for a month
		return f
	}
	return nil
}

// said is what an answer says of why the message is not accepted.
func said(response *http.Response, body []byte) string {
	if to, err := response.Location(); err == nil {
		return fmt.Sprintf("%s: cannot follow the redirect to %s://%s without losing the request body (use the redirect target as the URL)", response.Status, to.Scheme, to.Host)
	}
	var fields map[string]any
	if json.Unmarshal(body, &fields) != nil {
		return response.Status
	}
	for _, name := range []string{"errors", "errorDescription", "description", "message", "error"} {
		if text, ok := fields[name]; ok {
			return fmt.Sprintf("%s: %v", response.Status, text)
		}
	}
	return response.Status
}

// retryAfter is how long an answer asks to wait: in its header, or as Telegram does, in its body.
func retryAfter(response *http.Response, body []byte) time.Duration {
	var telegram struct {
		Parameters struct {
			RetryAfter int `json:"retry_after"`
		} `json:"parameters"`
	}
	_ = json.Unmarshal(body, &telegram) // others answer something else
	seconds, header := float64(telegram.Parameters.RetryAfter), response.Header.Get("Retry-After")
	if at, err := http.ParseTime(header); err == nil {
		seconds = time.Until(at).Seconds()
	} else if number, err := strconv.ParseFloat(header, 64); err == nil {
		seconds = number
	}
	return time.Duration(min(max(0, seconds), giveUpAfter.Seconds()) * float64(time.Second))
}
