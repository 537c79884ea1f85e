package activesync

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"posthouse/appliance/mailflow/content"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// The status codes of ItemOperations (MS-ASCMD section 2.2.3.177.8).
const (
	fetchMalformed     status = 2
	fetchNotFound      status = 6
	fetchBadRange      status = 8
	fetchUnknownStore  status = 9
	fetchTooLarge      status = 11
	fetchBadAttachment status = 15
)

// The status codes of MoveItems (MS-ASCMD section 2.2.3.177.10).
const (
	moveBadSource      status = 1
	moveBadDestination status = 2
	moveDone           status = 3
	moveSameFolder     status = 4
	moveFailed         status = 5
)

func (r *request) itemOperations() (*wbxml.Node, error) {
	if err := r.reserveMemory(); err != nil {
		return nil, err
	}
	all, err := r.listFolders()
	if err != nil {
		return nil, err
	}
	results := wbxml.New("Response")
	roomBytes := 2 * int(r.h.Company.MaxMessageBytes())
	for _, n := range r.body.Children {
		f := all.byID(n.Text("CollectionId"))
		var fetched []*wbxml.Node
		switch {
		case n.Name == "EmptyFolderContents":
			err = r.emptyFolder(all, f, n.Has("Options", "DeleteSubFolders"))
		case n.Name == "Move":
			err = r.moveConversation(all, n)
			fetched = append(fetched, wbxml.Opaque("ConversationId", n.Text("ConversationId")))
		case n.Name != "Fetch":
			return nil, actionNotSupported
		case !strings.EqualFold(n.Text("Store"), "Mailbox"):
			err = fetchUnknownStore
		case roomBytes < 0:
			err = fetchTooLarge
		case n.Has("FileReference"):
			fetched, err = r.fetchFile(n)
		default:
			fetched, err = r.fetchItem(f, n)
		}
		outcome, err := statusOf(ifGone(err, fetchNotFound))
		if err != nil {
			return nil, err
		}
		result := wbxml.New("ItemOperations:"+n.Name, outcome.element(), n.Find("CollectionId"), n.Find("ServerId"), n.Find("LongId"))
		result.Add(n.Find("FileReference")).Add(fetched...)
		roomBytes -= sizeOf(result)
		r.encodeData(result.Find("Properties"))
		results.Add(result)
	}
	sortByName(results.Children, "Move", "EmptyFolderContents", "Fetch")
	return r.root(success.element(), results), nil
}

// encodeData moves a file or a body into a part of a multipart response, or else encodes a file as base64.
func (r *request) encodeData(properties *wbxml.Node) {
	file := properties.Find("Data")
	data := cmp.Or(file, properties.Find("Body", "Data"))
	switch {
	case data != nil && r.acceptsMultipart:
		r.parts = append(r.parts, data.Value)
		*data = *wbxml.Int("ItemOperations:Part", len(r.parts))
		sortByName(properties.Find("Body").Elements(), "Type", "EstimatedDataSize", "Truncated", "Preview", "Part")
	case file != nil:
		*file = *wbxml.Raw("Data", base64.StdEncoding.EncodeToString([]byte(file.Value)))
	}
}

func (r *request) fetchItem(f *folder, n *wbxml.Node) ([]*wbxml.Node, error) {
	if n.Has("LongId") {
		f = &folder{class: mailClass}
	}
	if f == nil {
		return nil, fetchNotFound
	}
	from := r.sourceOf(f, &snapshot{header: header{Options: readOptions(n.Find("Options"))}})
	item, _, err := from.render(cmp.Or(n.Text("LongId"), n.Text("ServerId")), false)
	if err != nil {
		return nil, err
	}

	if wanted := n.Find("Options", "Schema").UnlessEmpty(); wanted != nil { // MS-ASCMD section 2.2.3.158
		item.Children = slices.DeleteFunc(item.Children, func(field *wbxml.Node) bool { return !wanted.Has(field.Name) })
	}
	return []*wbxml.Node{wbxml.Text("AirSync:Class", f.class), wbxml.New("Properties", item.Qualified()...)}, nil
}

func (r *request) fetchFile(n *wbxml.Node) ([]*wbxml.Node, error) {
	id, name, _ := strings.Cut(n.Text("FileReference"), ":")
	m, err := r.findMessage(id)
	if err != nil {
		return nil, ifGone(err, fetchBadAttachment)
	}
	var data, contentType string
	err = r.eachFile(id, m, func(p *content.Part, reference string) (err error) {
		if strings.HasSuffix(reference, ":"+name) {
			contentType = p.Type
			data, err = readPart(p, math.MaxInt32)
		}
		return err
	})
	if err != nil || contentType == "" {
		return nil, cmp.Or(err, error(fetchBadAttachment))
	}
	properties := wbxml.New("Properties", wbxml.Text("AirSyncBase:ContentType", contentType))
	if n.Has("Options", "Range") { // iOS fails on a range that it has not asked for
		from, to, ok := parseRange(n.Text("Options", "Range"))
		if !ok || from >= len(data) {
			return nil, fetchBadRange
		}
		to = min(to, len(data))
		properties.Add(rangeElement(from, to), wbxml.Int("Total", len(data)))
		data = strings.Clone(data[from:to])
	}
	return []*wbxml.Node{properties.Add(wbxml.Opaque("Data", data))}, nil
}

