package devices

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/users/accounts"
	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// homeRequest asks a user's home for the devices, after it has removed one unless Remove is "".
type homeRequest struct {
	User   mesh.ID `json:"user"`
	Remove string  `json:"remove,omitempty"`
}

var homeCall = peer.Call[homeRequest, []Device]{Path: "/office/phones", From: peer.Candidates, MaxBytes: 256 << 10,
	Timeout: api.OfficeTimeout}

func (g *Registry) serveHome(ctx context.Context, _ peer.Caller, q homeRequest) ([]Device, error) {
	u, ok := g.state.User(q.User)
	if !ok || u.Home != g.h.Offices.Self() {
		return nil, mailstore.ErrNotHome
	}
	if IsValidID(q.Remove) {
		if err := g.remove(ctx, u.Mailbox, q.Remove); err != nil {
			return nil, err
		}
	}
	return readAll(g.h.Store.Rows(), u.Mailbox)
}

func (g *Registry) callHome(ctx context.Context, u *domain.User, remove string) ([]Device, error) {
	if g.h.Offices.IsOnline(u.Home) {
		all, err := homeCall.Local(g.serveHome).Do(ctx, g.h.Offices, u.Home, homeRequest{User: u.ID, Remove: remove})
		if err == nil {
			return all, nil
		}
		g.h.Log.Info("cannot reach a user's phones", "user", u.Address, "err", err)
	}
	return nil, apitypes.Errorf(apitypes.Unavailable, "phone.home", "The user's office is not responding. Try again later.")
}

// devicesOf returns a user's devices. They include those that have an order but were lost from the mailbox, as in a restore.
func (g *Registry) devicesOf(ctx context.Context, u *domain.User) ([]Device, error) {
	all, err := g.callHome(ctx, u, "")
	if err != nil {
		return nil, err
	}
	for _, d := range all {
		if !g.hasValidOrder(u, d) {
			continue
		}
		if err := g.adopt(ctx, d.Order); err != nil { // after a restore, only the row has it
			return nil, err
		}
	}
	orders, err := g.orders("")
	return withOrderedDevices(all, u, orders), err
}

// withOrderedDevices adds the devices that only an order names to a user's devices, and sorts them by ID.
func withOrderedDevices(all []Device, u *domain.User, orders map[string]Order) []Device {
	for _, o := range orders {
		if o.User != u.ID || !o.IsRefusal() {
			continue
		}
		if !slices.ContainsFunc(all, func(d Device) bool { return d.ID == o.Device }) {
			all = append(all, Device{ID: o.Device, Name: o.Device, Login: o.Login, CanWipe: true})
		}
	}
	slices.SortFunc(all, func(a, b Device) int { return strings.Compare(a.ID, b.ID) })
	return all
}

func (g *Registry) describe(u *domain.User, d Device) (apitypes.Phone, error) {
	o, err := g.orderOf(u, d.ID)
	return g.describeWith(u, d, o), err
}

func (g *Registry) describeWith(u *domain.User, d Device, o Order) apitypes.Phone {
	p := apitypes.Phone{ID: d.ID, Name: d.Name, LastSync: d.LastSync, Actions: []apitypes.PhoneAction{}}
	switch o.Action {
	case apitypes.WipePhone:
		p.State = g.wipeState(o, d)
		if _, isOffboarded := accounts.WipesPhonesSince(u); !isOffboarded {
			p.Actions = append(p.Actions, apitypes.AllowPhone)
		}
	case apitypes.BlockPhone:
		p.State = apitypes.PhoneBlocked
		p.Actions = append(p.Actions, apitypes.AllowPhone, apitypes.WipePhone)
	default:
		p.State = apitypes.PhoneActive
		p.Actions = append(p.Actions, apitypes.BlockPhone, apitypes.WipePhone, apitypes.RemovePhone)
	}
	return p
}

func (g *Registry) phonesOf(ctx context.Context, u *domain.User) (apitypes.PhoneList, error) {
	all, err := g.devicesOf(ctx, u)
	list := apitypes.PhoneList{IsOn: IsOn.Get(g.state), IsUnknown: err != nil, Phones: []apitypes.Phone{}}
	for _, d := range all {
		p, err := g.describe(u, d)
		if err != nil {
			return list, err
		}
		list.Phones = append(list.Phones, p)
	}
	return list, nil
}

// managedUser returns the user with an address if the caller may manage that user.
func (g *Registry) managedUser(ctx context.Context, address string) (*domain.User, error) {
	if err := g.h.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	u, ok := g.state.Login(address)
	if !ok {
		return nil, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", address)
	}
	return u, g.h.Company.CheckUserAccess(ctx, u)
}

