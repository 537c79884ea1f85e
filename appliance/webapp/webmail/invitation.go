package webmail

import (
	"cmp"
	"context"
	"html/template"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/webapp/calendar"
	"posthouse/appliance/webapp/eventtext"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
)

// invitation is the card above a message that has a calendar part.
type invitation struct {
	schedule.Meeting
	ID          access.Ref // of the message
	Back        string     // URL of the page with the card
	LockReason  string     // see readPage
	ProposalURL string     // of the form for proposing a new time, or ""
	DayURL      string     // of the event's day in the calendar
	When        string
	Before      string // the previous time, if the message reschedules the event
	Currently   string // summarizes Current
	Repeats     string
	People      string // the guests and their responses
	Rooms       string // the rooms and equipment, and their responses
	SameTime    string // the user's conflicting events
	OnBehalf    string // a sentence that names the sender and the user whom they act for
	// Owner is the name of the invited colleague if the message is a copy for a delegate. The card then concerns the colleague's calendar,
	// and Problem explains why that is unavailable.
	Owner, OrganizerName, Problem string
	Day                           *day
	Call                          *eventtext.Call
	Description                   template.HTML
	OmittedFiles                  []string         // a sentence for each
	Downloads                     []attachmentLink // those of them that the message has
	IsUnreadable                  bool             // the card only says so
}

// LinkedPlace returns the location as HTML in which URLs and email addresses are links.
func (i *invitation) LinkedPlace() template.HTML {
	var b strings.Builder
	writeLinkedText(&b, i.Place)
	return template.HTML(b.String())
}

// CanAddAndPropose reports whether the user can propose a time once the calendar has this version of the invitation.
func (i *invitation) CanAddAndPropose() bool {
	isMissing := i.CanAdd || i.IsUnapplied && i.Name != ""
	return i.Open && isMissing && i.Event != nil && schedule.AllowsProposals(i.Event)
}

// answers maps the card's buttons to a PARTSTAT or another action, and to the notice that follows.
var answers = map[string]struct{ says, text string }{
	"yes":   {"ACCEPTED", i18n.Text("%d invitation accepted|%d invitations accepted")},
	"maybe": {"TENTATIVE", i18n.Text("%d invitation tentatively accepted|%d invitations tentatively accepted")},
	"no":    {"DECLINED", i18n.Text("%d invitation declined|%d invitations declined")},

	"addevent":    {addEvent, i18n.Text("%d event added to your calendar|%d events added to your calendar")},
	"applychange": {addEvent, i18n.Text("%d event updated|%d events updated")},
	"removeevent": {removeEvent, i18n.Text("%d event removed from your calendar|%d events removed from your calendar")},

	"applyresponse": {says: applyResponse},
	"keeptime":      {says: keepTime},
	"proposetime":   {says: proposeTime},
}

// These actions send no response to an invitation.
const (
	addEvent      = "add"
	removeEvent   = "remove"
	applyResponse = "apply"
	keepTime      = "keep"
	proposeTime   = "propose"
)

// maxGuestsShown is how many guests a card lists.
const maxGuestsShown = 12

// meeting describes a part in relation to the user's own calendar, or returns nil.
func (s *Webmail) meeting(v *request, part *calendarPart) *schedule.Meeting {
	x, err := s.d.Calendars.Meeting(v.User, part.data)
	if err != nil { // the message is still readable
		s.h.Log.Warn("cannot read invitation", "user", v.User.Address, "err", err)
	}
	return s.distrust(x, part)
}

// distrust removes what an external sender cannot do in a colleague's name from x, which may be nil.
func (s *Webmail) distrust(x *schedule.Meeting, part *calendarPart) *schedule.Meeting {
	if x == nil || !part.isExternal {
		return x
	}
	x.CanApply = x.CanApply && !s.d.Directory.IsOwnAddress(x.Sender.Address)

	_, _, isColleagues := s.d.Directory.Colleague(x.Organiser.Address)
	if isColleagues && x.Method == "DECLINECOUNTER" {
		return nil
	}
	if isColleagues && !x.Kept {
		x.Open = false
		x.CanAdd = x.CanAdd && x.Answer == ""
	}
	return x
}

