package access

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"posthouse/mailstore"
)

// Prefetch announces what a request is about to read from mail. If that is in a mailbox that a Cache has mounted, one call
// to its home fetches it all, and mail then answers from the result until it changes that mailbox. Prefetch does nothing
// for other mailboxes, and whatever it has not fetched, for any reason, is requested as usual.
//
// A view without a list is answered from the last page that the user was shown, if the mailbox has not changed since.
// The zero View asks only for that, and never makes a call.
func Prefetch(ctx context.Context, mail Mail, v View) {
	j, ok := mail.(*joined)
	if !ok {
		return
	}
	listed, folder := j.mountOf(v.Folder)
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := range j.mounts {
		mount := &j.mounts[i]
		if mount.prefetched == nil {
			continue
		}
		var part View
		if mount.Number == v.Open.ID.SharedNumber {
			part = View{Open: Ref{localID(v.Open.ID), v.Open.StableID}, IsThreaded: v.IsThreaded, Expanded: v.Expanded, MarksUpTo: v.MarksUpTo}
		}
		if mount == listed {
			part.Folder, part.Query, part.Skip, part.Limit, part.HasSummaries = folder, v.Query, v.Skip, v.Limit, v.HasSummaries
		}
		if v.Limit == 0 {
			mount.prefetched.reuse(part.Open)
		}
		if part.Limit > 0 || part.Open.ID.UID != 0 {
			wg.Go(func() { mount.prefetched.fetch(ctx, mount.Open, part) })
		}
	}
}

// prefetched is the state of a mounted mailbox during one request.
type prefetched struct {
	entry    *cacheEntry
	current  atomic.Pointer[answers] // nil unless there is a snapshot that the request has not outdated
	isMarked atomic.Bool             // the request is past the point at which snapshot.Marked were marked
}

// answers is a snapshot, with its view if it was taken for this request.
type answers struct {
	*snapshot
	view View
}

// reuse adopts the snapshot of the user's last page, if it is still accurate and has the texts of open, which may be zero.
func (p *prefetched) reuse(open Ref) {
	s, isAccurate := p.entry.lastSnapshot()
	if isAccurate && open.ID.UID != 0 {
		e, isFound := s.entry(open, true)
		isAccurate = isFound && s.Texts[e.StableID] != nil
	}
	p.current.Store(nil)
	if isAccurate {
		p.isMarked.Store(true)
		p.current.Store(&answers{snapshot: s})
	}
}

// fetch takes a snapshot, unless the request has one.
func (p *prefetched) fetch(ctx context.Context, open func(context.Context) (Mail, error), v View) {
	if p.current.Load() != nil {
		return
	}
	mail, err := open(ctx)
	m, isRemote := mail.(*cachedMail)
	if err != nil || !isRemote {
		return
	}
	writes := p.entry.beginView()
	q := viewRequest{View: v}
	last, _ := p.entry.lastSnapshot()
	last = cmp.Or(last, &snapshot{})
	q.Previews, q.Texts = slices.Collect(maps.Keys(last.Previews)), slices.Collect(maps.Keys(last.Texts))
	s, err := rpcView.call(ctx, m.Client, q)
	if err != nil || s.Page != nil && len(s.Page.Messages) > v.Limit || len(s.Conversation) > maxSummarized {
		return
	}
	fillExcerpts(s.Previews, last.Previews)
	fillExcerpts(s.Texts, last.Texts)
	p.entry.endView(&s, writes, v.Limit > 0)
	p.isMarked.Store(false)
	p.current.Store(&answers{&s, v})
}

func fillExcerpts(excerpts, earlier map[StableID][]byte) {
	for id, encoded := range excerpts {
		if encoded == nil {
			excerpts[id] = earlier[id]
		}
		if excerpts[id] == nil {
			delete(excerpts, id)
		}
	}
}

// cachedMail is a Client that answers from a request's snapshot where it can. Its results are copies, because Join changes them.
type cachedMail struct {
	*Client
	*prefetched
}

// Search returns the messages that match q. See Mail.Search.
func (m *cachedMail) Search(ctx context.Context, folder string, q Query, skip, limit int) (Page, error) {
	a := m.current.Load()
	if a == nil || a.Page == nil || a.view.Limit == 0 ||
		a.view.Folder != folder || a.view.Skip != skip || a.view.Limit != limit || !reflect.DeepEqual(a.view.Query, q) {
		return m.Client.Search(ctx, folder, q, skip, limit)
	}
	page := *a.Page
	page.Messages = slices.Clone(page.Messages)
	return page, nil
}