// list handles api.Phones.
func (g *Registry) list(ctx context.Context, address string) (apitypes.PhoneList, error) {
	u, err := g.managedUser(ctx, address)
	if err != nil {
		return apitypes.PhoneList{}, err
	}
	return g.phonesOf(ctx, u)
}

// choose returns the device with an ID or a name, if an action is possible for it.
func (g *Registry) choose(ctx context.Context, u *domain.User, name string, action apitypes.PhoneAction) (Device, error) {
	if action.Label() == "" {
		return Device{}, apitypes.Errorf(apitypes.Usage, "phone.action", "The action must be block, wipe, allow or remove.")
	}
	all, err := g.devicesOf(ctx, u)
	if err != nil {
		return Device{}, err
	}
	if i := slices.IndexFunc(all, func(d Device) bool { return d.ID == name }); i >= 0 {
		all = all[i : i+1]
	} else {
		all = slices.DeleteFunc(all, func(d Device) bool { return !strings.EqualFold(d.Name, name) })
	}
	switch {
	case len(all) == 0:
		return Device{}, apitypes.Errorf(apitypes.NotFound, "phone.unknown", "%s has no phone “%s”.", u.Address, name)
	case len(all) > 1:
		return Device{}, apitypes.Errorf(apitypes.Conflict, "phone.ambiguous",
			"Several phones are named “%s”. Specify the ID instead.", name)
	}
	p, err := g.describe(u, all[0])
	if err == nil && !slices.Contains(p.Actions, action) {
		err = apitypes.Errorf(apitypes.Conflict, "phone.state", "The state of “%s” does not permit that. Check the list of phones.", p.Name)
	}
	return all[0], err
}

func (g *Registry) checkChange(ctx context.Context, q apitypes.PhoneChange) (*domain.User, Device, error) {
	u, err := g.managedUser(ctx, q.Address)
	if err := cmp.Or(err, g.h.Company.CheckCanAdminister()); err != nil {
		return nil, Device{}, err
	}
	d, err := g.choose(ctx, u, q.Phone, q.Action)
	return u, d, err
}

// confirmation describes the consequences of an action.
func confirmation(name string, action apitypes.PhoneAction) apitypes.Confirmation {
	const passwordAdvice = "If the phone is lost, also revoke its app password or change the password."
	var c apitypes.Confirmation
	switch action {
	case apitypes.BlockPhone:
		c = apitypes.Confirmf("“%s” will stop synchronizing, but keeps its data.", name).WithAction("Block")
		c.Lines = []string{passwordAdvice}
	case apitypes.WipePhone:
		c = apitypes.Confirmf("“%s” will be ordered to delete this account with its email, calendars and contacts.", name).
			WithAction("Wipe account")
		c.Lines = []string{apitypes.WipeCaveat, passwordAdvice}
		c.IsIrreversible = true
	case apitypes.AllowPhone:
		c = apitypes.Confirmf("“%s” will be able to synchronize again, and will not be wiped.", name).WithAction("Allow again")
	case apitypes.RemovePhone:
		c = apitypes.Confirmf("“%s” keeps its data, and cannot be wiped until it synchronizes again.", name).WithAction("Remove")
	}
	return c
}

func (g *Registry) confirmChange(ctx context.Context, q apitypes.PhoneChange) (apitypes.Confirmation, error) {
	_, d, err := g.checkChange(ctx, q)
	return confirmation(d.Name, q.Action), err
}

// change handles api.ChangePhone.
func (g *Registry) change(ctx context.Context, q apitypes.PhoneChange) (apitypes.PhoneList, error) {
	u, d, err := g.checkChange(ctx, q)
	if err == nil {
		err = g.perform(ctx, g.h.Company.ActorName(ctx), u, d, q.Action)
	}
	if err != nil {
		return apitypes.PhoneList{}, err
	}
	return g.phonesOf(ctx, u)
}

func (g *Registry) perform(ctx context.Context, actor string, u *domain.User, d Device, action apitypes.PhoneAction) (err error) {
	if action == apitypes.RemovePhone {
		_, err = g.callHome(ctx, u, d.ID)
	} else {
		err = g.place(ctx, u, d, action)
	}
	if err != nil {
		return err
	}
	entry := map[apitypes.PhoneAction]string{
		apitypes.BlockPhone:  "Blocked the phone %s of %s",
		apitypes.WipePhone:   "Ordered a wipe for the phone %s of %s",
		apitypes.AllowPhone:  "Unblocked the phone %s of %s",
		apitypes.RemovePhone: "Removed the phone %s of %s",
	}[action]
	return g.h.Company.RecordAuditAs(ctx, actor, fmt.Sprintf(entry, d.ID, u.Address))
}
