package webmail

import (
	"context"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
)

const (
	deliveryTimeout   = time.Second         // how long a page waits for the delivery status
	deliveryRetention = 30 * 24 * time.Hour // how long the offices remember it
)

// deliveryLine is a line below a sent message that reports its status for some of its recipients.
type deliveryLine struct {
	Text       string
	Recipients string // set if Text names nobody and other recipients have another status
	IsFailure  bool
	IsFinal    bool
}

// addDeliveryStatus sets Delivery in the messages that were sent from one of the user's addresses.
func (s *Webmail) addDeliveryStatus(v *request, user identity, messages []message) {
	var sent []*message
	var query []apitypes.SentMessage
	for i := range messages {
		m := &messages[i]
		if m.Envelope.MessageID != "" && !m.HasFlag(mailstore.Draft) && v.Now.Sub(m.Received) <= deliveryRetention &&
			m.Scheduled == nil && containsAddress(user.senders, email(author(&m.Message))) {
			sent, query = append(sent, m), append(query, apitypes.SentMessage{ID: m.Envelope.MessageID, At: m.Received})
		}
	}
	if len(sent) == 0 || v.Replica != nil { // the status is at the home
		return
	}
	ctx, cancel := context.WithTimeout(v.Context(), deliveryTimeout)
	defer cancel()
	report, err := s.d.Deliveries.SentStatus(ctx, apitypes.DeliveryReportRequest{Login: v.User.Address, Messages: query})
	if err != nil {
		s.h.Log.Info("cannot read delivery status of sent messages", "user", v.User.Address, "err", err)
	}
	report = report.WithDisplayNames(s.h.Company.State().OfficeDisplayName)
	for _, m := range sent {
		i := slices.IndexFunc(report.Messages, func(d apitypes.MessageDelivery) bool { return d.ID == m.Envelope.MessageID })
		switch {
		case i >= 0:
			isInRecall := func(r apitypes.RecipientDelivery) bool { // its result says who has the message now
				return m.Recall != nil && len(m.Recall.Groups) > 0 && r.State != apitypes.DeliveryFailed && s.d.Directory.IsOwnAddress(r.Address)
			}
			m.Delivery = s.deliveryLines(v, user, &m.Message, slices.DeleteFunc(slices.Clone(report.Messages[i].Recipients), isInRecall))
		case len(report.Unreachable) > 0:
			m.Delivery = []deliveryLine{{Text: v.Lang.T("Delivery status is temporarily unavailable because these offices did not respond: %s.",
				strings.Join(report.Unreachable, ", "))}}
		case err != nil || report.LocalOnly:
			m.Delivery = []deliveryLine{{Text: v.Lang.T("Delivery status is not available at this office.")}}
		}
	}
}

// deliveryLines returns one line for each group of recipients with the same status.
func (s *Webmail) deliveryLines(v *request, user identity, m *access.Message, recipients []apitypes.RecipientDelivery) []deliveryLine {
	type group struct {
		apitypes.RecipientDelivery
		names []string
	}
	var groups []group
	for _, r := range recipients {
		name := s.recipientName(v, user, headerAddress(m, r.Address))
		if r.Members > 0 {
			name = v.Lang.T("%d of %s", r.Members, name)
		}
		r.Address, r.Members = "", 0
		i := slices.IndexFunc(groups, func(g group) bool { return g.RecipientDelivery == r })
		if i < 0 {
			i, groups = len(groups), append(groups, group{RecipientDelivery: r})
		}
		groups[i].names = append(groups[i].names, name)
	}
	var lines []deliveryLine
	for _, g := range groups {
		names := enumerateNames(v, g.names)
		line := deliveryLine{IsFailure: g.State == apitypes.DeliveryFailed}
		line.IsFinal = line.IsFailure || g.State == apitypes.DeliveryDelivered
		switch {
		case g.State == apitypes.DeliveryDelivered:
			line.Text = v.Lang.T("delivered to %s", names)
		case g.State == apitypes.DeliveryFailed && g.Reply != "":
			line.Text = v.Lang.T("not delivered to %s: %s", names, v.Lang.Translate(g.Reply))
		case g.State == apitypes.DeliveryFailed:
			line.Text = v.Lang.T("not delivered to %s", names)
		case g.State == apitypes.DeliveryQueued && g.Office != "" && !g.Since.IsZero():
			line.Text, line.Recipients = v.Lang.T("queued for the office %s: connection down since %s",
				g.Office, v.Lang.ShortDate(g.Since, v.Now)), names
		case g.State == apitypes.DeliveryQueued && g.Office != "":
			line.Text, line.Recipients = v.Lang.T("queued for the office %s: connection down", g.Office), names
		case g.State == apitypes.DeliveryQueued && g.Reply != "":
			line.Text, line.Recipients = v.Lang.T("delayed, will be retried: %s", v.Lang.Translate(g.Reply)), names
		case g.State == apitypes.DeliveryQueued:
			line.Text, line.Recipients = v.Lang.T("waiting for an Internet connection"), names
		case g.State == apitypes.DeliveryHeld:
			line.Text, line.Recipients = v.Lang.T("awaiting administrator review"), names
		default:
			line.Text = v.Lang.T("in transit to %s", names)
		}
		if len(groups) == 1 {
			line.Recipients = ""
		}
		lines = append(lines, line)
	}
	return lines
}

// headerAddress returns an envelope recipient with the name that the message gives it, if any.
func headerAddress(m *access.Message, address string) mime.Address {
	for _, a := range slices.Concat(m.Envelope.To, m.Envelope.Cc, m.Envelope.Bcc) {
		if strings.EqualFold(email(a), address) {
			return a
		}
	}
	local, host, _ := strings.Cut(address, "@")
	return mime.Address{Mailbox: local, Host: host}
}

// enumerateNames joins names for use in a sentence: "Anna, David and Ida".
func enumerateNames(v *request, names []string) string {
	if last := len(names) - 1; 0 < last && last < maxSummaryNames {
		return v.Lang.T("%s and %s", strings.Join(names[:last], ", "), names[last])
	}
	return summarizeNames(v, names)
}
