package contacts

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/webapp/contacts/card"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
	"posthouse/mesh/identity"
)

const (
	maxForm  = 1 << 20 // bytes
	maxLines = 50      // of each: email addresses, phone numbers and postal addresses
)

// shownContact is one of the user's own contacts.
type shownContact struct {
	card.Contact
	Ref    string
	Tag    string // identifies the stored version
	Postal []card.Postal
}

// formatBirthday returns the birthday as text.
func (c *shownContact) formatBirthday(l *i18n.Language) string {
	d := c.Birthday
	if d.Year == 0 {
		return l.Date(time.Date(2000, time.Month(d.Month), d.Day, 0, 0, 0, 0, time.UTC), "2 January")
	}
	return l.Date(time.Date(d.Year, time.Month(d.Month), d.Day, 0, 0, 0, 0, time.UTC), "2 January 2006")
}

// stored reads the contact with a reference BOOK/NAME.
func (s *Contacts) stored(m mesh.MailboxID, ref string) (book string, o *calendars.Object, x card.Card, err error) {
	book, name, _ := strings.Cut(ref, "/")
	c, err := s.h.Store.Calendars().Collection(m, book)
	if err == nil && c.Kind != calendars.Contacts {
		err = calendars.ErrNoCollection
	}
	if err == nil {
		o, err = s.h.Store.Calendars().Object(m, book, name)
	}
	if err == nil {
		x, err = card.Read(o.Data)
	}
	return book, o, x, err
}

func (s *Contacts) shown(v *visit, ref string) (*shownContact, error) {
	_, o, x, err := s.stored(v.Who.Mailbox, ref)
	if err != nil {
		return nil, err
	}
	return &shownContact{x.Contact(), ref, tag(o), x.PostalAddresses()}, nil
}

// photo serves a contact's embedded photo.
func (s *Contacts) photo(v *visit) error {
	_, _, x, err := s.stored(v.Who.Mailbox, v.URL.Query().Get("contact"))
	if err != nil {
		return err
	}
	data, kind := x.Photo()
	if data == nil {
		return v.refuse(http.StatusNotFound, i18n.Text("This contact has no photo that can be displayed."))
	}
	h := v.Header()
	h.Set("Content-Type", kind)
	h.Set("Cache-Control", "private, max-age=86400") // the URL contains the tag
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'")
	http.ServeContent(v.ResponseWriter, v.Request, "", time.Time{}, bytes.NewReader(data))
	return nil
}

// Header returns the response header, which http.Request.Header would make ambiguous.
func (v *visit) Header() http.Header { return v.ResponseWriter.Header() }

type editPage struct {
	shownContact
	Error string
	// Existing is a contact that already has the address that another page offered to add.
	Existing *entry
	Kept     map[string]string
	Back     string // the target of Cancel
}

// lines returns the lines of the form: the existing ones and two blank ones.
func lines(all []card.Line) []card.Line {
	return append(slices.Clone(all), card.Line{}, card.Line{})
}

func (p *editPage) AddressLines() []card.Line { return lines(p.Addresses) }
func (p *editPage) PhoneLines() []card.Line   { return lines(p.Phones) }

// KindsOf returns the types to choose from for a line, including its custom label.
func (p *editPage) KindsOf(l card.Line, phone bool) []string {
	all := addressKinds
	if phone {
		all = phoneKinds
	}
	if slices.Contains(all, l.Kind) {
		return all
	}
	return append([]string{l.Kind}, all...)
}

// newContact shows the form for a new contact. Other pages can prefill the name and the address.
func (s *Contacts) newContact(v *visit) error {
	q := v.URL.Query()
	if q.Has("group") {
		return s.editGroup(v)
	}
	p := editPage{Kept: keep(q), Back: at(q)}
	name, address := strings.TrimSpace(q.Get("name")), strings.TrimSpace(q.Get("address"))
	if name != address {
		p.Given, p.Family = card.SplitName(name)
	}
	if address != "" {
		p.Addresses = []card.Line{{Value: address}}
		own, err := s.contacts(v.Who.Mailbox)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(own, func(e entry) bool { return slices.Contains(e.emails, strings.ToLower(address)) }); i >= 0 {
			p.Existing = &own[i]
		}
	}
	return s.draw(v, http.StatusOK, "edit.html", v.Lang.T("New contact"), &p)
}

