package status

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/queue"
)

const (
	// lateAfter is how long internal mail may be queued before it raises an alert. A healthy mesh needs a fraction of it.
	lateAfter = 5 * time.Second
	// lateLooked is the number of an office's queued messages that are examined for the cause. The rest are assumed to have
	// the same cause.
	lateLooked = 500
)

// waits summarizes the mail that is queued at this office.
type waits struct {
	nodes map[mesh.NodeID]queue.DestRow // by the office that it waits for; this node: mailboxes here
	late  map[mesh.NodeID]late          // of them, what waits too long for an office that can be reached
	full  map[mesh.MailboxID]int        // full mailboxes, with the messages that wait for them here
	// toGateway waits to be taken over by a gateway, outside for mail servers outside.
	toGateway, outside late
	heldRecipients     int // they wait for an administrator
	// heldAt counts those of them that a gateway has taken, by its name. heldFor counts those that this office has taken as a
	// gateway, by their origin's name.
	heldAt, heldFor map[string]int
}

// late is a number of messages and how long the oldest has waited.
type late struct {
	messages int
	oldest   time.Duration
}

func (l *late) add(r queue.DestRow) {
	if r.Messages > 0 {
		l.messages += r.Messages
		l.oldest = max(l.oldest, r.Oldest)
	}
}

// String describes the delay without its cause, as in "1 message has been waiting 8 s".
func (l late) String() string {
	return apitypes.Pluralize(l.messages, "message has been waiting ", "messages have been waiting up to ") + apitypes.FormatDuration(l.oldest)
}

// sorted classifies the rows of the queue.
func (o *Monitor) sorted(ctx context.Context, rows []queue.DestRow) (w waits, err error) {
	w = waits{nodes: map[mesh.NodeID]queue.DestRow{}, late: map[mesh.NodeID]late{}, full: o.d.FullMailboxes()}
	w.heldAt = map[string]int{}
	w.heldFor = map[string]int{}

	for _, r := range rows {
		held, err := o.countHeld(ctx, r, w.heldFor)
		if err != nil {
			return w, err
		}
		w.heldRecipients += held + r.Undeliverable

		home := r.Key.Node
		switch r.Key.Scope {
		case transport.ScopeGateway:
			if r.Key.Node == 0 {
				w.toGateway.add(r)
			} else {
				w.heldAt[o.h.Company.State().NodeName(r.Key.Node)] = held
			}
			continue
		case transport.ScopeOutside:
			w.outside.add(r)
			continue
		case transport.ScopeLocal:
			home = o.h.Offices.Self()
		}
		w.nodes[home] = r
		if r.Messages == 0 || r.Oldest <= lateAfter || !o.h.Offices.IsOnline(home) {
			continue
		}
		l, err := o.lateFor(ctx, r, w.full)
		if err != nil {
			return w, err
		}
		if l.messages > 0 {
			w.late[home] = l
		}
	}
	return w, nil
}

// countHeld returns a destination's held recipients, without those that only wait for a user's hourly limit.
// Recipients beyond the first lateLooked messages are assumed to wait for it if all held ones before them do.
// It adds the examined ones that another office has offered to byOrigin.
func (o *Monitor) countHeld(ctx context.Context, r queue.DestRow, byOrigin map[string]int) (int, error) {
	if r.Held == 0 {
		return 0, nil
	}
	legs, err := o.h.Store.Queue().Legs(ctx, r.Key, 0, lateLooked)

	var held, throttled int
	for _, leg := range legs {
		for _, to := range leg.Recipients {
			if to.ThrottledUser != "" {
				throttled++
			} else if to.State == queue.Held {
				held++
				if leg.OfferedBy != 0 {
					byOrigin[o.h.Company.State().NodeName(leg.OfferedBy)]++
				}
			}
		}
	}
	if throttled > 0 && held == 0 {
		return 0, err
	}
	return max(r.Held-throttled, held), err
}

// omitHeldAtGateways leaves the alert about held mail to the gateways that report it for origin, which is this office. Until a
// gateway's current report has the alert, its mail stays in this office's count, so that it is never unreported.
func (w *waits) omitHeldAtGateways(origin string, offices []OfficeReport, now time.Time) {
	for _, x := range offices {
		hasAlert := slices.ContainsFunc(x.Conditions, func(c alerts.Condition) bool { return c.Name == alerts.MailHeld })
		if hasAlert && x.hasCurrentCounts(now) {
			w.heldRecipients -= min(max(x.HeldFor[origin], 0), w.heldAt[x.Name])
		}
	}
}

