package preferences

import (
	"net/http"
	"strings"

	"posthouse/appliance/mailflow/ruleform"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/rulejob"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rules"
)

// prefill returns the conditions of a new rule: those that the URL has in the form's fields, the mailing list
// of the message that it names, or else the sender that it names.
func (p *Preferences) prefill(r *http.Request, user portal.User) []ruleform.Choice {
	if form, _, _ := readRule(r.URL.Query()); len(form.If) > 0 {
		return form.If
	}
	if list := p.listOf(r, user); list != "" && len(list) <= rules.MaxText {
		return []ruleform.Choice{{Word: string(rules.List), Text: list}}
	}
	if from := r.URL.Query().Get("from"); from != "" {
		return []ruleform.Choice{{Word: string(rules.From), Text: from}}
	}
	return nil
}

// listOf returns the identifier of a message's mailing list, or "" if it has none or cannot be read. The
// angle brackets (RFC 2919 section 3) stay, so that a condition does not match longer identifiers.
func (p *Preferences) listOf(r *http.Request, user portal.User) string {
	ref, err := access.ParseRef(r.URL.Query().Get("message"))
	if err != nil || ref.ID.SharedNumber != 0 {
		return ""
	}
	mail, err := p.d.Mail.Open(r.Context(), user.ID, user.Mailbox)
	if err != nil {
		return ""
	}
	m, err := mail.Message(r.Context(), ref.ID)
	if err != nil {
		return ""
	}
	list := rulejob.ListID(m.Header)
	return list[max(0, strings.LastIndexByte(list, '<')):]
}
