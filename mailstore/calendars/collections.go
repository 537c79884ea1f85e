package calendars

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// defaults returns the collections that a new user has.
func (s *Store) defaults(m mesh.MailboxID) []Collection {
	cs := []Collection{{ID: DefaultCalendar, Kind: Calendar, Name: "Calendar", Components: []string{"VEVENT"}},
		{ID: InboxID, Kind: Inbox, Name: "Invitations"}}
	if p, ok := s.d.Person(m); ok && p.Room != nil {
		return cs[:1]
	}
	return append(cs, Collection{ID: DefaultTasks, Kind: Calendar, Name: "Tasks", Components: []string{"VTODO"}},
		Collection{ID: DefaultContacts, Kind: Contacts, Name: "Contacts"})
}

// Collections returns a user's collections, sorted by kind and name.
func (s *Store) Collections(m mesh.MailboxID) ([]Collection, error) {
	return s.collections(s.d.Rows, m)
}

func (s *Store) collections(r rows.Reader, m mesh.MailboxID) ([]Collection, error) {
	var cs []Collection
	dropped := map[string]bool{}
	err := scan(r, in(m).collection(""), func(id string, c Collection) bool {
		if c.ID == "" { // a default collection that was removed
			dropped[id] = true
		} else {
			cs = append(cs, c)
		}
		return true
	})
	err = errors.Join(err, scan(r, in(m).feed(""), func(id string, f Feed) bool {
		if i := slices.IndexFunc(cs, func(c Collection) bool { return c.ID == id }); i >= 0 {
			cs[i].Feed = &f
		}
		return true
	}))
	for _, c := range s.defaults(m) {
		if !dropped[c.ID] && !slices.ContainsFunc(cs, func(x Collection) bool { return x.ID == c.ID }) {
			cs = append(cs, c)
		}
	}
	slices.SortFunc(cs, func(a, b Collection) int {
		return strings.Compare(string(a.Kind)+" "+order(a.ID)+a.Name+" "+a.ID, string(b.Kind)+" "+order(b.ID)+b.Name+" "+b.ID)
	})
	return cs, err
}

// order returns a sort key that puts the default collections first.
func order(id string) string {
	if id == DefaultCalendar || id == DefaultContacts {
		return " "
	}
	return ""
}

// Collection returns one collection, or ErrNoCollection.
func (s *Store) Collection(m mesh.MailboxID, id string) (Collection, error) {
	return s.collection(s.d.Rows, m, id)
}

func (s *Store) collection(r rows.Reader, m mesh.MailboxID, id string) (Collection, error) {
	c, ok, err := get[Collection](r, in(m).collection(id))
	if err != nil {
		return c, err
	}
	if ok && c.ID != "" {
		return c, in(m).withFeed(r, &c)
	}
	if !ok {
		for _, c := range s.defaults(m) {
			if c.ID == id {
				return c, nil
			}
		}
	}
	return c, ErrNoCollection
}

// Make creates a collection.
func (s *Store) Make(ctx context.Context, m mesh.MailboxID, c Collection) error {
	return s.update(ctx, m, func(t *rows.Tx) error { return s.makeIn(t, m, &c) })
}

// Limits of the names that clients choose in URLs.
const (
	maxCollectionIDBytes = 200
	maxObjectNameBytes   = 300
)

// isPathSegment reports whether name can identify a collection or an object, in a URL and in the key of a row.
func isPathSegment(name string, maxBytes int) bool {
	hasValidLength := name != "" && len(name) <= maxBytes
	return hasValidLength && utf8.ValidString(name) && !strings.ContainsAny(name, "/\x00")
}

