package groups

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"posthouse/appliance/webapp/contacts/card"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mesh/identity"
)

// Limits for changes. Groups that other clients store are read whatever their size.
const (
	MaxMembers    = 1000
	MaxNameLength = 200 // characters
)

// Errors that the user can correct.
var (
	ErrName           = errors.New("the group name is empty or too long")
	ErrNameTaken      = errors.New("a group with this name exists")
	ErrTooManyMembers = errors.New("the group has too many members")
	ErrTooLarge       = errors.New("the card is too large")
	ErrNoAddressBook  = errors.New("the user has no address book")
	ErrChanged        = errors.New("a card was modified by another client")
)

// Person is someone to add to a group: the contact Ref or, if that is "", whoever has Address.
type Person struct{ Ref, Name, Address string }

// Change is a change of one or more cards that has been saved.
type Change struct {
	Ref, Name string // of the group afterward
	Added     int    // members

	book  *Book
	edits []*edit
}

// edit is the change of one card.
type edit struct {
	ref       string
	card      card.Card
	isDeleted bool
	old, new  calendars.Object // without Data if the card does not exist
}

// open returns the edit of a stored card.
func (c *Change) open(ref string) (*edit, error) {
	book, name, _ := strings.Cut(ref, "/")
	o, err := c.book.s.d.Store().Object(c.book.mailbox, book, name)
	if err != nil {
		return nil, fmt.Errorf("read card %s: %w", ref, err)
	}
	x, err := card.Read(o.Data)
	if err != nil {
		return nil, fmt.Errorf("parse card %s: %w", ref, err)
	}
	return &edit{ref: ref, card: x, old: *o}, nil
}

// create returns the edit that adds a card.
func (c *Change) create(x card.Card) (*edit, error) {
	if c.book.first == "" {
		return nil, ErrNoAddressBook
	}
	return &edit{ref: c.book.first + "/" + x.UID() + ".vcf", card: x}, nil
}

// change edits a stored card.
func (c *Change) change(r *record, apply func(*edit)) error {
	e, err := c.open(r.ref)
	if err == nil {
		apply(e)
		c.edits = append(c.edits, e)
	}
	return err
}

// save writes the edits in order, and takes them back if one fails. Members precede their group,
// so a crash halfway leaves no entry without a card.
func (c *Change) save(ctx context.Context) (*Change, error) {
	for _, e := range c.edits {
		if !e.isDeleted {
			e.card.Touch(c.book.s.d.Now())
			if e.new = (calendars.Object{UID: e.card.UID(), Data: e.card.Bytes()}); len(e.new.Data) > ical.MaxSize {
				return nil, ErrTooLarge
			}
		}
		e.card = card.Card{} // not needed for Undo
	}
	ctx = context.WithoutCancel(ctx) // closing the page must not leave half of a change
	for i, e := range c.edits {
		if err := c.write(ctx, e.ref, e.old, e.new); err != nil {
			c.edits = c.edits[:i]
			return nil, errors.Join(err, c.Undo(ctx))
		}
	}
	c.book = &Book{s: c.book.s, mailbox: c.book.mailbox} // the snapshot is not needed either
	return c, nil
}

func (c *Change) write(ctx context.Context, ref string, from, to calendars.Object) error {
	book, name, _ := strings.Cut(ref, "/")
	_, err := c.book.s.d.Store().Write(ctx, calendars.Write{Mailbox: c.book.mailbox, Collection: book, Name: name, UID: to.UID, Data: to.Data,
		Check: func(now *calendars.Object) error {
			if now == nil && from.Data != nil || now != nil && !bytes.Equal(now.Data, from.Data) {
				return ErrChanged
			}
			return nil
		}})
	return err
}

// Undo restores the cards. If one was modified in the meantime, it restores none and returns ErrChanged.
func (c *Change) Undo(ctx context.Context) error {
	for _, e := range c.edits {
		book, name, _ := strings.Cut(e.ref, "/")
		now, err := c.book.s.d.Store().Object(c.book.mailbox, book, name)
		if errors.Is(err, calendars.ErrNoObject) {
			now = &calendars.Object{}
		} else if err != nil {
			return err
		}
		if !bytes.Equal(now.Data, e.new.Data) {
			return ErrChanged
		}
	}
	for _, e := range slices.Backward(c.edits) {
		if err := c.write(context.WithoutCancel(ctx), e.ref, e.new, e.old); err != nil {
			return err
		}
	}
	return nil
}

// SizeBytes returns how much card data the Change holds for Undo.
func (c *Change) SizeBytes() (n int) {
	for _, e := range c.edits {
		n += len(e.old.Data) + len(e.new.Data)
	}
	return n
}

// checkName returns a name as it is stored. g is the group that gets it, or nil for a new one.
func (b *Book) checkName(name string, g *Group) (string, error) {
	name = strings.Join(strings.Fields(name), " ")
	if name == "" || utf8.RuneCountInString(name) > MaxNameLength {
		return "", ErrName
	}
	if other := b.Named(name); other != nil && other != g {
		return "", ErrNameTaken
	}
	return name, nil
}

