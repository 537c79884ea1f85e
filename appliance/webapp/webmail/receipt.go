package webmail

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/transport/plainmail"
)

// Read receipts (RFC 8098) are sent only by the button on a message. No setting sends them automatically.

const (
	// receiptAnsweredFlag tells all mail clients that the receipt was sent or refused (RFC 3503).
	receiptAnsweredFlag mailstore.Flag = "$MDNSent"
	// maxReceiptAge keeps the question off imported mail, whose old server may not have recorded the answer.
	maxReceiptAge = 30 * 24 * time.Hour
)

// receiptAddress returns the address for which m requests a read receipt, or "" if the user is not asked. A request with several
// addresses gets a receipt for the first one only, so that one click cannot mail many strangers.
func (s *Webmail) receiptAddress(v *request, p *readPage, m *access.Message) string {
	field := m.Field(compose.ReceiptField)
	isReport := strings.HasPrefix(strings.ToLower(m.Field("Content-Type")), "multipart/report")
	isSettled := m.HasFlag(receiptAnsweredFlag) || v.Now.Sub(m.Received) > maxReceiptAge
	if field == "" || isReport || isSettled {
		return ""
	}

	// A receipt would tell a spammer that the address is in use, or speak for the owner of a shared folder.
	folder := s.folderTraits(v, p, m.Folder)
	mayAnswer := !folder.IsJunk && !folder.IsReadOnly && !folder.IsPartial
	if !mayAnswer || s.isOutgoing(p, m) {
		return ""
	}

	for _, r := range compose.ParseRecipients(field) {
		if r.IsValid() {
			return r.Address
		}
	}
	return ""
}

// answerReceiptRequest sends or refuses the read receipt for the requested message.
func (s *Webmail) answerReceiptRequest(v *request, back string, isSent bool) error {
	m, err := requestedMessage(v)
	if err != nil {
		return err
	}
	folders, err := v.Mail.Folders(v.Context())
	if err != nil {
		return err
	}
	p := &readPage{user: s.identity(v)}
	p.indexFolders(v, folders)
	to := s.receiptAddress(v, p, m)
	if to == "" { // another tab or mail client has answered
		return s.redirect(v, back, "")
	}

	// The flag comes first, so that a crash cannot lead to a second receipt.
	ids := []access.ID{m.ID}
	if err := v.Mail.SetFlags(v.Context(), ids, mailstore.FlagsAdd, receiptAnsweredFlag); err != nil {
		return err
	}
	if !isSent {
		return s.redirect(v, back, "")
	}

	err = s.sendReceipt(v, m, s.receiptSender(v, p, m), to)
	if message, _ := s.explainSendError(v, err); message != "" {
		err = &userError{http.StatusUnprocessableEntity, message}
	}
	if err != nil {
		return errors.Join(err, v.Mail.SetFlags(context.WithoutCancel(v.Context()), ids, mailstore.FlagsRemove, receiptAnsweredFlag))
	}
	return s.redirectWithNotice(v, back, v.Lang.T("Read receipt sent."))
}

// receiptSender returns the address that m was sent to if possible, so that the receipt reveals no other.
func (s *Webmail) receiptSender(v *request, p *readPage, m *access.Message) string {
	if box := s.sharedMailbox(v.User, m.ID.SharedNumber); box != nil {
		return box.Address
	}
	for _, a := range slices.Concat(m.Envelope.To, m.Envelope.Cc) {
		if p.user.owns(email(a)) {
			return email(a)
		}
	}
	return v.User.Address
}

func (s *Webmail) sendReceipt(v *request, m *access.Message, from, to string) error {
	identity, _ := s.identities(v.User).Find(from)
	subject := cmp.Or(m.Envelope.Subject, v.Lang.T("(no subject)"))
	receipt := plainmail.Message{
		FromName: identity.Name,
		From:     from,
		To:       to,
		Subject:  v.Lang.T("Read: %s", subject),
		ID:       compose.NewID(from),
		Date:     v.Now,
		Text:     v.Lang.T("Your message “%s” was opened by %s.", subject, from) + "\n",
	}

	report := fmt.Sprintf("Reporting-UA: Posthouse\r\nFinal-Recipient: rfc822;%s\r\n", from)
	if id := m.Envelope.MessageID; compose.IsValidID(id) {
		receipt.Fields = []plainmail.Field{{Name: "In-Reply-To", Value: "<" + id + ">"}, {Name: "References", Value: "<" + id + ">"}}
		report += "Original-Message-ID: <" + id + ">\r\n"
	}
	report += "Disposition: manual-action/MDN-sent-manually; displayed\r\n"

	const boundary = "=_receipt" // quoted-printable text cannot contain it
	const version = "\r\nMIME-Version: 1.0\r\n"
	header, textPart, _ := bytes.Cut(receipt.Bytes(), []byte(version))
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s%sContent-Type: multipart/report; report-type=disposition-notification; boundary=%q\r\n", header, version, boundary)
	fmt.Fprintf(&b, "\r\n--%s\r\n%s", boundary, textPart)
	fmt.Fprintf(&b, "\r\n--%s\r\nContent-Type: message/disposition-notification\r\n\r\n%s", boundary, report)
	fmt.Fprintf(&b, "\r\n--%s--\r\n", boundary)

	envelope := outbox.Message{DraftID: "receipt-" + messageKey(m), From: from, To: []string{to}, HasNullSender: true}
	_, err := s.d.Outbox.SendNow(v.Context(), v.User, envelope, &b)
	return err
}
