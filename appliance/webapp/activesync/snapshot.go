package activesync

import (
	"errors"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/part"
	"posthouse/appliance/webapp/activesync/devices"
	"posthouse/appliance/webapp/activesync/items"
	"posthouse/mailstore/rows"
)

// initialKey is the sync key of a device that has nothing.
const initialKey = "0"

// entry describes a device's copy of an item or a folder.
type entry struct {
	Version string         `cbor:"1,keyasint"`
	Fields  items.Baseline `cbor:"2,keyasint,omitempty"`
}

// Versions that no item has.
const (
	// outdated makes the next response carry the item again.
	outdated = ""
	// movedIn stands for an item that the device has moved here. It is still sent as new, but deleted if it is gone by then.
	movedIn = "moved"
)

// header is the main row of a snapshot.
type header struct {
	Key         string `cbor:"1,keyasint"`
	PreviousKey string `cbor:"2,keyasint,omitempty"`
	// Undo has the entries that the last response replaced, and nil for those that it added.
	Undo map[string]*entry `cbor:"3,keyasint,omitempty"`
	// Checksum covers the entries, whose rows a replica or a restore may have from another moment.
	Checksum  uint32   `cbor:"4,keyasint"`
	Options   options  `cbor:"5,keyasint"`
	Supported []string `cbor:"6,keyasint"`
}

// snapshot is what a device has of one folder, or of the folder list. The entries are read only when they are needed.
type snapshot struct {
	header
	r         *request
	prefix    string
	entries   map[string]entry
	nextUndo  map[string]*entry
	dirtyRows map[string]bool

	givenKey     string // by the device
	isRetry      bool   // the last response was lost
	needsNextKey bool
}

// openSnapshot returns a snapshot whose Key is "" if the device has none.
func (r *request) openSnapshot(folderID string) (*snapshot, error) {
	s := &snapshot{r: r, prefix: r.snapshotRows(folderID), nextUndo: map[string]*entry{}, dirtyRows: map[string]bool{}}
	value, err := r.h.Store.Rows().Get(s.prefix)
	if cbor.Unmarshal(value, &s.header) != nil {
		s.header = header{}
	}
	return s, err
}

func (r *request) snapshotRows(folderID string) string {
	return devices.SyncRows(r.who.Mailbox, r.deviceID) + folderID + "/"
}

// resume returns the snapshot that a device's key stands for, or syncBadKey.
func (r *request) resume(folderID, key string) (*snapshot, error) {
	s, err := r.openSnapshot(folderID)
	s.givenKey = strings.Clone(key)
	switch {
	case err != nil:
		return nil, err
	case key == initialKey:
		s.header = header{}
		s.entries = map[string]entry{}
		s.needsNextKey = true
	case key == "" || key != s.Key && key != s.PreviousKey:
		return nil, syncBadKey
	case key == s.PreviousKey:
		if err := s.load(); err != nil {
			return nil, err
		}
		for id, e := range s.Undo {
			s.set(id, e)
		}
		clear(s.nextUndo)
		s.isRetry = true
		s.needsNextKey = true
	}
	return s, nil
}

func (s *snapshot) load() error {
	if s.entries != nil {
		return nil
	}
	s.entries = map[string]entry{}
	err := s.r.h.Store.Rows().Scan(s.prefix, func(key string, value []byte) bool {
		return key == s.prefix || cbor.Unmarshal(value, &s.entries) == nil // which adds to the map
	})
	if err == nil && s.checksum() != s.Checksum {
		return syncBadKey
	}
	return err
}

func (s *snapshot) checksum() (sum uint32) {
	for id, e := range s.entries {
		sum += crc32.ChecksumIEEE([]byte(id + e.Version))
	}
	return sum
}

// rowOf names the row that holds an entry: 256 consecutive messages, or a 256th of the items whose IDs are digests.
func rowOf(id string) string {
	if _, uid, isMessage := strings.Cut(id, "-"); isMessage {
		number, _ := strconv.Atoi(uid) // any row would do
		return "m" + strconv.Itoa(number/256)
	}
	return id[:min(len(id), 2)]
}

// get returns an entry of a loaded snapshot, or nil.
func (s *snapshot) get(id string) *entry {
	if e, ok := s.entries[id]; ok {
		return &e
	}
	return nil
}

// set replaces an entry of a loaded snapshot, or removes it if e is nil.
func (s *snapshot) set(id string, e *entry) {
	old := s.get(id)
	if old == nil && e == nil {
		return
	}
	if _, isRecorded := s.nextUndo[id]; !isRecorded {
		s.nextUndo[id] = old
	}
	delete(s.entries, id)
	if e != nil {
		s.entries[id] = *e
	}
	s.dirtyRows[rowOf(id)] = true
	s.needsNextKey = true
}

// setByDevice is set for a device's own change. If the response is lost, the device may have either version.
func (s *snapshot) setByDevice(id string, e *entry) {
	s.set(id, e)
	if old := s.nextUndo[id]; old != nil && e != nil {
		s.nextUndo[id] = &entry{Version: outdated, Fields: old.Fields.Either(e.Fields)}
	}
}

// commit stores the snapshot under a new key, unless nothing has changed.
func (s *snapshot) commit() (err error) {
	if !s.needsNextKey {
		return nil
	}
	s.PreviousKey = s.givenKey
	s.Undo = s.nextUndo
	if s.Key, err = s.r.randomKey(63); err != nil {
		return err
	}
	return s.write()
}

func (s *snapshot) write() error {
	if s.entries != nil {
		s.Checksum = s.checksum()
	}
	contents := map[string]map[string]entry{}
	for name := range s.dirtyRows {
		contents[name] = map[string]entry{}
	}
	for id, e := range s.entries {
		if row := contents[rowOf(id)]; row != nil {
			row[id] = e
		}
	}
	return s.r.updateRows(func(t *rows.Tx) (err error) {
		if s.givenKey == initialKey {
			err = devices.DeleteRows(t, s.prefix)
		}
		for name, row := range contents {
			t.Delete(s.prefix + name)
			if len(row) > 0 {
				err = errors.Join(err, putRow(t, s.prefix+name, row))
			}
		}
		return errors.Join(err, putRow(t, s.prefix, s.header))
	})
}

func (r *request) updateRows(f func(*rows.Tx) error) error {
	return r.h.Store.Rows().Update(r.ctx, part.SettingsRows(r.who.Mailbox), f)
}

func putRow(t *rows.Tx, key string, value any) error {
	data, err := cbor.Marshal(value)
	t.Put(key, data)
	return err
}

// listed is an item or a folder as the server has it.
type listed struct{ id, version string }

// difference is an item that a device needs to add, change or delete. The verb is the name of the element.
type difference struct{ verb, id string }

// compare returns what turns a loaded snapshot into a list: the additions and changes in the list's order, then the deletions.
func (s *snapshot) compare(list []listed) (all []difference) {
	isListed := make(map[string]bool, len(list))
	for _, item := range list {
		e, isKnown := s.entries[item.id]
		switch {
		case isListed[item.id]:
		case !isKnown || e.Version == movedIn:
			all = append(all, difference{"Add", item.id})
		case e.Version != item.version:
			all = append(all, difference{"Change", item.id})
		}
		isListed[item.id] = true
	}
	for id := range s.entries {
		if !isListed[id] {
			all = append(all, difference{"Delete", id})
		}
	}
	return all
}
