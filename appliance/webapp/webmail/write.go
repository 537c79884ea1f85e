package webmail

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/mailflow/content/sanitize"
	"posthouse/mailstore/access"
)

// composeForm is the data of write.html. The first two groups are the values of the form's fields.
type composeForm struct {
	From, To, Cc, Bcc string
	Subject, Text     string
	HTML              string // sanitized
	Plain             bool
	compose.Options
	Files []formFile
	Back  string // the page to return to

	ID                string   // of the draft
	Draft             string   // the ID of its message in Drafts
	Revision, Tab     string   // see compose.Edit
	Answers           string   // the original's Ref, after forwardPrefix for a forward
	InReplyTo, Before string   // Message-IDs; Before lists the References
	Has               []string // Content-IDs of the stored inline images
	ImageSource       string   // the Ref of the message that stores them, if that is neither the draft nor the original

	Scope compose.ReplyScope
	// IsContinued is set if Reply or Reply all has reopened a draft, and IsReaddressed if that has changed its recipients.
	IsContinued, IsReaddressed bool

	// LosesFormatting is set if the body has formatting of the user that the form cannot keep without its script.
	LosesFormatting bool

	Template *templateOrigin // set if the message starts from a template that the user may change

	Kind    string // "new", "reply" or "forward"
	Senders []string
	Domains []string // of the company
	// MaxFileBytes is the room for further files. FileTooLarge is the message for a file that exceeds it, with "{name}" for its name.
	MaxFileBytes int64
	FileTooLarge string

	Error, Notice string
	// ErrorCauses lists the parts of the form whose change makes Error obsolete, separated by spaces:
	// "from", "recipients", "subject", "body" or "files".
	ErrorCauses string
	// Conflict tells that the form now edits a copy. ConflictURL opens the other version.
	Conflict, ConflictURL string
	Ask                   string // label of the button that sends despite Error
	Saved                 string // time of day of the last save
	Away                  *awayNotice
	OutageBanner          string // see readPage

	Later laterMenu
	// AskLater is the sending time, in pickedLayout, if the Ask button schedules the message.
	AskLater string

	// HasOwnSignatures is set if the signature can depend on the sender and on the format of the body.
	HasOwnSignatures bool
	Signature        string // of From, as text; the caret of a continued draft goes above it

	draft *compose.Draft // the source of Text and HTML
}

// formFile is an attachment in the compose form.
type formFile struct {
	Ref  string // compose.File.Key
	Name string
	Size int64
	// Unavailable is set if the file is stored only at an office that is unreachable.
	Unavailable bool
}

const forwardPrefix = "forward:"

var (
	errDraftSent      = &userError{http.StatusConflict, i18n.Text("This message is being sent and can no longer be edited.")}
	errDraftNotFound  = &userError{http.StatusNotFound, i18n.Text("Message not found.")}
	errHeaderTooLarge = &userError{http.StatusUnprocessableEntity,
		i18n.Text("The header of this message exceeds the limit of 50,000 addresses or 4 MB. Open it in a mail client.")}
)

// explainDraftError turns the errors of package compose into errors for the user.
func explainDraftError(v *request, err error) error {
	switch {
	case errors.Is(err, compose.ErrSent):
		return errDraftSent
	case errors.Is(err, compose.ErrNotFound):
		return errDraftNotFound
	case errors.Is(err, compose.ErrHeaderTooLarge):
		return errHeaderTooLarge
	case errors.Is(err, compose.ErrTextTooLong):
		return &userError{http.StatusRequestEntityTooLarge,
			v.Lang.T("The text of a message can be at most %s. Shorten it, or attach it as a file.", v.Lang.Size(compose.MaxTextBytes))}
	case errors.Is(err, compose.ErrTooManyFiles):
		return &userError{http.StatusRequestEntityTooLarge,
			v.Lang.T("A message can have at most %d attachments and images.", compose.MaxFiles)}
	}
	return err
}

