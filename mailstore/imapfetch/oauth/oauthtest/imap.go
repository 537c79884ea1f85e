package oauthtest

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// imapSession is a connection to a provider's IMAP server, where each user has only an inbox.
type imapSession struct {
	p       *Providers
	address string
	lines   chan string
	out     *bufio.Writer
	user    string // "" before authentication
	expires time.Time
}

func (p *Providers) serveIMAP(conn net.Conn, address string) {
	s := &imapSession{p: p, address: address, lines: make(chan string, 256), out: bufio.NewWriter(conn)}
	s.send(s.either("* OK The Microsoft Exchange IMAP4 service is ready.", "* OK Gimap ready for requests"))
	if s.out.Flush() != nil {
		return
	}
	ended := make(chan struct{})
	defer close(ended)
	go func() { // reads ahead, so that a client can pipeline commands over an unbuffered connection
		defer close(s.lines)
		for in := bufio.NewScanner(conn); in.Scan(); {
			select {
			case s.lines <- in.Text():
			case <-ended:
				return
			}
		}
	}()
	for line := range s.lines {
		tag, command, _ := strings.Cut(line, " ")
		status, isLast := s.execute(command)
		if status != "" {
			s.send(tag + " " + status)
		}
		if s.out.Flush() != nil || isLast {
			return
		}
	}
}

func (s *imapSession) send(line string) { s.out.WriteString(line + "\r\n") }

func (s *imapSession) either(microsoft, google string) string {
	if s.address == MicrosoftIMAP {
		return microsoft
	}
	return google
}

func (s *imapSession) challenge(text string) string {
	s.send("+ " + text)
	s.out.Flush()
	return <-s.lines
}

// execute returns the tagged response, if any, and whether the connection ends.
func (s *imapSession) execute(command string) (status string, isLast bool) {
	s.p.mu.Lock()
	inbox, throttled := s.p.inboxes[s.user], time.Until(s.p.throttledUntil)
	s.p.mu.Unlock()
	switch verb, arguments, _ := strings.Cut(command, " "); {
	case verb == "LOGOUT":
		s.send("* BYE closing")
		return "OK done", true
	case verb == "CAPABILITY":
		s.send("* CAPABILITY IMAP4rev1 AUTH=XOAUTH2 SASL-IR NAMESPACE")
	case verb == "LOGIN":
		return s.either("NO LOGIN failed.", "NO [AUTHENTICATIONFAILED] Invalid credentials (Failure)"), false
	case command == "AUTHENTICATE XOAUTH2":
		return s.authenticate(s.challenge("")), false
	case s.user == "":
		return "BAD Command received in Invalid state.", false
	case time.Now().After(s.expires):
		s.send(s.either("* BYE Session invalidated - AccessTokenExpired", "* BYE Session expired, please login again."))
		return "", true
	case verb == "NOOP":
	case verb == "NAMESPACE":
		s.send(`* NAMESPACE (("" "/")) NIL NIL`)
	case verb == "LIST":
		s.send(`* LIST (\HasNoChildren) "/" INBOX`)
	case command == `EXAMINE "INBOX"`:
		s.send(fmt.Sprintf("* %d EXISTS\r\n* OK [UIDVALIDITY 14] valid\r\n* OK [UIDNEXT %d] next", len(inbox), len(inbox)+1))
	case strings.HasPrefix(command, "UID FETCH ") && throttled > 0:
		return s.either(fmt.Sprintf("BAD Request is throttled. Suggested Backoff Time: %d milliseconds", throttled.Milliseconds()),
			"NO [OVERQUOTA] Account exceeded command or bandwidth limits."), true
	case strings.HasPrefix(command, "UID FETCH "):
		set, items, _ := strings.Cut(strings.TrimPrefix(arguments, "FETCH "), " ")
		s.fetch(inbox, set, items)
	default:
		return "BAD Unknown command", false
	}
	return "OK done", false
}

var xoauth2 = regexp.MustCompile("^user=([^\x01]+)\x01auth=Bearer ([^\x01]+)\x01\x01$")

func (s *imapSession) authenticate(response string) (status string) {
	decoded, _ := base64.StdEncoding.DecodeString(response)
	m := xoauth2.FindStringSubmatch(string(decoded))
	if m == nil {
		return "BAD Invalid SASL argument."
	}
	user := strings.ToLower(m[1])
	s.p.mu.Lock()
	g, exists := s.p.tokens[m[2]], s.p.inboxes[user] != nil
	s.p.mu.Unlock()
	if exists && g.server == s.address && (g.user == "" || g.user == user) && time.Now().Before(g.expires) {
		s.user, s.expires = user, g.expires
		return "OK AUTHENTICATE completed."
	}
	if s.address == MicrosoftIMAP {
		return "NO AUTHENTICATE failed."
	}
	if s.challenge(base64.StdEncoding.EncodeToString([]byte(`{"status":"401","schemes":"bearer","scope":"https://mail.google.com/"}`))) != "" {
		return "BAD Invalid SASL argument."
	}
	return "NO [AUTHENTICATIONFAILED] Invalid credentials (Failure)"
}

func (s *imapSession) fetch(inbox []string, set, items string) {
	number := func(text string) int {
		if n, err := strconv.Atoi(text); err == nil {
			return n
		}
		return len(inbox) // "*"
	}
	for part := range strings.SplitSeq(set, ",") {
		ends := strings.Split(part, ":")
		a, b := number(ends[0]), number(ends[len(ends)-1])
		for uid := max(min(a, b), 1); uid <= min(max(a, b), len(inbox)); uid++ {
			text := inbox[uid-1]
			line := fmt.Sprintf(`* %d FETCH (UID %[1]d FLAGS () INTERNALDATE "%s" RFC822.SIZE %d`, uid,
				time.Date(1999, 3, 1, 0, uid, 0, 0, time.UTC).Format("02-Jan-2006 15:04:05 -0700"), len(text))
			if _, rest, ok := strings.Cut(items, "BODY.PEEK["); ok {
				section, _, _ := strings.Cut(rest, "]")
				if header, _, ok := strings.Cut(text, "\r\n\r\n"); ok && section != "" {
					text = header + "\r\n\r\n"
				}
				line += fmt.Sprintf(" BODY[%s] {%d}\r\n%s", section, len(text), text)
			}
			s.send(line + ")")
		}
	}
}
