package calendar

import (
	"cmp"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/webapp/eventtext"
	"posthouse/freebusy/ical"
)

// popoverParam, added to the URL of an event's page, requests the content of its popover instead.
const popoverParam = "popover"

// visibleGuests is how many guests the popover lists before "Show more".
const visibleGuests = 6

// popover is the data of pages/popover.html: one date of an event, as far as the user may see it.
type popover struct {
	Title, When, CalendarName string
	PrivacyNote               string // why the event is read-only, or ""
	Recurrence                string
	Reminders                 []string
	Location, Description     template.HTML
	Call                      *eventtext.Call
	Attachments               []attachment
	FollowUps                 followUps
	Organizer                 Somebody // zero for an event without guests
	Sender                    string   // who has sent the invitation on behalf of the organizer, or ""
	Guests, MoreGuests        []popoverGuest
	Proposals                 []shownProposal
	Rooms                     []invited
	Copies                    []meetingCopy // nil unless the meeting is in several calendars
	GuestCount, AcceptedCount int
	Unbooked                  map[string][]string // see eventPage
	OnBehalfOf                string              // see eventPage

	IsSeries, IsCanceled, IsPrivate bool
	IsExternal                      bool // the organizer chose the name, so the address is shown too
	CanEdit, CanDelete              bool
	CanRemind                       bool       // the user is a guest and can set reminders on the event's page
	Scope                           scope      // that a response has by default
	Response                        string     // the user's PARTSTAT; "" if the user cannot respond
	PageURL                         string     // of the event's page; "" if that has nothing more to show
	ProposalURL                     string     // see eventPage
	Fields                          url.Values // identify the event in a form
}

// popoverGuest is a guest in the list of a popover.
type popoverGuest struct {
	invited
	IsOptional bool
}

// eventOrPopover serves an event's page or the content of its popover.
func (s *Pages) eventOrPopover(v *visit) error {
	if !v.Form.Has(popoverParam) || v.Form.Get("name") == "" {
		return s.event(v)
	}
	p, err := s.open(v)
	if err != nil {
		return err
	}
	content := s.newPopover(v, p)
	if content.Copies, err = s.requestedCopies(v); err != nil {
		return err
	}
	return s.pages.Render(v.ResponseWriter, v.Request, http.StatusOK, "popover.html", content)
}

func (s *Pages) newPopover(v *visit, p *eventPage) *popover {
	object, event := p.object.Component, p.event
	when := p.When
	if !p.AllDay && midnight(p.Start, 0).Equal(midnight(p.End, 0)) {
		when = strings.Replace(when, " – ", "\u00a0–\u2060\u00a0", 1) // keeps both times on one line
	}
	out := &popover{Title: v.Lang.T("Busy"), When: when, CalendarName: label(v.Lang, p.Calendar),
		PrivacyNote: p.Calendar.privateNote(v.Lang, object, event)}
	if p.Calendar.hides(object, event) {
		return out
	}
	out.Title = cmp.Or(event.Text("SUMMARY"), v.Lang.T("(no title)"))
	out.Location = eventtext.ParsePlain(event.Text("LOCATION")).HTML(v.Lang)
	out.Description = eventtext.Description(event).HTML(v.Lang)
	out.Attachments = p.Attachments
	out.FollowUps = s.followUpsOf(v, p)
	out.Recurrence = p.RecurrenceSummary()
	if p.Calendar.Write { // a reader is not reminded
		out.Reminders = p.ReminderTexts()
	}
	out.IsSeries, out.IsPrivate = p.Series, object.IsPrivate(event)
	out.IsCanceled = strings.EqualFold(event.Value("STATUS"), "CANCELLED")
	out.CanDelete = p.Calendar.canChange(object)
	out.CanEdit = out.CanDelete && p.May
	if !out.IsCanceled {
		out.Call = eventtext.FindCall(event)
		if out.CanDelete && !out.CanEdit {
			out.Response = p.Answer
			out.ProposalURL = p.ProposalURL()
		}
	}
	if organizer := event.Get("ORGANIZER"); ical.Address(organizer) != "" {
		out.Organizer = s.participant(v, p, organizer)
		out.IsExternal = out.Organizer.Name == organizer.Param("CN") && !slices.Contains(p.Everybody, out.Organizer)
		sender := &ical.Property{Value: organizer.Param("SENT-BY")} // RFC 5545 section 3.2.18
		if address := ical.Address(sender); address != "" && !s.d.Same(address, out.Organizer.Address) {
			out.Sender = s.participant(v, p, sender).Name
		}
	}
	out.Proposals = s.shownProposals(v, p)
	out.addParticipants(p.Invited, event)
	out.Unbooked, out.OnBehalfOf, out.Scope = p.Unbooked, p.OnBehalfOf(), p.Scope
	out.CanRemind = p.CanRemind && p.Calendar.Mine && !out.IsCanceled

	out.Fields = url.Values{"in": {p.Calendar.ID}, "name": {p.Name}, "back": {v.Form.Get("back")}}
	if !strings.HasPrefix(v.Form.Get("back"), Path+"?") {
		out.Fields.Set("back", at(view(v.Form.Get("view")), p.Start))
	}
	if p.Date != "" {
		out.Fields.Set("date", p.Date)
	}
	out.PageURL = Path + "/event?" + out.Fields.Encode()
	out.Fields.Set("tag", p.Tag)
	return out
}

func (p *popover) addParticipants(all []invited, event *ical.Component) {
	isOptional := map[string]bool{}
	for _, a := range event.All("ATTENDEE") {
		isOptional[ical.Address(a)] = strings.EqualFold(a.Param("ROLE"), "OPT-PARTICIPANT")
	}
	for _, x := range all {
		if x.Room {
			p.Rooms = append(p.Rooms, x)
			continue
		}
		if p.Guests = append(p.Guests, popoverGuest{x, isOptional[strings.ToLower(x.Address)]}); x.Good {
			p.AcceptedCount++
		}
	}
	if p.GuestCount = len(p.Guests); p.GuestCount > visibleGuests+1 {
		p.Guests, p.MoreGuests = p.Guests[:visibleGuests], p.Guests[visibleGuests:]
	}
}
