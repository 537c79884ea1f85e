package push

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/task"
	"posthouse/freebusy"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// minLife and maxLife bound how long after it was due a reminder is still sent.
	minLife = 10 * time.Minute
	maxLife = 24 * time.Hour
	// maxTaskDelay is how late a reminder may be when its task is written, or when the user first gets reminders of tasks. It keeps
	// an import or an update from sending old ones.
	maxTaskDelay = time.Hour
	// planPeriod is the least time for which a user's reminders are read ahead. It is up to twice as long, depending on the
	// mailbox, so that the users' calendars are not all read again in the same minute.
	planPeriod = 12 * time.Hour
	// maxPlanned is how many reminders of one user are held in memory.
	maxPlanned = 500
	// clockOnly is the distance within which a time needs no date.
	clockOnly = 12 * time.Hour
)

// plan caches a user's next reminders, so that the check of each minute reads no events.
type plan struct {
	revision  string // of the calendars and the company's time zone
	checked   time.Time
	expires   time.Time
	reminders []calendars.Reminder // overdue tasks, then the others by time
}

var remindedUsers = domain.Select(func(u *domain.User) bool { return !u.Disabled && len(devicesOf(u)) > 0 && choiceOf(u).Meetings })

// remind queues the reminders that are due. It runs each minute while a local user wants them.
func (p *Push) remind(ctx context.Context) (time.Duration, error) {
	now, current := p.h.Now().Round(0), map[mesh.MailboxID]*plan{} // events follow the wall clock
	for _, u := range p.state.Selected(remindedUsers) {
		if ctx.Err() == nil && u.Home == p.h.Offices.Self() {
			current[u.Mailbox] = cmp.Or(p.plans[u.Mailbox], &plan{})
			p.remindUser(ctx, u, current[u.Mailbox], now)
		}
	}
	if p.plans = current; len(current) == 0 {
		return task.UntilWoken, nil
	}
	return min(time.Minute, now.Truncate(time.Minute).Add(time.Minute).Sub(p.h.Now())), nil
}

// remindUser queues a user's due reminders. Those that were sent before are dropped later, by sendOnce.
func (p *Push) remindUser(ctx context.Context, u *domain.User, pl *plan, now time.Time) {
	if err := p.updatePlan(ctx, u.Mailbox, pl, now); err != nil {
		p.h.Log.Warn("cannot check for reminders", "user", u.Address, "err", err)
		return
	}
	for _, r := range pl.takeDue(now) {
		for _, d := range devicesOf(u) {
			if d.isActive(u) && d.Since <= r.At.Add(minLife).Unix() { // a new device gets no old reminders
				p.enqueue(&notification{person: u.ID, device: d.id(), topic: topicOf(r), remindsAt: r.At,
					note: func(l *i18n.Language, show bool) note { return p.reminderNote(l, u.Mailbox, r, show) }}, min(expiry(r).Sub(now), maxLife))
			}
		}
	}
}

// updatePlan reads a user's reminders again if the plan is out of date. It includes overdue ones that are still useful: the
// office may have been down, or the event may have moved.
func (p *Push) updatePlan(ctx context.Context, m mesh.MailboxID, pl *plan, now time.Time) error {
	revision, err := p.d.Calendars().Revision(m)
	if err != nil {
		return err
	}
	revision += p.h.Notify.TimeZone(m).String()
	if now.Before(pl.checked) { // the clock was set back
		*pl = plan{}
	}
	if revision == pl.revision && now.Before(pl.expires) {
		return nil
	}
	period := freebusy.Interval{Start: now.Add(-maxLife), End: now.Add(planPeriod + planPeriod/256*time.Duration(m[len(m)-1]))}
	var list []calendars.Reminder
	isCut := false
	keepEarliest := func() {
		slices.SortFunc(list, func(a, b calendars.Reminder) int {
			return cmp.Or(a.At.Compare(b.At), a.Start.Compare(b.Start), cmp.Compare(a.Title, b.Title), cmp.Compare(a.UID, b.UID))
		})
		list = slices.CompactFunc(list, func(a, b calendars.Reminder) bool { // copies of one meeting
			return a.IsDefault && b.IsDefault && a.Start.Equal(b.Start) && a.Title == b.Title
		})
		isCut = isCut || len(list) > maxPlanned
		list = list[:min(len(list), maxPlanned)]
	}
	tasksSince := p.tasksSince(ctx, m, now)
	overdue := map[string]calendars.Reminder{} // the latest of each task; they must not crowd out the coming reminders
	err = p.d.Calendars().Reminders(m, period, func(r calendars.Reminder) {
		// A meeting that was entered at the last minute needs no default reminder.
		if !expiry(r).After(now) || r.IsDefault && !r.At.After(pl.checked) {
			return
		}
		r.Title = truncate(r.Title)
		if r.List != "" && !r.At.After(now) {
			wasAwaited := max(r.Changed.Sub(r.At), tasksSince.Sub(r.At)) <= maxTaskDelay
			if wasAwaited && r.At.After(overdue[r.UID].At) {
				overdue[r.UID] = r
			}
			return
		}
		if list = append(list, r); len(list) == 2*maxPlanned {
			keepEarliest()
		}
	})
	if err != nil {
		return err
	}
	keepEarliest()
	pl.revision, pl.expires, pl.reminders = revision, period.End, append(slices.Collect(maps.Values(overdue)), list...)
	if isCut {
		p.h.Log.Warn("too many reminders; some may be late or skipped", "mailbox", m.String(), "limit", maxPlanned)
		pl.expires = now.Add(max(list[len(list)-1].At.Sub(now), minLife))
	}
	return nil
}

