package simtest

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

func TestCutOffHomeHandsOverHeldPostsUnsubscriptionsAndSnoozeTimes(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		h := newHomeLoss(t, w, "plzen", "hq")
		hq, plzen := h.survivor, h.lost
		plzen.enableWeb()
		list := newList(t, w, "news", "plzen", subscriberAddress, "praha@"+Domain)
		h.must(w.Submit("plzen", customerAddress, list, "welcome"))
		expectPostOnce(t, w, "welcome", "praha")
		link, err := url.Parse(w.Outside.acceptances(delivery{"welcome", subscriberAddress})[0].unsubscribeURL)
		h.must(err)
		h.must(api.ChangeMailingList.Do(Ctx(), hq.API(), apitypes.MailingListChange{Address: list, Policy: new("moderated")}))
		w.Until("the list is moderated", time.Minute, w.Equal)
		h.must(w.Submit("plzen", customerAddress, list, "rejected"))
		h.receive(plzen, "replicated")
		h.replicate(plzen)
		w.Cut("plzen").FromAll()
		h.failOver()

		h.must(w.Submit("plzen", customerAddress, list, "waiting"))
		if code, _ := plzen.browse("plzen", link.Path, url.Values{"List-Unsubscribe": {"One-Click"}}); code != http.StatusOK {
			t.Fatalf("the unsubscription has the status %d", code)
		}
		h.must(api.AddListMembers.Do(Ctx(), plzen.API(), apitypes.ListAddresses{List: list, Addresses: []string{"thief@" + outsideDomain}}))
		h.receive(plzen, "local")
		_, page := plzen.browse("plzen", "/webmail", nil)
		zone, err := time.LoadLocation(regexp.MustCompile(`data-zone="([^"]+)"`).FindStringSubmatch(page)[1])
		h.must(err)
		until := time.Now().In(zone).Add(10 * time.Minute)
		form := url.Values{"back": {"/webmail"}, "snooze": {until.Format("2006-01-02T15:04")}}
		for _, match := range regexp.MustCompile(`type="checkbox" name="id" value="([^"]+)"`).FindAllStringSubmatch(page, -1) {
			form.Add("id", html.UnescapeString(match[1]))
		}
		plzen.browse("plzen", "/webmail/act", form)

		held := func() []apitypes.HeldPost {
			posts, err := api.HeldPosts.Call(Ctx(), hq.API(), list)
			h.must(err)
			return posts
		}
		h.must(api.RejectPost.Do(Ctx(), hq.API(), apitypes.PostRejection{HeldPostRef: apitypes.HeldPostRef{List: list, ID: held()[0].ID}}))
		addToList(t, w, list, "hq@"+Domain)
		w.HealAll()
		h.waitForHandover()

		posts := held()
		if len(posts) != 1 || posts[0].Subject != "waiting" {
			t.Fatalf("the held posts are %+v", posts)
		}
		h.must(api.ApprovePost.Do(Ctx(), hq.API(), apitypes.HeldPostRef{List: list, ID: posts[0].ID}))
		w.Until("a member has the post", time.Minute, func() bool { return len(bySubject(t, w, "praha", "praha", "INBOX")["waiting"]) == 1 })
		members, err := api.ListMembers.Call(Ctx(), hq.API(), apitypes.ListMemberSearch{List: list})
		isExternal := func(m apitypes.ListMember) bool { return strings.HasSuffix(m.Address, outsideDomain) }
		if h.must(err); len(members.Members) != 2 || slices.ContainsFunc(members.Members, isExternal) {
			t.Errorf("the members are %+v", members.Members)
		}

		if got := h.subjects(hq, "Snoozed"); !slices.Equal(got, []string{"local", "replicated"}) {
			t.Errorf("the snoozed messages are %q", got)
		}
		time.Sleep(time.Until(until) + time.Minute)
		h.checkInbox(hq, "local", "replicated", "Items recovered from plzen")
	})
}

func TestCutOffHomeHandsOverWhoAnsweredAMessage(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		h := newHomeLoss(t, w, "plzen", "hq")
		const there, here = access.AnsweredByPrefix + "praha@" + Domain, access.AnsweredByPrefix + "hq@" + Domain
		find := func(at *Office, subject string) (access.Mail, access.ID) {
			mail, err := at.mail("plzen", "plzen")
			h.must(err)
			page, err := mail.Search(Ctx(), "INBOX", access.Query{Subject: []string{subject}}, 0, 1)
			h.must(err)
			return mail, page.Messages[0].ID
		}
		mark := func(at *Office, subject string, flag mailstore.Flag) {
			mail, id := find(at, subject)
			h.must(mail.SetFlags(Ctx(), []access.ID{id}, mailstore.FlagsAdd, flag))
		}
		h.receive(h.lost, "replicated")
		h.replicate(h.lost)
		w.Cut("plzen").FromAll()
		h.failOver()
		h.receive(h.lost, "local")
		mark(h.lost, "replicated", there)
		mark(h.lost, "local", there)
		mark(h.survivor, "replicated", here)
		w.HealAll()
		h.waitForHandover()

		for subject, want := range map[string][]mailstore.Flag{"replicated": {here, there}, "local": {there}} {
			mail, id := find(h.survivor, subject)
			m, err := mail.Message(Ctx(), id)
			if h.must(err); !slices.Equal(m.Flags, want) {
				t.Errorf("%s has the flags %q, want %q", subject, m.Flags, want)
			}
		}
	})
}
