package status

import (
	"slices"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// absenceLag is how much later than its effects an office's absence may be noticed.
const absenceLag = time.Minute

func isRestartNotice(c alerts.Condition) bool { return c.Name == alerts.OfficeRestarting }

// NoteStop records whether a requested stop of this office is a planned restart. Call it while the store is still open.
func (o *Monitor) NoteStop() {
	if *o.d.Cluster.Peers.Phase.Load() == mesh.Serving {
		o.ownRestart.Store(o.d.RestartOf(o.h.Offices.Self()))
	}
}

// unreadyHealth returns the health of an office that accepts no mail. restart is nil unless the reason is a planned one.
func unreadyHealth(office string, reason error, restart *apitypes.PlannedRestart) apitypes.Health {
	if restart != nil {
		return apitypes.Health{Level: "ok", Summary: restart.Describe(office).String()}
	}
	return apitypes.Health{Level: alerts.SeverityCritical.String(), Summary: apitypes.FormatSentence(reason.Error())}
}

// explainRestarts turns the alerts that follow from a planned restart into notices, and withdraws the offer of a failover.
func explainRestarts(s *apitypes.Status, found []alerts.Condition) []alerts.Condition {
	hasOutage := slices.ContainsFunc(s.Members, func(m apitypes.Member) bool { return m.IsAbsent() && m.Restart == nil })

	for _, m := range s.Members {
		if m.Restart == nil {
			continue
		}

		found = slices.DeleteFunc(found, func(c alerts.Condition) bool { return c.Name == alerts.FailoverAvailable && c.Subject == m.Name })
		for i, c := range found {
			switch {
			case apitypes.IsOutage(c) && c.Subject == m.Name:
				c.Name = alerts.OfficeRestarting
				c = c.WithText("%v", m.Restart.Describe(m.Name)).
					WithNext("Its mail is queued meanwhile. If it is not back by %v, that is reported as an outage.",
						apitypes.FormatTime(m.Restart.Due, s.AsOf))
			case !hasOutage && followsFromAbsence(c, m):
				c = c.WithNext("No action is needed.")
			default:
				continue
			}

			c.Severity = alerts.SeverityNotice
			c.SeverityName = c.Severity.String()
			found[i] = c
		}
	}
	return found
}

// followsFromAbsence reports whether c began with the absence of an office that the others may need as their master or gateway.
func followsFromAbsence(c alerts.Condition, m apitypes.Member) bool {
	isEffect := c.Name == alerts.NoMaster || c.Name == alerts.OutgoingMailDelayed
	return isEffect && m.Candidate && c.Since.After(m.Since.Add(-absenceLag))
}
