package calendar

import (
	"cmp"
	"encoding/base64"
	"errors"
	"io"
	"mime"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/webapp/eventtext"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/mime/display"
)

const (
	// maxFileBytes limits the files of an event or series together. In base64, they leave a third of ical.MaxSize for the rest.
	maxFileBytes = 500 << 10
	maxFiles     = 20 // of one date
	// maxUploadBytes limits a form with files. Those that are too large are read past, so that the error can name them.
	maxUploadBytes = 100 << 20

	// fileParam, added to the URL of an event's page, requests the file with that ID; see popoverParam.
	fileParam = "file"

	fileTooLargeText  = i18n.Text("“%s” is too large. The attachments of an event or series can have %s in total.")
	eventTooLargeText = i18n.Text("This event is too large to save. Remove an attachment or shorten the description.")
)

// attachment is a file of an event, or a link to a document.
type attachment struct {
	ID, Name string
	Bytes    int64
	Host     string // of a link; "" for a file
	URL      string // "" until the attachment is saved

	property *ical.Property // has the content or the link
}

// newAttachment describes an ATTACH. ok is false if it has neither content nor an HTTPS link.
func newAttachment(p *ical.Property) (a attachment, ok bool) {
	a = attachment{ID: p.ContentID(), Name: display.SafeName(p.FileName()), Bytes: int64(p.ContentBytes()), property: p}
	if p.HasContent() {
		return a, true
	}
	link := eventtext.ParseCall(p.Value)
	if link == nil {
		return a, false
	}
	a.Host = link.Host
	a.URL = link.URL
	return a, true
}

// Upload returns the value with which the form carries an unsaved attachment: its content or link, a space, and its name.
func (a attachment) Upload() string {
	if a.Host != "" {
		return strings.ReplaceAll(a.property.Value, " ", "%20") + " " + a.Name
	}
	// URL encoding would triple these characters.
	return strings.NewReplacer("+", "-", "/", "_").Replace(a.property.Value) + " " + a.Name
}

// parseUpload is the inverse of attachment.Upload.
func parseUpload(value string) (a attachment, ok bool) {
	data, name, _ := strings.Cut(value, " ")
	name = display.SafeName(name)

	p := &ical.Property{Name: "ATTACH", Value: data}
	p.SetParam("FILENAME", name)
	encoded := strings.NewReplacer("-", "+", "_", "/", "=", "").Replace(data)
	if content, err := base64.RawStdEncoding.DecodeString(encoded); err == nil {
		mediaType, _, _ := strings.Cut(mime.TypeByExtension(path.Ext(name)), ";")
		p = ical.NewFile(name, mediaType, content)
	}

	a, ok = newAttachment(p)
	a.URL = ""
	return a, ok
}

func hasAttachment(list []attachment, id string) bool {
	return slices.ContainsFunc(list, func(a attachment) bool { return a.ID == id })
}

// storedAttachments returns those attachments of the opened occurrence that the user can open.
func (p *eventPage) storedAttachments() (list []attachment) {
	files := p.object.Files()
	isListed := map[string]bool{}
	for _, property := range p.event.All("ATTACH") {
		a, ok := newAttachment(cmp.Or(files[property.ContentID()], property))
		if !ok || isListed[a.ID] {
			continue
		}
		if a.Host == "" {
			a.URL = p.urlWith(fileParam, a.ID)
		}
		isListed[a.ID] = true
		list = append(list, a)
	}
	return list
}

// urlWith returns the URL of the opened occurrence with another parameter.
func (p *eventPage) urlWith(name, value string) string {
	return Path + "/event?" + url.Values{"in": {p.Calendar.ID}, "name": {p.Name}, "date": {p.Date}, name: {value}}.Encode()
}

// download sends a file. The browser saves it whatever its type, so nothing that a sender wrote runs as a page.
func (p *eventPage) download(v *visit) error {
	notFound := &refusal{http.StatusNotFound, i18n.Text("File not found.")}
	i := slices.IndexFunc(p.Attachments, func(a attachment) bool { return a.ID == v.Form.Get(fileParam) })
	if i < 0 {
		return notFound
	}
	content, err := p.Attachments[i].property.Content()
	if err != nil {
		return notFound
	}

	h := v.ResponseWriter.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": p.Attachments[i].Name}))
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'")
	h.Set("Cache-Control", "no-store")
	v.ResponseWriter.Write(content)
	return nil
}

