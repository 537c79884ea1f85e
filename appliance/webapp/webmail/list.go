package webmail

import (
	"cmp"
	"html/template"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/snooze"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh/panics"
)

const (
	pageSize = 50 // messages on one page of a list
	// parallelRows is the number of rows that are loaded concurrently. A row that was not prefetched from another
	// office takes one or two round trips.
	parallelRows = 16
	maxRowNames  = 3 // correspondents named in a row
)

// messageList is one page of a folder or of a search result.
type messageList struct {
	Rows                   []row
	RenderedRows           []template.HTML
	PreviousPage, NextPage *adjacentPage // nil at the ends of the list
	ResultCount            int           // matches of a search; 0 if there are too many to count
	Hints                  []string      // about the terms of the search
	Warnings               []string      // why results are missing

	DocumentGap access.DocumentGap // why some attachments were not searched

	namesScope  bool // the search has a term such as in:sent
	isTree      bool // that folder has subfolders, which are searched too
	isCutOff    bool // more results follow, but cannot be listed
	order       access.Order
	found       []access.Message
	highlighter highlighter
	snoozes     map[access.StableID]snooze.Status
	returned    map[access.ID]bool // the messages that are listed first because their snooze has ended
}

// adjacentPage links to the page before or after the listed one.
type adjacentPage struct {
	URL     string
	OpenURL string // also opens the row that borders on the listed page
}

// row is a conversation or a single message in a list.
type row struct {
	ID      access.ID
	Ref     string // of the message that the row opens
	Refs    string // of the messages that an action on the row changes, space-separated, newest first
	URL     string
	Heading string // set on the first row of a date group, such as "Today"

	Correspondents string
	Avatar         Person
	Count          int // messages in the conversation
	Subject        string
	Preview        string
	FoundIn        *access.DocumentMatch
	Time           string
	Size           int64  // bytes; 0 unless the list is sorted by size
	Folders        string // titles, if the list spans several folders
	Labels         []shownLabel
	IsImportant    bool
	handling

	IsOpen, IsUnread, IsFlagged, IsAnswered, IsForwarded, IsExternal, IsInvitation bool
	IsDraft, IsTemplate, HasDraft, HasAttachments, IsQueued                        bool

	received    time.Time
	isScheduled bool
	highlighter highlighter
}

// OpensEditor reports whether the row leads to the compose form instead of a conversation.
func (r row) OpensEditor() bool { return r.IsDraft || r.IsTemplate }

// Highlight returns text as HTML in which the search terms are marked.
func (r row) Highlight(text string) template.HTML { return r.highlighter.html(text) }

// loadList reads the page of the folder or search result that p shows.
func (s *Webmail) loadList(v *request, p *readPage) error {
	q, err := s.query(v, &p.location)
	if q.refusal != "" { // the user may still be typing
		p.warn(q.refusal)
		return nil
	} else if err != nil {
		return err
	}
	p.listed, p.Hints, p.namesScope = s.listTraits(v, p), q.Hints, q.In != ""
	p.isTree = q.tree != nil
	p.RetentionDays = s.retentionDays(v, p)
	q.Order = p.Sort.searchOrder(p.folders[p.Folder].Use)
	page, err := s.search(v, p, q)
	if err != nil {
		return err
	}
	p.order, p.found, p.highlighter, p.ResultCount = q.Order, page.Messages, newHighlighter(&q.Query), page.Total
	if !page.HasMore {
		p.ResultCount = p.Offset + len(page.Messages)
	}
	if err := s.raiseReturned(v, p); err != nil {
		return err
	}
	list, err := listThreads(v, p)
	if err != nil {
		return err
	}
	p.Rows = s.loadRows(v, p, list)
	if err := s.labelScheduled(v, p, list); err != nil {
		return err
	}
	previous := ""
	for i := range p.Rows {
		heading := v.Lang.DateGroup(p.Rows[i].received, v.Now)
		if p.Rows[i].isScheduled {
			heading = v.Lang.T("Waiting to be sent")
		}
		if heading != previous && p.Sort.IsByDate() {
			p.Rows[i].Heading, previous = heading, heading
		}
	}
	labelSnoozed(v, p)
	if page.HasMore && !p.isCutOff {
		p.NextPage = p.pageAt(p.Offset+pageSize, openFirst)
	}
	if p.Offset > 0 {
		p.PreviousPage = p.pageAt(max(0, p.Offset-pageSize), openLast)
	}
	return nil
}

func (p location) pageAt(skip int, edge string) *adjacentPage {
	p.Offset = skip
	return &adjacentPage{URL: p.ListURL(), OpenURL: p.openURL(edge)}
}

// loadRows omits a row whose message causes a panic, so that the rest of the folder stays usable.
func (s *Webmail) loadRows(v *request, p *readPage, list []thread) []row {
	rows, slots := make([]row, len(list)), make(chan struct{}, parallelRows)
	var wg sync.WaitGroup
	for i, t := range list {
		slots <- struct{}{}
		wg.Go(func() {
			panics.Catch(s.h.Log, "message list", func() error { rows[i] = s.loadRow(v, p, t); return nil })
			<-slots
		})
	}
	wg.Wait()
	return slices.DeleteFunc(rows, func(r row) bool { return r.Ref == "" })
}

