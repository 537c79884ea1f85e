package access

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/listing"
	"posthouse/mailstore/words"
)

const (
	// MaxSearchKeys limits the criteria of one search, because each is checked for every message.
	MaxSearchKeys = 500
	// textBuffer is the size in bytes of the buffer for reading message text.
	textBuffer = 32 << 10
	// findBatch is the number of messages that Find takes from the folder at a time.
	findBatch = 256
)

// Query selects the messages that meet all of its criteria. The zero Query matches every message.
// Strings match as substrings, ignoring case and accents; if a field has several strings, all must
// match. In From, To, Cc and Bcc, a value of Fields such as "<anna@example.net>" matches that address
// exactly.
type Query struct {
	Participants []string  `json:"People"`    // matches names and addresses in From, To, Cc and Bcc
	Subject      []string  `json:"Subject"`   // matches the Subject field
	Text         []string  `json:"Text"`      // matches user-visible header fields, the body text, or the name or text of an attachment
	Body         []string  `json:"Body"`      // matches the body text, or the text of an attachment
	Fields       []Field   `json:"Fields"`    // matches header fields; an empty value matches any message that has the field
	Since        time.Time `json:"Since"`     // received at or after this time
	Before       time.Time `json:"Before"`    // received before this time
	SentSince    time.Time `json:"SentSince"` // sent on or after this day, according to the Date field in the sender's time zone
	// SentBefore is like SentSince, but matches messages sent before this day.
	SentBefore       time.Time `json:"SentBefore"`
	LargerThanBytes  int64     `json:"Larger"`  // matches messages larger than this size
	SmallerThanBytes int64     `json:"Smaller"` // matches messages smaller than this size
	// WithFlags matches messages that have all of these flags.
	WithFlags []mailstore.Flag `json:"With"`
	// WithoutFlags matches messages that have none of these flags.
	WithoutFlags   []mailstore.Flag `json:"Without"`
	HasAttachments bool             `json:"Attachments"` // if set, matches only messages that have attachments
	UIDs           [][]UIDRange     `json:"UIDs"`        // sets of UID ranges; a message's UID must be in every set
	Not            []Query          `json:"Not"`         // none of these may match
	// Or requires at least one query of each pair to match.
	Or [][2]Query `json:"Or"`
	// Order is the order of the results of Mail.Search. It is ignored elsewhere, and within Not and Or.
	Order Order `json:"Order,omitempty"`
}

// UIDRange is an inclusive range of UIDs. The ranges in a set must be in ascending order.
type UIDRange struct {
	First mailstore.UID `json:"First"`
	Last  mailstore.UID `json:"Last"`
}

// query is a compiled Query.
type query struct {
	*Query
	fields                   []fieldKey
	participants, body, text []key
	not                      []*query
	or                       [][2]*query
}

// key is a folded search string.
type key struct {
	text []byte
	term int // its index in queryCompiler.terms, or -1 if the word index cannot answer
}

type fieldKey struct {
	name string
	key
	isAddress bool // key is a whole address, without its angle brackets
}

// queryCompiler counts a query's criteria and collects its terms for the word index.
type queryCompiler struct {
	keys    int
	terms   []words.Term
	hasText bool // some Query.Text or Query.Body is set
}

func (a *queryCompiler) key(s string, in ...words.Kind) key {
	k := key{fold(s), -1}
	if len(k.text) > 0 && len(in) > 0 {
		k.term = len(a.terms)
		a.terms = append(a.terms, words.Term{Kinds: in, Folded: k.text})
	}
	return k
}

// keysOf puts the longest strings first. They are the rarest, so few messages are checked for the
// others.
func (a *queryCompiler) keysOf(l []string, in ...words.Kind) (out []key) {
	for _, s := range slices.SortedStableFunc(slices.Values(l), func(a, b string) int { return len(b) - len(a) }) {
		out = append(out, a.key(s, in...))
	}
	return out
}

