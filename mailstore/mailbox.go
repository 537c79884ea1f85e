package mailstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/mesh/panics"
)

// Mailbox is one user's mail. Safe for concurrent use.
type Mailbox struct {
	s    *Store
	id   mesh.MailboxID
	slot int // in Store.recent; Store.mu guards it

	ready chan struct{} // closed when load has ended
	err   error         // of load

	// folderLock is held during a change to the set of folders, from reading it until the record is applied.
	folderLock chan struct{}

	mu             sync.Mutex
	exists         bool
	removing       bool   // its removal is pending
	removals       int    // calls of Store.Remove that are deleting its folders
	counter        uint32 // ID of the newest folder
	base           uint32 // added to the store's epoch; see Store.Create
	reshapes       uint64 // counts changes to the set of folders or subscriptions, for Tracker
	subscribed     map[string]struct{}
	folders        map[uint32]*Folder
	names          map[string]*Folder
	reserved       int64                    // bytes of pending messages
	pendingRecords map[uint64]*recordEffect // by sequence number
	watchers       map[*watcher]struct{}
	lastChange     *journal.Ticket // of the last write
	lastDelivery   *journal.Ticket
}

// recordEffect is what happens in memory when a record of this process is applied.
type recordEffect struct {
	reserved int64      // reserved bytes to release
	folders  [2]*Folder // their pending counts are decremented; may be nil
	result   *result    // may be nil
	shape    bool       // releases Mailbox.folderLock
	done     bool
}

// result is filled in by Apply, for all records of one call.
type result struct {
	gone     bool // the folder no longer exists
	flags    *flagOutcome
	removed  []UID
	source   []UID
	dest     []UID
	validity uint32
	made     *target // a new folder whose first numbers are already reserved
}

func newMailbox(s *Store, id mesh.MailboxID) *Mailbox {
	return &Mailbox{
		s: s, id: id,
		ready:          make(chan struct{}),
		folderLock:     make(chan struct{}, 1),
		subscribed:     map[string]struct{}{},
		folders:        map[uint32]*Folder{},
		names:          map[string]*Folder{},
		pendingRecords: map[uint64]*recordEffect{},
	}
}

func (mb *Mailbox) load() error {
	v := mb.s.j.View()
	row, ok, err := v.Get(boxKey(mb.id))
	if err != nil || !ok {
		return err
	}
	mb.exists = true
	if err := mb.parse(row); err != nil {
		return err
	}
	if mb.s.epoch.Load() == 0 {
		if err := mb.s.loadEpoch(); err != nil {
			return err
		}
	}
	var bad error
	err = v.Scan(folderKey(mb.id, 0)[:18], nil, func(k, row []byte) bool {
		f := &Folder{mb: mb, id: binary.BigEndian.Uint32(k[18:])}
		if bad = f.parse(row); bad != nil {
			return false
		}
		mb.put(f)
		return true
	})
	if err == nil {
		err = bad
	}
	return err
}

func (mb *Mailbox) put(f *Folder) {
	mb.folders[f.id] = f
	mb.names[f.name] = f
}

func (mb *Mailbox) isPresent() bool {
	mb.mu.Lock()
	defer mb.mu.Unlock()
	return mb.exists && !mb.removing
}

// addPending registers a pending record. mb.mu has been held since before its Append.
func (mb *Mailbox) addPending(seq uint64, a *recordEffect) {
	if len(mb.pendingRecords) == 0 {
		mb.s.pin(mb)
	}
	mb.pendingRecords[seq] = a
	mb.reserved += a.reserved
	for _, f := range a.folders {
		if f != nil {
			f.pending++
		}
	}
}

// takePending unregisters a record that is being applied, and returns its result, which is never nil. mb.mu is held.
func (mb *Mailbox) takePending(seq uint64) *result {
	a := mb.pendingRecords[seq]
	if a == nil {
		return &result{}
	}
	mb.undoRecord(seq, a)
	if a.result == nil {
		return &result{}
	}
	return a.result
}

// undoRecord reverses addPending. seq may belong to another record by now, because the log reuses the number of an
// Append that it rejected. mb.mu is held.
func (mb *Mailbox) undoRecord(seq uint64, a *recordEffect) {
	if a.done {
		return
	}
	a.done = true
	if mb.pendingRecords[seq] == a {
		delete(mb.pendingRecords, seq)
		if len(mb.pendingRecords) == 0 {
			mb.s.unpin(mb)
		}
	}
	mb.reserved -= a.reserved
	for _, f := range a.folders {
		if f != nil {
			f.pending--
		}
	}
	if a.shape {
		<-mb.folderLock
	}
}

