package filetransfer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"path"
	"regexp"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/charset"
	"posthouse/appliance/data/filetransfer/archive"
	"posthouse/appliance/webapp/calendar"
	"posthouse/appliance/webapp/contacts/card"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

const (
	// These files are read whole. The limits are those of the Calendar and Contacts pages.
	maxCalendarBytes = 100 << 20
	maxContactsBytes = 32 << 20
	batchItems       = 200
	// seenBytes is the memory of one element of itemImporter.events or contacts.
	seenBytes = 130
)

// itemImporter adds events, tasks and contacts with a calendars.Migration, which notifies nobody.
type itemImporter struct {
	*importer
	migration *calendars.Migration
	events    calendars.SeenEntries
	// contacts has the address book of each UID so far, and under "BOOK/UID" a hash of the card. The UIDs are hashed too.
	contacts map[string]string
	// storedUIDs has the UID under which each contact of the current file is stored, by the UID that readContact gave it.
	storedUIDs map[string]string
}

func (im *importer) importItems(ctx context.Context, sources []*archive.Source, described []*archive.Collection) error {
	x := &itemImporter{importer: im, migration: im.store.Calendars().NewMigration(im.box.ID()), events: calendars.SeenEntries{},
		contacts: map[string]string{}}
	x.migration.ExtendsHorizon, x.migration.IsFromFiles = im.isByAdministrator, true
	if err := x.migration.Check(); errors.Is(err, calendars.ErrRoomImport) {
		for _, source := range sources {
			im.leaveOut(source.Path, "", errNoCollection)
		}
		return nil
	}
	for _, c := range described { // also the empty ones
		if _, err := x.collection(ctx, *c); errors.Is(err, errNoCollection) {
			im.leaveOut(archive.ManifestFile, c.Name, errNoCollection)
		} else if err != nil {
			return err
		}
	}
	for _, source := range sources {
		read := x.importCalendar
		if source.Format == archive.Contacts {
			read = x.importContacts
		}
		err := read(ctx, source)
		if reason, ok := errors.AsType[*apitypes.Error](err); ok {
			im.leaveOut(source.Path, "", reason)
		} else if err != nil {
			return err
		}
		im.advance(source.Files[0].Size)
	}
	if len(x.events) == 0 {
		return nil
	}
	return x.migration.BookRooms(ctx, func(p calendars.RoomProblem) { im.leaveOut(p.Room, p.Title, errNoRoom) })
}

// checkMemory returns errMemory unless the import can hold that many bytes for the current file.
func (x *itemImporter) checkMemory(bytes int64) error {
	if x.listBytes+seenBytes*int64(len(x.events)+len(x.contacts))+bytes > apitypes.MaxImportMemoryBytes {
		return errMemory
	}
	return nil
}

func (x *itemImporter) readWhole(f *archive.File, limit int64) ([]byte, error) {
	if f.Size > limit {
		return nil, errLargeFile
	} else if err := x.checkMemory(2 * f.Size); err != nil { // parsing may copy it
		return nil, err
	}
	data, err := f.Read(limit + 1) // reading to the end verifies the checksum
	if err != nil {
		return nil, errDamaged
	}
	return data, nil
}

func (x *itemImporter) importCalendar(ctx context.Context, source *archive.Source) error {
	data, err := x.readWhole(source.Files[0], maxCalendarBytes)
	if err != nil {
		return err
	} else if encoding, isGuess := charset.Detect(data, ""); encoding != charset.UTF8 || isGuess {
		reserve := func(size int64) error { return x.checkMemory(int64(len(data)) + size) }
		if data, err = charset.ConvertBytes(data, encoding, reserve); err != nil {
			return err
		}
	}
	file, err := ical.ReadFile(data)
	switch {
	case errors.Is(err, ical.ErrTooManyComponents):
		return errLargeFile
	case errors.Is(err, ical.ErrIndexTooLarge):
		return errLargeIndex
	case err != nil:
		return errDamaged
	case x.checkMemory(int64(len(data)+file.IndexBytes+seenBytes*file.Len())) != nil:
		return errMemory
	case strings.TrimSpace(file.Calendar.Value("VERSION")) == "1.0":
		return errOldCalendar
	}
	target := source.Collection
	if target == nil {
		// A file without a name is usually one appointment. Google names the main calendar after its owner.
		name := shorten(cmp.Or(file.Calendar.Text("NAME"), file.Calendar.Text("X-WR-CALNAME")))
		if base := path.Base(source.Path); name == "" && file.Len() > 1 {
			name = shorten(strings.TrimSuffix(base, path.Ext(base)))
		}
		if target = (&archive.Collection{Name: name, Components: []string{"VEVENT"}}); name == "" || strings.EqualFold(name, x.address) {
			target.ID = calendars.DefaultCalendar
		}
	}
	return x.put(ctx, source, *target, func(yield func(calendars.MigrationItem) bool) {
		for entry := range file.Entries() {
			if item, ok := x.readEvent(fmt.Sprintf("%s:%d", source.Path, entry.Line), entry); ok && !yield(item) {
				return
			}
		}
	})
}

