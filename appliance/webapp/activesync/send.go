package activesync

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/mail"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
)

// sendMail performs SendMail, SmartReply and SmartForward. Success is an empty response.
func (r *request) sendMail() (*wbxml.Node, error) {
	if r.body.Text("ClientId") == "" {
		return nil, invalidXML
	}
	raw := r.body.Open("Mime")
	if raw.Size() == 0 {
		return nil, invalidMIME
	}
	envelope, err := mime.ReadEnvelope(raw, raw.Size())
	if err != nil {
		return nil, err
	}
	// A device that reuses a ClientId for another message must not lose that one.
	m := outbox.Message{DraftID: digest(r.deviceID, r.body.Text("ClientId"), envelope.Subject, formatAddresses(envelope.To)),
		Subject: envelope.Subject}
	if isSent, err := r.isInOutbox(m.DraftID); isSent || err != nil {
		return nil, err
	}

	text, err := r.spoolCompleted(raw, r.newMessageID(m.DraftID), envelope.MessageID == "")
	if errors.Is(err, compose.ErrHeaderTooLarge) {
		return nil, invalidMIME
	}
	if err != nil {
		return nil, err
	}

	choices := outbox.ClientOptions{OmitsCopy: !r.body.Has("SaveInSentItems")}
	if scheduled := schedulingPart(text); scheduled != nil && r.command != "SmartForward" {
		return nil, r.sendScheduling(scheduled, text, choices)
	}
	if r.command != "SendMail" {
		if text, err = r.addOriginal(&m, text); err != nil {
			return nil, err
		}
	}
	return nil, r.send(m, text, choices)
}

func (r *request) isInOutbox(draftID string) (bool, error) {
	s, err := r.d.Outbox.Status(r.who.Mailbox, draftID)
	return s.State != outbox.Unknown, err
}

// completeHeader adds a missing sender and date, and corrects Android's semicolons between recipients.
func (r *request) completeHeader(header []byte, messageID string, setsID bool) []byte {
	block, _, _ := bytes.Cut(mime.WithCRLF(header), []byte("\r\n\r\n"))
	block = slices.Concat(bytes.TrimRight(block, "\r\n"), []byte("\r\n"))
	sender := mail.Address{Name: r.who.Name, Address: r.who.Address}
	missing := map[string]string{"From": sender.String(), "Date": r.now.Format(time.RFC1123Z), "Message-ID": "<" + messageID + ">"}
	var out []byte
	for f := range mime.Fields(block) {
		if f.Is("Message-ID") && setsID {
			continue
		}
		if f.Is("To") || f.Is("Cc") || f.Is("Bcc") {
			replaceSemicolons(f.Value)
		}
		maps.DeleteFunc(missing, func(name, _ string) bool { return f.Is(name) })
		out = append(out, block[f.Start:f.End]...)
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		out = fmt.Appendf(out, "%s: %s\r\n", name, missing[name])
	}
	return append(out, "\r\n"...)
}

// replaceSemicolons turns those that neither are quoted nor end a group into commas.
func replaceSemicolons(list []byte) {
	var isQuoted, isInGroup bool
	for i := 0; i < len(list); i++ {
		switch c := list[i]; {
		case c == '\\':
			i++
		case c == '"':
			isQuoted = !isQuoted
		case isQuoted:
		case c == ':':
			isInGroup = true
		case c == ';' && isInGroup:
			isInGroup = false
		case c == ';':
			list[i] = ','
		}
	}
}

// addOriginal notes in m which message it answers or forwards. Unless the device has included that, it appends it as the
// webmail does.
func (r *request) addOriginal(m *outbox.Message, text *io.SectionReader) (*io.SectionReader, error) {
	isComplete := r.body.Has("ReplaceMime")
	stored, err := r.findMessage(cmp.Or(r.body.Text("Source", "LongId"), r.body.Text("Source", "ItemId")))
	if err != nil && isComplete {
		return text, nil
	}
	if err != nil {
		return nil, ifGone(err, itemNotFound) // the device then sends the whole message itself
	}
	if r.command == "SmartReply" {
		m.Answers = stored.Ref()
	} else {
		m.Forwards = []access.Ref{stored.Ref()}
	}
	if isComplete {
		return text, nil
	}
	original, err := compose.LoadOriginal(r.ctx, r.mail, stored.Ref())
	if err != nil {
		return nil, ifGone(err, itemNotFound)
	}
	own, err := compose.ParseClientMessage(text)
	if err != nil {
		return nil, invalidMIME
	}
	if err := r.reserveMemory(); err != nil {
		return nil, err
	}
	author := compose.Author{Identities: compose.Identities{{Address: r.who.Address}}, Language: r.h.Notify.Language(r.who.Mailbox),
		Zone: r.now.Location(), MaxMessageBytes: r.h.Company.MaxMessageBytes()}
	if r.command == "SmartReply" {
		own.Append(compose.Reply(author, original, false))
	} else {
		own.Append(compose.Forward(author, original))
	}
	text, err = r.spoolEncoded(own)
	if errors.Is(draftStatus(err), syncBadItem) {
		limit := apitypes.FormatSize(author.MaxMessageBytes)
		return nil, r.refuse(*m, fmt.Sprintf("This message is too large to send. The maximum size is %s.", limit))
	}
	return text, err
}

// send hands a message to the outbox. It takes the sender from the header, and the recipients too unless m has some.
func (r *request) send(m outbox.Message, text *io.SectionReader, choices outbox.ClientOptions) error {
	envelope, err := mime.ReadEnvelope(text, text.Size())
	if err != nil {
		return err
	}
	if len(envelope.From) == 0 {
		return invalidMIME
	}
	m.From = envelope.From[0].Mailbox + "@" + envelope.From[0].Host
	m.MessageID = envelope.MessageID
	m.Subject = envelope.Subject
	if m.To == nil {
		var invalid []string
		if m.To, invalid, err = compose.ParseRecipientsOf(text); err != nil {
			return invalidMIME
		}
		if len(invalid) > 0 {
			return r.refuse(m, fmt.Sprintf("“%s” is not a valid email address.", invalid[0]))
		}
	}
	err = r.d.Outbox.SendForClient(r.ctx, r.who, m, reopen(text), choices)
	refusal, isRefused := errors.AsType[*outbox.Refusal](err)
	switch {
	case !isRefused:
		return err
	case refusal.IsMomentary:
		return errBusy
	}
	return r.refuse(m, refusal.Text)
}

// refuse mails the user the reason, for which the protocol has no place.
func (r *request) refuse(m outbox.Message, reason string) error {
	if err := r.d.Outbox.ExplainRefusal(r.ctx, r.who, m, &outbox.Refusal{Text: reason}); err != nil {
		r.h.Log.Warn("cannot explain why a phone's message was refused", "user", r.who.Address, "err", err)
	}
	return submissionFailed
}
