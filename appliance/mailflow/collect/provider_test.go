package collect

import (
	"bufio"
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

// provider is an inbox that is served by POP3 and IMAP, with IDs that the test chooses. Its fields may be used between runs.
type provider struct {
	tls      *tls.Config
	sessions sync.WaitGroup

	mu       sync.Mutex
	messages []*providerMessage
	// generation is the UIDVALIDITY, and a part of each POP3 ID.
	generation int
	// hidesRetrieved removes all retrieved messages at QUIT, as Gmail's POP3 does.
	hidesRetrieved bool
	retrievals     int
	// refusals has the response to each command that begins with one of its keys.
	refusals map[string]string
	// capabilities are announced in addition.
	capabilities string
	// loginDelay is the pause that POP3 requires after lastSignIn.
	loginDelay   time.Duration
	lastSignIn   time.Time
	earlySignIns int
	// onRetrieve, if set, runs after a message was read. It may change the message.
	onRetrieve func(*providerMessage)
}

type providerMessage struct {
	uid     int
	subject string
	header  string // precedes the subject
	// failure is "refuse" or "disconnect" if the message cannot be retrieved.
	failure string
	// isLocked makes DELE fail.
	isLocked bool
	// isUnreadable ends an IMAP listing that asks for more than the message's UID.
	isUnreadable bool
	// attributes are further items of an IMAP listing.
	attributes string
}

func (m *providerMessage) text() string {
	return m.header + "Subject: " + m.subject + "\r\n\r\nText\r\n"
}

// put stores a message under an ID, in place of any other.
func (p *provider) put(uid int, subject string) *providerMessage {
	m := &providerMessage{uid: uid, subject: subject}
	p.messages = slices.DeleteFunc(p.messages, func(old *providerMessage) bool { return old.uid == uid })
	p.messages = append(p.messages, m)
	slices.SortFunc(p.messages, func(a, b *providerMessage) int { return a.uid - b.uid })
	return m
}

func (p *provider) remove(gone []*providerMessage) {
	p.messages = slices.DeleteFunc(p.messages, func(m *providerMessage) bool { return slices.Contains(gone, m) })
}

func (p *provider) dial(_ context.Context, _, address string) (net.Conn, error) {
	ours, theirs := net.Pipe()
	s := &providerSession{provider: p}
	greeting := "* OK ready\r\n"
	respond := s.respondIMAP
	if strings.HasSuffix(address, ":995") {
		greeting = "+OK\r\n"
		respond = s.respondPOP3
	}

	p.sessions.Go(func() {
		defer ours.Close()
		conn := tls.Server(ours, p.tls)
		io.WriteString(conn, greeting)
		for lines := bufio.NewScanner(conn); lines.Scan(); {
			p.mu.Lock()
			response := respond(strings.Fields(lines.Text()))
			p.mu.Unlock()
			if response == "" {
				return
			}
			io.WriteString(conn, response)
		}
	})
	return theirs, nil
}

// providerSession returns the response to each command, or "" to disconnect.
type providerSession struct {
	*provider
	listed, retrieved, deleted []*providerMessage
}

func (s *providerSession) retrieve(m *providerMessage) string {
	text := m.text()
	s.retrievals++
	s.retrieved = append(s.retrieved, m)
	if s.onRetrieve != nil {
		s.onRetrieve(m)
	}
	return text
}

func (s *providerSession) respondPOP3(words []string) string {
	var m *providerMessage
	if number, err := strconv.Atoi(words[len(words)-1]); err == nil {
		m = s.listed[number-1]
	}

	response := "+OK\r\n"
	if refusal := s.refusals[words[0]]; refusal != "" {
		return "-ERR " + refusal + "\r\n"
	}
	switch words[0] {
	case "CAPA":
		return fmt.Sprintf("+OK\r\nLOGIN-DELAY %.0f\r\n%s\r\n.\r\n", s.loginDelay.Seconds(), s.capabilities)
	case "PASS":
		if time.Since(s.lastSignIn) < s.loginDelay {
			s.earlySignIns++
			return "-ERR [LOGIN-DELAY] too soon\r\n"
		}
		s.lastSignIn = time.Now()
		s.listed = slices.Clone(s.messages)
	case "LIST":
		for i, m := range s.listed {
			response += fmt.Sprintf("%d %d\r\n", i+1, len(m.text()))
		}
		return response + ".\r\n"
	case "UIDL":
		for i, m := range s.listed {
			response += fmt.Sprintf("%d %d/%d\r\n", i+1, s.generation, m.uid)
		}
		return response + ".\r\n"
	case "RETR":
		if m.failure != "" {
			return map[string]string{"refuse": "-ERR damaged\r\n"}[m.failure]
		}
		return response + s.retrieve(m) + ".\r\n"
	case "DELE":
		if m.isLocked {
			return "-ERR locked\r\n"
		}
		s.deleted = append(s.deleted, m)
	case "QUIT":
		s.remove(s.deleted)
		if s.hidesRetrieved {
			s.remove(s.retrieved)
		}
	}
	return response
}

func (s *providerSession) respondIMAP(words []string) string {
	tag := words[0]
	command := strings.Join(words[1:], " ")
	response := ""
	switch {
	case s.refusals[words[1]] != "":
		return tag + " " + s.refusals[words[1]] + "\r\n"
	case command == "CAPABILITY":
		response = "* CAPABILITY IMAP4rev1 UIDPLUS " + s.capabilities + "\r\n"
	case words[1] == "EXAMINE", words[1] == "SELECT":
		response = fmt.Sprintf("* %d EXISTS\r\n* OK [UIDVALIDITY %d] valid\r\n", len(s.messages), s.generation)
	case strings.HasPrefix(command, "UID EXPUNGE"):
		s.remove(s.inSet(words[3]))
	case strings.Contains(command, "BODY.PEEK[]"):
		m := s.inSet(words[3])[0]
		if m.failure != "" {
			return map[string]string{"refuse": tag + " NO damaged\r\n"}[m.failure]
		}
		text := s.retrieve(m)
		response = fmt.Sprintf("* 1 FETCH (UID %d BODY[] {%d}\r\n%s)\r\n", m.uid, len(text), text)
	case strings.HasSuffix(command, "(UID)"):
		for i, m := range s.messages {
			response += fmt.Sprintf("* %d FETCH (UID %d)\r\n", i+1, m.uid)
		}
	case strings.HasPrefix(command, "UID FETCH"):
		for i, m := range s.inSet(strings.Replace(words[3], "*", "9999", 1)) {
			if m.isUnreadable {
				return response + tag + " NO cannot read a message\r\n"
			}
			response += fmt.Sprintf("* %d FETCH (%sUID %d RFC822.SIZE %d)\r\n", i+1, m.attributes, m.uid, len(m.text()))
		}
	}
	return response + tag + " OK done\r\n"
}

func (s *providerSession) inSet(set string) (found []*providerMessage) {
	for span := range strings.SplitSeq(set, ",") {
		ends := strings.Split(span, ":")
		first, _ := strconv.Atoi(ends[0])
		last, _ := strconv.Atoi(ends[len(ends)-1])
		for _, m := range s.messages {
			if first <= m.uid && m.uid <= last {
				found = append(found, m)
			}
		}
	}
	return found
}
