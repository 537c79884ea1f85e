package calendars

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// A UID in a file does not identify an entry: some programs count from 0 in every file, or always write the same UID. An entry whose
// UID belongs to an unrelated one is stored under an alternate UID. That depends only on the entry, so a repeated import finds it.

// counterUID matches UIDs such as "0@default" and "event-12".
var counterUID = regexp.MustCompile(`^(\d{1,5}|[^\d@]*\d{1,3})(@|$)`)

// traits has checksums of the properties by which an event or task is recognized. A missing property is 0.
type traits struct {
	kind, title, day, created, organizer, sequence uint32
	isRedacted, isOccurrence                       bool
}

func traitsOf(o *ical.Component) traits {
	sum := func(s string) uint32 { return crc32.ChecksumIEEE([]byte(strings.ToLower(strings.TrimSpace(s)))) }
	events := o.Events()
	series := slices.IndexFunc(events, func(e *ical.Component) bool { return e.Get("RECURRENCE-ID") == nil })
	e := events[max(0, series)]
	day, _, _ := strings.Cut(cmp.Or(e.Value("DTSTART"), e.Value("DUE")), "T")
	t := traits{kind: sum(e.Name), title: sum(e.Text("SUMMARY")), day: sum(day), created: sum(e.Value("CREATED")),
		sequence: sum(strings.TrimLeft(e.Value("SEQUENCE"), "0")), isRedacted: o.IsRedacted(), isOccurrence: series < 0}
	if e.Get("ATTENDEE") != nil {
		t.organizer = sum(ical.Address(e.Get("ORGANIZER")))
	}
	return t
}

// isSameEntry reports whether two objects with one UID are versions of the same entry. Any one sign may be chance, so it takes two.
func isSameEntry(uid string, a, b traits) bool {
	signs := 0
	for _, isSign := range []bool{
		!counterUID.MatchString(uid),
		a.title == b.title || a.isRedacted || b.isRedacted,
		a.day == b.day || a.isOccurrence || b.isOccurrence,
		a.sequence != b.sequence || a.created != 0 && a.created == b.created,
		a.organizer != 0 && a.organizer == b.organizer,
	} {
		if isSign {
			signs++
		}
	}
	return a.kind == b.kind && signs >= 2
}

// alternateUID must not change, or files that were imported before would be duplicated.
func (t traits) alternateUID(uid string) string {
	return hash(fmt.Sprintln(uid, t.kind, t.title, t.day))
}

// SeenEntries is the set of the events and tasks of one upload. Google exports a meeting with each calendar that shows it.
type SeenEntries map[string]traits

// Add adds a calendar object, unless the set has a version of the same entry. It reports whether the object is new.
func (s SeenEntries) Add(o *ical.Component) bool {
	uid, t := uidOf(o), traitsOf(o)
	key := hash(uid)
	if first, ok := s[key]; ok && !isSameEntry(uid, first, t) {
		key = t.alternateUID(uid)
	}
	_, isSeen := s[key]
	if !isSeen {
		s[key] = t
	}
	return !isSeen
}

// assignUID gives an object from a file its alternate UID if that is necessary, and returns the name for storing it as a new object.
// wasMerged is true if a Migration has stored this very version under its own UID.
func assignUID(r rows.Reader, m mesh.MailboxID, o *ical.Component, wasMerged bool) (name string, err error) {
	uid, t := uidOf(o), traitsOf(o)
	alternate := t.alternateUID(uid)
	name = arrivedAs(alternate) // it identifies the entry even after the user has changed its title and date
	if _, earlier, _, err := existing(r, m, alternate); err != nil {
		return "", err
	} else if earlier == nil {
		at, stored, old, err := existing(r, m, uid)
		if err != nil || stored == nil || at.Name == name || wasMerged && at.Name == arrivedAs(uid) || isSameEntry(uid, traitsOf(old), t) {
			if t.organizer != 0 { // scheduling relies on the name of a meeting
				name = arrivedAs(uid)
			}
			return name, err
		}
	}
	for _, e := range o.Events() {
		e.Set("UID", alternate)
	}
	return name, nil
}

