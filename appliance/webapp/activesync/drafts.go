package activesync

import (
	"cmp"
	"errors"
	"io"
	"net/mail"
	"slices"
	"strings"

	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/mailflow/content"
	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
)

// Each edit replaces a draft's message, while the device expects its ServerId to stay. From version 16 on, that is therefore a
// digest of the Message-ID.

func isDraftID(id string) bool { return !strings.Contains(id, "-") }

func (r *request) messageVersion(id string, m *access.Message) string {
	if isDraftID(id) {
		return r.flagVersion(m.Flags) + m.ID.String()
	}
	return r.flagVersion(m.Flags)
}

// loadDrafts fills r.drafts with the messages in Drafts, by ServerId.
func (r *request) loadDrafts() error {
	if r.drafts != nil {
		return nil
	}
	page, err := r.mail.Search(r.ctx, string(mailstore.Drafts), undeleted(), 0, maxMessages)
	if err != nil {
		return err
	}
	r.drafts = map[string]access.Message{}
	slices.SortFunc(page.Messages, func(a, b access.Message) int { return cmp.Compare(b.ID.UID, a.ID.UID) })
	for _, m := range page.Messages {
		id := digest(m.Envelope.MessageID)
		if _, hasNewer := r.drafts[id]; hasNewer || !compose.IsValidID(m.Envelope.MessageID) {
			id = m.ID.String()
		}
		r.drafts[id] = m
	}
	return nil
}

func (r *request) listDrafts() (list []listed, err error) {
	r.drafts = nil
	err = r.loadDrafts()
	for id, m := range r.drafts {
		list = append(list, listed{id, r.messageVersion(id, &m)})
	}
	slices.SortFunc(list, func(a, b listed) int { return cmp.Compare(r.drafts[b.id].ID.UID, r.drafts[a.id].ID.UID) })
	return list, err
}

func (r *request) newMessageID(token string) string {
	return token + r.who.Address[strings.LastIndexByte(r.who.Address, '@'):]
}

// applyDraft saves a device's draft, and sends it on request.
func (r *request) applyDraft(e *edit) error {
	messageID := r.newMessageID(e.token)
	if e.Name == "Add" {
		e.id = digest(messageID)
	}
	outgoing, err := identifyDraft(e)
	if err != nil {
		return draftStatus(err)
	}
	if isSent, err := r.isRetry(outgoing, e.token); isSent || err != nil {
		e.known = &entry{Version: outdated} // so that the device is told to delete its copy
		return err
	}
	if err := r.loadDrafts(); err != nil {
		return err
	}
	old, exists := r.drafts[e.id]
	if !exists && e.Name != "Add" && !e.Has("ApplicationData", "Body") {
		return syncNotFound // with a body, the text is saved as a new draft
	}
	if !exists {
		old = r.drafts[digest(messageID)]
	} else if isDraftID(e.id) {
		messageID = old.Envelope.MessageID
	}
	defer r.discardSpools(len(r.spools)) // a request can have many drafts
	text, err := r.buildDraft(e, old.ID, messageID)
	if err != nil {
		return draftStatus(err)
	}
	isChangedElsewhere := e.known != nil && e.known.Version != outdated && !strings.HasSuffix(e.known.Version, old.ID.String())
	if isChangedElsewhere && exists && isDraftID(e.id) { // both versions are kept
		old.ID = access.ID{}
	}
	id, err := r.mail.SaveDraft(r.ctx, access.NewMessage{Content: reopen(text), Flags: draftFlags(e, &old)}, old.ID)
	if err != nil {
		return draftStatus(err)
	}
	saved, err := r.mail.Message(r.ctx, id)
	if err != nil {
		return err
	}
	r.drafts[digest(messageID)] = *saved
	if e.id == digest(messageID) {
		e.known = &entry{Version: r.messageVersion(e.id, saved)}
	}
	if !e.Has("Send") {
		return nil
	}
	err = r.send(outgoing, text, outbox.ClientOptions{Draft: saved.Ref()})
	if errors.Is(err, submissionFailed) && e.known != nil { // the draft stays, and a message explains why
		e.known.Version = outdated
		return nil
	}
	return err
}

// identifyDraft returns the outbox entry for a draft. One that is sent as a whole MIME message has the same entry as with SendMail.
func identifyDraft(e *edit) (outbox.Message, error) {
	data := e.Find("ApplicationData")
	if e.Has("Send") && isWholeMIME(data) {
		return identify(data.Open("Body", "Data"), e.token)
	}
	return outbox.Message{DraftID: e.token}, nil
}

// isWholeMIME reports whether a draft's data has a MIME message to which its other elements add nothing.
func isWholeMIME(data *wbxml.Node) bool {
	if data.Find("Body").Int("Type", 0) != items.MIMEBody || data.Has("Attachments") {
		return false
	}

	raw := data.Open("Body", "Data")
	e, err := mime.ReadEnvelope(raw, raw.Size())
	for name, length := range map[string]int{"To": len(e.To), "Cc": len(e.Cc), "Bcc": len(e.Bcc), "Subject": len(e.Subject)} {
		if length == 0 && data.Text(name) != "" {
			return false
		}
	}
	return err == nil
}

