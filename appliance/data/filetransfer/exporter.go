package filetransfer

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/filetransfer/archive"
	"posthouse/appliance/data/filetransfer/mailfile"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/calendar"
	"posthouse/appliance/webapp/signatures"
	"posthouse/freebusy/ical"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/rules"
	"posthouse/mesh/domain"
)

const (
	// An office runs at most maxExports exports, and maxExportsPerMailbox for one user.
	maxExports           = 8
	maxExportsPerMailbox = 2
	// A calendar or address book continues in another file at either limit, so that an import accepts each.
	maxItemsPerFile = 5000
	maxItemBytes    = 8 << 20
)

// exporter writes a user's own data. It reads only that user's mailbox, so it never includes what colleagues have shared.
type exporter struct {
	s        *Service
	user     *domain.User
	box      *mailstore.Mailbox
	isMbox   bool
	out      api.ExportWriter
	names    archive.Names
	manifest archive.Manifest
	summary  apitypes.ExportSummary
	reader   mailstore.MessageReader
}

// newExporter checks a request and reserves a slot. The caller must call run.
func (s *Service) newExporter(u *domain.User, format string) (*exporter, error) {
	if format != "" && format != apitypes.ExportMaildir && format != apitypes.ExportMbox {
		return nil, errFormat
	}
	box, err := s.openMailbox(u)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	running := 0
	for _, n := range s.exports {
		running += n
	}
	if running >= maxExports || s.exports[u.Mailbox] >= maxExportsPerMailbox {
		return nil, errExports
	}
	s.exports[u.Mailbox]++
	return &exporter{s: s, user: u, box: box, isMbox: format == apitypes.ExportMbox, reader: mailstore.MessageReader{SkipsStructure: true},
		manifest: archive.Manifest{Version: archive.ManifestVersion, User: u.Address, Created: s.h.Now().Truncate(time.Second)}}, nil
}

func (e *exporter) run(ctx context.Context, out api.ExportWriter) error {
	defer func() {
		e.s.mu.Lock()
		defer e.s.mu.Unlock()
		if e.s.exports[e.user.Mailbox]--; e.s.exports[e.user.Mailbox] == 0 {
			delete(e.s.exports, e.user.Mailbox)
		}
	}()
	e.out = out
	settings, err := e.s.d.Settings(e.user)
	if err != nil {
		return err
	} else if err := e.writeMail(ctx); err != nil {
		return err
	} else if err := e.writeCollections(ctx, settings); err != nil {
		return err
	} else if _, err := e.s.openMailbox(e.user); err != nil { // a mailbox that has moved away looks empty
		return err
	}
	if len(settings) > 0 {
		if err := e.writeJSON(archive.SettingsFile, settings); err != nil {
			return err
		}
	}
	e.summary.LeftOut = e.manifest.LeftOut
	return e.writeJSON(archive.ManifestFile, e.manifest)
}

func (e *exporter) leaveOut(format string, args ...any) {
	if n := len(e.manifest.LeftOut); n < maxListedItems {
		e.manifest.LeftOut = append(e.manifest.LeftOut, fmt.Sprintf(format, args...))
	} else if n == maxListedItems {
		e.manifest.LeftOut = append(e.manifest.LeftOut, "further items, which are not listed")
	}
}

func (e *exporter) writeFile(path string, data []byte) error {
	w, err := e.out.Create(path, e.manifest.Created)
	if err == nil {
		_, err = w.Write(data)
	}
	return err
}

func (e *exporter) writeJSON(path string, value any) error {
	var data bytes.Buffer
	encoder := json.NewEncoder(&data)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(value); err != nil {
		return err
	}
	return e.writeFile(path, data.Bytes())
}

type folderListing struct {
	mailstore.FolderInfo
	folder   *mailstore.Folder
	messages []mailstore.Info
}

