package webmail

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// maxExpanded is the number of messages of a conversation whose bodies one page shows.
const maxExpanded = 12

// conversation is the content of the reading pane.
type conversation struct {
	Subject   string
	Messages  []message // oldest first, without drafts
	Refs      string    // of the messages that the toolbar changes, space-separated, newest first
	Folder    string    // title of the conversation's folder, if it is not the listed one
	IsFlagged bool
	IsMuted   bool
	Replying  string // the members of a shared mailbox who are writing a reply
	// ArrivedCount is, in a refresh, the number of incoming messages that the page does not show yet,
	// and ArrivedURL expands the first of them.
	ArrivedCount int
	ArrivedURL   string

	opened     access.ID
	folder     folderTraits
	markedRead bool
}

// LastKey returns the key of the newest message. The page sends it as the value of "refresh".
// A scheduled message does not count, because messages that arrive later are listed before it.
func (c *conversation) LastKey() string {
	for _, m := range slices.Backward(c.Messages) {
		if m.Scheduled == nil {
			return m.Key
		}
	}
	return c.Messages[0].Key
}

// Newest returns the message that the buttons below the conversation reply to, or nil.
func (c *conversation) Newest() *message {
	for i := len(c.Messages) - 1; i >= 0; i-- {
		if !isUnsent(&c.Messages[i].Message) {
			return &c.Messages[i]
		}
	}
	return nil
}

func isUnsent(m *access.Message) bool {
	return m.HasFlag(mailstore.Draft) || m.Folder == outbox.ScheduledFolder
}

// message is a message in the reading pane. Only an expanded message has a body and header lines.
type message struct {
	access.Message
	Parts messageBody
	handling
	Key        string // for element IDs; the same after a move
	Link       string // URL of the page on which the message is expanded
	IsExpanded bool
	IsCurrent  bool // the keyboard shortcuts for replying and forwarding act on it
	IsOutgoing bool
	IsShared   bool // it is in a shared mailbox

	Sender           sender
	Author           string
	Avatar           Person
	Summary, Details []headerLine
	Time, FullDate   string
	OtherFolder      string // title of its folder, if that is not the conversation's
	Preview          string
	UnsubscribeURL   string
	ReceiptAddress   string // set while the sender waits for a read receipt
	ReceiptSender    string // the address that the receipt would reveal
	LockReason       string // see readPage
	RecallURL        string // set if the menu offers to recall it

	Scheduled  *scheduledBar
	Recall     *recallReport
	Invitation *invitation
	Proposal   *proposalCard
	Delivery   []deliveryLine
	Readers    []string // a sentence for each read receipt
	Drafts     []draftCard

	page *readPage
}

// draftCard stands for a saved draft in its conversation.
type draftCard struct {
	URL, To, Preview, Time string
	IsDisplaced            bool // it is not directly below the message that it answers
}

func messageKey(m *access.Message) string {
	if m.StableID.IsZero() { // the message cannot be read
		return m.ID.String()
	}
	return m.StableID.String()
}

// refersTo reports whether ref, which may have been made before a move, names m.
func refersTo(ref access.Ref, m *access.Message) bool {
	if ref.StableID.IsZero() || m.StableID.IsZero() {
		return ref.ID == m.ID
	}
	return ref.StableID == m.StableID
}

