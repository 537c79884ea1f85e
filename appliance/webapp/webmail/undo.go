package webmail

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/mailstore/access"
	"posthouse/mesh"
)

// The oldest actions are forgotten beyond these numbers of actions and of messages in them.
const maxUndos, maxUndoMessages = 10_000, 2_000_000

// noticeLifetime is how long static/notice.js shows a notice.
const noticeLifetime = 12 * time.Second

// actionResult is a completed action: the notice that reports it, and the way to undo it.
type actionResult struct {
	Token   string
	Text    string // plural forms for N, as in "%d message archived|%d messages archived"
	N       int
	Message string // a translated text that replaces Text
	// IsOfferedAgain is set once the action that followed has been undone.
	IsOfferedAgain atomic.Bool

	mailbox   mesh.MailboxID
	undo      func(context.Context, access.Mail) error // undoes the action; nil if it is final
	nextPage  string                                   // the URL at which the action continues, instead of a notice
	afterUndo string                                   // the URL to show after undo; "" for the current page
	deadline  time.Time                                // the deadline for undo; zero for none
	replaced  string                                   // the token of the action whose notice this one has cut short, or ""
}

// CanUndo reports whether the action can be undone.
func (d *actionResult) CanUndo() bool {
	return d.undo != nil && (d.deadline.IsZero() || d.MillisecondsLeft() > 0)
}

// IsFailure reports whether the notice must stay until the user closes it.
func (d *actionResult) IsFailure() bool {
	return d.Text == i18n.Text("%d message not sent|%d messages not sent")
}

// MillisecondsLeft returns the milliseconds until the deadline for undo, or 0 if there is none.
func (d *actionResult) MillisecondsLeft() int64 {
	if d.deadline.IsZero() {
		return 0
	}
	return max(0, time.Until(d.deadline).Milliseconds())
}

// remember stores an action and assigns its token.
func (s *Webmail) remember(d *actionResult) {
	d.replaced = s.undo.Latest(d.mailbox, noticeLifetime)
	d.Token = s.undo.Add(d.mailbox, d, d.N)
}

// lastAction returns the action whose notice the page shows, or nil.
func (s *Webmail) lastAction(v *request) *actionResult {
	token := v.URL.Query().Get("did")
	if isSendToken(token) {
		return s.sendNotice(v, token)
	}
	return s.undo.Get(token, v.User.Mailbox)
}

// undoAction undoes the action that the form names.
func (s *Webmail) undoAction(v *request, back string) error {
	token := v.PostForm.Get("did")
	if isSendToken(token) {
		return s.undoSend(v, token, nil)
	}
	d, putBack := s.undo.Take(token, v.User.Mailbox)
	if d == nil || !d.CanUndo() {
		return &userError{http.StatusGone, i18n.Text("This action can no longer be undone.")}
	}
	access.Prefetch(v.Context(), v.Mail, access.View{})
	if err := d.undo(v.Context(), v.Mail); err != nil {
		if _, isFinal := errors.AsType[*userError](err); !isFinal { // for example, an office is unreachable
			putBack()
		}
		return err
	}

	showsNotices := !strings.HasPrefix(d.afterUndo, "/webmail/")
	if earlier := s.undo.Get(d.replaced, d.mailbox); earlier != nil && earlier.CanUndo() && showsNotices {
		earlier.IsOfferedAgain.Store(true)
		return s.redirect(v, cmp.Or(d.afterUndo, back), earlier.Token)
	}
	if d.afterUndo != "" {
		http.Redirect(v.ResponseWriter, v.Request, d.afterUndo, http.StatusSeeOther)
		return nil
	}
	return s.redirect(v, back, "")
}
