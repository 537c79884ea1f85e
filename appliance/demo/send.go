package demo

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/transport/plainmail"
)

const (
	// submitLimit ends a session with an office that hangs. A filter may take a minute for a message.
	submitLimit = 2 * time.Minute
	// deliveryLimit is how long Outcome waits before it reports a message as queued.
	deliveryLimit = 3 * time.Second
)

// Send sends a short test message in the demo in dir, as Submit does.
func Send(dir, from, to, via, subject string) error {
	s, err := Load(dir)
	if err != nil {
		return err
	}
	_, err = s.Submit(context.Background(), via, plainmail.Message{From: from, To: to, Subject: subject})
	return err
}

// Submit completes and sends a message, and returns its Message-ID. A demo user
// submits it with a password to the office named by via, or to the home office if via is empty. Mail from any other
// sender is external, and goes to the SMTP port of that office, or of the first one that the Internet reaches.
func (s *State) Submit(ctx context.Context, via string, m plainmail.Message) (id string, err error) {
	user, isUser := s.Account(m.From)
	via = cmp.Or(via, user.Home)
	if connected := s.Connected(); len(connected) > 0 {
		via = cmp.Or(via, connected[0].Name)
	}
	n, err := s.node(cmp.Or(via, s.Nodes[0].Name))
	if err != nil {
		return "", err
	}
	port := n.Ports.SMTP
	if isUser {
		port = n.Ports.Submission
	} else if s.cutsOf(n.Name).IsIsolated {
		return "", fmt.Errorf("%s is cut off from the Internet, so external mail cannot reach it", n.Name)
	}

	ctx, cancel := context.WithTimeout(ctx, submitLimit)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(n.Address, strconv.Itoa(port)))
	if err != nil {
		return "", fmt.Errorf("connect to %s: %w", n.Name, err)
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	var c *smtp.Client
	if isUser {
		c, err = s.authenticate(conn, n, user)
	} else {
		c = smtp.NewClient(conn)
		err = c.Hello(senderHost)
	}
	if err != nil {
		return "", fmt.Errorf("start a session at %s: %w", n.Name, err)
	}
	defer c.Quit()

	_, host, _ := strings.Cut(m.From, "@")
	m.Date = time.Now()
	m.ID = cmp.Or(m.ID, strings.ToLower(rand.Text())+"@"+host)
	m.Subject = cmp.Or(m.Subject, "Demo message")
	m.Text = fmt.Sprintf("Sent at %s via %s.\n", m.Date.Format(time.TimeOnly), n.Name)
	if err := c.SendMail(m.From, []string{m.To}, bytes.NewReader(m.Bytes())); err != nil {
		return m.ID, fmt.Errorf("send from %s to %s: %w", m.From, m.To, err)
	}
	return m.ID, nil
}

func (s *State) authenticate(conn net.Conn, n *Node, u User) (*smtp.Client, error) {
	roots, err := s.Roots()
	if err != nil {
		return nil, err
	}
	c, err := smtp.NewClientStartTLS(conn, &tls.Config{RootCAs: roots, ServerName: n.Address})
	if err != nil {
		return nil, err
	}
	return c, c.Auth(sasl.NewPlainClient("", u.Address, u.Password))
}

// Outcome waits briefly for the delivery of a submitted message, and says what became of it, in one sentence for each
// different result.
func (s *State) Outcome(ctx context.Context, id string) []string {
	wait, cancel := context.WithTimeout(ctx, deliveryLimit)
	defer cancel()
	var steps []apitypes.TraceStep
	Await(wait, 5*step, func() error {
		steps = s.trace(ctx, id)
		if len(steps) == 0 || slices.ContainsFunc(steps, isInTransit) {
			return errors.New("in transit")
		}
		return nil
	})
	if len(steps) == 0 {
		return []string{"Its delivery is not recorded yet. To follow it: posthouse trace " + id}
	}

	var sentences []string
	for _, x := range steps {
		to := strings.Join(x.To, ", ")
		switch {
		case x.Status() == apitypes.TraceDelivered:
			sentences = append(sentences, fmt.Sprintf("Delivered to %s.", to))
		case isInTransit(x):
			sentences = append(sentences, fmt.Sprintf("Queued for %s. To follow it: posthouse trace %s", to, id))
		default:
			sentences = append(sentences, fmt.Sprintf("Not in the inbox of %s (%s).", to, strings.TrimSuffix(x.Action+": "+x.Detail, ": ")))
		}
	}
	return sentences
}

func isInTransit(x apitypes.TraceStep) bool { return x.Status() == apitypes.TraceWaiting }

// trace returns the state of a message for each recipient. It asks each office directly, so that a cut causes no wait.
// A killed office has no part in the message, so errors are ignored.
func (s *State) trace(ctx context.Context, id string) []apitypes.TraceStep {
	var recorded []apitypes.TraceStep
	var entries []apitypes.QueueEntry
	isOurs := map[string]bool{}
	for _, n := range s.Nodes {
		queue, _ := api.Queue.Call(ctx, n.API())
		entries = append(entries, queue...)

		messages, _ := api.OfficeTrace.Call(ctx, n.API(), apitypes.TraceRequest{Text: id})
		for _, m := range messages {
			isOurs[m.ID] = true
			recorded = append(recorded, m.Steps...)
		}
	}
	final := slices.DeleteFunc(recorded, func(x apitypes.TraceStep) bool { return x.Status() == "" })

	var queued []apitypes.TraceStep
	for _, e := range entries {
		for _, r := range e.Recipients {
			if isOurs[e.MessageID] {
				queued = append(queued, apitypes.TraceStep{Action: "waits", To: []string{r.Address}, Detail: e.Reason})
			}
		}
	}
	// The final steps prevail, because the sender's office keeps a message until it learns of its delivery.
	return apitypes.TracedMessage{Steps: append(queued, final...)}.Outcome()
}

// SendSampleMail sends a few messages so that the mailboxes of a new demo are not empty.
func SendSampleMail(dir string) error {
	s, err := Load(dir)
	if err != nil {
		return err
	}
	if len(s.Users) == 0 {
		return nil
	}
	for i, u := range s.Users {
		next := s.Users[(i+1)%len(s.Users)]
		if err := Send(dir, u.Address, next.Address, "", "Welcome, "+next.Address); err != nil {
			return err
		}
	}
	if err := Send(dir, "someone@"+s.Outside.Domain, s.Users[len(s.Users)-1].Address, "", "Hello from outside"); err != nil {
		return err
	}
	return Send(dir, s.Users[0].Address, "friend@"+s.Outside.Domain, "", "Hello from the demo")
}
