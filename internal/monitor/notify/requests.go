package notify

import (
	"encoding/base64"
	"encoding/json"
	"html"
	"io"
	"net/url"
	"strconv"
	"strings"

	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/discord"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/slack"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/telegram"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/push/gotify"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/push/ntfy"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/push/pushover"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/specialized/generic"
	"github.com/nicholas-fedor/shoutrrr/pkg/types"
)

// Shoutrrr parses the service URLs but does not send the HTTP requests, because it hides the information
// needed for retries: whether the service rejected the message, the requested retry delay, and whether the
// service may already have the message.

const (
	contentTypeText = "text/plain; charset=utf-8"
	contentTypeJSON = "application/json"
	contentTypeForm = "application/x-www-form-urlencoded"
)

// Messages contain names and errors from the cluster, which must not be interpreted as mentions, links or
// formatting. Services without an escaper here display text verbatim.
var (
	slackEscaper    = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;") // required by Slack, where <!channel> would notify everyone
	markdownEscaper = strings.NewReplacer(
		`\`, `\\`, "`", "\\`", "*", `\*`, "_", `\_`, "~", `\~`, "|", `\|`,
		"#", `\#`, "[", `\[`, "]", `\]`, "<", `\<`, ">", `\>`, "&", `\&`, "@", `\@`,
	)
)

// newJSONRequest returns a request that posts a payload as JSON. For accepts, see request.
func newJSONRequest(address string, payload any, accepts func(body []byte) bool) (request, error) {
	body, err := json.Marshal(payload)
	return request{url: address, header: map[string]string{"Content-Type": contentTypeJSON}, body: string(body), accepts: accepts}, err
}

func newNtfyRequest(s types.Service, message string) (request, error) {
	c := s.(*ntfy.Service).Config
	header := map[string]string{"Content-Type": contentTypeText}
	for name, value := range map[string]string{
		"Title": c.Title, "Priority": c.Priority.String(), "Tags": strings.Join(c.Tags, ","), "Delay": c.Delay, "Actions": strings.Join(c.Actions, ";"),
		"Click": c.Click, "Attach": c.Attach, "X-Icon": c.Icon, "Filename": c.Filename, "Email": c.Email,
	} {
		if value != "" {
			header[name] = value
		}
	}
	if !c.Cache {
		header["Cache"] = "no"
	}
	if !c.Firebase {
		header["Firebase"] = "no"
	}
	if c.Username != "" || c.Password != "" {
		header["Authorization"] = "Basic " + base64.StdEncoding.EncodeToString([]byte(c.Username+":"+c.Password))
	}
	return request{
		url:           c.GetAPIURL(),
		header:        header,
		body:          message,
		direct:        true,
		insecure:      c.DisableTLSVerification,
		plainHTTPHint: " (add ?scheme=http to the URL)",
		accepts:       json.Valid,
	}, nil
}

func newPushoverRequest(s types.Service, message string) (request, error) {
	c := s.(*pushover.Service).Config
	form := url.Values{
		"token":    {c.Token},
		"user":     {c.User},
		"device":   {strings.Join(c.Devices, ",")},
		"message":  {message},
		"priority": {strconv.Itoa(int(c.Priority))},
	}
	if c.Title != "" {
		form.Set("title", c.Title)
	}
	if c.Priority == 2 { // emergency priority: repeat every minute until acknowledged, for as long as Pushover allows
		form.Set("retry", "60")
		form.Set("expire", "10800")
	}
	accepts := func(body []byte) bool {
		var response struct {
			Status int `json:"status"`
		}
		return json.Unmarshal(body, &response) == nil && response.Status == 1
	}
	return request{
		url:     "https://api.pushover.net/1/messages.json",
		header:  map[string]string{"Content-Type": contentTypeForm},
		body:    form.Encode(),
		accepts: accepts,
	}, nil
}