func (x *itemImporter) readEvent(place string, entry ical.Entry) (item calendars.MigrationItem, ok bool) {
	switch {
	case entry.Problem == ical.Unsupported || !slices.Contains([]string{"", "PUBLISH", "REQUEST"}, entry.Method):
		x.leaveOut(place, "", errNotEvent)
	case entry.Problem == ical.Duplicate || entry.Problem == "" && !x.events.Add(entry.Object):
		x.leaveOut(place, "", errRepeated)
	case entry.Problem == ical.TooLarge:
		x.leaveOut(place, "", errLargeEntry)
	case entry.Problem != "":
		x.leaveOut(place, "", errEntry)
	default:
		item, err := calendars.ParseMigrationItem(calendars.Calendar, entry.Object.Bytes())
		if err != nil {
			x.leaveOut(place, item.Title, errEntry)
			break
		} else if entry.HasInvalidLines {
			x.leaveOut(place, item.Title, errPartial)
		}
		return item, true
	}
	return item, false
}

func (x *itemImporter) importContacts(ctx context.Context, source *archive.Source) error {
	data, err := x.readWhole(source.Files[0], maxContactsBytes)
	if err != nil {
		return err
	}
	file, err := card.Open(data, card.Options{}, x.now)
	if errors.Is(err, card.ErrMany) || errors.Is(err, card.ErrFileFields) {
		return errLargeFile
	} else if err != nil {
		return errDamaged
	}
	target := cmp.Or(source.Collection, &archive.Collection{ID: calendars.DefaultContacts, Name: "Contacts", IsAddressBook: true})
	x.storedUIDs = map[string]string{}
	members, hasGroups := map[string]string{}, false // members has UIDs by the MemberKey in the file
	cards := func(areGroups bool) iter.Seq[calendars.MigrationItem] {
		return func(yield func(calendars.MigrationItem) bool) {
			for entry := range file.Entries {
				isGroup, key := entry.Err == nil && entry.Card.IsGroup(), ""
				if hasGroups = hasGroups || isGroup; isGroup != areGroups {
					continue
				} else if isGroup {
					entry.Card.RemapMembers(members)
				} else if entry.Err == nil {
					key = strings.Clone(card.MemberKey(entry.Card.UID()))
				}
				item, ok := x.readContact(fmt.Sprintf("%s:%d", source.Path, entry.Line), target.ID, entry)
				if key != "" && members[key] == "" {
					members[key] = item.UID
				}
				if ok && !yield(item) {
					return
				}
			}
		}
	}
	if err := x.put(ctx, source, *target, cards(false)); err != nil || !hasGroups {
		return err
	}
	for key, uid := range members { // groups come last, because their members may have got other UIDs
		members[key] = cmp.Or(x.storedUIDs[uid], uid)
	}
	return x.put(ctx, source, *target, cards(true))
}

func (x *itemImporter) readContact(place, book string, entry card.Entry) (item calendars.MigrationItem, ok bool) {
	if entry.Err != nil {
		x.leaveOut(place, "", errEntry)
		return item, false
	}
	sum := shortHash(entry.Card.Bytes())
	contact := entry.Card.Prepared(sum)
	if earlier := x.contacts[book+"/"+shortHash([]byte(contact.UID()))]; earlier == sum { // Google repeats a contact for each group
		x.update(func(f *apitypes.FileImport) { f.Existing++ })
		return item, false
	} else if earlier != "" {
		contact = contact.Renamed(sum)
	}
	item, err := calendars.ParseMigrationItem(calendars.Contacts, contact.Bytes())
	if err != nil {
		x.leaveOut(place, item.Title, errEntry)
		return item, false
	} else if len(entry.Omitted) > 0 || item.HasLostPhoto {
		x.leaveOut(place, item.Title, errPartial)
	}
	uid := shortHash([]byte(contact.UID()))
	if x.contacts[book+"/"+uid] = sum; x.contacts[uid] == "" {
		x.contacts[uid] = book
	} else if x.contacts[uid] != book {
		item.Key = book + "/" + item.UID
	}
	return item, true
}

