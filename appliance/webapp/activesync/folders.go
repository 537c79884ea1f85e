package activesync

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/webapp/activesync/devices"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/mailstore"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/rows"
)

// The classes of items.
const (
	mailClass     = "Email"
	calendarClass = "Calendar"
	contactsClass = "Contacts"
)

// The types of folders (MS-ASCMD section 2.2.3.186.3).
const (
	genericType         = 1
	inboxType           = 2
	draftsType          = 3
	trashType           = 4
	sentType            = 5
	defaultCalendarType = 8
	defaultContactsType = 9
	mailType            = 12
	calendarType        = 13
	contactsType        = 14
)

// The status codes of the folder commands (MS-ASCMD sections 2.2.3.177.3 to 2.2.3.177.6).
const (
	folderExists    status = 2
	folderIsSpecial status = 3
	folderNotFound  status = 4
	folderNoParent  status = 5
	folderBadKey    status = 9
	folderMalformed status = 10
)

const (
	rootID = "0"
	// hierarchyID names the snapshot of the folder list.
	hierarchyID = "folders"
)

// folder is a mail folder, a calendar or an address book.
type folder struct {
	id, parentID, displayName, class string
	kind                             int
	// name is the path of a mail folder, or the ID of a collection.
	name string
	// stamp changes whenever the list of items may have.
	stamp string
}

func (f *folder) version() string {
	return f.parentID + " " + digest(f.displayName, strconv.Itoa(f.kind))
}

// folders is a list in which parents precede their children.
type folders []*folder

func (all folders) find(matches func(*folder) bool) *folder {
	if i := slices.IndexFunc(all, matches); i >= 0 {
		return all[i]
	}
	return nil
}

func (all folders) byID(id string) *folder {
	return all.find(func(f *folder) bool { return f.id == id })
}

func (all folders) byName(class, name string) *folder {
	return all.find(func(f *folder) bool { return f.class == class && f.name == name })
}

// tree returns a mail folder and its subfolders.
func (all folders) tree(top *folder) folders {
	return slices.DeleteFunc(slices.Clone(all), func(f *folder) bool {
		return f.class != mailClass || !strings.HasPrefix(f.name+"/", top.name+"/")
	})
}

func (all folders) list() (list []listed) {
	for _, f := range all {
		list = append(list, listed{f.id, f.version()})
	}
	return list
}

func mailFolderID(validity uint32) string { return fmt.Sprint("m", mailstore.FolderNumber(validity)) }

func (r *request) listFolders() (all folders, err error) {
	mailFolders, err := r.loadMailFolders()
	if err != nil {
		return nil, err
	}
	labelStamp := digest(fmt.Sprint(r.labels), r.language)

	view := fmt.Sprint(" ", r.now.Format(time.DateOnly), " ", r.version, " ")
	kinds := map[mailstore.SpecialUse]int{mailstore.Drafts: draftsType, mailstore.Trash: trashType, mailstore.Sent: sentType}
	ids := map[string]string{}
	for _, m := range mailFolders {
		if m.NoSelect { // its children are listed with its name in theirs
			continue
		}
		f := &folder{id: mailFolderID(m.UIDValidity), parentID: rootID, displayName: m.Name, class: mailClass, name: m.Name,
			kind: cmp.Or(kinds[m.Use], mailType), stamp: fmt.Sprint(view, m.UIDValidity, m.ModSeq, labelStamp)}
		delete(kinds, m.Use)
		for i, c := range m.Name {
			if c == '/' && ids[m.Name[:i]] != "" {
				f.parentID = ids[m.Name[:i]]
				f.displayName = m.Name[i+1:]
			}
		}
		if m.Name == "INBOX" {
			f.kind = inboxType
			f.displayName = "Inbox"
		}
		ids[m.Name] = f.id
		all = append(all, f)
	}
	collections, err := r.h.Store.Calendars().Collections(r.who.Mailbox)
	for _, c := range collections {
		if f := folderOf(&c); f != nil {
			f.stamp = fmt.Sprint(view, c.Rev)
			all = append(all, f)
		}
	}
	return all, err
}

// folderOf returns nil for a collection that devices do not get, such as a task list.
func folderOf(c *calendars.Collection) *folder {
	f := &folder{id: "c" + digest(string(c.Kind), c.ID), parentID: rootID, displayName: cmp.Or(c.Name, c.ID), name: c.ID}
	hasEvents := len(c.Components) == 0 || slices.Contains(c.Components, "VEVENT")
	switch {
	case c.Kind == calendars.Contacts:
		f.class = contactsClass
		f.kind = contactsType
		if c.ID == calendars.DefaultContacts {
			f.kind = defaultContactsType
		}
	case c.Kind == calendars.Calendar && hasEvents:
		f.class = calendarClass
		f.kind = calendarType
		if c.ID == calendars.DefaultCalendar {
			f.kind = defaultCalendarType
		}
	default:
		return nil
	}
	return f
}

