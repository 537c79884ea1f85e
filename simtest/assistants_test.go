package simtest

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

const managerAddress = "praha@" + Domain

// assistantForm returns the path of the form that sets a colleague's rights.
func (w *World) assistantForm(address string) string {
	u, _ := w.Office("hq").process().node.Company().State().Login(address)
	return "/me/invitations?assistant=" + u.ID.String()
}

// assistantStory is a company in which the user of plzen assists the user of praha.
type assistantStory struct {
	outageStory
	manager, assistant *webmailUser
}

func newAssistantStory(t *testing.T, w *World) assistantStory {
	s := newOutageStory(t, w)
	s.must(api.ChangeUser.Do(Ctx(), s.hq.API(), apitypes.UserChange{Address: managerAddress, Name: new("Boris Boss")}))
	return assistantStory{s, s.praha.openWebmail(t, "praha"), s.plzen.openWebmail(t, "plzen")}
}

func (s assistantStory) setRights(form url.Values) {
	s.t.Helper()
	if r := s.manager.submit(s.w.assistantForm(plzenUser), form); r.status != http.StatusSeeOther {
		s.t.Fatalf("status %d: %s", r.status, alertText(r.body))
	}
	time.Sleep(10 * time.Second)
}

// submit sends a message on the manager's behalf by SMTP, and checks whether it is accepted.
func (s assistantStory) submit(subject string, isAllowed bool) {
	s.t.Helper()
	time.Sleep(5 * time.Second) // for changes to reach all offices
	c, err := s.w.smtp("plzen", 587, plzenUser, testPassword)
	s.must(err)
	defer c.close()
	codes, err := c.send(managerAddress, []string{"hq@" + Domain}, text(managerAddress, "hq@"+Domain, subject))
	if isAccepted := err == nil && codes[0] == 250; isAccepted != isAllowed {
		s.t.Errorf("%s: %v, %v", subject, codes, err)
	}
}

func (s assistantStory) schedule(subject string) {
	draft := newWebDraft(subject, managerAddress, "hq@"+Domain)
	draft.Set("later", s.plzen.process().node.Company().Now().Add(3*time.Minute).Format(pickedTimeLayout))
	s.assistant.undoToken(s.assistant.post(draft, "schedule"))
}

func TestManagerSeesTheReplyAndTheRecallOfHerAssistant(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := newAssistantStory(t, w)
		s.setRights(url.Values{"calendar": {""}, "send": {"on"}})
		shows := func(search, text string) bool {
			return strings.Contains(s.manager.get("/webmail?open="+s.manager.firstResult(search)).body, text)
		}
		question := newWebDraft("question", plzenUser, managerAddress)
		s.assistant.undoToken(s.assistant.post(question, "send"))
		time.Sleep(30 * time.Second)

		reply := newWebDraft("answer", managerAddress, "hq@"+Domain)
		reply.Set("inreplyto", question.Get("id"))
		s.assistant.post(reply, "save")
		if !shows("subject:question", "Reply in progress by") {
			t.Error("the manager does not see that her assistant is replying")
		}
		s.assistant.undoToken(s.assistant.post(reply, "send"))
		time.Sleep(30 * time.Second)
		if shows("subject:question", "Reply in progress by") {
			t.Error("a sent reply is still in progress")
		}

		s.assistant.submit("/webmail/act?id="+s.assistant.firstResult("subject:answer"), url.Values{"do": {"recall"}})
		time.Sleep(10 * time.Second)
		if !shows("subject:answer", "Message recalled") {
			t.Error("the manager's copy does not show the recall")
		}
	})
}

