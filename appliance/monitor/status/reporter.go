package status

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"posthouse/appliance/core/alerts"
)

const (
	// ReportDelay is how long an alert or backlog must persist before it is reported to the other
	// offices.
	ReportDelay = 30 * time.Second
	// textEvery is the minimum interval between reports that differ only in wording or numbers.
	textEvery = time.Minute
)

// seenByAll lists the alerts about other offices and the company, which every office detects by itself. They are not reported.
var seenByAll = map[string]bool{
	alerts.OfficeUnreachable:    true,
	alerts.OfficeShutDown:       true,
	alerts.OfficeRestarting:     true,
	alerts.OfficeIsolated:       true,
	alerts.DiskFull:             true,
	alerts.DiskHung:             true,
	alerts.OfficeTooOld:         true,
	alerts.OfficeRevoked:        true,
	alerts.OfficeUnverified:     true,
	alerts.Twins:                true,
	alerts.FailedOver:           true,
	alerts.DirectConnectionLost: true,
	alerts.NoDirectConnection:   true,
	alerts.Tunneled:             true,
	alerts.SingleHub:            true,
	alerts.Maintenance:          true,
	alerts.HostNameInvalid:      true,
	alerts.UpdatesStopped:       true,
	alerts.RestartsStopped:      true,
	alerts.JoinRequested:        true,
	alerts.DeviceWithoutOffice:  true,
	alerts.HomeRevoked:          true,
	alerts.MailboxFull:          true,
	alerts.MailboxAbandoned:     true,
	alerts.OutgoingMailDelayed:  true,
	alerts.SourcesLearning:      true,
	alerts.SourcesUndecided:     true,
	alerts.CompanyRulesBroken:   true,
	alerts.BackupKeyUnconfirmed: true,
	alerts.BackupKeyUnstored:    true,
	alerts.DiskKeyUnstored:      true,
	alerts.UnlockRequested:      true,
	alerts.BackupsUndecided:     true,
	alerts.ReplicasUndecided:    true,
	alerts.AccessRulesDangling:  true,
	alerts.DownloadingSettings:  true,
	alerts.NoMaster:             true,
	alerts.CompanySplit:         true,
	alerts.OfficeListOutdated:   true,
	alerts.MergeRequested:       true,
	alerts.SettingsNearlyFull:   true,
	alerts.NoCopy:               true,
	alerts.CopyLost:             true,
	alerts.MergeStalled:         true,
	alerts.MergeAddressTaken:    true,
}

// Reporter decides which alerts and queue backlogs this office publishes to the other offices, and
// when. The zero value has reported nothing yet.
type Reporter struct {
	first map[[2]string]time.Time // when each condition in force was first seen
	said  Report
	at    time.Time
}

// Next takes the office's current status and returns the report to publish, or false if there is
// nothing new to report.
func (r *Reporter) Next(now time.Time, current Report) (Report, bool) {
	first := map[[2]string]time.Time{}
	var lasting []alerts.Condition
	for _, c := range current.Conditions {
		if !isReportable(c.Name, c.Severity) || c.Office != "" || seenByAll[c.Name] {
			continue
		}
		key := [2]string{c.Name, c.Subject}
		if first[key] = now; !r.first[key].IsZero() {
			first[key] = r.first[key]
		}
		if now.Sub(first[key]).Abs() >= ReportDelay {
			lasting = append(lasting, c)
		}
	}
	r.first = first
	slices.SortFunc(lasting, func(a, b alerts.Condition) int {
		return cmp.Or(int(b.Severity)-int(a.Severity), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Subject, b.Subject))
	})
	current.Conditions = lasting
	for _, w := range []*Backlog{&current.ExternalBacklog, &current.GatewayBacklog, &current.Queue} {
		if now.Sub(w.Since) < ReportDelay {
			*w = Backlog{}
		}
		w.Since = w.Since.Truncate(time.Second)
	}
	if !r.news(current) && now.Sub(r.at).Abs() < textEvery {
		return Report{}, false
	}
	same := slices.EqualFunc(current.Conditions, r.said.Conditions, func(a, b alerts.Condition) bool {
		return a.Text == b.Text && a.NextStep == b.NextStep
	})
	if !r.at.IsZero() && !r.news(current) && same && current.ExternalBacklog == r.said.ExternalBacklog &&
		current.GatewayBacklog == r.said.GatewayBacklog &&
		current.Queue.Messages == r.said.Queue.Messages && current.Quarantined == r.said.Quarantined {
		return Report{}, false
	}
	r.said, r.at = current, now
	return current, true
}

// MarkFailed records that the last report could not be stored, so that Next returns a report again.
func (r *Reporter) MarkFailed() { r.said, r.at = Report{}, time.Time{} }

// news reports whether something began or ended, or a count that other offices' alerts use has changed, and not only a text.
func (r *Reporter) news(is Report) bool {
	waits := func(x Report) [4]bool {
		return [4]bool{x.ExternalBacklog.Messages > 0, x.GatewayBacklog.Messages > 0, x.Queue.Messages > 0, x.Quarantined > 0}
	}
	return r.at.IsZero() || waits(is) != waits(r.said) || !maps.Equal(is.OutageBacklog, r.said.OutageBacklog) ||
		!maps.Equal(is.HeldFor, r.said.HeldFor) ||
		!slices.EqualFunc(is.Conditions, r.said.Conditions, func(a, b alerts.Condition) bool {
			return a.Name == b.Name && a.Subject == b.Subject && a.Severity == b.Severity
		})
}