// invitation returns the card for a message, or nil.
func (s *Webmail) invitation(v *request, m *access.Message, x *message) (card *invitation) {
	part := s.calendarPart(v, m)
	switch {
	case part == nil || part.isProposal():
	case part.owner != v.User.Mailbox:
		card = s.copiedInvitation(v, m, part)
	default:
		card = s.ownInvitation(v, m, part)
	}
	if card != nil {
		card.Back = x.Link
		if len(card.OmittedFiles) > 0 {
			card.Downloads = omittedFileLinks(m, part.data)
		}
		card.LockReason = x.LockReason
		card.ProposalURL = calendar.ProposalURL(&card.Meeting, v.Now.Location())
	}
	return card
}

func (s *Webmail) ownInvitation(v *request, m *access.Message, part *calendarPart) *invitation {
	event := s.meeting(v, part)
	if event == nil {
		if _, err := ical.Parse(part.data); err != nil {
			return &invitation{IsUnreadable: true}
		}
		return nil
	}
	card := s.newCard(v, m, event, "")
	if event.Open || event.CanAdd {
		s.addOwnDay(v, card)
	}
	return card
}

// addOwnDay adds the user's other events to the card of a meeting that does not last all day.
func (s *Webmail) addOwnDay(v *request, card *invitation) {
	if card.AllDay {
		return
	}
	busy, err := s.d.Calendars.Busy(v.User, dayOf(card.Start.In(v.Now.Location())))
	if err != nil {
		s.h.Log.Warn("cannot read user's schedule for the day", "user", v.User.Address, "err", err)
		return
	}
	card.addDay(v, busy)
}

// newCard returns the card for an event, without the day. owner is as in invitation.
func (s *Webmail) newCard(v *request, m *access.Message, event *schedule.Meeting, owner string) *invitation {
	out := &invitation{Meeting: *event, ID: m.Ref(), When: formatMeetingTime(v, event), Repeats: formatRecurrence(v, event), Owner: owner}
	out.When += zoneSuffix(v, event)
	out.DayURL = calendar.DayURL(event.Start.In(meetingZone(v, event)))
	if event.Was != nil && !event.Changed {
		out.Before = formatMeetingTime(v, event.Was)
	}
	if current := event.Current; current != nil {
		details := []string{current.Title, formatMeetingTime(v, current), formatRecurrence(v, current), current.Place}
		out.Currently = strings.Join(slices.DeleteFunc(details, func(detail string) bool { return detail == "" }), " · ")
	}
	if event.Event != nil && event.Method != "REPLY" && !event.Cancelled {
		out.Call, out.Description = eventtext.FindCall(event.Event), eventtext.Description(event.Event).HTML(v.Lang)
		out.OmittedFiles = eventtext.OmittedFiles(v.Lang, event.Event)
	}
	if out.OnBehalf = s.formatOnBehalf(v, m, event); owner != "" && event.Method != "REPLY" {
		out.OrganizerName = s.identifyGuest(event.Organiser)
	}
	var people, guests, rooms []string
	omitted := 0
	if event.Method == "REPLY" {
		people = append(people, s.formatResponse(v, event.Sender))
	}
	if w := guestResponses[event.Answer]; w != "" && event.Answer != "NEEDS-ACTION" {
		own := cmp.Or(owner, v.Lang.T("me")) + ": " + v.Lang.T(w)
		if event.AnsweredBy != "" {
			own += " (" + v.Lang.T("sent by %s", s.identifyGuest(schedule.Guest{Address: event.AnsweredBy})) + ")"
		}
		people = append(people, own)
	}
	for _, g := range event.Guests {
		switch {
		case event.Method == "REPLY" && g.Address == event.Sender.Address:
		case g.Room && len(rooms) < maxGuestsShown:
			rooms = append(rooms, s.formatResponse(v, g))
		case len(guests) < maxGuestsShown:
			guests = append(guests, s.formatResponse(v, g))
		default:
			omitted++
		}
	}
	if people = append(people, guests...); omitted > 0 {
		people = append(people, v.Lang.Count(omitted, "%d other|%d others"))
	}
	out.People, out.Rooms = strings.Join(people, " · "), strings.Join(rooms, " · ")
	if len(rooms) == 1 && strings.HasPrefix(out.Rooms, out.Place+": ") && !event.Cancelled { // the room is named once
		out.Place, out.Rooms = out.Rooms, ""
	}
	return out
}

