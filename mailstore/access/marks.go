package access

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Marks are keywords that only the webmail reads. There is one for each user or folder, so they
// would use up a folder's mailstore.MaxKeywords. Mailbox therefore stores them in rows, but accepts
// and returns them as flags. Callers see no
// difference, except that a Query does not match marks and that they do not change a ModSeq.
const (
	// WrittenByPrefix begins the keyword that records who wrote a message in a shared mailbox. The user's
	// address follows the prefix. All copies of the message in a mailbox have the keyword, because it is
	// stored under their common StableID.
	WrittenByPrefix = "by:"
	// AnsweredByPrefix is like WrittenByPrefix, for the keyword that records who answered a message.
	AnsweredByPrefix = "re:"
	// originPrefix is followed by a UIDVALIDITY. This mark belongs to one message in Trash.
	originPrefix = "$From"
)

// A mailbox move lists all rows, so the marks of neighboring messages share a row.
const (
	userRows   = "user/"   // followed by the hour of the internal date, since 1970
	originRows = "origin/" // followed by the number of the Trash folder, "/" and UID / originsPerRow

	originsPerRow = 256
	// maxMarkRowBytes is reached only if thousands of marked messages have the same date.
	maxMarkRowBytes = 512 << 10
	markRowsPerTx   = 16
)

var errMarkRowFull = errors.New("too many marks in one row")

// OriginFlag returns the keyword that records from which folder a message was moved to Trash. folder
// is that folder's UIDVALIDITY.
func OriginFlag(folder uint32) mailstore.Flag {
	return mailstore.Flag(originPrefix + strconv.FormatUint(uint64(folder), 10))
}

// Origin returns the UIDVALIDITY of the folder from which a message was moved to Trash, or 0 if flags
// contains no OriginFlag.
func Origin(flags []mailstore.Flag) uint32 {
	for _, f := range flags {
		if text, ok := strings.CutPrefix(string(f), originPrefix); ok {
			if n, err := strconv.ParseUint(text, 10, 32); err == nil {
				return uint32(n)
			}
		}
	}
	return 0
}

func isOriginMark(f mailstore.Flag) bool { return Origin([]mailstore.Flag{f}) != 0 }

// splitUserMark returns the prefix and address of a mark that names a user.
func splitUserMark(f mailstore.Flag) (prefix, address string, ok bool) {
	for _, prefix := range []string{WrittenByPrefix, AnsweredByPrefix} {
		if address, ok := strings.CutPrefix(string(f), prefix); ok {
			return prefix, address, strings.Contains(address, "@") && len(f) <= mailstore.MaxKeyword
		}
	}
	return "", "", false
}

func isUserMark(f mailstore.Flag) bool { _, _, ok := splitUserMark(f); return ok }

func isMark(f mailstore.Flag) bool { return isUserMark(f) || isOriginMark(f) }

// filterFlags returns the flags for which keep returns true, in a new slice.
func filterFlags(flags []mailstore.Flag, keep func(mailstore.Flag) bool) (kept []mailstore.Flag) {
	for _, f := range flags {
		if keep(f) {
			kept = append(kept, f)
		}
	}
	return kept
}

// MarkDeps holds what a Store needs to keep marks in a key-value store. Marks are the keywords that
// only the webmail reads: OriginFlag and those that begin with WrittenByPrefix or AnsweredByPrefix.
// They are stored separately because a folder can have only a limited number of IMAP keywords.
type MarkDeps struct {
	// Rows is the key-value store that holds the marks.
	Rows *rows.Store
	// Mail is the store of this office's mailboxes. New registers a callback with it, so New must be
	// called before that store's journal is started.
	Mail *mailstore.Store
	// Location returns where a mailbox's marks are stored in Rows. prefix begins their keys, and space
	// names the lock that rows.Store.Update holds while changing them.
	Location func(mesh.MailboxID) (space, prefix string)
	// Bind identifies the user who currently has an address, and returns that binding as JSON. The
	// binding is stored with a mark, so that Follow can find the user after a rename.
	Bind func(address string) json.RawMessage
	// Follow returns the current address of the user named in a mark, given the mark's address and its
	// binding from Bind. Marks therefore survive a rename and never pass to an address's next owner.
	Follow func(address string, binding json.RawMessage) string
	Now    func() time.Time
	Log    *slog.Logger
}

// markRow is the JSON value of a row. Its keys are markKey.entry.
type markRow map[string]markEntry

// markEntry holds the marks of one message.
type markEntry struct {
	Marks []storedMark `json:"marks"`
	// MissingSince is when the cleanup first failed to find the message, in Unix seconds.
	MissingSince int64 `json:"missing,omitempty"`
}

type storedMark struct {
	Flag    mailstore.Flag  `json:"flag"`
	Binding json.RawMessage `json:"binding,omitempty"`
}

