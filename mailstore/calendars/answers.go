package calendars

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/panics"
	"posthouse/transport"
)

// The delivery statuses of a message to an attendee (RFC 6638 section 3.2.9).
const (
	Sent         = "1.1"
	Delivered    = "1.2"
	NoSuchPerson = "3.7"
	Undelivered  = "5.1"
)

// event identifies an organizer's event.
type event struct {
	mailbox mesh.MailboxID
	uid     string // hash
}

// note is the delivery status of a message.
type note struct {
	id     transport.MessageID
	status string
}

// answer is a REPLY that an organizer has received. It is stored until it has been passed on to the colleagues; see
// schedule.ShareAnswers.
type answer struct {
	From string `cbor:"1,keyasint"` // the attendee who sent it
	Data []byte `cbor:"2,keyasint"`
}

func (s space) answers(uid string) string { return s.box + "a/" + uid + "/" }

// Note schedules writing the delivery status of a message into the organizer's event. It does not block.
func (s *Store) Note(id transport.MessageID, status string) {
	if Copy(id) {
		return
	}
	s.mu.Lock()
	s.notes = append(s.notes, note{id, status})
	s.mu.Unlock()
	s.newsCame()
}

// Resume schedules the work that a restart or a mailbox move has left undone: writing a user's pending replies into
// their events, and reindexing a room.
func (s *Store) Resume(m mesh.MailboxID) error {
	if p, ok := s.d.Person(m); ok && p.Room != nil {
		s.roomArrived(m)
	}
	prefix := in(m).box + "a/"
	return s.d.Rows.Scan(prefix, func(k string, _ []byte) bool {
		s.answerCame(event{m, k[len(prefix) : len(prefix)+len(hash(""))]})
		return true
	})
}

func (s *Store) answerCame(e event) {
	s.mu.Lock()
	s.answered[e] = true
	s.mu.Unlock()
	s.newsCame()
}

func (s *Store) newsCame() {
	select {
	case s.news <- struct{}{}:
	default:
	}
}

// keep stores the reply that r has applied. The first reply to an event is written immediately and those that follow
// it closely are batched, because an event with many attendees is large.
func (x *change) keep(uid string, r *schedule.Received, data *ical.Component) error {
	b := data.Bytes()
	prefix := x.space().answers(hash(uid))
	key := prefix + hash(r.Answer+"\x00"+string(b))
	first, again := true, false
	if err := x.t.Scan(prefix, func(k string, _ []byte) bool {
		first, again = false, again || k == key
		return true
	}); err != nil {
		return err
	}
	if !first {
		r.Object = nil
	}
	r.Inbox = r.Inbox && !again
	put(x.t, key, answer{From: r.Answer, Data: b})
	return nil
}

// withAnswers returns the organizer's event o with the pending replies applied.
func (x *change) withAnswers(who *schedule.Calendar, uid string, o *ical.Component) (_ *ical.Component, from []string, err error) {
	return x.withAnswersOf(who, uid, o, func(string) bool { return true })
}

// withAnswersOf is like withAnswers for some attendees. It applies the oldest reply first, because one that repeats the
// current response is ignored.
func (x *change) withAnswersOf(
	who *schedule.Calendar, uid string, o *ical.Component, includes func(address string) bool,
) (_ *ical.Component, from []string, err error) {
	type reply struct {
		from, version string
		data          *ical.Component
	}
	var replies []reply
	var bad error
	err = scan(x.t, x.space().answers(uid), func(_ string, a answer) bool {
		if includes(a.From) {
			var m *ical.Component
			if m, bad = ical.Parse(a.Data); bad == nil {
				replies = append(replies, reply{a.From, schedule.Version(m), m})
			}
		}
		return bad == nil
	})
	slices.SortStableFunc(replies, func(a, b reply) int { return cmp.Compare(a.version, b.version) })
	for _, a := range replies {
		from = append(from, a.from)
		if r := who.Receive(o, a.data, func(address string) bool { return address == a.from }, false, true); r.Object != nil {
			o = r.Object
		}
	}
	return o, from, errors.Join(err, bad)
}

