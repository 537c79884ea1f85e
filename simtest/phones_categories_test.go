package simtest

import (
	"net/url"
	"strings"

	"posthouse/simtest/phonetest"
)

// checkPhoneCategories changes the labels of a message in the inbox on a phone and in the webmail.
func (s phoneStory) checkPhoneCategories(p *phonetest.Phone, id string) {
	act := func(form url.Values) {
		code, text := s.plzen.requestAs(plzenUser, "POST", "/webmail/act", "application/x-www-form-urlencoded", form.Encode())
		if code >= 400 {
			s.t.Fatal(code, text)
		}
	}
	inbox := p.Open("Inbox")

	p.Change(inbox, id, "<Categories><Category>Účty</><Category>Work</></>")
	s.want(p.Open("Inbox").Last, "!<Commands>", "!MoreAvailable")
	_, page := s.plzen.requestAs(plzenUser, "GET", "/webmail?find=label:ucty", "", "")
	s.want(page, "1 message found", `data-label="$label2"`)

	p.Change(inbox, id, "<Read>1</>")
	p.Open("Inbox")
	act(url.Values{"do": {"savelabel"}, "keyword": {"$label2"}, "name": {"Office"}})
	s.want(p.Open("Inbox").Items[id], "<Categories><Category>Office</><Category>Účty</></>")

	act(url.Values{"do": {"newlabel"}, "id": {id}, "name": {"Unseen"}})
	p.Change(inbox, id, "<Categories/>")
	s.want(p.Open("Inbox").Items[id], "<Categories><Category>Unseen</></>")

	p.Change(inbox, id, "<Categories><Category>"+strings.Repeat("x", 61)+"</></>")
	s.want(p.Open("Inbox").Items[id], "<Categories><Category>Unseen</></>")

	act(url.Values{"do": {"unlabel Unseen"}, "id": {id}})
	s.want(p.Open("Inbox").Items[id], "!<Category>")

	// A category from before 1.5 exists only on the phone.
	inbox.Items[id].Find("Categories").Add(phonetest.Parse(s.t, "<Category>Local</>"))
	act(url.Values{"do": {"unread"}, "id": {id}})
	s.want(p.Open("Inbox").Items[id], "<Read>0", "<Category>Local")
	act(url.Values{"do": {"read"}, "id": {id}})
	p.Open("Inbox")
}
