package access

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"posthouse/mailstore"
)

// Entry describes a message without its content. Entries are cheap to list, because no message has to
// be read.
type Entry struct {
	ID ID `json:"ID"`
	// StableID identifies the message across moves. It is zero in the results of SearchIDs.
	StableID StableID `json:"StableID,omitzero"`
	Folder   string   `json:"Folder"` // folder name
	// Flags lists the message's flags. If StableID is zero, the list may lack the keywords that record
	// who wrote or answered the message (see WrittenByPrefix).
	Flags []mailstore.Flag `json:"Flags,omitempty"`
}

// HasFlag reports whether the message has the flag.
func (e *Entry) HasFlag(f mailstore.Flag) bool { return HasFlag(e.Flags, f) }

// Ref returns a reference to the message.
func (e *Entry) Ref() Ref { return Ref{e.ID, e.StableID} }

// Entry returns the message's IDs, folder and flags.
func (m *Message) Entry() Entry { return Entry{m.ID, m.StableID, m.Folder, m.Flags} }

func (f *folder) entry(info *mailstore.Info, id StableID) Entry {
	return Entry{f.id(info.UID), id, f.name, f.flagsWithMarks(info, id)}
}

// Locate finds the messages that refs refer to. See Mail.Locate.
func (m *Mailbox) Locate(ctx context.Context, refs []Ref) ([][]Entry, error) {
	folders, err := m.allFolders()
	if err != nil {
		return nil, err
	}
	return m.locate(ctx, refs, folders)
}

// locate implements Locate for the given folders, which are in order of preference.
func (m *Mailbox) locate(ctx context.Context, refs []Ref, folders []*folder) ([][]Entry, error) {
	found := make([][]Entry, len(refs))
	var moved []int // indexes of the refs whose message is not where they say
	for i, ref := range refs {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if n := slices.IndexFunc(folders, func(f *folder) bool { return f.validity == ref.ID.Folder }); n >= 0 {
			f := folders[n]
			infos, err := f.Infos([]mailstore.UID{ref.ID.UID})
			if err != nil && !errors.Is(err, mailstore.ErrNoFolder) {
				return nil, err
			}
			if len(infos) > 0 && ref.mayBe(&infos[0]) {
				// If the message cannot be read, its date and size decide, so that it can still be deleted.
				if id := m.stableID(f, &infos[0]); id == ref.StableID || id.IsZero() || ref.StableID.IsZero() {
					found[i] = []Entry{f.entry(&infos[0], id)}
					continue
				}
			}
		}
		if !ref.StableID.IsZero() {
			moved = append(moved, i)
		}
	}
	wanted := make([]StableID, len(moved))
	for n, i := range moved {
		wanted[n] = refs[i].StableID
	}
	copies, err := m.findByStableID(ctx, wanted, folders)
	for _, i := range moved {
		found[i] = preferFolder(copies[refs[i].StableID], refs[i].ID)
	}
	return found, err
}

// preferFolder returns the entries with those in the same folder as id first.
func preferFolder(entries []Entry, id ID) []Entry {
	rank := func(e Entry) int {
		if mailstore.SameFolder(e.ID.Folder, id.Folder) {
			return 0
		}
		return 1
	}
	return slices.SortedStableFunc(slices.Values(entries), func(a, b Entry) int { return cmp.Compare(rank(a), rank(b)) })
}

// mayBe reports whether a message's date and size fit the Ref.
func (r Ref) mayBe(info *mailstore.Info) bool { return r.StableID.IsZero() || r.StableID.matches(info) }

// findByStableID returns all copies of the given messages, in the order of the folders and newest
// first within a folder. It examines only messages with the right date and size.
func (m *Mailbox) findByStableID(ctx context.Context, ids []StableID, folders []*folder) (map[StableID][]Entry, error) {
	byDate := map[time.Time][]StableID{}
	for _, id := range ids {
		byDate[id.received()] = append(byDate[id.received()], id)
	}
	copies := map[StableID][]Entry{}
	for _, f := range folders {
		for received, ids := range byDate {
			for x, err := range newestFirst([]*folder{f}, received, received.Add(time.Second)) {
				if err = cmp.Or(err, context.Cause(ctx)); err != nil {
					return nil, err
				}
				if !slices.ContainsFunc(ids, func(id StableID) bool { return id.matches(x.info) }) {
					continue
				}
				if id := m.stableID(f, x.info); slices.Contains(ids, id) {
					copies[id] = append(copies[id], f.entry(x.info, id))
				}
			}
		}
	}
	return copies, nil
}