// redirectHTMX makes htmx load the page as a whole, which the compose page's scripts need. It reports whether it did.
func redirectHTMX(v *request) bool {
	if v.Request.Header.Get("HX-Request") == "" {
		return false
	}
	v.ResponseWriter.Header().Set("HX-Redirect", v.URL.RequestURI())
	return true
}

// showCompose serves the compose page for a new message, a reply, a forward or a draft.
func (s *Webmail) showCompose(v *request) error {
	if redirectHTMX(v) {
		return nil
	}
	q := v.URL.Query()
	if q.Has("signature") {
		return s.serveSignatures(v, q["signature"])
	}
	saved, err := s.openDraft(v, q)
	if errors.Is(err, compose.ErrSent) { // the user went back to the page from which it was sent
		return s.redirect(v, q.Get("back"), "")
	} else if err != nil {
		return explainDraftError(v, err)
	}
	var form *composeForm
	if saved != nil {
		form = s.reopenedForm(v, saved, q)
	} else if form, err = s.startDraft(v, q); err != nil {
		return explainDraftError(v, err)
	}
	form.Back = q.Get("back")
	if q.Has("saved") {
		form.Saved = v.Lang.Time(v.Now)
	}
	return s.renderCompose(v, http.StatusOK, form)
}

// openDraft returns the draft that the query names, or nil if it names none that was saved.
func (s *Webmail) openDraft(v *request, q url.Values) (*compose.Saved, error) {
	account := s.account(v.User, v.Mail)
	message, refErr := access.ParseRef(q.Get("draft"))
	if id := q.Get("id"); compose.IsValidID(id) {
		from, _ := s.identities(v.User).Find(q.Get("from"))
		saved, err := s.drafts.Open(v.Context(), account, compose.Locator{ID: id, Message: message.ID, SharedNumber: from.SharedNumber})
		if !errors.Is(err, compose.ErrNotFound) {
			return saved, err
		}
	}
	if !q.Has("draft") {
		return nil, nil
	} else if refErr != nil {
		return nil, errDraftNotFound
	}
	return s.drafts.OpenMessage(v.Context(), account, message)
}

func (s *Webmail) reopenedForm(v *request, saved *compose.Saved, q url.Values) *composeForm {
	form := s.savedForm(v, saved)
	form.Plain = form.Plain || q.Has("plain")
	form.Answers = cmp.Or(form.Answers, q.Get("answers"))
	form.LosesFormatting = saved.Draft.HTML != ""
	form.Notice = missingFilesMessage(v, saved.Missing)
	if saved.IsTextAttached {
		form.Notice = v.Lang.T("The text of this draft is too long for the editor, so it is attached as a file.")
	} else if saved.IsSimplified {
		form.Notice = v.Lang.T("The editor cannot keep all of this draft's formatting. " +
			"To keep the formatting, edit the draft in the mail client that created it.")
	}
	return form
}

// startDraft returns the form for a new message, a reply or a forward. A reply that was begun earlier is continued.
func (s *Webmail) startDraft(v *request, q url.Values) (*composeForm, error) {
	author, err := s.author(v, q)
	if err != nil {
		return nil, err
	}
	if q.Has("resend") {
		return s.resendForm(v, author, q)
	}
	if q.Has("attach") {
		return s.forwardAsAttachmentForm(v, author, q)
	}
	if !q.Has("answer") && !q.Has("forward") {
		if q.Has("template") {
			return s.templateForm(v, author, q)
		}
		form := s.newMessageForm(v, author, q)
		if q.Has("group") {
			err = s.addressToGroup(v, form, q.Get("group"))
		}
		return form, err
	}
	ref, err := access.ParseRef(cmp.Or(q.Get("answer"), q.Get("forward")))
	if err != nil {
		return nil, errDraftNotFound
	}
	access.Prefetch(v.Context(), v.Mail, access.View{Open: ref})
	original, err := compose.LoadOriginal(v.Context(), v.Mail, ref)
	if err != nil {
		return nil, err
	}
	var draft compose.Draft
	if q.Has("answer") {
		if !q.Has("new") {
			saved, err := s.drafts.OpenReply(v.Context(), s.account(v.User, v.Mail), original)
			if err == nil {
				return s.continuedReplyForm(v, author, original, saved, q), nil
			} else if !errors.Is(err, compose.ErrNotFound) {
				return nil, err
			}
		}
		draft = compose.Reply(author, original, q.Has("all"))
	} else {
		draft = compose.Forward(author, original)
	}
	draft.ID = q.Get("id")
	form := s.draftForm(v, &draft)
	if slices.Contains(draft.Files, original.Whole) {
		form.Notice = v.Lang.T("The editor cannot show all of the original message, so the complete original is attached.")
	}
	return form, nil
}

