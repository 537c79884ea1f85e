package webmail

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/undo"
	"posthouse/mailstore/access"
	"posthouse/mesh"
	"posthouse/transport"
)

// sendTokenPrefix starts the undo token of a sent message, which continues with the sender's address, a
// space and the draft's ID. Its state is in the outbox, so that Undo works after a restart.
const sendTokenPrefix = "send:"

func sendToken(d *compose.Draft) string { return sendTokenPrefix + d.From + " " + d.ID }

// checkDraft sets form.Error if a draft cannot be sent, or if the user should confirm first. It returns the recipients.
func (s *Webmail) checkDraft(v *request, f *postedForm, d *compose.Draft, hasAttachments bool, form *composeForm) ([]string, error) {
	to, invalid := d.Recipients()
	switch {
	case f.isSenderRefused:
		form.Error = v.Lang.Translate("You are not allowed to send as <" + f.Get("from") + ">")
	case len(invalid) > 0:
		form.Error = v.Lang.T("“%s” is not a valid email address.", invalid[0])
	case len(to) == 0:
		form.Error = v.Lang.T("Add at least one recipient.")
	case len(to) > outbox.MaxRecipients:
		form.Error = v.Lang.T("A message can have at most 1,000 recipients. Remove some recipients, or send several messages.")
	}
	for i := 0; i < len(to) && form.Error == ""; i++ {
		if err := s.d.Outbox.CheckAddresses(v.Context(), v.User, d.From, to[i]); err != nil {
			form.Error = to[i] + ": " + v.Lang.Translate(transport.AsFault(err).Text)
		}
	}
	if form.Error != "" {
		form.ErrorCauses = "from recipients"
		return to, nil
	} else if f.isConfirmed() {
		return to, nil
	} else if f.Get(laterField+"-date") != "" && !f.isScheduling() { // without JavaScript, the wrong button is easy to press
		form.Error, form.Ask = v.Lang.T("You entered a date. To send the message on that date, choose Schedule send."), v.Lang.T("Send now")
		return to, nil
	}
	if f.Has("repeat") && s.involvesOtherOffice(v, f) {
		form.Error = v.Lang.T("Another office may already have sent this message. Send it again only if no one received it.")
		form.Ask = v.Lang.T("Send anyway")
		return to, nil
	}

	signature, err := s.signatureOf(v.User, d.From)
	if !hasAttachments && d.MentionsAttachment(signature.Text) {
		form.Error, form.Ask = v.Lang.T("Your message mentions an attachment, but no file is attached."), v.Lang.T("Send without attachment")
		form.ErrorCauses = "body files"
	}
	if strings.TrimSpace(d.Subject) == "" {
		form.Error, form.Ask = strings.TrimSpace(v.Lang.T("This message has no subject.")+" "+form.Error), v.Lang.T("Send anyway")
		form.ErrorCauses += " subject"
	}
	return to, err
}

// involvesOtherOffice reports whether an earlier request may have ended where this office cannot ask: during an outage, or
// before a failover.
func (s *Webmail) involvesOtherOffice(v *request, f *postedForm) bool {
	u, exists := s.h.Company.State().UserByMailbox(v.User.Mailbox)
	hadOtherHome := exists && len(u.Before) > 0
	return hadOtherHome || f.isAway || api.PeerFromContext(v.Context()) != 0
}

func missingImageMessage(v *request) string {
	return v.Lang.T("An image in the text is no longer available. Remove it or insert it again.")
}

// explainSendError returns the message for an error that the user can correct in the form, or "".
// See composeForm.ErrorCauses for causes.
func (s *Webmail) explainSendError(v *request, err error) (message, causes string) {
	if _, ok := errors.AsType[*compose.TooLargeError](err); ok {
		return v.Lang.T("This message is too large to send. The maximum size is %s.", v.Lang.Size(s.h.Company.MaxMessageBytes())), "body files"
	} else if missing, ok := errors.AsType[*compose.MissingFilesError](err); ok {
		return missingFilesMessage(v, missing.Names), "files"
	} else if refusal, ok := errors.AsType[*outbox.Refusal](err); ok {
		if refusal.IsByRule {
			return v.Lang.T("This message cannot be sent: %s", v.Lang.Translate(refusal.Text)), "from recipients subject body files"
		}
		if causes = "from recipients"; refusal.IsAboutSize {
			causes += " body files"
		}
		return v.Lang.Translate(refusal.Text), causes
	}
	return "", ""
}

// sendDraft checks a draft that was just saved and hands it to the outbox.
func (s *Webmail) sendDraft(v *request, account *compose.Account, f *postedForm, result *compose.Result, form *composeForm) error {
	d := &result.Draft
	at, err := f.sendingTime(v)
	if err != nil {
		form.Error, form.Later.IsOpen = err.Error(), true
		return s.renderCompose(v, http.StatusUnprocessableEntity, form)
	}
	to, err := s.checkDraft(v, f, d, len(d.Attachments()) > 0, form)
	if err != nil {
		return err
	}
	if slices.Contains(result.MissingFiles, "") {
		form.Error, form.ErrorCauses, form.Ask = missingImageMessage(v), "body", ""
	}
	if form.Ask != "" && !at.IsZero() {
		form.Ask, form.AskLater, form.Later.IsOpen = v.Lang.T("Schedule anyway"), at.Format(pickedLayout), false
	}
	if form.Error != "" {
		return s.renderCompose(v, http.StatusUnprocessableEntity, form)
	}
	isRepeat, err := s.submitDraft(v.Context(), v.User, account, result.Saved, to, at)
	if err != nil {
		if isSent, _ := s.isSent(v.User.Mailbox, d.ID); isSent { // by a repeat of this request, which removed the draft
			return s.confirmRepeatedSend(v, f)
		}
		if form.Error, form.ErrorCauses = s.explainSendError(v, err); form.Error == "" {
			return err
		}
		return s.renderCompose(v, http.StatusUnprocessableEntity, form)
	}
	if isRepeat {
		return s.confirmRepeatedSend(v, f)
	}
	return s.redirect(v, form.Back, sendToken(d))
}

