package preferences

import (
	"net/http"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore/rules"
)

// setDisplay changes the user's time format, first day of the week and theme.
func (p *Preferences) setDisplay(w http.ResponseWriter, r *http.Request, user portal.User) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	clock := r.PostFormValue("clock")
	d := rules.Display{Hour12: clock == "12", Theme: r.PostFormValue("theme"),
		DaysBeforeMonday: slices.Index([]string{"monday", "sunday", "saturday"}, r.PostFormValue("week-start"))}
	if clock != "12" && clock != "24" || d.DaysBeforeMonday < 0 || !slices.Contains([]string{"", "light", "dark"}, d.Theme) {
		p.refuse(w, r, user, apitypes.Errorf(apitypes.Usage, "user.display", i18n.Text("This page is out of date. Reload it and try again.")))
		return
	}
	if err := p.d.Settings.Rules().SetDisplay(r.Context(), user.Mailbox, d); err != nil {
		p.refuse(w, r, user, err)
		return
	}
	confirm(w, r, "display")
}
