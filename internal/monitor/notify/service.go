// Package notify sends VIP outage notifications to messaging services, and heartbeats while the monitor can
// query its clusters.
package notify

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/discord"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/slack"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/telegram"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/push/gotify"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/push/ntfy"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/push/pushover"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/specialized/generic"
	"github.com/nicholas-fedor/shoutrrr/pkg/types"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
)

// provider describes a supported type of notification service.
type provider struct {
	format     string // the URL format, for help and error messages
	newService func() types.Service
	// hasServerHost is true if the host part of the URL is a server name. For other providers the host part
	// may be a secret.
	hasServerHost bool
	// request builds the HTTP request for a message. It is nil for email, which Shoutrrr sends.
	request func(s types.Service, message string) (request, error)
	// defaults holds the query parameters that are added to a URL that lacks them.
	defaults map[string]string
}

// providers holds the supported providers by URL scheme.
var providers = map[string]provider{
	"ntfy":     {"ntfy://HOST/TOPIC", func() types.Service { return &ntfy.Service{} }, true, newNtfyRequest, nil},
	"pushover": {"pushover://shoutrrr:API-TOKEN@USER-KEY", func() types.Service { return &pushover.Service{} }, false, newPushoverRequest, nil},
	"discord":  {"discord://TOKEN@WEBHOOK-ID", func() types.Service { return &discord.Service{} }, false, newDiscordRequest, nil},
	"slack":    {"slack://hook:TOKEN-TOKEN-TOKEN@webhook", func() types.Service { return &slack.Service{} }, false, newSlackRequest, nil},
	"telegram": {"telegram://TOKEN@telegram?chats=CHAT", func() types.Service { return &telegram.Service{} }, false, newTelegramRequest, nil},
	"gotify": {
		format:        "gotify://HOST/TOKEN",
		newService:    func() types.Service { return &gotify.Service{} },
		hasServerHost: true,
		request:       newGotifyRequest,
		defaults:      map[string]string{"title": "vipctl", "priority": "5"},
	},
	"smtp":    {"smtp://USER:PASSWORD@HOST:587/?from=ADDRESS&to=ADDRESS", newMailService, true, nil, nil},
	"generic": {"generic+https://HOST/PATH", func() types.Service { return &generic.Service{} }, true, newWebhookRequest, nil},
}

// URLFormats returns the URL format of each supported provider.
func URLFormats() (forms []string) {
	for _, scheme := range slices.Sorted(maps.Keys(providers)) {
		forms = append(forms, providers[scheme].format)
	}
	return forms
}

// Service is a notification destination.
type Service struct {
	// Name identifies the service without its secrets. Two services can have the same name.
	Name     string
	provider provider
	sender   types.Service
	title    string // "" to use the title from the URL
	secrets  *strings.Replacer
}

// ParseServices returns one service for each recipient in a URL, so that retrying a rejected recipient does not send
// duplicates to the others. Errors do not quote the URL.
func ParseServices(raw string) (services []*Service, err error) {
	u, err := url.Parse(raw)
	if err != nil {
		return nil, usererr.WithHint(errors.New("invalid URL"),
			"use a URL such as %s. In a password, encode # as %%23 and %% as %%25", providers["ntfy"].format)
	}
	scheme, _, custom := strings.Cut(u.Scheme, "+")
	k, known := providers[scheme]
	if !known || (custom && scheme != "generic") {
		return nil, usererr.WithHint(errors.New("unsupported notification service"),
			"use a URL such as %s, or prefix a webhook URL with generic+", providers["ntfy"].format)
	}
	for _, address := range splitRecipients(withDefaults(*u, k.defaults)) {
		s := &Service{Name: scheme, provider: k, sender: k.newService(), secrets: newSecretMasker(address, k.hasServerHost)}
		if k.hasServerHost {
			s.Name += " " + u.Host
		}
		if q := address.Query(); scheme == "smtp" && !q.Has("subject") && !q.Has("title") {
			s.title = "vipctl"
		}
		if custom {
			address, err = (&generic.Service{}).GetServiceURLFromCustom(address)
		}
		if err != nil || u.Hostname() == "" || s.sender.Initialize(address, nil) != nil {
			return nil, usererr.WithHint(errors.New("incomplete or invalid "+scheme+" URL"), "the expected format is %s", k.format)
		}
		services = append(services, s)
	}
	return services, nil
}