// markKey locates a markEntry.
type markKey struct{ row, entry string }

func userKey(id StableID) markKey {
	return markKey{userRows + strconv.FormatInt(id.received().Unix()/3600, 10), id.String()}
}

// originKey includes the date, because a restored backup may use the UID for another message.
func originKey(f *folder, info *mailstore.Info) markKey {
	return markKey{
		fmt.Sprintf("%s%d/%d", originRows, mailstore.FolderNumber(f.validity), info.UID/originsPerRow),
		fmt.Sprintf("%d/%d", info.UID, info.Received.Unix()),
	}
}

func readMarkRow(r rows.Reader, key string) (markRow, error) {
	row := markRow{}
	value, err := r.Get(key)
	if err == nil && value != nil {
		err = json.Unmarshal(value, &row)
	}
	if err != nil {
		return nil, fmt.Errorf("read marks %s: %w", key, err)
	}
	return row, nil
}

func writeMarkRow(tx *rows.Tx, key string, row markRow) error {
	if len(row) == 0 {
		tx.Delete(key)
		return nil
	}
	value, err := json.Marshal(row)
	tx.Put(key, value)
	return err
}

// flag returns a stored mark with the user's current address.
func (d *MarkDeps) flag(mark storedMark) mailstore.Flag {
	if prefix, address, ok := splitUserMark(mark.Flag); ok && mark.Binding != nil {
		return mailstore.Flag(prefix + strings.ToLower(d.Follow(address, mark.Binding)))
	}
	return mark.Flag
}

// storedMarks returns the marks under a key. A row that cannot be read is logged, so that the
// message can still be shown.
func (f *folder) storedMarks(key markKey) (flags []mailstore.Flag) {
	d := f.mailbox.s.d.Marks
	row, ok := f.markRows[key.row]
	if !ok {
		_, prefix := d.Location(f.mailbox.Box.ID())
		var err error
		if row, err = readMarkRow(d.Rows, prefix+key.row); err != nil {
			d.Log.Warn("could not read the marks of a message", "mailbox", f.mailbox.Box.ID(), "err", err)
		}
		if f.markRows == nil {
			f.markRows = map[string]markRow{}
		}
		f.markRows[key.row] = row
	}
	for _, mark := range row[key.entry].Marks {
		flags = append(flags, d.flag(mark))
	}
	return flags
}

// flagsWithMarks returns a message's flags followed by its marks. If id is zero, marks that name
// users are included only if they are keywords.
func (f *folder) flagsWithMarks(info *mailstore.Info, id StableID) []mailstore.Flag {
	flags := slices.Clip(info.Flags)
	if f.mailbox.s.d.Marks == nil {
		return flags
	}
	if f.Use() == mailstore.Trash {
		if origin := f.storedMarks(originKey(f, info)); len(origin) > 0 {
			flags = append(filterFlags(flags, func(flag mailstore.Flag) bool { return !isOriginMark(flag) }), origin...)
		}
	}
	if !id.IsZero() {
		for _, mark := range f.storedMarks(userKey(id)) {
			if !HasFlag(flags, mark) {
				flags = append(flags, mark)
			}
		}
	}
	return flags
}

// markChange applies a flag operation to the marks under a key.
type markChange struct {
	key   markKey
	op    mailstore.FlagOp
	marks []mailstore.Flag
}

func (d *MarkDeps) apply(row markRow, c markChange) {
	stored := slices.Clone(row[c.key.entry].Marks)
	switch c.op {
	case mailstore.FlagsSet:
		stored = nil
	case mailstore.FlagsRemove:
		stored = slices.DeleteFunc(stored, func(mark storedMark) bool { return HasFlag(c.marks, d.flag(mark)) })
	}
	for _, flag := range c.marks {
		if c.op == mailstore.FlagsRemove || slices.ContainsFunc(stored, func(mark storedMark) bool { return d.flag(mark) == flag }) {
			continue
		}
		if _, address, ok := splitUserMark(flag); ok {
			stored = append(stored, storedMark{flag, d.Bind(address)})
		} else {
			stored = []storedMark{{Flag: flag}} // a message has one origin
		}
	}
	if row[c.key.entry] = (markEntry{Marks: stored}); len(stored) == 0 {
		delete(row, c.key.entry)
	}
}

