package mailinglists

import (
	"io"
	"strings"
	"testing"

	"posthouse/transport"
)

type plainPost struct{ *strings.Reader }

func (p plainPost) Open() (transport.BodyReader, error) { return plainPost{new(*p.Reader)}, nil }
func (plainPost) Close() error                          { return nil }

func TestFooterHasTheMembersOwnLink(t *testing.T) {
	o := newOffice(t, PolicyAnyone)
	secret := o.secretOf(reader)
	edit := func(bounces string) string {
		post := plainPost{strings.NewReader("Subject: News\r\n\r\nHello\r\n")}
		body, err := o.WithUnsubscribeFooter(&transport.Envelope{List: news}, &transport.Recipient{Bounces: bounces}, post)
		o.must(err)
		if body == nil {
			return ""
		}
		r, err := body.Open()
		o.must(err)
		text, err := io.ReadAll(r)
		o.must(err)
		return string(text)
	}
	member := "news+b-" + secret + "@company.test"
	if got := edit(member); got != "" {
		t.Errorf("by default: %q", got)
	}
	_, err := o.Change(t.Context(), news, Settings{HasUnsubscribeFooter: new(true)})
	o.must(err)
	if got := edit(member); !strings.Contains(got, "/lists/unsubscribe/"+o.list.token(secret)) || edit(colleague) != "" {
		t.Errorf("the member gets %q, and a colleague %q", got, edit(colleague))
	}
}
