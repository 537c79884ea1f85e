package imapd

import (
	"github.com/emersion/go-imap/v2"
)

// selection holds the arguments of SELECT or EXAMINE.
type selection struct {
	name      string
	isExamine bool
	condstore bool    // RFC 7162 section 3.1.8
	resync    *resync // or nil
}

// selectFolder implements SELECT and EXAMINE (RFC 9051 sections 6.3.2 and 6.3.3).
func (s *session) selectFolder(c *command) error {
	c.space()
	sel := selection{name: c.folder(), isExamine: c.verb == "EXAMINE"}
	if c.more() {
		c.nonEmptyList(func() {
			switch c.word() {
			case "CONDSTORE":
				sel.condstore = true
			case "QRESYNC":
				c.space()
				if sel.resync = c.resync(); !s.enabled.qresync {
					c.fail(errNeedsQresync)
				}
			default:
				c.expected("CONDSTORE or QRESYNC")
			}
		})
	}
	err := c.end()
	if isBad(err) {
		return err
	}
	if s.state() == selected { // even if the new folder cannot be selected
		s.unselect()
		s.conn.status("*", imap.StatusResponseTypeOK, "CLOSED", "Previous mailbox is now closed")
	}
	if err != nil {
		return err
	}
	s.enabled.condstore = s.enabled.condstore || sel.condstore
	var readOnly bool
	x, inner := s.sharedAt(sel.name)
	if sel.resync != nil {
		sel.resync.validity -= s.validityOffsetOf(x)
	}
	if x != nil {
		readOnly, err = s.selectShared(x, inner, sel)
	} else {
		readOnly, err = s.selectOwn(sel)
	}
	if err != nil {
		s.unselect()
		return err
	}
	s.folderName.Store(new(sel.name))
	if c.code = "READ-WRITE"; readOnly {
		c.code = "READ-ONLY"
	}
	return nil
}

func (s *session) selectOwn(sel selection) (readOnly bool, err error) {
	f, err := s.folder(sel.name)
	if err != nil {
		return false, err
	}
	v, err := openView(f, sel.isExamine || s.readOnly)
	if err != nil {
		return false, err
	}
	s.view, v.unwatch = v.view, f.Watch(s.conn.wake)
	s.conn.printf("* %d EXISTS", len(v.uids))
	if !s.enabled.rev2 {
		s.conn.printf("* 0 RECENT")
		if v.firstUnseen != 0 {
			s.conn.printf("* OK [UNSEEN %d] First unseen message", v.firstUnseen)
		}
	}
	s.writeValidity(nil, v.status.UIDValidity)
	s.conn.printf("* OK [UIDNEXT %d] Predicted next UID", v.status.UIDNext)
	s.writeFolderFlags()
	// RFC 7162 section 3.1.2 requires this only once CONDSTORE is enabled, but Thunderbird does not use
	// CONDSTORE until it has seen it.
	s.writeHighestModSeq()
	if s.enabled.rev2 {
		name := v.status.Name
		if s.granted != nil {
			name = sel.name
		}
		s.writeList("LIST", &imap.ListData{Mailbox: name})
	}
	if sel.resync != nil && sel.resync.validity == v.status.UIDValidity {
		err = s.writeResync(sel.resync, v.messages)
	}
	return v.readOnly, err
}

func (s *session) unselect() {
	if s.view != nil {
		s.view.close()
	}
	if s.shared != nil {
		s.shared.close()
	}
	s.view, s.shared, s.saved = nil, nil, nil
	s.folderName.Store(nil)
}

func (s *session) selectedName() string {
	if name := s.folderName.Load(); name != nil {
		return *name
	}
	return ""
}

// closeFolder implements CLOSE and UNSELECT. CLOSE expunges silently, unless the folder is read-only
// (RFC 9051 section 6.4.1).
func (s *session) closeFolder(c *command) error {
	err := c.end()
	switch {
	case err != nil || c.verb == "UNSELECT":
	case s.shared != nil:
		err = s.askHome("CLOSE", nil)
	case !s.view.readOnly:
		_, err = s.view.folder.Expunge(s.ctx, nil)
	}
	if err == nil {
		s.unselect()
	}
	return err
}

// writable returns an error if the selected folder may not be changed.
func (s *session) writable() error {
	if s.readOnly || s.shared != nil && s.shared.readOnly && !s.shared.isExamined {
		return errReadOnly
	}
	if s.view != nil && s.view.readOnly || s.shared != nil && s.shared.readOnly {
		return no(imap.ResponseCodeNoPerm, "Folder is read-only because it was opened with EXAMINE")
	}
	return nil
}
