package calendars

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Replacements maps addresses that no longer lead to their owner, in lower case, to those that do.
//
// A meeting that is over is not rewritten, so that clients need not download years of history. Its
// replacements are stored beside it, in the row cal/M/r/HASH, and take effect if it changes again.
type Replacements map[string]string

// then returns the effect of applying r and then later.
func (r Replacements) then(later Replacements) Replacements {
	out := maps.Clone(later)
	if out == nil {
		out = Replacements{}
	}
	for from, to := range r {
		out[from] = cmp.Or(later[to], to)
	}
	return out
}

// replace reports whether the address has a replacement.
func (r Replacements) replace(address *string) bool {
	to := r[strings.ToLower(*address)]
	*address = cmp.Or(to, *address)
	return to != ""
}

// only returns the replacements for the given addresses.
func (r Replacements) only(addresses []string) Replacements {
	out := Replacements{}
	for _, address := range addresses {
		if to := r[address]; to != "" {
			out[address] = to
		}
	}
	return out
}

// Limits for one transaction of Rewrite; a log record holds at most 16 MiB.
const (
	rewriteBatchRows  = 200
	rewriteBatchBytes = 4 << 20
)

// rowAddresses returns the addresses in one row of a mailbox. key is the part after "cal/M/". An
// unreadable row has none.
func rowAddresses(key string, value []byte) []string {
	switch kind, _, _ := strings.Cut(key, "/"); kind {
	case "o":
		return ical.ParticipantAddresses(decodeOrZero[Object](value).Data)
	case "d":
		return ical.ParticipantAddresses(decodeOrZero[Deleted](value).Object.Data)
	case "a":
		return ical.ParticipantAddresses(decodeOrZero[answer](value).Data)
	case "w":
		return []string{strings.ToLower(decodeOrZero[secretary](value).Address)}
	case "m":
		return []string{strings.ToLower(decodeOrZero[meetingAt](value).Owner)}
	case "r":
		return slices.Collect(maps.Values(decodeOrZero[Replacements](value)))
	}
	return nil
}

func decodeOrZero[T any](b []byte) (v T) {
	if decoding.Unmarshal(b, &v) != nil {
		return *new(T)
	}
	return v
}

// WatchAddresses calls note with the addresses in each row that is stored. note must not block. It
// must be called before the journal is started.
func (s *Store) WatchAddresses(note func(mesh.MailboxID, []string)) {
	s.d.Rows.Watch(rowPrefix, func(key string, value []byte) {
		id, rest, _ := strings.Cut(key[len(rowPrefix):], "/")
		var m mesh.MailboxID
		if addresses := rowAddresses(rest, value); len(addresses) > 0 && m.UnmarshalText([]byte(id)) == nil {
			note(m, addresses)
		}
	})
}

// Addresses returns the addresses that a mailbox's events, tasks and pending messages contain. It
// parses no objects.
func (s *Store) Addresses(m mesh.MailboxID) ([]string, error) {
	found := map[string]bool{}
	err := s.d.Rows.Scan(in(m).box, func(key string, value []byte) bool {
		for _, address := range rowAddresses(key[len(in(m).box):], value) {
			found[address] = true
		}
		return true
	})
	err = errors.Join(err, s.d.Rows.Scan(sendPrefix+m.String()+"/", func(_ string, value []byte) bool {
		mail := decodeOrZero[Mail](value)
		found[mail.From], found[mail.To] = true, true
		return true
	}), s.d.Rows.Scan(toPrefix+m.String()+"/", func(_ string, value []byte) bool {
		found[decodeOrZero[addressee](value).To] = true
		return true
	}))
	delete(found, "")
	return slices.Sorted(maps.Keys(found)), err
}

