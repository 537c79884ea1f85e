// Package templates stores message templates as messages in the Templates folder of a personal or
// shared mailbox. It knows no HTTP and leaves access control to package access. The webmail calls it.
package templates

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"posthouse/appliance/mailflow/compose"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh/panics"
	"posthouse/mesh/textfit"
)

// Folder is the name of the folder that holds a mailbox's templates.
const Folder = "Templates"

const (
	// MaxPerMailbox is the maximum number of templates that Save allows in a mailbox and that List returns.
	MaxPerMailbox = 200
	// MaxNameChars is the maximum length of a template's name, in characters.
	MaxNameChars = 100
	// MaxTextBytes is the maximum size of a template's body as HTML. It leaves room in a draft for
	// both the template and a quoted message.
	MaxTextBytes = 500 << 10

	nameField = "X-Template-Name"
	// parallelReads is the number of headers that are read at once. Each may take a round trip to another office.
	parallelReads = 16
)

// Errors of this package, in addition to those of packages access and compose.
var (
	// ErrNotFound means that a template does not exist or that the user cannot access it.
	ErrNotFound = errors.New("template not found")
	// ErrInvalidName means that a template's name is empty or longer than MaxNameChars.
	ErrInvalidName = errors.New("template name is empty or too long")
	// ErrEmpty means that a template has no subject, body or files.
	ErrEmpty = errors.New("template has no content")
	// ErrTextTooLong means that a template's body is too long to save or to load.
	ErrTextTooLong = errors.New("template text is too long")
	// ErrTooMany means that the mailbox already has MaxPerMailbox templates.
	ErrTooMany = errors.New("too many templates")
)

// ExistsError means that the mailbox already has a template with the same name. It describes that template.
type ExistsError struct{ Summary }

func (e *ExistsError) Error() string { return "a template with this name exists" }

// Summary describes a template without its content.
type Summary struct {
	// Ref identifies the message that stores the template.
	Ref access.Ref
	// Name is the template's name. It is empty if a mail client saved the template without a subject.
	Name string
	// Subject is the subject for messages that are created from the template.
	Subject string
}

// Template is a saved message from which new drafts can be started. It includes the recipients and the body.
type Template struct {
	Summary
	// To, Cc and Bcc are the template's recipients, as the text of each field; see compose.ParseRecipients.
	To, Cc, Bcc string
	compose.Body
}

// IsFolder reports whether a folder holds the templates of the user's own mailbox or of a shared one.
func IsFolder(name string) bool {
	if shared, ok := strings.CutPrefix(name, access.SharedPrefix); ok {
		_, name, _ = strings.Cut(shared, "/")
	}
	return name == Folder
}

// Describe returns the summary of a stored message, and whether that message is a template. The
// message must come from access.Mail.Message, which includes its header.
func Describe(m *access.Message) (s Summary, isTemplate bool) {
	if !IsFolder(m.Folder) || m.HasFlag(mailstore.Deleted) {
		return Summary{}, false
	}
	for _, f := range m.Header {
		if strings.EqualFold(f.Name, "Received") {
			return Summary{}, false
		} else if strings.EqualFold(f.Name, nameField) {
			s.Name = cleanName(f.Value)
		}
	}
	return Summary{Ref: m.Ref(), Name: cmp.Or(s.Name, m.Envelope.Subject), Subject: m.Envelope.Subject}, true
}

// Find returns the message that stores a template, or ErrNotFound if it no longer exists or the
// user cannot access it.
func Find(ctx context.Context, mail access.Mail, ref access.Ref) (*access.Message, error) {
	id, err := access.Resolve(ctx, mail, ref)
	var m *access.Message
	if err == nil {
		m, err = mail.Message(ctx, id)
	}
	if isGone(err) || errors.Is(err, access.ErrForbidden) {
		return nil, ErrNotFound
	} else if err != nil {
		return nil, fmt.Errorf("find template: %w", err)
	}
	if _, ok := Describe(m); !ok {
		return nil, ErrNotFound
	}
	return m, nil
}

func isGone(err error) bool {
	return errors.Is(err, mailstore.ErrExpunged) || errors.Is(err, mailstore.ErrNoFolder)
}

