package sharing_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func TestAttributesSayWhoUsesAMailbox(t *testing.T) {
	var many []mesh.ID
	for i := range sharing.MaxMembers {
		many = append(many, mesh.ID{byte(i), 1})
	}
	for _, m := range []sharing.Mailbox{{}, {Members: many}, {Members: many[:2], Readers: many[2:3]},
		{Members: many[:1], EveryoneCanRead: true}} {
		got, ok := sharing.MailboxOf(&domain.User{Attributes: m.Attributes()})
		if !ok || !slices.Equal(got.Members, m.Members) || !slices.Equal(got.Readers, m.Readers) || got.EveryoneCanRead != m.EveryoneCanRead {
			t.Errorf("%+v became %+v", m, got)
		}
		for key, v := range m.Attributes() {
			if len(v) > 4<<10 {
				t.Errorf("%s has %d bytes: the domain state refuses it", key, len(v))
			}
		}
	}
	if _, ok := sharing.MailboxOf(&domain.User{}); ok {
		t.Error("everybody is a shared mailbox")
	}
}

func TestTheMailboxOfWhoHasLeftIsTheMembers(t *testing.T) {
	anna := &domain.User{ID: mesh.ID{1}}
	karel := &domain.User{ID: mesh.ID{2}, Disabled: true, Attributes: sharing.Mailbox{Members: []mesh.ID{anna.ID}}.Attributes()}
	state := domain.NewMachine()
	if got := sharing.PermissionOf(state, anna, karel); got != sharing.ReadWrite {
		t.Errorf("a member may do %d", got)
	}
	if !sharing.CanSendAs(state, anna, karel) {
		t.Error("a member may not send as a shared mailbox")
	}
	karel.Attributes[sharing.OffboardedAttribute.Name] = "{}"
	if sharing.CanSendAs(state, anna, karel) {
		t.Error("somebody may send as who has left")
	}
	if got := sharing.PermissionOf(state, karel, karel); got != sharing.NoAccess {
		t.Errorf("who has left may do %d", got)
	}
}

func TestTheWriterOfAMessageIsAMark(t *testing.T) {
	flags := []mailstore.Flag{mailstore.Seen, sharing.AnsweredBy.Flag("petr@company.com"), sharing.WrittenBy.Flag("Anna@company.com")}
	if got := sharing.WrittenBy.Address(flags); got != "anna@company.com" {
		t.Errorf("written by %q", got)
	}
	for _, a := range []string{"o(x)@company.com", "jürgen@company.com", strings.Repeat("a", 200) + "@company.com"} {
		if f := sharing.WrittenBy.Flag(a); f != "" {
			t.Errorf("%s: no mail program can read %q", a, f)
		}
	}
}

func TestAConnectionBecomesASession(t *testing.T) {
	box := mesh.MailboxID{1, 2, 3}
	s := httptest.NewServer(sharing.Handler(sharing.MailboxPath, func(_ context.Context, m mesh.MailboxID) (func(net.Conn), error) {
		if m != box {
			return nil, io.ErrClosedPipe
		}
		return func(c net.Conn) {
			defer c.Close()
			io.Copy(c, io.LimitReader(c, 5))
		}, nil
	}))
	defer s.Close()
	to := roundTripper(func(r *http.Request) (*http.Response, error) {
		r.URL.Host = s.Listener.Addr().String()
		return http.DefaultTransport.RoundTrip(r)
	})
	c, err := sharing.Dial(t.Context(), to, sharing.MailboxPath, box)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	io.WriteString(c, "hello")
	if b, err := io.ReadAll(c); string(b) != "hello" || err != nil {
		t.Errorf("%q, %v", b, err)
	}
	if _, err := sharing.Dial(t.Context(), to, sharing.MailboxPath, mesh.MailboxID{9}); err == nil ||
		!strings.Contains(err.Error(), "closed pipe") {
		t.Errorf("somebody else's: %v", err)
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }
