// Package providertest imitates an inbox at a mail provider, with the faults of real ones. It works inside a synctest
// bubble. Only tests and the simulator import it.
package providertest

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Inbox is served by POP3 and IMAP, with IDs that the test chooses. Its fields may be used between sessions, or in Locked.
type Inbox struct {
	TLS      *tls.Config
	Sessions sync.WaitGroup // those of Dial
	// Delay precedes each response.
	Delay time.Duration

	mu       sync.Mutex
	Messages []*Message
	// Generation is the UIDVALIDITY, and a part of each POP3 ID.
	Generation int
	// HidesRetrieved removes all retrieved messages at QUIT, as Gmail's POP3 does.
	HidesRetrieved bool
	// DropsAfter, unless it is 0, ends each session in place of the response to that many commands.
	DropsAfter int
	Retrievals int
	// Refusals has the response to each command that begins with one of its keys.
	Refusals map[string]string
	// Capabilities are announced in addition.
	Capabilities string
	// LoginDelay is the pause that POP3 requires after LastSignIn.
	LoginDelay   time.Duration
	LastSignIn   time.Time
	EarlySignIns int
	// OnRetrieve, if set, runs after a message was read. It may change the message.
	OnRetrieve func(*Message)
}

// Message is a message in an Inbox.
type Message struct {
	UID     int
	Subject string
	Header  string // precedes the subject
	Body    string // the default is one line
	// WasHidden is set if HidesRetrieved has removed the message, and the client had not deleted it.
	WasHidden bool
	// Failure is "refuse" or "disconnect" if the message cannot be retrieved.
	Failure string
	// IsLocked makes DELE fail.
	IsLocked bool
	// IsUnreadable ends an IMAP listing that asks for more than the message's UID.
	IsUnreadable bool
	// Attributes are further items of an IMAP listing.
	Attributes string
}

// Text returns the message. None of its lines may begin with a dot.
func (m *Message) Text() string {
	return m.Header + "Subject: " + m.Subject + "\r\n\r\n" + cmp.Or(m.Body, "Text\r\n")
}

// Put stores a message under an ID, in place of any other.
func (p *Inbox) Put(uid int, subject string) *Message {
	m := &Message{UID: uid, Subject: subject}
	p.Messages = slices.DeleteFunc(p.Messages, func(old *Message) bool { return old.UID == uid })
	p.Messages = append(p.Messages, m)
	slices.SortFunc(p.Messages, func(a, b *Message) int { return a.UID - b.UID })
	return m
}

func (p *Inbox) remove(gone []*Message) {
	p.Messages = slices.DeleteFunc(p.Messages, func(m *Message) bool { return slices.Contains(gone, m) })
}

// Locked calls f between two commands.
func (p *Inbox) Locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// Dial starts a session: POP3 for the port 995, and otherwise IMAP.
func (p *Inbox) Dial(_ context.Context, _, address string) (net.Conn, error) {
	ours, theirs := net.Pipe()
	p.Sessions.Go(func() { p.Serve(ours, strings.HasSuffix(address, ":995")) })
	return theirs, nil
}

// Serve runs a session, including TLS, and closes the connection. A new Generation ends the session.
func (p *Inbox) Serve(raw net.Conn, isPOP3 bool) {
	defer raw.Close()
	s := &session{Inbox: p}
	response := "* OK ready\r\n"
	respond := s.respondIMAP
	if isPOP3 {
		response = "+OK\r\n"
		respond = s.respondPOP3
	}
	var generation int
	p.Locked(func() { generation = p.Generation })

	conn := tls.Server(raw, p.TLS)
	lines := bufio.NewScanner(conn)
	for count := 1; response != ""; count++ {
		time.Sleep(p.Delay)
		io.WriteString(conn, response)
		if !lines.Scan() {
			return
		}
		p.Locked(func() {
			isCurrent := p.Generation == generation
			if isCurrent {
				response = respond(strings.Fields(lines.Text()))
			}
			if !isCurrent || count == p.DropsAfter {
				response = ""
			}
		})
	}
}

// session returns the response to each command, or "" to disconnect.
type session struct {
	*Inbox
	listed, retrieved, deleted []*Message
}

func (s *session) retrieve(m *Message) string {
	text := m.Text()
	s.Retrievals++
	s.retrieved = append(s.retrieved, m)
	if s.OnRetrieve != nil {
		s.OnRetrieve(m)
	}
	return text
}

