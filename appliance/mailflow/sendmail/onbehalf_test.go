package sendmail

import (
	"context"
	"io"
	"log/slog"
	"net/http/httptest"
	"net/mail"
	"strings"
	"testing"

	"posthouse/mesh"
	"posthouse/transport"
)

func TestAnAssistantsProgramNamesHer(t *testing.T) {
	var text []byte
	s := New(Deps{
		Host:            func() string { return "hq.company.test" },
		Domain:          func() string { return "company.test" },
		MaxMessageBytes: func() int64 { return 1000 },
		Log:             slog.New(slog.DiscardHandler),
		OfficeMayUse:    func(string) bool { return true },
		AddressExists:   func(a mesh.Address) bool { return a.Local != "root" },
		MayName:         func(own, _ mesh.Address) bool { return own.Local == "anna" },
		OnBehalf: func(login string, author mesh.Address) *mail.Address {
			if login != "anna@company.test" || author.Local != "boss" {
				return nil
			}
			return &mail.Address{Address: login}
		},
		QueueMessage: func(_ context.Context, _ transport.MessageID, _ mesh.Address, _ []mesh.Address, body io.Reader) (_ string, err error) {
			text, err = io.ReadAll(body)
			return "1", err
		},
	})

	for user, want := range map[string]string{"anna": "Sender: <anna@company.test>\r\nFrom:", "root": "From:"} {
		ctx := context.WithValue(t.Context(), userKey{}, user)
		_, err := s.take(httptest.NewRequestWithContext(ctx, "POST", "/?to=petr&from=boss", strings.NewReader("Hello\n")))
		if err != nil || !strings.HasPrefix(string(text), want) {
			t.Errorf("%s sent %q, error %v", user, text, err)
		}
	}
}