func (s *Webmail) loadRow(v *request, p *readPage, t thread) row {
	// The row opens the newest message that is not a draft, if there is one.
	lead := &t.shown[max(0, slices.IndexFunc(t.shown, func(m access.Message) bool { return !m.HasFlag(mailstore.Draft) }))]
	r := row{ID: lead.ID, Ref: lead.Ref().String(), Count: t.Messages, Subject: lead.Envelope.Subject,
		Time: rowTime(v, p.Sort, t.shown[0].Received), received: t.shown[0].Received, highlighter: p.highlighter,
		IsUnread: t.Unread, IsFlagged: t.Flagged, IsAnswered: lead.HasFlag(mailstore.Answered), IsForwarded: lead.HasFlag(outbox.ForwardedFlag),
		IsDraft: lead.HasFlag(mailstore.Draft) && v.Replica == nil, HasDraft: t.HasDraft, IsQueued: p.hasQueuedMessage(t.shown)}
	if r.URL = p.openURL(r.Ref); r.IsDraft {
		r.URL = p.composeURL(url.Values{"draft": {r.Ref}})
	}
	if p.order == access.LargestFirst {
		r.Size = lead.Size
	}
	// A message that cannot be read is listed all the same. Opening it reports the error.
	if full, err := v.Mail.Message(v.Context(), lead.ID); err == nil {
		lead = full
		r.IsImportant = full.Importance() == access.HighImportance
		r.Preview = s.short(v, full)
		if r.IsInvitation = r.Preview != ""; !r.IsInvitation {
			r.Preview = s.preview(v, p, full, p.highlighter)
		}
		r.IsExternal = !s.isOutgoing(p, full) && s.sender(full).IsExternal
	}
	_, r.Avatar = s.correspondent(v, p, lead, r.Count)
	r.Labels = p.threadLabels(t)
	r.FoundIn = documentMatch(t.shown, p.highlighter)

	box := s.sharedMailbox(v.User, lead.ID.SharedNumber)
	var names, folders []string
	for i := range t.shown {
		m := &t.shown[i]
		if m.ID == lead.ID {
			m = lead
		}
		r.IsUnread = r.IsUnread || !m.HasFlag(mailstore.Seen)
		r.IsFlagged = r.IsFlagged || m.HasFlag(mailstore.Flagged)
		r.HasAttachments = r.HasAttachments || m.HasAttachments
		w := box.handling(m.Flags)
		r.AnsweredBy, r.AssignedTo, r.IsDone = cmp.Or(r.AnsweredBy, w.AnsweredBy), cmp.Or(r.AssignedTo, w.AssignedTo), r.IsDone || w.IsDone
		if name, _ := s.correspondent(v, p, m, r.Count); !slices.Contains(names, name) {
			names = append(names, name)
		}
		if title := p.placeTitle(v, m.Folder); p.Folder == "" && !slices.Contains(folders, title) {
			folders = append(folders, title)
		}
	}
	if len(names) > maxRowNames {
		names = append(names[:maxRowNames-1], "…")
	}
	if origin := p.deletedFrom(lead); p.listed.IsTrash && origin != "" {
		folders = append(folders, v.Lang.T("deleted from %s", origin))
	}
	r.Correspondents, r.Folders, r.Refs = strings.Join(names, ", "), strings.Join(folders, ", "), joinRefs(t.Refs)
	if v.Replica == nil { // a replica shows drafts and templates as messages
		r.showAsTemplate(p, lead)
	}
	r.IsOpen = p.Conversation != nil && slices.ContainsFunc(t.Refs, func(ref access.Ref) bool { return ref.ID == p.Conversation.opened })
	return r
}

// rowTime formats t for a row. Under the headings "Today" and "Yesterday", that is the time of day.
func rowTime(v *request, order sortOrder, t time.Time) string {
	if t = t.In(v.Now.Location()); order.IsByDate() && t.Format(time.DateOnly) == v.Now.AddDate(0, 0, -1).Format(time.DateOnly) {
		return v.Lang.Time(t)
	}
	return v.Lang.ShortDate(t, v.Now)
}

func joinRefs(refs []access.Ref) string {
	texts := make([]string, len(refs))
	for i, ref := range refs {
		texts[i] = ref.String()
	}
	return strings.Join(texts, " ")
}

// AllRefs returns the messages of all rows, as a form value.
func (l *messageList) AllRefs() string {
	refs := make([]string, len(l.Rows))
	for i := range l.Rows {
		refs[i] = l.Rows[i].Refs
	}
	return strings.Join(refs, " ")
}

// neighbors returns the rows above and below the open one, or nil. Those that open the compose
// form are skipped. isListed is false if the open conversation is not on this page.
func (l *messageList) neighbors() (above, below *row, isListed bool) {
	for i := range l.Rows {
		switch r := &l.Rows[i]; {
		case r.IsOpen:
			isListed = true
		case r.OpensEditor():
		case isListed:
			return above, r, true
		default:
			above = r
		}
	}
	if !isListed {
		return nil, nil, false
	}
	return above, nil, true
}

// Successor returns the Ref of the message to open after the open conversation is moved away, or "".
func (l *messageList) Successor() string {
	above, below, _ := l.neighbors()
	if r := cmp.Or(below, above); r != nil {
		return r.Ref
	}
	return ""
}

// PreviousURL returns the URL of the conversation above the open one, or "".
func (l *messageList) PreviousURL() string {
	above, _, isListed := l.neighbors()
	return stepURL(above, l.PreviousPage, isListed)
}

// NextURL returns the URL of the conversation below the open one, or "".
func (l *messageList) NextURL() string {
	_, below, isListed := l.neighbors()
	return stepURL(below, l.NextPage, isListed)
}

func stepURL(neighbor *row, page *adjacentPage, isListed bool) string {
	switch {
	case neighbor != nil:
		return neighbor.URL
	case page != nil && isListed:
		return page.OpenURL
	}
	return ""
}

// edgeURL returns the URL of the row that openFirst or openLast stands for.
func (p *readPage) edgeURL() string {
	rows := slices.All(p.Rows)
	if p.Open == openLast {
		rows = slices.Backward(p.Rows)
	}
	for _, r := range rows {
		if !r.OpensEditor() {
			return r.URL
		}
	}
	return p.ListURL()
}
