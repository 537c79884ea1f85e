package webmail

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore/access"
)

// scheduledField names the draft in the form of a scheduledBar.
const scheduledField = "scheduled"

var (
	errAlreadySent    = &userError{http.StatusGone, i18n.Text("The message has already been sent.")}
	errNotScheduled   = &userError{http.StatusGone, i18n.Text("This message is no longer scheduled. Look for it in Sent or Drafts.")}
	errDraftScheduled = &userError{http.StatusConflict,
		i18n.Text("This message is scheduled. To change it, open it in Scheduled and choose Cancel and edit.")}
)

// scheduledTime returns when a message will be sent, or zero if it is not the copy of a scheduled
// message. The folder can also hold messages that a mail client has put there.
func (s *Webmail) scheduledTime(v *request, m *access.Message) (time.Time, error) {
	if m.Folder != outbox.ScheduledFolder || v.Replica != nil { // only the home knows what it will send
		return time.Time{}, nil
	}
	status, err := s.d.Outbox.Status(v.User.Mailbox, m.Envelope.MessageID)
	if !status.IsScheduled {
		return time.Time{}, err
	}
	return status.Due, nil
}

func scheduledSentence(v *request, at time.Time) string {
	return v.Lang.T("Send scheduled for %s.", formatPickedTime(v.Lang, v.Now, at))
}

// labelScheduled gives the rows of scheduled messages their sending time.
func (s *Webmail) labelScheduled(v *request, p *readPage, list []thread) error {
	for i, t := range list {
		at, err := s.scheduledTime(v, &t.shown[0])
		if err != nil {
			return err
		}
		if r := &p.Rows[i]; !at.IsZero() {
			r.isScheduled, r.Time = true, formatPickedTime(v.Lang, v.Now, at)
		}
	}
	p.listed.IsScheduled = p.Folder == outbox.ScheduledFolder && !slices.ContainsFunc(p.Rows, func(r row) bool { return !r.isScheduled })
	return nil
}

// scheduledBar is shown above a scheduled message.
type scheduledBar struct {
	Text    string
	DraftID string
	From    string
	Back    string
	Picker  timePicker
}

// loadScheduledBar returns the bar for a message of the open conversation, or nil if it is not scheduled.
func (s *Webmail) loadScheduledBar(v *request, p *readPage, m *access.Message, isOpened bool) (*scheduledBar, error) {
	at, err := s.scheduledTime(v, m)
	if at.IsZero() {
		return nil, err
	}
	bar := &scheduledBar{Text: scheduledSentence(v, at), DraftID: m.Envelope.MessageID, From: email(author(m)), Back: p.URL(),
		Picker: newSendingTimePicker(v, nil)}
	if isOpened { // each button removes or replaces the message
		bar.Back = p.ListURL()
	}
	at = at.In(v.Now.Location())
	bar.Picker.Date, bar.Picker.Time = at.Format(time.DateOnly), at.Format("15:04")
	return bar, nil
}

// changeScheduled handles the form of a scheduledBar.
func (s *Webmail) changeScheduled(v *request, back string) error {
	form := v.PostForm
	id := form.Get(scheduledField)
	token := sendToken(&compose.Draft{ID: id, From: form.Get("from")})
	switch action := form.Get("do"); {
	case form.Has(laterField):
		return s.reschedule(v, id, back)
	case action == "unschedule":
		return s.undoSend(v, token, url.Values{"back": {mailPage(back).String()}})
	case action != "sendnow":
		return errMalformedForm
	}
	if _, err := s.d.Outbox.SendScheduledNow(v.Context(), v.User, id); err != nil {
		return explainScheduleError(v, err)
	}
	return s.redirect(v, back, token)
}

// reschedule changes the sending time, or asks for another one if it cannot be used.
func (s *Webmail) reschedule(v *request, id, back string) error {
	before, err := s.d.Outbox.Status(v.User.Mailbox, id)
	if err != nil {
		return err
	}
	at, err := futureTime(v.Lang, v.Now, v.PostForm, laterField)
	if err == nil {
		_, err = s.d.Outbox.Reschedule(v.Context(), v.User, id, at)
	}
	if err = explainScheduleError(v, err); err != nil {
		if refusal, ok := errors.AsType[*userError](err); !ok || refusal.code != http.StatusUnprocessableEntity {
			return err
		}
		p := timePage{Picker: newSendingTimePicker(v, v.PostForm), Fields: url.Values{scheduledField: {id}, "back": {back}},
			Back: mailPage(back).String(), Error: err.Error()}
		return s.render(v, http.StatusUnprocessableEntity, "snooze.html", frame{Title: v.Lang.T("Change time"), User: v.User, Body: p})
	}
	user := detach(v)
	result := &actionResult{mailbox: v.User.Mailbox, N: 1, Message: scheduledSentence(v, at)}
	result.undo = func(ctx context.Context, _ access.Mail) error {
		_, err := s.d.Outbox.Reschedule(ctx, user.User, id, before.Due)
		return explainScheduleError(user, err)
	}
	s.remember(result)
	return s.redirect(v, back, result.Token)
}

// detach returns the user and the language of a request, for an undo function that outlives it.
func detach(v *request) *request { return &request{User: v.User, Lang: v.Lang} }

