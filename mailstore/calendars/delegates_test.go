package calendars_test

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
)

// In these tests, Anna is Jan's delegate.
const anna = "anna@company.test"

var asAnna = calendars.Delegate{Member: calendars.Member{Address: anna, Name: "Anna"}, Mailbox: people[anna]}

func addressOfDelegate(_, delegate mesh.MailboxID) string {
	for address, m := range people {
		if m == delegate {
			return address
		}
	}
	return ""
}

func (w *office) allowEditing(owner, colleague string, canEdit bool) {
	w.Helper()
	w.must(calendars.Written{}, w.s.ChangeShares(w.Context(), people[owner], "calendar",
		func(shares map[string]bool) { shares[people[colleague].String()] = canEdit }))
}

func (w *office) delegate(owner, colleague string) {
	w.Helper()
	w.allowEditing(owner, colleague, true)
	_, err := w.s.SetDelegate(w.Context(), people[owner], people[colleague], true)
	w.must(calendars.Written{}, err)
}

// exchange is like post, and returns the decoded header and parts of the last message to each recipient.
func (w *office) exchange() map[string][]string {
	w.Helper()
	last := map[string][]string{}
	for w.send(); len(w.mails) > 0; w.send() {
		ms := w.mails
		w.mails = nil
		for _, m := range ms {
			st, err := mime.Parse(bytes.NewReader(m.Text), int64(len(m.Text)))
			w.must(calendars.Written{}, err)
			last[m.To] = []string{string(m.Text[:st.Root.Body])}
			for _, p := range st.Root.Children {
				b, err := io.ReadAll(p.Text(bytes.NewReader(m.Text[p.Body:p.End])))
				w.must(calendars.Written{}, err)
				last[m.To] = append(last[m.To], strings.ReplaceAll(string(b), "\r\n ", ""))
			}
			w.deliver(m)
		}
		w.must(calendars.Written{}, w.s.WriteNews(w.Context()))
	}
	return last
}

// wantCopies delivers all mail and checks the subjects that Anna got.
func (w *office) wantCopies(want ...string) {
	w.Helper()
	w.post()
	var got []string
	for _, line := range w.texts {
		if subject, ok := strings.CutPrefix(line, anna+": "); ok {
			got = append(got, subject)
		}
	}
	if w.texts = nil; !slices.Equal(got, want) {
		w.Errorf("the delegate got %q, want %q", got, want)
	}
}

func (w *office) receiveExternal(header, method, data string) {
	w.Helper()
	raw := header + "Subject: x\r\nContent-Type: text/calendar; method=" + method + "\r\n\r\n" + data
	st, err := mime.Parse(strings.NewReader(raw), int64(len(raw)))
	w.must(calendars.Written{}, err)
	_, err = w.s.Arrived(w.Context(), people["jan@x"], st, text(raw), calendars.Sender{Is: func(string) bool { return false }}, false)
	w.must(calendars.Written{}, err)
}

func withLine(data, line string) string {
	return strings.Replace(data, "END:VEVENT", line+"\r\nEND:VEVENT", 1)
}

func (w *office) storedEvent(who, uid string) (e *ical.Component) {
	w.Helper()
	w.must(calendars.Written{}, w.s.Objects(people[who], "calendar", func(o *calendars.Object) bool {
		if data, err := ical.Parse(o.Data); err == nil && o.UID == uid {
			e = data.Events()[0]
		}
		return e == nil
	}))
	return e
}

