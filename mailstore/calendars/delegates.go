package calendars

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// A delegate is a colleague who may edit a user's default calendar and gets copies of that user's mail about meetings. A copy is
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

// checkDelegated returns ErrNotDelegated unless a colleague may edit the event of a message, which must have one. The zero
// colleague is the owner.
func (s *Store) checkDelegated(r rows.Reader, m, colleague mesh.MailboxID, message *ical.Component) error {
	if colleague.IsZero() {
		return nil
	}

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

// CopyState is what the owner's calendar knows about the event of a copy. Offices exchange it as JSON.
type CopyState struct {
	Event     []byte          `json:"event,omitempty"`     // the stored object, if any
	Withdrawn string          `json:"withdrawn,omitempty"` // see schedule.Calendar
	Busy      []freebusy.Busy `json:"busy,omitempty"`      // on the day of the event, in any time zone

	CanAct     bool                    `json:"canAct,omitempty"` // always set; without it, 1.6 offers no Action
	Collection string                  `json:"collection,omitempty"`
	Name       string                  `json:"name,omitempty"`
	Secretary  string                  `json:"secretary,omitempty"` // an address
	Proposals  []schedule.ProposedTime `json:"proposals,omitempty"`
	CanAdd     bool                    `json:"canAdd,omitempty"` // see schedule.Meeting
	CanDelete  bool                    `json:"canDelete,omitempty"`
}

// stateOf returns the part of a CopyState that does not depend on the message. It checks no rights.
func (s *Store) stateOf(r rows.Reader, m mesh.MailboxID, uid string) (CopyState, error) {
	at, object, _, objectErr := existing(r, m, uid)
	withdrawn, _, withdrawnErr := get[string](r, in(m).uid("x", uid))
	organizer, _, secretaryErr := get[secretary](r, in(m).uid("w", uid))
	proposals, proposalsErr := s.loadProposals(r, m, uid)

	state := CopyState{Withdrawn: withdrawn, CanAct: true}
	if object != nil {
		state.Event = object.Data
		state.Collection = at.Collection
		state.Name = at.Name
		state.Secretary = organizer.Address
		state.Proposals = proposals
	}
	return state, errors.Join(objectErr, withdrawnErr, secretaryErr, proposalsErr)
}

// openState returns the owner's schedule.Calendar for a state, and the stored object or nil.
func (s *Store) openState(owner Person, state CopyState) (who *schedule.Calendar, stored *ical.Component) {
	who = s.owned(owner, s.d.Now(), "")
	who.Withdrawn = state.Withdrawn
	who.Proposals = state.Proposals
	if state.Secretary != "" {
		who.Mine = func(address string) bool {
			return owner.Mine(address) || s.d.Main(address) == s.d.Main(state.Secretary)
		}
	}

	stored, err := ical.Parse(state.Event)
	if err != nil || len(stored.Events()) == 0 {
		return who, nil
	}
	return who, stored
}

// CopyState returns the state of the event in the calendar data of a copy, as far as a colleague may know it. It returns
// ErrNotDelegated unless the colleague may edit the event.
func (s *Store) CopyState(m, colleague mesh.MailboxID, data []byte) (CopyState, error) {
	p, ok := s.d.Person(m)
	part := s.parseMessage(data)
	if !ok || part == nil {
		return CopyState{}, ErrNotDelegated
	}
	if err := s.checkDelegated(s.d.Rows, m, colleague, part); err != nil {
		return CopyState{}, err
	}

	state, err := s.stateOf(s.d.Rows, m, uidOf(part))
	if err != nil {
		return CopyState{}, err
	}
	if _, isRedacted := (&Object{Data: state.Event}).ForColleagues(); isRedacted { // since the check
		return CopyState{}, ErrNotDelegated
	}
	meeting, err := s.meetingOf(s.d.Rows, p, part)
	if err != nil {
		return CopyState{}, err
	}
	if meeting != nil {
		state.CanAdd = meeting.CanAdd && meeting.Open
		state.CanDelete = meeting.CanDelete && meeting.Kept
	}

	if proposal := s.CopiedProposal(p, state, data, ""); proposal != nil {
		meeting = &proposal.Proposed
	} else if meeting == nil || !meeting.Open {
		return state, nil
	}
	const longestDay = 25 * time.Hour
	day := freebusy.Interval{Start: meeting.Start.Add(-longestDay), End: meeting.Start.Add(longestDay)}
	state.Busy, err = s.busyForColleague(m, colleague, day)
	return state, err
}

// CopiedMeeting is like Meeting for the calendar data of a copy. The owner may have any home office.
func (s *Store) CopiedMeeting(owner Person, state CopyState, data []byte) *schedule.Meeting {
	part := s.parseMessage(data)
	if part == nil {
		return nil
	}
	who, stored := s.openState(owner, state)
	meeting := who.Meeting(stored, part)
	if meeting == nil {
		return nil
	}

	meeting.Collection = state.Collection
	meeting.Name = state.Name
	meeting.CanAdd = state.CanAdd
	meeting.CanDelete = state.CanDelete
	return meeting
}

// Copied is the calendar data of a copy as a delegate sees it. At most one of Meeting and Proposal is set.
type Copied struct {
	OwnerName string
	Meeting   *schedule.Meeting
	Proposal  *Proposal
	Busy      []freebusy.Busy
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