func (s *Contacts) edit(v *visit) error {
	q := v.URL.Query()
	if q.Has("group") {
		return s.editGroup(v)
	}
	c, err := s.shown(v, q.Get("contact"))
	if err != nil {
		return err
	}
	return s.draw(v, http.StatusOK, "edit.html", c.Name, &editPage{shownContact: *c, Kept: keep(q), Back: at(q, "contact", c.Ref)})
}

// readContact returns the contact in a form.
func readContact(f url.Values) (c card.Contact) {
	one := func(name string) string { return strings.TrimSpace(f.Get(name)) }
	c = card.Contact{Given: one("given"), Family: one("family"), Company: one("company"), Title: one("title"),
		Note: strings.ReplaceAll(one("note"), "\r\n", "\n")}
	several := func(name string) (out []card.Line) {
		kinds, was := f[name+"-kind"], f[name+"-was"]
		for i, value := range f[name] {
			l := card.Line{Value: strings.TrimSpace(value)}
			if i < len(kinds) {
				l.Kind = kinds[i]
			}
			if i < len(was) {
				l.Was, _ = strconv.Atoi(was[i])
			}
			if l.Value != "" {
				out = append(out, l)
			}
		}
		return out
	}
	c.Addresses, c.Phones = several("address"), several("phone")
	c.Birthday.Day, _ = strconv.Atoi(one("day"))
	c.Birthday.Month, _ = strconv.Atoi(one("month"))
	c.Birthday.Year, _ = strconv.Atoi(one("year"))
	return c
}

// validate returns the error message for an edited contact, or "".
func validate(l *i18n.Language, c, was *shownContact) string {
	if len(c.Addresses) > max(maxLines, len(was.Addresses)) || len(c.Phones) > max(maxLines, len(was.Phones)) ||
		len(c.Postal) > max(maxLines, len(was.Postal)) {
		return l.T("A contact can have at most %d each of email addresses, phone numbers and postal addresses.", maxLines)
	}
	if c.Given+c.Family+c.Company == "" && len(c.Addresses) == 0 && len(c.Phones) == 0 {
		return l.T("Enter a name, email address or phone number.")
	}
	for _, a := range c.Addresses {
		if slices.ContainsFunc(was.Addresses, func(w card.Line) bool { return w.Value == a.Value }) {
			continue // another client stored it
		}
		if _, err := mesh.ParseAddress(a.Value); err != nil {
			return l.T("“%s” is not a valid email address.", a.Value)
		}
	}
	if c.Birthday != (card.Day{}) && !c.Birthday.Valid() {
		return l.T("Enter a valid birthday. The year is optional.")
	}
	return ""
}

