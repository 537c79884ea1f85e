package devices

import (
	"errors"
	"net/http"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
)

const formPath = "/me/phones"

// Rows is the layout.DeviceSource of phones. A user cannot withdraw an order, because the thief may know the password.
func (g *Registry) Rows(r *http.Request, who portal.User) (all []layout.Device, isIncomplete bool) {
	u, ok := g.state.User(who.ID)
	if !ok {
		return nil, false
	}
	list, err := g.phonesOf(r.Context(), u)
	l := i18n.FromRequest(r)
	for _, p := range list.Phones {
		row := layout.Device{Kind: "ActiveSync", Name: p.Name, Details: []string{l.Translate(p.State.Label())}, IDField: "id", ID: p.ID}
		if !p.LastSync.IsZero() {
			at := p.LastSync.In(layout.TimeZone(r, g.h.Company.TimeZone()))
			row.Details = append(row.Details, l.T("Last sync: %s", l.Date(at, "2 January 2006")+", "+l.Time(at)))
		}
		if p.State == apitypes.PhoneWipeRequested || p.State == apitypes.PhoneWipeSent || p.State == apitypes.PhoneWipeUnverified {
			row.Details = append(row.Details, l.Translate(apitypes.WipeCaveat))
		}
		for _, action := range p.Actions {
			if action != apitypes.AllowPhone {
				row.RemovePath = formPath
				row.Actions = append(row.Actions, button(l, p, action))
			}
		}
		all = append(all, row)
	}
	return all, err != nil || list.IsUnknown
}

func button(l *i18n.Language, p apitypes.Phone, action apitypes.PhoneAction) layout.DeviceAction {
	c := confirmation(p.Name, action)
	warning := l.Translate(c.Text)
	for _, line := range c.Lines {
		warning += " " + l.Translate(line)
	}
	if action != apitypes.RemovePhone {
		warning += " " + l.T("Only an administrator can allow it again.")
	}
	return layout.DeviceAction{Name: string(action), Label: l.Translate(action.Label()), Warning: warning}
}

func (g *Registry) serveForm(w http.ResponseWriter, r *http.Request, who portal.User) {
	form, err := portal.ReadForm(w, r)
	action := apitypes.PhoneAction(form.Get("do"))
	u, ok := g.state.User(who.ID)
	l := i18n.FromRequest(r)
	if err != nil || !ok || action == apitypes.AllowPhone {
		http.Error(w, l.T("Only an administrator can allow it again."), http.StatusForbidden)
		return
	}
	d, err := g.choose(r.Context(), u, form.Get("id"), action)
	if err == nil {
		err = g.perform(r.Context(), u.Address, u, d, action)
	}
	refusal, isRefused := errors.AsType[*apitypes.Error](err)
	isOutdatedPage := isRefused && refusal.Kind != apitypes.Unavailable
	if err != nil && !isOutdatedPage {
		g.h.Log.Warn("cannot change a phone", "user", u.Address, "err", err)
		g.d.Errors.RenderUnavailable(w, r, l.T("Something went wrong. Try again in a moment."), layout.DevicesURL)
		return
	}
	http.Redirect(w, r, layout.DevicesURL+"#your-devices", http.StatusSeeOther)
}
