package outlook

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/data/filetransfer/pst"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/mime/tnef"
)

// maxWinmailGuests limits the guests of all dates together. More would not fit in an object.
const maxWinmailGuests = 20_000

// meetingClass is a class of messages about a meeting. TNEF has an older name for each ([MS-OXTNEF] section 2.3.3.4).
type meetingClass struct{ name, olderName, method, response string }

var meetingClasses = []meetingClass{
	{"ipm.schedule.meeting.request", "ipm.microsoft schedule.mtgreq", "REQUEST", ""},
	{"ipm.schedule.meeting.canceled", "ipm.microsoft schedule.mtgcncl", "CANCEL", ""},
	{"ipm.schedule.meeting.resp.pos", "ipm.microsoft schedule.mtgrespp", "REPLY", "ACCEPTED"},
	{"ipm.schedule.meeting.resp.tent", "ipm.microsoft schedule.mtgrespa", "REPLY", "TENTATIVE"},
	{"ipm.schedule.meeting.resp.neg", "ipm.microsoft schedule.mtgrespn", "REPLY", "DECLINED"},
	{"ipm.appointment", "ipm.appointment", "PUBLISH", ""},
}

// ConvertWinmail returns the scheduling message (RFC 5546) in a winmail.dat, or nil if it has none. Outlook leaves the sender and
// the recipients to the header of the message, so envelope supplies them. The files stay attachments of the message. Errors
// wrap ical.ErrInvalid.
func ConvertWinmail(data []byte, envelope *mime.Envelope) (*ical.Component, error) {
	parsed, err := tnef.ParseItem(data)
	if err != nil {
		return nil, nil
	}
	item := pst.FromTNEF(parsed)
	name := item.Text(tagClass)
	i := slices.IndexFunc(meetingClasses, func(c meetingClass) bool { return isClass(name, c.name) || isClass(name, c.olderName) })
	if i < 0 {
		return nil, nil
	}
	class := meetingClasses[i]
	header := envelope.ForDisplay()

	mailbox := &Mailbox{options: Options{Zone: time.UTC, Directory: &Directory{}}, zones: map[zoneKey]*time.Location{}}
	c := &converter{Mailbox: mailbox, fileBytes: maxEntryFileBytes}
	object, err := c.event(item, uidOf(item, Event))
	if err != nil || slices.Contains(c.losses, Loss{Reason: ErrRecurrence}) { // one date must not pass for the series
		return nil, fmt.Errorf("%w: %w", ical.ErrInvalid, cmp.Or(err, ErrRecurrence))
	}
	object.Set("METHOD", class.method)
	if class.method == "REPLY" { // the changed dates in a response are the organizer's
		main := object.Events()[0]
		object.Sub = slices.DeleteFunc(object.Sub, func(e *ical.Component) bool { return e.Name == "VEVENT" && e != main })
	}

	if len(object.Sub)*(len(header.To)+len(header.Cc)) > maxWinmailGuests {
		return nil, fmt.Errorf("%w: %w", ical.ErrInvalid, pst.ErrTooLarge)
	}
	for _, e := range object.Events() {
		c.addEnvelope(e, item, class, &header)
	}
	return object, nil
}

// addEnvelope completes an event with what only the header of its message has.
func (c *converter) addEnvelope(e *ical.Component, item *pst.Object, class meetingClass, envelope *mime.Envelope) {
	e.Sub = nil // the sender's reminder
	e.Del("X-MICROSOFT-CDO-BUSYSTATUS", "TRANSP", "LAST-MODIFIED")
	if e.Get("SUMMARY") == nil {
		setText(e, "SUMMARY", oneLine(envelope.Subject))
	}
	if e.Get("SEQUENCE") == nil {
		e.Set("SEQUENCE", strconv.Itoa(max(0, item.Int(tagSequence))))
	}
	sentAt := cmp.Or(item.Time(tagSubmitTime), envelope.Date, modifiedAt(item))
	if class.method == "REPLY" || item.Time(tagInvitationTime).IsZero() {
		e.Set("DTSTAMP", ical.UTC(sentAt))
	}

	e.Props = slices.DeleteFunc(e.Props, func(p *ical.Property) bool { return isParticipant(p) && ical.Address(p) == "" })
	switch class.method {
	case "PUBLISH":
	case "REPLY":
		e.Del("ORGANIZER", "ATTENDEE")
		if note := e.Text("DESCRIPTION"); note != "" {
			e.Del("DESCRIPTION")
			e.SetText("COMMENT", note)
		}
		c.addFromHeader(e, "ORGANIZER", firstAddress(envelope.To), "", "")
		c.addFromHeader(e, "ATTENDEE", firstAddress(envelope.From), "PARTSTAT", class.response)
	default:
		if e.Get("ORGANIZER") == nil {
			c.addFromHeader(e, "ORGANIZER", firstAddress(envelope.From), "", "")
		}
		c.addFromHeader(e, "ATTENDEE", envelope.To, "RSVP", "TRUE")
		c.addFromHeader(e, "ATTENDEE", envelope.Cc, "ROLE", "OPT-PARTICIPANT")
	}
}

// firstAddress returns the first entry that has an address, as a list, or nil.
func firstAddress(list []mime.Address) []mime.Address {
	i := slices.IndexFunc(list, func(a mime.Address) bool { return a.Email() != "" })
	if i < 0 {
		return nil
	}
	return list[i : i+1]
}

func isParticipant(p *ical.Property) bool { return p.Name == "ORGANIZER" || p.Name == "ATTENDEE" }

// addFromHeader adds a property with one parameter for each address that the event does not name yet.
func (c *converter) addFromHeader(e *ical.Component, name string, list []mime.Address, param, value string) {
	isListed := map[string]bool{"": true}
	for _, p := range e.All(name) {
		isListed[ical.Address(p)] = true
	}

	for _, a := range list {
		address := strings.ToLower(smtpAddress(a.Email()))
		if isListed[address] {
			continue
		}
		isListed[address] = true
		e.Add(c.participant(name, person{name: oneLine(a.Name), address: address})).SetParam(param, value)
	}
}
