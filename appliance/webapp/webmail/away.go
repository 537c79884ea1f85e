package webmail

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/outage"
	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore/access"
	"posthouse/mailstore/log"
	"posthouse/transport"
)

// awayNotice describes a user's home office while it is unreachable. Another office then lets the
// user send messages, but stores no drafts.
type awayNotice struct {
	Office string
	Since  string
	Sent   bool // a message has just been sent
	// IsUnsaved is set if the form shows what was posted, which no office has stored.
	IsUnsaved bool
	// IsUnverified is set if this office cannot prove to the others that a message is the user's.
	IsUnverified bool
	// HasReplica is set if the user can read mail here. Otherwise ReferralURL, unless it is "", leads to an office where she can.
	HasReplica  bool
	ReferralURL string
}

// Away returns the pages that an office serves while the user's home office is unreachable and no replica can be read, by
// their patterns in Pages.
func (s *Webmail) Away() map[string]Page {
	return map[string]Page{
		"GET /webmail":        s.serve(s.showComposeAway),
		"GET /webmail/write":  s.serve(s.showComposeAway),
		"POST /webmail/write": s.serve(s.postComposeAway),
		"GET /webmail/people": s.serve(s.suggestRecipientsAway),
	}
}

// showComposeAway serves the compose page, also in place of the mailbox.
func (s *Webmail) showComposeAway(v *request) error {
	if redirectHTMX(v) {
		return nil
	}
	q := v.URL.Query()
	author := compose.Author{Identities: s.identities(v.User), IsPlain: q.Has("plain")}
	return s.renderAway(v, http.StatusOK, s.newMessageForm(v, author, q))
}

func (s *Webmail) renderAway(v *request, code int, form *composeForm) error {
	office, since := s.d.Directory.HomeOutage(v.User)
	form.Away = &awayNotice{Office: office, Since: outage.FormatTime(v.Lang, since, v.Now), Sent: v.URL.Query().Has("sent"),
		IsUnsaved: v.Method == http.MethodPost, HasReplica: v.Replica != nil}
	form.Away.IsUnverified = s.d.OfficeMayUse != nil && !s.d.OfficeMayUse(v.User.Address)
	if s.d.ReferralURL != nil {
		form.Away.ReferralURL = s.d.ReferralURL(v.User.Home)
	}
	return s.renderCompose(v, code, form)
}

// postComposeAway handles the compose form, which may have come from the home office. It stores no drafts.
func (s *Webmail) postComposeAway(v *request) error {
	f, err := s.readForm(v)
	if err != nil {
		return explainDraftError(v, err)
	}
	f.isAway = true

	// The form returns as it was posted, so that it still names its draft and files when the home office is back.
	form := s.draftForm(v, &f.edit.Draft)
	form.Draft, form.Revision, form.Tab, form.Back, form.Has = f.Get("draft"), f.edit.Base, f.Get("tab"), f.Get("back"), f.Values["has"]
	if err := markUnavailableFiles(v, f, form); err != nil {
		return err
	}
	code := http.StatusServiceUnavailable
	form.Later = newLaterMenu(v, f.Values)
	switch do := f.Get("do"); {
	case f.isScheduling():
		office, _ := s.d.Directory.HomeOutage(v.User)
		form.Error = refuseSchedulingAway(v, office, portal.MayHaveBeenProcessed(v.Context()))
	case do == "discard":
		return s.redirect(v, form.Back, "")
	case do == "plain" || do == "rich":
		code = http.StatusOK
	case do == "send" || do == "sure":
		if err := s.sendAway(v, f, form); err != nil || form.Error == "" {
			return err
		}
		code = http.StatusUnprocessableEntity
	}
	// A script that numbers its requests keeps the files.
	if f.edit.Uploads != nil && !f.Has("seq") {
		form.Error = strings.TrimSpace(form.Error + " " + v.Lang.T("Attach your files again."))
	}
	return s.renderAway(v, code, form)
}

// replicaMail returns the mail that can be read while the home office is unreachable, or nil.
func (v *request) replicaMail() access.Mail {
	if v.Replica == nil {
		return nil
	}
	return v.Replica.Mail
}

