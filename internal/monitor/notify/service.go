// Package notify sends messages about a VIP to the services that people read, and calls a URL while a monitor sees its
// clusters.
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

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/util/text"
)

// kind is a kind of service.
type kind struct {
	form string // of its URL
	open func() types.Service
	// named says that the host in the URL is the name of a server. Elsewhere it can be a secret.
	named bool
	// request makes the request that brings it a message; nil for mail, which the library sends.
	request func(s types.Service, message string) (request, error)
	// defaults are parameters that are added to a URL without them.
	defaults map[string]string
}

// kinds are all kinds, by the scheme of their URLs.
var kinds = map[string]kind{
	"ntfy":     {"ntfy://HOST/TOPIC", func() types.Service { return &ntfy.Service{} }, true, toNtfy, nil},
	"pushover": {"pushover://shoutrrr:API-TOKEN@USER-KEY", func() types.Service { return &pushover.Service{} }, false, toPushover, nil},
	"discord":  {"discord://TOKEN@WEBHOOK-ID", func() types.Service { return &discord.Service{} }, false, toDiscord, nil},
	"slack":    {"slack://hook:TOKEN-TOKEN-TOKEN@webhook", func() types.Service { return &slack.Service{} }, false, toSlack, nil},
	"telegram": {"telegram://TOKEN@telegram?chats=CHAT", func() types.Service { return &telegram.Service{} }, false, toTelegram, nil},
	"gotify":   {"gotify://HOST/TOKEN", func() types.Service { return &gotify.Service{} }, true, toGotify, map[string]string{"title": "vipctl", "priority": "5"}},
	"smtp":     {"smtp://USER:PASSWORD@HOST:587/?from=ADDRESS&to=ADDRESS", newMail, true, nil, nil},
	"generic":  {"generic+https://HOST/PATH", func() types.Service { return &generic.Service{} }, true, toWebhook, nil},
}

// Forms returns the form of the URL for each kind of service.
func Forms() (forms []string) {
	for _, scheme := range slices.Sorted(maps.Keys(kinds)) {
		forms = append(forms, kinds[scheme].form)
	}
	return forms
}

// Service is a place to which messages go.
type Service struct {
	// Name identifies the service without its secrets. Two services can have the same name.
	Name    string
	kind    kind
	sender  types.Service
	title   string // "" for that of the URL
	secrets *strings.Replacer
}

// Parse returns the services that a URL names: one for each recipient, so that a refused recipient does not make the
// others get a message twice. Errors do not quote the URL.
func Parse(raw string) (services []*Service, err error) {
	u, err := url.Parse(raw)
	if err != nil {
		return nil, cli.WithHint(errors.New("invalid URL"), "use a URL such as %s. In a password, encode # as %%23 and %% as %%25", kinds["ntfy"].form)
	}
	scheme, _, custom := strings.Cut(u.Scheme, "+")
	k, known := kinds[scheme]
	if !known || custom && scheme != "generic" {
		return nil, cli.WithHint(errors.New("unsupported notification service"), "use a URL such as %s, or prefix a webhook URL with generic+", kinds["ntfy"].form)
	}
	for _, address := range recipients(withDefaults(*u, k.defaults)) {
		s := &Service{Name: scheme, kind: k, sender: k.open(), secrets: secretsOf(address, k.named)}
		if k.named {
			s.Name += " " + u.Host
		}
		if q := address.Query(); scheme == "smtp" && !q.Has("subject") && !q.Has("title") {
			s.title = "vipctl"
		}
		if custom {
			address, err = (&generic.Service{}).GetServiceURLFromCustom(address)
		}
		if err != nil || u.Hostname() == "" || s.sender.Initialize(address, nil) != nil {
			return nil, cli.WithHint(errors.New("incomplete or invalid "+scheme+" URL"), "the expected format is %s", k.form)
		}
		services = append(services, s)
	}
	return services, nil
}

// recipients returns a URL for each recipient that a URL for mail or Telegram lists.
func recipients(u url.URL) (urls []*url.URL) {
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
	if len(all) == 0 { // Parse rejects it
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

// withDefaults adds the parameters that a URL does not have.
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

// Send returns nil once the service has accepted the message. Errors are of the type *failure and quote no secret.
func (s *Service) Send(ctx context.Context, message string) error {
	f := s.send(ctx, message)
	if f == nil {
		return nil
	}
	f.reason = text.Short(text.Printable(text.OneLine(s.secrets.Replace(f.reason))), 200)
	return f
}

func (s *Service) send(ctx context.Context, message string) *failure {
	if s.kind.request == nil {
		return s.mail(ctx, message)
	}
	l, err := s.kind.request(s.sender, message)
	if err != nil {
		return &failure{reason: err.Error(), final: true}
	}
	f := post(ctx, l)
	if f != nil && s.kind.named { // a proxy in front of one's own server can refuse for a while
		f.final = false
	}
	return f
}

// secretsOf returns what masks the parts of a URL that can be secret, however they are written. Short ones are words such as
// "yes", unless they are a password.
func secretsOf(u *url.URL, named bool) *strings.Replacer {
	written := append(strings.Split(u.EscapedPath(), "/"), url.PathEscape(u.User.Username()))
	for pair := range strings.SplitSeq(u.RawQuery, "&") {
		_, value, _ := strings.Cut(pair, "=")
		written = append(written, value)
	}
	if !named {
		written = append(written, u.Host)
	}
	var secrets []string
	add := func(plain string) {
		quoted, _ := json.Marshal(plain) // a string always can be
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
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) }) // the longer one of two that begin alike
	var masks []string
	for _, secret := range secrets {
		masks = append(masks, secret, "***")
	}
	return strings.NewReplacer(masks...)
}
