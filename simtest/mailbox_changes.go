package simtest

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"
)

// deletion is a user's attempt to delete one message permanently.
type deletion struct {
	office       *Office
	began, ended time.Time // ended is zero if the office did not confirm the deletion
}

// isDeleted reports whether a message must stay deleted. A deletion may be undone only by a failover to a replica
// that lacks it, or by a promotion that discards the failover to the office where it was made. The caller holds l.mu.
func (l *Ledger) isDeleted(d delivery) bool {
	return slices.ContainsFunc(l.deletions[d], func(x deletion) bool {
		return !x.ended.IsZero() && !slices.ContainsFunc(l.failovers, func(f *failover) bool {
			abandoned := f.from
			if f.isDiscarded {
				abandoned = f.to
			}
			return f.address == d.to && abandoned == x.office && x.ended.After(f.asOf) && (f.returned.IsZero() || x.began.Before(f.returned))
		})
	})
}

// Append has an office's user store a message in the INBOX at every office that claims to be the user's home.
// That includes a former home that is still cut off.
func (w *World) Append(user string) {
	for _, host := range w.hosts(user) {
		if c, err := w.LogInAs(host.Name, user, testPassword); err == nil {
			w.ledger.appendMessage(c, user+"@"+Domain, host)
			host.lastChange.Store(time.Now().UnixNano())
			c.Close()
		}
	}
}

func (l *Ledger) appendMessage(c *imapclient.Client, address string, host *Office) {
	l.mu.Lock()
	l.next++
	m := &Mail{name: fmt.Sprintf("c%d", l.next), from: address, at: host.Name, isAppended: true}
	l.mu.Unlock()
	subject := m.name + "-0"
	entries, message := l.enter(m, subject, l.w.size, []string{address}), sizedText(address, address, subject, l.w.size)
	put := c.Append("INBOX", int64(len(message)), nil)
	_, writeErr := io.WriteString(put, message)
	closeErr := put.Close()
	if _, err := put.Wait(); errors.Join(writeErr, closeErr, err) == nil { // after an error the message may be stored or not
		l.answered(entries, []int{250})
	}
}

// Delete has an office's user expunge the n newest test messages of the INBOX at the current home. After a failover
// those are the ones that a relay or the former home may offer again.
func (w *World) Delete(user string, n int) {
	l, home, address := w.ledger, w.Home(user), user+"@"+Domain
	box := l.lookAt(w.Office(user), home)
	if box == nil {
		return
	}
	letters := slices.DeleteFunc(box.Messages, func(x Message) bool { return !isTest(x.Subject) || l.isProbe(x.Subject) })
	if letters = letters[max(0, len(letters)-n):]; len(letters) == 0 {
		return
	}
	c, err := w.LogInAs(home.Name, user, testPassword)
	if err != nil {
		return
	}
	defer c.Close()
	if _, err := c.Select("INBOX", nil).Wait(); err != nil {
		return
	}
	x := deletion{office: home, began: time.Now()}
	record := func(letters []Message) {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, letter := range letters {
			d := delivery{letter.Subject, address}
			l.deletions[d] = append(l.deletions[d], x)
		}
	}
	record(letters)
	defer func() { home.lastChange.Store(time.Now().UnixNano()) }()
	var uids imap.UIDSet
	for _, letter := range letters {
		uids.AddNum(letter.UID)
	}
	flagged, err := c.Store(uids, &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagDeleted}}, nil).Collect()
	if err != nil || len(flagged) < len(letters) || c.UIDExpunge(uids).Close() != nil || !w.isHost(home, user) {
		return
	}
	x.ended = time.Now()
	record(letters)
	w.note("%s's user deletes messages at %s: %d", user, home.Name, len(letters))
}

// isProbe reports whether a message is one that player.probe is about to look for.
func (l *Ledger) isProbe(subject string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.attempts, func(a *attempt) bool { return a.probe && a.subject == subject })
}
