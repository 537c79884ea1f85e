package simtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/log/simfs"
)

// newList creates a list to which anyone may post, with hq's user as its moderator.
func newList(t *testing.T, w *World, local, home string, members ...string) string {
	t.Helper()
	admin, address := w.Office("hq").API(), local+"@"+Domain
	err := api.CreateMailingList.Do(Ctx(), admin,
		apitypes.MailingListChange{Address: address, Home: &home, Policy: new("anyone"), Moderators: &[]string{"hq@" + Domain}})
	if err != nil {
		t.Fatal(err)
	}
	w.Until("all offices agree", time.Minute, w.Equal)
	addToList(t, w, address, members...)
	return address
}

func addToList(t *testing.T, w *World, list string, members ...string) {
	t.Helper()
	if err := api.AddListMembers.Do(Ctx(), w.Office("hq").API(), apitypes.ListAddresses{List: list, Addresses: members}); err != nil {
		t.Fatal(err)
	}
}

// expectPostOnce waits until a post has reached an external member and the inboxes of users, and checks that no second copy follows.
func expectPostOnce(t *testing.T, w *World, subject string, users ...string) {
	t.Helper()
	copies := func() []int {
		counts := []int{len(w.Outside.acceptances(delivery{subject, subscriberAddress}))}
		for _, user := range users {
			counts = append(counts, len(bySubject(t, w, user, user, "INBOX")[subject]))
		}
		return counts
	}
	time.Sleep(45 * time.Second)
	if counts := copies(); slices.Min(counts) != 1 || slices.Max(counts) != 1 {
		t.Errorf("copies of %q outside and for %q: %v", subject, users, counts)
	}
}

// The list's home is a branch-only office, which crashes at each of the first disk operations of a post.
func TestAListSendsEachPostOnceDespiteCrashes(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		list, home := newList(t, w, "news", "praha", subscriberAddress, "plzen@"+Domain), w.Office("praha")
		crashes := 0
		for n := 1; n <= 6; n++ {
			home.CrashAtOp(n, simfs.Random, KeepView, func() {
				crashes++
				time.Sleep(time.Second)
				home.Start()
			})
			subject := fmt.Sprint("post-", n)
			if err := w.Submit("hq", customerAddress, list, subject); err != nil {
				t.Fatal(err)
			}
			expectPostOnce(t, w, subject, "plzen")
		}
		if crashes < 4 {
			t.Errorf("only %d crashes", crashes)
		}
	})
}

// Two lists are members of each other, a group contains the list, and a member forwards back to it. An address that
// does not exist is suspended on the third day, and the author gets no bounce message.
func TestAListStopsLoopsAndSuspendsAMemberThatBounces(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		admin, author, gone := w.Office("hq").API(), "hq@"+Domain, "refuse@"+outsideDomain
		list := newList(t, w, "news", "praha", gone, "plzen@"+Domain)
		other := newList(t, w, "partners", "plzen", subscriberAddress, list)
		group := apitypes.Group{Address: "team@" + Domain, Members: []string{list, "praha@" + Domain}}
		must(api.PutGroup.Do(Ctx(), admin, apitypes.GroupChange{New: true, Group: group}))
		must(api.ChangeMailRules.Do(Ctx(), admin, apitypes.MailRulesChange{Address: "plzen@" + Domain, ForwardTo: &list, KeepCopy: new(true)}))
		w.Until("all offices agree", time.Minute, w.Equal)
		addToList(t, w, list, other, group.Address)

		for day := range 3 {
			w.Office("praha").Clock(time.Duration(day) * 24 * time.Hour)
			c, err := w.smtp("hq", 587, author, testPassword)
			must(err)
			subject := fmt.Sprint("post-", day)
			codes, err := c.send(author, []string{list}, text(author, list, subject))
			if c.close(); err != nil || codes[0] != 250 {
				t.Fatal(codes, err)
			}
			expectPostOnce(t, w, subject, "plzen", "praha")
			page, err := api.ListMembers.Call(Ctx(), admin, apitypes.ListMemberSearch{List: list, Text: gone})
			if must(err); (page.Members[0].State == "suspended") != (day == 2) || page.Members[0].LastError == "" {
				t.Errorf("day %d: %+v", day, page.Members)
			}
		}
		for subject := range bySubject(t, w, "hq", "hq", "INBOX") {
			if !strings.Contains(subject, "Posthouse") { // the alert about the clock
				t.Errorf("the author has received %q", subject)
			}
		}
	})
}
