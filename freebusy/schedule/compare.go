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

// Claim returns what the owner's meeting o expects of a room. It reports false if o does not tell, because the owner is
// not its organizer or the owner's app notifies the room.
func (c *Calendar) Claim(o *ical.Component, room string) (claim Claim, ok bool) {
	if !c.IsOrganizer(o) {
		return claim, false
	}
	o, claim.IsAccepted = o.Clone(), true
	for _, e := range o.Events() {
		a := c.attendee(e, room)
		if a == nil {
			continue
		}
		if !isServerScheduled(a) {
			return Claim{}, false
		}
		claim.Replied = max(claim.Replied, a.Param(replied))
		if partstat(a) == "DECLINED" {
			e.Props = slices.DeleteFunc(e.Props, func(p *ical.Property) bool { return p == a })
		} else if partstat(a) != "ACCEPTED" && !isCanceled(e) {
			claim.IsAccepted = false
		}
	}
	if invitation := c.invitationTo(room, o); invitation != nil && !c.isPast(invitation) {
		claim.Invitation = invitation
	}
	return claim, true
}

// BookingDigest summarizes the dates of a Claim's invitation or of a room's booking, for Checked from a time. The two
// digests are equal if the organizer and the room agree.
func (c *Calendar) BookingDigest(o *ical.Component, room string, from time.Time) string {
	var lines []string
	list, _ := o.Occurrences(from, from.Add(Checked), c.Zone) // both sides fail alike
	for _, x := range list {
		if e := x.Event; !isCanceled(e) {
			lines = append(lines, fmt.Sprintln(keyOf(x.Interval), sequence(e), partstat(c.attendee(e, room)), o.IsPrivate(e),
				ical.Address(e.Get("ORGANIZER")), e.Text("SUMMARY")))
		}
	}
	slices.Sort(lines)
	sum := sha256.Sum256([]byte(strings.Join(lines, "")))
	return hex.EncodeToString(sum[:12])
}

// IsBlock reports whether an object was written into the room's calendar directly.
func (c *Calendar) IsBlock(o *ical.Component) bool { return c.rank(Booking{Object: o}) == blockRank }

// HasForgotten reports whether the room accepted a claim in a reply of which its booking has no record.
func (c *Calendar) HasForgotten(b Booking, claim Claim) bool {
	return claim.IsAccepted && claim.Replied > max(b.Ledger.Replied, c.lastReply(b.Object))
}

// Rebook replaces a booking with the invitation of a Claim, whatever their versions. since is "" for a new request, or
// else the DTSTAMP of the acceptance that the room has forgotten. Such a booking yields only to blocks and to older
// bookings, so the caller must then call ReviewByAge. A booking that gains no time keeps its age.
func (c *Calendar) Rebook(r Room, b Booking, request Request, since string, others func(freebusy.Interval) []Booking) Answer {
	d := c.asOf(request.Message).newDecision(r, b, request.Message, Ledger{})
	if b.Object != nil && !slices.ContainsFunc(d.upcoming, func(x ical.Occurrence) bool { return !d.isHeld(x) && !isCanceled(x.Event) }) {
		since, request.IsForbidden = c.lastReply(b.Object), false
	}
	if since == "" {
		return c.BookMigrated(r, b, request, others)
	}
	r.Horizon = max(r.Horizon, freebusy.Known) // it may have been extended for a migration
	a := c.BookMigrated(r, b, request, func(period freebusy.Interval) []Booking {
		return slices.DeleteFunc(others(period), func(o Booking) bool { return !c.IsBlock(o.Object) && c.lastReply(o.Object) > since })
	})
	for _, e := range orEmpty(a.Object).Events() {
		c.invited(e).SetParam(replied, since)
	}
	return a
}
