package items

import (
	"errors"
	"maps"
	"testing"

	"posthouse/appliance/webapp/contacts/card"
)

func TestEditingATruncatedNoteKeepsTheRest(t *testing.T) {
	c := converter(V141, "Europe/Prague")
	stored, err := card.Read([]byte(richCard))
	must(t, err)
	item, baseline := c.RenderContact(stored)

	for _, step := range []struct{ edited, want string }{
		{"Much longer tha", "Much longer than the phone wants"},
		{"More tha", "More than the phone wants"},
		{"More t", "More than the phone wants"},
		{"Far more than the phone wants", "Far more than the phone wants"},
		{"Far more", "Far more"},
		{"", ""},
	} {
		before := maps.Clone(baseline)
		edit(t, item, "<Body><Type>1</><Data>"+step.edited+"</></>")
		must(t, c.ApplyContact(stored, item, baseline))
		must(t, c.ApplyContact(stored, item, before.Either(baseline))) // the response was lost
		if got := stored.Contact().Note; got != step.want {
			t.Fatalf("%q: got %q, want %q", step.edited, got, step.want)
		}
	}
}

func TestUnreadableBirthdayIsRefused(t *testing.T) {
	c := converter(V141, "Europe/Prague")
	stored, err := card.Read([]byte(richCard))
	must(t, err)
	item, baseline := c.RenderContact(stored)

	err = c.ApplyContact(stored, edit(t, item, "<Birthday>--06-02</>"), baseline)
	if got := difference(richCard, stored.Bytes()); !errors.Is(err, ErrInvalid) || got != "" {
		t.Errorf("got %v and the change %q", err, got)
	}
}