// continuedReplyForm returns the form for the draft of a reply, with the recipients of the button that has reopened it.
func (s *Webmail) continuedReplyForm(v *request, author compose.Author, original *compose.Original, saved *compose.Saved,
	q url.Values) *composeForm {
	revision := saved.Version() // it identifies the stored content
	result := compose.Readdress(author, original, &saved.Draft, q.Has("all"))
	form := s.reopenedForm(v, saved, q)
	form.Revision = revision
	form.IsContinued = true
	form.IsReaddressed = len(result.Added)+len(result.Removed) > 0

	notice := []string{form.Notice}
	for _, sentence := range []struct {
		text       string
		recipients []compose.Recipient
	}{
		{i18n.Text("Removed from your draft: %s."), result.Removed},
		{i18n.Text("Added to your draft: %s."), result.Added},
		{i18n.Text("Your draft also goes to: %s."), result.Extra},
		{i18n.Text("Your draft does not go to: %s."), result.Omitted},
	} {
		if len(sentence.recipients) > 0 {
			notice = append(notice, v.Lang.T(sentence.text, nameRecipients(sentence.recipients)))
		}
	}
	form.Notice = strings.TrimSpace(strings.Join(notice, " "))
	return form
}

// maxNamedRecipients keeps a notice from covering the form.
const maxNamedRecipients = 5

// nameRecipients returns the first addresses of a list, and how many follow.
func nameRecipients(list []compose.Recipient) string {
	var names []string
	for _, r := range list[:min(len(list), maxNamedRecipients)] {
		names = append(names, cmp.Or(r.Address, r.Name))
	}
	if rest := len(list) - len(names); rest > 0 {
		names = append(names, "+"+strconv.Itoa(rest))
	}
	return strings.Join(names, ", ")
}

func (s *Webmail) newMessageForm(v *request, author compose.Author, q url.Values) *composeForm {
	d := compose.NewFrom(author, cmp.Or(q.Get("from"), v.User.Address), q.Get("body"))
	d.ID, d.Subject = q.Get("id"), q.Get("subject")
	d.To, d.Cc, d.Bcc = q.Get("to"), q.Get("cc"), q.Get("bcc")
	form := s.draftForm(v, &d)
	form.Answers = q.Get("answers")
	return form
}

// draftForm returns the form for a draft that need not be saved yet. Its body is filled in only by renderCompose.
func (s *Webmail) draftForm(v *request, d *compose.Draft) *composeForm {
	maxBytes := s.h.Company.MaxMessageBytes()
	form := &composeForm{ID: d.ID, From: d.From, To: d.To, Cc: d.Cc, Bcc: d.Bcc, Subject: d.Subject, Plain: d.IsPlain, draft: d,
		InReplyTo: d.InReplyTo, Before: strings.Join(d.References, " "), Kind: "new",
		MaxFileBytes: d.RoomForFiles(maxBytes), FileTooLarge: s.fileTooLargeMessage(v, d, "{name}")}
	form.Later = newLaterMenu(v, nil)
	form.Options = d.Options()
	form.Scope = d.Scope
	if !compose.IsValidID(form.ID) {
		form.ID = compose.NewID(v.User.Address)
	}
	form.Domains = s.d.Directory.Domains()
	if d.Original.ID.UID != 0 {
		form.Answers = d.Original.String()
	}
	if d.IsForward {
		form.Kind, form.Answers = "forward", forwardPrefix+form.Answers
	} else if d.InReplyTo != "" || form.Answers != "" {
		form.Kind = "reply"
	}
	identities := s.identities(v.User)
	for _, identity := range identities {
		form.Senders = append(form.Senders, identity.Address)
	}
	if _, ok := identities.Find(form.From); !ok {
		form.From = v.User.Address
	} else if !slices.Contains(form.Senders, form.From) { // a plus-address
		form.Senders = append(form.Senders, form.From)
	}
	for _, f := range d.Files {
		if f.IsInline() {
			form.Has = append(form.Has, f.ContentID)
		} else {
			form.Files = append(form.Files, formFile{Ref: f.Key, Name: f.Name, Size: f.Size})
		}
	}
	return form
}