func (s *session) respondPOP3(words []string) string {
	var m *Message
	if number, err := strconv.Atoi(words[len(words)-1]); err == nil {
		m = s.listed[number-1]
	}

	response := "+OK\r\n"
	if refusal := s.Refusals[words[0]]; refusal != "" {
		return "-ERR " + refusal + "\r\n"
	}
	switch words[0] {
	case "CAPA":
		return fmt.Sprintf("+OK\r\nLOGIN-DELAY %.0f\r\n%s\r\n.\r\n", s.LoginDelay.Seconds(), s.Capabilities)
	case "PASS":
		if time.Since(s.LastSignIn) < s.LoginDelay {
			s.EarlySignIns++
			return "-ERR [LOGIN-DELAY] too soon\r\n"
		}
		s.LastSignIn = time.Now()
		s.listed = slices.Clone(s.Messages)
	case "LIST":
		for i, m := range s.listed {
			response += fmt.Sprintf("%d %d\r\n", i+1, len(m.Text()))
		}
		return response + ".\r\n"
	case "UIDL":
		for i, m := range s.listed {
			response += fmt.Sprintf("%d %d/%d\r\n", i+1, s.Generation, m.UID)
		}
		return response + ".\r\n"
	case "RETR":
		if m.Failure != "" {
			return map[string]string{"refuse": "-ERR damaged\r\n"}[m.Failure]
		}
		return response + s.retrieve(m) + ".\r\n"
	case "DELE":
		if m.IsLocked {
			return "-ERR locked\r\n"
		}
		s.deleted = append(s.deleted, m)
	case "QUIT":
		s.remove(s.deleted)
		if s.HidesRetrieved {
			for _, m := range s.retrieved {
				m.WasHidden = m.WasHidden || slices.Contains(s.Messages, m)
			}
			s.remove(s.retrieved)
		}
	}
	return response
}

func (s *session) respondIMAP(words []string) string {
	tag := words[0]
	command := strings.Join(words[1:], " ")
	response := ""
	switch {
	case s.Refusals[words[1]] != "":
		return tag + " " + s.Refusals[words[1]] + "\r\n"
	case command == "CAPABILITY":
		response = "* CAPABILITY IMAP4rev1 UIDPLUS " + s.Capabilities + "\r\n"
	case words[1] == "EXAMINE", words[1] == "SELECT":
		response = fmt.Sprintf("* %d EXISTS\r\n* OK [UIDVALIDITY %d] valid\r\n", len(s.Messages), s.Generation)
	case strings.HasPrefix(command, "UID EXPUNGE"):
		s.remove(s.inSet(words[3]))
	case strings.Contains(command, "BODY.PEEK[]"):
		found := s.inSet(words[3])
		if len(found) == 0 { // another session has deleted it
			break
		}
		m := found[0]
		if m.Failure != "" {
			return map[string]string{"refuse": tag + " NO damaged\r\n"}[m.Failure]
		}
		text := s.retrieve(m)
		response = fmt.Sprintf("* 1 FETCH (UID %d BODY[] {%d}\r\n%s)\r\n", m.UID, len(text), text)
	case strings.HasSuffix(command, "(UID)"):
		for i, m := range s.Messages {
			response += fmt.Sprintf("* %d FETCH (UID %d)\r\n", i+1, m.UID)
		}
	case strings.HasPrefix(command, "UID FETCH"):
		for i, m := range s.inSet(strings.Replace(words[3], "*", "9999", 1)) {
			if m.IsUnreadable {
				return response + tag + " NO cannot read a message\r\n"
			}
			response += fmt.Sprintf("* %d FETCH (%sUID %d RFC822.SIZE %d)\r\n", i+1, m.Attributes, m.UID, len(m.Text()))
		}
	}
	return response + tag + " OK done\r\n"
}

func (s *session) inSet(set string) (found []*Message) {
	for span := range strings.SplitSeq(set, ",") {
		ends := strings.Split(span, ":")
		first, _ := strconv.Atoi(ends[0])
		last, _ := strconv.Atoi(ends[len(ends)-1])
		for _, m := range s.Messages {
			if first <= m.UID && m.UID <= last {
				found = append(found, m)
			}
		}
	}
	return found
}