// checkHierarchy returns the given status if the device's folder list is outdated.
func (r *request) checkHierarchy(all folders, ifOutdated status) error {
	s, err := r.openSnapshot(hierarchyID)
	current := &snapshot{entries: map[string]entry{}}
	for _, f := range all {
		current.entries[f.id] = entry{Version: f.version()}
	}
	if err == nil && current.checksum() != s.Checksum {
		return ifOutdated
	}
	return err
}

func (r *request) resumeHierarchy() (*snapshot, error) {
	s, err := r.resume(hierarchyID, r.body.Text("SyncKey"))
	if err == nil {
		err = s.load()
	}
	if errors.Is(err, syncBadKey) {
		return nil, folderBadKey
	}
	return s, err
}

func (f *folder) element(verb string) *wbxml.Node {
	return wbxml.New(verb, wbxml.Text("ServerId", f.id), wbxml.Text("ParentId", f.parentID), wbxml.Text("DisplayName", f.displayName),
		wbxml.Int("Type", f.kind))
}

func (r *request) folderChanges(key string, changes []*wbxml.Node) *wbxml.Node {
	sortByName(changes, "Update", "Delete", "Add")
	list := wbxml.New("Changes", wbxml.Int("Count", len(changes)))
	return r.root(success.element(), wbxml.Text("SyncKey", key), list.Add(changes...))
}

func (r *request) folderSync() (*wbxml.Node, error) {
	if r.deviceID != probeID {
		return r.inTurn(r.syncHierarchy)
	}
	all, err := r.listFolders()
	var changes []*wbxml.Node
	for _, f := range all {
		changes = append(changes, f.element("Add"))
	}
	return r.folderChanges(probeKey, changes), err
}

// syncHierarchy leaves the snapshots of the remaining folders alone, because Gmail starts over with the list on each refresh.
func (r *request) syncHierarchy(all folders) (*wbxml.Node, error) {
	s, err := r.resumeHierarchy()
	if err != nil {
		return nil, err
	}
	var changes []*wbxml.Node
	var deleted []string
	for _, d := range s.compare(all.list()) {
		f := all.byID(d.id)
		if f == nil {
			deleted = append(deleted, d.id)
			continue
		}
		changes = append(changes, f.element(strings.Replace(d.verb, "Change", "Update", 1)))
		s.set(f.id, &entry{Version: f.version()})
	}
	slices.SortFunc(deleted, func(a, b string) int { return depthOf(s, b) - depthOf(s, a) })
	for _, id := range deleted {
		changes = append(changes, wbxml.New("Delete", wbxml.Text("ServerId", id)))
		if err := r.forgetFolder(s, id); err != nil {
			return nil, err
		}
	}
	err = s.commit()
	return r.folderChanges(s.Key, changes), err
}

// depthOf returns the number of a folder's ancestors on the device.
func depthOf(hierarchy *snapshot, id string) (depth int) {
	for ; id != rootID && depth < len(hierarchy.entries); depth++ {
		id, _, _ = strings.Cut(hierarchy.entries[id].Version, " ")
	}
	return depth
}

func (r *request) forgetFolder(hierarchy *snapshot, id string) error {
	hierarchy.set(id, nil)
	delete(r.session.current, id)
	return r.updateRows(func(t *rows.Tx) error { return devices.DeleteRows(t, r.snapshotRows(id)) })
}

// changeFolder performs FolderCreate, FolderUpdate and FolderDelete.
func (r *request) changeFolder() (*wbxml.Node, error) {
	return r.inTurn(func(all folders) (*wbxml.Node, error) {
		s, err := r.resumeHierarchy()
		if err != nil {
			return nil, err
		}
		f := all.byID(r.body.Text("ServerId"))
		var createdID string
		switch {
		case s.givenKey == initialKey:
			err = folderBadKey
		case r.command == "FolderCreate":
			createdID, err = r.createFolder(all, s)
		case f == nil:
			err = folderNotFound
		case r.command == "FolderUpdate":
			err = r.renameFolder(all, s, f)
		default:
			err = r.deleteFolder(all, s, f)
		}
		switch {
		case err == nil:
			err = s.commit()
		case isAny(err, mailstore.ErrExists, calendars.ErrExists):
			err = folderExists
		case isAny(err, mailstore.ErrName, mailstore.ErrTooMany, calendars.ErrTooMany):
			err = folderMalformed
		}
		return r.root(success.element(), wbxml.Text("SyncKey", s.Key), wbxml.Optional("ServerId", createdID)), ifGone(err, folderNotFound)
	})
}

