package listener

import (
	"errors"
	"net"
	"slices"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/part"
)

// isRequired reports whether an office is unready without the port.
func (p Port) isRequired() bool {
	return slices.Contains([]string{SMTP, Submission, Submissions, IMAP, IMAPS, HTTPS, meshLink}, p.Protocol)
}

// CheckOpen returns an error that names a closed port among a node's own alerts, unless the office is ready without it.
func CheckOpen(conditions []alerts.Condition) error {
	for _, c := range conditions {
		if c.Name == alerts.ListenerPortUnavailable && (Port{Protocol: c.Subject}).isRequired() {
			return errors.New(c.Text)
		}
	}
	return nil
}

// IsClosed reports whether conditions has this office's alert for the port of a protocol.
func IsClosed(conditions []alerts.Condition, protocol string) bool {
	name, subject := Port{Protocol: protocol}.alertKey()
	return slices.ContainsFunc(conditions, func(c alerts.Condition) bool { return c.Name == name && c.Subject == subject && c.Office == "" })
}

func (p Port) alertKey() (name, subject string) {
	if p.Protocol == HTTP {
		return alerts.HTTPPortUnavailable, ""
	}
	return alerts.ListenerPortUnavailable, p.Protocol
}

// report sets the port's alert, or clears it if err is nil. It logs only the first failure in a row.
func (p Port) report(h part.Host, err error) {
	if err == nil {
		h.Alerts.Clear(p.alertKey())
		return
	}
	if !IsClosed(h.Alerts.Conditions(), p.Protocol) {
		h.Log.Error("cannot listen", "protocol", p.Protocol, "address", p.Address, "err", err)
	}
	h.Alerts.Set(p.alert(err))
}

func (p Port) alert(err error) alerts.Condition {
	name, subject := p.alertKey()
	c := alerts.Warningf(name, subject, "%s clients cannot connect to this office: %v.", p.Protocol, err).
		WithNext("Correct %s in the configuration file and restart Posthouse.", p.ConfigKey)
	if isTaken(err) {
		_, port, _ := net.SplitHostPort(p.Address)
		c = p.describeTaken(c, port).WithNext("Find the program with ss -tulpn sport :%s and stop it. Posthouse then opens the port "+
			"automatically. To use another port, set %s in the configuration file and restart Posthouse.", port, p.ConfigKey)
	}
	if p.isRequired() {
		c.Severity = alerts.SeverityCritical
	}
	return c
}

// describeTaken returns c with a text that says what does not work while another program uses the port.
func (p Port) describeTaken(c alerts.Condition, port string) alerts.Condition {
	switch p.Protocol {
	case meshLink:
		return c.WithText("Posthouse cannot start at this office, because another program is using UDP port %s.", port)
	case SMTP:
		return c.WithText("Other mail servers cannot deliver mail to this office, because another program is using port %s.", port)
	case Submission, Submissions:
		return c.WithText("Mail clients cannot send mail through port %s of this office, because another program is using it.", port)
	case HTTPS:
		return c.WithText("Webmail, calendars and the admin console are unavailable at this office, because another program is using port %s.",
			port)
	case HTTP:
		return c.WithText("Browsers are not redirected to HTTPS, and this office cannot obtain a public certificate, "+
			"because another program is using port %s.", port)
	}
	return c.WithText("%s clients cannot connect to this office, because another program is using port %s.", p.Protocol, port)
}
