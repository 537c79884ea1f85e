package activesync

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"strings"

	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/outbox"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/access"
)

// original is what the Source of a SmartReply or SmartForward adds to a device's message (MS-ASCMD section 2.2.3.173).
type original struct {
	quoted   compose.Draft   // the reply or forward that the webmail would start with
	calendar *ical.Component // a forwarded event, or nil
}

// loadOriginal reads the message or the event in Source.
func (r *request) loadOriginal() (o original, err error) {
	source := r.body.Find("Source")
	stored, err := r.findMessage(cmp.Or(source.Text("LongId"), source.Text("ItemId")))
	if errors.Is(ifGone(err, itemNotFound), itemNotFound) {
		return r.loadOriginalEvent(source)
	}
	if err != nil {
		return o, err
	}
	message, err := compose.LoadOriginal(r.ctx, r.mail, stored.Ref())
	if err != nil {
		return o, err
	}

	author := compose.Author{
		Identities:      compose.Identities{{Address: r.who.Address}},
		Language:        r.h.Notify.Language(r.who.Mailbox),
		Zone:            r.now.Location(),
		MaxMessageBytes: r.h.Company.MaxMessageBytes(),
	}
	if r.command == "SmartReply" {
		return original{quoted: compose.Reply(author, message, false)}, nil
	}
	return original{quoted: compose.Forward(author, message)}, nil
}

func (r *request) loadOriginalEvent(source *wbxml.Node) (o original, err error) {
	all, err := r.listFolders()
	if err != nil {
		return o, err
	}
	f := all.byID(source.Text("FolderId"))
	if f == nil || f.class != calendarClass {
		return o, itemNotFound
	}
	event, occurrence, err := r.openOccurrence(f, source.Text("ItemId"), source.Text("InstanceId"))
	if err != nil || r.command == "SmartReply" {
		return o, err
	}

	object, err := ical.Parse(event.Bytes())
	if err != nil {
		return o, err
	}
	events := []*ical.Component{occurrence}
	if occurrence.Get("RECURRENCE-ID") == nil { // a series includes its exceptions
		events = object.Events()
	}
	o.calendar = schedule.Forward(object, events, r.now)
	o.quoted.Subject = "Fwd: " + oneLine(occurrence.Text("SUMMARY"))
	return o, nil
}

// mark notes in m which message it answers or forwards.
func (o *original) mark(m *outbox.Message) {
	if o.quoted.IsForward {
		m.Forwards = []access.Ref{o.quoted.Original}
	} else {
		m.Answers = o.quoted.Original
	}
}

// threadFields returns the header fields that put a message into the original's thread (RFC 5322 section 3.6.4).
func (o *original) threadFields() map[string]string {
	fields := map[string]string{}
	if compose.IsValidID(o.quoted.InReplyTo) {
		fields["In-Reply-To"] = "<" + o.quoted.InReplyTo + ">"
	}
	if len(o.quoted.References) > 0 {
		fields["References"] = "<" + strings.Join(o.quoted.References, ">\r\n <") + ">"
	}
	return fields
}

// appendOriginal returns a device's message with the original, unless the device has included that.
func (r *request) appendOriginal(text *io.SectionReader, o original) (*io.SectionReader, error) {
	needsQuote := o.quoted.Original != access.Ref{} && !r.body.Has("ReplaceMime")
	needsEvent := o.calendar != nil && schedulingPart(text) == nil
	if !needsQuote && !needsEvent {
		return text, nil
	}

	own, err := compose.ParseClientMessage(text)
	if err != nil {
		return nil, invalidMIME
	}
	if err := r.reserveMemory(); err != nil {
		return nil, err
	}

	if r.body.Has("Forwardees") {
		own.Subject = cmp.Or(own.Subject, o.quoted.Subject)
	}
	if needsQuote {
		own.Append(o.quoted)
	} else {
		own.Uploads = append(own.Uploads, &compose.Upload{
			Name:    "invite.ics",
			Type:    "text/calendar; charset=utf-8; method=" + methodOf(o.calendar),
			Content: bytes.NewReader(o.calendar.Bytes()),
		})
	}
	return r.spoolEncoded(own)
}

// spoolForward returns the message of a SmartForward that has Forwardees and a Body instead of Mime (MS-ASCMD section 2.2.3.169).
func (r *request) spoolForward(messageID string) (*io.SectionReader, error) {
	var to []compose.Recipient
	for _, n := range r.body.Find("Forwardees").All("Forwardee") {
		to = append(to, compose.Recipient{Name: oneLine(n.Text("Name")), Address: oneLine(n.Text("Email"))})
	}

	d := compose.Draft{ID: messageID, From: r.who.Address, To: compose.FormatRecipients(to), Text: items.ReadText(r.body.Find("Body"))}
	setDraftFields(&d, r.body)
	return r.spoolEncoded(&compose.ClientMessage{Draft: d})
}