// save creates or changes a contact or a group.
func (s *Contacts) save(v *visit) error {
	v.Body = http.MaxBytesReader(v.ResponseWriter, v.Body, maxForm)
	if err := v.ParseForm(); err != nil {
		return v.refuse(http.StatusRequestEntityTooLarge, i18n.Text("This contact is too large to save."))
	}
	if v.PostForm.Has("group") {
		return s.saveGroup(v)
	}
	ctx, m, ref := v.Context(), v.Who.Mailbox, v.PostForm.Get("contact")
	p := editPage{shownContact: shownContact{readContact(v.PostForm), ref, v.PostForm.Get("tag"), nil}, Kept: keep(v.PostForm),
		Back: at(v.PostForm, "contact", ref)}
	var book string
	var old *calendars.Object
	x, title := card.New(identity.NewID().String()), v.Lang.T("New contact")
	if ref != "" {
		var err error
		if book, old, x, err = s.stored(m, ref); err != nil {
			return err
		}
		title = x.Contact().Name
	}
	was := shownContact{Contact: x.Contact(), Postal: x.PostalAddresses()}
	p.Photo, p.Postal = was.Photo, readPostal(v.PostForm)
	if p.Error = validate(v.Lang, &p.shownContact, &was); p.Error == "" && old != nil && p.Tag != tag(old) {
		p.Error = v.Lang.T("This contact was changed in another app while you were editing it. Your changes are shown below. " +
			"Save again to keep them.")
		p.Tag = tag(old)
	}
	if p.Error != "" {
		return s.draw(v, http.StatusUnprocessableEntity, "edit.html", title, &p)
	}
	if old == nil {
		books, err := s.books(m)
		if err != nil {
			return err
		} else if len(books) == 0 {
			return groups.ErrNoAddressBook
		}
		book = books[0].ID
		old = &calendars.Object{Name: x.UID() + ".vcf", UID: x.UID()}
	}
	x.Change(p.Contact, s.h.Now())
	x.SetPostalAddresses(p.Postal)
	to := &calendars.Object{Name: old.Name, UID: old.UID, Data: x.Bytes()}
	if len(to.Data) > ical.MaxSize {
		return v.refuse(http.StatusRequestEntityTooLarge, i18n.Text("This contact is too large to save."))
	}
	if err := s.write(ctx, m, book, to, tag(old)); err != nil {
		return err
	}
	ref = book + "/" + old.Name
	d := &done{mailbox: m, Text: i18n.Text("Contact “%s” saved."), Name: x.Contact().Name, size: len(old.Data),
		lead: at(v.PostForm, "contact", ref),
		back: func(ctx context.Context) error { return s.write(ctx, m, book, old, tag(to)) }}
	if old.Data == nil {
		d.lead = at(v.PostForm)
	}
	http.Redirect(v.ResponseWriter, v.Request, at(v.PostForm, "contact", ref, "did", s.remember(d).Token), http.StatusSeeOther)
	return nil
}

// errChanged reports that a contact differs from the version that a page showed.
var errChanged = errors.New("the contact was modified by another client")

// tag identifies the stored version of a contact. It is "" if the contact does not exist.
func tag(o *calendars.Object) string {
	if o == nil || o.Data == nil {
		return ""
	}
	return strings.Trim(o.ETag(), `"`)
}

// write stores a contact if the stored version has the tag was. An object without Data is deleted.
func (s *Contacts) write(ctx context.Context, m mesh.MailboxID, book string, o *calendars.Object, was string) error {
	_, err := s.h.Store.Calendars().Write(ctx, calendars.Write{Mailbox: m, Collection: book, Name: o.Name, UID: o.UID, Data: o.Data,
		Check: func(now *calendars.Object) error {
			if tag(now) != was {
				return errChanged
			}
			return nil
		}})
	return err
}

// remove deletes a contact or a group.
func (s *Contacts) remove(v *visit) error {
	v.Body = http.MaxBytesReader(v.ResponseWriter, v.Body, maxForm)
	if ref := v.PostFormValue("group"); ref != "" {
		return s.deleteGroup(v, ref)
	}
	ref := v.PostFormValue("contact")
	book, old, x, err := s.stored(v.Who.Mailbox, ref)
	if err != nil {
		return err
	}
	m := v.Who.Mailbox
	if err := s.write(v.Context(), m, book, &calendars.Object{Name: old.Name}, tag(old)); err != nil {
		return err
	}
	d := s.remember(&done{mailbox: m, Text: i18n.Text("Contact “%s” deleted."), Name: x.Contact().Name, size: len(old.Data),
		lead: at(v.PostForm, "contact", ref), back: func(ctx context.Context) error { return s.write(ctx, m, book, old, "") }})
	http.Redirect(v.ResponseWriter, v.Request, at(v.PostForm, "did", d.Token), http.StatusSeeOther)
	return nil
}
