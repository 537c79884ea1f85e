package simtest

import (
	"maps"
	"time"

	"github.com/emersion/go-imap/v2"
)

// viewKey names a user's INBOX as one office serves it. After a failover two offices can serve it at once.
// A user is named after the office where the user was created.
type viewKey struct{ user, office string }

// inboxView is what an office has shown of an INBOX since it became the home.
type inboxView struct {
	letters map[imap.UID]Message
	uidNext imap.UID
	shownBy *process // has shown all of letters; another process could have given a UID to another message
}

// sighting is the first time that any office showed a UID.
type sighting struct {
	subject string
	at      time.Time
}

// view returns the view of a key, which it creates if necessary. The caller holds l.mu.
func (l *Ledger) view(key viewKey) *inboxView {
	if l.views[key] == nil {
		l.views[key] = &inboxView{letters: map[imap.UID]Message{}}
	}
	return l.views[key]
}

// Look reads the INBOXes of the offices' users, wherever they are served, and checks what must always hold:
// no message is there twice, none that was seen is gone, and no UID names another message.
func (l *Ledger) Look(offices ...*Office) {
	for _, o := range withUsers(offices) {
		for _, host := range l.w.hosts(o.Name) {
			l.lookAt(o, host)
		}
	}
}

// lookAt reads and checks the INBOX of an office's user at one host. It returns nil if the host does not serve it.
func (l *Ledger) lookAt(user, host *Office) *Inbox {
	user.inboxLock <- struct{}{}
	defer func() { <-user.inboxLock }()
	b, err := l.readInbox(user.Name, host)
	if err != nil || !l.w.isHost(host, user.Name) { // a former home passes the session on to the new one
		return nil
	}
	l.checkInbox(viewKey{user.Name, host.Name}, b)
	return b
}

// readInbox reads an INBOX at an office: all of it from a process that has not shown it yet, and otherwise only what is new.
func (l *Ledger) readInbox(user string, o *Office) (*Inbox, error) {
	p, key := o.process(), viewKey{user, o.Name}
	if p == nil {
		return nil, errNotUp
	}
	l.mu.Lock()
	var known map[imap.UID]Message
	if v := l.view(key); v.shownBy == p {
		known = maps.Clone(v.letters)
	}
	l.mu.Unlock()
	b, err := l.w.open(key, false, known)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.view(key).shownBy = p
	return b, nil
}

// checkInbox checks an INBOX against what was seen before. UIDVALIDITY and the meaning of a UID must be the same at all offices.
func (l *Ledger) checkInbox(key viewKey, b *Inbox) {
	l.mu.Lock()
	defer l.mu.Unlock()
	user, view, name := key.user, l.view(key), key.user+"'s INBOX"
	if key.office != user {
		name += " at " + key.office
	}
	bad := func(i Invariant, format string, args ...any) {
		l.w.violation(i, "%s: "+format, append([]any{name}, args...)...)
	}
	l.w.checked(UIDsStand, 1)
	l.w.checked(OneOutcome, 1)
	v, ok := l.validity[user]
	isAwaited := l.mayRenew[user] && b.UIDValidity == v
	switch {
	case l.mayRenew[user] && b.UIDValidity >= v:
	case ok && l.renewed[user] && b.UIDValidity <= v: // RFC 9051 section 2.3.1.1
		bad(UIDsStand, "UIDVALIDITY was %d and is now %d, although the UIDs were lost", v, b.UIDValidity)
	case ok && !l.renewed[user] && v != b.UIDValidity:
		bad(UIDsStand, "UIDVALIDITY changed from %d to %d", v, b.UIDValidity)
	}
	l.renewed[user], l.validity[user] = l.renewed[user] && isAwaited, b.UIDValidity
	if l.uids[user] == nil {
		l.uids[user] = map[imap.UID]sighting{}
	}
	if b.UIDNext < view.uidNext {
		bad(UIDsStand, "UIDNEXT changed from %d to %d", view.uidNext, b.UIDNext)
	}
	view.uidNext = b.UIDNext
	seen, there := map[string]imap.UID{}, map[imap.UID]bool{}
	last := imap.UID(0)
	for _, x := range b.Messages {
		if x.UID <= last || x.UID >= b.UIDNext {
			bad(UIDsStand, "UID %d is out of order (previous UID %d, UIDNEXT %d)", x.UID, last, b.UIDNext)
		}
		last, there[x.UID] = x.UID, true
		if was, ok := l.uids[user][x.UID]; !ok || was.subject != x.Subject {
			if ok {
				bad(UIDsStand, "UID %d changed from message %s to %s", x.UID, was.subject, x.Subject)
			}
			l.uids[user][x.UID] = sighting{x.Subject, time.Now()}
		}
		view.letters[x.UID] = Message{UID: x.UID, Subject: x.Subject}
		if u, ok := seen[x.Subject]; ok && isTest(x.Subject) {
			bad(OneOutcome, "%s appears twice, with UIDs %d and %d", x.Subject, u, x.UID)
		}
		seen[x.Subject] = x.UID
	}
	for uid, was := range view.letters {
		if there[uid] {
			continue
		}
		if len(l.deletions[delivery{was.Subject, user + "@" + Domain}]) == 0 {
			bad(OneOutcome, "%s (UID %d) has disappeared", was.Subject, uid)
		}
		delete(view.letters, uid)
	}
}

// inherit requires a user's new home to show, under the same UIDs, the messages of a former view that were first seen before a time.
func (l *Ledger) inherit(key viewKey, letters map[imap.UID]Message, before time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	view := l.view(key)
	view.shownBy = nil
	for uid, letter := range letters {
		if l.uids[key.user][uid].at.Before(before) {
			view.letters[uid] = letter
		}
	}
}

// shownLetters returns a copy of the messages in a view.
func (l *Ledger) shownLetters(key viewKey) map[imap.UID]Message {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.view(key).letters)
}

// forget drops the view of an office that is no longer the home. What it had and its replica lacked gets new UIDs.
func (l *Ledger) forget(key viewKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.views, key)
}
