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

// inboxChange is a user's attempt to delete one message permanently, or to flag it.
type inboxChange struct {
	office       *Office
	began, ended time.Time // ended is zero if the office did not confirm the change
	// shownAt is when the message was first seen. It is set only if another office was the user's home.
	shownAt time.Time
}

// flagging is a change that adds \Flagged.
type flagging struct {
	inboxChange
	delivery
}

// isDeleted reports whether a message must stay out of the INBOX. The caller holds l.mu.
func (l *Ledger) isDeleted(d delivery) bool {
	return slices.ContainsFunc(l.deletions[d], func(x inboxChange) bool { return l.mustLast(d, x) })
}

// mustLast reports whether a change must be in the final mailbox. One that a failover has left behind must be handed over, unless
// the user has changed the message at another office too. The caller holds l.mu.
func (l *Ledger) mustLast(d delivery, x inboxChange) bool {
	isContested := slices.ContainsFunc(l.deletions[d], func(y inboxChange) bool { return y.office != x.office }) ||
		slices.ContainsFunc(l.flaggings, func(y flagging) bool { return y.delivery == d && y.office != x.office })
	mayLose := func(f *failover) bool { return f.leavesBehind(d.to, x) && (isContested || !l.keepsFiling(f)) }
	return !x.ended.IsZero() && !slices.ContainsFunc(l.failovers, mayLose)
}

// leavesBehind reports whether the mailbox that continues after the failover may lack a change. After a promotion that discards
// the failover, that is the original one.
func (f *failover) leavesBehind(address string, x inboxChange) bool {
	abandoned := f.from
	if f.isDiscarded {
		abandoned = f.to
	}
	isInPeriod := x.ended.After(f.asOf) && (f.returned.IsZero() || x.began.Before(f.returned))
	return f.address == address && abandoned == x.office && isInPeriod
}

// keepsFiling reports whether the former home must hand over its user's changes: both offices have kept their data, and the
// user was not failed over again before moving back. The caller holds l.mu.
func (l *Ledger) keepsFiling(f *failover) bool {
	hasLoss := f.from.apart.Load() || l.lostSince(f.from, f.asOf) || l.lostSince(f.to, f.asOf)
	if !f.isDone || f.isDiscarded || hasLoss {
		return false
	}
	later := l.failovers[slices.Index(l.failovers, f)+1:]
	next := slices.IndexFunc(later, func(g *failover) bool { return g.address == f.address && g.isDone })
	return next < 0 || later[next].from == f.from
}

// checkFiling checks that the flags that users have set are there, and that what they deleted at a former home is in Trash
// if the replica had it.
func (l *Ledger) checkFiling() {
	for _, user := range withUsers(l.w.Offices) {
		home := l.w.Home(user.Name)
		flagged, trashed := l.expectFiling(user.Name + "@" + Domain)
		if home.apart.Load() {
			continue
		}
		l.w.checkFolder(home, user.Name, "INBOX", imap.FlagFlagged, flagged)
		l.w.checkFolder(home, user.Name, "Trash", "", trashed)
	}
}

// expectFiling returns the subjects that must be flagged in a user's INBOX, and those that must be in Trash.
func (l *Ledger) expectFiling(address string) (flagged, trashed []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, x := range l.flaggings {
		if x.to == address && len(l.deletions[x.delivery]) == 0 && l.mustLast(x.delivery, x.inboxChange) {
			flagged = append(flagged, x.subject)
		}
	}
	for d, deletions := range l.deletions {
		isHandedOver := func(x inboxChange) bool {
			wasReplicated := func(f *failover) bool { return f.leavesBehind(address, x) && x.shownAt.Before(f.asOf) }
			return !x.shownAt.IsZero() && l.mustLast(d, x) && slices.ContainsFunc(l.failovers, wasReplicated)
		}
		if d.to == address && slices.ContainsFunc(deletions, isHandedOver) {
			trashed = append(trashed, d.subject)
		}
	}
	slices.Sort(trashed)
	return flagged, trashed
}

