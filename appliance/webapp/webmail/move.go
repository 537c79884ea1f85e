package webmail

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"

	"posthouse/appliance/core/i18n"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// folderKey identifies a folder regardless of its name: by the inbox of its mailbox, which may be a
// shared one, and by its UIDVALIDITY.
type folderKey struct {
	inbox    string
	validity uint32
}

func keyOf(name string, validity uint32) folderKey { return folderKey{inboxOf(name), validity} }

// folderList is the result of access.Mail.Folders.
type folderList []access.Folder

// find returns the folder with the given key, or nil.
func (l folderList) find(key folderKey) *access.Folder {
	for i, f := range l {
		if f.UIDValidity == key.validity && key.validity != 0 && inboxOf(f.Name) == key.inbox {
			return &l[i]
		}
	}
	return nil
}

// named returns the folder with the given name, or the zero value.
func (l folderList) named(name string) access.Folder {
	if i := slices.IndexFunc(l, func(f access.Folder) bool { return f.Name == name }); i >= 0 {
		return l[i]
	}
	return access.Folder{}
}

func (l folderList) isTrash(name string) bool {
	return name == string(mailstore.Trash) ||
		slices.ContainsFunc(l, func(f access.Folder) bool { return f.Name == name && f.Use == mailstore.Trash })
}

// restoreDestination returns the folder that a message was deleted from. A message without that
// mark was deleted from the inbox or by a mail client, and is restored to the inbox.
func (l folderList) restoreDestination(m *access.Entry) string {
	if f := l.find(keyOf(m.Folder, access.Origin(m.Flags))); f != nil && f.Name != m.Folder {
		return f.Name
	}
	return inboxOf(m.Folder)
}

// deletedFrom returns the title of the folder that a message was deleted from, or "".
func (p *readPage) deletedFrom(m *access.Message) string {
	if origin := access.Origin(m.Flags); origin != 0 {
		return p.titles[p.places[keyOf(m.Folder, origin)]]
	}
	return ""
}

// movedBatch records messages that were moved out of one folder.
type movedBatch struct {
	from     folderKey
	fromName string
	toInbox  string           // of the destination's mailbox
	refs     []access.Ref     // at the destination
	marks    []mailstore.Flag // that the move added
}

// asMoved returns the messages as the move left them in a shared mailbox, with no flags other than marks. It returns nil for the
// user's own mailbox, and if their folder is not listed.
func (b *movedBatch) asMoved(folders folderList) (messages []access.Entry) {
	if len(b.refs) == 0 || b.refs[0].ID.SharedNumber == 0 {
		return nil
	}
	f := folders.find(folderKey{b.toInbox, b.refs[0].ID.Folder})
	if f == nil {
		return nil
	}
	for _, ref := range b.refs {
		messages = append(messages, access.Entry{ID: ref.ID, StableID: ref.StableID, Folder: f.Name, Flags: b.marks})
	}
	return messages
}

// applyMove performs one of the moveActions, and describes it in result. It leaves out the messages that
// are at their destination already.
func applyMove(v *request, result *actionResult, action string, sel *selection) error {
	a := moveActions[action]
	destination := func(m *access.Entry) string {
		switch action {
		case "notjunk", "unarchive":
			return inboxOf(m.Folder)
		case "restore":
			return sel.folders.restoreDestination(m)
		}
		return cmp.Or(a.to, v.PostForm.Get("to"))
	}
	title := func(name string) string {
		return folderTitle(v, access.Folder{Name: name, Use: sel.folders.named(name).Use})
	}
	uses := map[string]string{}
	for _, f := range sel.folders {
		uses[f.Name] = string(f.Use)
	}
	messages := slices.DeleteFunc(slices.Clone(sel.messages), func(m access.Entry) bool {
		to := destination(&m)
		return to == m.Folder || to != "" && to == uses[m.Folder]
	})
	if result.Text = a.text; len(messages) == 0 {
		result.Message = v.Lang.Count(len(sel.messages), "%d message is already in “%s”|%d messages are already in “%s”",
			title(sel.messages[0].Folder))
		return nil
	}
	if movesToNewFolder(v.PostForm) {
		if err := v.Mail.CreateFolder(v.Context(), v.PostForm.Get("to")); err != nil {
			return err
		}
	}
	to := destination(&messages[0])
	hasOneDestination := !slices.ContainsFunc(messages, func(m access.Entry) bool { return destination(&m) != to })
	err := moveMessages(v.Context(), v.Mail, result, sel.folders, messages, destination)
	if a.to == "" && action != "notjunk" && hasOneDestination {
		result.Message = v.Lang.Count(result.N, "%d message moved to “%s”|%d messages moved to “%s”", title(to))
	}
	return err
}

// move moves messages to a folder and describes the action in result.
func (s *Webmail) move(ctx context.Context, mail access.Mail, result *actionResult, messages []access.Message, to string) error {
	folders, err := mail.Folders(ctx)
	if err != nil {
		return err
	}
	entries := make([]access.Entry, len(messages))
	for i := range messages {
		entries[i] = messages[i].Entry()
	}
	return moveMessages(ctx, mail, result, folders, entries, func(*access.Entry) string { return to })
}

