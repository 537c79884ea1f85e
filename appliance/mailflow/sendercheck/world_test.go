package sendercheck

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

const (
	boss = "boss@company.test" // at hq
	petr = "petr@company.test" // at the branch plzen
	bara = "bara@company.test" // at the branch brno
)

type world struct {
	t               *testing.T
	hq, plzen, brno *office
	allowed         string // for plzen
	isStolen        bool
	marked          []transport.UnverifiedSender
}

type office struct {
	*parttest.Office
	w *world
	s *Service
}

func withWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t}
		w.hq = &office{Office: parttest.NewOffice(t), w: w}
		w.plzen = &office{Office: w.hq.AddOffice("plzen", false), w: w}
		w.brno = &office{Office: w.hq.AddOffice("brno", false), w: w}
		w.hq.AddUser("boss")
		w.plzen.AddUser("petr")
		w.brno.AddUser("bara")
		for _, o := range []*office{w.hq, w.plzen, w.brno} {
			o.Open()
			o.restart()
		}
		test(w)
	})
}

func (o *office) restart() {
	w := o.w
	o.s = New(o.Host(), Deps{
		Sign:      o.Key.Sign,
		IsStolen:  func(*domain.Machine, *domain.Node) bool { return w.isStolen },
		IsAllowed: func(id mesh.NodeID, address string) bool { return id == w.plzen.ID && address == w.allowed },
		Marked:    func(sender transport.UnverifiedSender) { w.marked = append(w.marked, sender) },
		Warning:   func() string { return "[Unverified sender]" },
	})
	o.notice()
}

// notice does the work of the task.
func (o *office) notice() {
	_, err := o.s.rights.follow(o.w.t.Context())
	o.w.must(err)
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

type message struct {
	env  transport.Envelope
	text string
}

// newMessage returns a message that a user has submitted, with the given header lines.
func newMessage(header string) message {
	env := transport.Envelope{ID: transport.MessageID{1}, Origin: transport.OriginSubmission, EntryTime: time.Now()}
	return message{env, header + "\r\nSubject: Pay\r\n\r\nToday\r\n"}
}

func writtenBy(address string) message {
	m := newMessage("Received: from pc by hq.company.test with ESMTPSA; today\r\nFrom: <" + address + ">")
	m.env.From = address
	m.env.Login = address
	return m
}

// forwarded returns m as a user's rule sends it on.
func (m message) forwarded() message {
	m.text = "Delivered-To: " + petr + "\r\n" + m.text
	m.env.Original = m.env.ID
	return m
}

func (o *office) draft(text string) *log.Draft {
	d := o.Journal.NewDraft()
	_, err := d.WriteString(text)
	o.w.must(err)
	o.w.must(d.Seal(o.w.t.Context()))
	return d
}

var (
	customer  = []transport.Recipient{{Address: "customer@example.net"}}
	colleague = []transport.Recipient{{Mailbox: mesh.MailboxID{1}, Address: boss}}
)

// relay returns a message as the office to has accepted it from o.
func (o *office) relay(to *office, m message, rcpts []transport.Recipient) message {
	o.w.t.Helper()
	sent := o.draft(m.text)
	defer sent.Discard()
	o.w.must(o.s.Vouch(to.ID, &m.env, sent))

	trace := "Received: from " + o.Name + " by " + to.Name + " with QUIC\r\n\tid " + m.env.ID.String() +
		"; Sat, 01 Jan 2000 00:00:00 +0000\r\n"
	received := to.draft(trace + m.text)
	defer received.Discard()
	checked, err := to.s.Check(o.w.t.Context(), o.ID, 0, &m.env, rcpts, received)
	o.w.must(err)
	defer checked.Discard()

	r, err := checked.Open()
	o.w.must(err)
	defer r.Close()
	var text strings.Builder
	_, err = io.Copy(&text, r)
	o.w.must(err)
	m.text = text.String()
	return m
}

// expectHeld offers a message from plzen to the gateway. sender is "" if it must pass.
func (w *world) expectHeld(why string, m message, sender string) {
	w.t.Helper()
	var want transport.UnverifiedSender
	if sender != "" {
		want = transport.UnverifiedSender{Address: sender, Office: w.plzen.ID}
	}
	if got := w.plzen.relay(w.hq, m, customer).env.Unverified; got != want {
		w.t.Errorf("%s: the unverified sender is %+v, want %+v", why, got, want)
	}
}