// parseForm fills v.Form. Files become values of the field "upload", as attachments.js sends them.
func (v *visit) parseForm() error {
	if !strings.HasPrefix(v.Request.Header.Get("Content-Type"), "multipart/form-data") {
		v.Body = http.MaxBytesReader(v.ResponseWriter, v.Body, maxFormBytes)
		return v.ParseForm()
	}

	v.Body = http.MaxBytesReader(v.ResponseWriter, v.Body, maxUploadBytes)
	parts, err := v.MultipartReader()
	if err != nil {
		return err
	}

	v.Form = v.URL.Query()
	fileBudget := maxFileBytes
	for budget := 2 * maxFormBytes; budget > 0; {
		part, err := parts.NextPart()
		if err == io.EOF { // a truncated form wraps it
			return nil
		} else if err != nil {
			return err
		}
		data, err := io.ReadAll(io.LimitReader(part, int64(budget)))
		if err != nil {
			return err
		}

		name := part.FormName()
		value := string(data)
		switch {
		case part.FileName() == "":
		case len(data) > fileBudget:
			name = "too-large"
			value = part.FileName()
		default:
			fileBudget -= len(data)
			name = "upload"
			value = base64.StdEncoding.EncodeToString(data) + " " + part.FileName()
		}
		v.Form.Add(name, value)
		budget -= len(name) + len(value) + 1
	}
	return errors.New("read a form: too large")
}

// MaxFileBytes returns the limit on the files together.
func (p *eventPage) MaxFileBytes() int64 { return maxFileBytes }

// FileTooLarge returns the message that refuses a file.
func (p *eventPage) FileTooLarge(name string) string {
	return p.lang.T(fileTooLargeText, name, p.lang.Size(maxFileBytes))
}

// submittedAttachments returns the attachments that the form keeps or adds. problem names those that were refused.
func (p *eventPage) submittedAttachments(form url.Values) (list []attachment, problem string) {
	for _, a := range p.stored.Attachments {
		if !form.Has("attachment-list") || slices.Contains(form["attachment"], a.ID) { // a form without the list removes nothing
			list = append(list, a)
		}
	}

	var problems []string
	for _, name := range form["too-large"] {
		problems = append(problems, p.FileTooLarge(display.SafeName(name)))
	}
	for i, value := range form["upload"] {
		a, ok := parseUpload(value)
		if !ok || hasAttachment(list, a.ID) {
			continue
		}
		if max(i, len(list)) >= maxFiles {
			problems = append(problems, p.lang.T("“%s” was not attached. An event can have at most %d attachments.", a.Name, maxFiles))
			break
		}
		if p.fileBytesWith(append(list, a)) > maxFileBytes {
			problems = append(problems, p.FileTooLarge(a.Name))
			continue
		}
		list = append(list, a)
	}
	return list, strings.Join(problems, " ")
}

// fileBytesWith returns the size of the object's files, including those of other dates, if the form is saved with a list.
func (p *eventPage) fileBytesWith(list []attachment) int {
	edited := &ical.Component{}
	updateAttachments(edited, nil, list)
	if !p.Series {
		return ical.New("", edited).FileBytes()
	}

	c := &change{Component: p.object.Clone(), home: p.home}
	if p.Scope == later {
		c.Component = cmp.Or(editing.Split(c.Component, p.home, p.at), c.Component)
	}
	opened := c.Override(p.at, p.home)
	for _, e := range c.Events() {
		if p.Scope != one || e == opened {
			updateAttachments(e, p.stored.Attachments, list)
		}
	}
	c.Sub = append(c.Sub, edited)
	c.PackFiles(p.object.Component)
	return c.FileBytes()
}

// updateAttachments removes and adds the attachments in which two lists differ.
func updateAttachments(e *ical.Component, was, is []attachment) {
	isRemoved := map[string]bool{}
	for _, a := range was {
		isRemoved[a.ID] = true
	}

	var added []*ical.Property
	for _, a := range is {
		isNew := !isRemoved[a.ID]
		isRemoved[a.ID] = isNew // another date may have it already
		if isNew {
			added = append(added, a.property.Clone())
		}
	}

	e.Props = slices.DeleteFunc(e.Props, func(p *ical.Property) bool { return p.Name == "ATTACH" && isRemoved[p.ContentID()] })
	e.Props = append(e.Props, added...)
}