// splitRecipients returns one URL for each recipient of an email or Telegram URL. Other URLs are returned
// unchanged.
func splitRecipients(u url.URL) (urls []*url.URL) {
	names := map[string][]string{"smtp": {"to", "toaddresses"}, "telegram": {"chats", "channels"}}[u.Scheme]
	if names == nil {
		return []*url.URL{&u}
	}
	query, all := url.Values{}, []string{}
	for name, values := range u.Query() {
		if name = strings.ToLower(name); slices.Contains(names, name) {
			all = append(all, strings.FieldsFunc(strings.Join(values, ","), func(r rune) bool { return r == ',' })...)
		} else {
			query[name] = values
		}
	}
	if len(all) == 0 { // ParseServices rejects a URL without recipients
		u.RawQuery = query.Encode()
		return []*url.URL{&u}
	}
	for _, to := range all {
		address := u
		query.Set(names[0], to)
		address.RawQuery = query.Encode()
		urls = append(urls, &address)
	}
	return urls
}

// withDefaults returns u with any missing default parameters added.
func withDefaults(u url.URL, defaults map[string]string) url.URL {
	if len(defaults) == 0 {
		return u
	}
	query := u.Query()
	for name, value := range defaults {
		if !slices.ContainsFunc(slices.Collect(maps.Keys(query)), func(has string) bool { return strings.EqualFold(has, name) }) {
			query.Set(name, value)
		}
	}
	u.RawQuery = query.Encode()
	return u
}

// Send delivers a message and returns nil if the service has accepted it. Errors have the type *failure and
// contain no secrets.
func (s *Service) Send(ctx context.Context, message string) error {
	f := s.send(ctx, message)
	if f == nil {
		return nil
	}
	f.reason = text.Truncate(text.Printable(text.OneLine(s.secrets.Replace(f.reason))), 200)
	return f
}

func (s *Service) send(ctx context.Context, message string) *failure {
	if s.provider.request == nil {
		return s.sendMail(ctx, message)
	}
	l, err := s.provider.request(s.sender, message)
	if err != nil {
		return &failure{reason: err.Error(), permanent: true}
	}
	f := post(ctx, l)
	if f != nil && s.provider.hasServerHost { // a reverse proxy in front of a self-hosted server may reject requests temporarily
		f.permanent = false
	}
	return f
}

// newSecretMasker returns a replacer that masks the potentially secret parts of a URL in plain, URL-encoded
// and JSON-encoded form. Short values such as "yes" are not masked, except for the password.
func newSecretMasker(u *url.URL, hasServerHost bool) *strings.Replacer {
	written := append(strings.Split(u.EscapedPath(), "/"), url.PathEscape(u.User.Username()))
	for pair := range strings.SplitSeq(u.RawQuery, "&") {
		_, value, _ := strings.Cut(pair, "=")
		written = append(written, value)
	}
	if !hasServerHost {
		written = append(written, u.Host)
	}
	var secrets []string
	add := func(plain string) {
		quoted, _ := json.Marshal(plain) // marshaling a string cannot fail
		secrets = append(secrets, plain, url.PathEscape(plain), url.QueryEscape(plain), strings.Trim(string(quoted), `"`))
	}
	for _, part := range written {
		for _, unescape := range []func(string) (string, error){url.PathUnescape, url.QueryUnescape} {
			if plain, err := unescape(part); err == nil && len(plain) > len("webhook") {
				secrets = append(secrets, part)
				add(plain)
			}
		}
	}
	if password, ok := u.User.Password(); ok && password != "" {
		add(password)
	}
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) }) // longest first, in case one secret is a prefix of another
	var masks []string
	for _, secret := range secrets {
		masks = append(masks, secret, "***")
	}
	return strings.NewReplacer(masks...)
}
