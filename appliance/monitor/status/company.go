package status

import (
	"context"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
)

// OfficeReport is another office's name and latest report.
type OfficeReport struct {
	IsAbsent bool // the office is unreachable or stopped
	// Name is the name of the office that published the report.
	Name string
	Report
	AsOf time.Time // when the report was last known to be current
}

// staleAfter is how old a report may be before its age is shown.
const staleAfter = 2 * time.Minute

// IsStale reports whether the report may be outdated: it was last known to be current (AsOf) more than
// two minutes ago.
func (o OfficeReport) IsStale(now time.Time) bool { return now.Sub(o.AsOf) > staleAfter }

func (o OfficeReport) hasCurrentCounts(now time.Time) bool { return !o.IsAbsent && !o.IsStale(now) }

// RemoteConditions returns the alerts of other offices for display at this office, each labeled
// with the name of its office. It omits alerts that already appear in local (this office's alerts)
// or in an earlier office's report, so that a shared problem, such as an unresponsive directory
// server, appears once. now must be in the company's time zone.
func RemoteConditions(local []alerts.Condition, offices []OfficeReport, now time.Time) (out []alerts.Condition) {
	said := map[[2]string]bool{}
	for _, c := range local {
		said[[2]string{c.Name, c.Subject}] = isShared(c)
	}
	for _, o := range offices {
		for _, c := range o.Conditions {
			key := [2]string{c.Name, c.Subject}
			if said[key] {
				continue
			}
			said[key] = isShared(c)
			c.Office = o.Name
			if c.Name == alerts.OfficeRestored && strings.HasPrefix(c.Text, o.Name+" ") { // already names its office
				out = append(out, c)
				continue
			}
			if o.IsStale(now) {
				c = c.WithText("%s, as of %v: %v", o.Name, apitypes.FormatTime(o.AsOf, now), c.TextPhrase())
			} else {
				c = withOfficeLabel(c)
			}
			if c.NextStep != "" {
				c = c.WithNext("At %s: %v", o.Name, c.NextPhrase())
			}
			out = append(out, c)
		}
	}
	return out
}

// isShared reports whether alerts with the name and subject of c describe the same problem at all offices. The subject of a
// closed port is a protocol, for which each office has its own.
func isShared(c alerts.Condition) bool {
	return c.Subject != "" && c.Name != alerts.ListenerPortUnavailable
}

// withOfficeLabel makes the text of c begin with c.Office.
func withOfficeLabel(c alerts.Condition) alerts.Condition {
	if strings.HasPrefix(c.Text, c.Office+" ") {
		return c
	}
	return c.WithText("%s: %v", c.Office, c.TextPhrase())
}

// IsReportedElsewhere reports whether another office is responsible for emailing the alert c. That
// is the case if c is not specific to one office and the other office reported c first.
func IsReportedElsewhere(c alerts.Condition, localOffice string, offices []OfficeReport) bool {
	if !isShared(c) {
		return false
	}
	for _, o := range offices {
		for _, x := range o.Conditions {
			if x.Name == c.Name && x.Subject == c.Subject && (x.Since.Before(c.Since) || x.Since.Equal(c.Since) && o.Name < localOffice) {
				return true
			}
		}
	}
	return false
}

const (
	// PublicationKind identifies an office's Report among the data that offices publish to each other. It
	// serves as both the publication's kind and its name.
	PublicationKind = "report"
	reportInterval  = 10 * time.Second
)

// publishedReport is an office's status report.
var publishedReport = setting.Publication{Name: PublicationKind}

// Declared lists what the package stores.
var Declared = setting.Declare(publishedReport)

// publish updates this office's report while the company has other offices.
func (o *Monitor) publish(ctx context.Context) error {
	if len(o.h.Company.State().Members()) < 2 {
		return nil
	}
	s, current, err := o.collect(ctx)
	if err != nil || s.State != string(mesh.Serving) || len(s.Members) == 0 {
		return nil
	}
	report, isDue := o.reporter.Next(o.h.Company.Now(), current)
	if !isDue {
		return nil
	}
	data, err := report.Encode()
	if err == nil {
		err = o.h.Store.Publisher().Set(ctx, PublicationKind, data)
	}
	if err != nil && ctx.Err() == nil { // the other offices learn of a full disk through transport/notice
		o.reporter.MarkFailed()
		o.h.Log.Warn("cannot publish this office's status report", "err", err)
	}
	return nil
}

// others returns the reports of the other offices.
func (o *Monitor) others() (out []OfficeReport) {
	for _, x := range o.h.Company.State().Members() {
		if x.ID == o.h.Offices.Self() {
			continue
		}
		p, ok := o.h.Store.Publisher().Get(x.ID, PublicationKind)
		if !ok {
			continue
		}
		is, err := Decode(p.Data)
		if err != nil {
			o.h.Log.Warn("cannot read an office's status report", "peer", x.Name, "err", err)
			continue
		}
		m, _ := o.h.Offices.View().Member(x.ID)
		if m.Maintenance {
			is.Conditions = nil
		}
		out = append(out, OfficeReport{Name: x.Name, Report: is, AsOf: o.h.Store.Publisher().AsOf(x.ID),
			IsAbsent: m.State == mesh.Unreachable || m.State == mesh.Left})
	}
	return out
}
