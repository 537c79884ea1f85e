package rules_test

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/transport"
)

func TestChangedVacationReplyIsSentAgain(t *testing.T) {
	now := func() time.Time { return time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC) }
	j, petr, replies := journaltest.NewDisk(t).Open(t), mesh.MailboxID{1}, 0
	s := rules.New(rules.Deps{Rows: rows.New(j, now), Now: now, CanonicalAddress: strings.ToLower, Log: slog.New(slog.DiscardHandler),
		Person: func(mesh.MailboxID) (rules.Person, bool) {
			return rules.Person{Address: "petr@x", Zone: utc}, true
		},
		Send: func(context.Context, *transport.Envelope, transport.Recipient, io.Reader) error {
			replies++
			return nil
		}})
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	const raw = "To: petr@x\r\nSubject: hello\r\n\r\nx\r\n"
	structure, err := mime.Parse(strings.NewReader(raw), int64(len(raw)))
	if err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		name        string
		reply       rules.AutoReply
		keepsCopy   bool
		wantReplies int
	}{
		{"first absence", rules.AutoReply{Text: "At a fair."}, false, 1},
		{"saved again", rules.AutoReply{Text: "At a fair."}, false, 0},
		{"another setting changed", rules.AutoReply{Text: "At a fair."}, true, 0},
		{"ended", rules.AutoReply{}, false, 0},
		{"second absence with the same text", rules.AutoReply{Text: "At a fair."}, false, 1},
		{"new text", rules.AutoReply{Text: "In hospital."}, false, 1},
		{"new last day", rules.AutoReply{Text: "In hospital.", Until: "2027-03-01"}, false, 1},
		{"new text for colleagues", rules.AutoReply{Text: "In hospital.", Until: "2027-03-01", InternalText: "Ask Eva."}, false, 1},
	} {
		if err := s.SetAutoReply(t.Context(), petr, step.reply); err != nil {
			t.Fatal(err)
		}
		general, err := s.Get(petr)
		if err != nil {
			t.Fatal(err)
		}
		general.KeepCopy = step.keepsCopy
		if err := s.Set(t.Context(), petr, general); err != nil {
			t.Fatal(err)
		}
		replies = 0
		for n := range byte(2) {
			env := &transport.Envelope{ID: transport.MessageID{byte(i), n, 1}, From: "joe@y", Origin: transport.OriginOutside}
			if err := s.Arrived(t.Context(), petr, env, structure, text(raw), &mailstore.Place{}); err != nil {
				t.Fatal(err)
			}
		}
		if replies != step.wantReplies {
			t.Errorf("%s: %d replies, want %d", step.name, replies, step.wantReplies)
		}
	}
}

func TestUnverifiedMailGetsNoReplyAndStaysInAForwardingMailbox(t *testing.T) {
	j, petr := journaltest.NewDisk(t).Open(t), mesh.MailboxID{1}
	var sent []transport.Envelope
	s := rules.New(rules.Deps{
		Rows:             rows.New(j, time.Now),
		Now:              time.Now,
		CanonicalAddress: strings.ToLower,
		Log:              slog.New(slog.DiscardHandler),
		Person:           func(mesh.MailboxID) (rules.Person, bool) { return rules.Person{Address: "petr@x", Zone: utc}, true },
		Send: func(_ context.Context, env *transport.Envelope, _ transport.Recipient, _ io.Reader) error {
			sent = append(sent, *env)
			return nil
		},
	})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(j.Start(t.Context()))
	must(s.SetAutoReply(t.Context(), petr, rules.AutoReply{Text: "At a fair."}))
	general, err := s.Get(petr)
	must(err)
	general.ForwardTo = "petr@y"
	general.KeepCopy = false
	must(s.Set(t.Context(), petr, general))

	const raw = "To: petr@x\r\nSubject: hello\r\n\r\nx\r\n"
	structure, err := mime.Parse(strings.NewReader(raw), int64(len(raw)))
	must(err)
	arrive := func(id byte, sender transport.UnverifiedSender) (place mailstore.Place) {
		sent = nil
		env := &transport.Envelope{ID: transport.MessageID{id}, From: "boss@x", Origin: transport.OriginOutside, Unverified: sender}
		must(s.Arrived(t.Context(), petr, env, structure, text(raw), &place))
		return place
	}

	forged := transport.UnverifiedSender{Address: "boss@x", Office: 2}
	if place := arrive(1, forged); place.Done || len(sent) != 1 || sent[0].Unverified != forged {
		t.Errorf("a forgery is stored as %+v, and causes %+v", place, sent)
	}
	if place := arrive(2, transport.UnverifiedSender{}); !place.Done || len(sent) != 2 {
		t.Errorf("other mail is stored as %+v, and causes %+v", place, sent)
	}
}
