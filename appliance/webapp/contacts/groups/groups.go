// Package groups reads and changes a user's contact groups, and expands them to recipients. The
// Contacts pages, the compose form and the event form call it.
//
// It stores nothing of its own. A group is a group card in an address book, or a name in the
// CATEGORIES of contacts, or both under one name. Every member that it adds has a card, even a
// colleague or a typed address, because phones show only such members and can drop the others when
// they save the group. A colleague's card records the colleague's ID, so that the group follows a
// rename and does not pass to the next owner of the address.
package groups

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/webapp/contacts/card"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
)

// maxCached limits the cards and group entries that are cached for all users together.
const maxCached = 100_000

// Deps holds the dependencies of a Service.
type Deps struct {
	// Store holds the address books of this office's users.
	Store func() *calendars.Store
	// Owner returns the ID of the company's user, group or alias that has an address, or zero.
	Owner func(address string) mesh.ID
	// Follow returns the current address of an owner who had address, or "" if the owner has left.
	Follow func(owner mesh.ID, address string) string
	Now    func() time.Time
}

// Service loads contact groups. It is safe for concurrent use.
type Service struct {
	d Deps

	mu        sync.Mutex
	cache     map[bookID]cachedBook
	cacheSize int
}

type bookID struct {
	mailbox mesh.MailboxID
	id      string
}

type cachedBook struct {
	rev     uint64
	size    int
	records []*record
}

// record is what groups need of a card. It does not change once it is cached.
type record struct {
	ref, key      string
	name, address string
	owner         mesh.ID // of the address, if it is a colleague's
	categories    []string
	isGroup       bool
	members       []card.Member
}

// New returns a Service.
func New(d Deps) *Service { return &Service{d: d} }

// Group is a contact group.
type Group struct {
	// Ref identifies the group in URLs: BOOK/NAME of its card, or a slash and the name of its category.
	Ref  string
	Name string

	card   *record   // nil for a category
	tagged []*record // the contacts that have the name as a category
}

// Book is a snapshot of all address books of a user, for one request. Load it again after a change.
type Book struct {
	Groups []*Group // sorted by name

	s        *Service
	mailbox  mesh.MailboxID
	first    string // ID of the address book for new cards, or ""
	contacts []*record
	byKey    map[string]*record
}

// Load returns a user's groups. A nil Service has none.
func (s *Service) Load(m mesh.MailboxID) (*Book, error) {
	b := &Book{s: s, mailbox: m, byKey: map[string]*record{}}
	if s == nil {
		return b, nil
	}
	collections, err := s.d.Store().Collections(m)
	if err != nil {
		return nil, fmt.Errorf("list address books: %w", err)
	}
	byName := map[string]*Group{}
	for _, c := range collections {
		if c.Kind != calendars.Contacts {
			continue
		}
		b.first = cmp.Or(b.first, c.ID)
		records, err := s.records(m, c)
		if err != nil {
			return nil, fmt.Errorf("read address book %s: %w", c.ID, err)
		}
		for _, r := range records {
			b.byKey[r.key] = cmp.Or(b.byKey[r.key], r)
			if !r.isGroup {
				b.contacts = append(b.contacts, r)
				continue
			}
			g, name := &Group{Ref: r.ref, Name: r.name, card: r}, strings.ToLower(r.name)
			b.Groups, byName[name] = append(b.Groups, g), cmp.Or(byName[name], g)
		}
	}
	for _, r := range b.contacts {
		for _, category := range r.categories {
			g := byName[strings.ToLower(category)]
			if g == nil {
				g = &Group{Ref: "/" + category, Name: category}
				b.Groups, byName[strings.ToLower(category)] = append(b.Groups, g), g
			}
			g.tagged = append(g.tagged, r)
		}
	}
	slices.SortStableFunc(b.Groups, func(x, y *Group) int { return strings.Compare(access.Fold(x.Name), access.Fold(y.Name)) })
	return b, nil
}

// records returns the cards of an address book, from the cache unless the book has changed.
func (s *Service) records(m mesh.MailboxID, c calendars.Collection) ([]*record, error) {
	id := bookID{m, c.ID}
	s.mu.Lock()
	cached, ok := s.cache[id]
	s.mu.Unlock()
	if ok && cached.rev == c.Rev {
		return cached.records, nil
	}
	cached = cachedBook{rev: c.Rev}
	if err := s.d.Store().Objects(m, c.ID, func(o *calendars.Object) bool {
		if x, err := card.Read(o.Data); err == nil {
			r := newRecord(c.ID+"/"+o.Name, x)
			cached.records, cached.size = append(cached.records, r), cached.size+1+len(r.members)+len(r.categories)
		}
		return true
	}); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cacheSize += cached.size - s.cache[id].size; s.cache == nil || s.cacheSize > maxCached {
		s.cache, s.cacheSize = map[bookID]cachedBook{}, cached.size
	}
	s.cache[id] = cached
	return cached.records, nil
}

func newRecord(ref string, x card.Card) *record {
	r := &record{ref: ref, key: cmp.Or(card.MemberKey(x.UID()), ref), name: cmp.Or(x.Contact().Name, ref), address: x.PreferredAddress()}
	if r.isGroup = x.IsGroup(); r.isGroup {
		r.members = x.Members()
		return r
	}
	r.owner, _ = mesh.ParseID(x.Colleague()) // zero if there is none
	// Google exports every contact with this category.
	r.categories = slices.DeleteFunc(x.Categories(), func(name string) bool { return strings.TrimPrefix(name, "* ") == "myContacts" })
	return r
}

// Group returns the group with a Ref, or nil.
func (b *Book) Group(ref string) *Group {
	if name, isCategory := strings.CutPrefix(ref, "/"); isCategory {
		return b.Named(name)
	}
	return b.find(func(g *Group) bool { return g.Ref == ref })
}

// Named returns the first group with a name, ignoring case, or nil.
func (b *Book) Named(name string) *Group {
	return b.find(func(g *Group) bool { return strings.EqualFold(g.Name, name) })
}

func (b *Book) find(matches func(*Group) bool) *Group {
	if i := slices.IndexFunc(b.Groups, matches); i >= 0 {
		return b.Groups[i]
	}
	return nil
}
