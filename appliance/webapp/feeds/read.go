package feeds

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/charset"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/safehttp"
	"posthouse/appliance/webapp/internet"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
	"posthouse/transport"
)

const (
	// maxFile exceeds the largest feeds in use: those of whole sports leagues have a few megabytes.
	maxFile = 20 << 20 // bytes
	// readLimit is how long a server may take. Some generate the file for each request.
	readLimit  = 30 * time.Second
	maxAddress = 2000 // bytes
	// userAgent starts like a browser's, because Microsoft 365 redirects all other clients to an error page. Every server gets it,
	// since short links and companies' own host names lead there too.
	userAgent = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/143.0.0.0 Safari/537.36 Posthouse"
)

// problem is the reason why a feed cannot be fetched. Its name is stored, so it must not change.
type problem struct {
	name  string
	about string // such as the host
}

// Error returns the name of the problem, followed by what it concerns, such as the host.
func (p *problem) Error() string { return p.name + " " + p.about }

// The names of problems. In their texts, %s stands for problem.about.
const (
	noAddress = "address"
	noHost    = "host"
	inside    = "inside"
	away      = "away"
	offline   = "offline"
	unsafe    = "certificate"
	closed    = "closed"
	gone      = "gone"
	failed    = "failed"
	webPage   = "page"
	noFile    = "file"
	tooLarge  = "large"
	tooMany   = "many"
	noRoom    = "room"
)

var texts = map[string]string{
	noAddress: i18n.Text("This is not a calendar URL. Enter one that starts with https:// or webcal://."),
	noHost:    i18n.Text("The server %s was not found."),
	inside:    i18n.Text("%s is not on the public Internet. You can subscribe only to publicly reachable calendars."),
	away:      i18n.Text("The server %s is not responding."),
	offline:   i18n.Text("Your office has no Internet connection."),
	unsafe:    i18n.Text("The certificate for %s is not valid."),
	closed:    i18n.Text("The server %s requires a password for this calendar. Use the calendar’s public or secret address instead."),
	gone:      i18n.Text("The server %s has no calendar at this URL."),
	failed:    i18n.Text("The server %s cannot provide the calendar right now."),
	webPage:   i18n.Text("This is a web page, not a calendar. Look on that page for “Subscribe” or a link that ends in .ics."),
	noFile:    i18n.Text("The server %s returned an invalid or incomplete calendar."),
	tooLarge:  i18n.Text("This calendar exceeds the limit of 20 MB or 50,000 events."),
	tooMany:   i18n.Text("You have reached the maximum number of calendars. Remove one first."),
	noRoom:    i18n.Text("The calendar could not be saved because the disk is full."),
}

// say returns the message for a stored problem.
func say(l *i18n.Language, name, about string) string {
	text := cmp.Or(texts[name], texts[failed])
	if !strings.Contains(text, "%s") {
		return l.T(text)
	}
	return l.T(text, about)
}

// parseAddress parses a pasted URL. The scheme webcal stands for either http or https.
func parseAddress(text string) (*url.URL, error) {
	text = strings.TrimSpace(text)
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err != nil || len(text) > maxAddress || !strings.Contains(u.Hostname(), ".") && !strings.Contains(u.Hostname(), ":") {
		return nil, &problem{name: noAddress}
	}
	switch u.Scheme = strings.ToLower(u.Scheme); u.Scheme {
	case "webcal", "webcals":
		u.Scheme = "https"
	case "http", "https":
	default:
		return nil, &problem{name: noAddress}
	}
	u.Fragment = ""
	return u, checkPort(u)
}

// hostOf returns the host name to show in messages.
func hostOf(address string) string {
	if u, err := url.Parse(address); err == nil {
		return u.Hostname()
	}
	return ""
}

// checkPort rejects the well-known ports of services other than HTTP.
func checkPort(u *url.URL) error {
	if p, err := strconv.Atoi(cmp.Or(u.Port(), "443")); err != nil || p < 1024 && p != 80 && p != 443 {
		return &problem{name: noAddress}
	}
	return nil
}

// get requests a feed from its server. Its error is a *problem.
func (f *Feeds) get(ctx context.Context, x *calendars.Feed) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, x.Address, nil)
	if err != nil {
		return nil, &problem{name: noAddress}
	}
	r.Header.Set("User-Agent", userAgent)
	r.Header.Set("Accept", "text/calendar, */*;q=0.5")
	if x.ETag != "" {
		r.Header.Set("If-None-Match", x.ETag)
	}
	if x.Modified != "" {
		r.Header.Set("If-Modified-Since", x.Modified)
	}
	client := http.Client{Transport: f.transport, CheckRedirect: func(r *http.Request, before []*http.Request) error {
		r.Header.Del("Referer") // the address may be a secret
		if len(before) >= 10 {
			return errors.New("too many redirects")
		}
		return checkPort(r.URL)
	}}
	w, err := client.Do(r)
	if err != nil {
		return nil, f.classify(err, r.URL.Hostname())
	}
	return w, nil
}

