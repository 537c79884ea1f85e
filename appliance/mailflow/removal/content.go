package removal

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/idna"

	"posthouse/mailstore"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/transport"
)

const (
	// noSender stands for a missing From header.
	noSender = "<>"
	// contentBytes is the length of a content's hash. A sender cannot make a message that has the hash of an honest one.
	contentBytes = 12
	// maxSenderRunes is the length of the longest valid address. Of a longer local part or domain, only the start is compared.
	maxSenderRunes  = 254
	maxSubjectRunes = 100
	// maxOldInARow is how many old messages end the search of a folder for copies that a wrong clock has dated.
	maxOldInARow = 20
)

// senderOf returns the first entry of a From field as an address, in lowercase.
func senderOf(from []mime.Address) string {
	if len(from) == 0 {
		return noSender
	}
	return normalSender(from[0].Mailbox + "@" + from[0].Host)
}

// isFrom reports whether From has an address that has passed normalSender. Phishing often has a malformed From, in which the
// address that clients show is a later one, or a part of one without a domain.
func isFrom(from []mime.Address, sender string) bool {
	if len(from) == 0 {
		return sender == noSender
	}
	return slices.ContainsFunc(from, func(a mime.Address) bool {
		if isSameAddress(normalSender(a.Mailbox+"@"+a.Host), sender) {
			return true
		}
		_, inner, hasBracket := strings.Cut(a.Mailbox, "<")
		return hasBracket && isSameAddress(normalSender(strings.TrimSuffix(inner, ">")), sender)
	})
}

// isSameAddress also accepts the other spelling of an international domain.
func isSameAddress(a, b string) bool {
	toASCII := func(address string) string {
		at := strings.LastIndexByte(address, '@') + 1
		domain, err := idna.ToASCII(address[at:])
		if err != nil {
			return address
		}
		return address[:at] + domain
	}
	return a == b || toASCII(a) == toASCII(b)
}

// dateOf returns the Date header. One that JSON cannot express counts as missing.
func dateOf(header *mime.Envelope) time.Time {
	if date := header.Date.UTC(); date.Year() <= 9999 {
		return date
	}
	return time.Time{}
}

func normalSender(address string) string {
	address = strings.ToLower(strings.TrimSpace(address))
	at := strings.LastIndexByte(address, '@')
	if at < 0 {
		return clip(address, maxSenderRunes)
	}
	return strings.TrimSpace(clip(address[:at], maxSenderRunes) + clip(address[at:], maxSenderRunes))
}

func clip(text string, runes int) string { return fmt.Sprintf("%.*s", runes, text) }

// message is a message with the hash of its content.
type message struct {
	structure *mime.Structure
	header    *header
	body      transport.Body
	content   string
	originals []string // the contents of the messages that it may be a copy of, the earliest last
}

// identify returns nil if wants rejects the header. It reads the rest only otherwise. A nil structure is parsed from body.
func identify(structure *mime.Structure, body transport.Body, wants func(*header) bool) (*message, error) {
	r, err := body.Open()
	if err != nil {
		return nil, err
	}
	defer r.Close()

	var envelope mime.Envelope
	if structure != nil {
		envelope = structure.Envelope
	} else if envelope, err = mime.ReadEnvelope(r, body.Size()); err != nil {
		return nil, err
	}
	h, err := readHeader(&envelope, r, body.Size())
	if err != nil || !wants(h) {
		return nil, err
	}

	if structure == nil {
		if structure, err = mime.Parse(r, body.Size()); err != nil {
			return nil, err
		}
	}
	contents, err := contentsOf(h, structure, r, body.Size())
	if err != nil {
		return nil, err
	}
	return &message{structure: structure, header: h, body: body, content: contents[0], originals: contents[1:]}, nil
}

// contentsOf hashes the body with each of the senders and subjects, the message's own first. The other header fields differ between
// the copies of a message.
func contentsOf(h *header, structure *mime.Structure, text io.ReaderAt, size int64) (contents []string, _ error) {
	var start int64
	if structure.Root != nil {
		start = structure.Root.Body
	}

	for _, from := range h.authors {
		for _, subject := range h.subjects {
			sum := sha256.New()
			fmt.Fprintf(sum, "%s\x00%s\x00", senderOf(from), subject)
			if _, err := io.Copy(sum, io.NewSectionReader(text, start, size-start)); err != nil {
				return nil, err
			}
			contents = append(contents, hex.EncodeToString(sum.Sum(nil)[:contentBytes]))
		}
	}
	return contents, nil
}

// isUnreadable reports whether a message has disappeared or is damaged. No user can read it either, and a repaired one is
// stored again.
func isUnreadable(err error) bool {
	return errors.Is(err, mailstore.ErrExpunged) || errors.Is(err, mailstore.ErrNoFolder) || errors.Is(err, log.ErrGone) ||
		errors.Is(err, log.ErrDamaged)
}

