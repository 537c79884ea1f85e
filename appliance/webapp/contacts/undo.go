package contacts

import (
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/mesh"
)

const (
	// undoFor is how long an action can be undone.
	undoFor = 10 * time.Minute
	// undoBytes limits the data held for undoing, for all users together.
	undoBytes = 32 << 20
)

// done is an action that can be undone.
type done struct {
	Token string
	Text  i18n.Text // takes Name or, if that is "", N
	Name  string
	N     int

	mailbox mesh.MailboxID
	at      time.Time
	size    int
	back    func(context.Context) error
	lead    string // the page to show after undoing
}

// undos holds the recent actions, the newest last. They are lost at a restart.
type undos struct {
	mu   sync.Mutex
	done []*done
	size int
}

func (u *undos) add(d *done) *done {
	d.Token, d.at, d.size = rand.Text(), time.Now(), d.size+1000
	u.mu.Lock()
	defer u.mu.Unlock()
	u.done, u.size = append(u.done, d), u.size+d.size
	for len(u.done) > 1 && (u.size > undoBytes || time.Since(u.done[0].at) > undoFor) {
		u.size -= u.done[0].size
		u.done = slices.Delete(u.done, 0, 1)
	}
	return d
}

// show returns the action with a token, or nil.
func (u *undos) show(token string, whose mesh.MailboxID) *done {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, d := range u.done {
		if d.Token == token && d.mailbox == whose && time.Since(d.at) < undoFor {
			return d
		}
	}
	return nil
}

// take is like show, but removes the action.
func (u *undos) take(token string, whose mesh.MailboxID) *done {
	d := u.show(token, whose)
	u.mu.Lock()
	defer u.mu.Unlock()
	if i := slices.Index(u.done, d); d != nil && i >= 0 {
		u.size -= d.size
		u.done = slices.Delete(u.done, i, i+1)
		return d
	}
	return nil
}

func (s *Contacts) undoAction(v *visit) error {
	v.Body = http.MaxBytesReader(v.ResponseWriter, v.Body, maxForm)
	d := s.undo.take(v.PostFormValue("did"), v.Who.Mailbox)
	if d == nil {
		return v.refuse(http.StatusGone, i18n.Text("This action can no longer be undone."))
	}
	if err := d.back(v.Context()); err != nil {
		return err
	}
	http.Redirect(v.ResponseWriter, v.Request, d.lead, http.StatusSeeOther)
	return nil
}