// Load reads a template. It returns the errors of Find, or ErrTextTooLong for a very long template
// that a mail client saved.
func Load(ctx context.Context, mail access.Mail, ref access.Ref) (*Template, error) {
	m, err := Find(ctx, mail, ref)
	if err != nil {
		return nil, err
	}
	o, err := compose.LoadOriginal(ctx, mail, m.Ref())
	if err != nil {
		return nil, fmt.Errorf("read template: %w", err)
	} else if o.IsTooLong {
		return nil, ErrTextTooLong
	}
	summary, _ := Describe(m)
	return &Template{summary, compose.FormatRecipients(o.To), compose.FormatRecipients(o.Cc), compose.FormatRecipients(o.Bcc), o.Body}, nil
}

// Apply inserts the template at the start of the body of d, and copies the template's recipients
// and subject into the fields that are empty. The draft must be new, with at most a signature in
// its body.
func (t *Template) Apply(d *compose.Draft) {
	d.To, d.Cc, d.Bcc, d.Subject = cmp.Or(d.To, t.To), cmp.Or(d.Cc, t.Cc), cmp.Or(d.Bcc, t.Bcc), cmp.Or(d.Subject, t.Subject)
	d.Files = slices.Concat(t.Files, d.Files)
	if d.HTML == "" && !compose.HasFormatting(t.HTML) {
		d.Text = strings.TrimRight(t.Text, "\n") + d.Text
		return
	}
	// The first line of a new message is left empty for the user's text.
	d.HTML, d.Text = t.HTML+strings.TrimPrefix(d.RichBody(), compose.RichText("\n")), ""
}

// Mailbox holds the templates of one mailbox.
type Mailbox struct {
	// Mail is the user's own mailbox, combined with the shared mailboxes that the user can access.
	Mail access.Mail
	// Shared is the name of the shared mailbox that holds the templates
	// (access.MountedMailbox.Name), or "" for the user's own mailbox.
	Shared string
	// Log receives panics while templates are read or encoded. If it is nil, the default logger does.
	Log *slog.Logger
}

func (b Mailbox) log() *slog.Logger { return cmp.Or(b.Log, slog.Default()) }

func (b Mailbox) folder() string { return strings.TrimPrefix(b.Shared+"/"+Folder, "/") }

// List returns the mailbox's templates, sorted by name. It reads only the newest MaxPerMailbox
// messages in the Templates folder; hasMore reports whether the folder has more than that.
func (b Mailbox) List(ctx context.Context) (all []Summary, hasMore bool, err error) {
	page, err := b.Mail.Search(ctx, b.folder(), access.Query{WithoutFlags: []mailstore.Flag{mailstore.Deleted}}, 0, MaxPerMailbox)
	if err != nil && !isGone(err) {
		return nil, false, fmt.Errorf("list templates: %w", err)
	}
	messages, errs := make([]*access.Message, len(page.Messages)), make([]error, len(page.Messages))
	slots := make(chan struct{}, parallelReads)
	var wg sync.WaitGroup
	for i := range page.Messages {
		slots <- struct{}{}
		wg.Go(func() {
			errs[i] = panics.Catch(b.log(), "template list", func() (err error) {
				messages[i], err = b.Mail.Message(ctx, page.Messages[i].ID)
				return err
			})
			<-slots
		})
	}
	wg.Wait()
	for i, m := range messages {
		if isGone(errs[i]) {
			continue
		} else if errs[i] != nil {
			return nil, false, fmt.Errorf("list templates: %w", errs[i])
		}
		if s, ok := Describe(m); ok {
			all = append(all, s)
		}
	}
	slices.SortStableFunc(all, func(a, b Summary) int { return strings.Compare(access.Fold(a.Name), access.Fold(b.Name)) })
	return all, page.HasMore, nil
}

// Change is a request to save a template.
type Change struct {
	// Name is the name under which the template is saved.
	Name string
	// Content supplies the sender, the subject, the body and the files.
	Content compose.Draft
	// KeepsSubject keeps the subject of the template that is overwritten, instead of using that of Content.
	KeepsSubject bool
	// Replaces lists the templates to overwrite. Those that are not in the mailbox are ignored.
	Replaces []access.Ref
	// Date is the date of the message that stores the template.
	Date time.Time
	// MaxMessageBytes is the size limit for the message that stores the template.
	MaxMessageBytes int64
}

