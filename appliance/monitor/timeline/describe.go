package timeline

import (
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
)

// describe returns the Text of an incident.
func describe(x apitypes.Incident) string {
	parts := []string{headline(x).String()}
	isOver := !x.End.IsZero()
	switch {
	case x.Users > 0 && isOver:
		parts = append(parts, phrase.Plural("%d user was affected.|%d users were affected.", x.Users).String())
	case x.Users > 0:
		parts = append(parts, phrase.Plural("%d user is affected.|%d users are affected.", x.Users).String())
	}
	if x.DelayedMessages > 0 && isOver { // until then, the status has the current figure
		parts = append(parts, phrase.Plural("%d message was delayed.|%d messages were delayed.", x.DelayedMessages).String())
	}
	if x.ActingMaster != "" {
		parts = append(parts, phrase.New("%s took over as the master.", x.ActingMaster).String())
	}
	if x.IsSample {
		parts = append(parts, phrase.New("This is a sample.").String())
	}
	return strings.Join(parts, " ")
}

func headline(x apitypes.Incident) *phrase.Message {
	switch isOver := !x.End.IsZero(); {
	case x.Kind == apitypes.IncidentMaster:
		return phrase.New("%s replaced %s as the master.", x.Office, x.Peer)
	case x.Kind == apitypes.IncidentFailover:
		return phrase.New("Mailboxes of %s were failed over to %s.", x.Office, x.Peer)
	case x.Kind == apitypes.IncidentRevoked:
		return phrase.New("The machine of the office %s was revoked.", x.Office)
	case x.Kind == apitypes.IncidentRemoved:
		return phrase.New("The office %s was decommissioned.", x.Office)
	case x.Kind == apitypes.IncidentUpdate:
		return phrase.New("%s started with version %s.", x.Office, x.Version)
	case x.Kind == apitypes.IncidentRelayed && isOver:
		return phrase.New("%s and %s were connected through another office.", x.Office, x.Peer)
	case x.Kind == apitypes.IncidentRelayed:
		return phrase.New("%s and %s are connected through another office.", x.Office, x.Peer)
	case x.Kind == apitypes.IncidentMaintenance && isOver:
		return phrase.New("%s was in maintenance.", x.Office)
	case x.Kind == apitypes.IncidentMaintenance:
		return phrase.New("%s is in maintenance.", x.Office)
	case x.Restart != nil && !isOver:
		return x.Restart.Describe(x.Office)
	case x.Restart != nil && x.Restart.IsUpdate:
		return phrase.New("%s restarted for an update.", x.Office)
	case x.Restart != nil && x.Restart.OrderedBy != "":
		return phrase.New("%s restarted, as ordered by %s.", x.Office, x.Restart.OrderedBy)
	case x.Restart != nil:
		return phrase.New("%s restarted as planned.", x.Office)
	case x.Cause == apitypes.CauseShutdown && isOver:
		return phrase.New("%s was shut down or restarted.", x.Office)
	case x.Cause == apitypes.CauseShutdown:
		return phrase.New("%s has been shut down.", x.Office)
	case x.Cause == apitypes.CausePower && isOver:
		return phrase.New("%s stopped unexpectedly (power failure or crash).", x.Office)
	case x.Cause == apitypes.CauseLine && isOver:
		return phrase.New("%s kept running, but its network connection was down.", x.Office)
	case isOver:
		return phrase.New("%s was unreachable.", x.Office)
	}
	return phrase.New("%s is unreachable.", x.Office)
}
