package imapfetch

import (
	"bytes"
	"cmp"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/mailstore/mime"
)

// listed is a message in the selected folder.
type listed struct {
	uid      uint32
	flags    []string
	received time.Time // zero if the server does not report it
	size     int64     // unknown if the server does not report it
	gmailID  uint64    // X-GM-MSGID, which is the same under all labels; 0 on other servers
}

const unknown = -1

// folderStatus is what a server reports when a folder is opened. It is stored.
type folderStatus struct {
	Validity uint32 `cbor:"1,keyasint,omitempty"` // 0 if the UIDs do not persist
	Messages uint32 `cbor:"2,keyasint,omitempty"`
	UIDNext  uint32 `cbor:"3,keyasint,omitempty"`
	ModSeq   uint64 `cbor:"4,keyasint,omitempty"` // HIGHESTMODSEQ (RFC 7162); 0 if there is none
}

// examine opens a folder read-only. The validity is 0 if the UIDs do not persist.
func (s *session) examine(raw string) (validity, messages uint32, err error) {
	err = s.retry(func() (err error) {
		validity, messages, err = s.examineOnce(raw)
		return err
	})
	return validity, messages, err
}

// examineOnce is examine without waiting out throttling.
func (s *session) examineOnce(raw string) (validity, messages uint32, err error) {
	status, err := s.examineStatus(raw)
	return status.Validity, status.Messages, err
}

// examineStatus opens a folder read-only, and records it so that retry can reopen it after a wait.
func (s *session) examineStatus(raw string) (folderStatus, error) {
	return s.openFolder("EXAMINE", raw)
}

