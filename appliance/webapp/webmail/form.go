package webmail

import (
	"crypto/rand"
	"errors"
	"io"
	"mime/multipart"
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

const (
	// maxFieldBytes limits the fields of the compose form together. It is above the limit for the text,
	// which applies after sanitizing.
	maxFieldBytes = 3 * compose.MaxTextBytes
	// maxFields allows for two fields for each file.
	maxFields = 3 * compose.MaxFiles
)

var errMalformedForm = &userError{http.StatusBadRequest, i18n.Text("This page is out of date. Reload it and try again.")}

// postedForm is a submitted compose form. Its fields come first, and its files are read as they are needed.
type postedForm struct {
	url.Values
	edit compose.Edit
	// isSenderRefused is set if the user may not send from the chosen address. The edit has the primary one instead.
	isSenderRefused bool
	// isAway is set if the user's home office is unreachable.
	isAway bool

	parts       *multipart.Reader
	nextFile    *multipart.Part // already started, or nil
	uploadCount int             // of those read so far
}

func newTab() string { return rand.Text() }

// readForm reads a compose form up to its first file.
func (s *Webmail) readForm(v *request) (*postedForm, error) {
	v.Body = http.MaxBytesReader(v.ResponseWriter, v.Body, s.h.Company.MaxMessageBytes()+maxFieldBytes)
	parts, err := v.MultipartReader()
	if err != nil {
		return nil, errMalformedForm
	}
	f := &postedForm{Values: url.Values{}, parts: parts}
	for count, room := 0, int64(maxFieldBytes); ; count++ {
		part, err := parts.NextPart()
		switch {
		case err == io.EOF: // not wrapped, which would mean that the form is cut off
			return f, s.parseForm(v, f)
		case err != nil:
			return nil, errors.Join(errMalformedForm, err)
		case part.FileName() != "":
			f.nextFile, f.edit.Uploads = part, f.nextUpload
			return f, s.parseForm(v, f)
		case count == maxFields:
			return nil, compose.ErrTooManyFiles
		}
		value, err := io.ReadAll(io.LimitReader(part, room+1))
		if room -= int64(len(value)); room < 0 {
			return nil, compose.ErrTextTooLong
		} else if err != nil {
			return nil, errors.Join(errMalformedForm, err)
		}
		f.Add(part.FormName(), string(value))
	}
}

// parseForm fills the edit from the form's fields.
func (s *Webmail) parseForm(v *request, f *postedForm) error {
	if f.Has("script") {
		v.ResponseWriter = scriptResponse{v.ResponseWriter}
	}
	e, d := &f.edit, &f.edit.Draft
	*d = compose.Draft{ID: f.Get("id"), To: f.Get("to"), Cc: f.Get("cc"), Bcc: f.Get("bcc"), Subject: f.Get("subject"),
		Text: strings.ReplaceAll(f.Get("text"), "\r\n", "\n"), IsPlain: f.Has("plain"),
		InReplyTo: f.Get("inreplyto"), References: strings.Fields(f.Get("before"))}
	if scope := compose.ReplyScope(f.Get("scope")); scope == compose.ToSender || scope == compose.ToAll {
		d.Scope = scope
	}
	if !compose.IsValidID(d.ID) {
		d.ID = compose.NewID(v.User.Address)
	}
	original, isForward := strings.CutPrefix(f.Get("answers"), forwardPrefix)
	d.Original, _ = access.ParseRef(original)
	d.IsForward = isForward

	identities := s.identities(v.User)
	from, ok := identities.Find(f.Get("from"))
	if d.From = f.Get("from"); !ok {
		from, f.isSenderRefused = identities[0], d.From != ""
		d.From = from.Address
	}
	d.FromName, e.SharedNumber = from.Name, from.SharedNumber
	e.HasOptions = f.Has("importance")
	d.SetOptions(compose.Options{Importance: access.Importance(f.Get("importance")), WantsReceipt: f.Get("receipt") != ""})

	message, _ := access.ParseRef(f.Get("draft"))
	e.Message, e.Base, e.Tab = message.ID, f.Get("rev"), f.Get("tab")
	e.Sequence, _ = strconv.ParseUint(f.Get("seq"), 10, 64)
	if !compose.IsValidID(e.Tab) {
		e.Tab = newTab()
	}
	f.parseBody()
	for _, key := range f.Values["keep"] {
		d.Files = append(d.Files, compose.File{Key: key, Name: f.Get("name:" + key)})
	}
	if len(d.Files) > compose.MaxFiles {
		return compose.ErrTooManyFiles
	}
	if len(d.Text)+len(d.HTML) > compose.MaxTextBytes {
		return compose.ErrTextTooLong
	}
	return nil
}

// parseBody sets the body and the inline images. Package compose attaches the images of a plain body.
func (f *postedForm) parseBody() {
	d := &f.edit.Draft
	if f.Has("html") {
		d.SetHTML(sanitize.Fragment(f.Get("html"), f.imageSource))
	} else if d.IsForward || f.edit.Message.UID != 0 { // without JavaScript; the images of a fresh quote are not needed
		for _, id := range f.Values["has"] {
			f.addImage(id, d.Original.ID)
		}
	} else if source, err := access.ParseRef(f.Get("images")); err == nil {
		for _, id := range f.Values["has"] {
			f.addImage(id, source.ID)
		}
	}
	if do := f.Get("do"); do == "plain" || do == "rich" {
		d.Text, d.HTML, d.IsPlain = d.PlainBody(), "", do == "plain"
	}
}

// imageSource returns the src that an image has in the message, given that in the editor, and adds the
// image to the draft. The browser loads it from a stored message or, until it is saved, from a blob.
func (f *postedForm) imageSource(src string) string {
	if compose.IsRemoteImage(src) {
		return src
	}
	u, err := url.Parse(src)
	if err != nil {
		return ""
	}
	id, message := u.Fragment, access.Ref{}
	if u.Path == "/webmail/view" {
		id = u.Query().Get("cid")
		message, _ = access.ParseRef(u.Query().Get("id"))
	} else if u.Scheme != "blob" {
		return ""
	}
	if !f.addImage(id, message.ID) {
		return ""
	}
	return compose.ContentURL(id)
}

func (f *postedForm) addImage(contentID string, message access.ID) (isValid bool) {
	d := &f.edit.Draft
	isValid = compose.IsValidID(contentID)
	isKnown := func(file compose.File) bool { return file.ContentID == contentID }
	if isValid && len(d.Files) <= compose.MaxFiles && !slices.ContainsFunc(d.Files, isKnown) { // one more is enough to refuse the form
		d.Files = append(d.Files, compose.File{ContentID: contentID, Message: access.Ref{ID: message}})
	}
	return isValid
}

// nextUpload implements compose.Uploads.
func (f *postedForm) nextUpload() (*compose.Upload, error) {
	part := f.nextFile
	for f.nextFile = nil; part == nil || part.FileName() == ""; {
		var err error
		if part, err = f.parts.NextPart(); err == io.EOF {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
	}
	f.uploadCount++
	u := &compose.Upload{Name: part.FileName(), Type: part.Header.Get("Content-Type"), Content: part}
	if id, isImage := strings.CutPrefix(part.FormName(), "cid:"); isImage && compose.IsValidID(id) {
		u.ContentID = id
	}
	return u, u.LabelCharset()
}

// hasMoreUploads skips the current file and reports whether another follows.
func (f *postedForm) hasMoreUploads() bool {
	u, _ := f.nextUpload()
	return u != nil
}

// scriptResponse turns a redirect into a 204 with a Location, which a script's request does not follow by itself.
type scriptResponse struct{ http.ResponseWriter }

func (w scriptResponse) WriteHeader(code int) {
	if code == http.StatusSeeOther {
		code = http.StatusNoContent
	}
	w.ResponseWriter.WriteHeader(code)
}
