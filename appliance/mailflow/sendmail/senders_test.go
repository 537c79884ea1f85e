package sendmail

import (
	"context"
	"io"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"

	"posthouse/mesh"
	"posthouse/transport"
)

func TestOnlyRootNamesAnySender(t *testing.T) {
	const refused = "refused"
	for _, c := range []struct{ name, user, query, header, want string }{
		{"root", "root", "&from=boss", "", "boss@company.test"},
		{"an account as its user", "anna", "", "From: anna@company.test\n", "anna@company.test"},
		{"an allowed sender", "webshop", "&from=shop", "", "shop@company.test"},
		{"cron", "webshop", "", "From: root (Cron Daemon)\n", "postmaster@company.test"},
		{"an account named like a user of another office", "boss", "&from=boss", "", "postmaster@company.test"},
		{"the envelope", "anna", "&from=boss", "From: anna@company.test\n", refused},
		{"From", "anna", "", "From: boss@company.test\n", refused},
		{"a second author", "anna", "", "From: anna@company.test, Board: boss@company.test;\n", refused},
		{"Sender", "anna", "", "From: anna@company.test\nSender: boss@company.test\n", refused},
		{"a bare CR", "anna", "", "Subject: x\rFrom: boss@company.test\n", refused},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := refused
			s := New(Deps{
				Host:            func() string { return "plzen.company.test" },
				Domain:          func() string { return "company.test" },
				MaxMessageBytes: func() int64 { return 1000 },
				Log:             slog.New(slog.DiscardHandler),
				AddressExists:   func(a mesh.Address) bool { return a.Local != "root" && a.Local != "webshop" },
				OfficeMayUse:    func(address string) bool { return address != "boss@company.test" },
				MayName:         func(_, sender mesh.Address) bool { return sender.Local != "boss" },
				QueueMessage: func(_ context.Context, _ transport.MessageID, from mesh.Address, _ []mesh.Address, _ io.Reader) (string, error) {
					got = from.String()
					return "1", nil
				},
			})

			ctx := context.WithValue(t.Context(), userKey{}, c.user)
			_, err := s.take(httptest.NewRequestWithContext(ctx, "POST", "/?to=petr"+c.query, strings.NewReader(c.header+"\nHello\n")))
			if got != c.want {
				t.Errorf("the sender is %s, want %s; error %v", got, c.want, err)
			}
			if got == refused && !strings.Contains(transport.AsFault(err).Text, "posthouse device add") {
				t.Errorf("the refusal names no next step: %v", err)
			}
		})
	}
}
