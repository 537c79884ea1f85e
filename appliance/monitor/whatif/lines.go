package whatif

import (
	"context"
	"slices"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/core/listener"
	"posthouse/mesh"
)

const (
	// maxProofAge is how long Internet mail proves the line of an office that reaches no other.
	maxProofAge = time.Hour
	// maxReceiptAge is how long received mail proves a way that no MX record shows, such as through a filtering service.
	maxReceiptAge = 24 * time.Hour
)

// InternetLines returns the present state of each office's Internet mail, by name. Like Impact, it asks no other office.
// Out is also set for an office that leaves its mail to a gateway.
func (s *Service) InternetLines(ctx context.Context) (map[string]apitypes.InternetLine, error) {
	status, err := s.d.Status(ctx)
	if err != nil {
		return nil, err
	}

	f := s.presentFacts(status.Conditions)
	lines := map[string]apitypes.InternetLine{}
	for _, o := range f.Offices {
		lines[o.Name] = apitypes.InternetLine{In: f.receiving(o), Out: o.sending()}
	}
	return lines, nil
}

// receiving returns the state of an office's mail from the Internet, or "" if none is directed to it.
func (f *Facts) receiving(o *Office) apitypes.LineState {
	isPublished := slices.ContainsFunc(f.Domains, func(d Domain) bool { return slices.Contains(d.Exchangers, o.Name) })
	hasRecentMail := f.Now.Sub(o.ReceivedAt) < maxReceiptAge

	switch {
	case isPublished:
		return o.lineState(!o.acceptsMail(), o.SMTPPort == PortOpen)
	case o.WantsMX && (hasRecentMail || f.DNSCheckedAt.IsZero()):
		return o.lineState(o.CannotReceive || o.IsInMaintenance, hasRecentMail)
	}
	return ""
}

// sending returns the state of the mail that an office itself delivers to the Internet.
func (o *Office) sending() apitypes.LineState {
	return o.lineState(o.IsOffline || o.CannotSend, o.HasConnected && !o.IsRouteInDoubt)
}

// lineState returns LineWorks only for a direction that has worked, and that nothing has put in doubt since.
func (o *Office) lineState(hasFault, hasProof bool) apitypes.LineState {
	switch {
	case o.IsStopped, hasFault && !o.isDown(): // an unreachable office's last report is no evidence either way
		return apitypes.LineDown
	case hasProof && !o.isDown() && !o.IsLineInDoubt:
		return apitypes.LineWorks
	}
	return apitypes.LineUnknown
}

// applyAlerts adds what the alerts of a status say about an office. It returns since when the office has failed to reach the
// Internet, or the zero time.
func (o *Office) applyAlerts(conditions []alerts.Condition, isSelf bool) (failingSince time.Time) {
	for _, c := range conditions {
		isOwn := c.Office == o.Name || c.Office == "" && isSelf
		switch c.Name {
		case alerts.DiskFull, alerts.DiskHung:
			if c.Subject == o.Name {
				o.CannotReceive, o.CannotSend = true, true
			}
		case alerts.RouteFailing: // all offices use the route, and the status lists its alert only once
			o.IsRouteInDoubt = true
			o.CannotSend = o.CannotSend || isOwn && c.Subject == apitypes.DefaultRoute
		case alerts.ListenerPortUnavailable:
			o.CannotReceive = o.CannotReceive || isOwn && c.Subject == listener.SMTP
		case alerts.FilterDown:
			o.CannotReceive = o.CannotReceive || isOwn && c.SeverityName == alerts.SeverityCritical.String()
		case alerts.InternetUnreachable:
			if isOwn {
				o.IsOffline = true
				failingSince = c.Since
			}
		}
	}
	return failingSince
}

// lineSigns are the signs that an office's line has failed. A time is zero if its sign is absent.
type lineSigns struct {
	sendingFailedAt time.Time // the first failure since the last success
	lookupFailedAt  time.Time // likewise
	aloneSince      time.Time // when it started, or lost the last other office
	isOnlyOffice    bool      // the company has no other, so being alone is no sign of a fault
}

// judgeLine compares the signs with the time of the office's last Internet mail.
func (o *Office) judgeLine(signs lineSigns, lastMail, now time.Time) {
	isAlone := !signs.aloneSince.IsZero()
	hasFailedSinceMail := signs.sendingFailedAt.After(lastMail) || isAlone && signs.lookupFailedAt.After(lastMail)
	isQuiet := isAlone && (signs.aloneSince.After(lastMail) || now.Sub(lastMail) > maxProofAge)
	o.IsLineInDoubt = hasFailedSinceMail || isQuiet

	// One sign has other explanations, such as a blocked port or the failure of the other offices. Two do not.
	if hasFailedSinceMail && isAlone && !signs.isOnlyOffice {
		o.IsOffline, o.CannotReceive = true, true
	}
}

// observeLine adds the facts about the present state of an office's Internet mail.
func (s *Service) observeLine(o *Office, id mesh.NodeID, conditions []alerts.Condition) {
	view, now := s.h.Offices.View(), s.h.Now()
	received, connected := s.d.LastMail(id)
	o.ReceivedAt = received
	signs := lineSigns{sendingFailedAt: o.applyAlerts(conditions, id == view.Self), isOnlyOffice: len(view.Members) == 1}

	isOtherUp := func(m mesh.Member) bool {
		isRunning := m.State != mesh.Unreachable && m.State != mesh.Left
		return m.ID != id && (isRunning || diskstate.IsLocked(s.h, m.ID)) // its requests prove the line too
	}
	if id == view.Self && !slices.ContainsFunc(view.Members, isOtherUp) {
		last := slices.MaxFunc(view.Members, func(a, b mesh.Member) int { return a.Since.Compare(b.Since) })
		signs.aloneSince = now.Add(-time.Since(last.Since)) // the view has another clock than the mail

		_, checkedAt := s.publishedExchangers()
		if failedAt := s.mx.failedAt.Load(); failedAt != nil && !checkedAt.IsZero() { // a lookup that never works is no sign
			signs.lookupFailedAt = *failedAt
		}
	}
	o.judgeLine(signs, slices.MaxFunc([]time.Time{received, connected}, time.Time.Compare), now)
}
