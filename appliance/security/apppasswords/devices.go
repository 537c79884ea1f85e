package apppasswords

import (
	"net/http"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
)

// Devices is the layout.DeviceSource of app passwords.
func (s *Service) Devices(r *http.Request, who portal.User) (devices []layout.Device, isIncomplete bool) {
	u, ok := s.h.Company.State().User(who.ID)
	if !ok {
		return nil, false
	}
	l, zone := i18n.FromRequest(r), layout.TimeZone(r, s.h.Company.TimeZone())
	list := s.describe(r.Context(), u, credentials.AppPasswordsOf(u))
	for _, p := range list.AppPasswords {
		details := []string{l.T("No recorded use")}
		if use := p.LastUsed; use != nil {
			at := use.At.In(zone)
			details = []string{l.T("Last used: %s", l.Date(at, "2 January 2006")+", "+l.Time(at)), use.From, formatProtocols(use.Protocols)}
		}
		devices = append(devices, layout.Device{Kind: l.T("App password"), Name: p.Name, Details: details,
			Warning:    l.T("Devices that use this app password will be disconnected. This cannot be undone."),
			RemovePath: settingsPath + "/revoke", IDField: "id", ID: p.ID})
	}
	return devices, len(list.Unreachable) > 0
}
