package push

import (
	"context"
	"errors"
	"strconv"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

const (
	// recordTimeout is how long recording a sent reminder may delay a shutdown.
	recordTimeout = 3 * time.Second
	// maxPruned is how many old rows one transaction deletes.
	maxPruned     = 1000
	tasksSinceRow = "tasks-since" // follows sentPrefix; 1.6 prunes it, so it starts again after a long rollback
)

// reminderRows are the last reminders that the devices were sent.
var reminderRows = setting.MailboxRow{Name: "push/sent/"}

// sentPrefix starts the rows rules/MAILBOX/push/sent/DEVICE/TOPIC. Each holds when the last reminder that the device got for
// that occurrence was due, in decimal Unix seconds.
func sentPrefix(m mesh.MailboxID) string { return reminderRows.Key(m) }

// dueTime decodes a row. A missing or invalid one yields a time long ago.
func dueTime(value []byte) time.Time {
	seconds, _ := strconv.ParseInt(string(value), 10, 64)
	return time.Unix(seconds, 0)
}

// tasksSince returns when a user first got reminders of tasks. Its first call records now; so does the next if that fails.
func (p *Push) tasksSince(ctx context.Context, m mesh.MailboxID, now time.Time) time.Time {
	since, key := now, sentPrefix(m)+tasksSinceRow
	err := p.h.Store.Rows().Update(ctx, part.SettingsRows(m), func(t *rows.Tx) error {
		value, err := t.Get(key)
		if len(value) > 0 {
			since = dueTime(value)
		} else if err == nil {
			t.Put(key, strconv.AppendInt(nil, now.Unix(), 10))
		}
		return err
	})
	if err != nil {
		p.h.Log.Warn("cannot check for overdue reminders of tasks", "mailbox", m.String(), "err", err)
	}
	return since
}

// sendOnce calls send, unless r is a reminder that its device already has. It records a reminder only after the push service
// has answered, so a restart loses none; a crash between the two repeats it.
func (p *Push) sendOnce(ctx context.Context, m mesh.MailboxID, r *notification, send func() outcome) outcome {
	if r.remindsAt.IsZero() {
		return send()
	}
	key := sentPrefix(m) + r.device + "/" + r.topic
	if _, isSending := p.sending.LoadOrStore(key, true); isSending {
		return outcome{verdict: later, err: errors.New("an earlier attempt has not finished")}
	}
	defer p.sending.Delete(key)
	var last []byte
	// Unlike Get, Update fails while the mailbox is moving. The reminder could not be recorded then, and the new home sends it.
	err := p.h.Store.Rows().Update(ctx, part.SettingsRows(m), func(t *rows.Tx) (err error) {
		last, err = t.Get(key)
		return err
	})
	if err != nil {
		return outcome{verdict: later, err: err}
	}
	if !dueTime(last).Before(r.remindsAt) {
		return outcome{verdict: sent}
	}
	got := send()
	if got.verdict != sent && got.verdict != refused {
		return got
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	err = p.h.Store.Rows().Update(ctx, part.SettingsRows(m), func(t *rows.Tx) error {
		t.Put(key, strconv.AppendInt(nil, r.remindsAt.Unix(), 10))
		pruned, oldest := 0, p.h.Now().Add(-calendars.TaskReminderLife-maxLife) // a day more, in case the clock is set back
		return t.Scan(sentPrefix(m), func(key string, value []byte) bool {
			if dueTime(value).Before(oldest) && key != sentPrefix(m)+tasksSinceRow {
				t.Delete(key)
				pruned++
			}
			return pruned < maxPruned
		})
	})
	if err != nil {
		p.h.Log.Warn("cannot record a sent reminder", "mailbox", m.String(), "err", err)
	}
	return got
}
