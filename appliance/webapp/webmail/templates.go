package webmail

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/mailflow/content/sanitize"
	"posthouse/appliance/webapp/templates"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// templateListTimeout is how long the templates dialog waits for a mailbox before it reports it as unavailable.
const templateListTimeout = 15 * time.Second

// templateMailbox is a mailbox in the templates dialog.
type templateMailbox struct {
	Number     uint32 // access.ID.SharedNumber
	Title      string
	IsWritable bool

	Templates     []templates.Summary
	IsLoaded      bool
	IsUnavailable bool
	ListedCount   int // of the newest messages that were examined, if the folder has more; otherwise 0

	store templates.Mailbox
}

// templateList is the content of the templates dialog. The user's own mailbox is the first.
type templateList struct{ Mailboxes []templateMailbox }

// Writable returns the mailboxes in which the user can save a template.
func (l templateList) Writable() []templateMailbox {
	return slices.DeleteFunc(slices.Clone(l.Mailboxes), func(b templateMailbox) bool { return !b.IsWritable })
}

// templateOrigin is the template from which a new message starts, if the user may change it.
type templateOrigin struct {
	Ref     string `json:"ref"`
	Name    string `json:"name"`
	Mailbox uint32 `json:"mailbox"`
}

// templateContent is what templates.js inserts into a draft.
type templateContent struct {
	Subject string         `json:"subject"`
	HTML    string         `json:"html"`
	Text    string         `json:"text"`
	Files   []templateFile `json:"files,omitempty"`
	Notice  string         `json:"notice,omitempty"`
}

type templateFile struct {
	Ref      string `json:"ref"` // compose.File.Key
	Name     string `json:"name"`
	Size     int64  `json:"size"`
	SizeText string `json:"sizeText"`
	IsInline bool   `json:"isInline"`
}

// templateResult answers a change. If Conflict is set, nothing was saved, and Message asks whether to overwrite that template.
type templateResult struct {
	Message  string          `json:"message"`
	Saved    *templateOrigin `json:"saved,omitempty"`
	Conflict string          `json:"conflict,omitempty"`
}

// templateMailboxes lists the mailboxes whose templates the user can use.
func (s *Webmail) templateMailboxes(v *request) []templateMailbox {
	all := []templateMailbox{{Title: v.Lang.T("My templates"), IsWritable: true,
		store: templates.Mailbox{Log: s.h.Log, Mail: v.Mail}}}
	for _, b := range s.d.Directory.SharedMailboxes(v.User) {
		if !b.IsPartial {
			all = append(all, templateMailbox{Number: b.Number, Title: b.Address, IsWritable: len(b.Members) > 0,
				store: templates.Mailbox{Log: s.h.Log, Mail: v.Mail, Shared: b.Name}})
		}
	}
	return all
}

func (s *Webmail) findTemplateMailbox(v *request, number string) (templateMailbox, error) {
	for _, b := range s.templateMailboxes(v) {
		if strconv.FormatUint(uint64(b.Number), 10) == number {
			return b, nil
		}
	}
	return templateMailbox{}, access.ErrForbidden
}

func (s *Webmail) loadTemplates(v *request, b *templateMailbox) {
	ctx, cancel := context.WithTimeout(v.Context(), templateListTimeout)
	defer cancel()
	list, hasMore, err := b.store.List(ctx)
	if b.Templates, b.IsLoaded, b.IsUnavailable = list, true, err != nil; hasMore {
		b.ListedCount = templates.MaxPerMailbox
	}
	if err != nil {
		s.h.Log.Info("cannot list templates", "user", v.User.Address, "err", err)
	}
}

