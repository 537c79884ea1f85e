package legalhold

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	stdmime "mime"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport/archive"
)

const (
	// A batch is written at either limit.
	batchItems = 200
	batchBytes = 8 << 20
	// spareBytes is the free space that a pass leaves above the store's floor, so that mail keeps arriving.
	spareBytes = 256 << 20
	// rescueSpareBytes is the same for a pass that copies only deleted items.
	rescueSpareBytes = 16 << 20
	// maxRounds bounds the listings of a mailbox whose user keeps changing it.
	maxRounds = 5
	// maxFieldRunes and maxRecipients bound what a record repeats from a header.
	maxFieldRunes = 1000
	maxRecipients = 100
)

var (
	errNotReady = errors.New("the mailbox is being moved or restored")
	errGone     = errors.New("the mailbox no longer exists")
	errNoSpace  = errors.New("the disk is too full")
)

// pass copies what the archive lacks of one mailbox.
type pass struct {
	s        *Service
	mailbox  mesh.MailboxID
	owner    string
	progress *progress
	isRescue bool // it copies only the deleted items
	packer   archive.Packer
	damaged  map[uint64]bool // log records

	// These wait for the next flush.
	batch   []*archive.Record
	size    int
	sums    map[[sha256.Size]byte]bool
	records map[uint64]bool
}

// copyMailbox makes a pass, and returns the number of messages that it could not read.
func (s *Service) copyMailbox(ctx context.Context, h hold, known *progress) (damaged int, _ error) {
	mail := s.h.Store.Mail()
	if err := s.d.AwaitTakeover(ctx, h.Mailbox); err != nil {
		return 0, err
	}
	switch {
	case known.term.isDeleted && !mail.Has(h.Mailbox):
		return 0, errGone
	case !known.term.isDeleted && s.d.AwaitsRestore(ctx, h.Mailbox):
		return 0, errNotReady
	}

	run := func(isRescue bool) error {
		p := &pass{s: s, mailbox: h.Mailbox, owner: s.addressOf(h), progress: known, isRescue: isRescue, damaged: map[uint64]bool{},
			sums: map[[sha256.Size]byte]bool{}, records: map[uint64]bool{}}
		if err := p.copyMail(ctx); err != nil {
			return err
		}
		damaged = len(p.damaged)
		return p.copyCollections(ctx)
	}
	err := run(false)
	if errors.Is(err, errNoSpace) { // deleted items come first, because their space can be freed once they are copied
		err = cmp.Or(run(true), err)
	}

	if now, isLocal := s.termOf(h); !isLocal || now != known.term { // a mailbox that has moved away looks empty
		return 0, errNotReady
	}
	return damaged, cmp.Or(err, mail.ReleaseExpired(ctx, h.Mailbox))
}

// copyMail lists the mailbox until a round finds nothing new, because a message that is moved during one may be in no listing.
func (p *pass) copyMail(ctx context.Context) error {
	box, err := p.s.h.Store.Mail().Mailbox(p.mailbox)
	if err != nil {
		return err
	}

	for round := range maxRounds {
		before := len(p.progress.records)
		for _, info := range box.Folders() {
			if err := p.copyFolder(ctx, box, info.Name); err != nil && !errors.Is(err, mailstore.ErrNoFolder) {
				return err
			}
		}
		if err := p.copyRecoverable(ctx, box); err != nil {
			return err
		}
		if err := p.flush(); err != nil || round > 0 && len(p.progress.records) == before {
			return err
		}
	}
	return nil
}

func (p *pass) copyFolder(ctx context.Context, box *mailstore.Mailbox, name string) error {
	folder, err := box.Folder(name)
	if err != nil {
		return err
	}
	_, messages, err := folder.List()
	if err != nil {
		return err
	}

	for _, info := range messages {
		read := func() (*mailstore.Message, error) { return folder.Message(info.UID) }
		if err := p.copyMessage(ctx, info, archive.Held{Folder: name}, read); err != nil {
			return err
		}
	}
	return nil
}

// copyRecoverable reads the store directly, so it includes the messages that users cannot recover: those that an administrator
// has removed, and expired ones.
func (p *pass) copyRecoverable(ctx context.Context, box *mailstore.Mailbox) error {
	deleted, err := box.Retained()
	if err != nil {
		return err
	}

	for _, d := range deleted {
		info := d.Info
		info.Record = d.Record()
		info.Flags = d.SystemFlags()
		isDamagedInFolder := p.damaged[info.Record]
		if err := p.copyMessage(ctx, info, archive.Held{Folder: d.Folder, IsDeleted: true}, d.Message); err != nil {
			return err
		}
		if p.damaged[info.Record] && !isDamagedInFolder && d.IsExpired() { // it was compacted before this office knew of the hold
			delete(p.damaged, info.Record)
			p.records[info.Record] = true
		}
	}
	return nil
}

func (p *pass) copyMessage(ctx context.Context, info mailstore.Info, held archive.Held, read func() (*mailstore.Message, error)) error {
	isCopied := p.progress.records[info.Record] || p.records[info.Record]
	if isCopied || p.skips(held) || ctx.Err() != nil {
		return ctx.Err()
	}

	m, err := read()
	if errors.Is(err, mailstore.ErrExpunged) || errors.Is(err, mailstore.ErrNoFolder) {
		return nil // the next round finds it elsewhere
	}
	if err == nil {
		held.Sum, err = mailstore.Sum(m.Body)
	}
	if err != nil {
		p.damaged[info.Record] = true
		return nil
	}
	delete(p.damaged, info.Record)

	if !p.has(held.Sum) {
		text, err := m.Body.Open()
		if err != nil {
			return err
		}
		defer text.Close()

		held.Kind = apitypes.HeldMessage
		for _, flag := range info.Flags {
			held.Flags = append(held.Flags, string(flag))
		}
		if err := p.add(describeMessage(&m.Structure.Envelope, info.Size), held, info.Received, text); err != nil {
			return err
		}
	}
	p.records[info.Record] = true
	return p.flushIfFull()
}

