package ui

import (
	"regexp"
	"slices"
	"strings"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// alarm is an alert as the console shows it, with one entry for each cause.
type alarm struct {
	alerts.Group          // Text and Next are in the language of the page
	Details      []string // technical error text, and other alerts of the group or with the same cause
}

// raw matches the technical error at the end of an alert's text, such as "dial tcp 127.0.0.1:11333: …".
var raw = regexp.MustCompile(`: ((?:dial |lookup |(?:read|write) (?:tcp|udp)|x509: |tls: |remote error|context (?:deadline|canceled)|` +
	`connect: |i/o timeout|(?:unexpected )?EOF|registering |performing |(?:Get|Post|Head) ").*?)\.?$`)

// alarm translates a group of alerts.
func (x speaker) alarm(g alerts.Group) alarm {
	a := alarm{Group: g}
	a.Text, a.NextStep = x.Render(g.Combined().TextPhrase()), x.Render(g.NextPhrase())
	if m := raw.FindStringSubmatch(g.Text); m != nil {
		a.Text, a.Details = strings.Replace(a.Text, ": "+m[1], "", 1), []string{m[1]}
	}

	for _, c := range g.Others {
		a.Details = append(a.Details, x.Render(c.TextPhrase())+" "+x.Render(c.NextPhrase()))
	}
	return a
}

// alarms translates groups of alerts, and joins those that have the same name, office and next step.
func (x speaker) alarms(groups []alerts.Group) (out []alarm) {
	at := map[[3]string]int{}
	for _, g := range groups {
		a := x.alarm(g)
		key := [3]string{g.Name, g.Office, g.NextStep}
		if i, known := at[key]; known && g.Name != "" && g.NextStep != "" {
			out[i].Details = append(append(out[i].Details, a.Text), a.Details...)
			continue
		}
		at[key] = len(out)
		out = append(out, a)
	}
	return out
}

// healthBanner is the banner above a page.
type healthBanner struct {
	// Lead is the most severe problem, followed by the outage if that is another one. It is empty if all is well.
	Lead   []alarm
	Others int // the number of problems that Lead does not cover
	// Rest are the alerts that the Overview page lists below the banner.
	Rest []alarm
	// Outages has an entry for each office that is down, if Lead sums up several. Each has its own buttons.
	Outages []alarm
	// CutLines are the notices about lines that mail bypasses. The banner has them if there is no problem.
	CutLines []alarm
}

func (x speaker) healthBanner(s apitypes.Status) (b healthBanner) {
	problems := x.alarms(s.Group(s.Problems()))
	for i, a := range problems {
		if i == 0 || a.IsOutage() {
			b.Lead = append(b.Lead, a)
		} else if b.Others++; !a.CanAcknowledge() { // those have their own rows
			b.Rest = append(b.Rest, a)
		}
	}

	for _, c := range s.Outages() {
		b.Outages = append(b.Outages, x.alarm(alerts.Group{Condition: c}))
	}

	cutLines := slices.DeleteFunc(s.Notices(), func(c alerts.Condition) bool { return c.Name != alerts.DirectConnectionLost })
	for _, g := range s.Group(cutLines) {
		b.CutLines = append(b.CutLines, x.alarm(g))
	}
	return b
}

func countProblems(s apitypes.Status) int { return len(s.Group(s.Problems())) }

// IsOutage reports whether the alert is about offices that are down.
func (a alarm) IsOutage() bool { return apitypes.IsOutage(a.Condition) }

// outageActions is the data of the template "outage-actions".
type outageActions struct {
	Office                  string
	CanFailOver, CanRecover bool
}

// OutageActions returns what the administrator can do about an office that is down.
func (x *frame) OutageActions(office string) outageActions {
	hasReplicas := slices.ContainsFunc(x.Status.Conditions,
		func(c alerts.Condition) bool { return c.Name == alerts.FailoverAvailable && c.Subject == office })
	return outageActions{office, x.Can().Mesh && hasReplicas, x.Can().Mesh}
}

// Headline returns a few words that stand for the alert, or "" if its text does. The text about an outage is short, and names
// the offices and the time.
func (a alarm) Headline() i18n.Text {
	if a.IsOutage() || a.Name == alerts.OfficeIsolated {
		return ""
	}
	return remedyFor(a.Name).headline
}
