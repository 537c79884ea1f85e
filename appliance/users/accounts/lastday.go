package accounts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/scheduler"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// The choices for an offboarding are stored until they have been carried out: until the end of the last day, and then until the
// user's home responds, because only it can change how the mail is handled.
var (
	// lastDayAttribute holds a user's last day, as 2027-01-31 in the company's time zone.
	lastDayAttribute = setting.Attribute{Name: "leave.on", Merge: setting.Carry,
		Label: setting.Label{Name: "last working day", Unless: "left", Sentences: map[string]string{
			"*": "%s leaves the company on %v", "none": "%s is no longer scheduled to leave the company"}}}
	// chosenAttribute holds the choices for an offboarding, as a chosen in JSON.
	chosenAttribute = setting.Attribute{Name: "leave.chosen", Merge: setting.Carry,
		Label: setting.Label{Name: "offboarding choices", IsSecondary: true}}
	// answerAttribute holds a custom automatic reply for an offboarding.
	answerAttribute = setting.Attribute{Name: "leave.answer", Merge: setting.Carry,
		Label: setting.Label{Name: "offboarding choices", IsSecondary: true}}
)

// tellAfter is the time that the office which closes an account has to update the user's home, and the interval between
// retries.
const tellAfter = time.Minute

type chosen struct {
	Version     int       `json:"version"` // always 1
	At          time.Time `json:"at"`      // when the options were chosen, or the account was closed
	By          string    `json:"by"`      // the administrator who chose the options
	MailTo      string    `json:"mail_to,omitempty"`
	ForwardOnly bool      `json:"instead,omitempty"`
	Members     []mesh.ID `json:"members,omitempty"`
	DeleteOn    string    `json:"delete_on,omitempty"`
	WipePhones  bool      `json:"wipe_phones,omitempty"`
	NoAutoReply bool      `json:"silent,omitempty"` // senders get no automatic reply
}

func chosenFor(u *domain.User) (c chosen, ok bool) {
	err := json.Unmarshal([]byte(chosenAttribute.Of(u)), &c)
	return c, err == nil && c.Version == 1
}

// gone reports whether a user was offboarded and the account is still closed.
func gone(u *domain.User) bool {
	_, left := formerOf(u)
	return left && u.Disabled
}

// lastDay returns the end of a user's last day, while the offboarding is still scheduled.
func (acc *Accounts) lastDay(u *domain.User) (end time.Time, ok bool) {
	day, err := acc.day(lastDayAttribute.Of(u))
	_, planned := chosenFor(u)
	return day.AddDate(0, 0, 1), err == nil && planned && !gone(u) && mayLeave(u)
}

// notChosen returns the attributes of a user with no pending offboarding steps.
func notChosen() map[string]string {
	return map[string]string{lastDayAttribute.Name: "", chosenAttribute.Name: "", answerAttribute.Name: ""}
}

// choice returns the attributes that keep what was chosen.
func (acc *Accounts) choice(r *apitypes.Offboarding, members []mesh.ID, by string) (map[string]string, error) {
	c := chosen{Version: 1, At: acc.h.Company.Now().UTC().Truncate(time.Second), By: by, MailTo: r.ForwardTo, ForwardOnly: r.ForwardOnly,
		Members:  members,
		DeleteOn: r.DeleteOn, WipePhones: r.WipePhones}
	out := notChosen()
	if out[lastDayAttribute.Name] = r.LastDay; r.AutoReply != nil {
		c.NoAutoReply, out[answerAttribute.Name] = *r.AutoReply == "", *r.AutoReply
	}
	text, err := json.Marshal(c)
	if out[chosenAttribute.Name] = string(text); err == nil && len(text) > maxFormer {
		err = apitypes.Errorf(apitypes.Usage, "leaving.members", "Too many members. Add them to a group and specify the group instead.")
	}
	return out, err
}

// sharedWith returns the users and groups that an offboarding has given, or will give, access to the mailbox.
func sharedWith(u *domain.User) []mesh.ID {
	if c, isChosen := chosenFor(u); isChosen && !gone(u) {
		return c.Members
	}
	box, _ := sharing.MailboxOf(u)
	return box.Members
}

// chosenStill returns the choices that can still be carried out; a colleague who was named may have left too.
func (acc *Accounts) chosenStill(u *domain.User) *apitypes.Offboarding {
	c, ok := chosenFor(u)
	if !ok {
		return nil
	}
	c.MailTo = acc.unparked(c.MailTo)
	r := &apitypes.Offboarding{Address: u.Address, ForwardTo: c.MailTo, ForwardOnly: c.ForwardOnly, DeleteOn: c.DeleteOn,
		WipePhones: c.WipePhones}
	if !gone(u) {
		r.LastDay = lastDayAttribute.Of(u)
	}
	if answer := answerAttribute.Of(u); answer != "" || c.NoAutoReply {
		answer = rules.ReplaceAddressesInText(answer, acc.unparked)
		r.AutoReply = &answer
	}
	r.Members = acc.addresses(slices.DeleteFunc(sharedWith(u), func(id mesh.ID) bool {
		x, ok := acc.state.User(id)
		return id == u.ID || ok && !IsPerson(x)
	}))
	a, err := mesh.ParseAddress(c.MailTo)
	if err != nil || binding.IsPlaceholder(c.MailTo) || acc.state.Resolve(a).Kind == domain.Unknown ||
		acc.ResolveTarget(c.MailTo).ID == u.ID {
		r.ForwardTo = ""
	}
	return r
}

