package access

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"

	"posthouse/mailstore"
	"posthouse/mesh"
)

// transportTo returns a RoundTripper that sends all requests to h.
func transportTo(t *testing.T, h http.Handler) http.RoundTripper {
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", s.Listener.Addr().String())
	}, DisableKeepAlives: true, DisableCompression: true}
}

// newRemoteMailbox returns a client for the only mailbox of the office "plzen".
func newRemoteMailbox(t *testing.T) (*Client, http.RoundTripper, *[]string) {
	store, id, junkReports := newStore(t, 1<<20)
	by := transportTo(t, Handler(Path, func(_ context.Context, m mesh.MailboxID) (Mail, error) {
		if m != id {
			return nil, ErrForbidden
		}
		return store.Mailbox(m)
	}, nil, slog.New(slog.DiscardHandler)))
	return NewClient("plzen", Path, id, by), by, junkReports
}

func TestRemoteMailbox(t *testing.T) {
	mail, by, junkReports := newRemoteMailbox(t)
	testMail(t, mail)
	if got := fmt.Sprint(*junkReports); got != "[true true false true]" {
		t.Errorf("judged %s", got)
	}
	_, err := NewClient("plzen", Path, mesh.MailboxID{9}, by).Folders(t.Context())
	if !errors.Is(err, ErrForbidden) || UserMessage(err) == "" {
		t.Error(err)
	}
}

func TestTruncatedUploadIsNotStored(t *testing.T) {
	mail, _, _ := newRemoteMailbox(t)
	cut := iotest.TimeoutReader(iotest.OneByteReader(strings.NewReader(invoiceMessage))) // its second read fails
	for _, size := range []int64{0, int64(len(invoiceMessage))} {
		if _, err := mail.Add(t.Context(), "INBOX", NewMessage{Content: cut, Size: size}); err == nil {
			t.Error("half a message was kept")
		}
	}
	if folders, err := mail.Folders(t.Context()); err != nil || folders[0].Messages != 0 {
		t.Error(folders, err)
	}
}

func TestErrorsNameTheOffice(t *testing.T) {
	mail, _, _ := newRemoteMailbox(t)
	newer := rpc[map[string]int, none]{"search"}
	_, err := newer.call(t.Context(), mail, map[string]int{"Colour": 1})
	if got := UserMessage(err); got != "The office plzen runs an older version and must be updated first." {
		t.Error(got, err)
	}
	_, err = NewClient("praha", Path, mesh.MailboxID{1}, transportTo(t, http.NotFoundHandler())).Search(t.Context(), "INBOX", Query{}, 0, 1)
	if got := UserMessage(err); got != "The office praha runs an older version and must be updated first." {
		t.Error(got, err)
	}
	away := mail
	away.http = &http.Client{Transport: failingTransport{}}
	if err := away.SetFlags(t.Context(), nil,
		mailstore.FlagsAdd); UserMessage(err) != "The mailbox is hosted at plzen, which is not responding." {
		t.Error(err)
	}
}

type failingTransport struct{}

func (failingTransport) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, errors.New("no way there")
}
