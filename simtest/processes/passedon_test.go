package processes

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/textproto"
	"slices"
	"strings"
	"sync"
	"testing"

	gosmtp "github.com/emersion/go-smtp"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/transport/intake"
)

// partner is the server to which a company relays mail for unknown addresses. It hosts olga, sends mail for otto back
// to the company, and rejects everyone else.
type partner struct {
	m *Mesh

	mu   sync.Mutex
	got  map[string]int // accepted messages by recipient and subject
	last error          // the company's reply to the last message that was sent back
}

func (p *partner) NewSession(*gosmtp.Conn) (gosmtp.Session, error) { return &atPartner{p: p}, nil }

func (p *partner) times(to, id string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.got[to+" "+id]
}

type atPartner struct {
	p        *partner
	from, to string
}

func (s *atPartner) Reset()                                        {}
func (s *atPartner) Logout() error                                 { return nil }
func (s *atPartner) Mail(from string, _ *gosmtp.MailOptions) error { s.from = from; return nil }

func (s *atPartner) Rcpt(to string, _ *gosmtp.RcptOptions) error {
	if s.from == "" || s.from == "blocked@example.net" {
		return &gosmtp.SMTPError{Code: 554, EnhancedCode: gosmtp.EnhancedCode{5, 7, 1}, Message: "Sender refused"}
	}
	if s.to = to; to != "olga@company.test" && to != "otto@company.test" {
		return &gosmtp.SMTPError{Code: 550, EnhancedCode: gosmtp.EnhancedCode{5, 1, 1}, Message: "Never heard of"}
	}
	return nil
}

func (s *atPartner) Data(r io.Reader) error {
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	_, id, _ := bytes.Cut(text, []byte("\nSubject: "))
	id, _, _ = bytes.Cut(id, []byte("\r\n"))
	s.p.mu.Lock()
	s.p.got[s.to+" "+string(id)]++
	s.p.mu.Unlock()
	if s.to == "otto@company.test" {
		back, err := s.p.m.FromOutside(s.from, "hq")
		if err != nil {
			return err
		}
		defer back.Close()
		err = back.SendText("", "Received: from a by partner.test; today\r\n"+string(text), s.to)
		s.p.mu.Lock()
		defer s.p.mu.Unlock()
		s.p.last = err
	}
	return nil
}

// The users of the server that receives mail for unknown addresses also write to such addresses, and so do our own
// users from its network. Here all of them come from one IP address.
func TestIntegrationMailFromTheServerThatGetsMailForUnknownAddresses(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &partner{m: m, got: map[string]int{}}
	server := gosmtp.NewServer(p)
	server.Domain = "partner.test"
	done := make(chan error, 1)
	go func() { done <- server.Serve(l) }()
	defer func() { server.Close(); <-done }()
	to := l.Addr().String()
	if _, err := api.ChangeDomain.Call(t.Context(), m.API("hq"), apitypes.DomainChange{Name: "company.test", UnknownTo: &to}); err != nil {
		t.Fatal(err)
	}

	s, err := m.FromOutside("joe@example.net", "hq")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	c, err := m.Submit(m.User("hq", 0), "hq")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for who, s := range map[string]*Sender{"a customer": s, "a colleague": c} {
		id := NewID()
		if err := s.Send(id, "olga@company.test"); err != nil {
			t.Fatalf("%s writes to olga: %v", who, err)
		}
		m.WaitFor("olga has it from "+who, slack, func() bool { return p.times("olga@company.test", id) == 1 })

		no, ok := errors.AsType[*textproto.Error](s.Send(NewID(), "nobody@company.test"))
		if !ok || no.Code != 550 || !strings.Contains(no.Msg, "Never heard of") {
			t.Errorf("%s writes to nobody: %v", who, no)
		}
		if err := s.c.Reset(); err != nil {
			t.Fatal(err)
		}
	}

	blocked, err := m.FromOutside("blocked@example.net", "hq")
	if err != nil {
		t.Fatal(err)
	}
	defer blocked.Close()
	if err := blocked.Send(NewID(), "olga@company.test"); err != nil {
		t.Fatalf("a sender whom the partner refuses: %v", err)
	}
	m.WaitFor("an alert quotes the refusal", slack, func() bool {
		status, err := m.Status("hq")
		return err == nil && slices.ContainsFunc(status.Conditions, func(c alerts.Condition) bool {
			return c.Name == alerts.OldServerRefuses && strings.Contains(c.Text, "554 5.7.1 Sender refused")
		})
	})

	// Neither side has otto, and each assumes that the other does. The loop ends with a bounce.
	id := NewID()
	if err := s.Send(id, "otto@company.test"); err != nil {
		t.Fatal(err)
	}
	m.WaitFor("the company takes it no more", slack, func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.last != nil
	})
	if no, ok := errors.AsType[*textproto.Error](p.last); !ok || no.Code != 554 || !strings.Contains(no.Msg, "loop") {
		t.Errorf("the end of the circle: %v", p.last)
	}
	if n := p.times("otto@company.test", id); n != intake.MaxReturns {
		t.Errorf("the partner got it %d times", n)
	}
}
