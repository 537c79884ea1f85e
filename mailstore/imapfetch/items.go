package imapfetch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"posthouse/mailstore/davclient"
	"posthouse/mailstore/mime"
)

const (
	maxItemMessageBytes = 32 << 20 // of a message, with its attachments
	maxItemBatchBytes   = 32 << 20 // of the objects that one call to Get returns
)

// ItemFolders is a davclient.Account over the IMAP folders whose messages are iCalendar objects or vCards, as on Kerio Connect. A
// changed item is a new message, so it has a new href. Attachments are only reported.
type ItemFolders struct {
	remote  *remote
	cancel  context.CancelFunc
	folders map[string]*itemFolder // the readable ones, by href
	// plainText is set if the account has the notes instead of the other items; see OpenNotes.
	plainText func(html string) string
}

type itemFolder struct {
	folder
	validity uint32
	messages map[string]remoteMessage // of the last listing, by href
}

// OpenItems signs in to a source. The session lasts until ctx ends or Close is called.
func (f *Fetcher) OpenItems(ctx context.Context, src Source) (*ItemFolders, error) {
	sessionCtx, cancel := context.WithCancel(ctx)
	r, err := openRemote(&session{ctx: sessionCtx, d: &f.d, src: src})
	if err != nil {
		cancel()
		return nil, cause(ctx, err)
	}
	return &ItemFolders{remote: r, cancel: cancel}, nil
}

// Close signs out.
func (x *ItemFolders) Close() {
	x.remote.close()
	x.cancel()
}

// failure names the server in an error, and marks those after which davfetch must not continue.
func (x *ItemFolders) failure(err error) error {
	if isItemFailure(err) {
		return errors.New(x.remote.reason(err))
	}
	return fatalItemError(err)
}

func fatalItemError(err error) error {
	return &relayedError{text: err.Error(), kind: errors.Join(err, davclient.ErrUnreachable)}
}

// Collections implements davclient.Account. Folders that are excluded, shared or unreadable are listed with LeftOut, so that the
// items that were imported from them do not count as deleted.
func (x *ItemFolders) Collections(ctx context.Context) (all []davclient.Collection, err error) {
	defer context.AfterFunc(ctx, x.cancel)()
	var shares []skippedFolder
	list, _, err := x.remote.ownFolders()
	if err == nil {
		list, shares, err = x.remote.withoutShares(list)
	}
	if err == nil {
		err = x.remote.classify(list)
	}
	if err != nil {
		return nil, fatalItemError(err)
	}
	collection := func(name, here string) davclient.Collection {
		return davclient.Collection{Href: "/" + url.PathEscape(name) + "/", Name: printable(path.Base(here)), Kind: davclient.Calendar}
	}
	for _, f := range shares {
		c := collection(f.name, f.here)
		c.LeftOut, c.IsIntended = "it "+f.reason, f.isIntended
		all = append(all, c)
	}
	x.folders = map[string]*itemFolder{}
	for _, f := range list {
		c := collection(f.name, f.here)
		switch {
		case f.content == contentMail, f.content == contentNothing, f.content == contentLogs, x.folders[c.Href] != nil:
			continue
		case f.content != contentUnsure && (f.content == contentNotes) != (x.plainText != nil):
			continue
		case f.isExcluded:
			c.LeftOut, c.IsIntended = "it "+reasonExcluded, true
		case f.content == contentUnsure:
			c.LeftOut = "it could not be read, and may hold calendar entries or contacts"
		case f.content == contentContacts:
			c.Kind, x.folders[c.Href] = davclient.AddressBook, &itemFolder{folder: f}
		case f.content == contentNotes:
			c.Components = []string{"VJOURNAL"}
			x.folders[c.Href] = &itemFolder{folder: f}
		case f.content == contentEvents:
			x.folders[c.Href] = &itemFolder{folder: f}
			if c.Components, err = x.components(ctx, c.Href); errors.Is(err, davclient.ErrUnreachable) {
				return nil, err
			}
		default:
			c.LeftOut = "it " + f.content.omission()
		}
		all = append(all, c)
	}
	return all, nil
}

// components tells a task list from a calendar by some of its items.
func (x *ItemFolders) components(ctx context.Context, collection string) (names []string, err error) {
	items, err := x.List(ctx, collection)
	if err != nil {
		return nil, err
	}
	var hrefs []string
	for _, item := range items[:min(len(items), sampleMessages)] {
		hrefs = append(hrefs, item.Href)
	}
	objects, err := x.Get(ctx, collection, hrefs)
	for _, name := range []string{"VEVENT", "VTODO"} {
		if slices.ContainsFunc(objects, func(o davclient.Object) bool { return bytes.Contains(o.Data, []byte("\nBEGIN:"+name)) }) {
			names = append(names, name)
		}
	}
	return names, err
}

