package access

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"unicode"
	"unique"

	"posthouse/mailstore"
	"posthouse/mailstore/mime"
)

// Order is the sort order of search results. Ties are listed newest first.
type Order string

// The sort orders. Their values are sent between offices.
const (
	NewestFirst  Order = ""          // by the time received, descending; the default
	OldestFirst  Order = "oldest"    // by the time received, ascending
	LargestFirst Order = "size"      // by message size, descending
	BySender     Order = "sender"    // by the sender's name, or else address, ignoring case and accents
	ByRecipient  Order = "recipient" // like BySender, but by the first recipient in To, Cc or Bcc
)

const (
	// nameGeneration is the generation size of the caches of sort names. Sorting more messages than
	// that by name reads some of them again each time.
	nameGeneration = 1 << 17
	// maxSortName is the number of bytes of a name that are compared.
	maxSortName = 64
)

func (o Order) isByName() bool { return o == BySender || o == ByRecipient }

// supported returns o, or NewestFirst if o is from a later version.
func (o Order) supported() Order {
	if o == OldestFirst || o == LargestFirst || o.isByName() {
		return o
	}
	return NewestFirst
}

// sortEntry is a message with its sort keys.
type sortEntry struct {
	located
	name string
	age  int // position in the order NewestFirst
}

// inOrder yields, in the order of q, the messages that may match it. Any order but NewestFirst lists
// the folders completely. An error ends the sequence.
func (m *Mailbox) inOrder(ctx context.Context, folders []*folder, q *query, cand *candidate) iter.Seq2[located, error] {
	all := newestFirst(folders, q.Since, q.Before)
	if q.Order == NewestFirst {
		return all
	}
	return func(yield func(located, error) bool) {
		var entries []sortEntry
		for x, err := range all {
			e, isCandidate := sortEntry{located: x, age: len(entries)}, false
			if err == nil {
				isCandidate, err = cand.mayMatch(ctx, q, x)
			}
			if isCandidate && q.Order.isByName() {
				e.name, err = m.sortName(x, q.Order)
			}
			if err != nil && !errors.Is(err, mailstore.ErrExpunged) {
				yield(located{}, err)
				return
			}
			if isCandidate && err == nil {
				entries = append(entries, e)
			}
		}
		sortEntries(entries, q.Order)
		for _, e := range entries {
			if !yield(e.located, nil) {
				return
			}
		}
	}
}

// sortEntries sorts entries that are in the order NewestFirst.
func sortEntries(entries []sortEntry, order Order) {
	switch order {
	case OldestFirst:
		slices.Reverse(entries)
	case LargestFirst:
		slices.SortFunc(entries, func(a, b sortEntry) int { return cmp.Or(cmp.Compare(b.info.Size, a.info.Size), a.age-b.age) })
	default:
		slices.SortFunc(entries, func(a, b sortEntry) int { return cmp.Or(strings.Compare(a.name, b.name), a.age-b.age) })
	}
}

// mayMatch reports whether a message can match q, as far as that is known without reading it.
func (c *candidate) mayMatch(ctx context.Context, q *query, x located) (bool, error) {
	if !q.needsContent() {
		return c.match(ctx, q, x.folder.Folder, x.info)
	}
	c.seek(x.folder.Folder, x.info)
	return !q.excluded(c), context.Cause(ctx)
}

// sortName returns the key of a message in the order BySender or ByRecipient.
func (m *Mailbox) sortName(x located, order Order) (string, error) {
	cache := &m.s.senders
	if order == ByRecipient {
		cache = &m.s.recipients
	}
	if name, ok := cache.Get(x.info.Record); ok {
		return name.Value(), nil
	}
	msg, err := x.folder.Message(x.info.UID)
	if err != nil {
		return "", err
	}
	e := msg.Structure.Envelope.ForDisplay()
	addresses := e.From
	if order == ByRecipient {
		addresses = slices.Concat(e.To, e.Cc, e.Bcc)
	}
	name := unique.Make(firstSortName(addresses))
	cache.Put(x.info.Record, name)
	return name.Value(), nil
}

// firstSortName returns the folded name or address of the first mailbox, without leading punctuation.
func firstSortName(addresses []mime.Address) string {
	for _, a := range addresses {
		if a.Host == "" && a.Name == "" { // the start or end of a group
			continue
		}
		name := strings.TrimLeftFunc(a.Name, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
		folded := fold(cmp.Or(name, a.Email()))
		return string(folded[:min(len(folded), maxSortName)])
	}
	return ""
}
