package imapd

import (
	"errors"
	"fmt"

	"github.com/emersion/go-imap/v2"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// expunge implements EXPUNGE and UID EXPUNGE (RFC 9051 sections 6.4.3 and 6.4.9).
func (s *session) expunge(c *command) error {
	var set imap.NumSet
	if c.byUID {
		c.space()
		set = c.numberSet(true)
	}
	if err := c.end(); err != nil {
		return err
	}
	if s.shared != nil {
		return s.relay(c)
	}
	if err := s.writable(); err != nil {
		return err
	}
	var uids []mailstore.UID
	if set != nil {
		at, err := s.messages(set)
		if err != nil || len(at) == 0 {
			return err
		}
		uids = s.view.at(at)
	}
	removed, err := s.view.folder.Expunge(s.ctx, uids)
	c.reportsModSeq = s.enabled.qresync && len(removed) > 0 // RFC 7162 section 3.2.7
	return err
}

// copy implements COPY and MOVE (RFC 9051 sections 6.4.7 and 6.4.8).
func (s *session) copy(c *command) error {
	c.space()
	set := c.numberSet(c.byUID)
	c.space()
	dest := c.folder()
	err := c.end()
	isMove := c.verb == "MOVE"
	switch {
	case err != nil:
	case isMove:
		err = s.writable()
	case s.readOnly:
		err = errReadOnly
	}
	if err != nil {
		return err
	}
	var result mailstore.CopyResult
	x, _ := s.sharedAt(dest)
	if x != nil || s.shared != nil {
		result, err = s.copyShared(set, c.byUID, dest, isMove)
	} else {
		result, err = s.copyOwn(set, dest, isMove)
	}
	if err != nil || len(result.Source) == 0 {
		return err
	}
	code := appendSet(fmt.Appendf(nil, "COPYUID %d ", s.clientValidity(x, result.UIDValidity)), result.Source)
	code = appendSet(append(code, ' '), result.Dest)
	if !isMove {
		c.code = imap.ResponseCode(code)
		return nil
	}
	c.reportsModSeq = s.enabled.qresync // RFC 6851 section 4.4
	return s.conn.status("*", imap.StatusResponseTypeOK, imap.ResponseCode(code), "COPY completed")
}

func (s *session) copyOwn(set imap.NumSet, dest string, isMove bool) (result mailstore.CopyResult, err error) {
	at, err := s.messages(set)
	if err != nil {
		return result, err
	}
	switch {
	case len(at) == 0:
		_, err = s.mb.Box.Folder(dest)
	case isMove:
		result, err = s.mb.MoveFrom(s.ctx, s.view.folder, s.view.at(at), dest)
	default:
		result, err = s.view.folder.Copy(s.ctx, s.view.at(at), dest)
	}
	if errors.Is(err, mailstore.ErrNoFolder) {
		if _, sourceErr := s.view.folder.Status(); sourceErr == nil {
			err = errTryCreate
		}
	}
	return result, err
}

// copyShared copies or moves messages if the selected folder or the destination is in a shared
// mailbox.
func (s *session) copyShared(set imap.NumSet, byUID bool, dest string, isMove bool) (result mailstore.CopyResult, err error) {
	from, ids, err := s.messageIDs(set, byUID)
	if err != nil || len(ids) == 0 {
		return result, err
	}
	x, folder := s.sharedAt(dest)
	var copies []access.ID
	switch {
	case x != nil && s.shared != nil && x.Name == s.shared.of.Name && isMove:
		copies, err = from.Move(s.ctx, ids, folder)
	case x != nil && s.shared != nil && x.Name == s.shared.of.Name:
		copies, err = from.Copy(s.ctx, ids, folder)
	default:
		to := access.Mail(s.mb)
		if x == nil {
			folder = dest
		} else if to, err = x.Mail(s.ctx); err != nil {
			break
		}
		if isMove {
			copies, err = s.moveBetween(from, to, x, ids, folder)
		} else {
			copies, err = access.CopyBetween(s.ctx, from, to, ids, folder)
		}
	}
	if errors.Is(err, mailstore.ErrNoFolder) {
		return result, errTryCreate
	}
	if err != nil || len(copies) != len(ids) { // some were gone, and we do not know which
		return result, err
	}
	result.UIDValidity = copies[0].Folder
	for i := range ids {
		result.Source, result.Dest = append(result.Source, ids[i].UID), append(result.Dest, copies[i].UID)
	}
	return result, nil
}

// moveBetween moves messages from the selected folder to another mailbox: the shared mailbox dest, or
// the user's own if dest is nil.
func (s *session) moveBetween(from, to access.Mail, dest *Shared, ids []access.ID, folder string) ([]access.ID, error) {
	var mover access.Mover
	source, target := access.Endpoint{Mail: from}, access.Endpoint{Mail: to}
	if s.shared != nil {
		source.Mailbox, mover = s.shared.of.Mailbox, s.shared.of.Mover
	}
	if dest != nil {
		target.Mailbox, mover = dest.Mailbox, dest.Mover
	}
	return mover.Move(s.ctx, source, target, ids, folder)
}

// messageIDs returns the messages of a client's set, and the mailbox that has them.
func (s *session) messageIDs(set imap.NumSet, byUID bool) (from access.Mail, ids []access.ID, err error) {
	if s.shared != nil {
		ids, err = s.sharedMessageIDs(set, byUID)
		return s.shared.mail, ids, err
	}
	at, err := s.messages(set)
	if err != nil {
		return nil, nil, err
	}
	st, err := s.view.folder.Status()
	for _, uid := range s.view.at(at) {
		ids = append(ids, access.ID{Folder: st.UIDValidity, UID: uid})
	}
	return s.mb, ids, err
}
