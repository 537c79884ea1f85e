package autoconfig

import (
	"posthouse/appliance/core/hostname"
	"posthouse/mesh"
)

// outageURL returns the address at which the users of home read their mail while it is down, or "". It has an office's
// own host name, because the shared one may lead to home.
func (s Service) outageURL(home mesh.NodeID, mustBeOnline bool) string {
	if s.d.ReadingOffices == nil {
		return ""
	}
	for _, office := range s.d.ReadingOffices(s.h.Company.State(), home) {
		if mustBeOnline && !s.h.Offices.IsOnline(office.ID) {
			continue
		}
		if hostname.IsValid(office.Host) {
			return Servers{Host: office.Host, HTTPSPort: PortOf(s.h.Config.Listen.HTTPS, 443)}.URL("/webmail").String()
		}
	}
	return ""
}

// ReferralURL returns the address to which a branch-only office refers the users of an unreachable home. It returns ""
// at a master candidate, which serves them itself, and if no office can.
func (s Service) ReferralURL(home mesh.NodeID) string {
	if s.h.Offices.IsCandidate(s.h.Offices.Self()) {
		return ""
	}
	return s.outageURL(home, true)
}