// storedCopy is a message in a folder, or a recoverable one.
type storedCopy struct {
	*message
	info       mailstore.Info
	folder     *mailstore.Folder // nil for a recoverable message
	folderID   uint32
	folderName string
	isInTrash  bool
	validity   uint32
	deleted    *mailstore.DeletedMessage
}

// scanner finds messages by their header. It reads each log record once, however many mailboxes share it. It does not use the
// word index, which reads an address differently, so that no spelling of From escapes it.
type scanner struct {
	since   time.Time
	wants   func(h *header, received time.Time) bool
	records map[uint64]scanned
}

// scanned is what a scanner knows about a record.
type scanned struct {
	*message      // nil for an unwanted one
	isOld    bool // its Date header is before the period
}

func newScanner(since time.Time, wants func(*header, time.Time) bool) *scanner {
	return &scanner{since: since, wants: wants, records: map[uint64]scanned{}}
}

func (sc *scanner) read(record uint64, received time.Time, open func() (*mailstore.Message, error)) (scanned, error) {
	result, isKnown := sc.records[record]
	if isKnown {
		return result, nil
	}

	stored, err := open()
	if err == nil {
		result.message, err = identify(stored.Structure, stored.Body, func(h *header) bool { return sc.wants(h, received) })
	}
	if isUnreadable(err) {
		return scanned{}, nil
	} else if err != nil {
		return scanned{}, err
	}
	result.isOld = dateOf(&stored.Structure.Envelope).Before(sc.since)

	const maxRecords = 1 << 20
	if len(sc.records) >= maxRecords {
		clear(sc.records)
	}
	sc.records[record] = result
	return result, nil
}

// inFolders returns the wanted messages in all folders of a mailbox.
func (sc *scanner) inFolders(box *mailstore.Mailbox) (copies []storedCopy, err error) {
	for id, f := range box.NumberedFolders() {
		found, err := sc.inFolder(id, f)
		if err != nil && !errors.Is(err, mailstore.ErrNoFolder) {
			return nil, err
		}
		copies = append(copies, found...)
	}
	return copies, nil
}

// inFolder reads the messages that were received in the period. A wrong clock may have dated others before it, but not reordered
// their UIDs, so it also reads the latest arrivals, until their Date headers confirm that they are old.
func (sc *scanner) inFolder(id uint32, f *mailstore.Folder) (copies []storedCopy, err error) {
	status, infos, err := f.List()
	if err != nil {
		return nil, err
	}

	oldInARow := 0
	for _, info := range slices.Backward(infos) {
		isEarlier := info.Received.Before(sc.since)
		if isEarlier && oldInARow == maxOldInARow {
			continue
		}
		m, err := sc.read(info.Record, info.Received, func() (*mailstore.Message, error) { return f.Message(info.UID) })
		if err != nil {
			return nil, err
		}

		if isEarlier && m.isOld {
			oldInARow++
		} else if isEarlier {
			oldInARow = 0
		}
		if m.message != nil {
			copies = append(copies, storedCopy{message: m.message, info: info, folder: f, folderID: id, folderName: status.Name,
				isInTrash: f.Use() == mailstore.Trash, validity: status.UIDValidity})
		}
	}
	return copies, nil
}

// inDeleted returns the wanted ones of a mailbox's recoverable messages.
func (sc *scanner) inDeleted(box *mailstore.Mailbox) (copies []storedCopy, err error) {
	all, err := box.Deleted()
	if err != nil {
		return nil, err
	}
	for i := range all {
		d := &all[i]
		m, err := sc.read(d.Record(), d.Info.Received, d.Message)
		if err != nil {
			return nil, err
		}
		if m.message != nil {
			info := d.Info
			info.Flags = d.SystemFlags()
			copies = append(copies, storedCopy{message: m.message, info: info, deleted: d})
		}
	}
	return copies, nil
}

// everywhere returns the wanted messages in the folders, and then the recoverable ones.
func (sc *scanner) everywhere(box *mailstore.Mailbox) ([]storedCopy, error) {
	live, err := sc.inFolders(box)
	if err != nil {
		return nil, err
	}
	deleted, err := sc.inDeleted(box)
	return append(live, deleted...), err
}

// additions returns a number that changes whenever a message is added or moved to a folder.
func additions(box *mailstore.Mailbox) (sum uint64) {
	for _, f := range box.NumberedFolders() {
		status, _ := f.Status() // a deleted folder counts as zero
		sum += uint64(status.UIDValidity)<<32 + uint64(status.UIDNext)
	}
	return sum
}