// requestedFolder returns a folder of the given type with the name and the parent in the request.
func (r *request) requestedFolder(all folders, kind int) (f *folder, err error) {
	f = &folder{parentID: r.body.Text("ParentId"), displayName: oneLine(r.body.Text("DisplayName")), kind: kind}
	f.name = f.displayName
	parent := all.byID(f.parentID)
	switch {
	case f.displayName == "":
		return nil, folderMalformed
	case parent == nil && f.parentID != rootID:
		return nil, folderNoParent
	case kind != mailType:
		return f, nil
	case parent != nil && parent.class == mailClass:
		f.name = parent.name + "/" + f.name
	}
	f.name, err = mailstore.FolderName(f.name)
	return f, err
}

func (r *request) createFolder(all folders, hierarchy *snapshot) (id string, err error) {
	kind := r.body.Int("Type", 0)
	if kind == genericType {
		kind = mailType
	}
	f, err := r.requestedFolder(all, kind)
	if err != nil {
		return "", err
	}
	c := calendars.Collection{ID: digest(r.deviceID, hierarchy.givenKey, f.name), Name: f.name, Kind: calendars.Contacts}
	switch kind {
	case mailType:
		f.class = mailClass
		err = r.mail.CreateFolder(r.ctx, f.name)
	case calendarType, contactsType:
		if kind == calendarType {
			c.Kind = calendars.Calendar
			c.Components = []string{"VEVENT"}
		}
		f.class = folderOf(&c).class
		f.name = c.ID
		err = r.h.Store.Calendars().Make(r.ctx, r.who.Mailbox, c)
	default:
		return "", folderMalformed
	}
	isRepeat := hierarchy.isRetry && isAny(err, mailstore.ErrExists, calendars.ErrExists)
	if err != nil && !isRepeat {
		return "", err
	}
	if all, err = r.listFolders(); err != nil {
		return "", err
	}
	created := all.byName(f.class, f.name)
	if created == nil || hierarchy.get(created.id) != nil {
		return "", folderExists
	}
	hierarchy.set(created.id, &entry{Version: f.version()})
	return created.id, nil
}

func (r *request) renameFolder(all folders, hierarchy *snapshot, f *folder) error {
	to, err := r.requestedFolder(all, f.kind)
	if err != nil {
		return err
	}
	hierarchy.set(f.id, &entry{Version: to.version()})
	switch {
	case f.class != mailClass:
		return r.h.Store.Calendars().Change(r.ctx, r.who.Mailbox, f.name, func(c *calendars.Collection) error {
			c.Name = to.displayName
			return nil
		})
	case f.kind != mailType:
		return folderExists // which also stands for a special folder here
	case f.name == to.name:
		return nil
	}
	return r.mail.RenameFolder(r.ctx, f.name, to.name)
}

// deleteFolder moves a mail folder into Trash, or deletes it if it is there.
func (r *request) deleteFolder(all folders, hierarchy *snapshot, f *folder) error {
	if f.kind < mailType {
		return folderIsSpecial
	}
	if f.class != mailClass {
		if err := r.h.Store.Calendars().Drop(r.ctx, r.who.Mailbox, f.name); err != nil {
			return err
		}
		return r.forgetFolder(hierarchy, f.id)
	}
	trash := cmp.Or(all.find(func(f *folder) bool { return f.kind == trashType }), &folder{name: mailstore.Trash.Folder()})
	isInTrash := slices.Contains(all.tree(trash), f)
	// A retry finds the folder in Trash too, but the device does not know that.
	isPermanent := isInTrash && hierarchy.entries[f.id].Version == f.version()
	if !isInTrash {
		name := trash.name + "/" + path.Base(f.name)
		for n := 2; all.byName(mailClass, name) != nil; n++ {
			name = fmt.Sprintf("%s/%s (%d)", trash.name, path.Base(f.name), n)
		}
		if err := r.mail.RenameFolder(r.ctx, f.name, name); err != nil {
			return err
		}
	}
	for _, gone := range slices.Backward(all.tree(f)) {
		if isPermanent {
			if err := r.mail.DeleteFolder(r.ctx, gone.name); err != nil {
				return err
			}
		}
		if err := r.forgetFolder(hierarchy, gone.id); err != nil {
			return err
		}
	}
	return nil
}