// ID returns the mailbox's ID.
func (mb *Mailbox) ID() mesh.MailboxID { return mb.id }

// Usage returns messages and bytes of all folders.
func (mb *Mailbox) Usage() (messages, bytes int64) {
	mb.mu.Lock()
	defer mb.mu.Unlock()
	return mb.usage()
}

func (mb *Mailbox) usage() (messages, bytes int64) {
	for _, f := range mb.folders {
		messages += int64(f.messages)
		bytes += f.size
	}
	return messages, bytes
}

// room reports whether size more bytes fit; mb.mu is held.
func (mb *Mailbox) room(size, quota int64) bool {
	if quota <= 0 {
		return true
	}
	_, used := mb.usage()
	return used+mb.reserved+size <= quota
}

// Quota returns the limit in bytes, 0 for none.
func (mb *Mailbox) Quota() int64 {
	if mb.s.opt.Quota == nil {
		return 0
	}
	return mb.s.opt.Quota(mb.id)
}

// Folder opens a folder, or returns ErrNoFolder.
func (mb *Mailbox) Folder(name string) (*Folder, error) {
	name, err := FolderName(name)
	if err != nil {
		return nil, ErrNoFolder
	}
	mb.mu.Lock()
	defer mb.mu.Unlock()
	if f := mb.names[name]; f != nil {
		return f, nil
	}
	return nil, ErrNoFolder
}

// FolderOf opens the folder with a UIDVALIDITY, or returns ErrNoFolder. No two folders of a mailbox ever share one.
func (mb *Mailbox) FolderOf(validity uint32) (*Folder, error) {
	mb.mu.Lock()
	defer mb.mu.Unlock()
	for _, f := range mb.folders {
		if f.validity() == validity {
			return f, nil
		}
	}
	return nil, ErrNoFolder
}

// SameFolder reports whether two UIDVALIDITYs may belong to the same folder of a mailbox, before and after Renew.
func SameFolder(a, b uint32) bool { return FolderNumber(a) == FolderNumber(b) }

// FolderNumber returns the part of a UIDVALIDITY that stays the same when the store is renewed.
func FolderNumber(validity uint32) uint32 { return validity % renewStep }

// ValiditiesPerEpoch is the difference between a folder's UIDVALIDITYs in successive epochs.
const ValiditiesPerEpoch = renewStep

// Folders lists all folders by name, with INBOX first. A subscribed name without a folder is listed with NoSelect.
func (mb *Mailbox) Folders() []FolderInfo {
	mb.mu.Lock()
	defer mb.mu.Unlock()
	all := map[string]*FolderInfo{}
	for n, f := range mb.names {
		all[n] = &FolderInfo{Name: n, Use: f.use}
	}
	for n := range mb.subscribed {
		if all[n] == nil {
			all[n] = &FolderInfo{Name: n, NoSelect: true}
		}
		all[n].Subscribed = true
	}
	for n := range mb.names {
		for p := parent(n); p != ""; p = parent(p) {
			if all[p] == nil {
				all[p] = &FolderInfo{Name: p, NoSelect: true}
			}
			all[p].Children = true
		}
	}
	out := make([]FolderInfo, 0, len(all))
	for _, n := range slices.SortedFunc(maps.Keys(all), compareNames) {
		out = append(out, *all[n])
	}
	return out
}

func compareNames(a, b string) int {
	if (a == inbox) != (b == inbox) {
		if a == inbox {
			return -1
		}
		return 1
	}
	return strings.Compare(a, b)
}

func sortedNames(m map[string]struct{}) []string { return slices.Sorted(maps.Keys(m)) }

// parent returns the name one level up, "" for none.
func parent(name string) string {
	if i := strings.LastIndexByte(name, '/'); i > 0 {
		return name[:i]
	}
	return ""
}

