package calendars

import (
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
)

// A client changes a series from one date on with two writes: it ends the series there, and creates another with a new
// UID. The first write names that UID (schedule.ContinuationUID). The removed occurrences are kept for the second write, so
// that guests' replies stay valid if the time is unchanged, and guests get one update instead of a cancellation and an
// invitation. After a restart between the two writes, they are invited again.

// maxCarried bounds how many such series wait for their second write.
const maxCarried = 100

func (x *change) carryOn(uid string, rest *ical.Component) {
	if rest == nil || len(rest.Events()) > maxCarried { // not worth the memory
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.carried) >= maxCarried {
		clear(x.carried)
	}
	x.carried[event{x.p.Mailbox, hash(uid)}] = rest
}

// carriedOn returns and forgets the occurrences that a new event continues from another series, or nil.
func (x *change) carriedOn(uid string) *ical.Component {
	x.mu.Lock()
	defer x.mu.Unlock()
	e := event{x.p.Mailbox, hash(uid)}
	defer delete(x.carried, e) // an event that is deleted and written again later is a new invitation
	return x.carried[e]
}

// rejoin returns the messages about a deleted part of a series, and keeps its responses for the part with headUID.
func (x *change) rejoin(who *schedule.Calendar, part *ical.Component, headUID string) ([]schedule.Message, error) {
	head, err := x.findByUID(headUID)
	if err != nil {
		return nil, err
	}
	if part, _, err = x.withAnswers(who, hash(uidOf(part)), part); err != nil {
		return nil, err
	}
	if head != nil {
		x.carryOn(headUID, part)
	}
	return who.Rejoin(part, head), nil
}