// assignItemUID is assignUID for an item of a Migration. The name of a contact is "".
func (g *Migration) assignItemUID(x *change, collection string, item *MigrationItem) (name string, err error) {
	r, _, err := get[MigrationRecord](x.t, objectRecords(g.mailbox)+recordID(item.Type.Kind(), item.Key))
	if err != nil {
		return "", err
	} else if item.Type == ContactItem {
		return "", g.assignContactUID(x, collection, item, r.Theirs != "" && r.Theirs == cardDigest(item.data))
	}
	o, err := ical.Parse(item.data)
	if err != nil {
		return "", err
	}
	name, err = assignUID(x.t, g.mailbox, o, r.Theirs != "" && r.Theirs == sourceDigest(o))
	if uid := uidOf(o); uid != item.UID {
		item.Key, item.UID, item.data = uid, uid, o.Bytes()
	}
	return name, err
}

// assignServerItemUID is assignItemUID for an item from a server. It compares the item only when it first arrives. After that the
// record identifies it, however much it changes. An item with an alternate UID has its UID at the server at the start of its key.
func (g *Migration) assignServerItemUID(x *change, collection string, item *MigrationItem) error {
	r, isKnown, err := get[MigrationRecord](x.t, objectRecords(g.mailbox)+recordID(item.Type.Kind(), item.Key))
	switch {
	case err != nil:
		return err
	case isKnown && r.UID != item.UID:
		return item.setUID(r.UID)
	case r.Origin != Origin{}:
		return nil
	}
	sourceUID := item.UID
	if _, err = g.assignItemUID(x, collection, item); item.UID != sourceUID {
		item.Key = sourceUID + "\n" + item.Key
	}
	return err
}

func (i *MigrationItem) setUID(uid string) error {
	if i.UID = uid; i.Type == ContactItem {
		i.data = withUID(i.data, uid)
		return nil
	}
	o, err := ical.Parse(i.data)
	if err != nil {
		return err
	}
	for _, e := range o.Events() {
		e.Set("UID", uid)
	}
	i.data = o.Bytes()
	return nil
}

func (g *Migration) assignContactUID(x *change, book string, item *MigrationItem, wasMerged bool) error {
	uid := hash(item.UID + "\n" + strings.ToLower(item.Title))
	key := strings.TrimSuffix(item.Key, item.UID) + uid
	if earlier, err := g.findContact(x, &MigrationRecord{Key: key, UID: uid, Type: ContactItem, Collection: book}); err != nil {
		return err
	} else if earlier == nil {
		here, err := g.findContact(x, &MigrationRecord{Key: item.Key, UID: item.UID, Type: ContactItem, Collection: book})
		if err != nil || here == nil || wasMerged || isSameContact(item, here.object.Data) {
			return err
		}
	}
	item.Key, item.UID, item.data = key, uid, withUID(item.data, uid)
	return nil
}

// isSameContact reports whether two cards with one UID have the same name or, unless the UID is a counter, share an address, a
// phone number or a member.
func isSameContact(item *MigrationItem, stored []byte) bool {
	card, _ := ical.ParseCard(item.data) // ParseMigrationItem has checked it
	old, _ := ical.ParseCard(stored)
	if name := oneLine(old.Text("FN")); name == "" || strings.EqualFold(name, item.Title) { // an import adds a missing name
		return true
	}
	values := map[string]bool{}
	for _, p := range old.Props {
		if strings.HasSuffix(p.Name, "EMAIL") || strings.HasSuffix(p.Name, "TEL") || strings.HasSuffix(p.Name, "MEMBER") {
			values[strings.ToLower(p.Value)] = p.Value != ""
		}
	}
	return !counterUID.MatchString(item.UID) &&
		slices.ContainsFunc(card.Props, func(p *ical.Property) bool { return values[strings.ToLower(p.Value)] })
}

// isOutdated reports whether the stored object is newer or more complete than the file's version.
func (m *merge) isOutdated() bool {
	if m.data != nil {
		return schedule.IsOlderCopy(m.data, m.here.data) || m.data.IsRedacted() && !m.here.data.IsRedacted()
	}
	revision := func(data []byte) string {
		card, _ := ical.ParseCard(data)
		return strings.NewReplacer("-", "", ":", "").Replace(card.Value("REV"))
	}
	theirs := revision(m.bytes)
	return theirs != "" && theirs < revision(m.here.object.Data)
}

// keepReplaced adds a copy of the stored object to the deleted items, from where it can be restored beside its replacement.
func (m *merge) keepReplaced() error {
	c, o := m.here.collection, *m.here.object
	if _, err := detachCopy(c.Kind, &o, true); err != nil {
		return err
	}
	put(m.t, m.space().deleted("m-"+o.UID), Deleted{c.Kind, c.ID, o, m.now.UTC().Truncate(time.Second)})
	return nil
}