// departure returns the next offboarding step for a user, or nil, and the time at which it is due.
func (acc *Accounts) departure(u *domain.User) (at time.Time, do func(context.Context) error) {
	c, ok := chosenFor(u)
	end, planned := acc.lastDay(u)
	switch {
	case planned:
		return end, func(ctx context.Context) error { return acc.leaveOnDay(ctx, u, end) }
	case ok && gone(u) && lastDayAttribute.Of(u) == "":
		if at = c.At.Add(tellAfter); !acc.h.Offices.IsOnline(u.Home) && !at.After(acc.h.Company.Now()) {
			at = acc.h.Company.Now().Add(tellAfter)
		}
		return at, func(ctx context.Context) error { return acc.tellHome(ctx, u) }
	case ok || lastDayAttribute.Of(u) != "": // an older version has closed the account, or opened it again
		return at, func(ctx context.Context) error {
			_, err := acc.h.Company.Propose(ctx, &domain.UpdateUser{User: u.ID, Attributes: notChosen()})
			return err
		}
	}
	return at, nil
}

// planner acts on behalf of the administrator who planned an offboarding.
func planner(ctx context.Context, u *domain.User) context.Context {
	c, _ := chosenFor(u)
	return apitypes.WithActor(ctx, apitypes.Actor{Name: c.By, Role: apitypes.CompanyAdmin})
}

// leaveOnDay closes the account of a user whose last day has ended.
func (acc *Accounts) leaveOnDay(ctx context.Context, u *domain.User, end time.Time) error {
	r := acc.chosenStill(u)
	r.LastDay = ""
	since := end.Add(-time.Second).UTC() // the last day, also when it is done later
	if _, err := acc.closeAccount(planner(ctx, u), u, r, since); err != nil {
		return err
	}
	acc.h.Log.Info("closed account after the user's last day", "user", u.Address)
	return nil
}

// tellHome sends the mail settings of an offboarded user to a home that did not respond when the account was closed.
func (acc *Accounts) tellHome(ctx context.Context, u *domain.User) error {
	ctx = planner(ctx, u)
	_, _, l, err := acc.leaving(ctx, acc.chosenStill(u))
	if err != nil {
		return err
	}
	was, _ := formerOf(u)
	if was.Rules == nil {
		if was.Rules, err = acc.ownRules(ctx, u); err != nil {
			return err
		}
		err := setting.EditUser(ctx, acc.h.Company, u.ID, func(u *domain.User, changes map[string]string) (err error) {
			if !gone(u) {
				return errors.New("the offboarding was just undone")
			}
			current, _ := formerOf(u)
			current.Rules = cmp.Or(current.Rules, was.Rules)
			changes[sharing.OffboardedAttribute.Name], _, err = current.text()
			return err
		})
		if err != nil {
			return err
		}
	}
	return acc.tell(ctx, u, &l)
}

// ownRules fetches from a user's home how the mailbox handles new mail.
func (acc *Accounts) ownRules(ctx context.Context, u *domain.User) (*apitypes.MailRules, error) {
	if !acc.h.Offices.IsOnline(u.Home) {
		return nil, apitypes.Errorf(apitypes.Unavailable, "leaving.home", "%s is not responding.", acc.state.NodeName(u.Home))
	}
	ctx, cancel := context.WithTimeout(ctx, scheduler.StepIn-time.Second) // before another office does the same
	defer cancel()
	now, err := api.MailRules.Call(ctx, acc.d.APIClient(), u.Address)
	if err != nil {
		return nil, err // empty rules would be saved, and an undo would erase the user's own
	}
	now.Address, now.Signature = "", "" // offboarding does not change these
	now.ForwardingPaused = false
	return &now, nil
}

// tell sends the new rules to the user's home, which completes the offboarding.
func (acc *Accounts) tell(ctx context.Context, u *domain.User, l *apitypes.OffboardingResult) error {
	limited, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
	defer cancel()
	applied, err := acc.setRules(limited, rulesFor(l))
	if err == nil {
		attributes := notChosen()
		attributes[decisionAttribute.Name] = acc.newDecision(applied, false)
		_, err = acc.h.Company.Propose(ctx, &domain.UpdateUser{User: u.ID, Attributes: attributes})
	}
	return err
}

// plan stores what is to be done after a user's last day.
func (acc *Accounts) plan(ctx context.Context, r *apitypes.Offboarding) (l apitypes.OffboardingResult, err error) {
	_, err = acc.h.Company.Update(ctx, func() (domain.Body, error) {
		u, members, effects, err := acc.asked(ctx, r)
		if l = effects; err != nil {
			return nil, err
		}
		attributes, err := acc.choice(r, members, acc.h.Company.ActorName(ctx))
		if removedDevices, _ := MakeRoom(acc.state, u, attributes); removedDevices > 0 {
			l.Warning = devicesRemoved
		}
		return &domain.UpdateUser{User: u.ID, Attributes: attributes}, err
	})
	return l, err
}