func TestDelegateGetsCopies(t *testing.T) {
	w := newOffice(t)
	w.delegate("jan@x", anna)
	w.delegate(anna, "jan@x") // mutual delegates cause no loop
	w.must(w.write("eva@x", "a", event("a", 10, "eva@x", "jan@x", "room@x")))
	w.wantCopies("For Jan – Invitation: Planning") // the room's response is not copied
	w.must(w.write("eva@x", "a", event("a", 12, "eva@x", "jan@x", "room@x")))
	w.wantCopies("For Jan – Updated: Planning")
	w.must(w.write("eva@x", "a", ""))
	w.wantCopies("For Jan – Canceled: Planning")
	w.check(anna)

	for range 2 { // a repeated delivery is copied once
		w.receiveExternal("", "REQUEST", event("b", 10, "tom@example.net", "jan@x"))
	}
	w.wantCopies("For Jan – Invitation: Planning")
	w.receiveExternal("", "REQUEST", event("forged", 10, "eva@x", "jan@x"))
	w.receiveExternal("", "REQUEST", event("another's", 10, "tom@example.net", "eva@x"))
	w.wantCopies()

	w.allowEditing("jan@x", anna, false)
	if _, err := w.s.SetDelegate(t.Context(), people["jan@x"], people[anna], true); !errors.Is(err, calendars.ErrNotDelegated) {
		t.Errorf("a reader becomes a delegate: %v", err)
	}
	w.allowEditing("jan@x", anna, true) // this does not resume the copies
	w.must(w.write("eva@x", "c", event("c", 10, "eva@x", "jan@x")))
	w.wantCopies()
}

func TestPrivateInvitationsAreNotCopied(t *testing.T) {
	w := newOffice(t)
	w.delegate("jan@x", anna)
	w.must(w.write("eva@x", "a", withLine(event("a", 10, "eva@x", "jan@x"), "CLASS:PRIVATE")))
	w.wantCopies()
	w.must(w.write("eva@x", "a", event("a", 12, "eva@x", "jan@x"))) // only Jan can make his copy public
	w.wantCopies()
	guessed := []byte(strings.Replace(event("a", 12, "eva@x", "jan@x"), "BEGIN:VEVENT", "METHOD:REQUEST\r\nBEGIN:VEVENT", 1))
	if _, err := w.s.CopyState(people["jan@x"], people[anna], guessed); !errors.Is(err, calendars.ErrNotDelegated) {
		t.Errorf("the delegate reads a private event: %v", err)
	}
	if _, err := w.s.ReplyAs(t.Context(), people["jan@x"], asAnna, guessed, "ACCEPTED", ""); !errors.Is(err, calendars.ErrNotDelegated) {
		t.Errorf("the delegate answers a private event: %v", err)
	}
	w.must(w.write("eva@x", "a", ""))
	w.receiveExternal("", "REQUEST", withLine(event("b", 10, "tom@example.net", "jan@x"), "CLASS:CONFIDENTIAL"))
	w.receiveExternal("", "CANCEL", event("b", 10, "tom@example.net", "jan@x"))
	w.receiveExternal("Sensitivity: Private\r\n", "REQUEST", event("c", 10, "tom@example.net", "jan@x"))
	w.wantCopies()
}

func TestDelegateAnswersForTheOwner(t *testing.T) {
	w, jan := newOffice(t), people["jan@x"]
	w.delegate("jan@x", anna)
	w.must(w.write("jan@x", "open", event("open", 9)))
	w.must(w.write("jan@x", "secret", withLine(event("secret", 12), "CLASS:PRIVATE")))
	w.must(calendars.Written{}, w.s.Make(t.Context(), jan, calendars.Collection{ID: "home", Kind: calendars.Calendar}))
	w.must(w.s.Write(t.Context(), calendars.Write{Mailbox: jan, Collection: "home", Name: "home", Data: []byte(event("home", 14))}))
	w.receiveExternal("", "REQUEST", event("a", 10, "tom@example.net", "jan@x"))
	parts := w.exchange()[anna]
	data := []byte(parts[1])
	if !strings.Contains(parts[2], "could not be verified") || !strings.Contains(parts[0], "Auto-Submitted: auto-generated") {
		t.Errorf("the copy:\n%s", parts)
	}
	state, err := w.s.CopyState(jan, people[anna], data)
	w.must(calendars.Written{}, err)
	var day []string
	for _, b := range state.Busy {
		day = append(day, b.Start.UTC().Format("15 ")+b.Title)
	}
	if diff := cmp.Diff([]string{"09 Planning", "12 ", "14 "}, day); diff != "" {
		t.Errorf("the owner's day:\n%s", diff)
	}
	if _, err := w.s.CopyState(jan, people["eva@x"], data); !errors.Is(err, calendars.ErrNotDelegated) {
		t.Errorf("another colleague reads the owner's day: %v", err)
	}

	_, err = w.s.ReplyAs(t.Context(), jan, asAnna, data, "ACCEPTED", "")
	w.must(calendars.Written{}, err)
	reply := strings.Join(w.exchange()["tom@example.net"], "")
	for _, want := range []string{`From: "Jan" <jan@x>`, `Sender: "Anna" <` + anna, "Sent by Anna on behalf of Jan.",
		`PARTSTAT=ACCEPTED`, `SENT-BY="mailto:` + anna + `":mailto:jan@x`} {
		if !strings.Contains(reply, want) {
			t.Errorf("the reply lacks %q:\n%s", want, reply)
		}
	}
	w.check(anna)
	_, err = w.s.Reply(t.Context(), jan, data, "DECLINED", "")
	w.must(calendars.Written{}, err)
	if reply := strings.Join(w.exchange()["tom@example.net"], ""); !strings.Contains(reply, "DECLINED") || strings.Contains(reply, anna) {
		t.Errorf("the owner's own reply:\n%s", reply)
	}
}

