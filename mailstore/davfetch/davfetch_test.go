package davfetch_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davclient"
	"posthouse/mailstore/davfetch"
)

const colorProperty = "http://apple.com/ns/ical/ calendar-color"

func TestFirstRunAndDryRun(t *testing.T) {
	f := newFixture(t)
	f.old.add("/cal/trips/", "Trips", "VEVENT")
	f.old.add("/cal/personal/", "Anna")
	f.old.add("/cal/1234/", "Reminders", "VTODO")
	f.old.add("/card/a/", "Suppliers")
	f.old.add("/card/b/", "Everyone")
	f.old.collections = append(f.old.collections, davclient.Collection{Href: "/cal/boss/", Name: "Boss", LeftOut: "it belongs to a colleague"})
	photo := card("photo", "Photo", "PHOTO;ENCODING=b:AAAA\r\n AAAA\r\n")
	f.old.objects = map[string]string{
		"/cal/trips/1": event("rome", "Rome"), "/cal/trips/2": event("oslo", "Oslo"), "/cal/trips/3": "nonsense",
		"/cal/trips/4":    event("lunch", "Lunch again"),
		"/cal/personal/1": strings.Replace(event("lunch", "Lunch"), "\r\n", "\r\nMETHOD:REQUEST\r\n", 1),
		"/cal/personal/2": component("VTODO", "tax", "Tax", ""), "/cal/personal/3": component("VJOURNAL", "diary", "Diary", ""),
		"/cal/personal/4": component("VPOLL", "poll", "Secret", "CLASS:PRIVATE\r\n"),
		"/cal/1234/1":     component("VTODO", "milk", "Milk", ""),
		"/card/a/1":       photo, "/card/b/1": photo, "/card/b/2": card("team", "Team", "X-ADDRESSBOOKSERVER-KIND:group\r\n"),
		"/card/b/3": "BEGIN:VCARD\r\nVERSION:3.0\r\nFN:No UID\r\nEND:VCARD\r\n",
		"/card/b/4": card("huge", "Huge", "PHOTO;ENCODING=b:"+strings.Repeat("A", ical.MaxSize)+"\r\n"),
	}
	inventory, err := davfetch.Survey(t.Context(), f.old)
	counts := davfetch.Counts{Events: 3, Tasks: 2, Contacts: 5, Notes: 1}
	if err != nil || inventory.Counts != counts || inventory.Calendars != 3 || inventory.AddressBooks != 2 || len(inventory.LeftOut) != 5 {
		t.Errorf("dry run: %+v, %v", inventory, err)
	}
	for run, fetched := range []int{14, 3} { // only what was not imported is read again
		result := f.sync(davfetch.HoldDeletions)
		f.want("Trips/Rome", "Trips/Oslo", "Calendar/Lunch", "Tasks/Tax", "Tasks/Milk", "Suppliers/Photo", "Contacts/Photo", "Contacts/Team",
			"Contacts/No UID", "Contacts/Huge", "Notes/Diary")
		if result.Here != counts || result.Source != (davfetch.Counts{Events: 4, Tasks: 2, Contacts: 5, Notes: 1}) ||
			result.Added != 11*(1-run) || result.Permanent != 5 || f.old.fetched != fetched {
			t.Errorf("run %d fetched %d: %+v", run, f.old.fetched, result)
		}
		got := reasons(result.LeftOut)
		for i, want := range []string{"Anna/(2027-01-11): only events, tasks", "Boss/: it belongs", "Everyone/Huge: it was imported without",
			"Trips/3: invalid", "Trips/Lunch again (2027-01-11): another item"} {
			if !strings.HasPrefix(got[i], want) {
				t.Errorf("run %d reports %q, want %q", run, got[i], want)
			}
		}
	}
	if got := string(f.find("photo").Data); got != photo {
		t.Errorf("the contact is stored as %q", got)
	}

	// The two copies of a contact are independent.
	suppliers := f.objects()[10]
	f.write(suppliers.collection.ID, suppliers, "")
	f.old.objects["/card/a/1"] = card("photo", "Changed", "")
	if result := f.sync(davfetch.HoldDeletions); result.Conflicts != 1 || f.find("photo").title != "Photo" {
		t.Errorf("%+v", result)
	}
}

