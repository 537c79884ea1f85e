package schedule

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// Claim is what an organizer's calendar expects of a room.
type Claim struct {
	// Invitation has the dates that the room has not declined. It is nil if there are none.
	Invitation *ical.Component
	// Replied is the DTSTAMP of the room's latest reply, or "".
	Replied string
	// IsAccepted is true if the room has accepted all of Invitation.
	IsAccepted bool
}

// Claim returns what the owner's meeting expects of a room. It reports false if the object does not tell, because the owner is
// not its organizer or the owner's app notifies the room.
func (c *Calendar) Claim(object *ical.Component, room string) (claim Claim, ok bool) {
	if !c.IsOrganizer(object) {
		return claim, false
	}
	object = object.Clone()
	claim.IsAccepted = true
	for _, event := range object.Events() {
		guest := c.attendee(event, room)
		if guest == nil {
			continue
		}
		if !isServerScheduled(guest) {
			return Claim{}, false
		}
		claim.Replied = max(claim.Replied, guest.Param(replied))
		if partstat(guest) == "DECLINED" {
			removeProperty(event, guest)
		} else if partstat(guest) != "ACCEPTED" && !isCanceled(event) {
			claim.IsAccepted = false
		}
	}
	if invitation := c.invitationTo(room, object); invitation != nil && !c.isPast(invitation) {
		claim.Invitation = invitation
	}
	return claim, true
}

// BookingDigest summarizes the dates of a Claim's invitation or of a room's booking, for Checked from a time. The two
// digests are equal if the organizer and the room agree.
func (c *Calendar) BookingDigest(object *ical.Component, room string, from time.Time) string {
	var lines []string
	occurrences, _ := object.Occurrences(from, from.Add(Checked), c.Zone) // both sides fail alike
	for _, occurrence := range occurrences {
		event := occurrence.Event
		if isCanceled(event) {
			continue
		}
		response := partstat(c.attendee(event, room))
		lines = append(lines, fmt.Sprintln(keyOf(occurrence.Interval), sequence(event), response, object.IsPrivate(event),
			organizerOf(event), event.Text("SUMMARY")))
	}
	slices.Sort(lines)
	sum := sha256.Sum256([]byte(strings.Join(lines, "")))
	return hex.EncodeToString(sum[:12])
}

// IsBlock reports whether an object was written into the room's calendar directly.
func (c *Calendar) IsBlock(object *ical.Component) bool {
	return c.rank(Booking{Object: object}) == blockRank
}

// HasForgotten reports whether the room accepted a claim in a reply of which its booking has no record.
func (c *Calendar) HasForgotten(b Booking, claim Claim) bool {
	return claim.IsAccepted && claim.Replied > max(b.Ledger.Replied, c.lastReply(b.Object))
}

// Rebook replaces a booking with the invitation of a Claim, whatever their versions. since is "" for a new request, or
// else the DTSTAMP of the acceptance that the room has forgotten. Such a booking yields only to blocks and to older
// bookings, so the caller must then call ReviewByAge. A booking that gains no time keeps its age.
func (c *Calendar) Rebook(room Room, booking Booking, request Request, since string, others func(freebusy.Interval) []Booking) Answer {
	d := c.asOf(request.Message).newDecision(room, booking, request.Message, Ledger{})
	gainsTime := slices.ContainsFunc(d.upcoming, func(x ical.Occurrence) bool { return !d.isHeld(x) && !isCanceled(x.Event) })
	if booking.Object != nil && !gainsTime {
		since = c.lastReply(booking.Object)
		request.IsForbidden = false
	}
	if since == "" {
		return c.BookMigrated(room, booking, request, others)
	}
	room.Horizon = max(room.Horizon, freebusy.Known) // it may have been extended for a migration
	isYounger := func(other Booking) bool { return !c.IsBlock(other.Object) && c.lastReply(other.Object) > since }
	older := func(period freebusy.Interval) []Booking { return slices.DeleteFunc(others(period), isYounger) }
	answer := c.BookMigrated(room, booking, request, older)
	for _, event := range orEmpty(answer.Object).Events() {
		if me := c.invited(event); me != nil { // a canceled range may lack the room
			me.SetParam(replied, since)
		}
	}
	return answer
}