// writeMail lists all folders first. Otherwise a message that is moved to a finished folder would be missed without notice.
func (e *exporter) writeMail(ctx context.Context) error {
	stored, err := access.StoredLabels(e.s.h.Store.Rows(), e.box.ID())
	if err != nil {
		return err
	}
	e.manifest.Labels = stored.Listed()

	var listings []folderListing
	for _, info := range e.box.Folders() {
		folder, messages, err := listFolder(e.box, info.Name)
		if errors.Is(err, mailstore.ErrNoFolder) {
			continue
		} else if err != nil {
			return err
		}
		listings, e.summary.TotalMessages = append(listings, folderListing{info, folder, messages}), e.summary.TotalMessages+len(messages)
	}
	write, extension := e.writeMaildir, ""
	if e.isMbox {
		write, extension = e.writeMbox, ".mbox"
	}
	for _, l := range listings {
		path, before := e.names.Folder("Mail", l.Name, extension), e.summary.Messages
		if err := write(ctx, path, l); err != nil {
			return err
		}
		e.summary.Folders++
		e.manifest.Folders = append(e.manifest.Folders, archive.Folder{Path: path, Name: l.Name, Use: string(l.Use),
			IsUnsubscribed: !l.Subscribed, Messages: e.summary.Messages - before})
	}
	return nil
}

func (e *exporter) writeMaildir(ctx context.Context, path string, l folderListing) error {
	for _, name := range []string{"", "/cur", "/new", "/tmp"} {
		if err := e.out.Mkdir(path + name); err != nil {
			return err
		}
	}
	var keywords mailfile.Keywords
	err := e.eachMessage(ctx, l, func(info mailstore.Info, flags []string, text io.Reader) error {
		w, err := e.out.Create(path+"/cur/"+keywords.FileName(uint32(info.UID), info.Received, flags), info.Received)
		if err == nil {
			_, err = io.Copy(w, text)
		}
		return err
	})
	if err != nil || len(keywords) == 0 {
		return err
	}
	return e.writeFile(path+"/"+mailfile.KeywordsFile, []byte(keywords.String()))
}

func (e *exporter) writeMbox(ctx context.Context, path string, l folderListing) error {
	w, err := e.out.Create(path, e.manifest.Created)
	if err != nil {
		return err
	}
	buffer := bufio.NewWriterSize(w, 64<<10)
	if err := e.eachMessage(ctx, l, func(info mailstore.Info, flags []string, text io.Reader) error {
		return mailfile.WriteMbox(buffer, text, flags, info.Received)
	}); err != nil {
		return err
	}
	return buffer.Flush()
}

func (e *exporter) eachMessage(ctx context.Context, l folderListing, write func(mailstore.Info, []string, io.Reader) error) error {
	for _, info := range l.messages {
		if err := ctx.Err(); err != nil {
			return err
		}
		text, err := e.openMessage(l.folder, info.UID)
		if err != nil {
			cause := "is damaged"
			if errors.Is(err, mailstore.ErrExpunged) || errors.Is(err, mailstore.ErrNoFolder) {
				cause = "was moved or deleted during the export"
			}
			e.leaveOut("%s: the message received on %s %s", l.Name, info.Received.Format(time.RFC3339), cause)
			continue
		}
		flags := make([]string, len(info.Flags))
		for i, flag := range info.Flags {
			flags[i] = string(flag)
		}
		err = write(info, flags, text)
		if text.Close(); err != nil {
			return err
		}
		e.summary.Messages++
	}
	return nil
}

// openMessage reads a message through once, so that damage is found before any of it is written.
func (e *exporter) openMessage(folder *mailstore.Folder, uid mailstore.UID) (io.ReadCloser, error) {
	message, text, err := e.reader.Read(folder, uid)
	if err != nil || text != nil {
		return io.NopCloser(bytes.NewReader(text)), err
	} else if _, err := mailstore.Sum(message.Body); err != nil {
		return nil, err
	}
	return message.Body.Open()
}

