package webmail

import (
	"context"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
)

func (fakeServices) Holder(portal.User, []byte) (mesh.MailboxID, error) { return mesh.MailboxID{}, nil }

func (s fakeServices) Proposal(who portal.User, data []byte, sender string) (*calendars.Proposal, error) {
	if s.f.CalendarStore == nil {
		return nil, nil
	}
	anna := calendars.Person{Mailbox: who.Mailbox, Zone: time.UTC, Mine: func(address string) bool { return address == "anna@company.test" }}
	return s.f.CalendarStore.ProposalFor(anna, data, sender)
}

func (s fakeServices) Act(ctx context.Context, _ portal.User, owner mesh.MailboxID, action calendars.Action) error {
	return s.f.CalendarStore.Act(ctx, owner, calendars.Delegate{}, action)
}

func TestCardsForResponsesAndProposals(t *testing.T) {
	c := newCardClient(t)
	read := func(name string, replacements ...string) string {
		raw, err := os.ReadFile("testdata/cards/" + name)
		c.check(err)
		return strings.NewReplacer(replacements...).Replace(strings.ReplaceAll(string(raw), "\r", ""))
	}
	wantCard := func(message string, texts ...string) {
		t.Helper()
		card := c.page("/webmail?open=" + c.store(t, message).String()).all(".invitation")
		got := card[len(card)-1].text()
		for _, text := range texts {
			text, isUnwanted := strings.CutPrefix(text, "!")
			if strings.Contains(got, text) == isUnwanted {
				t.Errorf("has %q is %t: %s", text, isUnwanted, got)
			}
		}
	}
	_, err := c.calendar.Write(t.Context(), calendars.Write{Mailbox: mesh.MailboxID{0: 1}, Collection: calendars.DefaultCalendar,
		Name: "review", Data: []byte(read("meeting.ics"))})
	c.check(err)

	// The guest's assistant responds from his own address.
	c.press(read("assistant-reply.eml"), "applyresponse", "applyresponse")
	wantCard(read("assistant-reply.eml"), "jitka@partner.example: yes", "!Apply response")
	_, stored, err := c.calendar.Find(mesh.MailboxID{0: 1}, "review-1")
	c.check(err)
	if !strings.Contains(strings.ReplaceAll(string(stored.Data), "\r\n ", ""), "PARTSTAT=ACCEPTED") {
		t.Errorf("the response was not applied:\n%s", stored.Data)
	}
	wantCard(read("assistant-reply.eml", "REPLY", "COUNTER", "20270210", "20270211", "reply-2", "counter-2"),
		"Sent by radim@partner.example on behalf of jitka@partner.example", "Accept new time")

	wantCard(read("google-proposal.eml"), "“I'm away, später?”", "Keep the current time")
	c.press(read("google-proposal.eml"), "", "keeptime")
	wantCard(read("google-proposal.eml"), "This proposal was declined.", "!Accept new time")

	// An unverified invitation leads straight to the form.
	client := *c.http
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	id := c.store(t, read("invitation.eml"))
	response, err := client.PostForm(c.base+"/webmail/act", url.Values{"id": {id.String()}, "do": {"proposetime"}, "back": {"/webmail"}})
	c.check(err)
	response.Body.Close()
	if next := response.Header.Get("Location"); !strings.HasPrefix(next, "/calendar/event?") || !strings.HasSuffix(next, "&propose") {
		t.Errorf("%s, leading to %q", response.Status, next)
	}

	wantCard(read("invitation.eml", "REQUEST", "DECLINECOUNTER", "SUMMARY", "COMMENT:Sorry\nSUMMARY", "Message-ID: <", "Message-ID: <2"),
		"Proposal declined", "“Sorry”", "Propose a new time")
}
