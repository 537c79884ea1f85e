package status

import (
	"context"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/knownhosts"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/monitor/alertmail"
	"posthouse/mesh"
)

const alertInterval = 30 * time.Second

const emailedKey laststatus.Key[[]alerts.Stored] = "alerts.emailed"

// emailAlerts notifies the postmaster of alerts that have persisted or ended.
func (o *Monitor) emailAlerts(ctx context.Context) error {
	s, _, err := o.collect(ctx)
	if err != nil || len(s.Members) == 0 {
		return nil
	}
	offices := o.others()
	own := slices.DeleteFunc(slices.Clone(s.Conditions), func(c alerts.Condition) bool { return !o.isSender(c, offices) })

	if o.emailed == nil {
		o.emailed = alertmail.Restore(emailedKey.Get(o.h.LastStatus), s.AsOf)
	}
	var due []alertmail.Alert
	for _, a := range o.emailed.Update(own, o.h.Company.Now()) {
		isStillActive := slices.ContainsFunc(s.Conditions, func(c alerts.Condition) bool {
			return c.Severity > alerts.SeverityNotice && alertmail.KeyOf(c) == alertmail.KeyOf(a.Condition)
		})
		if a.IsResolved && isStillActive {
			continue // another office has become its sender
		}
		if v := o.h.Offices.View(); a.IsResolved && (isInMaintenance(v) || concernsMaintenance(v, a.Condition)) {
			continue // it may be only silenced
		}
		due = append(due, a)
	}

	words := i18n.CLIEnglish.WithOfficeNames(o.h.Company.State().OfficeDisplayName)
	for _, m := range composeAlertMail(&s, due, words, "https://"+knownhosts.ConsoleHost(o.h)+"/") {
		if _, err := o.d.NotifyPostmaster(ctx, m.subject, m.text); err != nil && ctx.Err() == nil {
			o.h.Log.Warn("cannot send alert email", "what", m.subject, "err", err)
		}
	}

	if ctx.Err() == nil { // a stop may have prevented a message
		emailedKey.Set(o.h.LastStatus, o.emailed.Reported())
	}
	return nil
}

type alertMessage struct{ subject, text string }

// composeAlertMail returns one message for each group of raised alerts, and one for each group of resolved ones.
func composeAlertMail(s *apitypes.Status, due []alertmail.Alert, words *i18n.Language, statusURL string) (messages []alertMessage) {
	byKey := map[alertmail.Key]alertmail.Alert{}
	var raised, resolved []alerts.Condition
	for _, a := range due {
		byKey[alertmail.KeyOf(a.Condition)] = a
		if a.IsResolved {
			resolved = append(resolved, a.Condition)
		} else {
			raised = append(raised, a.Condition)
		}
	}

	for _, g := range append(s.Group(raised), s.Group(resolved)...) {
		a := byKey[alertmail.KeyOf(g.Condition)]
		a.Text, a.NextStep = words.Render(g.Combined().TextPhrase()), words.Render(g.NextPhrase())

		var others []string
		if !a.IsResolved {
			for _, c := range g.Others {
				others = append(others, words.Render(c.TextPhrase())+" "+words.Render(c.NextPhrase()))
			}
		}

		subject, text := a.Format(statusURL, others...)
		messages = append(messages, alertMessage{subject, text})
	}
	return messages
}

// endAlertsOfFormerOffices ends the alerts that only a contact with their office would end, once that office is removed.
func (o *Monitor) endAlertsOfFormerOffices() {
	for _, name := range []string{alerts.MasterRejected, alerts.ArchiveReplaced} {
		o.h.Alerts.ClearUnless(name, func(office string) bool {
			x, exists := o.h.Company.State().NodeByName(office)
			return exists && x.Member()
		})
	}
}

// CompanyAlerts returns the alerts of all offices in a form that is the same at each of them: Office is "" only for an alert
// that every office detects, and the text of any other begins with its office. isKnown is false until the node is ready.
func (o *Monitor) CompanyAlerts(ctx context.Context) (active []alerts.Condition, isKnown bool) {
	s, _, err := o.collect(ctx)
	if err != nil || len(s.Members) == 0 {
		return nil, false
	}
	for _, c := range s.Conditions {
		if c.Office == "" && (!seenByAll[c.Name] || c.Name == alerts.OfficeIsolated || c.Name == alerts.OfficeRevoked) {
			c.Office = s.Node
			c = withOfficeLabel(c)
		}
		c.Name, c.Subject = cut(c.Name), cut(c.Subject) // another office chose them
		active = append(active, c)
	}
	return active, true
}

// MayBeSilenced reports whether an alert from CompanyAlerts may have disappeared only because of maintenance.
func (o *Monitor) MayBeSilenced(c alerts.Condition) bool {
	v := o.h.Offices.View()
	return concernsMaintenance(v, c) || slices.ContainsFunc(v.Members, func(m mesh.Member) bool { return m.Maintenance && m.Name == c.Office })
}

// isSender reports whether this office emails an alert. Each office sends its own alerts. An alert that several
// offices detect, such as an unresponsive directory, is sent by the first to detect it. Alerts about other offices
// and the whole company are sent by the master or, without one, by the connected office with the lowest ID.
// An office whose disk hangs cannot queue a message, and does not count.
func (o *Monitor) isSender(c alerts.Condition, offices []OfficeReport) bool {
	if c.Office != "" {
		return false // that office sends it
	}
	v := o.h.Offices.View()
	isHung := o.d.Cluster.Peers.IsDiskHung
	if isInMaintenance(v) && v.Master != v.Self || isHung(v.Self) {
		return false
	}
	_, office := o.h.Company.State().NodeByName(c.Subject)
	if !office && !strings.HasPrefix(c.Name, "mesh.") && c.Name != alerts.OutgoingMailDelayed && c.Name != alerts.SettingsNearlyFull {
		return !IsReportedElsewhere(c, o.h.Offices.Name(), offices)
	}
	if v.Master != 0 && !isHung(v.Master) {
		return v.Master == o.h.Offices.Self()
	}
	for _, m := range v.Members {
		canSend := !m.Maintenance && !isHung(m.ID) && (m.State == mesh.Serving || m.State == mesh.Draining)
		if m.ID < o.h.Offices.Self() && canSend {
			return false
		}
	}
	return true
}
