package calendars

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	stdmime "mime"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport/plainmail"
)

// A delegate is a colleague who may edit a user's default calendar and gets copies of that user's invitations. A copy is
// ordinary mail whose calendar data has a media type of our own. No calendar or mail client, of any version, takes it for an
// invitation to the delegate, so it is never applied, answered in the delegate's name, or copied again.

// A copy has a part of the media type CopyType. Its parameter CopyOwnerParam has the mailbox that was invited.
const (
	CopyType       = "application/x-posthouse-invitation"
	CopyOwnerParam = "owner"
)

// ErrNotDelegated reports that a colleague may not act on an invitation for its recipient. It does not tell a missing right from a
// private event.
var ErrNotDelegated = errors.New("the user may not respond to this invitation for its recipient")

// Delegate is a colleague who acts for a calendar's owner.
type Delegate struct {
	Member
	Mailbox mesh.MailboxID
}

func (s space) delegates() string { return s.box + "j" }

// privateKey is the key of a "seen" row that marks a UID as private. Later messages need not repeat the CLASS.
func (s space) privateKey(uid string) string { return s.uid("s", "private\x00"+uid) }

// sentBy returns the address of the colleague who makes the change in another user's name, or "".
func (x *change) sentBy() string {
	if x.sender.Address == x.p.Address { // a secretary
		return ""
	}
	return x.sender.Address
}

// Delegates returns the mailboxes, as in Collection.Shares, of the colleagues who were chosen to get a user's invitations.
func (s *Store) Delegates(m mesh.MailboxID) ([]string, error) {
	all, _, err := get[[]string](s.d.Rows, in(m).delegates())
	return all, err
}

// SetDelegate starts or stops the copies of a user's invitations to a colleague, and reports whether that is a change. It returns
// ErrNotDelegated if they are to start and the colleague cannot edit the default calendar.
func (s *Store) SetDelegate(ctx context.Context, m, colleague mesh.MailboxID, getsCopies bool) (isChanged bool, err error) {
	err = s.update(ctx, m, func(t *rows.Tx) error {
		all, _, err := get[[]string](t, in(m).delegates())
		if err != nil {
			return err
		}
		c, err := s.collection(t, m, DefaultCalendar)
		if err != nil {
			return err
		}
		i := slices.Index(all, colleague.String())
		switch isChanged = getsCopies != (i >= 0); {
		case getsCopies && !c.Shares[colleague.String()]:
			return ErrNotDelegated
		case isChanged && getsCopies:
			put(t, in(m).delegates(), append(all, colleague.String()))
		case isChanged:
			put(t, in(m).delegates(), slices.Delete(all, i, i+1)) // an empty row stays, so that a restore does not replace it
		}
		return nil
	})
	return isChanged && err == nil, err
}

// pruneDelegates removes the delegates who lose the right to edit as the shares of c change from before.
func pruneDelegates(t *rows.Tx, m mesh.MailboxID, c *Collection, before map[string]bool) error {
	all, ok, err := get[[]string](t, in(m).delegates())
	if ok && c.ID == DefaultCalendar {
		put(t, in(m).delegates(), slices.DeleteFunc(all, func(d string) bool { return before[d] && !c.Shares[d] }))
	}
	return err
}

// isPrivate reports whether a message concerns an event that is or was private.
func isPrivate(r rows.Reader, m mesh.MailboxID, message *ical.Component) (bool, error) {
	_, _, stored, err := existing(r, m, uidOf(message))
	if err != nil || stored != nil {
		return message.HasPrivate() || stored != nil && stored.HasPrivate(), err
	}
	mark, err := r.Get(in(m).privateKey(uidOf(message)))
	return message.HasPrivate() || mark != nil, err
}

// checkDelegated returns ErrNotDelegated unless a colleague may edit the event of a message, which must have one.
func (s *Store) checkDelegated(r rows.Reader, m, colleague mesh.MailboxID, message *ical.Component) error {
	at, _, err := get[place](r, in(m).uid("u", uidOf(message)))
	if err != nil {
		return err
	}
	c, err := s.collection(r, m, cmp.Or(at.Collection, DefaultCalendar))
	if err != nil {
		return err
	}
	isHidden, err := isPrivate(r, m, message)
	if err == nil && (isHidden || !c.Shares[colleague.String()]) {
		return ErrNotDelegated
	}
	return err
}

