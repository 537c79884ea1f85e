package simtest

import (
	"net/netip"
	"net/url"
	"reflect"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestAServerBringsItsMailingLists(t *testing.T) {
	withTwoCompanies(t, func(c *twoCompanies) {
		w, hq, plzen := c.w, c.hq, c.plzen
		jan, eva, list := c.addUser("jan"), c.addUser("eva"), "club@"+branchDomain
		c.must(api.CreateMailingList.Do(Ctx(), plzen.API(),
			apitypes.MailingListChange{Address: list, Policy: new("moderated"), SubjectPrefix: new("[club]"), Moderators: &[]string{jan}}))
		c.must(api.AddListMembers.Do(Ctx(), plzen.API(), apitypes.ListAddresses{List: list, Addresses: []string{eva, subscriberAddress}}))
		show := func(o *Office) apitypes.MailingList {
			l, err := api.ShowMailingList.Call(Ctx(), o.API(), list)
			c.must(err)
			return l
		}
		awaitPost := func(subject string) acceptance {
			d := delivery{"[club] " + subject, subscriberAddress}
			w.Until("the subscriber has the post "+subject, time.Minute, func() bool { return len(w.Outside.acceptances(d)) == 1 })
			return w.Outside.acceptances(d)[0]
		}
		var flow mailFlow
		flow.send(c, plzen, eva, list, "held")
		flow.send(c, plzen, jan, list, "before")
		link, err := url.Parse(awaitPost("before").unsubscribeURL)
		c.must(err)
		w.Until("a post is held", time.Minute, func() bool { return show(plzen).Counts.Held == 1 })
		before := show(plzen)

		c.must(api.BringUsers.Do(Ctx(), plzen.API(), c.request))
		c.approve(3)
		w.Until("plzen has joined", 5*time.Minute, func() bool {
			s := plzen.Status()
			return s.Code != "" && s.JoiningCompany == "" && len(s.Members) == 2
		})
		plzen.Stop()
		plzen.cfg.Listen.HTTPS = netip.AddrPortFrom(plzen.Addr, 443).String()
		plzen.Start()
		time.Sleep(30 * time.Second)
		if after := show(hq); !reflect.DeepEqual(after, before) {
			t.Fatalf("the list was %+v, and is %+v", before, after)
		}
		held, err := api.HeldPosts.Call(Ctx(), hq.API(), list)
		c.must(err)
		c.must(api.ApprovePost.Do(Ctx(), hq.API(), apitypes.HeldPostRef{List: list, ID: held[0].ID}))
		awaitPost("held")
		flow.send(c, plzen, jan, list, "after")
		awaitPost("after")
		w.Until("Eva has three posts and the notice that hers was held", time.Minute, func() bool {
			_, subjects := c.inbox(plzen, eva, testPassword)
			return len(subjects) >= 4
		})
		page := plzen.newBrowser().open(link.Path, url.Values{"List-Unsubscribe": {"One-Click"}})
		if members := show(hq).Counts.Members; members != 1 {
			t.Errorf("%s: status %d, %d members", link, page.status, members)
		}
	})
}
