package intake

import (
	"net/mail"
	"slices"

	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
)

// OnBehalfFunc returns the name and address of the user with the given login if that user may send on behalf of author, but
// not as author. Otherwise it returns nil.
type OnBehalfFunc func(login string, author mesh.Address) *mail.Address

// SetSender names the user in the Sender field (RFC 5322 section 3.6.2) if From has authors on whose behalf the user sends.
// It returns the header, without any other Sender field in that case, and those authors. onBehalf may be nil.
func SetSender(head []byte, login string, onBehalf OnBehalfFunc) ([]byte, []mesh.Address) {
	from, hasFrom := findFrom(head)
	if !hasFrom || onBehalf == nil {
		return head, nil
	}

	var sender *mail.Address
	var authors []mesh.Address
	list, _ := mime.ParseAddresses(from.Value, mime.MaxAddresses) // checkAuthors refuses a longer list
	for _, a := range list {
		author, err := mesh.ParseAddress(a.Mailbox + "@" + a.Host)
		if err != nil {
			continue
		}
		if user := onBehalf(login, author); user != nil {
			sender = user
			authors = append(authors, author)
		}
	}
	if sender == nil {
		return head, nil
	}

	// Directly before From, no line of the client's can continue the field.
	isSender := func(f *mime.Field) bool { return f.Is("Sender") }
	before := removeFields(head[:from.Start], isSender)
	after := removeFields(head[from.Start:], isSender)
	return slices.Concat(before, []byte("Sender: "+sender.String()+"\r\n"), after), authors
}

func findFrom(head []byte) (mime.Field, bool) {
	for f := range mime.Fields(head) {
		if f.Is("From") {
			return f, true
		}
	}
	return mime.Field{}, false
}

// returnToSender gives a message on behalf of a colleague the user's own envelope sender, so that delivery reports reach
// the user who has sent it.
func (in *Intake) returnToSender(env *transport.Envelope) {
	from, err := mesh.ParseAddress(env.From)
	if err != nil || in.d.OnBehalf == nil {
		return
	}
	if user := in.d.OnBehalf(env.Login, from); user != nil {
		env.From = user.Address
	}
}