// fetch downloads a user's feed and stores the server's validators in x. It returns nil if the feed
// has not changed.
func (f *Feeds) fetch(ctx context.Context, m mesh.MailboxID, x *calendars.Feed) (*ical.File, error) {
	select {
	case f.free <- struct{}{}:
		defer func() { <-f.free }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	w, err := f.get(ctx, x)
	if p, ok := errors.AsType[*problem](err); ok && (p.name == away || p.name == offline || p.name == noHost) {
		if other := f.fetchElsewhere(ctx, m, x); other != nil {
			w, err = other, nil
		}
	}
	if err != nil {
		return nil, err
	}
	host := hostOf(x.Address)
	defer w.Body.Close()
	switch c := w.StatusCode; {
	case c == http.StatusNotModified:
		return nil, nil
	case c == http.StatusUnauthorized, c == http.StatusForbidden:
		return nil, &problem{closed, host}
	case c == http.StatusNotFound, c == http.StatusGone:
		return nil, &problem{gone, host}
	case c != http.StatusOK:
		return nil, &problem{failed, host}
	}
	data, err := io.ReadAll(io.LimitReader(w.Body, maxFile+1))
	switch {
	case err != nil:
		return nil, f.classify(err, host)
	case len(data) > maxFile:
		return nil, &problem{name: tooLarge}
	}
	kind, params, _ := mime.ParseMediaType(w.Header.Get("Content-Type"))
	file, err := ical.ReadFile([]byte(charset.Decode(data, params["charset"]).Text))
	if err != nil {
		start := bytes.ToLower(bytes.TrimSpace(data[:min(len(data), 1000)]))
		if kind == "text/html" || bytes.HasPrefix(start, []byte("<!doctype html")) || bytes.HasPrefix(start, []byte("<html")) {
			return nil, &problem{name: webPage}
		}
		return nil, &problem{noFile, host}
	}
	x.ETag, x.Modified = validator(w.Header.Get("ETag")), validator(w.Header.Get("Last-Modified"))
	return file, nil
}

// validator returns an ETag or Last-Modified value to store, or "" if it is unreasonably long.
func validator(header string) string {
	if len(header) > 500 {
		return ""
	}
	return header
}

// classify turns a failed request into a *problem. It removes the URL, which may be a secret, from the errors of package http.
func (f *Feeds) classify(err error, host string) error {
	if x, ok := errors.AsType[*problem](err); ok {
		return x
	}
	if x, ok := errors.AsType[*url.Error](err); ok {
		err = x.Err
	}
	dns, unknown := errors.AsType[*net.DNSError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case errors.Is(err, safehttp.ErrNoPublicAddress):
		return &problem{inside, host}
	case internet.IsOffline(f.h.Offices.View()):
		return &problem{name: offline}
	case untrusted:
		return &problem{unsafe, host}
	case unknown && dns.IsNotFound:
		return &problem{noHost, host}
	}
	f.h.Log.Info("cannot fetch subscribed calendar", "host", host, "err", err)
	return &problem{away, host}
}

// read refreshes a subscription and records the result. Its error is a *problem or comes from the store.
func (f *Feeds) read(ctx context.Context, m mesh.MailboxID, id string, x calendars.Feed) (changed int, err error) {
	file, err := f.fetch(ctx, m, &x)
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	now := f.h.Now().Truncate(time.Second)
	x.Tried = now
	if err == nil {
		done := x
		done.Read, done.Since, done.Problem, done.About = now, time.Time{}, "", ""
		if file == nil {
			return 0, f.h.Store.Calendars().Tried(ctx, m, id, done)
		}
		changed, err = f.h.Store.Calendars().Fill(ctx, m, id, file, done)
		err = full(err)
	}
	p, ok := errors.AsType[*problem](err)
	if !ok {
		return changed, err
	}
	if x.Problem, x.About = p.name, p.about; file != nil { // it was stored only in part
		x.ETag, x.Modified = "", ""
	}
	if x.Since.IsZero() {
		x.Since = now
	}
	return changed, errors.Join(err, f.h.Store.Calendars().Tried(ctx, m, id, x))
}

// full turns an error of the store into a *problem if the user can act on it.
func full(err error) error {
	switch {
	case errors.Is(err, calendars.ErrTooMany):
		return &problem{name: tooLarge}
	case errors.Is(err, transport.ErrNoSpace):
		return &problem{name: noRoom}
	case err != nil:
		return fmt.Errorf("store calendar events: %w", err)
	}
	return nil
}