func TestCollectionsFollowTheSourceUntilTheUserChangesThem(t *testing.T) {
	f := newFixture(t)
	f.old.add("/cal/default/", "Default")
	f.old.add("/cal/trips/", "Trips")
	f.old.objects["/cal/trips/1"] = event("rome", "Rome")
	change := func(name, color, want string) {
		t.Helper()
		f.old.collections[1].Name, f.old.collections[1].Color = name, color
		f.sync(davfetch.HoldDeletions)
		if c := f.find("rome").collection; c.Name+" "+c.Props[colorProperty] != want {
			t.Errorf("got %+v, want %s", c, want)
		}
	}
	change("Trips", "<b>bad</b>", "Trips ")
	change("Travel", "#112233", "Travel #112233")
	id := f.find("rome").collection.ID
	f.ok(f.store.Change(t.Context(), anna, id, func(c *calendars.Collection) error { c.Name = "Mine"; return nil }))
	change("Journeys", "#445566", "Mine #445566")

	f.ok(f.store.Drop(t.Context(), anna, id))
	f.old.objects["/cal/trips/2"] = event("oslo", "Oslo")
	result := f.sync(davfetch.HoldDeletions)
	f.want()
	if diff := cmp.Diff([]string{"Journeys/Oslo (2027-01-11): it or its collection was deleted here"}, reasons(result.LeftOut)); diff != "" {
		t.Error(diff)
	}

	f.old.add("/cal/new/", "New")
	f.old.move("/cal/trips/2", "/cal/new/")
	f.sync(davfetch.HoldDeletions)
	f.want("New/Oslo")
	id = f.find("oslo").collection.ID
	f.old.move("/cal/new/2", "/cal/default/")
	f.old.collections = f.old.collections[:2]
	if result := f.sync(davfetch.HoldDeletions); result.Moved != 1 || result.Deleted != 0 {
		t.Errorf("%+v", result)
	}
	f.want("Calendar/Oslo")
	if _, err := f.store.Collection(anna, id); !errors.Is(err, calendars.ErrNoCollection) {
		t.Errorf("the collection that is gone at the source: %v", err)
	}
}

func TestConflictKeepsOursAndIsReportedUntilResolved(t *testing.T) {
	f := newFixture(t)
	f.old.add("/cal/default/", "Default")
	f.old.objects["/cal/default/1"] = event("a", "First")
	f.sync(davfetch.HoldDeletions)
	f.write(calendars.DefaultCalendar, f.find("a"), event("a", "Ours"))
	if result := f.sync(davfetch.HoldDeletions); result.Conflicts != 0 {
		t.Errorf("an edit on one side: %+v", result)
	}
	f.old.objects["/cal/default/1"] = event("a", "Theirs")
	for range 2 {
		want := []string{"Default/Theirs (2027-01-11): it was changed on both servers; the version here was kept"}
		if diff := cmp.Diff(want, reasons(f.sync(davfetch.HoldDeletions).LeftOut)); diff != "" {
			t.Error(diff)
		}
	}
	f.want("Calendar/Ours")
	for _, title := range []string{"Ours", "Later"} {
		f.old.objects["/cal/default/1"] = event("a", title)
		if result := f.sync(davfetch.HoldDeletions); result.Conflicts != 0 {
			t.Errorf("%+v", result)
		}
		f.want("Calendar/" + title)
	}
}

func (f *fixture) fillContacts(n int) {
	f.old.add("/card/default/", "Default")
	for i := range n {
		f.old.objects[fmt.Sprint("/card/default/", i)] = card(fmt.Sprint(i), "Name", "")
	}
	f.sync(davfetch.HoldDeletions)
}

func TestManyDeletionsNeedConsent(t *testing.T) {
	for _, c := range []struct {
		name                string
		gone                int
		consent             davfetch.Deletions
		wantHeld, wantAfter int
	}{
		{"ten percent", 60, davfetch.HoldDeletions, 0, 540},
		{"one more, kept", 61, davfetch.KeepDeletions, 61, 600},
		{"more than users' own deletions keep", 550, davfetch.ApplyDeletions, 550, 50},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			f.fillContacts(600)
			for i := range c.gone {
				delete(f.old.objects, fmt.Sprint("/card/default/", i))
			}
			if result := f.sync(davfetch.HoldDeletions); result.HeldDeletions != c.wantHeld || c.wantHeld > 0 && result.Here.Contacts != 600 {
				t.Errorf("%+v", result)
			}
			f.sync(c.consent)
			result := f.sync(davfetch.HoldDeletions)
			restorable, err := f.store.Deleted(anna, calendars.Contacts)
			if result.HeldDeletions != 0 || result.Here.Contacts != c.wantAfter || err != nil || len(restorable) != 600-c.wantAfter {
				t.Errorf("%+v; %d can be restored, %v", result, len(restorable), err)
			}
		})
	}
}

func TestItemThatMovesDuringTheListingIsNotDeleted(t *testing.T) {
	f := newFixture(t)
	f.old.add("/cal/default/", "Default")
	f.old.add("/cal/trips/", "Trips")
	f.old.objects["/cal/trips/1"] = event("rome", "Rome")
	f.sync(davfetch.HoldDeletions)
	requests := 0
	f.old.before = func() error {
		if requests++; requests == 3 {
			f.old.move("/cal/trips/1", "/cal/default/")
		}
		return nil
	}
	if _, err := f.try(davfetch.ApplyDeletions); !errors.Is(err, davfetch.ErrIncomplete) {
		t.Error(err)
	}
	f.want("Trips/Rome")
	f.sync(davfetch.ApplyDeletions)
	f.want("Calendar/Rome")
}

func TestListOfLeftOutItemsIsBounded(t *testing.T) {
	f := newFixture(t)
	f.old.add("/cal/default/", strings.Repeat("long ", 1000))
	for i := range davfetch.MaxLeftOut + 5 {
		f.old.objects[fmt.Sprint("/cal/default/", i)] = "nonsense"
	}
	result := f.sync(davfetch.HoldDeletions)
	if len(result.LeftOut) != davfetch.MaxLeftOut || result.MoreLeftOut != 5 || len(result.LeftOut[0].Collection) > 300 {
		t.Error(len(result.LeftOut), result.MoreLeftOut, result.LeftOut[0])
	}
}
