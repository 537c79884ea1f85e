package webmail

import (
	"archive/zip"
	"cmp"
	"io"
	"mime"
	"net/http"
	"path"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/content"
	"posthouse/mailstore/access"
)

func fileNotFound() error { return &userError{http.StatusNotFound, i18n.Text("File not found.")} }

// requestedMessage returns the message that the query parameter id names.
func requestedMessage(v *request) (*access.Message, error) {
	ref, err := access.ParseRef(v.URL.Query().Get("id"))
	if err != nil {
		return nil, fileNotFound()
	}
	access.Prefetch(v.Context(), v.Mail, access.View{Open: ref})
	id, err := access.Resolve(v.Context(), v.Mail, ref)
	if err != nil {
		return nil, err
	}
	return v.Mail.Message(v.Context(), id)
}

// download sends an attachment, or the whole message if no part is named. The browser saves it whatever
// its type, so nothing that a sender wrote runs as a page of the webmail.
func (s *Webmail) download(v *request) error {
	m, err := requestedMessage(v)
	if err != nil {
		return err
	}
	if id := v.URL.Query().Get(eventFileParam); id != "" {
		return downloadEventFile(v, m, id)
	}
	c, err := content.LoadIndex(v.Context(), v.Mail, m)
	if err != nil {
		return err
	}
	defer c.Close()
	p := c.Original()
	if id := v.URL.Query().Get("part"); id != "" {
		if p = c.Find(id); p == nil {
			return fileNotFound()
		}
	}
	return servePart(v, p, downloadType, "attachment", downloadPolicy)
}

// A browser neither displays nor runs what is sent with these.
const (
	downloadType   = "application/octet-stream"
	downloadPolicy = "sandbox; default-src 'none'"
)

// servePart sends the decoded body of a part with the given Content Security Policy.
func servePart(v *request, p *content.Part, contentType, disposition, policy string) error {
	r, err := p.Open()
	if err != nil {
		return err
	}
	defer r.Close()
	serveFile(v, p.Name, r, contentType, disposition, policy)
	return nil
}

func serveFile(v *request, name string, r io.ReadSeeker, contentType, disposition, policy string) {
	h := v.ResponseWriter.Header()
	h.Set("Content-Type", contentType)
	h.Set("Content-Disposition", mime.FormatMediaType(disposition, map[string]string{"filename": name}))
	h.Set("Content-Security-Policy", policy)
	http.ServeContent(v.ResponseWriter, v.Request, "", time.Time{}, r)
}

// downloadAll sends the attachments that the message view lists as one zip archive.
func (s *Webmail) downloadAll(v *request) error {
	m, err := requestedMessage(v)
	if err != nil {
		return err
	}
	c, err := content.Load(v.Context(), v.Mail, m)
	if err != nil {
		return err
	}
	defer c.Close()
	_, attachments, err := c.Expand()
	if err != nil {
		return err
	}
	name := content.SafeName(cmp.Or(strings.Trim(m.Envelope.Subject, ". "), "attachments") + ".zip")
	h := v.ResponseWriter.Header()
	h.Set("Content-Type", "application/zip")
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	if err := writeArchive(v.ResponseWriter, attachments, m.Received); err != nil {
		s.h.Log.Warn("cannot send attachment archive", "user", v.User.Address, "err", err)
		panic(http.ErrAbortHandler) // so that the browser reports the download as failed
	}
	return nil
}

func writeArchive(w io.Writer, attachments []*content.Part, modified time.Time) error {
	z, names := zip.NewWriter(w), archiveNames{}
	for _, p := range attachments {
		entry, err := z.CreateHeader(&zip.FileHeader{Name: names.reserve(p.Name), Method: zip.Deflate, Modified: modified})
		if err != nil {
			return err
		}
		r, err := p.Open()
		if err != nil {
			return err
		}
		_, err = io.Copy(entry, r)
		if r.Close(); err != nil {
			return err
		}
	}
	return z.Close()
}

// archiveNames maps the names in an archive to the last number that was appended to each. The keys
// are lowercase, because Windows and macOS ignore case.
type archiveNames map[string]int

// reserve returns the name, with a number if it is already taken.
func (taken archiveNames) reserve(name string) string {
	key, extension := strings.ToLower(name), path.Ext(name)
	unique := name
	for taken[strings.ToLower(unique)] > 0 {
		taken[key]++
		unique = strings.TrimSuffix(name, extension) + " " + strconv.Itoa(taken[key]) + extension
	}
	taken[strings.ToLower(unique)] = 1
	return unique
}
