package imapd

import (
	"errors"
	"math"
	"slices"

	"github.com/emersion/go-imap/v2"

	"posthouse/mailstore"
	"posthouse/mailstore/imapd/sortthread"
	"posthouse/mailstore/listing"
	"posthouse/mailstore/mime"
)

// sort implements SORT (RFC 5256 section 3).
func (s *session) sort(c *command) error {
	var order []sortthread.Criterion
	var needs sortData
	c.space()
	c.nonEmptyList(func() {
		isReverse := c.acceptWord("REVERSE")
		if isReverse {
			c.space()
		}
		key := sortthread.Key(c.word())
		switch key {
		case sortthread.Arrival, sortthread.Size:
		case sortthread.Date:
			needs |= needsDate
		case sortthread.Subject:
			needs |= needsSubject
		case sortthread.From, sortthread.To, sortthread.Cc:
			needs |= needsEnvelope
		default:
			c.expected("a sort key")
		}
		order = append(order, sortthread.Criterion{Key: key, Reverse: isReverse})
	})
	uids, hasModSeq, err := s.findToSort(c)
	if err != nil || c.relayed != nil {
		return err
	}
	var modSeq mailstore.ModSeq
	if hasModSeq { // RFC 7162 section 3.1.9
		if modSeq, err = s.highestModSeqOf(uids); err != nil {
			return err
		}
	}
	numbers, err := sorting{s, order, needs}.order(uids)
	if err != nil {
		return err
	}
	if !c.byUID {
		numbers = slices.Clone(numbers)
		for i, uid := range numbers {
			numbers[i], _ = s.view.number(mailstore.UID(uid))
		}
	}
	return s.writeNumbers("SORT", numbers, modSeq)
}

// thread implements THREAD (RFC 5256 section 3). Unlike SORT, it never returns a mod-sequence.
func (s *session) thread(c *command) error {
	c.space()
	algorithm, needs := sortthread.Algorithm(c.word()), needsEnvelope
	if algorithm == sortthread.References {
		needs |= needsReferences
	} else if algorithm != sortthread.OrderedSubject {
		c.expected("REFERENCES or ORDEREDSUBJECT")
	}
	uids, _, err := s.findToSort(c)
	if err != nil || c.relayed != nil {
		return err
	}
	threader := sortthread.NewThreader(algorithm)
	if err := s.collect(uids, c.byUID, needs, threader.Add); err != nil {
		return err
	}
	b := append(s.conn.begin(), "* THREAD"...)
	if threads := threader.Finish(); len(threads) > 0 {
		b = append(append(b, ' '), threads...)
	}
	return s.conn.endLine(b)
}

// sortData is the set of values that SORT or THREAD has to read of each message.
type sortData uint8

const (
	needsDate sortData = 1 << iota
	needsSubject
	needsEnvelope // includes the date and the subject
	needsReferences
)

// findToSort reads the charset and search keys that end SORT and THREAD, and returns the matching messages. In a
// shared folder it relays the command instead.
func (s *session) findToSort(c *command) (uids []mailstore.UID, hasModSeq bool, err error) {
	c.space()
	c.charset()
	c.space()
	criteria := s.parseCriteria(&c.parser)
	if err := c.end(); err != nil {
		return nil, false, err
	}
	if err := s.turnOn(extensions{condstore: criteria.hasModSeq}); err != nil {
		return nil, false, err
	}
	if s.shared != nil {
		return nil, false, s.relay(c)
	}
	uids, err = s.find(&criteria.Query)
	return uids, criteria.hasModSeq, err
}

// collect passes each message that still exists to add.
func (s *session) collect(uids []mailstore.UID, byUID bool, needs sortData, add func(*sortthread.Message) error) (err error) {
	reader := s.mb.Listing(s.view.folder)
	defer reader.Close()
	var m sortthread.Message
	var infos []mailstore.Info
	for batch := range slices.Chunk(uids, fetchBatch) {
		infos, err = s.view.folder.AppendInfos(infos[:0], batch)
		if err := errors.Join(err, s.ctx.Err()); err != nil {
			return err
		}
		for i := range infos {
			info := &infos[i]
			m = sortthread.Message{Number: uint32(info.UID), Received: info.Received, Size: info.Size}
			if !byUID {
				m.Number, _ = s.view.number(info.UID)
			}
			if err := readSortData(reader, info, needs, &m); errors.Is(err, mailstore.ErrExpunged) {
				continue
			} else if err != nil {
				return err
			}
			if err := add(&m); err != nil {
				return sortLimit(err)
			}
		}
	}
	return nil
}

// readSortData fills in m's header fields, which are valid until the next use of reader.
func readSortData(reader *listing.Reader, info *mailstore.Info, needs sortData, m *sortthread.Message) (err error) {
	if needs&needsReferences != 0 {
		header, err := reader.ShortHeader(info)
		if err != nil {
			return err
		}
		for field := range mime.Fields(header) {
			if field.Is("references") {
				m.References = mime.MessageIDs(field.Value, math.MaxInt)
				break
			}
		}
	}
	if needs&needsEnvelope == 0 {
		if needs&needsDate != 0 {
			m.Sent, err = reader.Date(info)
		}
		if needs&needsSubject != 0 && err == nil {
			m.Subject, err = reader.Subject(info)
		}
		return err
	}
	structure, err := reader.Structure(info)
	if err != nil {
		return err
	}
	e := &structure.Envelope
	m.Sent, m.Subject, m.ID, m.InReplyTo = e.Date, e.Subject, e.MessageID, e.InReplyTo
	m.From, m.To, m.Cc = firstMailbox(e.From), firstMailbox(e.To), firstMailbox(e.Cc)
	return nil
}

func firstMailbox(addresses []mime.Address) string {
	if len(addresses) == 0 {
		return ""
	}
	return addresses[0].Mailbox
}

func sortLimit(err error) error {
	switch {
	case errors.Is(err, sortthread.ErrKeysTooLarge):
		return no(imap.ResponseCodeLimit, overLimit("Too much text to sort", sortthread.MaxKeyBytes, "bytes of subjects and addresses"))
	case errors.Is(err, sortthread.ErrTooManyIDs):
		return no(imap.ResponseCodeLimit, overLimit("Too many references to other messages", sortthread.MaxMissingIDs, "per command"))
	}
	return err
}