func shortHash(data []byte) string {
	sum := sha256.Sum256(data)
	return fmt.Sprintf("%x", sum[:16])
}

// put stores items in batches.
func (x *itemImporter) put(ctx context.Context, source *archive.Source, target archive.Collection,
	items iter.Seq[calendars.MigrationItem]) error {
	var batch []calendars.MigrationItem
	size := 0
	flush := func() error {
		if len(batch) == 0 {
			return ctx.Err()
		}
		if target.ID == "" && !slices.ContainsFunc(batch, func(i calendars.MigrationItem) bool { return i.Type == calendars.EventItem }) {
			target.Components = []string{"VTODO"}
		}
		id, err := x.collection(ctx, target)
		if err != nil {
			return err
		}
		stored := slices.Clone(batch)
		outcomes, err := x.migration.Put(ctx, id, stored)
		for i, outcome := range outcomes {
			if x.count(source, batch[i], outcome); target.IsAddressBook {
				x.storedUIDs[batch[i].UID] = stored[i].UID
			}
		}
		batch, size = nil, 0
		return err
	}
	for item := range items {
		if batch, size = append(batch, item), size+item.SizeBytes(); len(batch) == batchItems || size >= batchBytes {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	return flush()
}

func (x *itemImporter) count(source *archive.Source, item calendars.MigrationItem, outcome calendars.MigrationOutcome) {
	switch outcome {
	case calendars.MigrationConflict, calendars.MigrationDeletedHere:
		x.leaveOut(source.Path, item.Title, errChangedHere)
	case calendars.MigrationOutdated:
		x.leaveOut(source.Path, item.Title, errOutdated)
	case calendars.MigrationFull:
		x.leaveOut(source.Path, item.Title, errNoCollection)
	default:
		x.update(func(f *apitypes.FileImport) {
			if outcome == calendars.MigrationChanged {
				if f.ReplacedCount++; len(f.Replaced) < maxListedItems {
					f.Replaced = append(f.Replaced, shorten(item.Title))
				}
			}
			if outcome != calendars.MigrationAdded && outcome != calendars.MigrationChanged {
				f.Existing++
			} else if item.Type == calendars.ContactItem {
				f.Contacts++
			} else {
				f.Events++
			}
		})
	}
}

var hexColor = regexp.MustCompile(`^#[0-9A-Fa-f]{6,8}$`) // it is stored as XML

// collection returns the ID of the user's counterpart of a collection, which it may create. One without an ID is matched by name.
func (x *itemImporter) collection(ctx context.Context, from archive.Collection) (string, error) {
	store, m := x.store.Calendars(), x.box.ID()
	c := calendars.Collection{ID: "file-" + shortHash([]byte(cmp.Or(from.ID, from.Name))), Kind: calendars.Contacts,
		Name: cmp.Or(shorten(from.Name), looseFolder), Free: from.IsFree}
	if !from.IsAddressBook {
		c.Kind = calendars.Calendar
		c.Components = slices.DeleteFunc([]string{"VEVENT", "VTODO", "VJOURNAL"}, func(kind string) bool {
			return !slices.Contains(from.Components, kind)
		})
	}
	if hexColor.MatchString(from.Color) {
		c.Props = map[string]string{calendar.ColourProperty: from.Color}
	}
	all, err := store.Collections(m)
	if err != nil {
		return "", err
	}
	for _, own := range all {
		isSame := own.ID == from.ID || own.ID == c.ID || from.ID == "" && strings.EqualFold(own.Name, from.Name)
		if isSame && own.Kind == c.Kind && own.Feed == nil {
			return own.ID, nil
		}
	}
	err = store.Make(ctx, m, c)
	if errors.Is(err, calendars.ErrTooMany) || errors.Is(err, calendars.ErrExists) {
		err = errNoCollection
	}
	return c.ID, err
}