func describeMessage(header *mime.Envelope, size int64) *archive.Record {
	x := &archive.Record{Subject: shorten(header.Subject), Size: size}
	describe := func(a mime.Address) string { return shorten(cmp.Or(a.Email(), a.Label())) }
	e := header.ForDisplay()
	x.From = describe(e.Author())
	for _, list := range [][]mime.Address{e.To, e.Cc, e.Bcc} {
		for _, a := range list[:min(len(list), maxRecipients)] {
			if text := describe(a); text != "" {
				x.To = append(x.To, text)
			}
		}
	}
	return x
}

// shorten also repairs invalid UTF-8, with which a record could not be decoded.
func shorten(text string) string {
	return fmt.Sprintf("%.*s", maxFieldRunes, strings.ToValidUTF8(text, "?"))
}

// copyCollections copies the calendars and address books, and their recently deleted entries. It omits subscriptions.
func (p *pass) copyCollections(ctx context.Context) error {
	store := p.s.h.Store.Calendars()
	all, err := store.Collections(p.mailbox)
	if err != nil {
		return err
	}

	names := map[string]string{}
	for _, c := range all {
		if c.Feed != nil || c.Kind != calendars.Calendar && c.Kind != calendars.Contacts {
			continue
		}
		names[c.ID] = c.Name

		var failure error
		err := store.Objects(p.mailbox, c.ID, func(o *calendars.Object) bool {
			failure = errors.Join(p.copyObject(c.Kind, o, archive.Held{Folder: c.Name}), ctx.Err())
			return failure == nil
		})
		if err := errors.Join(err, failure); err != nil {
			return err
		}
	}

	for _, kind := range []calendars.Kind{calendars.Calendar, calendars.Contacts} {
		deleted, err := store.Retained(p.mailbox, kind)
		if err != nil {
			return err
		}
		for _, d := range deleted {
			if err := p.copyObject(kind, &d.Object, archive.Held{Folder: names[d.Collection], IsDeleted: true}); err != nil {
				return err
			}
		}
	}
	return p.flush()
}

// copyObject stores a calendar entry or contact as the body of a message, which every release can search and open.
func (p *pass) copyObject(kind calendars.Kind, o *calendars.Object, held archive.Held) error {
	held.Kind = apitypes.HeldEvent
	mediaType, titleName := "text/calendar", "SUMMARY"
	if kind == calendars.Contacts {
		held.Kind = apitypes.HeldContact
		mediaType, titleName = "text/vcard", "FN"
	}

	title := shorten(firstProperty(o.Data, titleName))
	text := fmt.Appendf(nil, "Subject: %s\r\nMIME-Version: 1.0\r\nContent-Type: %s; charset=utf-8\r\n\r\n%s",
		stdmime.QEncoding.Encode("utf-8", title), mediaType, o.Data)
	held.Sum = sha256.Sum256(text)
	if p.has(held.Sum) || p.skips(held) {
		return nil
	}

	if err := p.add(&archive.Record{Subject: title, Size: int64(len(text))}, held, o.Changed, bytes.NewReader(text)); err != nil {
		return err
	}
	return p.flushIfFull()
}

// firstProperty returns the first line of a property's value in an iCalendar or vCard object. It also works for a damaged one.
func firstProperty(data []byte, name string) string {
	for line := range bytes.Lines(data) {
		head, value, _ := bytes.Cut(line, []byte(":"))
		if property, _, _ := bytes.Cut(head, []byte(";")); strings.EqualFold(string(property), name) {
			return string(bytes.TrimSpace(value))
		}
	}
	return ""
}

func (p *pass) skips(held archive.Held) bool { return p.isRescue && !held.IsDeleted }

func (p *pass) has(sum [sha256.Size]byte) bool { return p.progress.sums[sum] || p.sums[sum] }

// add completes a record and adds it to the batch. A date in the future would keep all later files from expiring.
func (p *pass) add(x *archive.Record, held archive.Held, date time.Time, content io.Reader) (err error) {
	if x.Text, err = p.packer.Pack(content); err != nil {
		return err
	}

	held.Owner = p.owner
	held.Folder = shorten(held.Folder)
	held.CopiedAt = p.s.h.Now().Unix()
	x.Kind = archive.Taken
	x.At = min(max(date.Unix(), 0), held.CopiedAt)
	x.Mailboxes = []mesh.MailboxID{p.mailbox}
	x.Held = &held

	p.batch = append(p.batch, x)
	p.size += len(x.Text)
	p.sums[held.Sum] = true
	return nil
}

func (p *pass) flushIfFull() error {
	if len(p.batch) < batchItems && p.size < batchBytes {
		return nil
	}
	return p.flush()
}

// flush writes the batch. Only then do its messages count as copied, and may be erased.
func (p *pass) flush() error {
	if len(p.batch) > 0 {
		needed := int64(p.size) + spareBytes
		if p.isRescue {
			needed = int64(p.size) + rescueSpareBytes
		}
		free, err := p.s.h.Store.Journal().View().Free()
		if p.s.h.Store.Journal().Full() || err == nil && free < needed {
			return errNoSpace
		}
		if err := p.s.d.Archive.AddHeld(p.batch); err != nil {
			return err
		}
	}

	p.s.mu.Lock()
	defer p.s.mu.Unlock()
	maps.Copy(p.progress.sums, p.sums)
	maps.Copy(p.progress.records, p.records)
	clear(p.sums)
	clear(p.records)
	p.batch = nil
	p.size = 0
	return nil
}