// takeDue removes the due reminders and returns those to send: the latest of each occurrence, unless it has expired.
func (pl *plan) takeDue(now time.Time) map[string]calendars.Reminder {
	due := map[string]calendars.Reminder{} // by topic
	for pl.checked = now; len(pl.reminders) > 0 && !pl.reminders[0].At.After(now); pl.reminders = pl.reminders[1:] {
		if r := pl.reminders[0]; expiry(r).After(now) {
			due[topicOf(r)] = r
		}
	}
	return due
}

// expiry returns when a reminder is no longer worth sending: when its event starts, or an all-day event ends. A task
// remains to be done after it is due.
func expiry(r calendars.Reminder) time.Time {
	if r.List != "" {
		return r.At.Add(calendars.TaskReminderLife)
	}

	until := r.Start
	if r.AllDay {
		until = r.End
	}
	return r.At.Add(min(max(until.Sub(r.At), minLife), maxLife))
}

// topicOf identifies a task or an event's occurrence, so that its later reminder replaces the earlier one on the device. A topic
// has at most 32 characters (RFC 8030 section 5.4).
func topicOf(r calendars.Reminder) string {
	if r.List != "" {
		return fmt.Sprintf("task-%.12x", sha256.Sum256([]byte(r.UID)))
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s", r.Start.Unix(), r.UID))
	return fmt.Sprintf("meeting-%x", sum[:12])
}

// reminderNote words a reminder. It never says "tomorrow", because a device that is off gets the text later.
func (p *Push) reminderNote(l *i18n.Language, m mesh.MailboxID, r calendars.Reminder, showsTitle bool) note {
	n := note{Title: l.T("Reminder"), Open: p.d.MeetingPath(r.Start)}
	if showsTitle && r.IsDefault {
		n.Title = cmp.Or(r.Title, l.T("Meeting"))
	} else if showsTitle {
		n.Title = cmp.Or(r.Title, n.Title)
	}
	if r.List != "" {
		n.Open, n.Text = p.d.TaskPath(r.List, r.Name), dueText(l, r, p.h.Notify.TimeZone(m))
		return n
	}
	if r.AllDay {
		// Midday is on the same date in the user's zone. The extra second opens the day instead of a meeting at noon.
		n.Open = p.d.MeetingPath(r.Start.Add(12*time.Hour + time.Second))
		n.Text = l.T("All day on %s", l.Date(r.Start, "Monday, 2 January"))
		if lastDay := r.End.Add(-time.Second); lastDay.Sub(r.Start) > 25*time.Hour {
			n.Text = l.Date(r.Start, "Monday, 2 January") + " – " + l.Date(lastDay, "Monday, 2 January")
		}
		return n
	}
	isAboutStart, hasEnded := !r.At.After(r.Start), r.At.After(r.End)
	t := r.End.In(p.h.Notify.TimeZone(m))
	if isAboutStart {
		t = r.Start.In(t.Location())
	}
	if t.Sub(p.h.Now()).Abs() >= clockOnly {
		// The device converts a time to its own zone but not a date, so this text names its zone instead.
		switch date := l.Date(t, "Monday, 2 January") + ", " + l.Time(t) + t.Format(" MST"); {
		case isAboutStart:
			n.Text = l.T("Starts on %s", date)
		case hasEnded:
			n.Text = l.T("Ended on %s", date)
		default:
			n.Text = l.T("Ends on %s", date)
		}
		return n
	}
	n.At, n.Clock = t.Unix(), l.Time(t)
	switch {
	case isAboutStart && !showsTitle:
		n.Title = l.T("A meeting starts at %s", n.Clock)
	case isAboutStart:
		n.Text = l.T("Starts at %s", n.Clock)
	case hasEnded:
		n.Text = l.T("Ended at %s", n.Clock)
	default:
		n.Text = l.T("Ends at %s", n.Clock)
	}
	return n
}

// dueText says when the task of a reminder is due.
func dueText(l *i18n.Language, r calendars.Reminder, zone *time.Location) string {
	switch {
	case r.End.IsZero():
		return l.T("Task")
	case r.AllDay:
		return l.T("Due on %s", l.Date(r.End, "Monday, 2 January"))
	}
	due := r.End.In(zone)
	return l.T("Due on %s", l.Date(due, "Monday, 2 January")+", "+l.Time(due)+due.Format(" MST"))
}
