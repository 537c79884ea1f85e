package whatif

import (
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/listener"
)

func TestInternetLineOfEachSituation(t *testing.T) {
	const works, down, unsure = apitypes.LineWorks, apitypes.LineDown, apitypes.LineUnknown
	ago := func(minutes time.Duration) time.Time { return now.Add(-minutes * time.Minute) }
	unpublish := func(c company) { c.Domains[0].Exchangers = []string{"plzen"} }
	cannotConnect := alerts.Condition{Name: alerts.InternetUnreachable, Since: ago(5)}

	// The facts are those of hq, which is also the office that looks.
	for _, tc := range []struct {
		name     string
		change   func(c company)
		alert    alerts.Condition
		signs    lineSigns
		lastMail time.Time
		in, out  apitypes.LineState
	}{
		{name: "proven, and in touch with others", in: works, out: works},
		{name: "never tried", change: func(c company) { c.hq.SMTPPort, c.hq.HasConnected = PortUntested, false }, in: unsure, out: unsure},
		{name: "port closed", change: func(c company) { c.hq.SMTPPort = PortClosed }, in: down, out: works},
		{name: "in maintenance", change: func(c company) { c.hq.IsInMaintenance = true }, in: down, out: works},
		{name: "no MX record", change: unpublish, in: "", out: works},
		{name: "behind a filtering service", change: func(c company) {
			unpublish(c)
			c.hq.ReceivedAt = ago(90)
		}, in: works, out: works},
		{name: "no lookup yet", change: func(c company) { c.Domains, c.DNSCheckedAt = nil, time.Time{} }, in: unsure, out: works},
		{name: "unreachable, with old gossip", change: func(c company) { c.hq.DownSince, c.hq.IsOffline = ago(5), true },
			in: unsure, out: unsure},
		{name: "stopped", change: func(c company) { c.hq.DownSince, c.hq.IsStopped = ago(5), true }, in: down, out: down},

		{name: "alone", signs: lineSigns{aloneSince: ago(10)}, lastMail: ago(11), in: unsure, out: unsure},
		{name: "alone, with mail since", signs: lineSigns{aloneSince: ago(10)}, lastMail: ago(9), in: works, out: works},
		{name: "alone, with mail long ago", signs: lineSigns{aloneSince: ago(200)}, lastMail: ago(100), in: unsure, out: unsure},
		{name: "alone and cannot send", signs: lineSigns{aloneSince: ago(10)}, alert: cannotConnect, lastMail: ago(9), in: down, out: down},
		{name: "alone and cannot send, but receives", signs: lineSigns{aloneSince: ago(10)}, alert: cannotConnect, lastMail: ago(1),
			in: works, out: down},
		{name: "alone and without DNS", signs: lineSigns{aloneSince: ago(10), lookupFailedAt: ago(5)}, in: down, out: down},
		{name: "the only office cannot send", signs: lineSigns{aloneSince: ago(10), isOnlyOffice: true}, alert: cannotConnect,
			in: unsure, out: down},

		{name: "cannot send", alert: cannotConnect, in: unsure, out: down},
		{name: "another office cannot send", alert: alerts.Condition{Name: alerts.InternetUnreachable, Office: "plzen"}, in: works, out: works},
		{name: "full disk", alert: alerts.Condition{Name: alerts.DiskFull, Subject: "hq"}, in: down, out: down},
		{name: "port taken", alert: alerts.Condition{Name: alerts.ListenerPortUnavailable, Subject: listener.SMTP}, in: down, out: works},
		{name: "filter defers mail", alert: alerts.Condition{Name: alerts.FilterDown, SeverityName: alerts.SeverityCritical.String()},
			in: down, out: works},
		{name: "default route fails", alert: alerts.Condition{Name: alerts.RouteFailing, Subject: apitypes.DefaultRoute}, in: works, out: down},
		{name: "one domain's route fails", alert: alerts.Condition{Name: alerts.RouteFailing, Subject: "shop.test"}, in: works, out: unsure},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := protected()
			if tc.change != nil {
				tc.change(c)
			}
			tc.signs.sendingFailedAt = c.hq.applyAlerts([]alerts.Condition{tc.alert}, true)
			c.hq.judgeLine(tc.signs, tc.lastMail, now)

			if in, out := c.receiving(c.hq), c.hq.sending(); in != tc.in || out != tc.out {
				t.Errorf("in is %q and out is %q, want %q and %q", in, out, tc.in, tc.out)
			}
		})
	}
}

func TestAnOfficeThatRefusesMailIsNoFallback(t *testing.T) {
	c := protected()
	c.plzen.applyAlerts([]alerts.Condition{{Name: alerts.ListenerPortUnavailable, Subject: listener.SMTP, Office: "plzen"}}, false)

	got := newFault(c.Facts, c.hq, false).incoming()
	if got.Code != "incoming.waits" || got.Remedy.Code != apitypes.RemedyInspectOffice {
		t.Errorf("the answer is %+v", got)
	}
}