// copyToDelegates queues copies of an invitation, update or cancellation that has arrived for a user. The other arguments are
// as in Arrived. A repeated delivery gives the copies the same IDs.
func (s *Store) copyToDelegates(ctx context.Context, m mesh.MailboxID, data *ical.Component, header []byte, from Sender, known bool) error {
	if s.d.Delegate == nil || len(data.Events()) == 0 || method(data) != "REQUEST" && method(data) != "CANCEL" {
		return nil
	}
	delegates, err := s.Delegates(m)
	if err != nil || len(delegates) == 0 {
		return err
	}
	p, ok := s.d.Person(m)
	organizer := ical.Address(data.Events()[0].Get("ORGANIZER"))
	if !ok || organizer == "" || p.Mine(organizer) || !known && s.d.Ours(organizer) { // the last is forged
		return nil
	}
	isSensitive := false
	for f := range mime.Fields(header) {
		if f.Is("Sensitivity") { // RFC 2156 section 5.3.4
			isSensitive = !strings.EqualFold(strings.TrimSpace(string(f.Value)), "Normal")
		}
	}
	if known && isQuiet(header, from) && !data.HasPrivate() {
		return nil
	}
	isVerified := known && from.Is(organizer) || !known && from.Proven != nil && slices.Contains(from.Proven(header), organizer)
	data = data.Clone()
	data.Del(userProperty, formerOrganizerProperty, calendarProperty) // an external sender may have written them
	sends := false
	err = s.update(ctx, m, func(t *rows.Tx) error {
		x := &change{Store: s, t: t, p: p, now: s.d.Now()}
		isHidden, err := isPrivate(t, m, data)
		if err != nil {
			return err
		}
		if isHidden || isSensitive {
			put(t, in(m).privateKey(uidOf(data)), seen{At: x.now.Unix()})
			return nil
		}
		err = x.postCopies(delegates, data, isVerified)
		sends = x.sends
		return err
	})
	if err == nil && sends {
		s.wake()
	}
	return err
}

func (x *change) postCopies(delegates []string, data *ical.Component, isVerified bool) error {
	_, _, stored, err := existing(x.t, x.p.Mailbox, uidOf(data))
	if err != nil {
		return err
	}
	meeting := x.owned(x.p, x.now, "").Meeting(stored, data.Clone())
	if meeting == nil || !invites(data, x.p.Mine) && !meeting.Kept {
		return nil // such as another user's invitation that was forwarded
	}
	for _, id := range delegates {
		var colleague mesh.MailboxID
		if err := colleague.UnmarshalText([]byte(id)); err != nil {
			return err
		}
		to := x.d.Delegate(x.p.Mailbox, colleague)
		if err := x.checkDelegated(x.t, x.p.Mailbox, colleague, data); to == "" || errors.Is(err, ErrNotDelegated) {
			continue
		} else if err != nil {
			return err
		}
		m := schedule.Message{To: to, Method: method(data), Data: data, Change: meeting.Update || meeting.Kept}
		// Not signed, because the owner did not write it: the delegate's automatic reply must not answer it.
		head := fmt.Sprintf("From: %s\r\nDate: %s\r\nMIME-Version: 1.0\r\nAuto-Submitted: %s\r\n", plainmail.NameAddr(x.p.Name, x.p.Address),
			x.now.Format(time.RFC1123Z), plainmail.AutoGenerated)
		x.post(x.id(to, "copy "+m.Key(), false), to, append([]byte(head), x.renderCopy(m, isVerified)...), x.now)
	}
	return nil
}

