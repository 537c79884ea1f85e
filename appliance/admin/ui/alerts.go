package ui

import (
	"regexp"
	"strings"

	"posthouse/appliance/monitor/alerts"
)

// alarm is an alert as the console shows it, with one entry for each cause.
type alarm struct {
	alerts.Condition          // Text and Next are in the language of the page
	Details          []string // technical error text, and other alerts with the same cause
}

// raw matches the technical error at the end of an alert's text, such as "dial tcp 127.0.0.1:11333: …".
var raw = regexp.MustCompile(`: ((?:dial |lookup |(?:read|write) (?:tcp|udp)|x509: |tls: |remote error|context (?:deadline|canceled)|` +
	`connect: |i/o timeout|(?:unexpected )?EOF|registering |performing |(?:Get|Post|Head) ").*?)\.?$`)

// alarms groups the alerts that have the same name, office and next step.
func (x speaker) alarms(cs []alerts.Condition) (out []alarm) {
	at := map[[3]string]int{}
	for _, c := range cs {
		a := alarm{Condition: c}
		a.Text, a.NextStep = x.Render(c.TextPhrase()), x.Render(c.NextPhrase())
		if m := raw.FindStringSubmatch(c.Text); m != nil {
			a.Text, a.Details = strings.Replace(a.Text, ": "+m[1], "", 1), []string{m[1]}
		}
		key := [3]string{c.Name, c.Office, c.NextStep}
		if i, known := at[key]; known && c.Name != "" && c.NextStep != "" {
			out[i].Details = append(append(out[i].Details, a.Text), a.Details...)
			continue
		}
		at[key] = len(out)
		out = append(out, a)
	}
	return out
}
