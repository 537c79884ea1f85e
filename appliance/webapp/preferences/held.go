package preferences

import (
	"net/http"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
)

type heldBody struct {
	Messages      []apitypes.QuarantinedMessage
	Unreachable   []string // offices that did not report their quarantine
	Notice, Error string
}

// SharedMailbox returns the address of the shared mailbox that a message is for, or "" if it is for the user.
func (heldBody) SharedMailbox(m apitypes.QuarantinedMessage) string {
	if !strings.Contains(m.ID, apitypes.SharedQuarantineSeparator) {
		return ""
	}
	return strings.Join(m.Recipients, ", ")
}

// ServeQuarantine serves the page that lists the messages for the user, and for the user's shared
// mailboxes, that were quarantined as spam.
func (p *Preferences) ServeQuarantine(w http.ResponseWriter, r *http.Request, user portal.User) {
	l := i18n.FromRequest(r)
	b := heldBody{Error: undone(r, l.T(pressAgain))}
	if done := r.URL.Query().Get("done"); done == "shared" {
		b.Notice = l.T("The message is being delivered to the shared mailbox.")
	} else if done != "" {
		b.Notice = l.T("The message is being delivered to your inbox.")
	}
	p.heldPage(w, r, user, http.StatusOK, b)
}

func (p *Preferences) heldPage(w http.ResponseWriter, r *http.Request, who portal.User, code int, b heldBody) {
	var err error
	if b.Messages, b.Unreachable, err = p.d.Quarantine.ListUserQuarantine(r.Context(), who.Mailbox, who.Address); err != nil {
		p.failed(w, r, who, "cannot list quarantined mail", err, "/me/held")
		return
	}
	p.render(w, r, code, "held.html", layout.Page{Title: i18n.Text("Quarantine"), User: who, Body: b})
}

// ReleaseQuarantined delivers a message that was quarantined as spam to the user or to a shared mailbox.
func (p *Preferences) ReleaseQuarantined(w http.ResponseWriter, r *http.Request, user portal.User) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	err := p.d.Quarantine.ReleaseForUser(r.Context(), user.Mailbox, user.Address, r.PostFormValue("at"), r.PostFormValue("id"))
	if err != nil {
		p.heldPage(w, r, user, http.StatusUnprocessableEntity, heldBody{Error: p.refusal(r, user, err)})
		return
	}
	done := "yes"
	if strings.Contains(r.PostFormValue("id"), apitypes.SharedQuarantineSeparator) {
		done = "shared"
	}
	http.Redirect(w, r, "/me/held?done="+done, http.StatusSeeOther)
}