// loadConversation reads the conversation of a message and marks the expanded messages as read.
func (s *Webmail) loadConversation(v *request, p *readPage, ref access.Ref) error {
	ctx := v.Context()
	id, err := access.Resolve(ctx, v.Mail, ref)
	if err != nil {
		return err
	}
	opened, err := v.Mail.Message(ctx, id)
	if err != nil {
		return err
	}
	all, err := v.Mail.Conversation(ctx, id)
	if err != nil {
		return err
	}
	shown := all
	if !p.IsThreaded { // only the drafts that answer the message accompany it
		shown = slices.DeleteFunc(slices.Clone(all), func(m access.Message) bool {
			return !m.HasFlag(mailstore.Draft) || !slices.Contains(m.Envelope.InReplyTo, opened.Envelope.MessageID)
		})
	}
	messages := slices.DeleteFunc(slices.Clone(shown), func(m access.Message) bool { return m.ID != id && m.HasFlag(mailstore.Draft) })
	if i := slices.IndexFunc(messages, func(m access.Message) bool { return m.ID == id }); i >= 0 {
		messages[i] = *opened
	} else {
		messages = append(messages, *opened)
	}
	box := s.sharedMailbox(v.User, id.SharedNumber)
	c := &conversation{Subject: cmp.Or(opened.Envelope.Subject, v.Lang.T("(no subject)")), opened: id,
		Replying: strings.Join(s.replyingColleagues(v, box, all), ", "), folder: s.folderTraits(v, p, opened.Folder)}
	if opened.Folder != p.Folder {
		c.Folder = p.placeTitle(v, opened.Folder)
	}

	p.Open = opened.Ref().String()
	var expanded map[access.ID]bool
	var current access.ID
	if !isRefresh(v) {
		expanded, current, p.Expanded = chooseExpanded(messages, opened, p.location)
	}
	var refs []access.Ref
	var unread []access.ID
	keys := map[string]bool{}
	for i := range messages {
		m, err := s.loadMessage(v, p, &messages[i], expanded[messages[i].ID])
		if errors.Is(err, mailstore.ErrExpunged) && m.ID != id {
			continue // moved or deleted just now
		}
		if err != nil {
			return err
		}
		if keys[m.Key] { // copies without a Message-ID are listed separately
			m.Key = m.ID.String()
		}
		keys[m.Key] = true
		m.IsCurrent, m.handling = m.ID == current, box.handling(m.Flags)
		if writer := sharing.WrittenBy.Address(m.Flags); box == nil && writer != "" && !p.user.owns(writer) { // the user's assistant
			m.WrittenBy = s.colleagueName(writer)
		}
		s.addRecall(v, p, &m)
		if m.Scheduled, err = s.loadScheduledBar(v, p, &m.Message, m.ID == id); err != nil {
			return err
		}
		c.folder.IsScheduled = c.folder.IsScheduled || m.ID == id && m.Scheduled != nil
		if m.Folder == opened.Folder && (m.ID == id || m.Scheduled == nil) {
			refs = slices.Insert(refs, 0, m.Ref())
			c.IsMuted = c.IsMuted || s.isMuted(v, &m.Message)
		} else if !m.IsOutgoing {
			m.OtherFolder = p.folderTitle(m.Folder)
		}
		if m.IsExpanded && !m.HasFlag(mailstore.Seen) {
			unread = append(unread, m.ID)
		}
		c.IsFlagged = c.IsFlagged || m.HasFlag(mailstore.Flagged)
		c.Messages = append(c.Messages, m)
	}
	c.Refs, p.Conversation = joinRefs(refs), c
	s.addDrafts(v, p, shown)
	s.addReaders(v, p, all)
	if isRefresh(v) {
		c.countArrivals(v.URL.Query().Get("refresh"))
		if v.URL.Query().Has("delivery") { // the page shows a status that may have changed
			s.addDeliveryStatus(v, p.user, c.Messages)
		}
		return nil
	}
	if len(unread) > 0 && isVisit(v) {
		err := v.Mail.SetFlags(ctx, unread, mailstore.FlagsAdd, mailstore.Seen)
		if err != nil && !errors.Is(err, access.ErrForbidden) { // a shared folder may be read-only
			return err
		}
		c.markedRead = err == nil
	}
	s.addDeliveryStatus(v, p.user, c.Messages)
	return nil
}

// chooseExpanded selects up to maxExpanded messages: the opened one, the newest, those that the parameter
// "also" names (the last ones first), and the unread ones (the newest first). It returns them, the current
// message, and the value of "also" that keeps them expanded once they are read.
//
// The current message is the last one in "also", else the opened one if the user asked for that very
// message, else the newest. An "also" that ends with the opened message says that the user has expanded none.
func chooseExpanded(messages []access.Message, opened *access.Message, at location) (map[access.ID]bool, access.ID, string) {
	newest, isNewestInFolder := opened, true
	for i := slices.IndexFunc(messages, func(m access.Message) bool { return m.ID == opened.ID }) + 1; i < len(messages); i++ {
		if m := &messages[i]; !isUnsent(m) {
			newest, isNewestInFolder = m, isNewestInFolder && m.Folder != opened.Folder
		}
	}
	for i := len(messages) - 1; i >= 0 && isUnsent(newest); i-- {
		if !isUnsent(&messages[i]) {
			newest = &messages[i]
		}
	}
	expanded := map[access.ID]bool{opened.ID: true, newest.ID: true}
	var last *access.Message
	var kept []access.Ref
	for _, text := range slices.Backward(strings.Fields(at.Expanded)) {
		ref, err := access.ParseRef(text)
		i := slices.IndexFunc(messages, func(m access.Message) bool { return refersTo(ref, &m) })
		switch {
		case err != nil || i < 0:
		case last == nil:
			last, expanded[messages[i].ID] = &messages[i], true
		case !expanded[messages[i].ID] && len(expanded) < maxExpanded:
			expanded[messages[i].ID], kept = true, slices.Insert(kept, 0, messages[i].Ref())
		}
	}
	for _, m := range slices.Backward(messages) {
		if !m.HasFlag(mailstore.Seen) && !expanded[m.ID] && len(expanded) < maxExpanded {
			expanded[m.ID], kept = true, slices.Insert(kept, 0, m.Ref())
		}
	}
	if last != nil && last.ID != opened.ID {
		return expanded, last.ID, joinRefs(append(kept, last.Ref()))
	}
	if len(kept) > 0 {
		kept = append(kept, opened.Ref())
	}
	// The row of a folder opens its newest message there, and stands for the whole conversation.
	if at.IsSearch() || !isNewestInFolder {
		return expanded, opened.ID, joinRefs(kept)
	}
	return expanded, newest.ID, joinRefs(kept)
}