// Create creates a group card.
func (b *Book) Create(ctx context.Context, name string, people []Person) (*Change, error) {
	name, err := b.checkName(name, nil)
	if err != nil {
		return nil, err
	}
	c := &Change{book: b, Name: name}
	group, err := c.create(card.NewGroup(identity.NewID().String(), name))
	if err != nil {
		return nil, err
	}
	if err := c.add(&Group{}, group, people); err != nil {
		return nil, err
	}
	c.Ref, c.edits = group.ref, append(c.edits, group)
	return c.save(ctx)
}

// Rename renames a group's card and its category.
func (b *Book) Rename(ctx context.Context, g *Group, name string) (*Change, error) {
	name, err := b.checkName(name, g)
	if err != nil {
		return nil, err
	}
	c := &Change{book: b, Ref: g.Ref, Name: name}
	if g.card == nil {
		c.Ref = "/" + name
	}
	return c.changeAll(ctx, g, g.tagged, name, func(e *edit) { e.card.SetGroupName(name) })
}

// Delete deletes a group. Its members stay in the address book.
func (b *Book) Delete(ctx context.Context, g *Group) (*Change, error) {
	c := &Change{book: b, Name: g.Name}
	return c.changeAll(ctx, g, g.tagged, "", func(e *edit) { e.isDeleted = true })
}

// Remove removes the member with a Key. A category ceases to exist with its last member; then Ref is "".
func (b *Book) Remove(ctx context.Context, g *Group, key string) (*Change, error) {
	c := &Change{book: b, Ref: g.Ref, Name: g.Name}
	tagged := slices.DeleteFunc(slices.Clone(g.tagged), func(r *record) bool { return r.key != key })
	if g.card == nil && len(tagged) == len(g.tagged) {
		c.Ref = ""
	}
	return c.changeAll(ctx, g, tagged, "", func(e *edit) { e.card.RemoveMember(key) })
}

// changeAll replaces a group's category in some contacts, applies a change to its card if it has one, and saves.
func (c *Change) changeAll(ctx context.Context, g *Group, tagged []*record, category string, apply func(*edit)) (*Change, error) {
	for _, r := range slices.Compact(slices.Clone(tagged)) { // a card can repeat a category
		if err := c.change(r, func(e *edit) { e.card.ReplaceCategory(g.Name, category) }); err != nil {
			return nil, err
		}
	}
	if g.card != nil {
		if err := c.change(g.card, apply); err != nil {
			return nil, err
		}
	}
	return c.save(ctx)
}

// Add adds people who are not yet members. A category stays a category, so that the client that created it sees them.
func (b *Book) Add(ctx context.Context, g *Group, people []Person) (_ *Change, err error) {
	c := &Change{book: b, Ref: g.Ref, Name: g.Name}
	var group *edit
	if g.card != nil {
		if group, err = c.open(g.Ref); err != nil {
			return nil, err
		}
	}
	if err := c.add(g, group, people); err != nil {
		return nil, err
	}
	if group != nil && c.Added > 0 {
		c.edits = append(c.edits, group)
	}
	return c.save(ctx)
}

// add adds people to the card of g or, if group is nil, to its category.
func (c *Change) add(g *Group, group *edit, people []Person) error {
	members, contacts := c.book.members(g), map[string][]Member{}
	isMember := map[string]bool{} // by Ref, and by lowercase address for those without a card
	for _, m := range members {
		if m.Ref != "" {
			isMember[m.Ref] = true
		} else {
			isMember[strings.ToLower(m.Address)] = true
		}
	}
	for _, m := range c.book.Contacts() {
		contacts[strings.ToLower(m.Address)] = append(contacts[strings.ToLower(m.Address)], m)
	}
	for _, p := range people {
		id := strings.ToLower(p.Address)
		if same := contacts[id]; p.Ref == "" && len(same) > 0 { // several contacts can share an address
			p.Ref = same[max(0, slices.IndexFunc(same, func(m Member) bool { return m.Name == p.Name }))].Ref
		}
		if p.Ref != "" {
			id = p.Ref
		}
		if isMember[id] {
			continue
		}
		if isMember[id], c.Added = true, c.Added+1; len(members)+c.Added > MaxMembers {
			return ErrTooManyMembers
		}
		if err := c.addPerson(g, group, p); err != nil {
			return err
		}
	}
	return nil
}

func (c *Change) addPerson(g *Group, group *edit, p Person) (err error) {
	var e *edit
	switch {
	case p.Ref == "":
		x, contact := card.New(identity.NewID().String()), card.Contact{Addresses: []card.Line{{Value: p.Address}}}
		contact.Given, contact.Family = card.SplitName(p.Name)
		x.Change(contact, c.book.s.d.Now())
		e, err = c.create(x)
	case slices.ContainsFunc(c.book.contacts, func(r *record) bool { return r.ref == p.Ref }):
		e, err = c.open(p.Ref)
	default:
		err = calendars.ErrNoObject
	}
	if err != nil {
		return err
	}
	before := e.card.Bytes()
	if owner := c.book.s.d.Owner(e.card.PreferredAddress()); !owner.IsZero() && e.card.Colleague() == "" {
		e.card.SetColleague(owner.String())
	}
	if group == nil {
		e.card.ReplaceCategory("", g.Name)
	} else {
		if e.card.UID() == "" {
			e.card = e.card.Renamed(identity.NewID().String())
		}
		group.card.AddMember(e.card.UID(), e.card.Contact().Name)
	}
	if p.Ref == "" || !bytes.Equal(before, e.card.Bytes()) {
		c.edits = append(c.edits, e)
	}
	return nil
}
