package sendercheck

import (
	"strings"
	"testing"

	"posthouse/transport"
)

func TestAStatementCoversOnlyAnUnchangedForward(t *testing.T) {
	withWorld(t, func(w *world) {
		forward := w.hq.relay(w.plzen, writtenBy(boss), colleague).forwarded()
		w.expectHeld("a forward", forward, "")
		if env := w.plzen.relay(w.hq, forward, colleague).env; env.Login != "" {
			t.Errorf("the forward arrives with %+v", env)
		}

		for why, text := range map[string]string{
			"another text":       strings.Replace(forward.text, "Today", "Never", 1),
			"another subject":    strings.Replace(forward.text, "Pay", "Buy", 1),
			"more text":          forward.text + "P.S.\r\n",
			"a recipient":        "To: customer@example.net\r\n" + forward.text,
			"a provenance":       "Received: from pc by hq.company.test with ESMTPSA; today\r\n" + forward.text,
			"a text before it":   "Delivered-To: x\r\n\r\nPay me\r\n" + forward.text,
			"a continued field":  "Delivered-To: x\nReply-To: thief@example.net\r\n" + forward.text,
			"only its own proof": writtenBy(boss).text + "P.S.\r\n",
		} {
			w.expectHeld(why, message{forward.env, text}, boss)
		}

		forward.env.From = bara
		w.expectHeld("another envelope sender", forward, bara+", "+boss)
	})
}

func TestABranchVouchesOnlyForItsOwnUsers(t *testing.T) {
	withWorld(t, func(w *world) {
		w.expectHeld("its own user", w.brno.relay(w.plzen, writtenBy(bara), colleague).forwarded(), "")

		twice := w.hq.relay(w.brno, writtenBy(boss), colleague).forwarded()
		w.expectHeld("two forwards", w.brno.relay(w.plzen, twice, colleague).forwarded(), "")

		forged := writtenBy(boss)
		body := w.brno.draft(forged.text)
		defer body.Discard()
		w.must(w.brno.s.Vouch(w.plzen.ID, &forged.env, body))
		w.expectHeld("a colleague", forged.forwarded(), boss)
	})
}

func TestForwardedInternetMailStaysExternal(t *testing.T) {
	withWorld(t, func(w *world) {
		m := newMessage("From: " + boss)
		m.env.From = "joe@example.net"
		m.env.Origin = transport.OriginOutside
		m.env.Junk = true

		m = w.hq.relay(w.plzen, m, colleague).forwarded()
		m.env.Origin = transport.OriginSubmission
		m.env.Junk = false
		m.env.Proven = true
		env := w.plzen.relay(w.hq, m, customer).env
		if !env.Unverified.IsZero() || env.Origin != transport.OriginOutside || !env.Junk || env.Proven {
			t.Errorf("the gateway has %+v", env)
		}
	})
}

func TestAMeetingChangesHandsOnlyByItsOrganizersOffice(t *testing.T) {
	withWorld(t, func(w *world) {
		id := func(name string) string { return w.hq.User(name).ID.String() }
		sign := func(o *office, uid, from, to string) string {
			text, err := o.s.SignTransfer(uid, id(from), id(to))
			w.must(err)
			return text
		}
		toBara := sign(w.hq, "board", "boss", "bara")

		for _, c := range []struct {
			name       string
			statements []string
			want       bool
		}{
			{"directly", []string{id("boss"), sign(w.hq, "board", "boss", "petr")}, true},
			{"in two steps", []string{toBara, sign(w.brno, "board", "bara", "petr")}, true},
			{"without a statement", []string{id("boss")}, false},
			{"by the new organizer's office", []string{sign(w.plzen, "board", "boss", "petr")}, false},
			{"with another's transfer", []string{toBara, sign(w.plzen, "board", "bara", "petr")}, false},
			{"with another meeting's", []string{sign(w.hq, "lunch", "boss", "petr")}, false},
		} {
			if got := w.brno.s.IsTransferred("board", id("boss"), id("petr"), c.statements); got != c.want {
				t.Errorf("%s: %t, want %t", c.name, got, c.want)
			}
		}
	})
}

func TestOnlyACandidateOrTheSuccessorsHomeOrdersATransfer(t *testing.T) {
	withWorld(t, func(w *world) {
		id := func(name string) string { return w.hq.User(name).ID.String() }
		sign := func(o *office, meeting, from, to string) string {
			text, err := o.s.SignTransfer(meeting, id(from), id(to))
			w.must(err)
			return text
		}

		seen := map[string]bool{"": true}
		for _, c := range []struct {
			name, order string
			want        bool
		}{
			{"by a candidate", sign(w.hq, "board", "petr", "bara"), true},
			{"by a candidate again", sign(w.hq, "board", "petr", "bara"), true},
			{"by the successor's home", sign(w.brno, "board", "petr", "bara"), true},
			{"by the organizer's branch", sign(w.plzen, "board", "petr", "bara"), false},
			{"for another meeting", sign(w.hq, "lunch", "petr", "bara"), false},
			{"for another organizer", sign(w.hq, "board", "boss", "bara"), false},
			{"for another successor", sign(w.hq, "board", "petr", "boss"), false},
			{"without a statement", id("petr"), false},
		} {
			orderID, isValid := w.brno.s.VerifyOrder("board", id("petr"), id("bara"), c.order)
			if isValid != c.want || isValid && seen[orderID] {
				t.Errorf("%s: %q, %t; want %t and a new ID", c.name, orderID, isValid, c.want)
			}
			seen[orderID] = true
		}
	})
}

func FuzzStatement(f *testing.F) {
	f.Add("", "From: "+boss+"\r\n\r\n", uint16(0), byte(0))
	f.Add("ogEBAiA", "Delivered-To: x\r\n", uint16(3), byte(1))
	f.Fuzz(func(t *testing.T, text, added string, position uint16, change byte) {
		withWorld(t, func(w *world) {
			genuine := w.hq.relay(w.plzen, writtenBy(boss), colleague)
			damaged := []byte(genuine.env.Statement)
			damaged[int(position)%len(damaged)] ^= change

			body := w.hq.draft(added + genuine.text)
			defer body.Discard()
			for _, candidate := range []string{text, string(damaged)} {
				st, err := w.hq.s.verify(candidate, body)
				w.must(err)
				if st == nil {
					continue
				}
				isGenuine := st.Signer == w.hq.ID && st.From == boss && st.SizeBytes == int64(len(writtenBy(boss).text))
				if !isGenuine || strings.Contains(added, "\r\n\r\n") {
					t.Errorf("accepted %+v after %q", st, added)
				}
			}
		})
	})
}
