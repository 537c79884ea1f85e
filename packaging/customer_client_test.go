package packaging

import (
	"context"
	"crypto/tls"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"
	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"posthouse/simtest/testnet"
)

// clientTimeout bounds one session of a client. Thunderbird gives up after 100 seconds.
const clientTimeout = 100 * time.Second

// client is a user's mail and calendar client. It knows only what autoconfig gave it, and trusts only the public CA.
type client struct {
	address  string
	computer testnet.Computer
	tls      *tls.Config
	settings struct {
		IMAP       serverSettings `xml:"emailProvider>incomingServer"`
		Submission serverSettings `xml:"emailProvider>outgoingServer"`
	}
}

type serverSettings struct {
	Host string `xml:"hostname"`
	Port string `xml:"port"`
}

// setUpClient sets up the client of an office's user at the desk there. It first waits until users are given the name of the
// local DNS entry, with a trusted certificate, as the README says.
func (c *customer) setUpClient(o *office) client {
	c.t.Helper()
	cl := client{address: o.user, computer: o.desk, tls: &tls.Config{RootCAs: c.ca.Roots}}
	c.waitUntil(o.user+" has set up a client", func() error {
		if err := cl.autoconfigure(); err != nil {
			return err
		}
		if given := cl.settings.IMAP.Host; given != o.localName {
			return fmt.Errorf("autoconfig gives %s, but the local DNS has %s", given, o.localName)
		}
		_, err := cl.subjects()
		return err
	})
	return cl
}

// waitUntil repeats try until it succeeds, and logs that. After waitTimeout, the test fails with the last error.
func (c *customer) waitUntil(what string, try func() error) {
	c.t.Helper()
	end := time.Now().Add(waitTimeout)
	reported := ""
	for err := try(); err != nil; err = try() {
		if time.Now().After(end) {
			c.t.Fatalf("%s: not within %s: %v", what, waitTimeout, err)
		}
		if err.Error() != reported {
			reported = err.Error()
			c.logStep("not yet: %s", reported)
		}
		<-time.After(time.Second)
	}
	c.logStep("%s", what)
}

// at returns the same client after its user has taken it to another network.
func (cl client) at(computer testnet.Computer) client {
	cl.computer = computer
	return cl
}

func (cl *client) autoconfigure() error {
	target := "https://autoconfig." + customerDomain + "/mail/config-v1.1.xml?emailaddress=" + url.QueryEscape(cl.address)
	request, err := http.NewRequest(http.MethodGet, target, nil)
	if err != nil {
		return err
	}
	_, body, err := cl.do(request)
	if err != nil {
		return err
	}
	return xml.Unmarshal(body, &cl.settings)
}

func (cl client) dial(server serverSettings) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()
	conn, err := cl.computer.Dial(ctx, "tcp", net.JoinHostPort(server.Host, server.Port))
	if err != nil {
		return nil, err
	}
	time.AfterFunc(clientTimeout, func() { conn.Close() }) // the libraries set their own, longer deadlines

	config := cl.tls.Clone()
	config.ServerName = server.Host
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("connect to %s: %w", server.Host, err)
	}
	return secured, nil
}

// subjects returns the subjects of the messages in the Inbox.
func (cl client) subjects() ([]string, error) {
	conn, err := cl.dial(cl.settings.IMAP)
	if err != nil {
		return nil, err
	}
	session := imapclient.New(conn, nil)
	defer session.Close()
	if err := session.Login(cl.address, customerPassword).Wait(); err != nil {
		return nil, err
	}
	inbox, err := session.Select("INBOX", nil).Wait()
	if err != nil || inbox.NumMessages == 0 {
		return nil, err
	}

	all := imap.SeqSet{{Start: 1, Stop: inbox.NumMessages}}
	messages, err := session.Fetch(all, &imap.FetchOptions{Envelope: true}).Collect()
	var subjects []string
	for _, message := range messages {
		subjects = append(subjects, message.Envelope.Subject)
	}
	return subjects, err
}

