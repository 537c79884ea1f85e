package calendar

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"posthouse/appliance/users/portal"
	"posthouse/mailstore/calendars"
)

func newNoteOffice(t *testing.T) *office {
	o := newOffice(t)
	o.deps.NoteLists = func(who portal.User) ([]Calendar, error) {
		if _, err := o.store.Collection(who.Mailbox, calendars.DefaultNotes); err != nil {
			return nil, nil
		}
		return []Calendar{{ID: calendars.DefaultNotes, Mine: true, Write: true}}, nil
	}
	return o
}

// onlyNote returns Eva's note, of which there must be exactly one.
func (o *office) onlyNote() *calendars.Object {
	o.Helper()
	var all []*calendars.Object
	err := o.store.Objects(eva.Mailbox, calendars.DefaultNotes, func(x *calendars.Object) bool {
		all = append(all, x)
		return true
	})
	if err != nil || len(all) != 1 {
		o.Fatalf("%d notes, %v", len(all), err)
	}
	return all[0]
}

func noteForm(tag, text string) url.Values {
	return url.Values{"view": {"notes"}, "in": {calendars.DefaultNotes}, "name": {"a.ics"}, "tag": {tag}, "text": {text}}
}

func TestNoteKeepsWhatWasTyped(t *testing.T) {
	o := newNoteOffice(t)
	for range 2 {
		o.post(Path+"/task", noteForm("", "  <p>a\\n;\r\n\r\nb "))
	}
	first := o.onlyNote()
	if page := o.get(notesURL + "&name=a.ics"); !strings.Contains(page, ">\n  &lt;p&gt;a\\n;\n\nb </textarea>") {
		t.Errorf("the text has changed: %s", page)
	}

	wantConflict := func() {
		t.Helper()
		code, page, _ := o.send(Path+"/task", noteForm(first.ETag(), "from an older tab"))
		if code != http.StatusConflict || !strings.Contains(page, "from an older tab") {
			t.Errorf("%d: %s", code, page)
		}
	}
	o.post(Path+"/task", noteForm(first.ETag(), "second"))
	wantConflict()
	o.post(Path+"/task?do=delete", noteForm(o.onlyNote().ETag(), "second"))
	wantConflict()

	if page := o.get(Path + "/deleted"); !strings.Contains(page, "<b>second</b>") {
		t.Errorf("the trash does not name the note: %s", page)
	}
	if page := o.get(o.post(Path+"/deleted", noteForm("", ""))); !strings.Contains(page, ">second</b>") {
		t.Errorf("the note is not restored: %s", page)
	}

	_, page, _ := o.send(Path+"/task", noteForm(o.onlyNote().ETag(), strings.Repeat("x", 1_040_000)))
	if !strings.Contains(alert(page), "at most 1 MB") || len(page) < 1_040_000 {
		t.Errorf("a long note gets %q and %d bytes", alert(page), len(page))
	}
}

func TestNoteOfAnAppKeepsItsProperties(t *testing.T) {
	o := newNoteOffice(t)
	o.post(Path+"/task", noteForm("", "first"))
	const kept = "DTSTART;VALUE=DATE:20270105\r\nDESCRIPTION:one\r\nDESCRIPTION:dvě\r\nCATEGORIES:Work\r\n"
	data := strings.Replace(string(o.onlyNote().Data), "DESCRIPTION:first\r\n", kept, 1)
	if err := (program{serve: o.deps.Program, who: eva}).put(t.Context(), calendars.DefaultNotes, "a.ics", []byte(data), "*"); err != nil {
		t.Fatal(err)
	}

	o.post(Path+"/task?title=Minutes", noteForm(o.onlyNote().ETag(), "one\r\n\r\ndvě"))
	if got := string(o.onlyNote().Data); !strings.Contains(got, kept) || !strings.Contains(o.get(notesURL+"&find=dve"), "Minutes") {
		t.Errorf("the note has changed or is not found:\n%s", got)
	}
}
