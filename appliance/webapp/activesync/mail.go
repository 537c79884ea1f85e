package activesync

import (
	"slices"

	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// maxMessages is how many of a folder's newest messages a device gets. A search finds the others.
const maxMessages = 10_000

// syncedFlags are the flags that a device knows. The version of a message has a digit for each.
var syncedFlags = []mailstore.Flag{mailstore.Seen, mailstore.Flagged, mailstore.Answered, outbox.ForwardedFlag}

func (r *request) flagVersion(flags []mailstore.Flag) string {
	digits := []byte("0000")
	for i, flag := range syncedFlags {
		if access.HasFlag(flags, flag) {
			digits[i] = '1'
		}
	}
	return string(digits) + categoryVersion(r.categoriesOf(flags)...)
}

func undeleted() access.Query { return access.Query{WithoutFlags: []mailstore.Flag{mailstore.Deleted}} }

// mailSource is the source for a mail folder.
type mailSource struct {
	*request
	folder  *folder
	options options
}

func (s *mailSource) hasEditableDrafts() bool {
	return s.folder.kind == draftsType && s.version >= items.V160
}

func (s *mailSource) list() (list []listed, err error) {
	if s.hasEditableDrafts() {
		return s.listDrafts()
	}
	query := undeleted()
	query.Since = s.options.since(s.now)
	found, err := s.mail.SearchIDs(s.ctx, s.folder.name, query, maxMessages)
	if err == nil && s.options.HasWholeConversations && !query.Since.IsZero() {
		found, err = s.withConversations(found)
	}
	for _, e := range found {
		list = append(list, listed{e.ID.String(), s.flagVersion(e.Flags)})
	}
	return list, err
}

func (s *mailSource) exists(id string) bool {
	if s.hasEditableDrafts() || isDraftID(id) {
		return false
	}
	m, err := s.findMessage(id)
	return err == nil && !m.HasFlag(mailstore.Deleted)
}

// findMessage returns the message with a ServerId or a LongId.
func (r *request) findMessage(id string) (*access.Message, error) {
	ref, err := access.ParseRef(id)
	if err != nil {
		if err := r.loadDrafts(); err != nil {
			return nil, err
		}
		ref.ID = r.drafts[id].ID
	}
	current, err := access.Resolve(r.ctx, r.mail, ref)
	if err != nil {
		return nil, err
	}
	return r.mail.Message(r.ctx, current)
}

func (s *mailSource) render(id string, isUpdate bool) (*wbxml.Node, *entry, error) {
	m, err := s.findMessage(id)
	if err != nil {
		return nil, nil, err
	}
	known := &entry{Version: s.messageVersion(id, m)}
	if isUpdate && !isDraftID(id) {
		return s.renderFlags(wbxml.New("Email:"), m), known, nil
	}
	return s.renderMessage(id, m, s.options), known, nil
}

func (s *mailSource) apply(e *edit) error {
	data := e.Find("ApplicationData")
	isContent := func(n *wbxml.Node) bool { return !slices.Contains([]string{"Read", "Flag", "Categories"}, n.Name) }
	switch {
	case e.Name == "Delete":
		e.known = nil
		return s.deleteMessage(e.id, e.isPermanent || s.folder.kind == trashType)
	case s.hasEditableDrafts() && (e.Name == "Add" || e.Has("Send") || slices.ContainsFunc(data.Elements(), isContent)):
		err := s.applyDraft(e)
		if saved, ok := s.drafts[e.id]; ok && err == nil && e.Name == "Add" { // MS-ASEMAIL section 2.2.2.21
			e.reply = wbxml.New("Email:", e.reply.Elements()...).Add(renderConversation(&saved)...)
		}
		if saved, ok := s.drafts[e.id]; ok && err == nil && !e.Has("Send") {
			err = s.applyCategories(e, &saved)
		}
		return err
	case e.Name == "Add":
		return syncBadItem
	}
	m, err := s.findMessage(e.id)
	if err == nil && data.Has("Read") {
		err = s.setFlag(e, m, mailstore.Seen, data.Text("Read") == "1")
	}
	if err == nil && data.Has("Flag") {
		err = s.setFlag(e, m, mailstore.Flagged, data.Text("Flag", "Status") == activeFlag)
	}
	if err == nil {
		err = s.applyCategories(e, m)
	}
	return err
}

func (s *mailSource) setFlag(e *edit, m *access.Message, flag mailstore.Flag, isSet bool) error {
	op := mailstore.FlagsRemove
	digit := "0"
	if isSet {
		op = mailstore.FlagsAdd
		digit = "1"
	}
	if e.known != nil && e.known.Version != outdated && e.known.Version != movedIn {
		i := slices.Index(syncedFlags, flag)
		e.known.Version = e.known.Version[:i] + digit + e.known.Version[i+1:]
	}
	s.drafts = nil
	return s.mail.SetFlags(s.ctx, []access.ID{m.ID}, op, flag)
}

func (r *request) deleteMessage(id string, isPermanent bool) error {
	m, err := r.findMessage(id)
	if err != nil {
		return err
	}
	delete(r.drafts, id)
	if isPermanent {
		return r.mail.Delete(r.ctx, []access.ID{m.ID})
	}
	_, err = r.mail.Move(r.ctx, []access.ID{m.ID}, string(mailstore.Trash))
	return err
}
