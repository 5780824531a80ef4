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
	// responseTimeout is how long a service may take to respond.
	responseTimeout = time.Minute
	// maxResponseSize limits how much of a response body is read, in bytes.
	maxResponseSize = 64 << 10
)

// failure describes a failed delivery and whether to retry it.
type failure struct {
	reason string
	// retryAfter is the retry delay that the service requested, or 0.
	retryAfter time.Duration
	// permanent is true if a retry would be rejected as well.
	permanent bool
	// unconfirmed is true if the message was sent but got no response, so the service may have accepted it.
	unconfirmed bool
}

func (f *failure) Error() string { return f.reason }

// request is an HTTP request that delivers one message to a service.
type request struct {
	method string // "" means POST
	url    string
	header map[string]string
	body   string
	// direct disables the HTTP proxy, and insecure disables verification of the server certificate.
	direct, insecure bool
	// plainHTTPHint explains how to change the service URL if the server does not use TLS.
	plainHTTPHint string
	// accepts reports whether the body of a successful response confirms the delivery. If accepts is nil, any
	// body does.
	accepts func(body []byte) bool
}

// clients holds an HTTP client for each combination of {direct, insecure}.
var clients = map[[2]bool]*http.Client{
	{false, false}: {CheckRedirect: checkRedirect},
	{true, false}:  {CheckRedirect: checkRedirect, Transport: &http.Transport{}},
	{true, true}: {
		CheckRedirect: checkRedirect,
		Transport:     &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}, // as the URL asks
	},
}

// checkRedirect refuses redirects that would lose the message. Most redirects turn a POST into a GET without
// a body.
func checkRedirect(next *http.Request, before []*http.Request) error {
	const appsScript = "script.googleusercontent.com" // a Google Apps Script web app accepts the message and then redirects here
	if next.Method != before[0].Method && next.URL.Hostname() != appsScript {
		return http.ErrUseLastResponse
	}
	if len(before) == 10 {
		return errors.New("too many redirects")
	}
	return nil
}

// post sends a request and returns nil if the service has accepted it. The failure may contain secrets from
// the URL if the response quotes them.
func post(ctx context.Context, l request) *failure {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	var sent atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteRequest: func(w httptrace.WroteRequestInfo) { sent.Store(w.Err == nil) }})
	request, err := http.NewRequestWithContext(ctx, cmp.Or(l.method, http.MethodPost), l.url, strings.NewReader(l.body))
	if err != nil {
		return &failure{reason: "invalid URL"}
	}
	request.Close = true // a firewall may drop the idle connection before the next message, hours later
	request.Header.Set("User-Agent", "vipctl")
	for name, value := range l.header {
		request.Header.Set(name, value)
	}
	response, err := clients[[2]bool{l.direct, l.insecure}].Do(request)
	if ctx.Err() != nil {
		return &failure{reason: "request timed out", unconfirmed: sent.Load()}
	}
	if _, isPlain := errors.AsType[tls.RecordHeaderError](err); isPlain || errors.Is(err, http.ErrSchemeMismatch) {
		return &failure{reason: "the server uses HTTP, not HTTPS" + l.plainHTTPHint}
	}
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return &failure{reason: wrapped.Err.Error(), unconfirmed: sent.Load()} // omit the URL, which may contain secrets
	}
	defer func() { _ = response.Body.Close() }()
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxResponseSize)) // a read error is ignored, because the status has already arrived
	if status := response.StatusCode; status >= 300 || (l.accepts != nil && !l.accepts(body)) {
		f := &failure{reason: rejectionReason(response, body), retryAfter: retryAfter(response, body)}
		f.permanent = status < 500 && status != http.StatusRequestTimeout && f.retryAfter == 0 // Pushover's 429 means that the monthly quota is used up
		return f
	}
	return nil
}

// rejectionReason extracts from a response why the service rejected the message.
func rejectionReason(response *http.Response, body []byte) string {
	if to, err := response.Location(); err == nil {
		return fmt.Sprintf("%s: cannot follow the redirect to %s://%s without losing the request body (use the redirect target as the URL)",
			response.Status, to.Scheme, to.Host)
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

// retryAfter returns the retry delay that a response requests, in the Retry-After header or, for Telegram, in
// the body.
func retryAfter(response *http.Response, body []byte) time.Duration {
	var telegram struct {
		Parameters struct {
			RetryAfter int `json:"retry_after"`
		} `json:"parameters"`
	}
	_ = json.Unmarshal(body, &telegram) // other services use other formats
	seconds, header := float64(telegram.Parameters.RetryAfter), response.Header.Get("Retry-After")
	if at, err := http.ParseTime(header); err == nil {
		seconds = time.Until(at).Seconds()
	} else if number, err := strconv.ParseFloat(header, 64); err == nil {
		seconds = number
	}
	return time.Duration(min(max(0, seconds), maxMessageAge.Seconds()) * float64(time.Second))
}
