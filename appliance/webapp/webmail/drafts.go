package webmail

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore/access"
)

// identities returns the addresses that a user may send from.
func (s *Webmail) identities(who portal.User) compose.Identities {
	all := compose.Identities{{Address: who.Address, Name: who.Name}}
	shared := s.d.Directory.SharedMailboxes(who)
	aliases := s.d.Directory.Aliases(who)
	for _, address := range s.d.Settings.Senders(who) {
		if strings.EqualFold(address, who.Address) {
			continue
		}
		identity := compose.Identity{Address: address, Name: who.Name, IsDelegated: !slices.Contains(aliases, address)}
		hasAddress := func(m SharedMailbox) bool { return strings.EqualFold(m.Address, address) && !m.IsPartial }
		if i := slices.IndexFunc(shared, hasAddress); i >= 0 {
			identity.Name, identity.SharedNumber = shared[i].DisplayName, shared[i].Number
		}
		if manager := s.managerAt(who, address); manager != nil {
			identity.Name = manager.Name
			identity.IsOnBehalf = true
			isManagers := func(m SharedMailbox) bool { return strings.EqualFold(m.Address, manager.Address) }
			if i := slices.IndexFunc(shared, isManagers); i >= 0 {
				identity.FoldersNumber = shared[i].Number
			}
		}
		if owner, exists := s.h.Company.State().Login(address); exists && identity.IsDelegated {
			identity.Aliases = s.d.Directory.Aliases(portal.User{ID: owner.ID})
		}
		all = append(all, identity)
	}
	return all
}

func (s *Webmail) account(who portal.User, mail access.Mail) *compose.Account {
	a := &compose.Account{Owner: compose.Owner{User: who.ID, Mailbox: who.Mailbox, Address: who.Address}, Mail: mail,
		Shared: map[uint32]string{}}
	for _, m := range s.d.Directory.SharedMailboxes(who) {
		a.Shared[m.Number] = m.Name
	}
	return a
}

func (s *Webmail) openAccount(ctx context.Context, owner compose.Owner) (*compose.Account, error) {
	who := portal.User{ID: owner.User, Mailbox: owner.Mailbox, Address: owner.Address}
	mail, err := s.d.Mail.OpenCombined(ctx, who)
	if err != nil {
		return nil, err
	}
	return s.account(who, mail), nil
}

// draftURL returns the URL of the compose page for a draft.
func draftURL(id, from string, more url.Values) string {
	q := url.Values{"id": {id}, "from": {from}}
	for name := range more {
		if more.Get(name) != "" {
			q.Set(name, more.Get(name))
		}
	}
	return "/webmail/write?" + q.Encode()
}

// postCompose handles the compose form. Whichever button was pressed, it saves the draft first.
func (s *Webmail) postCompose(v *request) error {
	f, err := s.readForm(v)
	if err == nil {
		err = s.saveForm(v, f)
		if errors.Is(err, compose.ErrSent) || errors.Is(err, errDraftSent) {
			if status, _ := s.d.Outbox.Status(v.User.Mailbox, f.edit.Draft.ID); status.IsScheduled {
				return errDraftScheduled
			}
		}
	}
	return explainDraftError(v, err)
}

func (s *Webmail) saveForm(v *request, f *postedForm) error {
	do, e := f.Get("do"), f.edit
	switch {
	case do == "send" || do == "sure" || f.isScheduling():
		e.Reason = compose.Send
	case do != "save" || f.Has("close") || !f.Has("script"):
		e.Reason = compose.Close
	}
	if e.Draft.InReplyTo != "" {
		s.exchangeReplies(v, e.Draft.From, replyNote{Message: replyKey(e.Draft.InReplyTo), HasEnded: do == "discard" || e.Reason == compose.Send})
	}
	account := s.account(v.User, v.Mail)
	if do == "discard" {
		return s.discardDraft(v, account, f, e)
	}
	result, err := s.drafts.Save(v.Context(), account, e)
	if errors.Is(err, compose.ErrSent) && e.Reason == compose.Send {
		return s.confirmRepeatedSend(v, f)
	} else if errors.Is(err, compose.ErrSent) {
		result, err = s.saveAfterSending(v, account, e)
	}
	if err != nil {
		return err
	}
	isAutosave := do == "save" && f.Has("script")
	if result.IsOutdated && !isAutosave {
		return redirectToDraft(v, result.Saved, f.Get("back"), "")
	}
	form, code := s.resultForm(v, f, result)
	switch {
	case isAutosave:
		return s.render(v, code, "letter", frame{User: v.User, Body: form})
	case code != http.StatusOK:
		return s.renderCompose(v, code, form)
	case form.Conflict != "":
		return s.renderCompose(v, http.StatusConflict, form)
	case form.Notice != "":
		return s.renderCompose(v, http.StatusUnprocessableEntity, form)
	case e.Reason == compose.Send:
		return s.sendDraft(v, account, f, result, form)
	}
	return redirectToDraft(v, result.Saved, f.Get("back"), "yes")
}