// formatOnBehalf returns a sentence that names who sent a message for whom, or "".
func (s *Webmail) formatOnBehalf(v *request, m *access.Message, event *schedule.Meeting) string {
	if event.SentBy == "" {
		return ""
	}
	if _, _, isColleague := s.d.Directory.Colleague(event.SentBy); isColleague && !access.IsSystemGenerated(m.Header) {
		return "" // any sender can claim that
	}
	principal := event.Organiser
	if event.Method == "REPLY" {
		principal = event.Sender
	}
	return v.Lang.T("Sent by %s on behalf of %s.", s.identifyGuest(schedule.Guest{Address: event.SentBy}), s.identifyGuest(principal))
}

// identifyGuest returns a colleague's name. For anyone else it includes the address, because the sender has chosen the name.
func (s *Webmail) identifyGuest(g schedule.Guest) string {
	if name, _, ok := s.d.Directory.Colleague(g.Address); ok {
		return name
	}
	if g.Name == "" || strings.EqualFold(g.Name, g.Address) {
		return g.Address
	}
	return g.Name + " (" + g.Address + ")"
}

// addDay adds the other events of the day and the conflicts among them.
func (i *invitation) addDay(v *request, busy []freebusy.Busy) {
	busy = slices.DeleteFunc(busy, func(b freebusy.Busy) bool { return b.Overlaps(i.Interval) && b.Title == i.Title })
	var conflicts []string
	for n := range busy {
		busy[n].Title = cmp.Or(busy[n].Title, v.Lang.T("Busy"))
		if busy[n].Overlaps(i.Interval) {
			conflicts = append(conflicts, busy[n].Title)
		}
	}
	i.SameTime, i.Day = strings.Join(conflicts, ", "), layOutDay(v.Lang, &i.Meeting, busy, v.Now.Location())
}

// short summarizes an invitation for the message list, or returns "".
func (s *Webmail) short(v *request, m *access.Message) string {
	if slices.ContainsFunc(m.Body.CalendarParts(), func(p *access.Part) bool { return p.Size > ical.MaxSizeWithCopies }) {
		return "" // too much to read for one row
	}
	data, err := s.readCalendar(v, m)
	if err != nil || data == nil { // the error is logged when the message is opened
		return ""
	}
	x := s.meeting(v, &calendarPart{data: data})
	if x == nil || x.Method == "PUBLISH" { // a ticket or a newsletter is summarized by its text
		return ""
	}
	what := v.Lang.T("Invitation")
	switch {
	case x.Method == "REPLY":
		what = s.formatResponse(v, x.Sender)
	case x.Cancelled && x.Current != nil:
		what = v.Lang.T("A cancellation is waiting")
	case x.Cancelled:
		what = v.Lang.T("Canceled")
	case x.Method == "DECLINECOUNTER":
		what = v.Lang.T("Proposal declined")
	case x.Current != nil:
		what = v.Lang.T("A change is waiting")
	case x.Update:
		what = v.Lang.T("Updated")
	}
	if x.Start.IsZero() {
		return what
	}
	start := x.Start.In(meetingZone(v, x))
	at := v.Lang.Date(start, "Mon 2 Jan")
	if !x.AllDay {
		at += ", " + v.Lang.Time(start)
	}
	if x.Place != "" {
		at += ", " + x.Place
	}
	return what + " · " + at
}

// Labels for the PARTSTAT values of guests and rooms.
var (
	guestResponses = map[string]string{
		"ACCEPTED": i18n.Text("yes"), "TENTATIVE": i18n.Text("maybe"), "DECLINED": i18n.Text("no"),
		"DELEGATED": i18n.Text("delegated"), "NEEDS-ACTION": i18n.Text("no response yet"),
	}
	roomResponses = map[string]string{"ACCEPTED": i18n.Text("booked"), "DECLINED": i18n.Text("unavailable")}
)

func (s *Webmail) formatResponse(v *request, g schedule.Guest) string {
	name, _, _ := s.d.Directory.Colleague(g.Address)
	label := guestResponses[g.Answer]
	if g.Room && roomResponses[g.Answer] != "" {
		label = roomResponses[g.Answer]
	}
	response := v.Lang.T(cmp.Or(label, guestResponses["NEEDS-ACTION"]))
	if len(g.Except) > 0 {
		response = v.Lang.T("booked, except on %s", formatDates(v, g.Except))
	}
	if name = cmp.Or(name, g.Name, g.Address); g.IsOptional && !g.Room {
		name = v.Lang.T("%s (optional)§guest", name)
	}
	out := name + ": " + response
	if g.Comment != "" {
		out += " “" + g.Comment + "”"
	}
	return out
}