// FolderName returns the stored form of a folder name: in NFC, with a first level of "INBOX" in upper case, and without
// a trailing delimiter, which CREATE allows (RFC 9051 section 6.3.4). It returns ErrName for empty levels, control
// characters, wildcards, invalid UTF-8 and excessive length.
func FolderName(name string) (string, error) {
	if !utf8.ValidString(name) || len(name) > MaxName {
		return "", ErrName
	}
	name = strings.TrimSuffix(norm.NFC.String(name), "/")
	if name == "" || len(name) > MaxName || strings.ContainsAny(name, "*%") {
		return "", ErrName
	}
	for _, r := range name {
		if unicode.IsControl(r) || r == 0x2028 || r == 0x2029 || r == utf8.RuneError {
			return "", ErrName
		}
	}
	levels := strings.Split(name, "/")
	if slices.Contains(levels, "") || len(levels) > MaxLevels {
		return "", ErrName
	}
	if strings.EqualFold(levels[0], inbox) {
		name = inbox + name[len(inbox):]
	}
	return name, nil
}

// lockFolders acquires mb.folderLock.
func (mb *Mailbox) lockFolders(ctx context.Context) error {
	select {
	case mb.folderLock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// changeFolders writes the entries that plan returns, and waits until they are applied. plan runs with mb.mu held,
// before the sequence numbers are known, so it returns a recordEffect for each entry.
func (mb *Mailbox) changeFolders(ctx context.Context, plan func() ([]log.Entry, []*recordEffect, error)) error {
	return mb.reshape(ctx, mb.commit, plan)
}

func (mb *Mailbox) reshape(ctx context.Context, write writer, plan func() ([]log.Entry, []*recordEffect, error)) error {
	defer panics.Abort()
	if err := mb.s.j.AdmitRemoval(ctx, 4096); err != nil {
		return err
	}
	if err := mb.lockFolders(ctx); err != nil {
		return err
	}
	mb.mu.Lock()
	entries, acts, err := plan()
	if err != nil || len(entries) == 0 {
		mb.mu.Unlock()
		<-mb.folderLock
		return err
	}
	acts[len(acts)-1].shape = true
	return write(ctx, entries, acts)
}

func (mb *Mailbox) folderEntry(r folderRecord) log.Entry {
	r.Version, r.Mailbox = recordVersion, mb.id
	return log.Entry{Kind: log.KindFolder, Meta: encode(r)}
}

// missing returns the folders to create so that name and its parents exist.
func (mb *Mailbox) missing(name string, use SpecialUse) (nf []newFolder) {
	id := mb.counter
	levels := strings.Split(name, "/")
	for i := range levels {
		n := strings.Join(levels[:i+1], "/")
		if mb.names[n] != nil {
			continue
		}
		id++
		f := newFolder{ID: id, Name: n}
		if n == name {
			f.Use = use
		}
		nf = append(nf, f)
	}
	return nf
}

// standardUse returns the special use that a name has in a new mailbox, unless another folder has that use.
func (mb *Mailbox) standardUse(name string) SpecialUse {
	for _, x := range standardFolders {
		if x.name != name {
			continue
		}
		for _, f := range mb.folders {
			if f.use == x.use {
				return ""
			}
		}
		return x.use
	}
	return ""
}

// CreateFolder creates a folder and its missing parents (RFC 9051 section 6.3.4). A recreated standard folder regains
// its special use.
func (mb *Mailbox) CreateFolder(ctx context.Context, name string, use SpecialUse) error {
	name, err := FolderName(name)
	if err != nil {
		return err
	}
	if err := mb.mayChange(ctx); err != nil {
		return err
	}
	return mb.changeFolders(ctx, func() ([]log.Entry, []*recordEffect, error) {
		if mb.names[name] != nil {
			return nil, nil, ErrExists
		}
		nf := mb.missing(name, cmp.Or(use, mb.standardUse(name)))
		if len(mb.folders)+len(nf) > MaxFolders {
			return nil, nil, ErrTooMany
		}
		return []log.Entry{mb.folderEntry(folderRecord{Op: opCreate, New: nf})}, []*recordEffect{{}}, nil
	})
}

// DeleteFolder removes a folder with its messages; children stay.
func (mb *Mailbox) DeleteFolder(ctx context.Context, name string) error {
	if err := mb.mayChange(ctx); err != nil {
		return err
	}
	return mb.deleteFolder(ctx, mb.commit, name, mb.s.today())
}

// deleteFolder keeps the messages recoverable from a day on, unless that is 0.
func (mb *Mailbox) deleteFolder(ctx context.Context, write writer, name string, day uint32) error {
	name, err := FolderName(name)
	if err != nil {
		return ErrNoFolder
	}
	if name == inbox {
		return ErrHasInbox
	}
	f, err := mb.Folder(name)
	if err != nil {
		return err
	}
	if err := f.keepLoaded(); err != nil {
		return err
	}
	defer f.unkeepLoaded()
	err = mb.reshape(ctx, write, func() ([]log.Entry, []*recordEffect, error) {
		if mb.names[name] != f {
			return nil, nil, ErrNoFolder
		}
		f.removing = true
		// Expunge its messages first, in records of bounded size.
		entries, acts := f.expunge(f.uids(), true, day, nil)
		return append(entries, mb.folderEntry(folderRecord{Op: opDelete, Folder: f.id})), append(acts, &recordEffect{}), nil
	})
	mb.mu.Lock()
	f.removing = false
	mb.mu.Unlock()
	return err
}

// RenameFolder renames a folder and its children. For INBOX, it moves the messages to the new folder and leaves INBOX
// empty (RFC 9051 section 6.3.6). Subscriptions belong to names and do not change.
func (mb *Mailbox) RenameFolder(ctx context.Context, from, to string) error {
	from, err := FolderName(from)
	if err != nil {
		return ErrNoFolder
	}
	if to, err = FolderName(to); err != nil {
		return err
	}
	if err := mb.mayChange(ctx); err != nil {
		return err
	}
	f, err := mb.Folder(from)
	if err != nil && from == inbox {
		return err
	}
	if from == inbox {
		if err := f.keepLoaded(); err != nil {
			return err
		}
		defer f.unkeepLoaded()
	}
	err = mb.changeFolders(ctx, func() ([]log.Entry, []*recordEffect, error) {
		if mb.names[to] != nil {
			return nil, nil, ErrExists
		}
		if from == inbox {
			nf := mb.missing(to, "")
			if len(mb.folders)+len(nf) > MaxFolders {
				return nil, nil, ErrTooMany
			}
			entries := []log.Entry{mb.folderEntry(folderRecord{Op: opCreate, New: nf})}
			acts := []*recordEffect{{}}
			dest := &target{id: nf[len(nf)-1].ID, next: 1, mod: 2}
			es, as := f.copy(f.uids(), dest, true, nil)
			acts[0].result = &result{made: dest}
			return append(entries, es...), append(acts, as...), nil
		}
		below := 0
		for n := range mb.names {
			if rest, ok := strings.CutPrefix(n, from+"/"); ok {
				below++
				if len(to)+1+len(rest) > MaxName {
					return nil, nil, ErrName
				}
				if mb.names[to+"/"+rest] != nil {
					return nil, nil, ErrExists
				}
			}
		}
		switch {
		case mb.names[from] == nil && below == 0:
			return nil, nil, ErrNoFolder
		case strings.HasPrefix(to, from+"/"):
			return nil, nil, ErrName
		}
		var nf []newFolder
		if p := parent(to); p != "" {
			nf = mb.missing(p, "")
		}
		if len(mb.folders)+len(nf) > MaxFolders {
			return nil, nil, ErrTooMany
		}
		return []log.Entry{mb.folderEntry(folderRecord{Op: opRename, New: nf, From: from, Name: to})}, []*recordEffect{{}}, nil
	})
	if err == nil && from != inbox && mb.s.opt.Renamed != nil && !mb.inTrash(to) {
		mb.s.opt.Renamed(context.WithoutCancel(ctx), mb.id, from, to)
	}
	return err
}

// inTrash reports whether a folder is inside the Trash folder.
func (mb *Mailbox) inTrash(name string) bool {
	mb.mu.Lock()
	defer mb.mu.Unlock()
	for p := parent(name); p != ""; p = parent(p) {
		if f := mb.names[p]; f != nil && f.use == Trash {
			return true
		}
	}
	return false
}

// Subscribe sets or clears the subscription of a name.
func (mb *Mailbox) Subscribe(ctx context.Context, name string, on bool) error {
	name, err := FolderName(name)
	if err != nil {
		return err
	}
	if err := mb.mayChange(ctx); err != nil {
		return err
	}
	return mb.changeFolders(ctx, func() ([]log.Entry, []*recordEffect, error) {
		if _, is := mb.subscribed[name]; is == on {
			return nil, nil, nil
		}
		op := uint8(opUnsubscribe)
		if on {
			op = opSubscribe
			size := len(name)
			for n := range mb.subscribed {
				size += len(n)
			}
			if size > MaxSubscribedBytes {
				return nil, nil, ErrTooMany
			}
		}
		return []log.Entry{mb.folderEntry(folderRecord{Op: op, Name: name})}, []*recordEffect{{}}, nil
	})
}