func (s *Webmail) savedForm(v *request, saved *compose.Saved) *composeForm {
	form := s.draftForm(v, &saved.Draft)
	form.Draft, form.Revision = saved.Message.ID.String(), saved.Version()
	return form
}

// fileTooLargeMessage names the size that the attachments of a draft can have in total.
func (s *Webmail) fileTooLargeMessage(v *request, d *compose.Draft, name string) string {
	withoutFiles := *d
	withoutFiles.Files = nil
	return v.Lang.T("“%s” is too large. The attachments of a message can total at most %s.", name,
		v.Lang.Size(withoutFiles.RoomForFiles(s.h.Company.MaxMessageBytes())))
}

// missingFilesMessage returns the message for attachments that no longer exist, or "". It skips inline images.
func missingFilesMessage(v *request, names []string) string {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "" })
	if len(names) == 0 {
		return ""
	}
	return v.Lang.T("These files are no longer available and must be attached again: %s", strings.Join(names, ", "))
}

// renderCompose renders the whole compose page.
func (s *Webmail) renderCompose(v *request, code int, form *composeForm) error {
	if form.Away == nil {
		form.OutageBanner = s.outageBanner(v)
	}
	if form.Away == nil || v.Replica != nil {
		author, err := s.signer(v.User)
		if err != nil {
			return err
		}
		form.HasOwnSignatures = len(author.OwnSignatures) > 0
		form.Signature = author.SignatureOf(form.From).Text
	}
	d := form.draft
	form.Text, form.Tab = d.PlainBody(), cmp.Or(form.Tab, newTab())
	switch {
	case form.Plain:
	case d.HTML == "":
		form.HTML = compose.RichText(d.Text)
	default:
		form.HTML = sanitize.Fragment(d.HTML, func(src string) string { return imageURL(d, src) })
	}
	return s.render(v, code, "write.html", frame{Title: cmp.Or(form.Subject, v.Lang.T("New message")), User: v.User, Body: form})
}

// imageURL returns the URL under which the editor loads an image of a draft. See postedForm.imageSource for the way back.
func imageURL(d *compose.Draft, src string) string {
	if compose.IsRemoteImage(src) || strings.HasPrefix(src, "data:") { // the latter is in a signature
		return src
	}
	id, _ := compose.ContentIDOf(src)
	message := access.ID{}
	if i := slices.IndexFunc(d.Files, func(f compose.File) bool { return f.ContentID == id }); i >= 0 {
		message = d.Files[i].Message.ID
	}
	return "/webmail/view?" + url.Values{"id": {message.String()}, "cid": {id}}.Encode()
}

// allowEditorStyles extends a page's Content Security Policy for the editor, which a script may load
// into any page. Formatted text has style attributes, and a pasted image has a blob: URL.
func allowEditorStyles(v *request) {
	const field, addition = "Content-Security-Policy", "; style-src-attr 'unsafe-inline'; img-src 'self' blob:"
	if h := v.ResponseWriter.Header(); !strings.Contains(h.Get(field), addition) {
		h.Set(field, h.Get(field)+addition)
	}
}
