package imapd

import (
	"errors"
	"maps"
	"slices"

	"posthouse/mailstore"
)

// reportUpdates writes the changes of the selected folder that the client does not know yet.
func (s *session) reportUpdates(allowsExpunges bool) error {
	return s.reportEvents(s.selectedEvents(), allowsExpunges)
}

// reportEvents is reportUpdates for some kinds of changes. The others stay pending.
func (s *session) reportEvents(wanted events, allowsExpunges bool) error {
	switch {
	case s.shared != nil && allowsExpunges:
		return s.pollShared()
	case s.view == nil || wanted == 0:
		return nil
	}
	if err := s.pull(); err != nil {
		return err
	}
	v := s.view
	if allowsExpunges {
		s.writeExpunges()
	}
	added := len(v.fresh)
	if added > 0 {
		v.uids = append(v.uids, v.fresh...)
		v.fresh, v.grown = nil, true
		s.conn.printf("* %d EXISTS", len(v.uids))
	}
	if len(v.flags) > 0 && wanted&eventFlagChange != 0 {
		for _, uid := range slices.Sorted(maps.Keys(v.flags)) {
			if n, ok := v.number(uid); ok {
				m := v.flags[uid]
				s.writeFlagUpdate(n, &m)
			}
		}
		v.flags = map[mailstore.UID]mailstore.Info{}
	}
	if err := s.writeNewMessages(added); err != nil {
		return err
	}
	// Otherwise the client would remember the highest MODSEQ that it has seen, and miss the withheld
	// expunges if the connection ended now (RFC 7162 section 3.2).
	if len(v.gone) > 0 && s.enabled.qresync {
		s.writeHighestModSeq()
	}
	return s.conn.err
}

// pull reads the selected folder's changes into the view. If that fails, it ends the connection,
// because the client must not continue with a stale view.
func (s *session) pull() error {
	if err := s.stillGranted(); err != nil {
		return err
	}
	switch err := s.view.pull(); {
	case errors.Is(err, mailstore.ErrNoFolder):
		return s.conn.bye("The selected folder was deleted") // RFC 2180 section 3.3
	case err != nil:
		s.srv.log.Error("imap view", "user", s.user, "err", err)
		return s.conn.bye("Internal error, reconnect")
	}
	return nil
}

// writeExpunges reports the pending expunges: with QRESYNC by UID (RFC 7162 section 3.2.10.2), and
// otherwise by sequence number, each of which renumbers the messages after it.
func (s *session) writeExpunges() {
	v := s.view
	if len(v.gone) == 0 {
		return
	}
	if s.enabled.qresync {
		for part := range slices.Chunk(v.gone, maxVanishedPerLine) {
			s.conn.endLine(appendSet(append(s.conn.begin(), "* VANISHED "...), part))
		}
	}
	gone, kept := v.gone, v.uids[:0]
	for _, uid := range v.uids {
		if len(gone) == 0 || gone[0] != uid {
			kept = append(kept, uid)
			continue
		}
		gone = gone[1:]
		delete(v.flags, uid)
		if !s.enabled.qresync {
			s.conn.endLine(append(appendNumber(append(s.conn.begin(), "* "...), len(kept)+1), " EXPUNGE"...))
		}
	}
	v.uids, v.gone, s.isRenumbered = kept, nil, true
}

// writeFlagUpdate reports the flags of the message with sequence number n.
func (s *session) writeFlagUpdate(n uint32, m *mailstore.Info) error {
	s.announceKeywords(m.Flags)
	b := appendNumber(append(appendFetchStart(s.conn.begin(), n), "UID "...), m.UID)
	b = appendFlags(append(b, " FLAGS "...), m.Flags)
	if s.enabled.condstore {
		b = appendModSeq(append(b, ' '), m.ModSeq)
	}
	return s.conn.endLine(append(b, ')'))
}

func appendFetchStart(b []byte, n uint32) []byte {
	return append(appendNumber(append(b, "* "...), n), " FETCH ("...)
}

func appendModSeq(b []byte, n mailstore.ModSeq) []byte {
	return append(appendNumber(append(b, "MODSEQ ("...), n), ')')
}

// announceKeywords sends FLAGS before a response that has a keyword which the client has not seen
// in this folder (RFC 9051 section 7.3.5).
func (s *session) announceKeywords(flags []mailstore.Flag) {
	if s.view.addKeywords(flags) {
		s.writeFolderFlags()
	}
}

func (s *session) writeFolderFlags() error {
	flags := slices.Concat(systemFlags[:], s.view.keywords)
	s.conn.endLine(appendFlags(append(s.conn.begin(), "* FLAGS "...), flags))
	if flags = append(flags, `\*`); s.view.readOnly {
		flags = nil
	}
	b := appendFlags(append(s.conn.begin(), "* OK [PERMANENTFLAGS "...), flags)
	return s.conn.endLine(append(b, "] Permanent flags"...))
}
