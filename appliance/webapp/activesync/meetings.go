package activesync

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/outbox"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/mime"
	"posthouse/mesh/domain"
)

// notAnInvitation is the status of a MeetingResponse that cannot be applied (MS-ASCMD section 2.2.3.177.9).
const notAnInvitation status = 2

// invitationIn returns the invitation or cancellation that a message has for the user, with its METHOD, or nil.
func (r *request) invitationIn(m *access.Message) (_ *items.Event, method string) {
	parts := m.Body.CalendarParts()
	i := slices.IndexFunc(parts, func(p *access.Part) bool { return p.Type == "text/calendar" })
	if i < 0 {
		return nil, ""
	}
	reader, err := r.mail.Text(r.ctx, m.ID, parts[i].Number)
	if err != nil {
		return nil, ""
	}
	defer reader.Close()
	object := readCalendar(reader, parts[i].Params)
	if object == nil {
		return nil, ""
	}
	meeting, err := r.h.Store.Calendars().Meeting(r.who.Mailbox, object.Bytes())
	if err != nil || meeting == nil || !slices.Contains([]string{"REQUEST", "CANCEL"}, meeting.Method) {
		return nil, ""
	}
	_, isColleague := r.state.Login(meeting.Organiser.Address)
	if isColleague && !meeting.Kept && r.isExternal(m) { // as in the webmail, an outsider cannot invite in a colleague's name
		return nil, ""
	}
	event, err := r.converter(options{}).ParseEvent(object.Bytes())
	if err != nil || !event.IsInvitation() {
		return nil, ""
	}
	return event, meeting.Method
}

func (r *request) isExternal(m *access.Message) bool {
	isVerified, isKnown := access.Provenance(m.Header, func(host string) bool {
		return slices.ContainsFunc(r.state.Members(), func(office *domain.Node) bool { return strings.EqualFold(office.Host, host) })
	})
	return isKnown && !isVerified
}

// readCalendar returns the content of a calendar part, or nil if it has no event.
func readCalendar(text io.Reader, params []mime.Param) *ical.Component {
	data, err := io.ReadAll(io.LimitReader(text, ical.MaxSize+1))
	if err != nil {
		return nil
	}
	object, err := ical.Parse(ical.Clean(data))
	if err != nil || len(object.Events()) == 0 {
		return nil
	}
	for _, p := range params {
		if p.Name == "method" && object.Get("METHOD") == nil {
			object.Set("METHOD", oneLine(p.Value))
		}
	}
	return object
}

func (r *request) meetingResponse() (*wbxml.Node, error) { return r.inTurn(r.respondToMeetings) }

func (r *request) respondToMeetings(all folders) (*wbxml.Node, error) {
	// An unchanged response sends nothing, but a note or a proposed time would go out again with each retry.
	signature := digest(r.body.String())
	isRetry := r.session.lastMeetingResponse == signature
	response := r.root()
	for _, n := range r.body.All("Request") {
		calendarID, err := r.respondToMeeting(all.byID(n.Text("CollectionId")), n, isRetry)
		if isRefusedWrite(err) || errors.Is(err, calendars.ErrNothingToAnswer) {
			err = notAnInvitation
		}
		outcome, err := statusOf(ifGone(err, notAnInvitation))
		if err != nil {
			return nil, err
		}
		response.Add(wbxml.New("Result", wbxml.Optional("RequestId", n.Text("RequestId")), outcome.element(),
			wbxml.Optional("CalendarId", calendarID), wbxml.Optional("InstanceId", n.Text("InstanceId"))))
	}
	r.session.lastMeetingResponse = signature
	return response, nil
}

// findInvitation returns the invitation that a Request names, in a message or in a calendar. f is nil for a search result.
func (r *request) findInvitation(f *folder, n *wbxml.Node) ([]byte, error) {
	id := cmp.Or(n.Text("RequestId"), n.Text("LongId"))
	if f == nil || f.class == mailClass {
		m, err := r.findMessage(id)
		if err != nil {
			return nil, err
		}
		if event, method := r.invitationIn(m); method == "REQUEST" {
			return event.Bytes(), nil
		}
		return nil, notAnInvitation
	}
	objects := r.objectsOf(f, options{})
	o, date, err := objects.open(id)
	if err != nil {
		return nil, err
	}
	event, err := objects.items.ParseEvent(o.Data)
	if err != nil {
		return nil, err
	}
	if n.Has("InstanceId") && date.IsZero() {
		date = event.RecurrenceID(items.ParseTime(n.Text("InstanceId")))
	}
	if occurrence := event.Occurrence(date); occurrence != nil {
		return event.AsRequest(occurrence), nil
	}
	return nil, notAnInvitation
}

