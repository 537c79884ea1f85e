package imapd

import (
	"bytes"
	"errors"
	"slices"

	"github.com/emersion/go-imap/v2"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/listing"
	"posthouse/mailstore/mime"
	"posthouse/transport"
)

// fetchBatch is the number of messages whose flags are read and set at a time.
const fetchBatch = 500

// fetch implements FETCH (RFC 9051 section 6.4.5) with CHANGEDSINCE and VANISHED (RFC 7162 sections
// 3.1.4 and 3.2.6).
func (s *session) fetch(c *command) error {
	c.space()
	set := c.numberSet(c.byUID)
	c.space()
	items := c.fetchItems()
	items.UID = items.UID || c.byUID
	var hasChangedSince, wantsVanished bool
	if c.more() {
		c.nonEmptyList(func() {
			switch c.word() {
			case "CHANGEDSINCE":
				c.space()
				items.ChangedSince, items.ModSeq, hasChangedSince = uint64(c.modSeq()), true, true
			case "VANISHED":
				wantsVanished = true
			default:
				c.expected("CHANGEDSINCE or VANISHED")
			}
		})
	}
	err := c.end()
	switch {
	case err != nil:
	case wantsVanished && !(c.byUID && hasChangedSince):
		err = bad("VANISHED requires UID FETCH and CHANGEDSINCE")
	case wantsVanished && !s.enabled.qresync:
		err = errNeedsQresync
	case items.ModSeq:
		err = s.useModSeqs()
	}
	if err != nil {
		return err
	}
	if s.shared != nil {
		return s.relay(c)
	}
	at, err := s.messages(set)
	if err == nil && wantsVanished {
		err = s.writeVanishedEarlier(mailstore.ModSeq(items.ChangedSince), sortedRanges(set.(imap.UIDSet)), 0)
	}
	if err != nil {
		return err
	}
	return s.writeMessages(at, items)
}

// writeMessages writes FETCH responses for the messages at these indexes of the view. A message that
// cannot be read is left out, and its error is returned after the others.
func (s *session) writeMessages(at []int, items *fetchItems) error {
	setsSeen := items.setsSeen() && !s.view.readOnly
	f := fetch{s: s, opt: &items.FetchOptions, request: items}
	f.messages.SkipsStructure = items.wantsOnlyWholeText()
	if items.hasContent() && items.isListing() {
		f.listing = s.mb.Listing(s.view.folder)
		defer f.listing.Close()
		for i, sec := range items.BodySection {
			f.needsWholeHeader[i] = needsWholeHeader(sec)
		}
	}
	var infos []mailstore.Info
	for batch := range slices.Chunk(at, fetchBatch) {
		var err error
		if infos, err = s.view.folder.AppendInfos(infos[:0], s.view.at(batch)); err != nil {
			return err
		}
		infos = slices.DeleteFunc(infos, func(m mailstore.Info) bool { return uint64(m.ModSeq) <= items.ChangedSince })
		var marked map[mailstore.UID]mailstore.Info
		if setsSeen {
			if marked, err = s.markSeen(infos); err != nil {
				return err
			}
		}
		for i := range infos {
			m := &infos[i]
			now, isChanged := marked[m.UID]
			if isChanged {
				m = &now
			}
			if s.ctx.Err() != nil {
				return s.ctx.Err()
			}
			n, _ := s.view.number(m.UID)
			if err := f.message(n, m, isChanged); err != nil {
				return err
			}
		}
	}
	return f.unreadable
}

// markSeen sets \Seen on the messages that lack it, in one record.
func (s *session) markSeen(infos []mailstore.Info) (map[mailstore.UID]mailstore.Info, error) {
	var unseen []mailstore.UID
	for i := range infos {
		if !access.HasFlag(infos[i].Flags, mailstore.Seen) {
			unseen = append(unseen, infos[i].UID)
		}
	}
	if len(unseen) == 0 {
		return nil, nil
	}
	changed, _, err := s.view.folder.SetFlags(s.ctx, unseen, mailstore.FlagsAdd, []mailstore.Flag{mailstore.Seen}, 0)
	if err != nil {
		return nil, err
	}
	m := make(map[mailstore.UID]mailstore.Info, len(changed))
	for i := range changed {
		s.view.markReported(&changed[i])
		m[changed[i].UID] = changed[i]
	}
	return m, nil
}

// fetch is the state of one FETCH command.
type fetch struct {
	s          *session
	opt        *imap.FetchOptions
	request    *fetchItems
	unreadable error // of the last message that was left out

	listing          *listing.Reader         // nil unless it has all the content that is requested
	needsWholeHeader [maxListedSections]bool // by section, with listing

	messages mailstore.MessageReader
	text     bytes.Reader         // of the current message, if it is small
	body     transport.BodyReader // of the current message, if it is large and open
	sections []item               // of the current message
	fields   []byte               // memory for the header sections of the current message
}