func newGotifyRequest(s types.Service, message string) (request, error) {
	c := s.(*gotify.Service).Config
	at := url.URL{Scheme: "https", Host: c.Host}
	if c.DisableTLS {
		at.Scheme = "http"
	}
	if display, _ := c.Extras["client::display"].(map[string]any); display["contentType"] == "text/markdown" {
		message = markdownEscaper.Replace(message)
	}
	payload := gotify.MessageRequest{Message: message, Title: c.Title, Priority: c.Priority, Extras: c.Extras}
	l, err := newJSONRequest(at.JoinPath(c.Path, "message").String(), payload, json.Valid)
	l.header["X-Gotify-Key"] = c.Token
	l.direct, l.insecure = true, c.InsecureSkipVerify
	l.plainHTTPHint = " (add ?disabletls=yes to the URL)"
	return l, err
}

func newDiscordRequest(s types.Service, message string) (request, error) {
	c := s.(*discord.Service).Config
	l := request{url: discord.CreatePostURLFromConfig(c), header: map[string]string{"Content-Type": contentTypeJSON}, body: message}
	if c.JSON {
		return l, nil
	}
	payload, err := discord.CreatePayloadFromItems(discord.CreateItemsFromPlain(markdownEscaper.Replace(message), c.SplitLines)[0], c.Title, c.LevelColors())
	if err != nil {
		return l, err
	}
	payload.Username, payload.AvatarURL = c.Username, c.Avatar
	return newJSONRequest(l.url, struct {
		discord.WebhookPayload
		Mentions map[string][]string `json:"allowed_mentions"`
	}{payload, map[string][]string{"parse": {}}}, nil) // disable all mentions
}

func newSlackRequest(s types.Service, message string) (request, error) {
	c := s.(*slack.Service).Config
	accepts := func(body []byte) bool { return len(body) == 0 || string(body) == "ok" }
	l, err := newJSONRequest(c.Token.WebhookURL(), slack.CreateJSONPayload(c, slackEscaper.Replace(message)), accepts)
	if c.Token.IsAPIToken() {
		l.url, l.header["Authorization"], l.accepts = "https://slack.com/api/chat.postMessage", c.Token.Authorization(), isOKResponse
	}
	return l, err
}

func newTelegramRequest(s types.Service, message string) (request, error) {
	c := s.(*telegram.Service).Config
	chat, thread, _ := strings.Cut(c.Chats[0], ":")       // ParseServices creates one service per chat
	message = strings.ReplaceAll(message, "@", "@\u2060") // in every parse mode, Telegram notifies a group member who is mentioned with @
	payload := telegram.SendMessagePayload{Text: message, ID: chat, DisableNotification: !c.Notification, DisablePreview: !c.Preview}
	if id, err := strconv.Atoi(thread); err == nil {
		payload.MessageThreadID = &id
	}
	if c.Title != "" { // without a title, send plain text regardless of the URL's mode, because Telegram rejects unescaped Markdown
		payload.ParseMode, payload.Text = "HTML", "<b>"+html.EscapeString(c.Title)+"</b>\n"+html.EscapeString(message)
	}
	return newJSONRequest("https://api.telegram.org/bot"+c.Token+"/sendMessage", payload, isOKResponse)
}

func newWebhookRequest(s types.Service, message string) (request, error) {
	hook := s.(*generic.Service)
	c := hook.Config
	payload, err := hook.GetPayload(c, types.Params{c.MessageKey: message})
	if err != nil {
		return request{}, err
	}
	body, err := io.ReadAll(payload)
	kind := c.ContentType
	if c.Template == "" {
		kind = "text/plain"
	}
	header := map[string]string{"Content-Type": kind, "Accept": kind}
	for name, values := range c.GetURL().Query() {
		if name, ok := strings.CutPrefix(name, "@"); ok {
			header[name] = values[0]
		}
	}
	return request{
		method:        c.RequestMethod,
		url:           c.WebhookURL().String(),
		header:        header,
		body:          string(body),
		plainHTTPHint: " (use a URL that starts with generic+http://)",
	}, err
}

// isOKResponse reports whether a Slack or Telegram response body indicates success.
func isOKResponse(body []byte) bool {
	var response struct {
		OK bool `json:"ok"`
	}
	return json.Unmarshal(body, &response) == nil && response.OK
}
