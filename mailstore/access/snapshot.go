package access

import (
	"compress/flate"
	"context"
	"errors"
	"slices"

	"posthouse/mailstore"
)

// View describes what a page is about to read: a list, an open message, or both. See Prefetch.
type View struct {
	// Folder, Query, Skip and Limit are the arguments of Mail.Search. Limit is 0 if there is no list.
	Folder string `json:"Folder"`
	Query  Query  `json:"Query"`
	Skip   int    `json:"Skip"`
	Limit  int    `json:"Limit"`
	// HasSummaries is set if the list shows the results of Mail.ConversationSummaries.
	HasSummaries bool `json:"HasSummaries"`

	// Open is the open message, or zero.
	Open Ref `json:"Open"`
	// IsThreaded is set if the other messages of its conversation are shown too. The texts of the newest
	// one, of the unread ones and of those in Expanded are then read in full.
	IsThreaded bool  `json:"IsThreaded"`
	Expanded   []Ref `json:"Expanded"`
	// MarksUpTo says that the page marks all messages that it shows, except other drafts, as read if at most this many are
	// unread. The mailbox's home then does so at once, before it reads the list.
	MarksUpTo int `json:"MarksUpTo"`
}

// Limits of a snapshot. What does not fit is requested when it is read.
const (
	maxViewLimit     = 200 // messages in the list
	maxFullExcerpts  = 16
	maxSnapshotBytes = 4 << 20 // of all excerpts
)

type viewRequest struct {
	View View `json:"View"`
	// The caller has these excerpts from an earlier snapshot.
	Previews []StableID `json:"Previews"`
	Texts    []StableID `json:"Texts"`
}

// snapshot holds the results of the calls that a View needs. It lacks those that failed; repeating such a
// call reports the error. It does not change once it is in use.
type snapshot struct {
	Folders []Folder `json:"Folders"`

	Located      [][]Entry `json:"Located"`      // for View.Open
	Opened       *Message  `json:"Opened"`       // without Header and Body, like the other messages
	Conversation []Message `json:"Conversation"` // of Opened
	// Marked lists the messages that were marked as read after the fields above were read, or were to be if IsReadOnly is set.
	Marked     []ID `json:"Marked"`
	IsReadOnly bool `json:"IsReadOnly"`

	Page      *Page                 `json:"Page"`
	Summaries []ConversationSummary `json:"Summaries"` // one for each conversation
	Related   []Entry               `json:"Related"`   // the messages in Summaries that are not in Page

	// Previews and Texts hold encoded excerpts, short and full ones. Those that the caller has are sent as nil.
	Previews map[StableID][]byte `json:"Previews"`
	Texts    map[StableID][]byte `json:"Texts"`
}

// takeSnapshot runs at a mailbox's home. It uses only the methods of mail, which check the user's permissions.
func takeSnapshot(ctx context.Context, mail Mail, q viewRequest) (s snapshot, err error) {
	s = snapshot{Previews: map[StableID][]byte{}, Texts: map[StableID][]byte{}}
	var shown []Message
	if q.View.Open.ID.UID != 0 {
		shown = s.open(ctx, mail, &q.View)
	}
	if s.Folders, err = mail.Folders(ctx); err != nil {
		return s, err
	}
	listed := s.list(ctx, mail, &q.View)

	z, err := flate.NewWriter(nil, flate.BestSpeed)
	if err != nil {
		return s, err
	}
	room := maxSnapshotBytes
	add := func(m *Message, isFull bool) {
		excerpts, known := s.Previews, q.Previews
		if isFull {
			excerpts, known = s.Texts, q.Texts
		}
		_, isAdded := excerpts[m.StableID]
		switch {
		case isAdded || m.StableID.IsZero() || ctx.Err() != nil:
		case slices.Contains(known, m.StableID):
			excerpts[m.StableID] = nil
		case room > 0:
			if x, err := readExcerpt(ctx, mail, m.ID, isFull); err == nil {
				if encoded, err := x.encode(z); err == nil {
					excerpts[m.StableID], room = encoded, room-len(encoded)
				}
			}
		}
	}
	if s.Opened != nil {
		add(s.Opened, true)
	}
	for i, m := range slices.Backward(shown) {
		isExpanded := i == len(shown)-1 || !m.HasFlag(mailstore.Seen) || slices.Contains(q.Texts, m.StableID) ||
			slices.ContainsFunc(q.View.Expanded, func(r Ref) bool { return r.StableID == m.StableID })
		add(&m, isExpanded && len(s.Texts) < maxFullExcerpts)
	}
	for _, m := range slices.Concat(listed, s.Conversation) {
		_, hasText := s.Texts[m.StableID]
		if !hasText || slices.Contains(q.Previews, m.StableID) { // the preview outlasts the text
			add(&m, false)
		}
	}
	return s, nil
}

