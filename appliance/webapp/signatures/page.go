package signatures

import (
	"embed"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
)

//go:embed pages
var pages embed.FS

// maxFormBytes limits a posted form. It leaves room for encoding and for markup that clean removes.
const maxFormBytes = 1 << 20

var (
	errUnknownAddress = errors.New("not an address of the user")
	errFormTooLarge   = errors.New("form is too large")
	errMalformedForm  = errors.New("malformed form")
)

// entry is an address on the page.
type entry struct {
	// Name identifies the entry in URLs: the address or, if IsFormer is set, the key.
	Name, Address string
	// HasOwn is set if the address has its own signature, and IsFormer if the user can no longer send from it.
	HasOwn, IsFormer bool

	key    string
	stored row
}

// page is the data of signatures.html.
type page struct {
	Entries []entry
	Current entry
	// Sources are the other entries that have a signature to copy. Copy names the one that the editor starts with, or is "".
	Copy          string
	Sources       []entry
	HTML, Text    string // the content of the editor, and of the field that replaces it without JavaScript
	IsFormatted   bool
	Notice, Error string
	MaxImageBytes int64
}

// entries returns the user's addresses, followed by the former ones that still have a signature.
func (s *Service) entries(user portal.User) ([]entry, error) {
	stored, err := s.load(user.Mailbox)
	var all []entry
	seen := map[string]bool{}
	for _, address := range append([]string{user.Address}, s.d.Senders(user)...) {
		if key := s.d.Key(address); !seen[key] {
			r, ok := stored[key]
			all, seen[key] = append(all, entry{Name: address, Address: address, HasOwn: ok, key: key, stored: r}), true
		}
	}
	for _, key := range slices.Sorted(maps.Keys(stored)) {
		if r := stored[key]; !seen[key] {
			all = append(all, entry{Name: key, Address: r.Address, HasOwn: true, IsFormer: true, key: key, stored: r})
		}
	}
	return all, err
}

// find returns the entry that a name from a URL means. An address from before a domain's rename still works.
func (s *Service) find(entries []entry, name string) (entry, bool) {
	key := s.d.Key(name)
	i := slices.IndexFunc(entries, func(e entry) bool { return e.Name == name || e.key == key })
	return entries[max(i, 0)], i >= 0
}

// ServePage serves the signature editor for the address in the query parameter "signature", or else
// for the user's primary address. The parameter "copy" names an address whose signature the editor
// starts with.
func (s *Service) ServePage(w http.ResponseWriter, r *http.Request, user portal.User) {
	s.render(w, r, user, nil)
}

// HandleForm saves or removes the signature of the address in the query parameter "signature".
func (s *Service) HandleForm(w http.ResponseWriter, r *http.Request, user portal.User) {
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	if err := s.change(r, user); err != nil {
		s.render(w, r, user, err)
		return
	}
	next := url.Values{"signature": {r.URL.Query().Get("signature")}, "done": {"saved"}}
	if r.PostForm.Has("remove") {
		next.Set("done", "removed")
	}
	http.Redirect(w, r, "/me?"+next.Encode(), http.StatusSeeOther)
}

func (s *Service) change(r *http.Request, user portal.User) error {
	if err := r.ParseForm(); err != nil {
		if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
			return errFormTooLarge
		}
		return errMalformedForm
	}
	entries, err := s.entries(user)
	if err != nil {
		return err
	}
	e, ok := s.find(entries, r.URL.Query().Get("signature"))
	text := strings.Trim(strings.ReplaceAll(r.PostForm.Get("text"), "\r\n", "\n"), "\n")
	html := compose.RichText(text)
	switch source, _ := s.source(r, entries, e); {
	case ok && r.PostForm.Has("remove"):
		return s.remove(r.Context(), user.Mailbox, e.key)
	case !ok || e.IsFormer:
		return errUnknownAddress
	case r.PostForm.Has("html"):
		html = r.PostForm.Get("html")
	case !r.PostForm.Has("text"):
		return errMalformedForm
	case text == source.signature().Text: // the plain field was not edited, so the formatting can stay
		html = source.HTML
	}
	if html, err = clean(html); err != nil {
		return err
	}
	return s.put(r.Context(), user.Mailbox, e.key, row{Address: e.Address, HTML: html})
}