// Save stores a template and moves those that it replaces to Trash. If any other template has the
// name, it stores nothing and returns an *ExistsError.
func (b Mailbox) Save(ctx context.Context, c Change) (Summary, error) {
	name := cleanName(c.Name)
	d := compose.Draft{ID: compose.NewID(c.Content.From), From: c.Content.From, FromName: c.Content.FromName, Subject: c.Content.Subject,
		Text: c.Content.Text, HTML: c.Content.HTML, Files: c.Content.Files, Header: [][]byte{encodeName(name)}}
	switch {
	case name == "" || utf8.RuneCountInString(name) > MaxNameChars:
		return Summary{}, ErrInvalidName
	case strings.TrimSpace(d.Text+d.HTML+d.Subject) == "" && len(d.Files) == 0:
		return Summary{}, ErrEmpty
	case len(d.RichBody()) > MaxTextBytes:
		return Summary{}, ErrTextTooLong
	}
	existing, hasMore, err := b.List(ctx)
	if err != nil {
		return Summary{}, err
	}
	var replaced []access.ID
	for _, s := range existing {
		if slices.ContainsFunc(c.Replaces, s.hasRef) {
			replaced = append(replaced, s.Ref.ID)
		} else if strings.EqualFold(s.Name, name) {
			return Summary{}, &ExistsError{s}
		}
	}
	if len(replaced) > 0 {
		old, err := compose.LoadOriginal(ctx, b.Mail, access.Ref{ID: replaced[0]})
		if err != nil {
			return Summary{}, fmt.Errorf("read template: %w", err)
		}
		d.To, d.Cc, d.Bcc = compose.FormatRecipients(old.To), compose.FormatRecipients(old.Cc), compose.FormatRecipients(old.Bcc)
		if c.KeepsSubject {
			d.Subject = old.Subject
		}
	} else if hasMore || len(existing) >= MaxPerMailbox {
		return Summary{}, ErrTooMany
	} else if len(existing) == 0 {
		if err := b.Mail.CreateFolder(ctx, b.folder()); err != nil && !errors.Is(err, mailstore.ErrExists) {
			return Summary{}, fmt.Errorf("create templates folder: %w", err)
		}
	}
	id, err := compose.AddToFolder(ctx, b.log(), b.Mail, b.folder(), &d, c.Date, c.MaxMessageBytes)
	if err != nil {
		return Summary{}, fmt.Errorf("save template: %w", err)
	}
	if len(replaced) > 0 {
		if _, err := b.Mail.Move(ctx, replaced, string(mailstore.Trash)); err != nil {
			return Summary{}, fmt.Errorf("remove overwritten template: %w", err)
		}
	}
	m, err := Find(ctx, b.Mail, access.Ref{ID: id})
	if err != nil {
		return Summary{}, err
	}
	saved, _ := Describe(m)
	return saved, nil
}

// hasRef reports whether ref, which may have been made before the mailbox moved, names the template.
func (s Summary) hasRef(ref access.Ref) bool {
	if ref.StableID.IsZero() || s.Ref.StableID.IsZero() {
		return ref.ID == s.Ref.ID
	}
	return ref.StableID == s.Ref.StableID && ref.ID.SharedNumber == s.Ref.ID.SharedNumber
}

// cleanName returns a name as one line of valid UTF-8.
func cleanName(name string) string { return textfit.Line(strings.ToValidUTF8(name, "\uFFFD")) }

// encodeName returns the header field for a name. Package mime would not encode ASCII, and so a
// name that looks like an encoded word would come back changed.
func encodeName(name string) []byte {
	const charsPerWord = 8 // keeps a line within 76 characters (RFC 2047 section 2)
	field := []byte(nameField + ":")
	for chars := range slices.Chunk([]rune(name), charsPerWord) {
		field = fmt.Appendf(field, " =?utf-8?b?%s?=\r\n", base64.StdEncoding.EncodeToString([]byte(string(chars))))
	}
	return field
}