// draftFlags returns the flags of a draft after an edit.
func draftFlags(e *edit, old *access.Message) []mailstore.Flag {
	isFlagged := old.HasFlag(mailstore.Flagged)
	if flag := e.Find("ApplicationData", "Flag"); flag != nil {
		isFlagged = flag.Text("Status") == activeFlag
	}
	if isFlagged {
		return []mailstore.Flag{mailstore.Flagged}
	}
	return nil
}

func draftStatus(err error) error {
	_, isTooLarge := errors.AsType[*compose.TooLargeError](err)
	switch {
	case isTooLarge, isAny(err, compose.ErrTooManyFiles, compose.ErrHeaderTooLarge):
		return syncBadItem
	case errors.Is(err, mailstore.ErrQuota):
		return syncRetryLater
	}
	return err
}

// buildDraft returns the message for an edit of the draft old, which may be zero. iOS sends MIME, and Android single fields.
func (r *request) buildDraft(e *edit, old access.ID, messageID string) (text *io.SectionReader, err error) {
	data := e.Find("ApplicationData")
	m := &compose.ClientMessage{}
	isMIME := data.Find("Body").Int("Type", 0) == items.MIMEBody
	if !isMIME {
		if err := data.Find("Body").Load(); err != nil {
			return nil, err
		}
	}

	switch {
	case isMIME:
		text, err = r.spoolCompleted(data.Open("Body", "Data"), map[string]string{messageIDField: "<" + messageID + ">"})
		if err != nil || isWholeMIME(data) {
			return text, err
		}
		m, err = compose.ParseClientMessage(text)
	case old != access.ID{}:
		m, err = compose.LoadClientMessage(r.ctx, r.mail, old)
	}
	if err != nil {
		return nil, err
	}
	m.ID = messageID
	m.From = cmp.Or(m.From, r.who.Address)
	m.FromName = cmp.Or(m.FromName, r.d.Webmail.SenderName(r.who, m.From))
	setDraftFields(&m.Draft, data)
	if data.Has("Attachments") {
		if err := r.changeAttachments(e, m, old); err != nil {
			return nil, err
		}
	}
	return r.spoolEncoded(m)
}

func setDraftFields(d *compose.Draft, data *wbxml.Node) {
	for name, field := range map[string]*string{"To": &d.To, "Cc": &d.Cc, "Bcc": &d.Bcc, "Subject": &d.Subject} {
		if data.Has(name) {
			*field = oneLine(data.Text(name))
		}
	}
	body := strings.ReplaceAll(data.Text("Body", "Data"), "\r\n", "\n")
	switch data.Find("Body").Int("Type", 0) {
	case items.PlainBody:
		d.Text = body
		d.HTML = ""
	case items.HTMLBody:
		d.Text = ""
		d.HTML = body
	}
	if i := data.Int("Importance", len(importances)); i < len(importances) {
		d.SetImportance(importances[i])
	}
	if data.Has("ReplyTo") {
		var addresses []string
		for _, to := range compose.ParseRecipients(oneLine(data.Text("ReplyTo"))) {
			if to.IsValid() {
				addresses = append(addresses, (&mail.Address{Name: to.Name, Address: to.Address}).String())
			}
		}
		d.SetField("Reply-To", strings.Join(addresses, ",\r\n "))
	}
}

// changeAttachments adds and deletes files, and reports their references in e.reply. A retry replaces what it added before.
func (r *request) changeAttachments(e *edit, m *compose.ClientMessage, old access.ID) error {
	changes := e.Find("ApplicationData", "Attachments")
	added := wbxml.New("AirSyncBase:Attachments")
	isDeleted := map[string]bool{}
	for _, n := range changes.All("Delete") {
		isDeleted[n.Text("FileReference")] = true
	}
	for _, n := range changes.All("Add") {
		upload := &compose.Upload{Name: content.SafeName(n.Text("DisplayName")), Content: n.Open("Content"),
			Type: cmp.Or(oneLine(n.Text("ContentType")), "application/octet-stream")}
		if n.Has("IsInline") && n.Text("IsInline") != "0" {
			upload.ContentID = strings.Trim(n.Text("ContentId"), "<>")
		}
		m.Uploads = append(m.Uploads, upload)
		sum, err := digestFrom(n.Open("Content"))
		if err != nil {
			return err
		}
		reference := digest(m.ID) + ":" + sum
		isDeleted[reference] = true
		added.Add(wbxml.New("Attachment", wbxml.Text("ClientId", n.Text("ClientId")), wbxml.Text("FileReference", reference)))
	}
	e.reply = wbxml.New("Email:", added.UnlessEmpty()).UnlessEmpty()
	if len(m.Files) == 0 {
		return nil
	}
	stored, err := r.mail.Message(r.ctx, old)
	if err != nil {
		return err
	}
	return r.eachFile(e.id, stored, func(p *content.Part, reference string) error {
		m.Files = slices.DeleteFunc(m.Files, func(f compose.File) bool { return f.Part == p.ID && isDeleted[reference] })
		return nil
	})
}

// eachFile calls f with the images and attachments of the message with a ServerId.
func (r *request) eachFile(id string, m *access.Message, f func(p *content.Part, reference string) error) error {
	c, err := content.LoadIndex(r.ctx, r.mail, m)
	if err != nil {
		return err
	}
	defer c.Close()
	for _, p := range filesOf(c) {
		reference, err := fileReference(id, m, p)
		if err != nil {
			return err
		}
		if err := f(p, reference); err != nil {
			return err
		}
	}
	return nil
}