// markUnavailableFiles marks the form's attachments that the replica lacks. Without one, that is all of them.
func markUnavailableFiles(v *request, f *postedForm, form *composeForm) error {
	stored, err := f.edit.StoredFiles(v.Context(), v.replicaMail())
	if err != nil {
		return err
	}
	for i := range form.Files {
		file := &form.Files[i]
		file.Name = cmp.Or(file.Name, v.Lang.T("Attachment"))
		at := slices.IndexFunc(stored, func(other compose.File) bool { return other.Key == file.Ref })
		file.Unavailable = at < 0
		if at >= 0 {
			file.Size = stored[at].Size
		}
	}
	return nil
}

// sendAway sends a message at once, and a copy to the user's mailbox. It either responds or sets form.Error.
func (s *Webmail) sendAway(v *request, f *postedForm, form *composeForm) error {
	d := &f.edit.Draft
	office, _ := s.d.Directory.HomeOutage(v.User)
	if portal.MayHaveBeenProcessed(v.Context()) {
		form.Error = v.Lang.T("The connection to the office %s was just lost. This message may already have been sent. "+
			"Send it again only if no one received it.", office)
		return nil
	}
	var names []string
	for _, file := range form.Files {
		if file.Unavailable {
			names = append(names, file.Name)
		}
	}
	if len(names) > 0 {
		form.ErrorCauses = "files"
		form.Error = strings.Join(names, ", ") + ": " +
			v.Lang.T("The attachments are stored at the office %s, which is unreachable. Attach the files again, or send the message later.", office)
		return nil
	}
	to, err := s.checkDraft(v, f, d, f.edit.Uploads != nil || len(form.Files) > 0, form)
	if err != nil || form.Error != "" {
		return err
	}
	message := s.d.Outbox.NewSpool()
	defer message.Discard()
	revision, err := s.encodeAway(v, f, message)
	var text transport.BodyReader
	if err == nil {
		text, err = message.Open()
	}
	isRepeat := false
	if err == nil {
		defer text.Close()
		m := outbox.Message{DraftID: d.ID, Revision: revision, MessageID: d.ID, Subject: d.Subject, From: d.From, To: to}
		isRepeat, err = s.d.Outbox.SendNow(v.Context(), v.User, m, text)
	}
	if _, isMissing := errors.AsType[*compose.MissingFilesError](err); isMissing { // the attachments were checked above
		form.Error, form.ErrorCauses = missingImageMessage(v), "body"
		return nil
	} else if err != nil {
		if form.Error, form.ErrorCauses = s.explainSendError(v, err); form.Error != "" {
			return nil
		}
		return explainDraftError(v, err)
	}
	if !isRepeat {
		if err := s.d.SentCopies.SaveSentCopy(v.Context(), v.User, io.NewSectionReader(text, 0, message.Size())); err != nil {
			s.h.Log.Warn("cannot save copy of sent message", "user", v.User.Address, "err", err)
			return &userError{http.StatusOK, i18n.Text("Your message was sent, but a copy could not be saved.")}
		}
	}
	if v.Replica != nil {
		notice := v.Lang.T("Message sent. A copy will appear in your mailbox when the office %s is reachable again.", office)
		return s.redirectWithNotice(v, form.Back, strings.TrimSpace(notice+" "+s.queuedSentence(v, to...)))
	}
	http.Redirect(v.ResponseWriter, v.Request, "/webmail?sent=yes", http.StatusSeeOther)
	return nil
}

// encodeAway writes and seals the posted message. Its revision is a hash of the content, so that a repeated
// request sends nothing, while a changed one does.
func (s *Webmail) encodeAway(v *request, f *postedForm, message *log.Draft) (revision uint64, err error) {
	d, hash := &f.edit.Draft, sha256.New()
	fmt.Fprintf(hash, "%q", []string{d.From, d.To, d.Cc, d.Bcc, d.Subject, d.Text, d.HTML})
	for _, file := range d.Attachments() {
		fmt.Fprintf(hash, "%q", file.Key)
	}
	edit := f.edit
	edit.Uploads = func() (*compose.Upload, error) {
		if f.edit.Uploads == nil {
			return nil, nil
		}
		u, err := f.edit.Uploads()
		if u != nil {
			fmt.Fprintf(hash, "%q", u.Name)
			u.Content = io.TeeReader(u.Content, hash)
		}
		return u, err
	}
	if err := edit.Encode(v.Context(), message, v.replicaMail(), v.Now, s.h.Company.MaxMessageBytes()); err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(hash.Sum(nil)), message.Seal(v.Context())
}
