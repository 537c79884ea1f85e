package calendars_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/ical"
)

// unverified plays an external organizer and the apps of a user whose office cannot verify senders.
type unverified struct{ *office }

func (w unverified) invite(replacements ...string) {
	w.Helper()
	w.arrives(cardUser, "petra@example.net", "From: petra@example.net\r\nContent-Type: text/calendar\r\n\r\n"+
		string(w.card("invitation", replacements...)), false)
}

// put writes the event as an app does. agent is the SCHEDULE-AGENT of the organizer, or "".
func (w unverified) put(response, agent string, replacements ...string) {
	w.Helper()
	if agent != "" {
		replacements = append(replacements, "ORGANIZER;", "ORGANIZER;SCHEDULE-AGENT="+agent+";")
	}
	data := w.card("invitation", append(replacements, "METHOD:REQUEST\n", "", "NEEDS-ACTION", response)...)
	w.must(w.write(cardUser, "from-app.ics", string(data)))
}

// mailReply submits the app's own reply.
func (w unverified) mailReply(response string) {
	w.Helper()
	reply, err := ical.Parse(w.card("invitation", "REQUEST", "REPLY", "NEEDS-ACTION", response))
	if err == nil {
		err = w.s.Answered(w.Context(), people[cardUser], reply)
	}
	if err != nil {
		w.Fatal(err)
	}
}

// sent lets a minute pass and returns the subjects of all that the server has sent.
func (w unverified) sent() (subjects []string) {
	w.Helper()
	w.send()
	w.later += time.Minute
	w.send()
	for _, m := range w.mails {
		_, subject, _ := strings.Cut(string(m.Text), "Subject: ")
		subject, _, _ = strings.Cut(subject, ":")
		if subjects = append(subjects, subject); m.To != "petra@example.net" {
			w.Errorf("a message went to %s", m.To)
		}
	}
	return subjects
}

func TestResponseToUnverifiedInvitationIsSentOnce(t *testing.T) {
	moved := []string{"SEQUENCE:0", "SEQUENCE:1", "20270106", "20270107"}
	for _, test := range []struct {
		name  string
		steps func(unverified)
		want  []string // from the server
	}{
		{"the app leaves it to the server", func(w unverified) { w.invite(); w.put("ACCEPTED", "") }, []string{"Accepted"}},
		{"the app declares that it replies and does not", func(w unverified) {
			w.invite()
			w.put("ACCEPTED", "CLIENT")
			w.put("ACCEPTED", "CLIENT")
			w.disk.Crash(w.T)
			w.open()
		}, []string{"Accepted"}},
		{"the app replies after it writes", func(w unverified) {
			w.invite()
			w.put("ACCEPTED", "CLIENT")
			w.send()
			w.later += 5 * time.Second
			w.mailReply("ACCEPTED")
		}, nil},
		{"the app replies before it writes", func(w unverified) {
			w.invite()
			w.mailReply("ACCEPTED")
			w.invite() // a repeated delivery
			w.put("ACCEPTED", "")
		}, nil},
		{"the app adds the event before the user responds", func(w unverified) {
			w.invite()
			w.put("NEEDS-ACTION", "CLIENT")
			w.put("ACCEPTED", "CLIENT")
		}, []string{"Accepted"}},
		{"a second response does not overtake the first", func(w unverified) {
			w.invite()
			w.put("ACCEPTED", "CLIENT")
			w.later += time.Second
			w.put("DECLINED", "")
		}, []string{"Accepted", "Declined"}},
		{"the organizer reschedules", func(w unverified) {
			w.invite()
			w.put("ACCEPTED", "CLIENT")
			w.sent()
			w.invite(moved...)
			w.put("ACCEPTED", "CLIENT", moved...)
		}, []string{"Accepted", "Accepted"}},
		{"the invitation is an attached file", func(w unverified) {
			w.arrives(cardUser, "petra@example.net", "Content-Type: application/octet-stream; name=Invite.ICS\r\n\r\n"+
				string(w.card("invitation")), false, "petra@example.net")
			w.check(cardUser)
			w.put("ACCEPTED", "")
		}, []string{"Accepted"}},
		{"the app forbids a reply", func(w unverified) { w.invite(); w.put("ACCEPTED", "NONE") }, nil},
		{"an old calendar is copied", func(w unverified) { w.put("ACCEPTED", "") }, nil},
		{"an old calendar is copied from Thunderbird", func(w unverified) { w.put("ACCEPTED", "CLIENT") }, nil},
		{"another sender has used the UID", func(w unverified) { w.invite("petra@", "other@"); w.put("ACCEPTED", "") }, nil},
		{"a copied event gets a new response", func(w unverified) { w.put("ACCEPTED", ""); w.put("DECLINED", "") }, []string{"Declined"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := unverified{newOffice(t)}
			test.steps(w)
			if got := w.sent(); !slices.Equal(got, test.want) {
				t.Errorf("the server sent %q, want %q", got, test.want)
			}
			if stored := w.stored(); strings.Count(stored, "BEGIN:VEVENT") != 1 || strings.Contains(stored, "NEEDS-ACTION") {
				t.Errorf("calendar:\n%s", stored)
			}
		})
	}
}