// hasStructure reports whether an item needs the envelope or the MIME structure.
func (f *fetchItems) hasStructure() bool { return f.Envelope || f.body || f.bodyStructure }

func (f *fetchItems) hasContent() bool { return f.hasStructure() || len(f.labels) > 0 }

// wantsOnlyWholeText reports whether BODY[] is the only content that is requested.
func (f *fetchItems) wantsOnlyWholeText() bool {
	return !f.hasStructure() && len(f.labels) == 1 && len(f.BodySection) == 1 &&
		len(f.BodySection[0].Part) == 0 && f.BodySection[0].Specifier == imap.PartSpecifierNone
}

// load returns the structure of a message, if the request needs it, and prepares f.sections.
func (f *fetch) load(m *mailstore.Info) (*mime.Structure, error) {
	f.sections, f.fields = f.sections[:0], f.fields[:0]
	if f.listing != nil {
		switch isComplete, err := f.addListedSections(m); {
		case err != nil || isComplete && !f.request.hasStructure():
			return nil, err
		case isComplete:
			return f.listing.Structure(m)
		}
		f.sections = f.sections[:0]
	}
	msg, text, err := f.messages.Read(f.s.view.folder, m.UID)
	if err != nil {
		return nil, err
	}
	if text != nil {
		f.text.Reset(text)
		return msg.Structure, f.addSections(msg, &f.text, text)
	}
	body, err := msg.Body.Open()
	if err != nil {
		return nil, err
	}
	f.body = body
	return msg.Structure, f.addSections(msg, body, nil)
}

func (f *fetch) closeBody() {
	if f.body != nil {
		f.body.Close()
		f.body = nil
	}
}

// message writes the response for one message. isChanged says that this command set its flags.
func (f *fetch) message(n uint32, m *mailstore.Info, isChanged bool) error {
	s, request := f.s, f.request
	var structure *mime.Structure
	if request.hasContent() {
		defer f.closeBody()
		var err error
		if structure, err = f.load(m); errors.Is(err, mailstore.ErrExpunged) {
			return nil // its EXPUNGE follows
		} else if err != nil {
			f.unreadable = s.failure("fetch", err)
			return nil
		}
	}
	if request.Flags || isChanged {
		s.announceKeywords(m.Flags)
	}
	// Each item is followed by a space, and the last space becomes the closing parenthesis.
	b := f.appendAttributes(appendFetchStart(s.conn.begin(), n), m, isChanged)
	if request.Envelope {
		b = append(appendEnvelope(append(b, "ENVELOPE "...), &structure.Envelope, s.usesUTF8()), ' ')
	}
	if request.body {
		b = append(appendStructure(append(b, "BODY "...), structure.Root, false, s.usesUTF8()), ' ')
	}
	if request.bodyStructure {
		b = append(appendStructure(append(b, "BODYSTRUCTURE "...), structure.Root, true, s.usesUTF8()), ' ')
	}
	for i := range f.sections {
		s.conn.commit(append(append(b, request.labels[i]...), ' '))
		if err := s.conn.writeItem(&f.sections[i]); err != nil {
			if s.conn.err == nil {
				s.srv.log.Error("imap body", "user", s.user, "uid", m.UID, "err", err)
			}
			return s.conn.abort() // whatever followed would be read as part of the literal
		}
		b = append(s.conn.begin(), ' ')
	}
	b[len(b)-1] = ')'
	return s.conn.endLine(b)
}

// appendAttributes appends the items that need no content, each followed by a space. With CONDSTORE,
// a change of flags is reported with UID and MODSEQ (RFC 7162 section 3.2.4).
func (f *fetch) appendAttributes(b []byte, m *mailstore.Info, isChanged bool) []byte {
	reportsChange := isChanged && f.s.enabled.condstore
	if f.opt.UID || reportsChange {
		b = append(appendNumber(append(b, "UID "...), m.UID), ' ')
	}
	if f.opt.Flags || isChanged {
		b = append(appendFlags(append(b, "FLAGS "...), m.Flags), ' ')
	}
	if f.opt.ModSeq || reportsChange {
		b = append(appendModSeq(b, m.ModSeq), ' ')
	}
	if f.opt.InternalDate {
		b = append(m.Received.AppendFormat(append(b, `INTERNALDATE "`...), dateTimeLayout), `" `...)
	}
	if f.opt.RFC822Size {
		b = append(appendNumber(append(b, "RFC822.SIZE "...), m.Size), ' ')
	}
	return b
}