// parseRange converts an inclusive range such as "0-99" to the bounds of a slice.
func parseRange(text string) (from, to int, ok bool) {
	var first, last uint32
	_, err := fmt.Sscanf(text, "%d-%d", &first, &last)
	return int(first), int(last) + 1, err == nil && first <= last
}

func rangeElement(from, to int) *wbxml.Node {
	return wbxml.Text("Range", fmt.Sprintf("%d-%d", from, to-1))
}

func (r *request) emptyFolder(all folders, f *folder, deletesSubfolders bool) error {
	if f == nil || f.class != mailClass {
		return fetchMalformed
	}
	found, err := r.mail.SearchIDs(r.ctx, f.name, access.Query{}, math.MaxInt32)
	if err != nil {
		return err
	}
	var ids []access.ID
	for _, e := range found {
		ids = append(ids, e.ID)
	}
	err = r.mail.Delete(r.ctx, ids)
	for _, child := range slices.Backward(all.tree(f)) {
		if err == nil && deletesSubfolders && child != f {
			err = r.mail.DeleteFolder(r.ctx, child.name)
		}
	}
	return err
}

func (r *request) moveItems() (*wbxml.Node, error) {
	if slices.ContainsFunc(r.body.All("Move"), func(n *wbxml.Node) bool { return n.Text("SrcMsgId") == "" }) {
		return nil, invalidXML // a result must name its item
	}

	return r.inTurn(func(all folders) (*wbxml.Node, error) {
		response := r.root()
		arrived := map[string][]string{}
		for _, n := range r.body.All("Move") {
			to := all.byID(n.Text("DstFldId"))
			id, err := r.moveItem(n.Text("SrcMsgId"), all.byID(n.Text("SrcFldId")), to)
			if err == nil {
				arrived[to.id] = append(arrived[to.id], id)
				err = moveDone
			} else if isRefusedWrite(err) || isAny(err, mailstore.ErrQuota, mailstore.ErrTooMany, errChangedMeanwhile) {
				err = moveFailed
			}
			outcome, err := statusOf(ifGone(err, moveBadSource))
			if err != nil {
				return nil, err
			}
			response.Add(wbxml.New("Response", n.Find("SrcMsgId"), outcome.element(), wbxml.Optional("DstMsgId", id)))
		}
		for folderID, ids := range arrived {
			if err := r.noteMovedIn(folderID, ids); err != nil && !errors.Is(err, syncBadKey) {
				return nil, err
			}
		}
		return response, nil
	})
}

// noteMovedIn records that the device may have filed items under their new IDs.
func (r *request) noteMovedIn(folderID string, ids []string) error {
	s, err := r.openSnapshot(folderID)
	if err != nil || s.Key == "" {
		return err
	}
	if err := s.load(); err != nil {
		return err
	}
	for _, id := range ids {
		s.set(id, &entry{Version: movedIn})
	}
	return s.write()
}

func (r *request) moveItem(id string, from, to *folder) (newID string, err error) {
	switch {
	case from == nil:
		return "", moveBadSource
	case to == nil || to.class != from.class:
		return "", moveBadDestination
	case from == to:
		return "", moveSameFolder
	case from.class != mailClass:
		return r.moveObject(id, r.objectsOf(from, options{}), r.objectsOf(to, options{}))
	}
	m, err := r.findMessage(id)
	if err != nil {
		return "", err
	}
	moved, err := r.mail.Move(r.ctx, []access.ID{m.ID}, to.name)
	if err != nil || len(moved) == 0 {
		return "", cmp.Or(err, mailstore.ErrExpunged)
	}
	return moved[0].String(), nil
}

// moveObject copies and then deletes, which the calendar store takes for a move and so notifies no one.
func (r *request) moveObject(id string, from, to *objectSource) (newID string, err error) {
	o, date, err := from.open(id)
	if err != nil {
		return "", err
	}
	if !date.IsZero() {
		return "", moveFailed
	}
	existing, err := r.h.Store.Calendars().Object(r.who.Mailbox, to.folder.name, o.Name)
	if isCopied := err == nil && bytes.Equal(existing.Data, o.Data); !isCopied {
		if _, err := to.write(o, o.Data, false); err != nil {
			return "", err
		}
	}
	if _, err := from.write(o, nil, true); err != nil {
		return "", err
	}
	return objectID(to.folder.name, o.Name), nil
}