// writeCollections writes calendars and address books. For a subscription, it adds only the address to settings.
func (e *exporter) writeCollections(ctx context.Context, settings map[string]any) error {
	all, err := e.s.h.Store.Calendars().Collections(e.user.Mailbox)
	if err != nil {
		return err
	}
	var subscriptions []map[string]string
	for _, c := range all {
		if c.Feed != nil {
			subscriptions = append(subscriptions, map[string]string{"name": c.Name, "url": c.Feed.Address})
			settings["calendar_subscriptions"] = subscriptions
		} else if c.Kind == calendars.Calendar || c.Kind == calendars.Contacts {
			if err := e.writeCollection(ctx, c); err != nil {
				return err
			}
		}
	}
	return nil
}

func (e *exporter) writeCollection(ctx context.Context, c calendars.Collection) error {
	described := archive.Collection{ID: c.ID, Name: c.Name, IsAddressBook: c.Kind == calendars.Contacts, Components: c.Components,
		Color: c.Props[calendar.ColourProperty], IsFree: c.Free}
	directory, extension, count := "Calendars", ".ics", &e.summary.Events
	if described.IsAddressBook {
		directory, extension, count = "Contacts", ".vcf", &e.summary.Contacts
	}
	var data bytes.Buffer
	items, events := 0, ical.NewFileWriter(&data, c.Name, e.manifest.Created)
	endFile := func() error {
		if !described.IsAddressBook {
			events.Close()
		}
		path := e.names.File(directory, c.Name, extension)
		err := e.writeFile(path, data.Bytes())
		described.Paths, described.Items, *count = append(described.Paths, path), described.Items+items, *count+items
		data.Reset()
		items, events = 0, ical.NewFileWriter(&data, c.Name, e.manifest.Created)
		return err
	}
	var writeErr error
	err := e.s.h.Store.Calendars().Objects(e.user.Mailbox, c.ID, func(o *calendars.Object) bool {
		if described.IsAddressBook {
			data.Write(bytes.TrimRight(o.Data, "\r\n"))
			data.WriteString("\r\n")
		} else if parsed, err := ical.Parse(o.Data); err == nil {
			events.Write(parsed)
		} else {
			e.leaveOut("%s: the entry %s is damaged", c.Name, o.UID)
			return true
		}
		if items++; items >= maxItemsPerFile || data.Len() >= maxItemBytes {
			writeErr = endFile()
		}
		return writeErr == nil && ctx.Err() == nil
	})
	if err = errors.Join(err, writeErr, ctx.Err()); err == nil && (items > 0 || described.Paths == nil && !described.IsAddressBook) {
		err = endFile()
	}
	e.manifest.Collections = append(e.manifest.Collections, described)
	return err
}

// MailSettings returns the mail settings that a user has made.
func MailSettings(store *rules.Store, signed *signatures.Service, u *domain.User) (map[string]any, error) {
	general, generalErr := store.Get(u.Mailbox)
	reply, replyErr := store.AutoReply(u.Mailbox)
	filters, rulesErr := store.List(u.Mailbox)
	senders, sendersErr := store.Senders(u.Mailbox)
	signature, signatureErr := store.Signature(u.Mailbox)
	own, ownErr := signed.Own(portal.User{ID: u.ID, Mailbox: u.Mailbox, Address: u.Address})
	byAddress := map[string]map[string]string{}
	for address, s := range own {
		byAddress[address] = map[string]string{"text": s.Text, "html": s.HTML}
	}
	settings := map[string]any{"rules": filters, "senders": senders, "signature": signature, "signatures": byAddress,
		"forward_to": general.ForwardTo, "automatic_reply": reply.Text, "automatic_reply_colleagues": reply.InternalText,
		"automatic_reply_to": reply.Audience}
	maps.DeleteFunc(settings, func(_ string, value any) bool { return reflect.ValueOf(value).Len() == 0 })
	if reply.IsOff {
		settings["automatic_reply_off"] = true
	}
	return settings, errors.Join(generalErr, replyErr, rulesErr, sendersErr, signatureErr, ownErr)
}
