package webmail

import (
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// conversationsOff is the value of the row conversationsKey, and of the form field that sets it.
const conversationsOff = "off"

// conversationsRow holds "off" if the user has turned conversations off.
var conversationsRow = setting.MailboxRow{Name: "webmail/conversations"}

// Declared lists what the package stores.
var Declared = setting.Declare(conversationsRow, imageRows)

// conversationsKey returns the row that exists while a user has turned conversations off.
func conversationsKey(m mesh.MailboxID) string { return conversationsRow.Key(m) }

// isThreaded reports whether a page groups messages into conversations. Otherwise each message is
// listed, opened and changed alone. A conversation has no single sender or size to be sorted by.
func (s *Webmail) isThreaded(v *request, p location) (bool, error) {
	if !p.Sort.IsByDate() {
		return false, nil
	}
	value, err := s.h.Store.Rows().Get(conversationsKey(v.User.Mailbox))
	return string(value) != conversationsOff, err
}

// extendSelection calls extendToConversations if the page at the URL back shows conversations.
func (s *Webmail) extendSelection(v *request, sel *selection, back, action string) error {
	isThreaded, err := s.isThreaded(v, parseLocation(mailPage(back).Query()))
	if err != nil || !isThreaded {
		return err
	}
	return sel.extendToConversations(v, back, action)
}

func putConversationSetting(t *rows.Tx, m mesh.MailboxID, value string) {
	if value == conversationsOff {
		t.Put(conversationsKey(m), []byte(conversationsOff))
	} else {
		t.Delete(conversationsKey(m))
	}
}
