package webmail

import (
	"cmp"
	"html"
	"html/template"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"

	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/mailflow/content"
	"posthouse/appliance/mailflow/content/quoting"
	"posthouse/appliance/mailflow/content/sanitize"
	"posthouse/appliance/users/layout"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime/display"
)

// HTML bodies and previews are displayed in frames, which /webmail/view serves. Two barriers keep
// them inert: package sanitize rewrites the HTML, and these policies forbid the same things, both in
// the frame and when the URL is opened on its own.
const (
	framePolicy = "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'none'; frame-ancestors 'self'; " +
		"sandbox allow-same-origin allow-popups allow-popups-to-escape-sandbox; img-src 'self' data:"
	remoteImagesPolicy = framePolicy + " https: http:"
	// pdfPolicy has no sandbox, in which no browser's PDF viewer runs.
	pdfPolicy = "default-src 'none'; style-src 'unsafe-inline'; object-src 'self'; frame-ancestors 'self'"
)

const pdfType = "application/pdf"

const textPreviewHead = `<!doctype html><meta charset="utf-8"><title></title><style>:root{color-scheme:light dark}` +
	`body{margin:12px;font:14px/1.5 ui-monospace,monospace;white-space:pre-wrap;overflow-wrap:anywhere}</style>`

// functions are the template functions of the webmail's pages.
var functions = template.FuncMap{
	"file":    layout.AssetURLFunc(static, "static", staticPath),
	"writes":  func(body any) bool { _, ok := body.(*composeForm); return ok },
	"labeled": labeled,
}

// previewType returns the media type as which a browser may display a part, or "". It never returns
// a type that can run scripts; HTML is sanitized.
func previewType(p *content.Part) string {
	switch {
	case p.IsHTML():
		return p.Type
	case p.Type == "text/calendar", strings.HasSuffix(p.Type, "vcard"), p.Type == "text/rtf":
		return ""
	case p.ImageType() != "", p.IsMessage():
		return p.ImageType()
	case p.Type == pdfType, strings.EqualFold(path.Ext(p.Name), ".pdf"):
		return pdfType
	case access.IsTextFile(p.Name):
		return "text/plain"
	case access.IsDocument(p.Name, p.Type):
		return ""
	case strings.HasPrefix(p.Type, "text/"), strings.HasPrefix(p.Type, "message/"):
		return "text/plain"
	}
	return ""
}

// view serves a part of a message for a frame or an img element.
func (s *Webmail) view(v *request) error {
	m, err := requestedMessage(v)
	if err != nil && v.URL.Query().Has("draft") && v.Replica == nil {
		return s.redirectToDraftImage(v)
	} else if err != nil {
		return err
	}
	c, err := content.LoadIndex(v.Context(), v.Mail, m)
	if err != nil {
		return err
	}
	defer c.Close()
	query, h := v.URL.Query(), v.ResponseWriter.Header()
	p := c.Find(query.Get("part"))
	if contentID := query.Get("cid"); contentID != "" {
		p = c.FindImage(contentID)
	}
	if p == nil {
		return fileNotFound()
	}
	h.Set("Cache-Control", "no-store")
	switch t := previewType(p); {
	case v.hasDocumentPreview(p):
		return s.viewDocument(v, p)
	case t == "":
		return fileNotFound()
	case t == pdfType:
		return servePart(v, p, t, "inline", pdfPolicy)
	case !strings.HasPrefix(t, "text/"):
		return servePart(v, p, t, "inline", framePolicy)
	}
	policy, allowsRemoteImages := framePolicy, query.Get("pictures") == "yes"
	if allowsRemoteImages {
		policy = remoteImagesPolicy
	}
	page, err := s.renderFrame(v, m, c, p, allowsRemoteImages)
	if err != nil {
		return err
	}
	h.Set("Content-Security-Policy", policy)
	h.Set("Content-Type", "text/html; charset=utf-8")
	_, err = io.WriteString(v.ResponseWriter, page)
	return err
}

// redirectToDraftImage finds an image by the ID of its draft. A save, even by a page that is being closed, replaces the draft's message.
func (s *Webmail) redirectToDraftImage(v *request) error {
	q := v.URL.Query()
	saved, err := s.openDraft(v, url.Values{"id": q["draft"], "from": q["from"]})
	if err != nil || saved == nil {
		return cmp.Or(explainDraftError(v, err), fileNotFound())
	}
	http.Redirect(v.ResponseWriter, v.Request, imageURL(&saved.Draft, compose.ContentURL(q.Get("cid"))), http.StatusSeeOther)
	return nil
}

// renderFrame returns the page that displays the text part p.
func (s *Webmail) renderFrame(v *request, m *access.Message, c *content.Content, p *content.Part, allowsRemoteImages bool) (string, error) {
	text, isTruncated, err := readPreviewText(p)
	if err != nil {
		return "", err
	}
	var page string
	if p.IsHTML() {
		result := sanitize.Clean(text, s.sanitizeOptions(v, m, c.Content, p, allowsRemoteImages))
		page, isTruncated = result.HTML, isTruncated || result.IsTruncated
	} else {
		page = textPreviewHead + string(renderPlainText(text, quoting.FoldNothing, ""))
	}
	if isTruncated && !p.IsBody() { // for the body, the surrounding page has the notice
		page += "<hr><p>" + html.EscapeString(v.Lang.T("This attachment is too long to show in full. Download it to read the rest.")) + "</p>"
	}
	return page, nil
}

// sanitizeOptions returns how the HTML part p of m is displayed.
func (s *Webmail) sanitizeOptions(v *request, m *access.Message, c *display.Content, p *content.Part, allowsRemoteImages bool,
) sanitize.Options {
	o := sanitize.Options{
		AllowRemoteImages: allowsRemoteImages, ComposeURL: "/webmail/write?",
		Folding: foldingPolicy(c, p), FoldLabel: v.Lang.T("Quoted text"),
		LinkWarning: func(host string) string { return v.Lang.T("(links to %s)", host) },
		ImageURL: func(contentID string) string {
			if image := p.FindImage(contentID); image != nil {
				return partURL("/webmail/view", m.Ref(), image)
			}
			return ""
		},
	}
	if !p.IsInAttachedMessage() {
		o.VerifiedSender = access.VerifiedDomain(m.Header, s.d.Directory.IsOfficeHost)
	}
	return o
}
