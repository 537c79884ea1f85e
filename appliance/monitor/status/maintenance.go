package status

import (
	"slices"
	"strings"

	"posthouse/appliance/core/alerts"
	"posthouse/mesh"
)

// aboutAvailability lists the prefixes of the alerts whose subject is an office and that follow from
// switching it off. Alerts that suggest a theft, such as alerts.MasterRejected, are never silenced.
var aboutAvailability = []string{
	alerts.OfficeUnreachable, alerts.OfficeShutDown, alerts.DiskFull, alerts.DiskHung, alerts.DirectConnectionLost, alerts.MailDelayed,
	alerts.OfficeRestarting, "replica.",
}

// concernsMaintenance reports whether c is about the availability of an office in maintenance.
func concernsMaintenance(v *mesh.View, c alerts.Condition) bool {
	return slices.ContainsFunc(v.Members, func(m mesh.Member) bool { return m.Maintenance && m.Name == c.Subject }) &&
		slices.ContainsFunc(aboutAvailability, func(prefix string) bool { return strings.HasPrefix(c.Name, prefix) })
}

// isInMaintenance reports whether this office is in maintenance.
func isInMaintenance(v *mesh.View) bool {
	self, _ := v.Member(v.Self)
	return self.Maintenance
}

// silence applies maintenance to the conditions that this office has found. An office in maintenance
// still shows its own alerts to its administrator, but as notices, which are neither reported nor emailed.
func silence(v *mesh.View, found []alerts.Condition) (out []alerts.Condition) {
	for _, c := range found {
		if isOwn := !seenByAll[c.Name] || c.Name == alerts.OfficeIsolated; isOwn && isInMaintenance(v) {
			c.Severity, c.SeverityName = alerts.SeverityNotice, alerts.SeverityNotice.String()
		} else if concernsMaintenance(v, c) {
			continue
		}
		out = append(out, c)
	}
	return out
}
