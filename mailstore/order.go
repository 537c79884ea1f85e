package mailstore

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// maxPointReads is the largest number of messages that are read from their rows one by one instead
// of loading the folder.
const maxPointReads = 256

// orderEntry is a message's position in a sortOrder. The key is split so that an entry takes 12
// bytes instead of 16.
type orderEntry struct {
	high int32
	low  uint32
	uid  UID
}

func newOrderEntry(key int64, uid UID) orderEntry {
	return orderEntry{int32(key >> 32), uint32(key), uid}
}

func (e orderEntry) key() int64 { return int64(e.high)<<32 | int64(e.low) }

func compareEntries(a, b orderEntry) int {
	return cmp.Or(cmp.Compare(a.key(), b.key()), cmp.Compare(a.uid, b.uid))
}

func dateEntry(m *msg) orderEntry   { return newOrderEntry(m.received, m.uid) }
func recordEntry(m *msg) orderEntry { return newOrderEntry(int64(m.seq), m.uid) }

// sortOrder lists a folder's messages by a key and then by UID. It is built on first use; until
// then, changes are ignored. A change costs time in proportion to its distance from the end, where
// the newest messages are. Mailbox.mu guards it.
type sortOrder struct {
	isBuilt bool
	entries []orderEntry
	added   []orderEntry // not yet merged into entries
}

func (o *sortOrder) build(msgs []msg, entry func(*msg) orderEntry) {
	if o.isBuilt {
		return
	}
	o.isBuilt, o.entries = true, make([]orderEntry, len(msgs))
	for i := range msgs {
		o.entries[i] = entry(&msgs[i])
	}
	slices.SortFunc(o.entries, compareEntries)
}

func (o *sortOrder) add(e orderEntry) {
	if o.isBuilt {
		o.added = append(o.added, e)
	}
}

// sorted returns all entries in ascending order.
func (o *sortOrder) sorted() []orderEntry {
	slices.SortFunc(o.added, compareEntries)
	old := len(o.entries) - 1
	o.entries = append(o.entries, o.added...)
	for i, e := range slices.Backward(o.added) {
		for ; old >= 0 && compareEntries(o.entries[old], e) > 0; old-- {
			o.entries[old+i+1] = o.entries[old]
		}
		o.entries[old+i+1] = e
	}
	o.added = nil
	return o.entries
}

// remove removes the messages with the given UIDs, which must be in f.
func (o *sortOrder) remove(f *Folder, uids []UID, entry func(*msg) orderEntry) {
	if !o.isBuilt {
		return
	}
	removed := make([]orderEntry, len(uids))
	for n, uid := range uids {
		i, _ := f.find(uid)
		removed[n] = entry(&f.msgs[i])
	}
	slices.SortFunc(removed, compareEntries)
	first, _ := slices.BinarySearchFunc(o.sorted(), removed[0], compareEntries)
	rest := o.entries[:first]
	for _, e := range o.entries[first:] {
		if len(removed) > 0 && e == removed[0] {
			removed = removed[1:]
		} else {
			rest = append(rest, e)
		}
	}
	o.entries = rest
}

// ListBefore returns up to limit messages, newest first by internal date and then by UID. It starts
// after the given position in that order, so passing the date and UID of the last result returns
// the next page. With UID 0, it starts at the first message received before the date.
func (f *Folder) ListBefore(received time.Time, uid UID, limit int) ([]Info, error) {
	if err := f.lockLoaded(); err != nil {
		return nil, err
	}
	defer f.mb.mu.Unlock()
	f.byDate.build(f.msgs, dateEntry)
	entries := f.byDate.sorted()
	end, _ := slices.BinarySearchFunc(entries, newOrderEntry(received.Unix(), uid), compareEntries)
	infos := make([]Info, 0, min(end, limit))
	for _, e := range slices.Backward(entries[max(0, end-limit):end]) {
		i, _ := f.find(e.uid)
		infos = append(infos, f.info(&f.msgs[i]))
	}
	return infos, nil
}

// RecordUID is the UID of one copy of the message in a log record; see Info.Record.
type RecordUID struct {
	Record uint64
	UID    UID
}

// lockByRecord takes mb.mu, unless it fails, and returns the messages in the order of their
// records. That order stays in memory when the folder is unloaded, so only the first call loads it.
func (f *Folder) lockByRecord() ([]orderEntry, error) {
	if err := f.lock(); err != nil {
		return nil, err
	}
	if !f.byRecord.isBuilt && f.messages > 0 {
		f.mb.mu.Unlock()
		if err := f.lockLoaded(); err != nil {
			return nil, err
		}
	}
	f.byRecord.build(f.msgs, recordEntry)
	return f.byRecord.sorted(), nil
}

// FindRecords returns the folder's copies of the messages in the given log records.
func (f *Folder) FindRecords(records []uint64) (found []RecordUID, err error) {
	entries, err := f.lockByRecord()
	if err != nil {
		return nil, err
	}
	defer f.mb.mu.Unlock()
	for _, record := range records {
		i, _ := slices.BinarySearchFunc(entries, newOrderEntry(int64(record), 0), compareEntries)
		for ; i < len(entries) && uint64(entries[i].key()) == record; i++ {
			found = append(found, RecordUID{record, entries[i].uid})
		}
	}
	return found, nil
}

// LastRecords returns the messages in the log record first and in later ones, in the order of their
// records. If there are more than limit, it returns the last ones.
func (f *Folder) LastRecords(first uint64, limit int) (found []RecordUID, err error) {
	entries, err := f.lockByRecord()
	if err != nil {
		return nil, err
	}
	defer f.mb.mu.Unlock()
	i, _ := slices.BinarySearchFunc(entries, newOrderEntry(int64(first), 0), compareEntries)
	for _, e := range entries[max(i, len(entries)-limit):] {
		found = append(found, RecordUID{uint64(e.key()), e.uid})
	}
	return found, nil
}

// visit calls use, under mb.mu, with those of the messages that exist. uids ascend. If the folder is not loaded, a few messages
// are read from their rows, so that a conversation does not load every folder that it spans.
func (f *Folder) visit(uids []UID, use func(*msg)) error {
	if err := f.lock(); err != nil {
		return err
	}
	// The view has all rows of a folder that is not loaded, except those in addedUnindexed.
	if mod := f.mod; !f.loaded && len(f.addedUnindexed) == 0 && len(uids) <= maxPointReads {
		f.mb.mu.Unlock()
		msgs, err := f.readRows(uids)
		if err != nil {
			return fmt.Errorf("read messages of %s: %w", f.mb.id, err)
		}
		if err := f.lock(); err != nil {
			return err
		}
		if f.mod == mod {
			defer f.mb.mu.Unlock()
			for i := range msgs {
				use(&msgs[i])
			}
			return nil
		}
	}
	f.mb.mu.Unlock()
	if err := f.lockLoaded(); err != nil {
		return err
	}
	defer f.mb.mu.Unlock()
	for m := range f.each(uids) {
		use(m)
	}
	return nil
}

func (f *Folder) readRows(uids []UID) (msgs []msg, err error) {
	for _, uid := range uids {
		row, ok, err := f.mb.s.j.View().Get(messageKey(f.mb.id, f.id, uid))
		if err != nil {
			return nil, err
		}
		if !ok {
			continue
		}
		var m msg
		if err := m.parse(uid, row); err != nil {
			return nil, err
		}
		msgs = append(msgs, m)
	}
	return msgs, nil
}
