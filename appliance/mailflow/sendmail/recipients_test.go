package sendmail

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"posthouse/mesh"
	"posthouse/transport"
)

func TestLongRecipientListsAreNeverTruncated(t *testing.T) {
	list := func(n int, separator string) string {
		addresses := make([]string, n)
		for i := range addresses {
			addresses[i] = fmt.Sprintf("user%d@example.net", i)
		}
		return strings.Join(addresses, separator)
	}
	for _, c := range []struct {
		name, query, header string
		accepted            int
		refusal             string
	}{
		{"at the limit", "header", "To: " + list(1000, ",\n "), 1000, ""},
		{"several fields", "header", "To: " + list(600, ",\n ") + "\nBcc: " + list(600, ",\n "), 1200, ""},
		{"header field", "header", "To: " + list(1001, ",\n "), 0, "more than 1000"},
		{"argument", "to=" + url.QueryEscape(list(1001, ",")), "Subject: x", 0, "more than 1000"},
		{"unfolded field", "header", "To: a@example.net\nBcc: " + list(4000, ", "), 0, "longer than 65536 bytes"},
		{"long continuation", "header", "To: a@example.net,\n " + list(4000, ", "), 0, "longer than 65536 bytes"},
		{"long text without a header", "to=a@example.net", "data:" + strings.Repeat("x", 70_000), 1, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			accepted := 0
			s := New(Deps{Host: func() string { return "hq.company.test" }, Domain: func() string { return "company.test" },
				OfficeMayUse:    func(string) bool { return true },
				MayName:         func(_, _ mesh.Address) bool { return true },
				MaxMessageBytes: func() int64 { return 1 << 20 }, AddressExists: func(mesh.Address) bool { return false },
				Log: slog.New(slog.DiscardHandler),
				QueueMessage: func(_ context.Context, _ transport.MessageID, _ mesh.Address, to []mesh.Address, _ io.Reader) (string, error) {
					accepted = len(to)
					return "1", nil
				}})
			w := httptest.NewRecorder()
			s.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/?"+c.query, strings.NewReader(c.header+"\n\nHello\n")))
			if accepted != c.accepted || !strings.Contains(w.Body.String(), c.refusal) {
				t.Errorf("%d recipients, response %q; want %d, %q", accepted, w.Body, c.accepted, c.refusal)
			}
		})
	}
}