// respondToMeeting returns the event's ServerId, unless the user has declined.
func (r *request) respondToMeeting(f *folder, n *wbxml.Node, isRetry bool) (calendarID string, err error) {
	answer := map[string]string{"1": "ACCEPTED", "2": "TENTATIVE", "3": "DECLINED"}[n.Text("UserResponse")]
	if answer == "" {
		return "", notAnInvitation
	}
	invitation, err := r.findInvitation(f, n)
	if err != nil {
		return "", err
	}
	store := r.h.Store.Calendars()
	extra := n.Find("SendResponse")
	if isRetry {
		extra = nil
	}
	comment := fmt.Sprintf("%.10000s", items.ReadText(extra.Find("Body")))
	if _, err := store.Reply(r.ctx, r.who.Mailbox, invitation, answer, comment); err != nil {
		return "", err
	}
	meeting, err := store.Meeting(r.who.Mailbox, invitation)
	if err != nil || meeting == nil {
		return "", err
	}
	proposed := freebusy.Interval{Start: items.ParseTime(extra.Text("ProposedStartTime")), End: items.ParseTime(extra.Text("ProposedEndTime"))}
	if !proposed.Start.IsZero() && proposed.End.After(proposed.Start) {
		err = store.Propose(r.ctx, r.who.Mailbox, meeting.Event, proposed, comment)
	}
	if err != nil || answer == "DECLINED" {
		return "", err
	}
	return objectID(meeting.Collection, meeting.Name), nil
}

// schedulingPart returns the invitation, cancellation or reply that a device's calendar has put into a message, or nil. A file
// that the user has attached does not count.
func schedulingPart(text *io.SectionReader) *ical.Component {
	structure, err := mime.Parse(text, text.Size())
	if err != nil {
		return nil
	}
	for parts := []*mime.Part{structure.Root}; len(parts) > 0; parts = parts[1:] {
		p := parts[0]
		isScheduling := slices.Contains([]string{"REQUEST", "CANCEL", "REPLY"}, strings.ToUpper(p.Param("method")))
		if p.Subtype == "calendar" && isScheduling && p.Disposition != "attachment" {
			return readCalendar(p.Text(io.NewSectionReader(text, p.Body, p.End-p.Body)), p.Params)
		}
		if !p.IsMessage() {
			parts = append(parts, p.Children...)
		}
	}
	return nil
}

// hasOwnContent reports whether a device's scheduling message has an attachment or a text that the calendar store's message
// would lack. object is its calendar part.
func hasOwnContent(object *ical.Component, text *io.SectionReader) bool {
	structure, err := mime.Parse(text, text.Size())
	if err != nil {
		return true
	}

	description := ""
	if methodOf(object) == "REQUEST" {
		description = oneLine(object.Events()[0].Text("DESCRIPTION"))
	}

	for parts := []*mime.Part{structure.Root}; len(parts) > 0; parts = parts[1:] {
		p := parts[0]
		switch {
		case p.Type == "multipart":
			parts = append(parts, p.Children...)
		case p.Type != "text" || p.Disposition == "attachment":
			return true
		case p.Subtype != "calendar":
			reader := p.Text(io.NewSectionReader(text, p.Body, p.End-p.Body))
			if p.Subtype == "html" {
				reader = access.HTMLText(reader)
			}
			written, err := io.ReadAll(io.LimitReader(reader, ical.MaxSize+1))
			if err != nil || len(written) > ical.MaxSize { // no description is that long
				return true
			}
			if note := oneLine(string(written)); note != "" && note != description {
				return true
			}
		}
	}
	return false
}