func TestEveryPathNamesTheAssistant(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		const to = "hq@" + Domain
		s := newAssistantStory(t, w)
		sendingOnly := url.Values{"calendar": {""}, "send": {"on"}}
		s.must(api.ChangeSettings.Do(Ctx(), s.hq.API(), apitypes.SettingsChange{ActiveSync: new(true)}))
		s.setRights(sendingOnly)

		// An administrator removes the right while a message waits.
		s.schedule("revoked")
		list, err := api.References.Call(Ctx(), s.hq.API(), apitypes.ReferenceQuery{User: plzenUser})
		s.must(err)
		for _, r := range list.References {
			if r.Kind == apitypes.RefSendOnBehalf {
				s.must(api.RemoveReference.Do(Ctx(), s.hq.API(), r.ReferenceKey))
			}
		}
		time.Sleep(4 * time.Minute)
		if len(bySubject(t, w, "plzen", "plzen", "Drafts")["revoked"]) != 1 || w.header(t, "hq", "revoked") != "" {
			t.Error("the scheduled message did not return to Drafts")
		}

		s.setRights(sendingOnly)
		cut := w.Cut("praha").FromAll()
		s.submit("client", true)
		s.schedule("scheduled")
		s.assistant.undoToken(s.assistant.post(newWebDraft("webmail", managerAddress, to), "send"))
		s.must(s.plzen.newPhone(plzenUser, "phone", "16.1").SendMail("1", text(managerAddress, to, "phone")))
		refusal := s.manager.submit(w.assistantForm(plzenUser), url.Values{"remove": {"yes"}})
		if !strings.Contains(refusal.body, "Not all changes were saved") {
			t.Errorf("a removal across a cut line has status %d", refusal.status)
		}
		cut.For(4 * time.Minute)
		w.Until("the mesh is whole", 5*time.Minute, w.isHealthy)
		s.killHome()
		s.hq.openWebmail(t, "plzen").post(newWebDraft("outage", managerAddress, to), "send")
		time.Sleep(10 * time.Second)

		reader := s.hq.openWebmail(t, "hq")
		for _, subject := range []string{"client", "scheduled", "webmail", "phone", "outage"} {
			reader.capture(w.header(t, "hq", subject), `\nSender: .*<(plzen)@.*\nFrom: .*praha@`)
			reader.capture(w.header(t, "hq", subject), `Return-Path: <(plzen)@`)
		}
		sent := bySubject(t, w, "praha", "praha", "Sent")
		for _, subject := range []string{"client", "scheduled", "webmail", "phone", "outage"} {
			if len(sent[subject]) != 1 {
				t.Errorf("the manager has %d copies of %s", len(sent[subject]), subject)
			}
		}
		reader.capture(w.header(t, "hq", "webmail"), `\nFrom: "?(Boris Boss)`)
		reader.capture(reader.get("/webmail?open="+reader.firstResult("subject:webmail")).body, `(?s)(Sent by).*Sent by`)
	})
}

func TestAssistantRepliesFromTheManagersInbox(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		const alias = "ceo@" + Domain
		s := newAssistantStory(t, w)
		s.must(api.CreateAlias.Do(Ctx(), s.hq.API(), apitypes.Alias{Address: alias, Target: managerAddress}))
		before := len(bySubject(t, w, "plzen", "plzen", "INBOX"))
		s.setRights(url.Values{"calendar": {"delegate"}, "send": {"on"}, "folder:INBOX": {"write"}})
		if inbox := bySubject(t, w, "plzen", "plzen", "INBOX"); len(inbox) != before+1 {
			t.Errorf("the assistant got %q, want one notice", slices.Collect(maps.Keys(inbox)))
		}
		s.assistant.expect("/webmail?open="+s.assistant.firstResult("subject:assistant"),
			"“Calendar”", "“Inbox”", "each invitation", "on behalf")

		w.deliverFromOutside(t, customerAddress, alias, text(customerAddress, alias, "tender"))
		time.Sleep(10 * time.Second)
		tender := s.assistant.capture(s.assistant.expect("/webmail?in=Shared/praha", "tender"), `open=([\w-]+)`)
		s.assistant.expect("/webmail/write?all&answer="+tender, "selected>"+managerAddress, "!"+alias)

		s.assistant.undoToken(s.assistant.post(newWebDraft("offer", managerAddress, customerAddress), "send"))
		time.Sleep(time.Minute)
		s.manager.expect("/webmail?open="+s.manager.firstResult("subject:offer"), `class="tag">sent by`)
		if len(bySubject(t, w, "plzen", "plzen", "Sent")["offer"]) != 1 {
			t.Error("the assistant has no copy")
		}
	})
}