// maxDatesShown is how many dates without a room a card names.
const maxDatesShown = 3

func formatDates(v *request, dates []time.Time) string {
	var names []string
	for _, date := range dates[:min(len(dates), maxDatesShown)] {
		names = append(names, v.Lang.Date(date.In(v.Now.Location()), "2 January"))
	}
	if n := len(dates) - maxDatesShown; n > 0 {
		names = append(names, v.Lang.Count(n, "%d more|%d more"))
	}
	return strings.Join(names, ", ")
}

// zoneSuffix names the user's time zone if the message may state the meeting's time in another one.
func zoneSuffix(v *request, m *schedule.Meeting) string {
	name, offset := m.Start.In(v.Now.Location()).Zone()
	for _, zone := range m.Zones {
		if _, other := m.Start.In(zone).Zone(); other != offset && !m.AllDay && !m.Start.IsZero() {
			return " (" + name + ")"
		}
	}
	return ""
}

// meetingZone returns the time zone for displaying a meeting. An all-day event has the same date in
// every zone.
func meetingZone(v *request, m *schedule.Meeting) *time.Location {
	if m.AllDay {
		return m.Start.Location()
	}
	return v.Now.Location()
}

// formatMeetingTime returns the date and time of a meeting in the user's time zone.
func formatMeetingTime(v *request, m *schedule.Meeting) string {
	if m.Start.IsZero() {
		return ""
	}
	from, to := m.Start.In(meetingZone(v, m)), m.End.In(meetingZone(v, m))
	date := func(t time.Time) string {
		if t.Year() == v.Now.Year() {
			return v.Lang.Date(t, "Monday, 2 January")
		}
		return v.Lang.Date(t, "Monday, 2 January 2006")
	}
	if m.AllDay {
		to = to.Add(-12 * time.Hour) // within the last day, even across a daylight saving change
	}
	first, last := date(from), date(to)
	switch {
	case m.AllDay && first == last:
		return first
	case m.AllDay:
		return first + " – " + last
	case first == last:
		return first + ", " + v.Lang.Time(from) + " – " + v.Lang.Time(to)
	}
	return first + ", " + v.Lang.Time(from) + " – " + last + ", " + v.Lang.Time(to)
}

// frequencies has the labels of each FREQ, for an INTERVAL of 1 and for a larger one.
var frequencies = map[string][2]string{
	"DAILY":   {i18n.Text("every day"), i18n.Text("every %d day|every %d days")},
	"WEEKLY":  {i18n.Text("every week"), i18n.Text("every %d week|every %d weeks")},
	"MONTHLY": {i18n.Text("every month"), i18n.Text("every %d month|every %d months")},
	"YEARLY":  {i18n.Text("every year"), i18n.Text("every %d year|every %d years")},
}

// formatRecurrence describes a recurrence rule (RFC 5545 section 3.3.10) in words. It omits details
// such as "the last Friday", which only the calendar shows.
func formatRecurrence(v *request, m *schedule.Meeting) string {
	l, parts := v.Lang, map[string]string{}
	for p := range strings.SplitSeq(strings.ToUpper(m.Rule), ";") {
		k, value, _ := strings.Cut(strings.TrimSpace(p), "=")
		parts[k] = value
	}
	unit, ok := frequencies[parts["FREQ"]]
	if !ok {
		return ""
	}
	out := l.T(unit[0])
	if n, _ := strconv.Atoi(parts["INTERVAL"]); n > 1 {
		out = l.Count(n, unit[1])
	}
	if parts["FREQ"] == "WEEKLY" && strings.Contains(parts["BYDAY"], ",") {
		var on []string
		for d := time.Monday; d <= time.Saturday+1; d++ {
			name := (d % 7).String()
			if slices.Contains(strings.Split(parts["BYDAY"], ","), strings.ToUpper(name[:2])) {
				on = append(on, l.T(name[:3]))
			}
		}
		out += ": " + strings.Join(on, ", ")
	}
	if n, _ := strconv.Atoi(parts["COUNT"]); n > 0 {
		out += ", " + l.Count(n, "%d time|%d times")
	}
	until, ends := (&ical.Component{}).Stamp(&ical.Property{Value: parts["UNTIL"]}, meetingZone(v, m))
	if !m.Last.IsZero() { // many clients set UNTIL to the day before the first omitted occurrence
		until.Time = m.Last
	}
	if ends {
		out += ", " + l.T("until %s", l.Date(until.In(meetingZone(v, m)), "2 January 2006"))
	}
	return out
}

