package accounts

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func TestWhatSomebodyWasBeforeLeavingIsReadLater(t *testing.T) {
	const first = `{"version":1,"since":"2026-12-24T10:00:00Z","disabled":true,"rules":{"address":"","forward_to":"ida@company.test"}}`
	f, ok := formerOf(&domain.User{Attributes: map[string]string{sharing.OffboardedAttribute.Name: first}})
	if !ok || !f.Disabled || !f.Since.Equal(time.Date(2026, 12, 24, 10, 0, 0, 0, time.UTC)) || f.Rules.ForwardTo != "ida@company.test" {
		t.Errorf("%+v, %v", f, ok)
	}
	if text, whole, err := f.text(); text != first || !whole || err != nil {
		t.Errorf("written as %s, %v, %v", text, whole, err)
	}
	f.Rules.AutoReply = strings.Repeat("a", maxFormer)
	if text, whole, err := f.text(); len(text) > maxFormer || whole || err != nil || f.Rules.AutoReply == "" {
		t.Errorf("a long vacation reply: %d bytes, %v, %v", len(text), whole, err)
	}
	if _, ok := formerOf(&domain.User{}); ok {
		t.Error("everybody has left")
	}
}

func TestAVacationReplyThatHasEndedStaysAway(t *testing.T) {
	acc := accountsAt(time.Date(2027, 1, 10, 0, 0, 0, 0, time.UTC))
	for until, want := range map[string]string{"": "away", "2027-01-09": "", "2027-01-10": "away"} {
		c := acc.rulesBefore(&domain.User{Address: "eva@company.test"}, &apitypes.MailRules{AutoReply: "away", Until: until})
		if *c.AutoReply != want || want != "" && until != "" && *c.Until != until {
			t.Errorf("until %q: %+v", until, c)
		}
	}
}

func TestOnlyWhoHasLeftIsDeletedOnADay(t *testing.T) {
	prague := time.FixedZone("", 3600)
	acc := accountsAt(time.Date(2027, 1, 10, 0, 0, 0, 0, prague))
	const left = `{"version":1,"since":"2026-12-24T10:00:00Z"}`
	u := &domain.User{Disabled: true, Attributes: map[string]string{sharing.OffboardedAttribute.Name: left,
		DeleteDateAttribute.Name: "2027-01-31"}}
	if day, ok := acc.deletedOn(u); !ok || !day.Equal(time.Date(2027, 1, 30, 23, 0, 0, 0, time.UTC)) {
		t.Errorf("%v, %v", day, ok)
	}
	u.Disabled = false // back by hand
	if _, ok := acc.deletedOn(u); ok {
		t.Error("somebody who may log in is deleted")
	}
	u.Disabled, u.Attributes[sharing.OffboardedAttribute.Name] = true, ""
	if _, ok := acc.deletedOn(u); ok {
		t.Error("somebody whose log-in is off, but who has not left, is deleted")
	}
}

func TestWhatWasChosenForTheLastDayIsReadLater(t *testing.T) {
	acc := company(t, 0)
	officesOf(acc).isOnline = true
	anna, _ := acc.state.Login("person1@company.test")
	u := &domain.User{Address: "karel@company.test", Attributes: map[string]string{lastDayAttribute.Name: "2027-01-31",
		answerAttribute.Name: "Bye",
		chosenAttribute.Name: `{"version":1,"at":"2026-12-24T10:00:00Z","by":"karla","mail_to":"person1@company.test","members":["` +
			anna.ID.String() + `","09000000000000000000000000000000"]}`}} // one was deleted
	want := &apitypes.Offboarding{Address: u.Address, LastDay: "2027-01-31", ForwardTo: anna.Address, Members: []string{anna.Address},
		AutoReply: new("Bye")}
	if d := cmp.Diff(want, acc.chosenStill(u)); d != "" {
		t.Error(d)
	}
	end, planned := acc.lastDay(u)
	if at, do := acc.departure(u); !planned || !at.Equal(end) || do == nil || !end.Equal(time.Date(2027, 2, 1, 0, 0, 0, 0, time.Local)) {
		t.Errorf("ends at %v, %v", end, planned)
	}
	// by an older version, at once
	u.Disabled, u.Attributes[sharing.OffboardedAttribute.Name] = true, `{"version":1,"since":"2026-12-24T10:00:00Z"}`
	if _, planned := acc.lastDay(u); planned {
		t.Error("who has left leaves again")
	}
	if at, do := acc.departure(u); !at.IsZero() || do == nil {
		t.Errorf("what was planned for somebody who has left stays until %v", at)
	}
}