// sendScheduling sends a device's own scheduling message to those whom the calendar store does not notify, or to all its
// recipients if it has content of its own. Each of them gets a version of an invitation once, however often the device repeats it.
func (r *request) sendScheduling(object *ical.Component, text *io.SectionReader, choices outbox.ClientOptions) error {
	recipients, _, err := compose.ParseRecipientsOf(text)
	if err != nil || len(recipients) == 0 || len(recipients) > outbox.MaxRecipients {
		return invalidMIME
	}
	notified, err := r.notifiedByStore(object)
	if err != nil {
		return err
	}
	event := object.Events()[0]
	version := digest(methodOf(object), event.Value("UID"), event.Value("RECURRENCE-ID"), event.Value("SEQUENCE"), event.Value("DTSTART"))
	if methodOf(object) == "REPLY" { // the user may return to an earlier response
		version = digest(version, r.body.Text("ClientId"))
	}
	isRedundant := !hasOwnContent(object, text)
	var failure error
	for _, to := range recipients {
		if isRedundant && slices.Contains(notified, strings.ToLower(to)) {
			continue
		}
		m := outbox.Message{DraftID: digest(version, strings.ToLower(to)), To: []string{to}}
		failure = cmp.Or(r.send(m, text, choices), failure)
		choices.OmitsCopy = true
	}
	if failure == nil && methodOf(object) == "REPLY" && notified == nil { // before a MeetingResponse can overtake the outbox
		return r.h.Store.Calendars().Answered(r.ctx, r.who.Mailbox, object)
	}
	return failure
}

func methodOf(object *ical.Component) string {
	return strings.ToUpper(strings.TrimSpace(object.Value("METHOD")))
}

// notifiedByStore returns the addresses to which the calendar store sends what a scheduling message says. Before version 16, a
// device both changes the event and mails the participants, in either order.
func (r *request) notifiedByStore(object *ical.Component) ([]string, error) {
	event := object.Events()[0]
	stored, isDeleted, err := r.findEvent(event.Value("UID"))
	if err != nil {
		return nil, err
	}
	participants := ical.ParticipantAddresses(object.Bytes())
	if stored != nil {
		participants = append(participants, ical.ParticipantAddresses(stored.Data)...)
	}
	switch {
	case methodOf(object) == "REPLY":
		hasNote := event.Text("COMMENT") != "" // which the store's reply lacked
		if stored == nil || hasNote || !r.hasResponded(stored, isDeleted, object) {
			return nil, nil
		}
		return participants, nil
	case !r.isOwn(ical.Address(event.Get("ORGANIZER"))):
		return nil, nil
	case stored != nil:
		return participants, nil
	case methodOf(object) != "REQUEST":
		return nil, nil
	}
	// The message has overtaken its event, which will be matched by UID.
	meeting := object.Clone()
	meeting.Del("METHOD")
	_, err = r.h.Store.Calendars().Write(r.ctx, calendars.Write{Mailbox: r.who.Mailbox, Collection: calendars.DefaultCalendar,
		Name: digest(event.Value("UID")) + ".ics", Data: meeting.Bytes()})
	if isRefusedWrite(err) {
		return nil, nil
	}
	return participants, err
}

// findEvent returns the user's event with a UID, even a recently deleted one, or nil.
func (r *request) findEvent(uid string) (o *calendars.Object, isDeleted bool, err error) {
	store := r.h.Store.Calendars()
	if _, o, err = store.Find(r.who.Mailbox, uid); o != nil || err != nil {
		return o, false, err
	}
	deleted, err := store.Deleted(r.who.Mailbox, calendars.Calendar)
	for _, d := range deleted {
		if d.Object.UID == uid {
			return &d.Object, true, nil
		}
	}
	return nil, false, err
}

// hasResponded reports whether a stored event already has the response in a reply.
func (r *request) hasResponded(stored *calendars.Object, isDeleted bool, reply *ical.Component) bool {
	component := reply.Events()[0]
	answer := strings.ToUpper(component.Get("ATTENDEE").Param("PARTSTAT"))
	if isDeleted {
		return answer == "DECLINED"
	}
	event, err := r.converter(options{}).ParseEvent(stored.Data)
	if err != nil {
		return false
	}
	var date time.Time
	if id, ok := reply.RecurrenceID(component, r.now.Location()); ok {
		date = event.RecurrenceID(id.UTC())
	}
	return event.Response(date) == answer
}
