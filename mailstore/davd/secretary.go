package davd

import (
	"bytes"
	"io"
	"net/http"
	"slices"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

// organizerField is the header with which the home office of a user who writes a meeting into a colleague's calendar
// informs the colleague's home. It is trusted only from the writer's home. 1.6 also requires it in the response
// to OPTIONS before it forwards such a meeting.
const organizerField = "X-Posthouse-Organiser"

// Its values.
const (
	forwardsReplies = "yes"  // the writer is the organizer, and replies are forwarded
	isCopy          = "copy" // the writer's own calendar has the meeting too, and receives the replies
)

// meetingOf returns the UID of an event that p organizes and that has guests other than the calendar's owner, or "".
func meetingOf(data []byte, p, owner Principal) string {
	o, err := ical.Parse(data)
	if err != nil {
		return ""
	}
	uid, _, err := o.Object()
	if err != nil || !p.has(ical.Address(o.Events()[0].Get("ORGANIZER"))) {
		return ""
	}
	for _, e := range o.Events() {
		for _, a := range e.All("ATTENDEE") {
			if who := ical.Address(a); who != "" && !p.has(who) && !owner.has(who) {
				return uid
			}
		}
	}
	return ""
}

func (p Principal) has(address string) bool {
	return address != "" && (address == p.Address || slices.Contains(p.Emails, address) || slices.Contains(p.Also, address))
}

// announce sets organizerField in a request that writes a meeting of the user into a colleague's calendar. It runs at
// the writer's home office, where the replies will arrive.
func (s *Server) announce(me Principal, r *http.Request) error {
	at := ownerOf(r.URL.Path)
	if r.Method != http.MethodPut || at.IsZero() || at == me.Mailbox || s.d.Elsewhere(me.Mailbox) != nil {
		return nil
	}
	owner, ok := s.d.By(at)
	if !ok {
		return nil
	}
	r.Header.Del(organizerField)
	data, err := io.ReadAll(io.LimitReader(r.Body, ical.MaxSizeWithCopies+1))
	if err != nil {
		return refuse(http.StatusBadRequest, "")
	}
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(data), r.Body), r.Body}
	uid := meetingOf(ical.Shrink(data), me, owner)
	if uid == "" {
		return nil
	}
	noted, err := s.d.Store.OrganizedAt(r.Context(), me.Mailbox, uid, owner.Address)
	if err != nil {
		return err
	}
	r.Header.Set(organizerField, map[bool]string{true: forwardsReplies, false: isCopy}[noted])
	return nil
}

// organizer returns the organizer of the event that me writes into t, if that is not the owner.
func (s *Server) organizer(me Principal, t *resource, r *http.Request, data []byte) (who calendars.Member, err error) {
	if t.owner == me.Mailbox || t.col.Kind != calendars.Calendar {
		return who, nil
	}
	switch owner, _ := s.d.By(t.owner); {
	case r.Header.Get(organizerField) == forwardsReplies:
		return calendars.Member{Address: me.Address, Name: me.Name}, nil
	case r.Header.Get(organizerField) == "" && meetingOf(data, me, owner) != "":
		return who, cannotInvite("Your home office must be updated first, or responses to this meeting would be lost. " +
			"Create the meeting in your own calendar, or make " + owner.Name + " the organizer.")
	}
	return who, nil
}

// cannotInvite refuses a meeting with a user-visible reason.
func cannotInvite(reason string) error {
	return refuse(http.StatusForbidden, "<c:allowed-organizer-scheduling-object-change/>"+description("%s", reason))
}