// source returns the stored signature that the editor for an entry starts with, if any.
func (s *Service) source(r *http.Request, entries []entry, e entry) (row, bool) {
	if other, ok := s.find(entries, r.URL.Query().Get("copy")); ok && other.HasOwn {
		e = other
	}
	return e.stored, e.HasOwn
}

// explain returns the status and the message for a change that failed.
func (s *Service) explain(l *i18n.Language, user portal.User, err error) (code int, message string) {
	code = http.StatusUnprocessableEntity
	switch err {
	case errMarkupTooLarge:
		return code, l.T("The text and formatting of a signature can be at most %s. Shorten it, or remove formatting.", l.Size(maxMarkupBytes))
	case errImagesTooLarge:
		return code, l.T("The images of a signature can total at most %s. Remove one, or insert a smaller one.", l.Size(maxImageBytes))
	case errFormTooLarge:
		return code, l.T("A signature can have at most %s of text and %s of images.", l.Size(maxMarkupBytes), l.Size(maxImageBytes))
	case errTooManyImages:
		return code, l.T("A signature can have at most %d images.", maxImages)
	case errNotAnImage:
		return code, l.T("An image must be a PNG, JPEG, GIF or WebP file.")
	case errTooManySignatures:
		return code, l.T("You can have at most %d signatures. Remove one first.", maxSignatures)
	case errUnknownAddress:
		return code, l.T("You cannot send from this address.")
	case errMalformedForm:
		return http.StatusBadRequest, l.T("This page is out of date. Reload it and try again.")
	}
	s.d.Log.Warn("cannot read or change signature", "user", user.Address, "err", err)
	return http.StatusInternalServerError, l.T("Something went wrong. Try again in a moment.")
}

// render responds with the page, and with the reason if a change has failed.
func (s *Service) render(w http.ResponseWriter, r *http.Request, user portal.User, failure error) {
	l, q := i18n.FromRequest(r), r.URL.Query()
	entries, err := s.entries(user)
	defaultText, defaultErr := s.d.Default(user)
	if err := errors.Join(err, defaultErr); err != nil { // an empty editor would invite overwriting the signature
		code, message := s.explain(l, user, err)
		http.Error(w, message, code)
		return
	}
	p, code := page{Entries: entries, Copy: q.Get("copy"), MaxImageBytes: maxImageBytes}, http.StatusOK
	p.Current, _ = s.find(entries, q.Get("signature"))
	p.Sources = slices.DeleteFunc(slices.Clone(entries), func(e entry) bool { return e.stored.HTML == "" || e.key == p.Current.key })
	source, ok := s.source(r, entries, p.Current)
	if !ok {
		source.HTML = compose.RichText(defaultText)
	}
	p.HTML, p.Text, p.IsFormatted = source.HTML, source.signature().Text, compose.HasFormatting(source.HTML)
	switch {
	case failure != nil:
		if code, p.Error = s.explain(l, user, failure); r.PostForm.Has("text") {
			p.Text = r.PostForm.Get("text")
			p.HTML = compose.RichText(p.Text)
		}
	case q.Get("done") == "saved":
		p.Notice = l.T("Signature saved.")
	case q.Get("done") == "removed":
		p.Notice = l.T("Signature removed.")
	}
	const field = "Content-Security-Policy"
	w.Header().Set(field, w.Header().Get(field)+"; style-src-attr 'unsafe-inline'; img-src 'self' data:")
	frame := layout.Page{Title: l.T("Signatures"), Section: "settings", User: user, Body: p}
	s.pages.Respond(s.d.Log, w, r, code, "signatures.html", frame)
}