// compile folds the strings of q and registers them with a.
func (q *Query) compile(a *queryCompiler) (*query, error) {
	a.keys += 1 + len(q.Participants) + len(q.Subject) + len(q.Text) + len(q.Body) + len(q.Fields) + len(q.WithFlags) +
		len(q.WithoutFlags) + len(q.UIDs)
	if a.keys > MaxSearchKeys {
		return nil, ErrTooManyKeys
	}
	a.hasText = a.hasText || len(q.Text)+len(q.Body) > 0
	c := &query{
		Query: q, participants: a.keysOf(q.Participants, words.KindParticipants), text: a.keysOf(q.Text, words.KindHeader, words.KindBody),
		body: a.keysOf(q.Body, words.KindBody),
	}
	for _, s := range q.Subject {
		c.fields = append(c.fields, fieldKey{name: "subject", key: a.key(s, words.KindSubject)})
	}
	for _, f := range q.Fields {
		name, value := strings.ToLower(f.Name), f.Value
		isAddress := slices.Contains(participantFields[:], name) && strings.HasPrefix(value, "<") && strings.HasSuffix(value, ">") &&
			strings.Contains(value, "@") && !strings.ContainsAny(value[1:len(value)-1], "<> ")
		if isAddress {
			value = value[1 : len(value)-1]
		}
		c.fields = append(c.fields, fieldKey{name, a.key(value, indexedFields[name]...), isAddress})
	}
	for i := range q.Not {
		n, err := q.Not[i].compile(a)
		if err != nil {
			return nil, err
		}
		c.not = append(c.not, n)
	}
	for i := range q.Or {
		one, err := q.Or[i][0].compile(a)
		if err != nil {
			return nil, err
		}
		other, err := q.Or[i][1].compile(a)
		if err != nil {
			return nil, err
		}
		c.or = append(c.or, [2]*query{one, other})
	}
	return c, nil
}

// indexedFields maps header fields to the kinds of words that cover them. The word index does not
// distinguish the address fields.
var indexedFields = map[string][]words.Kind{
	"subject": {words.KindSubject}, "from": {words.KindParticipants}, "to": {words.KindParticipants}, "cc": {words.KindParticipants},
	"bcc": {words.KindParticipants},
}

// prepareSearch compiles a query and looks it up in the word index. Messages for which the index
// has no answer are read.
func (m *Mailbox) prepareSearch(q *Query) (*query, *candidate, error) {
	var a queryCompiler
	c, err := q.compile(&a)
	if err != nil {
		return nil, nil, err
	}
	cand := &candidate{}
	if m.s.d.Index != nil && len(a.terms) > 0 {
		if cand.found, err = m.s.d.Index.Find(m.Box.ID(), a.terms); err != nil {
			cand.found = nil // the index logs the error
		}
	}
	if m.s.d.Documents != nil && a.hasText {
		cand.documents = m.s.d.Documents.search(m.Box.ID(), a.terms)
	}
	return c, cand, nil
}

// Listing returns a reader for listing the messages of an open folder. It provides their MIME
// structures and headers, from a cache where possible. The caller must close it.
func (m *Mailbox) Listing(f *mailstore.Folder) *listing.Reader {
	return listing.NewReader(m.s.d.Listings, m.Box.ID(), f)
}

// Find returns the UIDs of the messages in an open folder that match q, in ascending order. It
// implements IMAP SEARCH, so Query.Text also matches the header fields that users do not see (RFC
// 9051 section 6.4.4).
func (m *Mailbox) Find(ctx context.Context, f *mailstore.Folder, q *Query) ([]mailstore.UID, error) {
	c, cand, err := m.prepareSearch(q)
	if err != nil {
		return nil, err
	}
	status, err := f.Status()
	if err != nil {
		return nil, err
	}
	cand.searchesAllFields, cand.listing = true, m.Listing(f)
	defer cand.listing.Close()
	var found []mailstore.UID
	batch := make([]mailstore.Info, min(status.Messages+1, findBatch))
	for next := mailstore.UID(1); next < status.UIDNext; {
		infos, err := f.ListFrom(next, batch)
		if err != nil {
			return nil, err
		}
		if len(infos) == 0 {
			break
		}
		for i := range infos {
			ok, err := cand.match(ctx, c, f, &infos[i])
			if err != nil {
				return nil, err
			}
			if ok {
				found = append(found, infos[i].UID)
			}
		}
		next = infos[len(infos)-1].UID + 1
	}
	return found, nil
}