// saveAfterSending keeps what the user has typed in one window after sending the draft from another.
func (s *Webmail) saveAfterSending(v *request, account *compose.Account, e compose.Edit) (*compose.Result, error) {
	status, err := s.d.Outbox.Status(v.User.Mailbox, e.Draft.ID)
	if err != nil {
		return nil, err
	}
	if status.IsScheduled {
		return nil, compose.ErrSent
	}
	return s.drafts.SaveAfterSending(v.Context(), account, e, status.Revision)
}

func redirectToDraft(v *request, saved *compose.Saved, back, isSaved string) error {
	more := url.Values{"draft": {saved.Message.ID.String()}, "back": {back}, "saved": {isSaved}}
	if saved.Draft.IsPlain {
		more.Set("plain", "yes")
	}
	http.Redirect(v.ResponseWriter, v.Request, draftURL(saved.Draft.ID, saved.Draft.From, more), http.StatusSeeOther)
	return nil
}

// resultForm returns the form after a save, with what the user must be told, and the response's status.
func (s *Webmail) resultForm(v *request, f *postedForm, result *compose.Result) (*composeForm, int) {
	form, code := s.savedForm(v, result.Saved), http.StatusOK
	if result.IsOutdated { // the editor must not take over a revision whose content it has not seen
		form = s.draftForm(v, &f.edit.Draft)
		form.Draft, form.Revision = f.Get("draft"), f.edit.Base
	}
	form.Back, form.Saved, form.Notice = f.Get("back"), v.Lang.Time(v.Now), missingFilesMessage(v, result.MissingFiles)
	form.Later = newLaterMenu(v, f.Values)
	// Without a script, the browser's history has earlier states of the form, so each page is a tab of its own.
	if form.Tab = newTab(); f.Has("script") && f.Get("tab") != "" {
		form.Tab = f.Get("tab")
	}
	if result.IsCopy {
		form.Conflict = v.Lang.T("This draft was changed in another window or mail client. Your version was saved as a separate draft.")
		form.ConflictURL = draftURL(f.edit.Draft.ID, f.edit.Draft.From, url.Values{"back": {form.Back}})
		if isSent, _ := s.isSent(v.User.Mailbox, f.edit.Draft.ID); isSent { // without the status, the other text serves
			form.Conflict = v.Lang.T("This message has been sent meanwhile. Your later changes were saved as a separate draft.")
		}
	}
	if result.Refusal != nil {
		code, form.Error = http.StatusRequestEntityTooLarge, explainDraftError(v, result.Refusal).Error()
		if tooLarge, ok := errors.AsType[*compose.TooLargeError](result.Refusal); ok {
			form.Error = s.fileTooLargeMessage(v, &result.Draft, tooLarge.Name)
		}
		if f.uploadCount > 1 || f.hasMoreUploads() {
			form.Error += " " + v.Lang.T("Attach your files again.")
		}
		io.Copy(io.Discard, v.Body) // a browser that is still uploading does not read the response
	}
	return form, code
}

// discardDraft moves a draft to Trash, with its latest changes, so that the user can undo it.
func (s *Webmail) discardDraft(v *request, account *compose.Account, f *postedForm, e compose.Edit) error {
	back := f.Get("back")
	_, err := s.drafts.Open(v.Context(), account, compose.Locator{ID: e.Draft.ID, Message: e.Message, SharedNumber: e.SharedNumber})
	if errors.Is(err, compose.ErrNotFound) {
		return s.redirect(v, back, "")
	} else if err != nil {
		return err
	}
	e.Uploads = nil
	result, err := s.drafts.Save(v.Context(), account, e)
	if err != nil {
		return err
	} else if result.IsOutdated { // show the newer version instead of discarding it unseen
		return redirectToDraft(v, result.Saved, back, "")
	}
	messages, err := v.Mail.Messages(v.Context(), []access.ID{result.Message.ID})
	if err != nil {
		return err
	}
	d := &actionResult{mailbox: v.User.Mailbox, Message: v.Lang.T("Draft discarded")}
	if err := s.move(v.Context(), v.Mail, d, messages, moveActions["delete"].to); err != nil {
		return err
	}
	s.remember(d)
	return s.redirect(v, back, d.Token)
}