// open reads the open message and its conversation, and returns the messages that the page shows.
func (s *snapshot) open(ctx context.Context, mail Mail, v *View) (shown []Message) {
	located, err := mail.Locate(ctx, []Ref{v.Open})
	if err != nil {
		return nil
	}
	if s.Located = located; len(located[0]) == 0 {
		return nil
	}
	id := located[0][0].ID
	if shown, err = mail.Messages(ctx, []ID{id}); err != nil || len(shown) == 0 {
		return nil
	}
	s.Opened = &shown[0]
	if v.Limit == 0 && v.MarksUpTo == 0 && !v.IsThreaded { // a download or a reply
		return shown
	}
	if s.Conversation, err = mail.Conversation(ctx, id); err != nil {
		s.Conversation = nil
		return shown
	}
	if v.IsThreaded {
		shown = slices.DeleteFunc(slices.Clone(s.Conversation), func(m Message) bool { return m.ID != id && m.HasFlag(mailstore.Draft) })
	}
	var unread []ID
	for _, m := range shown {
		if !m.HasFlag(mailstore.Seen) {
			unread = append(unread, m.ID)
		}
	}
	if 0 < len(unread) && len(unread) <= v.MarksUpTo {
		err := mail.SetFlags(ctx, unread, mailstore.FlagsAdd, mailstore.Seen)
		if s.IsReadOnly = errors.Is(err, ErrForbidden); err == nil || s.IsReadOnly {
			s.Marked = unread
		}
	}
	return shown
}

// list reads the list and returns its messages.
func (s *snapshot) list(ctx context.Context, mail Mail, v *View) []Message {
	if v.Limit <= 0 || v.Limit > maxViewLimit {
		return nil
	}
	page, err := mail.Search(ctx, v.Folder, v.Query, v.Skip, v.Limit)
	if err != nil {
		return nil
	}
	if s.Page = &page; !v.HasSummaries {
		return page.Messages
	}
	ids := make([]ID, len(page.Messages))
	for i := range ids {
		ids[i] = page.Messages[i].ID
	}
	summaries, err := mail.ConversationSummaries(ctx, ids)
	if err != nil {
		return page.Messages
	}
	var related []Ref
	for i, summary := range summaries {
		if len(summary.InFolder) > 0 && s.summary(ids[i]) == nil {
			s.Summaries = append(s.Summaries, summary)
			related = append(related, slices.DeleteFunc(slices.Clone(summary.Refs), func(r Ref) bool { return slices.Contains(ids, r.ID) })...)
		}
	}
	if found, err := mail.Locate(ctx, related); err == nil {
		s.Related = slices.Concat(found...)
	}
	return page.Messages
}

// summary returns the summary of a message's conversation, or nil.
func (s *snapshot) summary(id ID) *ConversationSummary {
	if i := slices.IndexFunc(s.Summaries, func(c ConversationSummary) bool { return slices.Contains(c.InFolder, id) }); i >= 0 {
		return &s.Summaries[i]
	}
	return nil
}

// message returns a message without Header and Body, as it was before or after s.Marked were marked.
func (s *snapshot) message(id ID, isMarked bool) (Message, bool) {
	lists := [3][]Message{1: s.Conversation}
	if s.Opened != nil {
		lists[0] = []Message{*s.Opened}
	}
	if s.Page != nil {
		lists[2] = s.Page.Messages
	}
	for _, list := range lists {
		if i := slices.IndexFunc(list, func(m Message) bool { return m.ID == id }); i >= 0 {
			m := list[i]
			if m.Flags = slices.Clone(m.Flags); isMarked && !s.IsReadOnly && slices.Contains(s.Marked, id) && !m.HasFlag(mailstore.Seen) {
				m.Flags = append(m.Flags, mailstore.Seen)
			}
			return m, true
		}
	}
	return Message{}, false
}

// entry returns the entry of a message that is where ref says.
func (s *snapshot) entry(ref Ref, isMarked bool) (Entry, bool) {
	m, isFound := s.message(ref.ID, isMarked)
	e := m.Entry()
	if i := slices.IndexFunc(s.Related, func(e Entry) bool { return e.ID == ref.ID }); !isFound && i >= 0 {
		e, isFound = s.Related[i], true
	}
	return e, isFound && (ref.StableID.IsZero() || ref.StableID == e.StableID)
}

// excerpt returns the fullest excerpt of a message, or nil.
func (s *snapshot) excerpt(id ID) *excerpt {
	m, isFound := s.message(id, false)
	encoded := s.Texts[m.StableID]
	if encoded == nil {
		encoded = s.Previews[m.StableID]
	}
	if !isFound || encoded == nil {
		return nil
	}
	x, _ := decodeExcerpt(encoded) // without it, the message is requested
	return x
}