// renderCopy returns the subject and the body of a copy for a delegate.
func (x *change) renderCopy(m schedule.Message, isVerified bool) []byte {
	e, in := m.Data.Events()[0], x.d.Words(m.To)
	subject, says := in.T("Invitation: %s", title(in, e)), in.T("%s has been invited to this event.", x.p.Name)
	switch {
	case m.Method == "CANCEL":
		subject, says = in.T("Canceled: %s", title(in, e)), in.T("This event has been canceled.")
	case m.Change:
		subject, says = in.T("Updated: %s", title(in, e)), in.T("An event that %s is invited to has been updated.", x.p.Name)
	}
	organizer := ical.Address(e.Get("ORGANIZER"))
	if !isVerified {
		says += "\r\n" + in.T("It could not be verified that the organizer sent this message.")
	}
	if name := e.Get("ORGANIZER").Param("CN"); name != "" {
		organizer = oneLine(name) + " <" + organizer + ">"
	}
	text := says + "\r\n\r\n" + x.describe(m.Data, e, in) + "\r\n" + in.T("Organizer: %s", organizer) + comment(m, e, in) +
		x.invited(m, e, in) + notes(m, e) + "\r\n\r\n" + in.T("You get this copy because you manage the calendar of %s.", x.p.Name)
	if m.Method == "REQUEST" {
		text += " " + in.T("Respond in the webmail or in that calendar.")
	}
	const boundary = "=_posthouse-copy" // quoted-printable text cannot contain it
	var b bytes.Buffer
	b.WriteString("Subject: " + stdmime.QEncoding.Encode("utf-8", in.T("For %s – %s", x.p.Name, subject)) + "\r\n")
	fmt.Fprintf(&b, "Content-Type: multipart/alternative; boundary=%q\r\n\r\n--%s\r\n", boundary, boundary)
	fmt.Fprintf(&b, "Content-Type: %s; %s=%s\r\nContent-Transfer-Encoding: base64\r\n\r\n", CopyType, CopyOwnerParam, x.p.Mailbox)
	writeBase64(&b, x.identify(m.Data).Bytes())
	fmt.Fprintf(&b, "--%s\r\n", boundary)
	writeText(&b, text) // clients prefer the last alternative
	fmt.Fprintf(&b, "\r\n--%s--\r\n", boundary)
	return b.Bytes()
}

// CopyState is what the owner's calendar knows about the event of a copy. Offices exchange it as JSON.
type CopyState struct {
	Event     []byte          `json:"event,omitempty"`     // the stored object, if any
	Withdrawn string          `json:"withdrawn,omitempty"` // see schedule.Calendar
	Busy      []freebusy.Busy `json:"busy,omitempty"`      // on the day of the event, in any time zone
}

// CopyState returns the state of the event in the calendar data of a copy, as far as a colleague may know it. It returns
// ErrNotDelegated unless the colleague may edit the event.
func (s *Store) CopyState(m, colleague mesh.MailboxID, data []byte) (state CopyState, err error) {
	p, ok := s.d.Person(m)
	part, err := ical.Parse(data)
	if !ok || err != nil || len(part.Events()) == 0 {
		return state, ErrNotDelegated
	}
	if err := s.checkDelegated(s.d.Rows, m, colleague, part); err != nil {
		return state, err
	}
	_, o, _, err := existing(s.d.Rows, m, uidOf(part))
	if err != nil {
		return state, err
	}
	if o != nil {
		if _, isRedacted := o.ForColleagues(); isRedacted { // since the check
			return state, ErrNotDelegated
		}
		state.Event = o.Data
	}
	if state.Withdrawn, _, err = get[string](s.d.Rows, in(m).uid("x", uidOf(part))); err != nil {
		return state, err
	}
	if meeting := s.CopiedMeeting(p, state, data); meeting != nil && meeting.Open {
		const longestDay = 25 * time.Hour
		day := freebusy.Interval{Start: meeting.Start.Add(-longestDay), End: meeting.Start.Add(longestDay)}
		state.Busy, err = s.busyForColleague(m, colleague, day)
	}
	return state, err
}

// CopiedMeeting is like Meeting for the calendar data of a copy. The owner may have any home office.
func (s *Store) CopiedMeeting(owner Person, state CopyState, data []byte) *schedule.Meeting {
	part, err := ical.Parse(data)
	if err != nil || len(part.Events()) == 0 {
		return nil
	}
	s.localize(part)
	stored, err := ical.Parse(state.Event)
	if err != nil || len(stored.Events()) == 0 {
		stored = nil
	}
	who := s.owned(owner, s.d.Now(), "")
	who.Withdrawn = state.Withdrawn
	return who.Meeting(stored, schedule.FirstEvent(part))
}

// busyForColleague is like Busy, but has titles only from the calendars that a colleague may read.
func (s *Store) busyForColleague(m, colleague mesh.MailboxID, w freebusy.Interval) (all []freebusy.Busy, err error) {
	byUID, err := s.busyByUID(m, w)
	if err != nil {
		return nil, err
	}
	collections, err := s.Collections(m)
	if err != nil {
		return nil, err
	}
	isReadable := map[string]bool{}
	for _, c := range collections {
		_, isReadable[c.ID] = c.Shares[colleague.String()]
	}
	for uid, list := range byUID {
		at, _, err := get[place](s.d.Rows, in(m).box+"u/"+uid)
		if err != nil {
			return nil, err
		}
		for _, b := range list {
			if !isReadable[at.Collection] {
				b.Title = ""
			}
			all = append(all, b)
		}
	}
	return freebusy.Merge(all), nil
}