// checkFolder checks that a folder has the subjects, with a flag unless that is "".
func (w *World) checkFolder(home *Office, user, folder string, flag imap.Flag, subjects []string) {
	if len(subjects) == 0 {
		return
	}
	w.checked(OneOutcome, len(subjects))
	flags, err := w.readFlags(home, user, folder)
	if err != nil {
		w.violation(OneOutcome, "%s's %s cannot be read: %v", user, folder, err)
		return
	}
	for _, subject := range subjects {
		got, isThere := flags[subject]
		if !isThere {
			w.violation(OneOutcome, "%s is missing from %s's %s", subject, user, folder)
		} else if flag != "" && !slices.Contains(got, flag) {
			w.violation(OneOutcome, "%s in %s's %s has lost the flag %s", subject, user, folder, flag)
		}
	}
}

// readFlags returns the flags of a folder's messages by subject.
func (w *World) readFlags(at *Office, user, folder string) (map[string][]imap.Flag, error) {
	c, err := w.LogInAs(at.Name, user, testPassword)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	box, err := c.Select(folder, &imap.SelectOptions{ReadOnly: true}).Wait()
	if err != nil || box.NumMessages == 0 {
		return nil, err
	}

	messages, err := c.Fetch(imap.SeqSet{{Start: 1}}, &imap.FetchOptions{Envelope: true, Flags: true}).Collect()
	if err != nil {
		return nil, err
	}
	flags := map[string][]imap.Flag{}
	for _, m := range messages {
		flags[m.Envelope.Subject] = m.Flags
	}
	return flags, nil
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

// Delete has an office's user expunge the n newest test messages of the INBOX at every office that claims to be the home. After
// a failover those are the ones that a relay or the former home may offer again. At a former home, the user also expunges the
// oldest message, which the replica has, and flags another.
func (w *World) Delete(user string, n int) {
	home := w.Home(user)
	w.changeInbox(user, home, n)
	for _, host := range w.Offices {
		if host != home && w.isHost(host, user) {
			w.changeInbox(user, host, n)
		}
	}
}

func (w *World) changeInbox(user string, host *Office, n int) {
	l := w.ledger
	isFormerHome := host != w.Home(user)
	box := l.lookAt(w.Office(user), host)
	if box == nil {
		return
	}
	letters := slices.DeleteFunc(box.Messages, func(x Message) bool { return !isTest(x.Subject) || l.isProbe(x.Subject) })
	if len(letters) == 0 {
		return
	}
	c, err := w.LogInAs(host.Name, user, testPassword)
	if err != nil {
		return
	}
	defer c.Close()
	if _, err := c.Select("INBOX", nil).Wait(); err != nil {
		return
	}

	defer func() { host.lastChange.Store(time.Now().UnixNano()) }()
	older, doomed := letters[:max(0, len(letters)-n)], letters[max(0, len(letters)-n):]
	if isFormerHome && len(older) >= 2 {
		doomed = append(doomed, older[0])
		l.flag(c, user, host, older[len(older)-1])
	}
	l.expunge(c, user, host, doomed, isFormerHome)
}

func (l *Ledger) flag(c *imapclient.Client, user string, host *Office, letter Message) {
	x := flagging{inboxChange{office: host, began: time.Now()}, delivery{letter.Subject, user + "@" + Domain}}
	add := &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagFlagged}}
	flagged, err := c.Store(imap.UIDSetNum(letter.UID), add, nil).Collect()
	if err == nil && len(flagged) == 1 && l.w.isHost(host, user) {
		x.ended = time.Now()
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.flaggings = append(l.flaggings, x)
}

func (l *Ledger) expunge(c *imapclient.Client, user string, host *Office, letters []Message, isFormerHome bool) {
	x := inboxChange{office: host, began: time.Now()}
	record := func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, letter := range letters {
			if isFormerHome {
				x.shownAt = l.uids[user][letter.UID].at
			}
			d := delivery{letter.Subject, user + "@" + Domain}
			l.deletions[d] = append(l.deletions[d], x)
		}
	}
	record()

	var uids imap.UIDSet
	for _, letter := range letters {
		uids.AddNum(letter.UID)
	}
	flagged, err := c.Store(uids, &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagDeleted}}, nil).Collect()
	if err != nil || len(flagged) < len(letters) || c.UIDExpunge(uids).Close() != nil || !l.w.isHost(host, user) {
		return
	}
	x.ended = time.Now()
	record()
	l.w.note("%s's user deletes messages at %s: %d", user, host.Name, len(letters))
}

// isProbe reports whether a message is one that player.probe is about to look for.
func (l *Ledger) isProbe(subject string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.attempts, func(a *attempt) bool { return a.probe && a.subject == subject })
}