// excluded reports whether the word index rules out a match.
func (q *query) excluded(c *candidate) bool {
	for i := range q.fields {
		if c.indexMatch(q.fields[i].key) == words.MatchNo {
			return true
		}
	}
	text := q.text
	if c.searchesAllFields {
		text = nil // the index has only the visible fields
	}
	for _, k := range q.participants {
		if c.indexMatch(k) == words.MatchNo {
			return true
		}
	}
	for _, keys := range [...][]key{text, q.body} {
		for _, k := range keys {
			if c.indexMatch(k) == words.MatchNo && c.documents.indexMatch(k) == words.MatchNo {
				return true
			}
		}
	}
	for _, o := range q.or {
		if o[0].excluded(c) && o[1].excluded(c) {
			return true
		}
	}
	return false
}

// matches checks the cheapest criteria first. MaxSearchKeys bounds its recursion.
func (q *query) matches(c *candidate) (bool, error) {
	for _, set := range q.UIDs {
		i, _ := slices.BinarySearchFunc(set, c.info.UID, func(r UIDRange, u mailstore.UID) int { return cmp.Compare(r.Last, u) })
		if i == len(set) || set[i].First > c.info.UID {
			return false, nil
		}
	}
	for _, f := range q.WithFlags {
		if !HasFlag(c.info.Flags, f) {
			return false, nil
		}
	}
	for _, f := range q.WithoutFlags {
		if HasFlag(c.info.Flags, f) {
			return false, nil
		}
	}
	if q.LargerThanBytes > 0 && c.info.Size <= q.LargerThanBytes || q.SmallerThanBytes > 0 && c.info.Size >= q.SmallerThanBytes ||
		c.info.Received.Before(q.Since) || !q.Before.IsZero() && !c.info.Received.Before(q.Before) || q.excluded(c) {
		return false, nil
	}
	for _, n := range q.not { // first those that do not read the message
		if !n.needsContent() {
			if ok, err := n.matches(c); ok || err != nil {
				return false, err
			}
		}
	}
	if !q.SentSince.IsZero() || !q.SentBefore.IsZero() {
		if d, err := c.sentDate(); err != nil || d.IsZero() || !inDays(d, q.SentSince, q.SentBefore) {
			return false, err
		}
	}
	if q.HasAttachments {
		if err := c.load(); err != nil || !hasAttachments(c.msg) {
			return false, err
		}
	}
	for _, f := range q.fields {
		if ok, err := c.field(f); !ok || err != nil {
			return false, err
		}
	}
	for _, t := range q.participants {
		if ok, err := c.participants(t); !ok || err != nil {
			return false, err
		}
	}
	for _, o := range q.or {
		ok, err := o[0].matches(c)
		if err == nil && !ok {
			ok, err = o[1].matches(c)
		}
		if !ok || err != nil {
			return false, err
		}
	}
	for _, n := range q.not {
		if n.needsContent() {
			if ok, err := n.matches(c); ok || err != nil {
				return false, err
			}
		}
	}
	for _, t := range q.text {
		if ok, err := c.text(t, true); err != nil || !ok && !c.documents.contains(t) {
			return false, err
		}
	}
	for _, t := range q.body {
		if ok, err := c.text(t, false); err != nil || !ok && !c.documents.contains(t) {
			return false, err
		}
	}
	return true, nil
}

func (q *query) needsContent() bool {
	return len(q.fields)+len(q.participants)+len(q.body)+len(q.text)+len(q.or)+len(q.not) > 0 ||
		q.HasAttachments || !q.SentSince.IsZero() || !q.SentBefore.IsZero()
}

// inDays compares days only, each time in its own zone (RFC 9051 section 6.4.4).
func inDays(t, since, before time.Time) bool {
	_, offset := t.Zone()
	const daySeconds = 24 * 60 * 60
	local := t.Unix() + int64(offset)
	day := time.Unix(local-(local%daySeconds+daySeconds)%daySeconds, 0)
	return (since.IsZero() || !day.Before(since)) && (before.IsZero() || day.Before(before))
}
