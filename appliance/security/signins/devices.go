package signins

import (
	"cmp"
	"net/http"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
)

// Devices is the layout.DeviceSource of signed-in browsers.
func (s *Service) Devices(r *http.Request, who portal.User) (devices []layout.Device, isIncomplete bool) {
	u, ok := s.state.User(who.ID)
	if !ok {
		return nil, false
	}
	l, zone := i18n.FromRequest(r), layout.TimeZone(r, s.h.Company.TimeZone())
	all := s.sessionsOf(r.Context(), u)
	for _, x := range all.Sessions {
		d := layout.Device{Kind: l.T("Browser"), Name: l.T(cmp.Or(x.Browser, "Unknown§value")),
			Details:    []string{l.T("Signed in: %s", l.Date(x.At.In(zone), "2 Jan 15:04")), x.From},
			RemovePath: pagePath + "/end", IDField: "session", ID: x.Session}
		if x.Session == portal.SessionName(r.Context()) {
			d.Kind, d.Warning = l.T("This browser"), l.T("You will be signed out here.")
		}
		devices = append(devices, d)
	}
	return devices, len(all.Unreachable) > 0
}