func (s *Store) makeIn(t *rows.Tx, m mesh.MailboxID, c *Collection) error {
	if !isPathSegment(c.ID, maxCollectionIDBytes) || c.Kind != Calendar && c.Kind != Contacts {
		return ErrPlace
	}
	cs, err := s.collections(t, m)
	if err != nil {
		return err
	}
	feeds := 0
	for _, x := range cs {
		if x.Feed != nil {
			feeds++
		}
	}
	if len(cs) >= MaxCollections || c.Feed != nil && feeds >= MaxFeeds {
		return ErrTooMany
	}
	if slices.ContainsFunc(cs, func(x Collection) bool { return x.ID == c.ID }) {
		return ErrExists
	}
	version, err := lastTakeover(t, m)
	if err != nil {
		return err
	}
	c.Rev, c.Objects = revisionFloor(version)+1, 0
	if err := continueRevisions(t, m, c); err != nil {
		return err
	}
	return s.save(t, m, c)
}

func (s *Store) save(t *rows.Tx, m mesh.MailboxID, c *Collection) error {
	n := len(c.Name)
	for k, v := range c.Props {
		n += len(k) + len(v)
	}
	if n > MaxProps || len(c.Props) > MaxPropCount || len(c.Shares) > 1000 {
		return ErrTooMany
	}
	put(t, in(m).collection(c.ID), c)
	if c.Feed != nil {
		put(t, in(m).feed(c.ID), c.Feed)
	}
	return nil
}

// Change changes a collection's name, properties or shares.
func (s *Store) Change(ctx context.Context, m mesh.MailboxID, id string, f func(*Collection) error) error {
	affectsBusy := false
	err := s.update(ctx, m, func(t *rows.Tx) error {
		return s.changeIn(t, m, id, func(c *Collection) error {
			zone, isFree := c.Props[timeZoneProperty], c.Free
			err := f(c)
			affectsBusy = c.Props[timeZoneProperty] != zone || c.Free != isFree && c.Feed == nil
			return err
		})
	})
	if err != nil {
		return err
	}
	if p, ok := s.d.Person(m); ok && affectsBusy {
		if err := s.reindex(ctx, m, p); err != nil { // the change is stored, and the weekly pass catches up
			s.d.Log.Warn("cannot recompute free/busy information", "mailbox", m.String(), "err", err)
		}
	}
	s.d.Changed(m)
	return nil
}

func (s *Store) changeIn(t *rows.Tx, m mesh.MailboxID, id string, f func(*Collection) error) error {
	c, err := s.collection(t, m, id)
	if err != nil {
		return err
	}
	before, free := maps.Clone(c.Shares), c.Free
	if err := f(&c); err != nil {
		return err
	}
	c.Rev++
	if p, ok := s.d.Person(m); ok && c.Feed != nil && c.Free != free {
		if err := (&change{Store: s, t: t, p: p, now: s.d.Now()}).feedBusy(&c); err != nil {
			return err
		}
	}
	if !maps.Equal(before, c.Shares) {
		put(t, in(m).shared(id), c.Rev)
		if err := pruneDelegates(t, m, &c, before); err != nil {
			return err
		}
	}
	return s.save(t, m, &c)
}

// ShowMembers shares a collection with the members of a shared mailbox and suspends all other shares. If members is nil, it
// restores the suspended shares.
func (s *Store) ShowMembers(ctx context.Context, m mesh.MailboxID, id string, members map[string]bool) error {
	_, kept, err := get[map[string]bool](s.d.Rows, in(m).kept(id))
	if err != nil || members == nil && !kept {
		return err
	}
	if c, err := s.Collection(m, id); err != nil || kept && members != nil && maps.Equal(c.Shares, members) {
		return err
	}
	err = s.update(ctx, m, func(t *rows.Tx) error {
		own, kept, err := get[map[string]bool](t, in(m).kept(id))
		if err != nil {
			return err
		}
		return s.changeIn(t, m, id, func(c *Collection) error {
			switch {
			case members == nil:
				c.Shares = own
				t.Delete(in(m).kept(id))
				return nil
			case !kept:
				put(t, in(m).kept(id), c.Shares)
			}
			c.Shares = members
			return nil
		})
	})
	if err == nil {
		s.d.Changed(m)
	}
	return err
}
