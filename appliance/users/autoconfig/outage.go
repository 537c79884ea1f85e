package autoconfig

import (
	"posthouse/appliance/core/hostname"
	"posthouse/appliance/core/part"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
)

// outageURL returns the address at which the users of home read their mail while it is down, or "". It has an office's
// own host name, because the shared one may lead to home.
func outageURL(h part.Host, home mesh.NodeID, mustBeOnline bool) string {
	for _, office := range replicas.ReadingOffices(h.Company.State(), home) {
		if mustBeOnline && !h.Offices.IsOnline(office.ID) {
			continue
		}
		if hostname.IsValid(office.Host) {
			return Servers{Host: office.Host, HTTPSPort: PortOf(h.Config.Listen.HTTPS, 443)}.URL("/webmail").String()
		}
	}
	return ""
}

// ReferralURL returns the address to which a branch-only office refers the users of an unreachable home. It returns ""
// at a master candidate, which serves them itself, and if no office can.
func ReferralURL(h part.Host, home mesh.NodeID) string {
	if h.Offices.IsCandidate(h.Offices.Self()) {
		return ""
	}
	return outageURL(h, home, true)
}
