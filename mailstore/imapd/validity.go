package imapd

import (
	"posthouse/mailstore"
	"posthouse/mesh"
)

// validityOffset returns Deps.EpochOffset as a difference between UIDVALIDITYs.
func (s *Server) validityOffset(m mesh.MailboxID, loginName string) uint32 {
	if s.deps.EpochOffset == nil {
		return 0
	}
	return s.deps.EpochOffset(m, loginName) * mailstore.ValiditiesPerEpoch
}

// validityOffsetOf returns the offset of a shared mailbox, or of the user's own if x is nil.
func (s *session) validityOffsetOf(x *Shared) uint32 {
	if x == nil {
		return s.validityOffset
	}
	return s.srv.validityOffset(x.Mailbox, "")
}

// clientValidity returns the UIDVALIDITY that the client sees for a stored one. 0 means unknown in both.
func (s *session) clientValidity(x *Shared, stored uint32) uint32 {
	if stored == 0 {
		return 0
	}
	return stored + s.validityOffsetOf(x)
}

func (s *session) writeValidity(x *Shared, stored uint32) {
	s.conn.printf("* OK [UIDVALIDITY %d] UIDs valid", s.clientValidity(x, stored))
}