// Locate finds the messages that refs refer to. See Mail.Locate.
func (m *cachedMail) Locate(ctx context.Context, refs []Ref) (found [][]Entry, err error) {
	a := m.current.Load()
	if a == nil {
		return m.Client.Locate(ctx, refs)
	}
	for _, ref := range refs {
		if e, ok := a.entry(ref, m.isMarked.Load()); ok {
			found = append(found, []Entry{e})
		} else if ref == a.view.Open && len(a.Located) == 1 {
			found = append(found, slices.Clone(a.Located[0]))
		} else {
			return m.Client.Locate(ctx, refs)
		}
	}
	return found, nil
}

// Conversation returns a message's thread. See Mail.Conversation.
func (m *cachedMail) Conversation(ctx context.Context, id ID) ([]Message, error) {
	if a := m.current.Load(); a != nil && a.Opened != nil && a.Opened.ID == id && a.Conversation != nil && !m.isMarked.Load() {
		return slices.Clone(a.Conversation), nil
	}
	return m.Client.Conversation(ctx, id)
}

// ConversationSummaries summarizes each message's thread. See Mail.ConversationSummaries.
func (m *cachedMail) ConversationSummaries(ctx context.Context, ids []ID) (all []ConversationSummary, err error) {
	a := m.current.Load()
	for _, id := range ids {
		if a == nil || a.summary(id) == nil {
			return m.Client.ConversationSummaries(ctx, ids)
		}
		s := *a.summary(id)
		s.InFolder, s.Refs = slices.Clone(s.InFolder), slices.Clone(s.Refs)
		all = append(all, s)
	}
	return all, nil
}

// Message returns a message with its header and MIME structure. See Mail.Message.
func (m *cachedMail) Message(ctx context.Context, id ID) (*Message, error) {
	if a := m.current.Load(); a != nil {
		if x := a.excerpt(id); x != nil {
			message, _ := a.message(id, m.isMarked.Load())
			message.Header, message.Body = x.Header, x.Body
			return &message, nil
		}
	}
	return m.Client.Message(ctx, id)
}

// head returns the start of a part and the structure of its message, or nil.
func (m *cachedMail) head(id ID, number string) (*excerptPart, *Part) {
	if a := m.current.Load(); a != nil {
		if x := a.excerpt(id); x != nil {
			return x.part(number), x.Body
		}
	}
	return nil, nil
}

// Open returns the decoded body of a message part. See Mail.Open.
func (m *cachedMail) Open(ctx context.Context, id ID, number string) (io.ReadSeekCloser, error) {
	if p, _ := m.head(id, number); p != nil {
		return &remotePart{ctx: ctx, c: m.Client, q: partRequest{id, number}, size: p.Size, head: p.head}, nil
	}
	return m.Client.Open(ctx, id, number)
}

// Text returns the body of a text part as UTF-8. See Mail.Text.
func (m *cachedMail) Text(ctx context.Context, id ID, number string) (io.ReadCloser, error) {
	path, err := parseNumber(number)
	if p, body := m.head(id, number); err == nil && p != nil && int64(len(p.head)) == p.Size {
		if part := FindPart(body.Tree(), path); part != nil && part.Type == "text" {
			part.Encoding = "" // the head is decoded
			return io.NopCloser(part.Text(bytes.NewReader(p.head))), nil
		}
	}
	return m.Client.Text(ctx, id, number)
}

// SetFlags sets, adds or removes flags. See Mail.SetFlags.
func (m *cachedMail) SetFlags(ctx context.Context, ids []ID, op mailstore.FlagOp, flags ...mailstore.Flag) error {
	a := m.current.Load()
	isDone := a != nil && !m.isMarked.Load() && op == mailstore.FlagsAdd && slices.Equal(flags, []mailstore.Flag{mailstore.Seen}) &&
		!slices.ContainsFunc(ids, func(id ID) bool { return !slices.Contains(a.Marked, id) })
	switch {
	case !isDone:
		return m.Client.SetFlags(ctx, ids, op, flags...)
	case a.IsReadOnly:
		return ErrForbidden
	}
	m.isMarked.Store(true)
	return nil
}