// moveMessages moves each message to its destination and describes the action in result. The folders must
// have been listed before the move.
func moveMessages(ctx context.Context, mail access.Mail, result *actionResult, folders folderList, messages []access.Entry,
	destination func(*access.Entry) string,
) error {
	batches, err := moveInBatches(ctx, mail, folders, messages, destination)
	for _, batch := range batches {
		result.N += len(batch.refs)
	}
	nextUID := map[folderKey]mailstore.UID{}
	for _, f := range folders {
		nextUID[keyOf(f.Name, f.UIDValidity)] = f.UIDNext
	}
	// A copy that was in its folder before the move is not the message that was moved.
	hasArrivedSince := func(_ access.Ref, m *access.Entry, _ int) bool {
		return m.ID.UID >= nextUID[keyOf(m.Folder, m.ID.Folder)]
	}
	result.undo = func(ctx context.Context, mail access.Mail) error {
		return moveBack(ctx, mail, batches, hasArrivedSince)
	}
	return err
}

// moveBack returns moved messages to their folders, even if the messages have moved again or the
// folders were renamed. It can be repeated after an error.
func moveBack(ctx context.Context, mail access.Mail, batches []movedBatch, accept acceptCopy) error {
	folders, err := mail.Folders(ctx)
	if err != nil {
		return err
	}
	isComplete := true
	for _, batch := range batches {
		to := batch.fromName
		if f := folderList(folders).find(batch.from); f != nil {
			to = f.Name
		}
		if messages := batch.asMoved(folders); len(messages) > 0 && messages[0].Folder != to {
			// Locating them would take a round trip, and a move skips those that are gone.
			back, err := moveBatch(ctx, mail, messages, to, folderList(folders).isTrash(to))
			if err != nil {
				return err
			}
			if len(back.refs) == len(messages) {
				continue
			}
		}
		messages, err := locate(ctx, mail, batch.refs, accept)
		if err != nil {
			return err
		}
		isComplete = isComplete && len(messages) == len(batch.refs)
		messages = slices.DeleteFunc(messages, func(m access.Entry) bool { return m.Folder == to })
		if _, err := moveInBatches(ctx, mail, folders, messages, func(*access.Entry) string { return to }); err != nil {
			return err
		}
	}
	if !isComplete {
		return &userError{http.StatusGone, i18n.Text("Some messages were not moved back because they have since been moved or deleted.")}
	}
	return nil
}

// moveInBatches moves messages with one request for each pair of source and destination.
func moveInBatches(ctx context.Context, mail access.Mail, folders folderList, messages []access.Entry,
	destination func(*access.Entry) string,
) (batches []movedBatch, err error) {
	byRoute := map[[2]string][]access.Entry{}
	for i, m := range messages {
		route := [2]string{m.Folder, destination(&messages[i])}
		byRoute[route] = append(byRoute[route], m)
	}
	for _, route := range slices.SortedFunc(maps.Keys(byRoute), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		batch, err := moveBatch(ctx, mail, byRoute[route], route[1], folders.isTrash(route[1]))
		if err != nil {
			return batches, err
		}
		batches = append(batches, batch)
	}
	return batches, nil
}

// moveBatch moves messages of one folder and updates the marks that say where they were deleted from.
func moveBatch(ctx context.Context, mail access.Mail, messages []access.Entry, to string, isTrash bool) (movedBatch, error) {
	slices.SortFunc(messages, func(a, b access.Entry) int { return cmp.Compare(a.ID.UID, b.ID.UID) }) // the order of the new IDs
	first := messages[0]
	batch := movedBatch{from: keyOf(first.Folder, first.ID.Folder), fromName: first.Folder}
	ids, err := mail.Move(ctx, idsOf(messages), to)
	if err != nil || len(ids) == 0 {
		return batch, err
	}
	if batch.toInbox = inboxOf(to); ids[0].SharedNumber == first.ID.SharedNumber { // to may be a special use
		batch.toInbox = batch.from.inbox
	}
	for i, id := range ids {
		batch.refs = append(batch.refs, access.Ref{ID: id})
		if len(ids) == len(messages) { // otherwise it is unknown which messages were skipped
			batch.refs[i].StableID = messages[i].StableID
		}
	}
	// The move has happened, so failing to update a mark must not prevent undo. A message without a
	// mark is restored to the inbox.
	var stale []mailstore.Flag // as keywords, marks move with their message
	for _, m := range messages {
		if origin := access.Origin(m.Flags); origin != 0 && !slices.Contains(stale, access.OriginFlag(origin)) {
			stale = append(stale, access.OriginFlag(origin))
		}
	}
	if len(stale) > 0 {
		_ = mail.SetFlags(ctx, ids, mailstore.FlagsRemove, stale...)
	}
	if isTrash && first.Folder != inboxOf(first.Folder) && ids[0].SharedNumber == first.ID.SharedNumber {
		batch.marks = []mailstore.Flag{access.OriginFlag(first.ID.Folder)}
		_ = mail.SetFlags(ctx, ids, mailstore.FlagsAdd, batch.marks...)
	}
	return batch, nil
}