// countArrivals counts the incoming messages after the one with the given key. If that message is
// gone, it counts the unread ones.
func (c *conversation) countArrivals(lastKey string) {
	last := slices.IndexFunc(c.Messages, func(m message) bool { return m.Key == lastKey })
	for _, m := range slices.Backward(c.Messages[last+1:]) {
		if m.IsOutgoing && !m.IsShared || last < 0 && m.HasFlag(mailstore.Seen) {
			continue
		}
		c.ArrivedCount, c.ArrivedURL = c.ArrivedCount+1, m.Link
	}
}

func (s *Webmail) loadMessage(v *request, p *readPage, m *access.Message, isExpanded bool) (message, error) {
	if m.Header == nil {
		full, err := v.Mail.Message(v.Context(), m.ID)
		if err != nil {
			return message{Message: *m}, err
		}
		m = full
	}
	x := message{Message: *m, Key: messageKey(m), IsExpanded: isExpanded, IsOutgoing: s.isOutgoing(p, m), IsShared: m.ID.SharedNumber != 0,
		Sender: s.sender(m), Author: s.authorName(v, p, m), Avatar: s.avatar(author(m)), FullDate: fullDate(v, writtenAt(m))}
	x.page = p
	x.ReceiptAddress = s.receiptAddress(v, p, m)
	if x.ReceiptAddress != "" {
		x.ReceiptSender = s.receiptSender(v, p, m)
	}
	if !isExpanded {
		x.Link, x.Time = p.expandURL(m.Ref().String()), v.Lang.ShortDate(writtenAt(m), v.Now)
		x.Preview = s.preview(v, p, m, nil)
		return x, nil
	}
	x.Link, x.Time = p.URL(), formatDateTime(v, writtenAt(m))
	x.Summary, x.Details = s.headerLines(v, p.user, m)
	x.LockReason = p.LockReason
	if v.Replica == nil {
		x.UnsubscribeURL = s.unsubscribeURL(v, p, m)
	}
	var err error
	if x.Parts, err = loadBody(v, m); err != nil {
		return x, err
	}
	x.Invitation = s.invitation(v, m, &x)
	if x.Invitation == nil {
		x.Proposal = s.proposal(v, &x)
	}
	return x, s.applyImageSettings(v, &x)
}

// addDrafts puts each of the user's drafts below the message that it answers and the replies that the
// user sent earlier, or else below the last message. The drafts of other members of a shared mailbox
// appear in conversation.Replying instead.
func (s *Webmail) addDrafts(v *request, p *readPage, all []access.Message) {
	messages := p.Conversation.Messages
	for _, m := range all {
		writer := sharing.WrittenBy.Address(m.Flags)
		if !m.HasFlag(mailstore.Draft) || m.ID == p.Conversation.opened || writer != "" && !p.user.owns(writer) {
			continue
		}
		card := draftCard{URL: p.composeURL(url.Values{"draft": {m.Ref().String()}}), To: s.recipientNames(v, p.user, m.Envelope.To),
			Time: v.Lang.ShortDate(m.Received, v.Now)}
		if v.Replica != nil {
			card.URL = p.openURL(m.Ref().String())
		}
		if full, err := v.Mail.Message(v.Context(), m.ID); err == nil { // a newer save may have replaced it
			card.Preview = s.preview(v, p, full, nil)
		}
		i := slices.IndexFunc(messages, func(parent message) bool { return slices.Contains(m.Envelope.InReplyTo, parent.Envelope.MessageID) })
		if i < 0 {
			i = len(messages) - 1
		}
		for j := i + 1; j < len(messages); j++ {
			if messages[j].IsOutgoing && !messages[j].Received.After(m.Received) {
				i, card.IsDisplaced = j, true
			}
		}
		messages[i].Drafts = append(messages[i].Drafts, card)
	}
}
