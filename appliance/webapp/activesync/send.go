package activesync

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/mail"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore/mime"
)

// sendMail performs SendMail, SmartForward and SmartReply (MS-ASCMD sections 2.2.1.17, 2.2.1.19 and 2.2.1.20). Success is an empty
// response, also for a retry.
func (r *request) sendMail() (_ *wbxml.Node, err error) {
	clientID := r.body.Text("ClientId")
	if clientID == "" {
		return nil, invalidXML
	}
	attemptID := digest(r.deviceID, clientID, r.body.Find("Source").String())

	raw := r.body.Open("Mime")
	if raw.Size() == 0 && r.command == "SmartForward" && r.body.Has("Forwardees") {
		if raw, err = r.spoolForward(r.newMessageID(attemptID)); err != nil {
			return nil, r.refuseIfTooLarge(outbox.Message{DraftID: attemptID}, err)
		}
	}
	if raw.Size() == 0 {
		return nil, invalidMIME
	}

	m, err := identify(raw, attemptID)
	if errors.Is(err, compose.ErrHeaderTooLarge) {
		return nil, invalidMIME
	}
	if err != nil {
		return nil, err
	}
	envelope, err := mime.ReadEnvelope(raw, raw.Size())
	if err != nil {
		return nil, err
	}
	olderID := digest(r.deviceID, clientID, envelope.Subject, formatAddresses(envelope.To)) // the DraftID in release 1.4
	if isRetry, err := r.isRetry(m, olderID); isRetry || err != nil {
		return nil, err
	}
	return nil, r.refuseIfTooLarge(m, r.completeAndSend(m, raw))
}

// completeAndSend adds what devices leave to the server, and sends the message.
func (r *request) completeAndSend(m outbox.Message, raw *io.SectionReader) (err error) {
	var o original
	if r.command != "SendMail" {
		o, err = r.loadOriginal()
		// The original is often gone by the time that a device mails its response to an invitation.
		if err != nil && !r.body.Has("ReplaceMime") && schedulingPart(raw) == nil {
			return ifGone(err, itemNotFound) // the device then sends the whole message itself
		}
		o.mark(&m)
	}

	fields := o.threadFields()
	if m.MessageID == "" {
		fields[messageIDField] = "<" + r.newMessageID(m.DraftID) + ">"
	}
	text, err := r.spoolCompleted(reopen(raw), fields)
	if err != nil {
		return err
	}

	// A request with Forwardees cannot have SaveInSentItems.
	choices := outbox.ClientOptions{OmitsCopy: !r.body.Has("SaveInSentItems") && !r.body.Has("Forwardees")}
	if scheduled := schedulingPart(text); scheduled != nil && r.command != "SmartForward" {
		return r.sendScheduling(m, scheduled, text, choices)
	}

	if text, err = r.appendOriginal(text, o); err != nil {
		return err
	}
	if isSent, err := r.isInSent(text); isSent || err != nil {
		return err
	}
	return r.send(m, text, choices)
}

const messageIDField = "Message-ID"

// completeHeader adds the sender's name, the date and the given fields where they are missing, and corrects Android's semicolons
// between recipients. A given Message-ID replaces the device's.
func (r *request) completeHeader(header []byte, fields map[string]string) []byte {
	block, _, _ := bytes.Cut(mime.WithCRLF(header), []byte("\r\n\r\n"))
	block = slices.Concat(bytes.TrimRight(block, "\r\n"), []byte("\r\n"))
	missing := map[string]string{"From": r.formatSender(r.who.Address), "Date": r.now.Format(time.RFC1123Z)}
	maps.Copy(missing, fields)

	var out []byte
	for f := range mime.Fields(block) {
		line := block[f.Start:f.End]
		switch {
		case f.Is(messageIDField) && fields[messageIDField] != "":
			continue
		case isRecipientField(f):
			replaceSemicolons(f.Value)
		case f.Is("From") && missing["From"] != "":
			if address := namelessAddress(f.Value); address != "" {
				line = []byte("From: " + r.formatSender(address) + "\r\n")
			}
		}
		maps.DeleteFunc(missing, func(name, _ string) bool { return f.Is(name) })
		out = append(out, line...)
	}

	for _, name := range slices.Sorted(maps.Keys(missing)) {
		out = fmt.Appendf(out, "%s: %s\r\n", name, missing[name])
	}
	return append(out, "\r\n"...)
}

func isRecipientField(f mime.Field) bool { return f.Is("To") || f.Is("Cc") || f.Is("Bcc") }

// namelessAddress returns the only address in a field if it has no name but itself, and otherwise "".
func namelessAddress(value []byte) string {
	a, err := mail.ParseAddress(strings.ReplaceAll(string(value), "\r\n", ""))
	if err != nil || a.Name != "" && !strings.EqualFold(a.Name, a.Address) {
		return ""
	}
	return a.Address
}

func (r *request) formatSender(address string) string {
	sender := mail.Address{Name: r.d.Webmail.SenderName(r.who, address), Address: address}
	return sender.String()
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

// send hands a message to the outbox. It takes the sender from the header, and the recipients too unless m has some. The outbox
// checks that the user may use that sender.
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
		if m.To, err = r.recipientsOf(m, text); err != nil {
			return err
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

// recipientsOf returns the recipients in the header of m, or refuses m if one is invalid.
func (r *request) recipientsOf(m outbox.Message, text *io.SectionReader) ([]string, error) {
	recipients, invalid, err := compose.ParseRecipientsOf(text)
	if err != nil {
		return nil, invalidMIME
	}
	if len(invalid) > 0 {
		return nil, r.refuse(m, fmt.Sprintf("“%s” is not a valid email address.", invalid[0]))
	}
	return recipients, nil
}

// refuseIfTooLarge refuses m if err means that it exceeds a limit. It returns any other error unchanged.
func (r *request) refuseIfTooLarge(m outbox.Message, err error) error {
	if errors.Is(draftStatus(err), syncBadItem) {
		return r.refuseSize(m, r.h.Company.MaxMessageBytes())
	}
	return err
}

func (r *request) refuseSize(m outbox.Message, maxBytes int64) error {
	return r.refuse(m, fmt.Sprintf("This message is too large to send. The maximum size is %s.", apitypes.FormatSize(maxBytes)))
}

// refuse mails the user the reason, for which the protocol has no place.
func (r *request) refuse(m outbox.Message, reason string) error {
	m.Revision = 0 // all attempts share one notice
	if err := r.d.Outbox.ExplainRefusal(r.ctx, r.who, m, &outbox.Refusal{Text: reason}); err != nil {
		r.h.Log.Warn("cannot explain why a phone's message was refused", "user", r.who.Address, "err", err)
	}
	return submissionFailed
}
