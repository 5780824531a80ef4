package notify

import (
	"context"
	"errors"
	"fmt"
	"net/textproto"
	"strings"
	"time"

	"github.com/nicholas-fedor/shoutrrr/pkg/services/email/smtp"
	"github.com/nicholas-fedor/shoutrrr/pkg/types"
)

// mailTimeout limits a delivery to a mail server. Some servers delay unknown senders for minutes.
const mailTimeout = 5 * time.Minute

// newMailService returns Shoutrrr's SMTP service with a template that escapes the message. Without the
// template, a URL with usehtml=yes would send the message as raw HTML.
func newMailService() types.Service {
	s := &smtp.Service{}
	_ = s.SetTemplateString("HTML", "<pre>{{html .message}}</pre>") // cannot fail, because the template is valid
	return s
}

// sendMail sends a message by email through Shoutrrr.
func (s *Service) sendMail(ctx context.Context, message string) *failure {
	ctx, cancel := context.WithTimeout(ctx, mailTimeout)
	defer cancel()
	params, sent := types.Params{}, make(chan error, 1)
	if s.title != "" {
		params["title"] = s.title
	}
	go func() {
		defer func() {
			if recovered := recover(); recovered != nil { // a panic would also crash the next monitor, which retries the message
				sent <- fmt.Errorf("internal error: %v", recovered)
			}
		}()
		sent <- s.sender.Send(message, &params)
	}()
	select {
	case err := <-sent:
		return classifyMailError(err)
	case <-ctx.Done():
		return &failure{reason: "no answer", unconfirmed: true}
	}
}

// classifyMailError converts a Shoutrrr error to a failure. It returns nil if the server has accepted the
// message.
func classifyMailError(err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok || err == nil {
		return f
	}
	reason := err.Error()
	refused := strings.Contains(reason, "error sending message to recipient")
	if strings.Contains(reason, "error closing session") && !refused {
		return nil // the server closed the connection after accepting the message
	}
	reply, _ := errors.AsType[*textproto.Error](err)
	if reply != nil {
		reason = reply.Error()
	}
	return &failure{
		reason: reason, permanent: reply != nil && reply.Code >= 500, // a permanent failure (RFC 5321, 4.2.1)
		unconfirmed: reply == nil && strings.Contains(reason, "error closing message stream"),
	}
}