// send submits a message.
func (cl client) send(to, subject string) error {
	conn, err := cl.dial(cl.settings.Submission)
	if err != nil {
		return err
	}
	session := smtp.NewClient(conn)
	defer session.Close()
	if err := session.Auth(sasl.NewPlainClient("", cl.address, customerPassword)); err != nil {
		return err
	}
	return session.SendMail(cl.address, []string{to}, composeMessage(cl.address, to, subject))
}

func composeMessage(from, to, subject string) io.Reader {
	now := time.Now()
	_, domain, _ := strings.Cut(from, "@")
	const format = "From: <%s>\r\nTo: <%s>\r\nSubject: %s\r\nDate: %s\r\nMessage-ID: <%d@%s>\r\n" +
		"MIME-Version: 1.0\r\nContent-Type: text/plain\r\n\r\nHello, this is a short message.\r\n"
	return strings.NewReader(fmt.Sprintf(format, from, to, subject, now.Format(time.RFC1123Z), now.UnixNano(), domain))
}

// sendFromOutside has the user of example.net send a message. Postfix finds its way by the MX records.
func (c *customer) sendFromOutside(to, subject string) {
	c.t.Helper()
	if err := submitOutside(to, subject); err != nil {
		c.t.Fatal(err)
	}
}

func submitOutside(to, subject string) error {
	session, err := smtp.Dial(testnet.PostfixAddress + ":25")
	if err != nil {
		return err
	}
	defer session.Close()
	return session.SendMail(testnet.PostfixUser, []string{to}, composeMessage(testnet.PostfixUser, to, subject))
}

// waitForMail waits until a client finds a message in its Inbox.
func (c *customer) waitForMail(cl client, subject string) {
	c.t.Helper()
	c.waitForSubjects(cl.address, cl.subjects, subject)
}

// waitForMailOutside waits until Postfix has delivered messages, which must have a DKIM signature.
func (c *customer) waitForMailOutside(wanted ...string) {
	c.t.Helper()
	list := func() (subjects []string, _ error) {
		for _, header := range c.network.PostfixMail() {
			subject := header.Get("Subject")
			if slices.Contains(wanted, subject) && header.Get("DKIM-Signature") == "" {
				c.t.Errorf("%q has left the company without a DKIM signature", subject)
			}
			subjects = append(subjects, subject)
		}
		return subjects, nil
	}
	c.waitForSubjects(testnet.PostfixUser, list, wanted...)
}

// waitForSubjects waits until list returns each wanted subject, which it must do only once.
func (c *customer) waitForSubjects(recipient string, list func() ([]string, error), wanted ...string) {
	c.t.Helper()
	c.waitUntil(fmt.Sprintf("%s has %q", recipient, wanted), func() error {
		subjects, err := list()
		if err != nil {
			return err
		}
		for _, subject := range wanted {
			first := slices.Index(subjects, subject)
			if first < 0 {
				return fmt.Errorf("%s lacks %q, and has only %q", recipient, subject, subjects)
			}
			if slices.Contains(subjects[first+1:], subject) {
				c.t.Errorf("%s has %q twice", recipient, subject)
			}
		}
		return nil
	})
}