func TestServerNamesTheDelegateOfAnOrganizer(t *testing.T) {
	w := newOffice(t)
	write := func(sender calendars.Member, hour int) map[string][]string {
		t.Helper()
		data := strings.NewReplacer("ORGANIZER:", `ORGANIZER;SENT-BY="mailto:forged@x":`,
			"ATTENDEE:mailto:tom", `ATTENDEE;SENT-BY="mailto:forged@x";ROLE=OPT-PARTICIPANT:mailto:tom`,
			"ATTENDEE:mailto:room", "ATTENDEE;CUTYPE=ROOM;CN=Big room:mailto:room",
		).Replace(event("a", hour, "jan@x", "tom@example.net", "eva@x", "room@x"))
		w.must(w.s.Write(t.Context(), calendars.Write{Mailbox: people["jan@x"], Collection: "calendar", Name: "a", Data: []byte(data),
			Sender: sender}))
		return w.exchange()
	}
	wantSentBy := func(want string) {
		t.Helper()
		if got := schedule.SentBy(w.storedEvent("jan@x", "a").Get("ORGANIZER")); got != want {
			t.Errorf("SENT-BY is %q, want %q", got, want)
		}
	}
	invitation := strings.Join(write(asAnna.Member, 10)["tom@example.net"], "")
	for _, want := range []string{`Sender: "Anna" <` + anna, "Sent by Anna on behalf of Jan.", `ORGANIZER;SENT-BY="mailto:` + anna,
		"Where: Big room\r\n", "Guests: tom@example.net (optional), eva@x\r\n"} {
		if !strings.Contains(invitation, want) || strings.Contains(invitation, "forged") {
			t.Errorf("want %q and nothing forged:\n%s", want, invitation)
		}
	}
	wantSentBy(anna)
	if sent := write(calendars.Member{}, 10); len(sent) > 0 {
		t.Errorf("saving an unchanged meeting sends %q", sent)
	}
	wantSentBy(anna)
	if update := strings.Join(write(calendars.Member{}, 12)["tom@example.net"], ""); !strings.Contains(update, "rescheduled") ||
		strings.Contains(update, "SENT-BY") || strings.Contains(update, "Sender:") {
		t.Errorf("the owner's own update:\n%s", update)
	}
	wantSentBy("")
	w.must(w.s.Write(t.Context(), calendars.Write{Mailbox: people["jan@x"], Collection: "calendar", Name: "a", Sender: asAnna.Member}))
	if cancellation := strings.Join(w.exchange()["tom@example.net"], ""); !strings.Contains(cancellation, `SENT-BY="mailto:`+anna) {
		t.Errorf("the delegate's cancellation:\n%s", cancellation)
	}
}
