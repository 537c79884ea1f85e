package preferences

import (
	"errors"
	"net/http"
	"net/url"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
)

type sendersBody struct {
	Allowed, Blocked       []string
	Notice, Error, BackURL string
	Input                  string
}

// ServeSenders serves the page that lists allowed and blocked senders.
func (p *Preferences) ServeSenders(w http.ResponseWriter, r *http.Request, user portal.User) {
	l, q := i18n.FromRequest(r), r.URL.Query()
	b := sendersBody{Error: undone(r, l.T(pressAgain))}
	if back, err := url.Parse(q.Get("back")); err == nil && back.Host == "" && back.Scheme == "" && back.Path == "/webmail" {
		b.BackURL = back.String()
	}
	if x := q.Get("who"); x != "" {
		switch rules.Opinion(q.Get("is")) {
		case rules.Allowed:
			b.Notice = l.T("Messages from %s will no longer be marked as spam.", x)
		case rules.Blocked:
			b.Notice = l.T("Messages from %s will be marked as spam.", x)
		default:
			b.Notice = l.T("Messages from %s will be filtered as usual.", x)
		}
	}
	p.sendersPage(w, r, user, http.StatusOK, b)
}

func (p *Preferences) sendersPage(w http.ResponseWriter, r *http.Request, who portal.User, code int, b sendersBody) {
	all, err := p.d.Settings.Rules().Senders(who.Mailbox)
	if errors.Is(err, rules.ErrUnreadable) {
		b.Error, err = i18n.FromRequest(r).T("Your sender list could not be read and is being ignored. Contact your administrator."), nil
	}
	if err != nil {
		p.failed(w, r, who, "cannot read user's sender list", err, "/me/senders")
		return
	}
	for _, x := range all {
		if x.Opinion == rules.Allowed {
			b.Allowed = append(b.Allowed, x.Who)
		} else {
			b.Blocked = append(b.Blocked, x.Who)
		}
	}
	p.render(w, r, code, "senders.html", layout.Page{Title: i18n.Text("Senders"), User: who, Body: b})
}

// sender parses an address or a domain as users type them.
func sender(typed string) (string, bool) {
	typed = strings.TrimSpace(typed)
	if _, address, ok := strings.Cut(typed, "<"); ok { // a display name precedes it
		typed = strings.TrimSuffix(address, ">")
	}
	domain := strings.TrimPrefix(strings.TrimPrefix(typed, "*"), "@")
	if _, err := mesh.ParseAddress("x@" + domain); err == nil && strings.Contains(domain, ".") {
		return strings.ToLower(domain), true
	}
	_, err := mesh.ParseAddress(typed)
	return strings.ToLower(typed), err == nil
}

// SetSender handles the form that adds a sender to the user's allowed or blocked senders, or takes
// the sender off those lists. If the form also identifies a message, that message is moved to Junk
// or back to the inbox accordingly.
func (p *Preferences) SetSender(w http.ResponseWriter, r *http.Request, user portal.User) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	l, typed, is := i18n.FromRequest(r), r.PostFormValue("who"), rules.Opinion(r.PostFormValue("is"))
	x, ok := sender(typed)
	switch {
	case !ok:
		p.sendersPage(w, r, user, http.StatusUnprocessableEntity,
			sendersBody{Input: typed, Error: l.T("Enter an address such as anna@example.net, or a domain such as example.net.")})
		return
	case is != "" && is != rules.Allowed && is != rules.Blocked:
		http.Error(w, "The form is incomplete.", http.StatusBadRequest)
		return
	}
	err := p.d.Settings.Rules().SetSender(r.Context(), user.Mailbox, x, is)
	if errors.Is(err, rules.ErrTooMany) {
		err = apitypes.Errorf(apitypes.Usage, "rules.senders",
			"The list can have at most %d senders. Remove one first, or list entire domains instead.", rules.MaxSenders)
	}
	if err == nil {
		err = p.put(r, user, is)
	}
	if err != nil {
		p.sendersPage(w, r, user, http.StatusUnprocessableEntity, sendersBody{Input: typed, Error: p.refusal(r, user, err)})
		return
	}
	q := url.Values{"who": {x}, "is": {string(is)}, "back": {r.PostFormValue("back")}}
	http.Redirect(w, r, "/me/senders?"+q.Encode(), http.StatusSeeOther)
}

// put moves the form's message to Junk, or from Junk to the inbox.
func (p *Preferences) put(r *http.Request, who portal.User, is rules.Opinion) error {
	id, err := access.ParseID(r.PostFormValue("id"))
	if err != nil || is == "" {
		return nil // there is none
	}
	mail, err := p.d.Mail.Open(r.Context(), who.ID, who.Mailbox)
	if err != nil {
		return err
	}
	ms, err := mail.Messages(r.Context(), []access.ID{id})
	if err != nil || len(ms) == 0 {
		return err
	}
	folders, err := mail.Folders(r.Context())
	if err != nil {
		return err
	}
	junk := false
	for _, f := range folders {
		junk = junk || f.Name == ms[0].Folder && f.Use == mailstore.Junk
	}
	switch {
	case is == rules.Blocked && !junk:
		_, err = mail.Move(r.Context(), []access.ID{id}, string(mailstore.Junk))
	case is == rules.Allowed && junk:
		_, err = mail.Move(r.Context(), []access.ID{id}, inbox)
	}
	return err
}
