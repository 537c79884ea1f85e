package mailinglists

import (
	"fmt"
	"html"
	"io"
	"strings"

	"posthouse/mailstore/mime"
	"posthouse/transport"
	"posthouse/transport/footer"
)

// The stored post has the List-Unsubscribe field that colleagues use. A gateway replaces it for each
// external recipient, because RFC 2369 section 2 allows only one.

// WithoutUnsubscribe returns a post without its List-Unsubscribe field.
func WithoutUnsubscribe(post transport.Body) (transport.Body, error) {
	header, err := readHeader(post)
	if err != nil {
		return nil, err
	}
	for f := range mime.Fields(header) {
		if f.Is("List-Unsubscribe") {
			return cutBody{post, int64(f.Start), int64(f.End - f.Start)}, nil
		}
	}
	return post, nil
}

// UnsubscribeFields returns the header fields of a list post that differ for each recipient: the
// List-Unsubscribe fields. It returns nil for other mail. Any office that sends to the Internet can
// call it, because it reads the member's secret unsubscribe code from the bounce address in r.
func (s *Service) UnsubscribeFields(env *transport.Envelope, r *transport.Recipient) []byte {
	if env.List == "" {
		return nil
	}
	if l, secret, ok := s.memberOf(r); ok {
		// RFC 8058 section 3.1
		return fmt.Appendf(nil, "List-Unsubscribe: <%s>,\r\n <%s?subject=unsubscribe>\r\nList-Unsubscribe-Post: List-Unsubscribe=One-Click\r\n",
			s.unsubscribeURL(l, secret), mailto(l.tagged(unsubscribePrefix+secret)))
	}
	// The recipient is a member of a group, or a colleague forwards the post.
	local, host := splitAddress(env.List)
	return fmt.Appendf(nil, "List-Unsubscribe: <%s?subject=unsubscribe>\r\n", mailto(local+"+"+unsubscribeTag+"@"+host))
}

// memberOf returns the list and the unsubscribe code of an external member.
func (s *Service) memberOf(r *transport.Recipient) (l List, secret string, ok bool) {
	local, host := splitAddress(r.Bounces)
	local, secret, _ = strings.Cut(local, "+"+bouncePrefix)
	if !isSecret(secret) {
		return l, "", false
	}
	l, err := s.Find(local + "@" + host)
	return l, secret, err == nil
}

// WithUnsubscribeFooter returns a post that ends with an external member's personal link. It returns nil if the list
// adds no footer, or if the post cannot have one, for example because it is signed.
func (s *Service) WithUnsubscribeFooter(env *transport.Envelope, r *transport.Recipient, post transport.Body) (transport.Body, error) {
	l, secret, ok := s.memberOf(r)
	if env.List == "" || !ok || !l.HasUnsubscribeFooter {
		return nil, nil
	}
	link := s.unsubscribeURL(l, secret)
	label := s.h.Company.Language().T("Unsubscribe from %s", l.Address)
	edited, exemption, err := footer.Add(post, footer.Footer{Text: label + ":\n" + link,
		HTML: fmt.Sprintf(`<p><a href="%s">%s</a></p>`, html.EscapeString(link), html.EscapeString(label))})
	if err != nil || exemption != "" {
		return nil, err
	}
	return edited, nil
}

// cutBody is a message without a range of its bytes.
type cutBody struct {
	whole         transport.Body
	start, length int64
}

// Size implements transport.Body: it returns the message's size in bytes, not counting the part that was cut
// out.
func (b cutBody) Size() int64 { return b.whole.Size() - b.length }

// Open implements transport.Body: it returns a reader for the message that skips the part that was cut out.
func (b cutBody) Open() (transport.BodyReader, error) {
	r, err := b.whole.Open()
	if err != nil {
		return nil, err
	}
	return struct {
		*io.SectionReader
		io.Closer
	}{io.NewSectionReader(cutReader{r, b}, 0, b.Size()), r}, nil
}

type cutReader struct {
	whole io.ReaderAt
	body  cutBody
}

// ReadAt implements io.ReaderAt. It reads the message as if the part that was cut out had never been there.
func (r cutReader) ReadAt(p []byte, offset int64) (n int, err error) {
	if offset < r.body.start {
		if n, err = r.whole.ReadAt(p[:min(int64(len(p)), r.body.start-offset)], offset); err != nil || n == len(p) {
			return n, err
		}
	}
	rest, err := r.whole.ReadAt(p[n:], offset+int64(n)+r.body.length)
	return n + rest, err
}
