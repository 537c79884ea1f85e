package webmail

import (
	"html/template"
	"reflect"
	"strings"

	"posthouse/mesh"
)

// Each click shows the list again, and few of its rows have changed.

const (
	// generationEntries is enough for the pages of 80 users.
	generationEntries = 80 * pageSize
	// maxCachedRowBytes leaves out a row with a very long subject or conversation.
	maxCachedRowBytes = 2 << 10
)

type rowKey struct {
	mailbox       mesh.MailboxID
	language, url string
}

type renderedRow struct {
	source row
	html   template.HTML
}

// renderRows sets p.RenderedRows. A row's HTML depends only on the row and the language, so an equal row cannot be stale.
func (s *Webmail) renderRows(v *request, p *readPage) error {
	for _, r := range p.Rows {
		key := rowKey{v.User.Mailbox, v.Lang.Code, r.URL}
		rendered, ok := s.rows.Get(key)
		if !ok || !reflect.DeepEqual(&rendered.source, &r) {
			var b strings.Builder
			if err := s.pages.Execute(&b, v.Lang, "row", r); err != nil {
				return err
			}
			rendered = &renderedRow{r, template.HTML(b.String())}
			if b.Len() <= maxCachedRowBytes {
				s.rows.Put(key, rendered)
			}
		}
		p.RenderedRows = append(p.RenderedRows, rendered.html)
	}
	return nil
}
