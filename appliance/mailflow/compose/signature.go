package compose

const signatureSeparator = "-- " // RFC 3676 section 4.3

// Signature is what a user's messages end with.
type Signature struct {
	// Text is the signature as plain text, without a final line end. It is empty if the signature
	// has only images.
	Text string
	// HTML is the signature as a sanitized fragment with a single top-level element, or "" if it
	// has no formatting. Its images are data: URLs, which the editor uploads as inline images; a
	// saved draft never contains a data: URL.
	HTML string
}

// RichText returns the signature as HTML, whether it has formatting or not.
func (s Signature) RichText() string {
	if s.HTML != "" {
		return s.HTML
	}
	return RichText(s.Text)
}

// SignatureOf returns the signature for messages from an address.
func (a Author) SignatureOf(address string) Signature {
	identity, ok := a.Identities.Find(address)
	if !ok {
		identity = a.Identities[0]
	}
	s, ok := a.OwnSignatures[identity.Address]
	if !ok {
		return Signature{Text: a.Signature}
	}
	if a.IsPlain {
		s.HTML = ""
	}
	return s
}

// opening returns what precedes the earlier message: room to write, and the signature. The signature
// has no separator, because mail clients drop everything after one when they quote.
func (s Signature) opening() string {
	if s.Text == "" {
		return "\n\n"
	}
	return "\n\n" + s.Text + "\n\n"
}

// richOpening is like opening, as HTML.
func (s Signature) richOpening() string {
	if s.HTML == "" {
		return RichText(s.opening())
	}
	return RichText("\n\n") + s.HTML + RichText("\n")
}

// writeAbove sets the body of a draft to room to write, the signature and a text.
func (s Signature) writeAbove(d *Draft, text string) {
	if s.HTML == "" {
		d.Text = s.opening() + text
	} else {
		d.HTML = s.richOpening() + RichText(text)
	}
}

// writeBelow sets the body of a draft to a text and the signature.
func (s Signature) writeBelow(d *Draft, text string) {
	const separator = "\n\n" + signatureSeparator + "\n"
	switch {
	case s.HTML != "":
		d.HTML = RichText(text+separator) + s.HTML + RichText("\n") // the caret needs a line below a table
	case s.Text != "":
		d.Text = text + separator + s.Text + "\n"
	default:
		d.Text = text
	}
}