func TestPeopleAreCounted(t *testing.T) {
	for name, attributes := range map[string]map[string]string{"a room": {roomType.Name: "ROOM"},
		"a leaver":         {sharing.OffboardedAttribute.Name: "{}"},
		"a shared mailbox": sharing.Mailbox{EveryoneCanRead: true}.Attributes()} {
		if IsEmployed(&domain.User{Attributes: attributes}) {
			t.Errorf("%s is a person", name)
		}
	}
	if !IsEmployed(&domain.User{Attributes: map[string]string{JobTitleAttribute.Name: "cook"}}) {
		t.Error("a cook is none")
	}
}

func TestWhoUsesTheMailboxOfSomebodyWhoHasLeftIsKnown(t *testing.T) {
	acc := company(t, 0)
	anna, _ := acc.state.Login("person1@company.test")
	u := &domain.User{Disabled: true, Attributes: sharing.Mailbox{Members: []mesh.ID{anna.ID, {9}}}.Attributes()} // one was deleted
	u.Attributes[sharing.OffboardedAttribute.Name] = `{"version":1,"since":"2026-12-24T10:00:00Z"}`
	officesOf(acc).isOnline, acc.d.IsOverQuota = true, func(mesh.NodeID, mesh.MailboxID) bool { return false }
	if got := acc.apiUser(u).SharedWith; !slices.Equal(got, []string{anna.Address}) {
		t.Errorf("open to %q", got)
	}
}

// whileFetchingRules has the user's home respond, and runs rival during the first request for the user's own rules.
func (p protectedUser) whileFetchingRules(rival func()) {
	officesOf(p.acc).isOnline = true
	routes := []api.Route{
		api.MailRules.Handle(func(context.Context, string) (apitypes.MailRules, error) {
			if first := rival; first != nil {
				rival = nil
				first()
			}
			return apitypes.MailRules{}, nil
		}),
		api.ChangeMailRules.Handle(func(context.Context, apitypes.MailRulesChange) (apitypes.MailRules, error) {
			return apitypes.MailRules{}, nil
		})}
	p.acc.d.APIClient = func() *api.Client { return api.NewInProcessClient(api.Handler(routes, nil)) }
}

func TestConcurrentOffboardingsKeepTheFormerGroups(t *testing.T) {
	p := newProtectedUser(t)
	other, _ := p.acc.state.Login("person1@company.test")
	team := domain.Group{ID: mesh.ID{7}, Address: "team@company.test", Members: []domain.Target{{ID: p.id}, {ID: other.ID}}}
	p.do(&domain.PutGroup{Group: team})
	offboard := func() {
		if _, err := p.acc.OffboardUser(p.ctx, apitypes.Offboarding{Address: evaAddress}); err != nil {
			t.Error(err)
		}
	}
	p.whileFetchingRules(offboard)
	offboard()
	if was, _ := formerOf(p.user()); !slices.Equal(was.Groups, []mesh.ID{team.ID}) || was.Disabled {
		t.Errorf("an undo would restore %+v", was)
	}
}

func TestLateHandoverDoesNotOverwriteAnUndo(t *testing.T) {
	p := newProtectedUser(t)
	_, err := p.acc.OffboardUser(p.ctx, apitypes.Offboarding{Address: evaAddress}) // the home is unreachable
	p.check(err)
	p.whileFetchingRules(func() {
		if _, err := p.acc.UndoOffboarding(p.ctx, evaAddress); err != nil {
			t.Error(err)
		}
	})
	if err := p.acc.tellHome(p.ctx, p.user()); err == nil || p.user().Attributes[sharing.OffboardedAttribute.Name] != "" {
		t.Errorf("got %v, with the attributes %v", err, p.user().Attributes)
	}
}

func TestRulesThatCouldNotBeFetchedAreNotSavedAsEmpty(t *testing.T) {
	p := newProtectedUser(t)
	p.acc.d.APIClient = func() *api.Client { return api.NewInProcessClient(http.NotFoundHandler()) }
	if rules, err := p.acc.ownRules(t.Context(), &domain.User{Address: evaAddress, Home: p.acc.h.Offices.Self()}); rules != nil || err == nil {
		t.Errorf("ownRules returned %+v, %v", rules, err)
	}
}