// lateFor finds the overdue messages for a reachable office. Messages for full mailboxes are counted in full instead.
func (o *Monitor) lateFor(ctx context.Context, r queue.DestRow, full map[mesh.MailboxID]int) (l late, err error) {
	legs, err := o.h.Store.Queue().Legs(ctx, r.Key, 0, lateLooked)
	var lacks mesh.MailboxID // the last full mailbox seen
	for _, x := range legs {
		other := false // it is delayed by something other than a full mailbox
		for _, rc := range x.Recipients {
			if rc.State != queue.Waiting {
				continue
			}
			if _, known := full[rc.Mailbox]; known || rc.NoRoom {
				full[rc.Mailbox]++
				lacks = rc.Mailbox
			} else {
				other = true
			}
		}
		if other && x.Age > lateAfter {
			l.messages++
			l.oldest = max(l.oldest, x.Age)
		}
	}
	if rest := r.Messages - len(legs); rest > 0 && l.messages > 0 {
		l.messages += rest
	} else if rest > 0 && !lacks.IsZero() {
		full[lacks] += rest
	}
	return l, err
}

// waitConditions reports overdue mail.
func (o *Monitor) waitConditions(w *waits, now time.Time, add func(alerts.Condition)) {
	for _, m := range o.h.Offices.View().Members {
		l, ok := w.late[m.ID]
		hasOwnCondition := o.d.IsDiskFull(m.ID) || o.d.Cluster.Peers.IsDiskHung(m.ID) || o.d.Cluster.Peers.IsTooOld(m.ID)
		if !ok || hasOwnCondition {
			continue
		}
		whom := m.Name
		if m.ID == o.h.Offices.Self() {
			whom = "local mailboxes"
		}
		c := alerts.Condition{Name: alerts.MailDelayed, Subject: m.Name, Severity: alerts.SeverityWarning, Since: now.Add(-l.oldest),
			Text: fmt.Sprintf("%s for %s; checking the cause.", l, whom)}
		if l.oldest > time.Minute { // the office is reachable, and the cause is unknown
			c.Text, c.NextStep = fmt.Sprintf("%s for %s.", l, whom), "To see why, run: posthouse queue list."
		}
		add(c)
	}
	if l := w.toGateway; l.messages > 0 && l.oldest > lateAfter {
		var gateways []string
		for _, m := range o.h.Offices.View().Members {
			if m.Gateway {
				gateways = append(gateways, m.Name)
			}
		}
		c := alerts.Condition{Name: alerts.OutgoingMailDelayed, Severity: alerts.SeverityWarning, Since: now.Add(-l.oldest),
			Text:     fmt.Sprintf("%s to leave the company via %s.", l, apitypes.FormatList(gateways)),
			NextStep: "Check the affected office. Queued mail will be sent automatically when the office is back online."}
		if len(gateways) == 0 {
			c.Text = fmt.Sprintf("%s to leave the company, but no office sends mail to the Internet.", l)
			c.NextStep = "Enable outgoing mail at a master candidate: posthouse office set NAME --outbound master."
		}
		add(c)
	}
	if w.heldRecipients > 0 {
		held := phrase.Plural("Mail for %d recipient is on hold and needs your decision.|"+
			"Mail for %d recipients is on hold and needs your decision.", w.heldRecipients)
		add(alerts.Warningf(alerts.MailHeld, "", "%v", held).WithNext("Review it, and release or delete it: posthouse queue list."))
	}
	if c, ok := o.fullCondition(w.full, now); ok {
		add(c)
	}
	o.d.CollectOutboundAlerts(now, w.outside.messages > 0, add)
}

func (o *Monitor) fullCondition(full map[mesh.MailboxID]int, now time.Time) (c alerts.Condition, ok bool) {
	var whose []string
	messages := 0
	for m, k := range full {
		if u, ok := o.h.Company.State().UserByMailbox(m); ok {
			whose = append(whose, u.Address)
			messages += k
		}
	}
	if len(whose) == 0 {
		return c, false
	}
	slices.Sort(whose)
	c = alerts.Warningf(alerts.MailboxFull, "", "The mailbox for %s is full.", apitypes.FormatList(whose))
	if len(whose) > 1 {
		c = c.WithText("%d mailboxes are full: %s.", len(whose), apitypes.FormatList(whose))
	}
	if messages > 0 {
		c = c.WithText("%v %v", c.TextPhrase(),
			phrase.Plural("%d message is queued until space is available.|%d messages are queued until space is available.", messages))
	}
	return c.WithNext("Ask the user to delete messages, or increase the quota: posthouse user set ADDRESS --quota 10G.").WithSince(now), true
}

// report returns the backlog to publish to the other offices.
func (l late) report(now time.Time) Backlog {
	if l.messages == 0 {
		return Backlog{}
	}
	return Backlog{Messages: l.messages, Since: now.Add(-l.oldest).UTC()}
}

// queueBacklog returns the backlog of the whole queue. It omits the mail that a gateway has taken, because the gateway counts it.
func queueBacklog(rows []queue.DestRow, now time.Time) (total Backlog) {
	for _, r := range rows {
		if r.Key.Scope != transport.ScopeGateway || r.Key.Node == 0 {
			total = total.Add(late{r.Queued, r.Oldest}.report(now))
		}
	}
	return total
}