// do sends a request without following a redirect. A status of 400 or above is an error.
func (cl client) do(request *http.Request) (*http.Response, []byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()
	transport := &http.Transport{DialContext: cl.computer.Dial, TLSClientConfig: cl.tls, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request.WithContext(ctx))
	if err != nil {
		return nil, nil, fmt.Errorf("%s %s: %w", request.Method, request.URL, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusBadRequest {
		err = fmt.Errorf("%s %s: %s: %s", request.Method, request.URL, response.Status, body)
	}
	return response, body, err
}

// dav sends a request as the user. Unlike http.Client, it keeps the method after a redirect.
func (cl client) dav(method string, target *url.URL, header http.Header, body string) (final *url.URL, answer []byte, err error) {
	const maxRedirects = 3
	for range maxRedirects {
		request := &http.Request{Method: method, URL: target, Header: header, Body: io.NopCloser(strings.NewReader(body))}
		request.ContentLength = int64(len(body))
		request.SetBasicAuth(cl.address, customerPassword)
		response, answer, err := cl.do(request)
		if err != nil || response.StatusCode < http.StatusMultipleChoices {
			return target, answer, err
		}
		if target, err = target.Parse(response.Header.Get("Location")); err != nil {
			return nil, nil, err
		}
	}
	return nil, nil, errors.New("too many redirects to " + target.String())
}

// davResource holds the properties that lead to a user's calendar.
type davResource struct {
	Href      string    `xml:"href"`
	Principal string    `xml:"propstat>prop>current-user-principal>href"`
	Home      string    `xml:"propstat>prop>calendar-home-set>href"`
	Calendar  *struct{} `xml:"propstat>prop>resourcetype>calendar"`
}

// findCalendar discovers the user's first calendar at the host of the mail settings (RFC 6764 section 6).
func (cl client) findCalendar() (*url.URL, error) {
	const query = `<propfind xmlns="DAV:"><prop><current-user-principal/><resourcetype/>` +
		`<calendar-home-set xmlns="urn:ietf:params:xml:ns:caldav"/></prop></propfind>`
	steps := []struct {
		depth string
		next  func(davResource) string
	}{
		{"0", func(r davResource) string { return r.Principal }},
		{"0", func(r davResource) string { return r.Home }},
		{"1", func(r davResource) string {
			if r.Calendar == nil {
				return ""
			}
			return r.Href
		}},
	}

	target := &url.URL{Scheme: "https", Host: cl.settings.IMAP.Host, Path: "/.well-known/caldav"}
	for _, step := range steps {
		base, answer, err := cl.dav("PROPFIND", target, http.Header{"Depth": {step.depth}, "Content-Type": {"application/xml"}}, query)
		if err != nil {
			return nil, err
		}
		var result struct {
			Resources []davResource `xml:"response"`
		}
		if err := xml.Unmarshal(answer, &result); err != nil {
			return nil, err
		}
		i := slices.IndexFunc(result.Resources, func(r davResource) bool { return step.next(r) != "" })
		if i < 0 {
			return nil, fmt.Errorf("%s does not lead to a calendar: %s", base, answer)
		}
		if target, err = base.Parse(step.next(result.Resources[i])); err != nil {
			return nil, err
		}
	}
	return target, nil
}

// addEvent stores an event whose title and UID are name.
func (cl client) addEvent(name string) error {
	calendar, err := cl.findCalendar()
	if err != nil {
		return err
	}
	const format = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:-//test//EN\r\nBEGIN:VEVENT\r\nUID:%[1]s\r\nSUMMARY:%[1]s\r\n" +
		"DTSTAMP:%[2]s\r\nDTSTART:%[2]s\r\nDURATION:PT1H\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
	event := fmt.Sprintf(format, name, time.Now().UTC().Format("20060102T150405Z"))
	_, _, err = cl.dav(http.MethodPut, calendar.JoinPath(name+".ics"), http.Header{"Content-Type": {"text/calendar"}}, event)
	return err
}

// readEvent returns an error unless the calendar has an event of addEvent.
func (cl client) readEvent(name string) error {
	calendar, err := cl.findCalendar()
	if err != nil {
		return err
	}
	const query = `<calendar-query xmlns="urn:ietf:params:xml:ns:caldav"><prop xmlns="DAV:">` +
		`<calendar-data xmlns="urn:ietf:params:xml:ns:caldav"/></prop><filter><comp-filter name="VCALENDAR"/></filter></calendar-query>`
	_, events, err := cl.dav("REPORT", calendar, http.Header{"Depth": {"1"}, "Content-Type": {"application/xml"}}, query)
	if err == nil && !strings.Contains(string(events), "SUMMARY:"+name) {
		return fmt.Errorf("the calendar of %s lacks %s: %s", cl.address, name, events)
	}
	return err
}