// writeNews writes the pending delivery statuses and replies into the organizers' events.
func (s *Store) writeNews(ctx context.Context) error {
	s.mu.Lock()
	notes, answered := s.notes, s.answered
	s.notes, s.answered = nil, map[event]bool{}
	s.mu.Unlock()
	type news struct {
		notes []note
		to    []string // the recipient of each note
	}
	all := map[event]*news{}
	for e := range answered {
		all[e] = &news{}
	}
	var bad error
	for _, n := range notes {
		w, ok, err := get[sent](s.d.Rows, sentPrefix+n.id.String())
		bad = cmp.Or(bad, err)
		if ok {
			e := event{w.Mailbox, hash(w.UID)}
			if all[e] == nil {
				all[e] = &news{}
			}
			all[e].notes, all[e].to = append(all[e].notes, n), append(all[e].to, w.To)
		}
	}
	for _, e := range slices.SortedFunc(maps.Keys(all), func(a, b event) int {
		return cmp.Or(bytes.Compare(a.mailbox[:], b.mailbox[:]), cmp.Compare(a.uid, b.uid))
	}) {
		err := panics.Catch(s.d.Log, "calendar replies", func() error { return s.writeEvent(ctx, e, all[e].notes, all[e].to) })
		if err != nil && !errors.Is(err, panics.ErrRecovered) { // a retry would panic again
			bad = cmp.Or(bad, err)
			s.mu.Lock()
			s.answered[e] = true
			s.notes = append(s.notes, all[e].notes...)
			s.mu.Unlock()
		}
	}
	return bad
}

// writeEvent does that for one event, and passes the replies on to the colleagues. to has the recipient of each
// note's message.
func (s *Store) writeEvent(ctx context.Context, e event, notes []note, to []string) error {
	p, known := s.d.Person(e.mailbox)
	if !known { // it was deleted, or moved to another office with its replies
		return s.d.Rows.Update(ctx, sentPrefix, func(t *rows.Tx) error {
			for _, n := range notes {
				t.Delete(sentPrefix + n.id.String())
			}
			return nil
		})
	}
	sends := false
	err := s.update(ctx, e.mailbox, func(t *rows.Tx) error {
		x := &change{Store: s, t: t, p: p, now: s.d.Now()}
		for _, n := range notes {
			t.Delete(sentPrefix + n.id.String())
		}
		at, ok, err := get[place](t, in(e.mailbox).box+"u/"+e.uid)
		if err != nil {
			return err
		}
		o, ok2, err := get[Object](t, in(e.mailbox).object(at.Collection, at.Name))
		if err != nil {
			return err
		}
		if !ok || !ok2 {
			return x.forget(e.uid)
		}
		data, err := parse(&o)
		if err != nil {
			return err
		}
		who, err := x.who(o.UID)
		if err != nil {
			return err
		}
		before := string(data.Bytes())
		for i, n := range notes {
			if !schedule.Status(data, to[i], n.status) {
				continue
			}
			if in := x.d.Words(x.p.Address); n.status == NoSuchPerson || n.status == Undelivered {
				x.mail(x.p.Address, o.UID, "lost "+n.id.String(), text(in.T("Invitation not delivered: %s", to[i]),
					undeliveredText(in, to[i], n.status)+"\r\n\r\n"+x.describe(data, data.Events()[0], in)))
			}
		}
		data, from, err := x.withAnswers(who, e.uid, data)
		if err != nil {
			return err
		}
		if len(from) > 0 {
			x.tell(who.ShareAnswers(data, from), o.UID)
			if err := x.forget(e.uid); err != nil {
				return err
			}
		}
		sends = x.sends
		n := o
		if n.Data = data.Bytes(); string(n.Data) == before {
			return nil // there is only one guest, whose reply is already written
		}
		c, err := s.collection(t, e.mailbox, at.Collection)
		if err != nil {
			return err
		}
		x.store(&c, &o, &n)
		return nil
	})
	if err == nil && sends {
		s.wake()
	}
	return err
}

// forget deletes the pending replies to an event.
func (x *change) forget(uid string) error {
	return x.t.Scan(x.space().answers(uid), func(k string, _ []byte) bool { x.t.Delete(k); return true })
}
