package access

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"

	"posthouse/mailstore"
	"posthouse/mailstore/labels"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

var rpcChangeLabel = rpc[labels.Label, labels.Label]{"change-label"}

// labelSpace is the space of a mailbox's settings, whose rows every release moves, replicates and restores.
func labelSpace(m mesh.MailboxID) string { return "rules/" + m.String() + "/" }

// LabelsKey returns the key of the row that holds a mailbox's labels.Set, as JSON.
func LabelsKey(m mesh.MailboxID) string { return labelSpace(m) + "webmail/labels" }

// DecodeLabels returns what is valid in a value of that row. Without its entry, a label is still shown by its keyword.
func DecodeLabels(value []byte) labels.Set {
	const maxBytes = 512 << 10
	var set labels.Set
	if len(value) > maxBytes || json.Unmarshal(value, &set) != nil {
		return nil
	}
	return labels.Merge(set)
}

// StoredLabels returns the labels that users have named, colored or deleted in a mailbox.
func StoredLabels(r rows.Reader, m mesh.MailboxID) (labels.Set, error) {
	value, err := r.Get(LabelsKey(m))
	return DecodeLabels(value), err
}

// MergeLabels adds labels to those of a mailbox. They replace those with the same keywords only if isNewer is set.
func MergeLabels(tx *rows.Tx, m mesh.MailboxID, added labels.Set, isNewer bool) error {
	stored, err := StoredLabels(tx, m)
	if err != nil {
		return err
	}

	merged := labels.Merge(stored, added)
	if isNewer {
		merged = labels.Merge(added, stored)
	}
	if slices.Equal(merged, stored) {
		return nil
	}

	value, err := json.Marshal(merged)
	tx.Put(LabelsKey(m), value)
	return err
}

// OwnLabels returns the labels of the first mailbox in a result of Mail.Folders.
func OwnLabels(folders []Folder) labels.Set {
	if len(folders) == 0 {
		return nil
	}
	return folders[0].Labels
}

// attachLabels sets Labels in the first of some folders. Unless they are the whole mailbox, it omits labels that they do not use.
func (m *Mailbox) attachLabels(folders []Folder, isWhole bool) (err error) {
	if len(folders) == 0 {
		return nil
	}

	var stored labels.Set
	if m.s.d.LabelRows != nil {
		stored, err = StoredLabels(m.s.d.LabelRows, m.Box.ID())
	}

	var keywords []mailstore.Flag
	for _, x := range folders {
		if isWhole {
			keywords = append(keywords, keywordsOf(m.Box.Folder(x.Name))...)
		} else { // slower, but granted folders have other names
			keywords = append(keywords, keywordsOf(m.Box.FolderOf(x.UIDValidity))...)
		}
	}
	slices.Sort(keywords)

	folders[0].Labels = stored.Of(slices.Compact(keywords))
	if isWhole {
		folders[0].Labels = labels.Merge(stored, folders[0].Labels)
	}
	return err
}

// keywordsOf returns the keywords that a folder's messages have or once had, given the result of opening it.
func keywordsOf(f *mailstore.Folder, err error) (keywords []mailstore.Flag) {
	if err != nil { // only a name, or deleted meanwhile
		return nil
	}
	for _, keyword := range f.Keywords() {
		keywords = append(keywords, mailstore.Flag(keyword))
	}
	return keywords
}

// ChangeLabel creates, changes or deletes a label. See Mail.ChangeLabel.
func (m *Mailbox) ChangeLabel(ctx context.Context, _ string, l labels.Label) (labels.Label, error) {
	if m.s.d.LabelRows == nil {
		return l, errUnsupported
	}
	if l.IsDeleted { // first, so that the label stays listed if this is interrupted
		if err := m.removeKeyword(ctx, l.Keyword); err != nil {
			return l, err
		}
	}

	err := m.s.d.LabelRows.Update(ctx, labelSpace(m.Box.ID()), func(tx *rows.Tx) error {
		folders, err := m.Folders(ctx)
		if err == nil && !l.IsDeleted {
			l, err = OwnLabels(folders).Prepare(l)
		}
		if err != nil {
			return err
		}
		return MergeLabels(tx, m.Box.ID(), labels.Set{l}, true)
	})
	if errors.Is(err, rows.ErrHeld) {
		return l, mailstore.ErrNotHome
	}
	return l, err
}

// removeKeyword removes a label's keyword from all messages.
func (m *Mailbox) removeKeyword(ctx context.Context, keyword mailstore.Flag) error {
	if !labels.IsUsable(keyword) {
		return labels.ErrInvalid
	}
	folders, err := m.listFolders(ctx)
	if err != nil {
		return err
	}

	var ids []ID
	for _, f := range folders {
		known := keywordsOf(m.Box.Folder(f.Name))
		isComplete := len(known) < mailstore.MaxKeywords // a full folder may not list all keywords of its messages
		if isComplete && !HasFlag(known, keyword) {
			continue
		}
		found, err := m.SearchIDs(ctx, f.Name, Query{WithFlags: []mailstore.Flag{keyword}}, math.MaxInt)
		if err != nil {
			return err
		}
		for _, e := range found {
			ids = append(ids, e.ID)
		}
	}
	return m.SetFlags(ctx, ids, mailstore.FlagsRemove, keyword)
}

// ChangeLabel creates, changes or deletes a label. See Mail.ChangeLabel.
func (c *Client) ChangeLabel(ctx context.Context, _ string, l labels.Label) (labels.Label, error) {
	return rpcChangeLabel.write(ctx, c, l)
}

// ChangeLabel changes a label of the mailbox that has a folder. See Mail.ChangeLabel.
func (j *joined) ChangeLabel(ctx context.Context, folder string, l labels.Label) (labels.Label, error) {
	box, err := j.byFolder(ctx, folder)
	if err != nil {
		return l, err
	}
	return box.ChangeLabel(ctx, box.folder, l)
}

// ChangeLabel implements Mail: it returns ErrForbidden, because labels belong to the whole mailbox.
func (*GrantedMailbox) ChangeLabel(_ context.Context, _ string, l labels.Label) (labels.Label, error) {
	return l, ErrForbidden
}

// ChangeLabel implements Mail: it returns ErrForbidden, because the mailbox is read-only.
func (readOnly) ChangeLabel(_ context.Context, _ string, l labels.Label) (labels.Label, error) {
	return l, ErrForbidden
}