// atAbsentGateways returns the mail that offline gateways have taken. They cannot count it, and the queue lists it at this office.
func (o *Monitor) atAbsentGateways(rows []queue.DestRow, now time.Time) (total Backlog) {
	for _, r := range rows {
		isTaken := r.Key.Scope == transport.ScopeGateway && r.Key.Node != 0
		if isTaken && !o.h.Offices.IsOnline(r.Key.Node) {
			total = total.Add(late{r.Queued, r.Oldest}.report(now))
		}
	}
	return total
}

// CountWaiting counts the messages in a queue and its quarantine, without those that a gateway has taken.
func CountWaiting(q *queue.Queue) (apitypes.WaitingMail, error) {
	rows, err := q.List()
	if err != nil {
		return apitypes.WaitingMail{}, err
	}
	quarantined, err := q.QuarantineLength()
	return apitypes.WaitingMail{Queued: queueBacklog(rows, time.Time{}).Messages, Quarantined: quarantined}, err
}

// companyTotals counts the queued and the quarantined messages of this office and of those whose reports are current.
func companyTotals(own Report, offices []OfficeReport, now time.Time) (queued, quarantined int) {
	queued, quarantined = own.Queue.Messages, own.Quarantined
	for _, x := range offices {
		if x.hasCurrentCounts(now) {
			queued, quarantined = queued+x.Queue.Messages, quarantined+x.Quarantined
		}
	}
	return queued, quarantined
}

// addReports adds the other offices' outgoing mail, and returns the total that is queued for external servers.
func (w *waits) addReports(offices []OfficeReport, now time.Time) (outside Backlog) {
	outside = w.outside.report(now)
	for _, x := range offices {
		if x.IsAbsent { // it may have sent the mail since
			continue
		}
		outside = outside.Add(x.ExternalBacklog)
		if g := x.GatewayBacklog; g.Messages > 0 && x.hasCurrentCounts(now) { // else that office is cut off, and named as such
			w.toGateway.messages += g.Messages
			w.toGateway.oldest = max(w.toGateway.oldest, now.Sub(g.Since))
		}
	}
	return outside
}

// outsideText returns the status line on mail for external servers, which is not a warning. here is the number of messages
// queued at this office.
func outsideText(w Backlog, here int, offices []OfficeReport, now time.Time) string {
	if w.Messages == 0 || now.Sub(w.Since) <= lateAfter {
		return ""
	}
	where := ""
	if w.Messages > here {
		var names []string
		if here > 0 {
			names = append(names, "here")
		}
		for _, x := range offices {
			if x.ExternalBacklog.Messages > 0 && !x.IsAbsent {
				names = append(names, "at "+x.Name)
			}
		}
		where = ", " + apitypes.FormatList(names)
	}
	since := apitypes.FormatTime(w.Since, now)
	if w.Messages == 1 {
		return fmt.Sprintf("1 message has been queued for an external mail server since %s%s.", since, where)
	}
	return fmt.Sprintf("%d messages are queued for external mail servers%s; the oldest since %s.", w.Messages, where, since)
}

// peopleWithoutHome reports the revoked offices that still have mailboxes or queued mail.
func (o *Monitor) peopleWithoutHome(w *waits, now time.Time, add func(alerts.Condition)) {
	state := o.h.Company.State()
	for _, x := range state.Nodes() {
		if x.Member() {
			continue
		}
		r := w.nodes[x.ID]
		var people, rooms []string
		for _, u := range state.Users() {
			if _, room := accounts.RoomOf(u); u.Home != x.ID {
				continue
			} else if room {
				rooms = append(rooms, u.Address)
			} else {
				people = append(people, u.Address)
			}
		}
		if len(people)+len(rooms) == 0 && r.Messages == 0 {
			continue
		}
		c := alerts.Condition{Name: alerts.HomeRevoked, Subject: x.Name, Severity: alerts.SeverityCritical, Since: now.Add(-r.Oldest)}.
			WithNext("Let %s rejoin, or recover its mailboxes: posthouse recover %s.", x.Name, x.Name)
		var says []string
		if k := len(people); k > 0 {
			says = append(says, fmt.Sprintf("%s no mailbox because their home office %s was revoked: %s.",
				apitypes.Pluralize(k, "user has", "users have"), x.Name, apitypes.FormatList(people)))
		}
		if k := len(rooms); k > 0 {
			says = append(says, fmt.Sprintf("%s be booked because the office %s was revoked: %s.",
				apitypes.Pluralize(k, "room cannot", "rooms cannot"), x.Name, apitypes.FormatList(rooms)))
		}
		if r.Messages > 0 {
			says = append(says, apitypes.Pluralize(r.Messages, "message is", "messages are")+" queued for the revoked office "+x.Name+".")
		}
		c.Text = strings.Join(says, " ")
		add(c)
	}
}
