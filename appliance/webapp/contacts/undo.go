package contacts

import (
	"context"
	"net/http"

	"posthouse/appliance/core/i18n"
	"posthouse/mesh"
)

// undoBytes limits the data held for undoing, for all users together.
const undoBytes = 32 << 20

// done is an action that can be undone.
type done struct {
	Token string
	Text  i18n.Text // takes Name or, if that is "", N
	Name  string
	N     int

	mailbox mesh.MailboxID
	size    int
	back    func(context.Context) error
	lead    string // the page to show after undoing
}

// remember stores an action and assigns its token.
func (s *Contacts) remember(d *done) *done {
	d.Token = s.undo.Add(d.mailbox, d, d.size+1000) // with an allowance for the action itself
	return d
}

func (s *Contacts) undoAction(v *visit) error {
	v.Body = http.MaxBytesReader(v.ResponseWriter, v.Body, maxForm)
	d, _ := s.undo.Take(v.PostFormValue("did"), v.Who.Mailbox)
	if d == nil {
		return v.refuse(http.StatusGone, i18n.Text("This action can no longer be undone."))
	}
	if err := d.back(v.Context()); err != nil {
		return err
	}
	http.Redirect(v.ResponseWriter, v.Request, d.lead, http.StatusSeeOther)
	return nil
}