// List implements davclient.Account, for a collection that Collections has returned. It omits messages with the flag \Deleted.
func (x *ItemFolders) List(ctx context.Context, collection string) (items []davclient.Item, err error) {
	defer context.AfterFunc(ctx, x.cancel)()
	f := x.folders[collection]
	if f == nil {
		return nil, errors.New("the user has no calendar or address book at " + printable(collection))
	}
	isDeleted := map[uint32]bool{}
	l, err := x.remote.listAll(f.raw, isListable, func(m listed) remoteMessage {
		isDeleted[m.uid] = slices.ContainsFunc(m.flags, func(flag string) bool { return strings.EqualFold(flag, `\Deleted`) })
		return newRemoteMessage(m)
	})
	if err != nil {
		return nil, x.failure(err)
	}
	if l.missing > 0 || !isListable(l.status) {
		return nil, fmt.Errorf("%s did not list all items of the folder", x.remote.host)
	}
	f.validity, f.messages = l.status.Validity, map[string]remoteMessage{}
	for _, m := range l.messages {
		item := davclient.Item{Href: fmt.Sprintf("%s%d-%d", collection, f.validity, m.uid)}
		if f.validity != 0 {
			item.ETag = fmt.Sprintf("%d-%d", m.date, m.size)
		}
		if !isDeleted[m.uid] {
			items, f.messages[item.Href] = append(items, item), m
		}
	}
	return items, nil
}

// Get implements davclient.Account, for hrefs that the last call to List has returned.
func (x *ItemFolders) Get(ctx context.Context, collection string, hrefs []string) ([]davclient.Object, error) {
	defer context.AfterFunc(ctx, x.cancel)()
	f := x.folders[collection]
	if f == nil || len(hrefs) > davclient.MaxBatch {
		return nil, errors.New("invalid request for the items of " + printable(collection))
	}
	var wanted []remoteMessage
	found, total := map[uint32]davclient.Object{}, 0
	tooLarge := davclient.Object{Problem: fmt.Sprintf("it is larger than %d MB", maxItemMessageBytes>>20), IsPermanent: true}
	for _, href := range hrefs {
		if m, ok := f.messages[href]; m.size > maxItemMessageBytes {
			found[m.uid] = tooLarge
		} else if ok {
			wanted = append(wanted, m)
		}
	}
	slices.SortFunc(wanted, compareUIDs)
	failed, err := x.remote.download(selection{f.raw, f.validity}, wanted, func(remoteMessage) bool { return false },
		&textReceiver{limit: maxItemMessageBytes + 1, handle: func(m *remoteMessage, text []byte) {
			switch {
			case len(text) > maxItemMessageBytes:
				found[m.uid] = tooLarge
			case total > maxItemBatchBytes:
				found[m.uid] = davclient.Object{Problem: "the items requested with it were too large; the next import tries again"}
			case len(text) > 0 && f.content == contentNotes:
				found[m.uid] = x.decodeNote(text, time.Unix(m.date, 0))
				total += len(found[m.uid].Data)
			case len(text) > 0 || m.size == 0:
				found[m.uid] = x.remote.d.decodeItem(text, f.content)
				total += len(found[m.uid].Data)
			}
		}})
	if err != nil {
		return nil, x.failure(err)
	}
	for _, m := range failed {
		if m.err != nil {
			found[m.uid] = davclient.Object{Problem: x.remote.reason(m.err)}
		}
	}
	objects := make([]davclient.Object, len(hrefs))
	for i, href := range hrefs {
		o, ok := found[f.messages[href].uid]
		if o.Href = href; !ok {
			o.Problem = x.remote.host + " does not return it"
		}
		objects[i] = o
	}
	return objects, nil
}

func contentOfPart(p *mime.Part) content {
	switch p.Type + "/" + p.Subtype {
	case "text/calendar":
		return contentEvents
	case "text/vcard", "text/x-vcard", "text/directory":
		return contentContacts
	}
	return contentMail
}

// Kerio marks a contact group with X-DL. Only groups that also have a standard or Apple's mark list their members in a known form.
var (
	kerioGroupMark = regexp.MustCompile(`(?mi)^X-DL:TRUE`)
	knownGroupMark = regexp.MustCompile(`(?mi)^(X-ADDRESSBOOKSERVER-)?KIND:group`)
)

// hasAttachments reports whether p has a part besides the item and its description.
func hasAttachments(p, item *mime.Part) bool {
	if p.Type == "multipart" {
		return slices.ContainsFunc(p.Children, func(child *mime.Part) bool { return hasAttachments(child, item) })
	}
	return p != item && (p.Type != "text" || p.Disposition == "attachment")
}

// decodeItem returns the first part of a message that has the wanted content, in UTF-8.
func (d *Deps) decodeItem(message []byte, wanted content) davclient.Object {
	s, err := d.parse(bytes.NewReader(message), int64(len(message)))
	if err != nil {
		return davclient.Object{Problem: err.Error(), IsPermanent: true}
	}
	for parts := []*mime.Part{s.Root}; len(parts) > 0; parts = parts[1:] {
		p := parts[0]
		if p.Type == "multipart" {
			parts = append(parts, p.Children...)
		}
		if contentOfPart(p) != wanted {
			continue
		}
		data, _ := io.ReadAll(p.Text(bytes.NewReader(message[p.Body:p.End]))) // reading from memory cannot fail
		if kerioGroupMark.Match(data) && !knownGroupMark.Match(data) {
			return davclient.Object{IsPermanent: true,
				Problem: fmt.Sprintf("the contact group %q is in a format that cannot be read; create it again", printable(s.Envelope.Subject))}
		}
		if len(data) > 0 {
			data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
			data = bytes.ReplaceAll(data, []byte("\n"), []byte("\r\n")) // both formats require CRLF
			return davclient.Object{Data: data, HasAttachments: hasAttachments(s.Root, p)}
		}
	}
	return davclient.Object{Problem: "it is not an event, task or contact that belongs in this folder", IsPermanent: true}
}
