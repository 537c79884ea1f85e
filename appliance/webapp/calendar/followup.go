package calendar

import (
	"net/http"
	"net/mail"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/users/references/binding"
	"posthouse/freebusy/ical"
)

// duplicateParam, added to the URL of an event's page, requests the form for a new event with the same details.
const duplicateParam = "duplicate"

// followUps are the links that start something new from an event. Each is "" if it does not apply.
type followUps struct {
	EmailURL, DuplicateURL string
	// InvitationURL searches for the message that has the event's files. Outlook sends them only as its parts.
	InvitationURL string
}

func (s *Pages) followUpsOf(v *visit, p *eventPage) (links followUps) {
	if p.Name == "" || p.Calendar.hides(p.object.Component, p.event) {
		return links
	}
	links.DuplicateURL = p.urlWith(duplicateParam, "yes") + "&" + url.Values{"back": {v.Form.Get("back")}}.Encode()

	files := p.object.Files()
	isInMessage := func(a *ical.Property) bool {
		return strings.HasPrefix(strings.ToLower(a.Value), "cid:") && files[a.ContentID()] == nil
	}
	if p.Calendar.Mine && slices.ContainsFunc(p.event.All("ATTACH"), isInMessage) {
		title, _, _ := strings.Cut(strings.TrimLeft(p.stored.Title, `"`), `"`)
		links.InvitationURL = "/webmail?find=" + url.QueryEscape(`in:anywhere has:attachment subject:"`+title+`"`)
	}

	var recipients []string
	for _, x := range p.addressees() {
		if !x.Room && !s.d.Same(x.Address, v.Who.Address) {
			recipients = append(recipients, x.Address)
		}
	}
	if len(recipients) > 0 {
		links.EmailURL = "/webmail/write?" + url.Values{"to": {strings.Join(recipients, ", ")}, "subject": {p.stored.Title}}.Encode()
	}
	return links
}

// addressees returns the stored event's organizer, guests and rooms that can receive mail.
func (p *eventPage) addressees() (list []Somebody) {
	organizer := Somebody{Address: ical.Address(p.event.Get("ORGANIZER"))}
	for _, x := range append([]Somebody{organizer}, p.stored.Guests...) {
		parsed, err := mail.ParseAddress(x.Address)
		if err == nil && parsed.Address == x.Address && !binding.IsPlaceholder(x.Address) {
			list = append(list, x)
		}
	}
	return list
}

// duplicate shows the form for a new event with the details of the opened occurrence. It stores nothing.
func (s *Pages) duplicate(v *visit, original *eventPage) error {
	if original.Calendar.hides(original.object.Component, original.event) {
		return &refusal{http.StatusForbidden, privateItemText}
	}

	v.Form = url.Values{
		"in":            {original.Calendar.ID},
		"back":          {v.Form.Get("back")},
		"reminder-list": {"yes"},
		"reminder":      original.Reminders,
	}
	for _, x := range original.addressees() {
		v.Form.Add("guest", x.Address)
	}
	p, err := s.open(v)
	if err != nil {
		return err
	}

	p.details = details{
		Title:     original.Title,
		Place:     original.TypedPlace(),
		Note:      original.Note,
		CallLink:  original.CallLink,
		Interval:  original.Interval,
		AllDay:    original.AllDay,
		Private:   original.Private,
		Free:      original.Free,
		Colour:    original.Colour,
		Optional:  original.Optional,
		Reminders: p.submittedReminders(v),
	}
	for _, a := range original.Attachments {
		a.URL = ""
		p.Attachments = append(p.Attachments, a)
	}
	p.Chosen = true
	p.fields()
	return s.form(v, http.StatusOK, p)
}
