package calendar

import (
	"net/url"
	"strings"
	"unicode"

	"posthouse/appliance/webapp/eventtext"
	"posthouse/freebusy/ical"
)

const maxCallLinkBytes = 2000

// submittedCallLink returns the form's link for a video call, also if it is invalid. problem tells the user what to correct.
func (p *eventPage) submittedCallLink(form url.Values) (link, problem string) {
	link = strings.TrimSpace(form.Get("call"))
	if !form.Has("call") || link == p.stored.CallLink {
		return p.stored.CallLink, ""
	}
	if link == "" {
		return "", ""
	}

	complete := link
	if !strings.Contains(link, "://") {
		complete = "https://" + link
	}
	call := eventtext.ParseCall(complete)
	isOneWord := !strings.ContainsFunc(link, unicode.IsSpace) && !strings.ContainsAny(link, `<>"\`)
	isValid := isOneWord && call != nil && strings.Contains(call.Host, ".")
	if !isValid || len(link) > maxCallLinkBytes {
		return link, p.lang.T("Enter a video call link that starts with https://.")
	}
	return call.URL, ""
}

// applyCallLink writes the link of the video call to e, after its description. base is as in applyFields.
func (c *change) applyCallLink(e, base *ical.Component) {
	link := eventtext.CallLink(e)
	isShared := link == c.was.CallLink || base != nil && link == eventtext.CallLink(base)
	isChanged := isShared && c.was.CallLink != c.is.CallLink
	if isChanged {
		if link != "" {
			e.RemoveCalls()
		}
		link = c.is.CallLink
	}
	if link == "" {
		return
	}

	if isChanged {
		params := []ical.Param{{Name: "VALUE", Values: []string{"URI"}}, {Name: "FEATURE", Values: []string{"AUDIO", "VIDEO"}}}
		e.Add(&ical.Property{Name: "CONFERENCE", Params: params, Value: link}) // RFC 7986 section 5.11
	}

	// Outlook, Apple Calendar and Thunderbird do not show CONFERENCE.
	isRewritten := isChanged || c.was.Note != c.is.Note && e.Get("CONFERENCE") != nil
	if isRewritten && !strings.Contains(e.Text("DESCRIPTION"), link) {
		setText(e, "DESCRIPTION", strings.TrimSpace(formText(e, "DESCRIPTION")+"\n\n"+link))
	}
}
