package simtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

const oneDay = 24 * time.Hour

func dated(date time.Time, body string) string {
	return "Date: " + date.Format(time.RFC1123Z) + "\r\n" + phishing(body)
}

func (s removalStory) removals() []apitypes.MessageRemoval {
	s.t.Helper()
	all, err := api.MessageRemovals.Call(Ctx(), s.hq.API())
	s.must(err)
	return all.Removals
}

func TestRemovalCoversCopiesThatAWrongClockHasDated(t *testing.T) {
	for _, c := range []struct {
		office string
		offset time.Duration
	}{{"plzen", -100 * oneDay}, {"plzen", 100 * oneDay}, {"hq", -100 * oneDay}, {"hq", 100 * oneDay}} {
		t.Run(fmt.Sprint(c.office, c.offset), func(t *testing.T) {
			runRemovalStory(t, func(s removalStory) {
				s.plzen.Clock(-200 * oneDay)
				s.deliver(s.plzen, dated(s.plzen.now(), phishText), "plzen")
				s.fileInNewFolder(s.plzen, phishSubject, "Honest")
				s.plzen.Clock(0)

				s.w.Office(c.office).Clock(c.offset)
				s.deliver(s.praha, dated(s.praha.now(), phishText), "hq", "plzen")
				for range 30 {
					s.deliver(s.praha, dated(s.praha.now(), honestText), "plzen")
				}
				r := s.remove(phisher, phishText)
				s.awaitConfirmed()
				s.want("hq", phishText)
				s.want("plzen", phishText, "Honest[]")
				s.plzen.openWebmail(t, "plzen").expect("/me/deleted", "!"+phishSubject+"<")

				s.undo(r)
				s.want("plzen", phishText, "Honest[]", "INBOX[]")
			})
		})
	}
}

func TestRepeatedRemovalIsUndoneAtOnce(t *testing.T) {
	runRemovalStory(t, func(s removalStory) {
		s.deliver(s.hq, dated(s.hq.now(), phishText), "plzen")
		preview, found := s.find(phisher, phishText)
		request := apitypes.MessageRemovalRequest{Search: preview.Search, Contents: []string{found.Content}}
		clicks := make(chan error)
		for _, at := range []*Office{s.hq, s.hq, s.praha} {
			go func() { clicks <- api.RemoveMessages.Do(Ctx(), at.API(), request) }()
		}
		for range 3 {
			s.must(<-clicks)
		}
		time.Sleep(time.Minute)
		first := s.remove(phisher, phishText) // from a new preview
		if all := s.removals(); len(all) != 1 {
			t.Fatalf("the removals are %+v", all)
		}
		s.undo(first)
		s.want("plzen", phishText, "INBOX[]")

		// The same text that is sent again needs its own order, which also covers the earlier copy.
		second := s.remove(phisher, phishText)
		time.Sleep(time.Minute)
		s.deliver(s.hq, dated(s.hq.now(), phishText), "praha")
		third := s.remove(phisher, phishText)
		s.want("praha", phishText)
		question, err := api.UndoRemoval.FetchConfirmation(Ctx(), s.hq.API(), apitypes.MessageRemovalRef{ID: second.ID})
		if s.must(err); !strings.Contains(fmt.Sprint(question.Lines), "Another removal") {
			t.Errorf("the confirmation is %+v", question)
		}
		s.undo(second)
		s.undo(third)
		s.want("plzen", phishText, "INBOX[]")
		s.want("praha", phishText, "INBOX[]")
	})
}

func TestRemovedMessageLeavesAPhoneAndAListsHeldPosts(t *testing.T) {
	runRemovalStory(t, func(s removalStory) {
		hq, list := s.hq.API(), "news@"+Domain
		phones := phoneStory{t, s.w, s.hq, s.plzen, s.praha}
		s.must(api.CreateMailingList.Do(Ctx(), hq, apitypes.MailingListChange{Address: list, Home: new("praha"), Policy: new("moderated"),
			Moderators: &[]string{"hq@" + Domain}}))
		phones.set(apitypes.SettingsChange{ActiveSync: new(true)})
		addToList(t, s.w, list, "praha@"+Domain)
		s.deliver(s.hq, phishing(phishText), "plzen", "news")
		held, err := api.HeldPosts.Call(Ctx(), hq, list)
		if s.must(err); len(held) != 1 {
			t.Fatalf("the held posts are %+v", held)
		}
		phone := phones.newPhone("A1", "16.1")
		inbox := phone.Open("Inbox")
		id, _ := phone.Find(inbox, phishSubject)

		var r apitypes.MessageRemoval
		phones.want(phones.pingDuring(phone, func() { r = s.remove(phisher, phishText) }, inbox), "<Folder>"+inbox.ID)
		phones.want(phone.Open("Inbox").Items, "!"+phishText)
		phones.want(phone.Do(`<ItemOperations:ItemOperations><Fetch><Store>Mailbox</><AirSync:CollectionId>%s</><AirSync:ServerId>%s</></></>`,
			inbox.ID, id), "!"+phishText)
		if err := api.ApprovePost.Do(Ctx(), hq, apitypes.HeldPostRef{List: list, ID: held[0].ID}); err == nil {
			t.Error("the removed post was approved")
		}
		s.want("hq", phishText) // the moderator's notice

		s.undo(r)
		phones.want(phone.Open("Inbox").Items, phishText)
		held, err = api.HeldPosts.Call(Ctx(), hq, list)
		if s.must(err); len(held) != 1 {
			t.Fatalf("after the undo, the held posts are %+v", held)
		}
		s.must(api.ApprovePost.Do(Ctx(), hq, apitypes.HeldPostRef{List: list, ID: held[0].ID}))
		time.Sleep(time.Minute)
		s.want("praha", phishText, "INBOX[]")
	})
}

func TestRemovalCoversTheCopiesThatAListHasSent(t *testing.T) {
	runRemovalStory(t, func(s removalStory) {
		list := "news@" + Domain
		s.must(api.CreateMailingList.Do(Ctx(), s.hq.API(), apitypes.MailingListChange{Address: list, Home: new("hq"), Policy: new("anyone"),
			SubjectPrefix: new("To all:")}))
		addToList(t, s.w, list, "praha@"+Domain)
		s.deliver(s.hq, phishing(phishText), "plzen", "news")
		s.deliver(s.hq, phishing(honestText), "news")
		time.Sleep(time.Minute)
		s.want("praha", phishText, "INBOX[]")

		if preview, _ := s.find(phisher, phishText); len(preview.Messages) != 2 {
			t.Errorf("the preview has %+v", preview.Messages)
		}
		r := s.remove(phisher, phishText)
		s.awaitConfirmed()
		s.want("plzen", phishText)
		s.want("praha", phishText)
		s.want("praha", honestText, "INBOX[]")

		s.undo(r)
		s.want("praha", phishText, "INBOX[]")
	})
}