// explainScheduleError turns the errors of the outbox into errors for the user.
func explainScheduleError(v *request, err error) error {
	switch refusal, isRefusal := errors.AsType[*outbox.Refusal](err); {
	case isRefusal:
		return &userError{http.StatusUnprocessableEntity, v.Lang.Translate(refusal.Text)}
	case errors.Is(err, outbox.ErrSent):
		return errAlreadySent
	case errors.Is(err, outbox.ErrNotFound):
		return errNotScheduled
	}
	return err
}

// canceledSend is a scheduled message that has become a draft again in order to be deleted.
type canceledSend struct {
	draft compose.Locator
	at    time.Time
}

// separateScheduled takes the scheduled messages out of a selection that is about to leave its folders,
// because moving one would cancel it. If the action deletes, it cancels them and selects their drafts
// instead. It returns those, and sentences that tell the user what happened.
func (s *Webmail) separateScheduled(v *request, sel *selection, action string) (canceled []canceledSend, notes []string, err error) {
	inFolder := slices.DeleteFunc(slices.Clone(sel.messages), func(m access.Entry) bool { return m.Folder != outbox.ScheduledFolder })
	if len(inFolder) == 0 || !removesFromFolder(action) {
		return nil, nil, nil
	}
	messages, err := v.Mail.Messages(v.Context(), idsOf(inFolder))
	if err != nil {
		return nil, nil, err
	}
	deletes := action == "delete" || action == "erase" || action == "move" && sel.folders.isTrash(v.PostForm.Get("to"))
	var left, sent, pending int
	for _, m := range messages {
		at, err := s.scheduledTime(v, &m)
		if err != nil {
			return nil, nil, err
		} else if at.IsZero() {
			continue
		}
		sel.messages = slices.DeleteFunc(sel.messages, func(e access.Entry) bool { return e.ID == m.ID })
		if !deletes {
			left++
			sel.named = slices.DeleteFunc(sel.named, func(ref access.Ref) bool { return refersTo(ref, &m) }) // it stays open
			continue
		}
		from, _ := s.identities(v.User).Find(email(author(&m)))
		locator := compose.Locator{ID: m.Envelope.MessageID, SharedNumber: from.SharedNumber}
		switch draft, err := s.cancelToDraft(v, locator); {
		case errors.Is(err, outbox.ErrSent):
			sent++
		case errors.Is(err, outbox.ErrRestorePending):
			pending++
		case err != nil:
			return nil, nil, err
		default:
			sel.messages, sel.named = append(sel.messages, draft...), append(sel.named, m.Ref())
			canceled = append(canceled, canceledSend{locator, at})
		}
	}
	note := func(n int, text string) {
		if n > 0 {
			notes = append(notes, v.Lang.Count(n, text))
		}
	}
	note(len(canceled), i18n.Text("%d scheduled message will not be sent.|%d scheduled messages will not be sent."))
	note(pending, i18n.Text("%d message will not be sent and will return to Drafts.|%d messages will not be sent and will return to Drafts."))
	note(sent, i18n.Text("%d message had already been sent.|%d messages had already been sent."))
	note(left, i18n.Text("%d message stays in Scheduled and will be sent.|%d messages stay in Scheduled and will be sent."))
	return canceled, notes, nil
}

// cancelToDraft cancels a scheduled message and returns its draft, unless that is gone already.
func (s *Webmail) cancelToDraft(v *request, l compose.Locator) ([]access.Entry, error) {
	if err := s.d.Outbox.Undo(v.Context(), v.User, l.ID); err != nil {
		return nil, err
	}
	saved, err := s.drafts.Open(v.Context(), s.account(v.User, v.Mail), l)
	if errors.Is(err, compose.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return locate(v.Context(), v.Mail, []access.Ref{saved.Message}, isOnlyCopy)
}

// rescheduleOnUndo makes the undo of a deletion, which moves the drafts back, also schedule them again.
func (s *Webmail) rescheduleOnUndo(v *request, result *actionResult, canceled []canceledSend) {
	moveBack, user := result.undo, detach(v)
	if moveBack == nil || len(canceled) == 0 {
		return
	}
	result.afterUndo = "" // the copies in Scheduled are new messages
	result.undo = func(ctx context.Context, mail access.Mail) error {
		if err := moveBack(ctx, mail); err != nil {
			return err
		}
		account, failed := s.account(user.User, mail), 0
		var reason string
		for _, c := range canceled {
			saved, err := s.drafts.Open(ctx, account, c.draft)
			if err == nil {
				to, _ := saved.Draft.Recipients()
				_, err = s.submitDraft(ctx, user.User, account, saved, to, c.at)
			}
			if err != nil {
				failed++
				if reason, _ = s.explainSendError(user, err); reason == "" {
					s.h.Log.Warn("cannot schedule restored message", "user", user.User.Address, "err", err)
				}
			}
		}
		if failed > 0 {
			return &userError{http.StatusConflict, user.Lang.Count(failed,
				"%d message is in Drafts and was not scheduled again.|%d messages are in Drafts and were not scheduled again.") + " " + reason}
		}
		return nil
	}
}