// attend performs the action of a button on a message's card. Undo restores the previous response.
func (s *Webmail) attend(v *request, d *actionResult, id access.ID, says string) error {
	m, err := v.Mail.Message(v.Context(), id)
	if err != nil {
		return err
	}
	part := s.calendarPart(v, m)
	if part == nil {
		return errOutdatedCard
	}

	isOwn := part.owner == v.User.Mailbox
	switch {
	case says == keepTime:
		return s.declineProposal(v, d, part)
	case says == proposeTime:
		return s.startProposal(v, d, part)
	case says == applyResponse:
		return s.applyResponse(v, d, part)
	case !isOwn && says == addEvent:
		d.Message = v.Lang.T("Saved.")
		return s.actOnMeeting(v, part, calendars.Action{Kind: calendars.AdmitInvitation})
	case !isOwn && says == removeEvent:
		d.Message = v.Lang.T("Deleted.")
		return s.actOnMeeting(v, part, calendars.Action{Kind: calendars.RemoveEvent})
	case !isOwn:
		return s.answerCopy(v, d, part, says)
	}

	x := s.meeting(v, part)
	data := part.data
	if says == addEvent || says == removeEvent {
		return s.changeCalendar(v, d, x, data, says)
	}
	if x == nil || !x.Open {
		return &userError{http.StatusUnprocessableEntity, i18n.Text("You can no longer respond to this invitation.")}
	}
	before, err := s.d.Calendars.Reply(v.Context(), v.User, data, says, v.PostForm.Get("comment"))
	who := v.User
	d.N, d.undo = 1, func(ctx context.Context, _ access.Mail) error {
		_, err := s.d.Calendars.Reply(ctx, who, data, before, "")
		return err
	}
	return err
}

// changeCalendar adds the events of a message to the user's calendar, or removes them.
func (s *Webmail) changeCalendar(v *request, d *actionResult, meeting *schedule.Meeting, data []byte, action string) error {
	if meeting == nil || action == addEvent && !meeting.CanAdd || action == removeEvent && !meeting.CanRemove && !meeting.CanDelete {
		return errOutdatedCard
	}
	change := s.d.Calendars.ApplyMessage
	if action == removeEvent && meeting.CanDelete {
		change = s.d.Calendars.DeleteMessageEvents
	}
	events, undo, err := change(v.Context(), v.User, data)
	d.N, d.undo = events, func(ctx context.Context, _ access.Mail) error { return undo(ctx) }
	return err
}

var errOutdatedCard = &userError{http.StatusConflict, i18n.Text("This page is out of date. Reload it and try again.")}

// actOnMeeting performs an action in the calendar that a part concerns.
func (s *Webmail) actOnMeeting(v *request, part *calendarPart, action calendars.Action) error {
	action.Data = part.data
	err := s.d.Calendars.Act(v.Context(), v.User, part.owner, action)
	if status, text := calendar.ExplainActionError(err); text != "" {
		return &userError{status, text}
	}
	return err
}

// requireMeeting describes a part in relation to the calendar that it concerns, or returns an error for the user.
func (s *Webmail) requireMeeting(v *request, part *calendarPart) (meeting *schedule.Meeting, _ error) {
	if part.owner == v.User.Mailbox {
		meeting = s.meeting(v, part)
	} else {
		copied, err := s.readCopy(v, part)
		if err != nil {
			return nil, explainCopyError(err)
		}
		meeting = copied.Meeting
	}
	if meeting == nil {
		return nil, errOutdatedCard
	}
	return meeting, nil
}

// applyResponse records a guest's response that the calendar has not applied by itself.
func (s *Webmail) applyResponse(v *request, d *actionResult, part *calendarPart) error {
	meeting, err := s.requireMeeting(v, part)
	if err != nil {
		return err
	}

	if !meeting.CanApply {
		return errOutdatedCard
	}

	d.Message = v.Lang.T("Response saved.")
	return s.actOnMeeting(v, part, calendars.Action{Kind: calendars.ApplyResponse})
}