// openFolder opens a folder with the verb EXAMINE or SELECT.
func (s *session) openFolder(verb, raw string) (status folderStatus, err error) {
	s.selected = nil
	s.g.allow(0)
	command, args := verb, []string{raw}
	if s.w.caps["CONDSTORE"] && quotable(raw) && !strings.ContainsAny(raw, `"\`) { // RFC 7162 section 3.1.8
		command, args = verb+` "`+raw+`" (CONDSTORE)`, nil
	}
	err = s.w.do(func(a *answer) error {
		if a.kind == "EXISTS" {
			status.Messages = a.number
		}
		name, value := cutWord(a.code)
		n, _ := strconv.ParseUint(value, 10, 64)
		switch strings.ToUpper(name) {
		case "UIDVALIDITY":
			status.Validity = uint32(min(n, 1<<32-1))
		case "UIDNEXT":
			status.UIDNext = uint32(n)
		case "HIGHESTMODSEQ":
			status.ModSeq = n
		}
		return nil
	}, command, args...)
	if err == nil {
		s.selected = &selection{raw, status.Validity}
	}
	return status, err
}

// list returns the messages in some UID sets for which wanted is true, by UID. of is the size of the open folder, and unreadable
// counts the responses that name no message.
func (s *session) list(of uint32, sets []string, wanted func(uid uint32) bool) (out []listed, unreadable int, err error) {
	found := map[uint32]listed{}
	for _, set := range sets {
		var n int
		if err := s.retry(func() (err error) {
			_, n, err = s.listOnce(of, set, func(m listed) error {
				if old, isRepeated := found[m.uid]; wanted(m.uid) && (!isRepeated || old.size == unknown) {
					found[m.uid] = m
				}
				return nil
			})
			return err
		}); err != nil {
			return nil, 0, err
		}
		unreadable += n
	}
	return slices.SortedFunc(maps.Values(found), func(a, b listed) int { return cmp.Compare(a.uid, b.uid) }), unreadable, nil
}

// listOnce calls each for the messages in a UID set, of which there are up to count. A server may add others, and may repeat a
// message whose flags change. expunged counts the messages that it reports as expunged meanwhile.
func (s *session) listOnce(count uint32, set string, each func(listed) error) (expunged, unreadable int, err error) {
	items := "UID FLAGS INTERNALDATE RFC822.SIZE"
	if s.isGmail() {
		items += " X-GM-MSGID"
	}
	return s.listItems(count, set, items, each)
}

// listItems is listOnce for a choice of FETCH items.
func (s *session) listItems(count uint32, set, items string, each func(listed) error) (expunged, unreadable int, err error) {
	s.g.allow(int64(min(count, maxListed)) * lineLimit)
	err = s.w.do(func(a *answer) error {
		if a.kind == "EXPUNGE" {
			expunged++
		}
		if a.kind != "FETCH" {
			return nil
		}
		m, _, err := a.message(nil)
		if err == nil && a.err == nil && m.uid != 0 {
			return each(m)
		}
		if m.size != unknown {
			unreadable++
		}
		return err
	}, "UID FETCH "+set+" ("+items+")")
	return expunged, unreadable, err
}

// uidsFrom returns the set of all UIDs from one on.
func uidsFrom(first uint64) string { return strconv.FormatUint(min(first, 1<<32-1), 10) + ":*" }

// uidsPerSet keeps a command short, because servers refuse long lines.
const uidsPerSet = 400

// uidSets formats ascending UIDs as sequence sets of up to uidsPerSet each.
func uidSets(uids []uint32) (out []string) {
	for part := range slices.Chunk(uids, uidsPerSet) {
		var b []byte
		for i := 0; i < len(part); i++ {
			from := i
			for i+1 < len(part) && part[i+1] == part[i]+1 {
				i++
			}
			b = strconv.AppendUint(append(b, ','), uint64(part[from]), 10)
			if i > from {
				b = strconv.AppendUint(append(b, ':'), uint64(part[i]), 10)
			}
		}
		out = append(out, string(b[1:]))
	}
	return out
}

// section is the part of a message to fetch.
type section string

const (
	wholeMessage section = "BODY.PEEK[]"
	headerOnly   section = "BODY.PEEK[HEADER]"
	// contentFields are those that contentOf needs, and senderFields those that suggest a notice.
	contentFields section = "BODY.PEEK[HEADER.FIELDS (RECEIVED FROM TO CC CONTENT-TYPE SUBJECT)]"
	senderFields  section = "BODY.PEEK[HEADER.FIELDS (FROM SUBJECT)]"
)

// fetchOnce requests a section of up to 400 messages. It calls read with each text, and then done with its UID, or with 0 if the
// text cannot be trusted. It drops what read leaves of a text.
func (s *session) fetchOnce(messages []remoteMessage, part section, read func(size int64, text io.Reader) error, done func(uint32)) error {
	uids := make([]uint32, len(messages))
	var size int64
	for i, m := range messages {
		uids[i] = m.uid
		switch {
		case part != wholeMessage:
			size += maxHeaderBytes
		case m.size == unknown:
			size += s.d.MaxMessage()
		default:
			size += m.size
		}
	}
	return s.fetchSet(uidSets(uids)[0], part, size, read, done)
}

// fetchSet is fetchOnce for a UID set whose texts have about size bytes.
func (s *session) fetchSet(set string, part section, size int64, read func(int64, io.Reader) error, done func(uint32)) error {
	s.g.allow(2*size + slack) // some servers only estimate sizes
	// BODY[] cannot carry NUL (RFC 9051 section 4.3.1). BINARY[] can, but other servers decode the parts in it.
	if s.isPosthouse && part == wholeMessage {
		part = "BINARY.PEEK[]"
	}
	return s.w.do(func(a *answer) error {
		if a.kind != "FETCH" {
			return nil
		}
		m, isIntact, err := a.message(read)
		if !isIntact {
			m.uid = 0
		}
		done(m.uid)
		return err
	}, "UID FETCH "+set+" (UID "+string(part)+")")
}

// message reads a FETCH response, whose items may come in any order. A text goes to body, unless that is nil. isIntact is false if
// something other than items follows the text, which means that the server has miscounted its bytes.
func (x *words) message(body func(size int64, text io.Reader) error) (m listed, isIntact bool, err error) {
	m.size = unknown
	last, hasJunk, hasText := word{}, false, false
	for w := x.next(); w.kind != end; w = x.next() {
		if last = w; w.kind != atom {
			hasJunk = hasJunk || hasText && (w.kind == quoted || w.kind == literal)
			continue
		}
		switch strings.ToUpper(w.text) {
		case "UID":
			n, _ := strconv.ParseUint(x.value(), 10, 32)
			m.uid = uint32(n)
		case "RFC822.SIZE":
			if n, err := strconv.ParseUint(x.value(), 10, 62); err == nil {
				m.size = int64(n)
			}
		case "INTERNALDATE":
			// "17-Jul-1996 02:44:25 -0700" is a header date, apart from the hyphens.
			m.received, _ = mime.ParseDate([]byte(strings.Replace(strings.TrimSpace(x.value()), "-", " ", 2)))
		case "FLAGS":
			m.flags = x.list()
		case "X-GM-MSGID":
			m.gmailID, _ = strconv.ParseUint(x.value(), 10, 64)
		case "MODSEQ":
			x.list()
		case "BODY[HEADER.FIELDS":
			x.list()
			x.next() // the closing bracket
			fallthrough
		case "BODY[]", "BODY[HEADER]", "BODY.PEEK[]", "BINARY[]", "RFC822":
			text := x.next()
			if body == nil || text.kind != literal && text.kind != quoted {
				continue // NIL: it is not there
			}
			hasText = true
			size, r := text.size, io.Reader(x)
			if text.kind == quoted {
				size, r = int64(len(text.text)), bytes.NewReader([]byte(text.text))
			}
			if err := body(size, r); err != nil {
				return m, false, err
			}
		default:
			hasJunk = hasJunk || hasText
		}
	}
	return m, last.kind == closing && !hasJunk, nil
}
