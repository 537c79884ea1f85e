package compose

import "slices"

// Resend returns a draft for sending a sent message again. The draft has the same sender,
// recipients, body and files, stays in the same conversation, and gets no added signature. A body
// that is too long for the editor is attached instead.
func Resend(a Author, o *Original) Draft {
	from := a.Identities[0]
	if len(o.From) > 0 {
		if id, ok := a.Identities.Find(o.From[0].Address); ok {
			from = id
		}
	}
	d := Draft{From: from.Address, FromName: from.Name, To: FormatRecipients(o.To), Cc: FormatRecipients(o.Cc), Bcc: FormatRecipients(o.Bcc),
		Subject: o.Subject, References: trimReferences(slices.Clone(o.References)), Files: slices.Clone(o.Files)}
	if len(o.InReplyTo) > 0 {
		d.InReplyTo = o.InReplyTo[0]
	}
	switch {
	case o.IsTooLong:
		d.Files = slices.Concat(o.texts, d.Files)
	case HasFormatting(o.HTML):
		d.HTML = o.HTML
	default:
		d.Text = o.Text
	}
	if a.IsPlain {
		d.makePlain()
	}
	return d
}
