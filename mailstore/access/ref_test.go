package access

import (
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore"
)

var testDate = time.Date(2026, 2, 2, 9, 0, 0, 0, time.UTC)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// addMessage stores a message and returns a reference to it.
func addMessage(t testing.TB, mail Mail, folder, text string, received time.Time, flags ...mailstore.Flag) Ref {
	t.Helper()
	id, err := mail.Add(t.Context(), folder, NewMessage{Content: strings.NewReader(text), Received: received, Flags: flags})
	must(t, err)
	return fetchMessage(t, mail, id).Ref()
}

func fetchMessage(t testing.TB, mail Mail, id ID) *Message {
	t.Helper()
	m, err := mail.Message(t.Context(), id)
	must(t, err)
	return m
}

func moveMessage(t testing.TB, mail Mail, id ID, to string) ID {
	t.Helper()
	moved, err := mail.Move(t.Context(), []ID{id}, to)
	must(t, err)
	return moved[0]
}

// Stable IDs are stored in rows and URLs, so the same message must get the same one in every version.
func TestStableIDFormat(t *testing.T) {
	mail := newOwner(t)
	if got, want := addMessage(t, mail, "INBOX", simple("x"), testDate).String(), "1-1_AGmAZ5AAQjXRoVGdwv7-zcYw"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestResolveFollowsAMessage(t *testing.T) {
	_, _, joined := newJoined(t, true)
	remote, _, _ := newRemoteMailbox(t)
	for name, c := range map[string]struct {
		mail    Mail
		folders []string
	}{
		"joined": {joined, []string{"Archive", "Shared/info", "Shared/info/Trash", "INBOX"}},
		"remote": {remote, []string{"Archive", "Trash", "INBOX"}},
	} {
		for _, received := range []time.Time{testDate, time.Date(1960, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)} {
			ref := addMessage(t, c.mail, "INBOX", simple("a"), received)
			// Neither a message with the same date and size nor one with the same bytes is a copy.
			addMessage(t, c.mail, "INBOX", simple("b"), received)
			addMessage(t, c.mail, "INBOX", simple("a"), received.Add(time.Second))
			id := ref.ID
			for _, folder := range c.folders {
				id = moveMessage(t, c.mail, id, folder)
				if got, err := Resolve(t.Context(), c.mail, ref); got != id || err != nil {
					t.Errorf("%s, %s, in %s: got %s, %v; want %s", name, received, folder, got, err, id)
				}
			}
			must(t, c.mail.Delete(t.Context(), []ID{id}))
			if got, err := Resolve(t.Context(), c.mail, ref); !errors.Is(err, mailstore.ErrExpunged) {
				t.Errorf("%s, %s, deleted: got %s, %v", name, received, got, err)
			}
		}
	}
}

func TestResolvePrefersTheNamedCopy(t *testing.T) {
	mail := newOwner(t)
	must(t, mail.CreateFolder(t.Context(), "Work"))
	copies := []Ref{addMessage(t, mail, "Sent", simple("a"), testDate)}
	for _, folder := range []string{"Sent", "Work", "Trash"} {
		copies = append(copies, addMessage(t, mail, folder, simple("a"), testDate))
	}
	for _, want := range copies {
		if got, err := Resolve(t.Context(), mail, copies[0]); got != want.ID || err != nil {
			t.Errorf("got %s, %v; want %s", got, err, want.ID)
		}
		must(t, mail.Delete(t.Context(), []ID{want.ID}))
	}
}

func TestResolveNeverReturnsAnotherMessage(t *testing.T) {
	remote, _, _ := newRemoteMailbox(t)
	for name, mail := range map[string]Mail{"local": newOwner(t), "remote": remote} {
		deleted, other := addMessage(t, mail, "INBOX", simple("deleted"), testDate), addMessage(t, mail, "INBOX", simple("other"), testDate)
		must(t, mail.Delete(t.Context(), []ID{deleted.ID}))
		if got, err := Resolve(t.Context(), mail, Ref{other.ID, deleted.StableID}); !errors.Is(err, mailstore.ErrExpunged) {
			t.Errorf("%s: got %s, %v", name, got, err)
		}
		if got, err := Resolve(t.Context(), mail, other); got != other.ID || err != nil {
			t.Errorf("%s: got %s, %v; want %s", name, got, err, other.ID)
		}
		entries, err := mail.SearchIDs(t.Context(), "INBOX", Query{}, 10)
		if err != nil || len(entries) != 1 || entries[0].ID != other.ID || entries[0].Folder != "INBOX" {
			t.Errorf("%s: SearchIDs returned %v, %v", name, entries, err)
		}
	}
}

func FuzzParseRef(f *testing.F) {
	for _, s := range []string{"1048577-12", "1-2-3", "1-2_AGmAZ5AAQgAAAAAAAAAAAA-_", "1-2_", "1-2_AGmAZ5AAQgAAAAAAAAAAAA\n\n", "_", ""} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		ref, err := ParseRef(s)
		if id, idErr := ParseID(s); idErr == nil && (err != nil || ref != Ref{ID: id}) {
			t.Errorf("the ID %q became %s, %v", s, ref, err)
		}
		if again, err := ParseRef(ref.String()); again != ref || err != nil || url.QueryEscape(ref.String()) != ref.String() {
			t.Errorf("%s became %s, %v", ref, again, err)
		}
	})
}