// showTemplates serves the templates dialog's content, one mailbox's section, or one template. The
// dialog requests each shared mailbox separately, so that an unreachable office delays nothing else.
func (s *Webmail) showTemplates(v *request) error {
	switch q := v.URL.Query(); {
	case q.Has("insert"):
		return s.serveTemplateContent(v, q.Get("insert"))
	case q.Has("mailbox"):
		b, err := s.findTemplateMailbox(v, q.Get("mailbox"))
		if err != nil {
			return err
		}
		s.loadTemplates(v, &b)
		return s.pages.Render(v.ResponseWriter, v.Request, http.StatusOK, "template-mailbox", b)
	}
	all := s.templateMailboxes(v)
	s.loadTemplates(v, &all[0])
	return s.pages.Render(v.ResponseWriter, v.Request, http.StatusOK, "template-list", templateList{all})
}

func (s *Webmail) loadTemplate(v *request, text string) (*templates.Template, error) {
	ref, err := access.ParseRef(text)
	if err != nil {
		return nil, s.explainTemplateError(v, templates.ErrNotFound)
	}
	t, err := templates.Load(v.Context(), v.Mail, ref)
	return t, s.explainTemplateError(v, err)
}

func simplifiedTemplateMessage(v *request, t *templates.Template) string {
	if !t.IsSimplified {
		return ""
	}
	return v.Lang.T("The editor cannot keep all of this template’s formatting.")
}

func (s *Webmail) serveTemplateContent(v *request, ref string) error {
	t, err := s.loadTemplate(v, ref)
	if err != nil {
		return err
	}
	d := &compose.Draft{To: t.To, Cc: t.Cc, Bcc: t.Bcc, Files: t.Files}
	content := templateContent{Subject: t.Subject, Text: strings.TrimRight(t.Text, "\n"), Notice: simplifiedTemplateMessage(v, t),
		HTML: strings.TrimSpace(sanitize.Fragment(t.HTML, func(src string) string { return imageURL(d, src) }))}
	for _, f := range t.Files {
		content.Files = append(content.Files, templateFile{f.Key, f.Name, f.Size, v.Lang.Size(f.Size), f.IsInline()})
	}
	if addresses, _ := d.Recipients(); len(addresses) > 0 {
		content.Notice += " " + v.Lang.T("The template’s recipients were not added: %s", strings.Join(addresses, ", "))
	}
	return writeTemplateJSON(v, content)
}

func writeTemplateJSON(v *request, value any) error {
	v.ResponseWriter.Header().Set("Content-Type", "application/json")
	v.ResponseWriter.Header().Set("Cache-Control", "no-store")
	return json.NewEncoder(v.ResponseWriter).Encode(value)
}

// templateForm returns the form for a new message that starts from a template. One from a shared
// mailbox is sent from that mailbox's address, if the user may.
func (s *Webmail) templateForm(v *request, author compose.Author, q url.Values) (*composeForm, error) {
	t, err := s.loadTemplate(v, q.Get("template"))
	if err != nil {
		return nil, err
	}
	number := t.Ref.ID.SharedNumber
	shared := s.sharedMailbox(v.User, number)
	isMember := shared != nil && len(shared.Members) > 0
	if isMember && !q.Has("from") {
		q.Set("from", shared.Address)
	}
	d := s.newMessageForm(v, author, q).draft
	t.Apply(d)
	form := s.draftForm(v, d)
	form.ImageSource, form.LosesFormatting = t.Ref.String(), compose.HasFormatting(t.HTML)
	if form.Notice = simplifiedTemplateMessage(v, t); shared == nil || isMember {
		form.Template = &templateOrigin{t.Ref.String(), t.Name, number}
	}
	return form, nil
}

// changeTemplates saves a draft as a template, or moves a template to Trash.
func (s *Webmail) changeTemplates(v *request) error {
	v.Body = http.MaxBytesReader(v.ResponseWriter, v.Body, maxForm)
	if err := v.ParseForm(); err != nil {
		return errMalformedForm
	}
	switch v.PostForm.Get("do") {
	case "save":
		return s.explainTemplateError(v, s.saveTemplate(v, v.PostForm))
	case "delete":
		return s.explainTemplateError(v, s.deleteTemplate(v, v.PostForm.Get("template")))
	}
	return errMalformedForm
}

func (s *Webmail) saveTemplate(v *request, form url.Values) error {
	box, err := s.findTemplateMailbox(v, form.Get("mailbox"))
	if err != nil {
		return err
	}
	saved, err := s.openDraft(v, form)
	if saved == nil {
		return cmp.Or(err, compose.ErrNotFound)
	}
	d := &saved.Draft
	signed, err := s.startDraft(v, url.Values{"from": {d.From}})
	if err != nil {
		return err
	}
	content, err := d.OwnContent(*signed.draft)
	if err != nil {
		return err
	}
	if content.From, content.FromName = d.From, d.FromName; !d.IsResponse() {
		content.Subject = d.Subject
	}
	if !form.Has("attachments") {
		content.Files = slices.DeleteFunc(content.Files, func(f compose.File) bool { return !f.IsInline() })
	}
	change := templates.Change{Name: form.Get("name"), Content: content, KeepsSubject: d.IsResponse(), Date: v.Now,
		MaxMessageBytes: s.h.Company.MaxMessageBytes()}
	for _, text := range form["replaces"] {
		ref, err := access.ParseRef(text)
		if err != nil {
			return errMalformedForm
		}
		change.Replaces = append(change.Replaces, ref)
	}
	t, err := box.store.Save(v.Context(), change)
	if exists, ok := errors.AsType[*templates.ExistsError](err); ok {
		return writeTemplateJSON(v, templateResult{Conflict: exists.Ref.String(),
			Message: v.Lang.T("Overwrite the template “%s” with this message?", exists.Name)})
	} else if err != nil {
		return err
	}
	return writeTemplateJSON(v, templateResult{Message: v.Lang.T("Template “%s” saved.", t.Name),
		Saved: &templateOrigin{t.Ref.String(), t.Name, box.Number}})
}

func (s *Webmail) deleteTemplate(v *request, text string) error {
	ref, err := access.ParseRef(text)
	if err != nil {
		return errMalformedForm
	}
	m, err := templates.Find(v.Context(), v.Mail, ref)
	if err != nil {
		return err
	}
	if _, err := moveBatch(v.Context(), v.Mail, []access.Entry{m.Entry()}, string(mailstore.Trash), true); err != nil {
		return err
	}
	return writeTemplateJSON(v, templateResult{Message: v.Lang.T("The template was moved to Trash.")})
}

// explainTemplateError turns the errors of packages templates and compose into errors for the user.
func (s *Webmail) explainTemplateError(v *request, err error) error {
	var message string
	_, isTooLarge := errors.AsType[*compose.TooLargeError](err)
	switch {
	case errors.Is(err, templates.ErrNotFound):
		return &userError{http.StatusNotFound, i18n.Text("This template has been changed or deleted. Open the list of templates again.")}
	case errors.Is(err, templates.ErrInvalidName):
		message = v.Lang.T("Enter a name of at most %d characters.", templates.MaxNameChars)
	case errors.Is(err, templates.ErrEmpty):
		message = v.Lang.T("Write the message first, then save it as a template.")
	case errors.Is(err, templates.ErrTextTooLong):
		message = v.Lang.T("The text of a template can be at most %s.", v.Lang.Size(templates.MaxTextBytes))
	case errors.Is(err, templates.ErrTooMany):
		message = v.Lang.T("A mailbox can have at most %d templates. Delete or overwrite one.", templates.MaxPerMailbox)
	case isTooLarge:
		message = v.Lang.T("A template can be at most %s. Remove some attachments or images.", v.Lang.Size(s.h.Company.MaxMessageBytes()))
	default:
		return explainDraftError(v, err)
	}
	return &userError{http.StatusUnprocessableEntity, message}
}

// showAsTemplate makes the row of a template show its name and start a new message.
func (r *row) showAsTemplate(p *readPage, m *access.Message) {
	t, ok := templates.Describe(m)
	if !ok || m.Header == nil { // without the header, the message could not be read
		return
	}
	r.URL, r.IsTemplate = p.composeURL(url.Values{"template": {r.Ref}}), true
	r.Correspondents, r.Avatar, r.IsExternal = t.Name, Person{Name: t.Name, Address: t.Name}, false
}
