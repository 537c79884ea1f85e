package webhook

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/knownhosts"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/webproxy"
	"posthouse/appliance/monitor/alertmail"
	"posthouse/mesh/textfit"
)

// postTimeout is short, because the other candidates wait for their turn meanwhile.
const postTimeout = 10 * time.Second

// payload is the body of a call. Its fields avoid the names that Slack and Mattermost interpret, except for text.
type payload struct {
	Text     string    `json:"text"`
	State    string    `json:"state"`
	Name     string    `json:"name"`
	About    string    `json:"about"`
	Severity string    `json:"severity"`
	Office   string    `json:"office"`
	Since    time.Time `json:"since,omitzero"`
	Summary  string    `json:"summary"`
	Next     string    `json:"next"`
	Company  string    `json:"company"`
	URL      string    `json:"url"`

	plain string // Text without the escapes and the URL
}

func (s *Service) payloadOf(a alertmail.Alert) payload {
	words := s.h.Company.Language().WithOfficeNames(s.h.Company.State().OfficeDisplayName)
	line := func(m *phrase.Message) string { return strings.Join(strings.Fields(words.Render(m)), " ") }
	p := payload{State: "firing", Name: a.Name, About: a.Subject, Severity: a.Severity.String(), Office: a.Office, Since: a.Since.UTC(),
		Summary: line(a.TextPhrase()), Next: line(a.NextPhrase()), Company: s.h.Company.Name(),
		URL: "https://" + knownhosts.ConsoleHost(s.h) + "/"}
	text := strings.TrimSpace(p.Summary + "\n" + p.Next)
	if a.IsResolved {
		p.State, p.Next, text = "resolved", "", line(phrase.New("Resolved: %v", a.TextPhrase()))
	}
	p.plain = text
	return p
}

// shortened returns p with Text set, and with texts of at most length characters.
func (p payload) shortened(format string, length int) payload {
	p.plain = textfit.Shorten(p.plain, length)
	if format != formatJSON { // programs read these fields
		p.Summary = textfit.Shorten(p.Summary, length)
		p.Next = textfit.Shorten(p.Next, length)
	}

	// In Slack, angle brackets make links and mentions, and alerts can quote other servers.
	p.Text = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(p.plain) + "\n" + p.URL
	return p
}

// post calls the webhook once.
func (s *Service) post(ctx context.Context, u *url.URL, a alertmail.Alert) error {
	format := s.formatOf(u)
	body, header, err := encodeToFit(format, u, s.payloadOf(a))
	if err != nil {
		return err
	}

	if format == formatDiscord { // otherwise it reports no error for a message that it has not saved
		query := u.Query()
		query.Set("wait", "true")
		u = new(*u)
		u.RawQuery = query.Encode()
	}
	return call(ctx, s.h, http.MethodPost, u, header, body)
}

// call makes one request. The error never contains more of the URL than the host.
func call(ctx context.Context, h part.Host, method string, u *url.URL, header http.Header, body []byte) error {
	ctx, cancel := context.WithTimeout(ctx, postTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, u.String(), bytes.NewReader(body))
	if err != nil {
		return errors.New("invalid URL")
	}
	r.Header = header
	if password, _ := u.User.Password(); u.User != nil {
		r.SetBasicAuth(u.User.Username(), password)
	}
	// Unlike a client, a transport neither follows redirects nor quotes the URL in errors.
	transport := &http.Transport{DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10, TLSHandshakeTimeout: postTimeout,
		TLSClientConfig:        &tls.Config{Time: h.Env.Now},
		Proxy:                  webproxy.Select(h),
		OnProxyConnectResponse: webproxy.CheckResponse,
		// The transport's own context outlives the request.
		DialContext: func(_ context.Context, network, address string) (net.Conn, error) {
			return h.Env.DialSearch(ctx, network, address)
		}}
	response, err := transport.RoundTrip(r)
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return fmt.Errorf("no response within %v", postTimeout)
	case errors.As(err, new(net.Error)), errors.As(err, new(*tls.CertificateVerificationError)), errors.Is(err, webproxy.ErrRefused):
		return err
	default: // the error may quote a response that repeats the request
		return errors.New("no valid HTTP response")
	}
	defer response.Body.Close()
	return checkResponseOf(u, response, h.Now())
}