func TestRightsOfAnAssistant(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := newAssistantStory(t, w)
		s.must(api.ChangeNode.Do(Ctx(), s.hq.API(), apitypes.NodeChange{Name: "praha", Candidate: new(false)}))
		time.Sleep(10 * time.Second)
		own, err := w.Login("praha", testPassword)
		s.must(err)
		defer own.Close()
		for _, folder := range []string{"Projects", "Old"} {
			s.must(own.Create(folder, nil).Wait())
		}
		w.deliverFromOutside(t, customerAddress, managerAddress, text(customerAddress, managerAddress, "salaries"))
		s.manager.submit("/me/signature", url.Values{"signature": {"Yours, Boris"}})
		for class, summary := range map[string]string{"PUBLIC": "audit", "PRIVATE": "dentist"} {
			event := "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:" + class + "\r\nCLASS:" + class + "\r\nSUMMARY:" + summary +
				"\r\nDTSTART:" + icalTime(time.Now().Add(time.Hour)) + "\r\nDURATION:PT1H\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
			path := "/dav/calendars/" + managerAddress + "/calendar/" + class + ".ics"
			if code, body := s.praha.requestAs(managerAddress, "PUT", path, "text/calendar", event); code != http.StatusCreated {
				t.Fatal(code, body)
			}
		}
		check := func(events, folders map[string]bool) {
			t.Helper()
			calendar := "/dav/calendars/" + plzenUser + "/~" + s.hq.mailbox(managerAddress).String() + "~calendar/"
			_, public := s.plzen.requestAs(plzenUser, "GET", calendar+"PUBLIC.ics", "", "")
			_, private := s.plzen.requestAs(plzenUser, "GET", calendar+"PRIVATE.ics", "", "")
			for summary, want := range events {
				if strings.Contains(public+private, summary) != want {
					t.Errorf("reading the event %s is %t", summary, !want)
				}
			}

			c, err := w.Login("plzen", testPassword)
			s.must(err)
			defer c.Close()
			for folder, want := range folders {
				if _, err := c.Select("Shared/praha"+folder, nil).Wait(); (err == nil) != want {
					t.Errorf("opening %q: %v", folder, err)
				}
			}
		}

		s.submit("before", false)
		s.setRights(url.Values{"calendar": {"delegate"}, "send": {"on"}, "folder:Projects": {"write"}, "folder:Old": {"read"}})
		s.manager.expect("/me?assistant=", "gets my invitations", "Projects: Can edit", "Old: Can view", "on my behalf")
		s.submit("allowed", true)
		check(map[string]bool{"audit": true, "dentist": false},
			map[string]bool{"/Projects": true, "/Old": true, "": false, "/INBOX": false, "/Sent": false, "/Drafts": false})
		s.manager.expect("/webmail?find=salar", "1 message found")
		s.assistant.expect("/webmail?find=salar", "!1 message found")

		// Her settings stay her own, also at the manager's office and for the manager's address.
		visitor := s.praha.openWebmail(t, "plzen")
		visitor.expect("/webmail/write?from="+managerAddress, "selected>"+managerAddress, "!Yours, Boris")
		visitor.submit("/me/signature?signature="+managerAddress, url.Values{"html": {"Changed signature"}})
		visitor.submit("/me/vacation", url.Values{"text": {"Changed reply"}, "address": {managerAddress}})
		visitor.submit(w.assistantForm(plzenUser), url.Values{"calendar": {"write"}, "folder:INBOX": {"write"}})
		s.manager.expect("/me?tab=mail", "Yours, Boris", "!Changed signature", "!Changed reply")
		s.manager.expect("/me?assistant=", "!Inbox: Can")

		// She answers her own copy of a message to the manager in her own name.
		w.deliverFromOutside(t, customerAddress, plzenUser, text(customerAddress, managerAddress, "circular"))
		time.Sleep(10 * time.Second)
		s.assistant.expect("/webmail/write?answer="+s.assistant.firstResult("circular"), "selected>"+plzenUser)

		for _, isOn := range []bool{false, true} {
			s.must(api.ChangeSettings.Do(Ctx(), s.hq.API(), apitypes.SettingsChange{SendOnBehalf: &isOn}))
			s.submit("switched", isOn)
		}

		s.must(own.Rename("Old", "Trash/Old", nil).Wait())
		s.setRights(url.Values{"remove": {"yes"}})
		s.must(own.Rename("Trash/Old", "Old", nil).Wait())
		s.submit("after", false)
		check(map[string]bool{"audit": false}, map[string]bool{"/Projects": false, "/Old": false})
	})
}

func TestSharedInboxHasNoMailAboutPrivateEvents(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := newAssistantStory(t, w)
		send := func(method, uid, class string) {
			message := "From: " + customerAddress + "\nSubject: " + method + " " + uid + "\nContent-Type: text/calendar; method=" + method +
				"\n\nBEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:" + uid + "\nDTSTART:" + icalTime(time.Now()) + "\n" + class +
				"ORGANIZER:mailto:" + customerAddress + "\nATTENDEE:mailto:" + managerAddress + "\nEND:VEVENT\nEND:VCALENDAR\n"
			w.deliverFromOutside(t, customerAddress, managerAddress, strings.ReplaceAll(message, "\n", "\r\n"))
			time.Sleep(10 * time.Second)
		}
		want := func(user, folder string, subjects ...string) {
			t.Helper()
			got := slices.Sorted(maps.Keys(bySubject(t, w, user, user, folder)))
			if !slices.Equal(got, subjects) {
				t.Errorf("%s of %s has %q, want %q", folder, user, got, subjects)
			}
		}

		send("REQUEST", "dentist", "CLASS:PRIVATE\n")
		send("REQUEST", "audit", "")
		want("praha", "INBOX", "REQUEST audit", "REQUEST dentist")

		s.setRights(url.Values{"calendar": {""}, "folder:INBOX": {"write"}})
		send("CANCEL", "dentist", "")
		send("CANCEL", "audit", "")
		send("REQUEST", "lawyer", "CLASS:CONFIDENTIAL\n")
		want("plzen", "Shared/praha", "CANCEL audit", "REQUEST audit")
		want("praha", "INBOX/Private", "CANCEL dentist", "REQUEST dentist", "REQUEST lawyer")

		s.setRights(url.Values{"remove": {"yes"}})
		send("CANCEL", "lawyer", "")
		want("praha", "INBOX", "CANCEL audit", "CANCEL lawyer", "REQUEST audit")
	})
}