// submitDraft hands a draft to the outbox, which sends it at the given time, or after the undo period if that is zero.
// isRepeat reports that the outbox already had another revision of the draft, and kept that.
func (s *Webmail) submitDraft(ctx context.Context, who portal.User, account *compose.Account, saved *compose.Saved, to []string,
	at time.Time,
) (isRepeat bool, err error) {
	d := &saved.Draft
	status, err := s.d.Outbox.Status(who.Mailbox, d.ID)
	if err != nil {
		return false, err
	}
	m := outbox.Message{DraftID: d.ID, Revision: saved.SendRevision(status.Revision), MessageID: d.ID, Subject: d.Subject,
		From: d.From, To: to}
	err = s.drafts.Submit(ctx, account, saved, func(out compose.Outgoing) (err error) {
		m.Answers, m.Forwards, m.DraftData = out.Answers, out.Forwards, out.Snapshot
		if at.IsZero() {
			status, err = s.d.Outbox.Add(ctx, who, m, out.Content)
		} else {
			status, err = s.d.Outbox.Schedule(ctx, who, m, out.Content, at)
		}
		return err
	})
	return status.Revision != m.Revision, err
}

// confirmRepeatedSend answers Send for a draft that has been sent. If it was sent with the same
// content, the request is a repeat and gets the same response.
func (s *Webmail) confirmRepeatedSend(v *request, f *postedForm) error {
	status, err := s.d.Outbox.Status(v.User.Mailbox, f.edit.Draft.ID)
	if err != nil {
		return err
	} else if !isAccepted(status) || !f.edit.Repeats(status.Revision) {
		return errDraftSent
	}
	return s.redirect(v, f.Get("back"), sendToken(&f.edit.Draft))
}

func (s *Webmail) isSent(mailbox mesh.MailboxID, draftID string) (bool, error) {
	status, err := s.d.Outbox.Status(mailbox, draftID)
	return isAccepted(status), err
}

func isAccepted(status outbox.Status) bool {
	return status.State == outbox.Waiting || status.State == outbox.Sent
}

// sendNotice returns the notice for the undo token of a sent message, or nil.
func (s *Webmail) sendNotice(v *request, token string) *actionResult {
	_, id := parseSendToken(token)
	status, err := s.d.Outbox.Status(v.User.Mailbox, id)
	left := status.Due.Sub(s.h.Now())
	if err != nil || status.State == outbox.Unknown || status.State == outbox.Undone || left < -undo.Lifetime {
		return nil
	}
	d := &actionResult{Token: token, Text: i18n.Text("%d message sent|%d messages sent"), N: 1}
	if status.State != outbox.Failed {
		to, _ := s.d.Outbox.Recipients(v.User.Mailbox, id) // Status has just read the same entry
		d.Message = s.queuedSentence(v, to...)
	}
	if status.State == outbox.Failed {
		d.Text = i18n.Text("%d message not sent|%d messages not sent")
	} else if status.State == outbox.Waiting {
		if status.IsScheduled {
			d.Message = scheduledSentence(v, status.Due)
		} else { // the button disappears a little early, so that a click still arrives in time
			d.deadline = time.Now().Add(left - time.Second)
		}
		d.undo = func(ctx context.Context, _ access.Mail) error { return s.d.Outbox.Undo(ctx, v.User, id) }
	}
	return d
}

func isSendToken(token string) bool { return strings.HasPrefix(token, sendTokenPrefix) }

func parseSendToken(token string) (from, draftID string) {
	rest := strings.TrimPrefix(token, sendTokenPrefix)
	i := strings.LastIndexByte(rest, ' ')
	return rest[:max(i, 0)], rest[i+1:]
}

// undoSend takes a message out of the outbox and opens its draft, with more parameters in its URL.
func (s *Webmail) undoSend(v *request, token string, more url.Values) error {
	from, id := parseSendToken(token)
	switch err := s.d.Outbox.Undo(v.Context(), v.User, id); {
	case errors.Is(err, outbox.ErrSent):
		return errAlreadySent
	case errors.Is(err, outbox.ErrNotFound):
		return &userError{http.StatusGone, i18n.Text("This action can no longer be undone.")}
	case errors.Is(err, outbox.ErrRestorePending):
		return &userError{http.StatusAccepted, i18n.Text("The message was not sent. It will return to Drafts shortly.")}
	case err != nil:
		return err
	}
	http.Redirect(v.ResponseWriter, v.Request, draftURL(id, from, more), http.StatusSeeOther)
	return nil
}

// outboxDrafts implements outbox.Drafts.
type outboxDrafts struct{ s *Webmail }

func (o outboxDrafts) Remove(ctx context.Context, who portal.User, mail access.Mail, m *outbox.Message) error {
	return o.s.drafts.Remove(ctx, o.s.account(who, mail), m.DraftData)
}

func (o outboxDrafts) Restore(ctx context.Context, who portal.User, mail access.Mail, m *outbox.Message, open func() io.Reader) error {
	return o.s.drafts.Restore(ctx, o.s.account(who, mail), m.DraftData, m.Revision, open)
}