// Rewrite replaces addresses in a mailbox's events, tasks and pending messages. It notifies no one
// and keeps SEQUENCE; clients get the changed objects on their next sync. Unreadable rows are logged
// and skipped. Rewrite is idempotent as long as no replacement is itself replaced.
func (s *Store) Rewrite(ctx context.Context, m mesh.MailboxID, r Replacements) error {
	p, ok := s.d.Person(m)
	if !ok || len(r) == 0 {
		return nil
	}
	r = maps.Clone(r)
	for from, to := range r {
		r[from] = strings.ToLower(to)
	}
	var keys []string
	box := in(m).box
	if err := s.d.Rows.Scan(box, func(key string, value []byte) bool {
		if len(r.only(rowAddresses(key[len(box):], value))) > 0 {
			keys = append(keys, key)
		}
		return true
	}); err != nil {
		return err
	}
	if len(keys) > 0 {
		defer s.d.Changed(m) // a room's busy times name the organizers
	}
	for len(keys) > 0 {
		if err := s.update(ctx, m, func(t *rows.Tx) error {
			x := &change{Store: s, t: t, p: p, now: s.d.Now()}
			for n, size := 0, 0; len(keys) > 0 && n < rewriteBatchRows && size < rewriteBatchBytes; n, keys = n+1, keys[1:] {
				value, err := t.Get(keys[0])
				if err != nil {
					return err
				}
				size += len(value)
				if err := x.rewriteRow(keys[0], value, r); err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return s.rewriteOutbox(ctx, m, r)
}

// rewriteRow leaves a row alone if it was deleted in the meantime.
func (x *change) rewriteRow(key string, value []byte, r Replacements) error {
	switch kind, rest, _ := strings.Cut(key[len(x.space().box):], "/"); kind {
	case "o":
		collection, _, _ := strings.Cut(rest, "/")
		return x.rewriteObject(collection, decodeOrZero[Object](value), r)
	case "d":
		if d := decodeOrZero[Deleted](value); x.rewriteData(x.p.Mailbox, &d.Object.Data, r) {
			put(x.t, key, d)
		}
	case "a":
		if a := decodeOrZero[answer](value); x.rewriteData(x.p.Mailbox, &a.Data, r) {
			r.replace(&a.From)
			put(x.t, key, a)
		}
	case "w":
		if by := decodeOrZero[secretary](value); r.replace(&by.Address) {
			put(x.t, key, by)
		}
	case "m":
		if at := decodeOrZero[meetingAt](value); r.replace(&at.Owner) {
			put(x.t, key, at)
		}
	case "r":
		if pending := decodeOrZero[Replacements](value); len(pending) > 0 {
			put(x.t, key, pending.then(r).only(slices.Collect(maps.Keys(pending))))
		}
	}
	return nil
}

func (x *change) rewriteObject(collection string, o Object, r Replacements) error {
	c, err := x.collection(x.t, x.p.Mailbox, collection)
	if errors.Is(err, ErrNoCollection) || c.Feed != nil || o.Data == nil {
		return nil // a subscription is read-only and schedules nothing
	} else if err != nil {
		return err
	}
	data, err := ical.Parse(o.Data)
	if err != nil {
		x.d.Log.Warn("cannot update the addresses in an unreadable event", "mailbox", x.p.Mailbox, "err", err)
		return nil
	}
	if x.owned(x.p, x.now, "").IsOver(data) {
		if c.Kind == Inbox {
			return nil
		}
		key := x.space().uid("r", o.UID)
		b, err := x.t.Get(key)
		pending := r.only(ical.ParticipantAddresses(o.Data))
		maps.Copy(pending, decodeOrZero[Replacements](b)) // an address keeps its first meaning
		put(x.t, key, pending)
		return err
	}
	if next := o; x.rewriteData(x.p.Mailbox, &next.Data, r) {
		next.ScheduleTag = c.Rev + 1 // a client must not write its older copy back
		x.store(&c, &o, &next)
	}
	return nil
}

// rewriteData replaces the addresses in calendar data and reports whether the data changed.
func (s *Store) rewriteData(m mesh.MailboxID, data *[]byte, r Replacements) bool {
	if len(r) == 0 || len(r.only(ical.ParticipantAddresses(*data))) == 0 {
		return false
	}
	o, err := ical.Parse(*data)
	if err == nil && !s.replaceAddresses(o, r) {
		return false
	}
	var next []byte
	if err == nil {
		next = o.Bytes()
		_, err = ical.Parse(next) // longer addresses may take it over the size limit
	}
	if err != nil {
		s.d.Log.Warn("cannot update the addresses in an unreadable event", "mailbox", m, "err", err)
		return false
	}
	*data = next
	return true
}

func (s *Store) replaceAddresses(o *ical.Component, r Replacements) bool {
	return schedule.ReplaceAddresses(o, r, func(address string) string {
		if !s.d.Users.IsDeleted(address) {
			return ""
		}
		local, _, _ := strings.Cut(address, "@") // so that clients do not show the placeholder
		return local
	})
}

// applyPending makes the replacements that were put off for a past meeting in the given versions of it.
func (x *change) applyPending(uid string, versions ...*ical.Component) error {
	b, err := x.t.Get(x.space().uid("r", uid))
	for _, o := range versions {
		x.replaceAddresses(o, decodeOrZero[Replacements](b))
	}
	return err
}

// deleteIfPresent keeps the log free of deletions of rows that rarely exist.
func (x *change) deleteIfPresent(key string) error {
	b, err := x.t.Get(key)
	if b != nil {
		x.t.Delete(key)
	}
	return err
}

// rewriteOutbox readdresses the messages of a mailbox that have not been submitted yet. Their
// calendar data stays as it is, because it identifies the participants; see identify.
func (s *Store) rewriteOutbox(ctx context.Context, m mesh.MailboxID, r Replacements) error {
	readdress := func(text []byte, address *string) ([]byte, bool) {
		from := *address
		if !r.replace(address) {
			return text, false
		}
		header, body, _ := bytes.Cut(text, []byte("\r\n\r\n"))
		return slices.Concat(bytes.ReplaceAll(header, []byte("<"+from+">"), []byte("<"+*address+">")), []byte("\r\n\r\n"), body), true
	}
	err := s.d.Rows.Update(ctx, sendPrefix, func(t *rows.Tx) error {
		return errors.Join(
			rewriteRows(t, sendPrefix+m.String()+"/", func(mail *Mail) bool {
				var hasNewSender, hasNewRecipient bool
				mail.Text, hasNewSender = readdress(mail.Text, &mail.From)
				mail.Text, hasNewRecipient = readdress(mail.Text, &mail.To)
				return hasNewSender || hasNewRecipient
			}),
			rewriteRows(t, letterPrefix+m.String()+"/", func(l *letter) (isChanged bool) {
				l.Text, isChanged = readdress(l.Text, &l.From)
				return isChanged
			}),
			rewriteRows(t, toPrefix+m.String()+"/", func(a *addressee) bool { return r.replace(&a.To) }))
	})
	if err != nil {
		return err
	}
	return s.update(ctx, m, func(t *rows.Tx) error {
		return rewriteRows(t, sentPrefix, func(v *sent) bool { return v.Mailbox == m && r.replace(&v.To) })
	})
}

// rewriteRows stores the rows under a prefix that edit reports as changed.
func rewriteRows[T any](t *rows.Tx, prefix string, edit func(*T) bool) error {
	return t.Scan(prefix, func(key string, value []byte) bool {
		if v := decodeOrZero[T](value); edit(&v) {
			put(t, key, v)
		}
		return true
	})
}