// changeMarks writes changes to the mailbox's mark rows.
func (m *Mailbox) changeMarks(ctx context.Context, changes []markChange) error {
	d := m.s.d.Marks
	space, prefix := d.Location(m.Box.ID())
	byRow := map[string][]markChange{}
	for _, c := range changes {
		byRow[prefix+c.key.row] = append(byRow[prefix+c.key.row], c)
	}
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(byRow)), markRowsPerTx) {
		err := d.Rows.Update(ctx, space, func(tx *rows.Tx) error {
			for _, key := range keys {
				if err := d.changeRow(tx, key, byRow[key]); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *MarkDeps) changeRow(tx *rows.Tx, key string, changes []markChange) error {
	row, err := readMarkRow(tx, key)
	if err != nil {
		return err
	}
	isNew := len(row) == 0
	for _, c := range changes {
		d.apply(row, c)
	}
	if isNew && len(row) == 0 {
		return nil
	}
	if err := writeMarkRow(tx, key, row); err != nil {
		return err
	}
	value, err := tx.Get(key)
	if len(value) > maxMarkRowBytes {
		return errMarkRowFull
	}
	return err
}

// UserMarkPrefix returns the key prefix of the rows whose marks name users. prefix is that of MarkDeps.Location.
func UserMarkPrefix(prefix string) string { return prefix + userRows }

// MergeUserMarks adds the marks in another office's value of a row to the local row. It removes none, and ignores what
// is not a valid mark for that row.
func MergeUserMarks(tx *rows.Tx, key string, value []byte) error {
	var theirs markRow
	ours, err := readMarkRow(tx, key)
	if err != nil || json.Unmarshal(value, &theirs) != nil {
		return nil // an unreadable row must not keep a mailbox from being handed over
	}
	isChanged := false
	for name, entry := range theirs {
		if id, err := ParseStableID(name); err != nil || !strings.HasSuffix(key, "/"+userKey(id).row) {
			continue
		}
		marks, has := ours[name].Marks, map[mailstore.Flag]bool{}
		for _, mark := range marks {
			has[mark.Flag] = true
		}
		for _, mark := range entry.Marks {
			if isUserMark(mark.Flag) && !has[mark.Flag] {
				marks, has[mark.Flag], isChanged = append(marks, mark), true, true
				ours[name] = markEntry{Marks: marks}
			}
		}
	}
	if value, err = json.Marshal(ours); isChanged && err == nil && len(value) <= maxMarkRowBytes {
		tx.Put(key, value)
	}
	return err
}

// markChanges returns the changes that apply the marks among flags to one message.
func (m *Mailbox) markChanges(f *folder, info *mailstore.Info, op mailstore.FlagOp, flags []mailstore.Flag,
) (changes []markChange, err error) {
	if marks := filterFlags(flags, isOriginMark); f.Use() == mailstore.Trash && (len(marks) > 0 || op == mailstore.FlagsSet) {
		changes = append(changes, markChange{originKey(f, info), op, marks})
	}
	if marks := filterFlags(flags, isUserMark); len(marks) > 0 || op == mailstore.FlagsSet {
		id := m.stableID(f, info)
		if id.IsZero() {
			return nil, fmt.Errorf("mark message %s: it cannot be read", f.id(info.UID))
		}
		changes = append(changes, markChange{userKey(id), op, marks})
	}
	return changes, nil
}

// divertMarks applies the marks among flags to the rows of some messages, and returns the flags that
// remain to be applied as keywords. Marks that cannot be added to rows, for example on a full disk,
// remain. So do marks that are being removed, because a message may have them as keywords.
func (m *Mailbox) divertMarks(ctx context.Context, f *folder, uids []mailstore.UID, op mailstore.FlagOp, flags []mailstore.Flag,
) ([]mailstore.Flag, error) {
	if m.s.d.Marks == nil || op != mailstore.FlagsSet && !slices.ContainsFunc(flags, isMark) {
		return flags, nil
	}
	infos, err := f.Infos(uids)
	var changes []markChange
	for i := 0; i < len(infos) && err == nil; i++ {
		var more []markChange
		more, err = m.markChanges(f, &infos[i], op, flags)
		changes = append(changes, more...)
	}
	if err == nil {
		err = m.changeMarks(ctx, changes)
	}
	switch {
	case op == mailstore.FlagsAdd && err != nil:
		return flags, nil
	case errors.Is(err, rows.ErrHeld):
		return nil, mailstore.ErrNotHome
	case op == mailstore.FlagsRemove:
		return flags, err
	}
	return filterFlags(flags, func(flag mailstore.Flag) bool { return !isMark(flag) }), err
}

// divertNewMarks stores the user marks of a message that is about to be added, and removes them from
// its flags. If they cannot be stored in rows, they remain keywords.
func (m *Mailbox) divertNewMarks(ctx context.Context, a *mailstore.AppendMessage) {
	marks := filterFlags(a.Flags, isUserMark)
	if m.s.d.Marks == nil || len(marks) == 0 {
		return
	}
	if a.Received.IsZero() {
		a.Received = m.s.d.Marks.Now()
	}
	id, err := computeStableID(a.Received, a.Draft)
	if err == nil && m.changeMarks(ctx, []markChange{{userKey(id), mailstore.FlagsAdd, marks}}) == nil {
		a.Flags = filterFlags(a.Flags, func(flag mailstore.Flag) bool { return !isUserMark(flag) })
	}
}
