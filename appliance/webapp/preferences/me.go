package preferences

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/passwords"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/webapp/mailsettings"
)

const maxForm = 64 << 10 // bytes

// confirmations holds the confirmations after a change, by the value of the URL's parameter.
var confirmations = map[string]i18n.Text{
	"vacation": i18n.Text("Your automatic reply is on."), "novacation": i18n.Text("Your automatic reply is off."),
	"forward": i18n.Text("Forwarding is on."), "noforward": i18n.Text("Forwarding is off."),
	"invitations":   i18n.Text("You will also receive invitations from colleagues by email."),
	"noinvitations": i18n.Text("Invitations from colleagues will appear only in your calendar."),
	"hours":         i18n.Text("Working hours saved."),
	"signature":     i18n.Text("Signature saved."),
	"numbers":       i18n.Text("Phone numbers saved. Colleagues can see them in Contacts."),
	"display":       i18n.Text("Display settings saved."),
	"removed":       i18n.Text("Device removed."),
}

// refusals lists the English errors of the operations behind the page's forms, which the command line shows too.
var refusals = []i18n.Text{
	i18n.Text("%s is not a valid email address."), i18n.Text("No recipient was found with the address %s."), i18n.Text("%s is in the past."),
	i18n.Text("The end date is before the start date."), i18n.Text("You can have at most %s rules."),
	i18n.Text("Your rules can forward messages to at most %s addresses."), i18n.Text("You cannot forward messages to your own address."),
	i18n.Text("The list can have at most %s senders. Remove one first, or list entire domains instead."),
	i18n.Text("Mail to %s leaves the company, and the company forbids external forwarding. Choose an internal address."),
	i18n.Text("The message is not in quarantine."), i18n.Text("%s is not a valid phone number."),
	i18n.Text("The current password is incorrect."), i18n.Text("The password must be at least %s characters long."),
	i18n.Text("This password is too easy to guess. Try a few unrelated words."),
	i18n.Text("This is a password hash. Enter the password itself."),
}

// TranslateError translates the English error message of an API operation into the language l. A
// message that has no translation is returned unchanged.
func TranslateError(l *i18n.Language, text string) string {
	for _, known := range refusals {
		before, after, open := strings.Cut(known, "%s")
		if !open {
			continue
		}
		if rest, ok := strings.CutPrefix(text, before); ok {
			if what, ok := strings.CutSuffix(rest, after); ok {
				return l.T(known, what)
			}
		}
	}
	return l.T(text)
}

// undone returns the given text if a form was not processed because the user had to sign in or the home office was unreachable.
// Otherwise it returns "".
func undone(r *http.Request, says string) string {
	if !r.URL.Query().Has(portal.NotSavedParam) {
		return ""
	}
	return says
}

const pressAgain = i18n.Text("The action was not completed. Try again.")

type mineBody struct {
	Tab  tab
	Tabs []tab
	devicesBody
	i18n.Formats
	apitypes.MailRules                                // as typed, when it was refused
	Reply                      mailsettings.AutoReply // as typed, when it was refused
	HasAutoReply, IsForwarding bool
	KeepsCopy                  bool         // the state of the forwarding form's checkbox
	DeletedForwardTo           string       // the forwarding address, if its owner was deleted
	AutoReplyStartNotice       string       // set if the automatic reply starts in the future
	Numbers                    PhoneNumbers // as entered, if they were rejected
	CanImport                  bool         // users can import mail from the company's previous server
	HasLists                   bool         // the company has a mailing list
	Notice, Error              string
	Language                   string // code of the chosen language, or ""
	Languages                  []*i18n.Language
	Rules                      []ruleLine
	SenderCount                int // number of allowed and blocked senders
	LinkCount                  int // number of public calendar links
	AppPasswords               []credentials.AppPassword
	// External lists the external addresses in the forwarding and the rules. Unconfirmed has those that a password reset has paused.
	External, Unconfirmed []string
	// OwnSignatures replace the default signature, by address.
	OwnSignatures map[string]compose.Signature
	Hours         hoursForm
	OutageURL     string // see autoconfig.Servers
	usage
}

// ServeSettings serves the five Settings pages.
func (p *Preferences) ServeSettings(w http.ResponseWriter, r *http.Request, user portal.User) {
	if r.URL.Query().Has("signature") {
		p.d.Signatures.ServePage(w, r, user)
		return
	}
	if r.URL.Query().Has(assistantParam) {
		p.serveAssistants(w, r, user)
		return
	}
	if r.URL.Query().Has("outlook") {
		autoconfig.WriteOutlookSettings(w, p.d.Autoconfig.OwnServers(user.Address), user.Address)
		return
	}
	if r.URL.Query().Has("profile") {
		autoconfig.WriteProfile(w, p.d.Autoconfig.OwnServers(user.Address).ForRequest(r), user.Address, "")
		return
	}
	p.mine(w, r, user, http.StatusOK, undone(r, i18n.FromRequest(r).T(pressAgain)))
}

func (p *Preferences) mine(w http.ResponseWriter, r *http.Request, who portal.User, code int, wrong string) {
	l := i18n.FromRequest(r)
	rules, err := p.d.Settings.Show(r.Context(), who.Address)
	reply, replyErr := p.d.Settings.AutoReply(who)
	if err := errors.Join(err, replyErr); err != nil {
		p.h.Log.Warn("cannot read user settings", "user", who.Address, "err", err)
		p.d.Errors.RenderUnavailable(w, r, l.T("This page cannot be shown right now."), "/me")
		return
	}
	b := mineBody{MailRules: rules, Reply: reply, HasAutoReply: reply.IsEnabled(), IsForwarding: rules.ForwardTo != "",
		Error: wrong, Language: chosen(r), Languages: i18n.All,
		Tab: tabOf(r), Tabs: tabs, Formats: l.Formats()}
	b.KeepsCopy = rules.KeepCopy || !b.IsForwarding
	b.External, b.Unconfirmed = p.d.Settings.ExternalForwarding(who)
	if u, ok := p.h.Company.State().User(who.ID); ok {
		b.AppPasswords = credentials.AppPasswordsOf(u)
	}
	b.CanImport = part.OldServerSetting.Get(p.h.Company.State()) != ""
	b.HasLists = slices.ContainsFunc(p.h.Company.State().Users(), accounts.IsList)
	if binding.IsPlaceholder(rules.ForwardTo) {
		b.DeletedForwardTo, b.ForwardTo = binding.Display(rules.ForwardTo), ""
	}
	word := r.URL.Query().Get("done")
	if done := confirmations[word]; done != "" && !(word == "forward" && rules.ForwardingBlocked) {
		b.Notice = l.T(done)
	}
	today := p.h.UserNow(who.Mailbox).Format(time.DateOnly)
	if day, err := time.Parse(time.DateOnly, reply.From); err == nil && b.HasAutoReply && reply.From > today {
		if b.AutoReplyStartNotice = l.T("Your automatic reply starts on %s.", l.Date(day, "Monday, 2 January")); word == "vacation" {
			b.Notice = b.AutoReplyStartNotice
		}
	}
	b.Numbers = p.phoneNumbers(who)
	b.OutageURL = p.d.Autoconfig.OwnServers(who.Address).OutageURL
	b.Hours = p.workingHoursForm(r, who)
	for name, to := range map[string]*string{
		"to": &b.ForwardTo, "signature": &b.Signature, "phone": &b.Numbers.Phone, "mobile": &b.Numbers.Mobile} {
		if r.PostForm.Has(name) {
			*to = r.PostForm.Get(name)
		}
	}
	if r.URL.Path == "/me/vacation" && r.PostForm.Has("text") {
		b.Reply = replyInForm(r)
	}
	if r.URL.Path == "/me/forward" && !r.PostForm.Has("paused") {
		b.KeepsCopy = r.PostForm.Has("keep")
	}
	if b.Rules, b.SenderCount, err = p.summarizeRules(r, who); err == nil {
		b.usage, _, err = p.usage(who)
	}
	if err != nil { // the rest of the page is still useful
		p.h.Log.Warn("cannot read mailbox rules or usage", "user", who.Address, "err", err)
	}
	if b.LinkCount, err = p.d.Calendars.CountLinks(who); err != nil {
		p.h.Log.Warn("cannot read calendar links", "user", who.Address, "err", err)
	}
	if b.OwnSignatures, err = p.d.Signatures.Own(who); err != nil {
		p.h.Log.Warn("cannot read signatures", "user", who.Address, "err", err)
	}
	if ShowsCredentials(r) {
		b.devicesBody = p.devices(r, who)
	}
	p.render(w, r, code, "me.html", layout.Page{Title: "Settings", User: who, Body: b})
}

// summarizeRules returns the page's summary of the rules and the sender lists.
func (p *Preferences) summarizeRules(r *http.Request, who portal.User) (lines []ruleLine, senders int, err error) {
	list, _, err := p.listed(who)
	if err != nil {
		return nil, 0, err
	}
	all, bad := p.d.Settings.Rules().Senders(who.Mailbox)
	lines, err = p.lines(r.Context(), i18n.FromRequest(r), who, list)
	return lines, len(all), errors.Join(bad, err)
}

// chosen returns the code of the user's chosen language, including a choice in this request.
func chosen(r *http.Request) string {
	if q := r.URL.Query(); q.Has(i18n.QueryParam) {
		return q.Get(i18n.QueryParam)
	}
	return i18n.SelectedCode(r)
}

// refusal explains an error in the user's language.
func (p *Preferences) refusal(r *http.Request, who portal.User, err error) string {
	if x, said := errors.AsType[*apitypes.Error](err); said {
		return TranslateError(i18n.FromRequest(r), x.Text)
	}
	p.h.Log.Warn("cannot change user settings", "user", who.Address, "err", err)
	return i18n.FromRequest(r).T("Something went wrong. Try again in a moment.")
}

// refuse shows the page with an error.
func (p *Preferences) refuse(w http.ResponseWriter, r *http.Request, who portal.User, err error) {
	code := http.StatusUnprocessableEntity
	if _, said := errors.AsType[*apitypes.Error](err); !said {
		code = http.StatusInternalServerError
	}
	p.mine(w, r, who, code, p.refusal(r, who, err))
}

func (p *Preferences) setRules(w http.ResponseWriter, r *http.Request, who portal.User, done string, c apitypes.MailRulesChange) {
	if err := p.d.Settings.ChangeOwnRules(r.Context(), who, c); err != nil {
		p.refuse(w, r, who, err)
		return
	}
	confirm(w, r, done)
}

// SetAutoReply changes the user's automatic reply.
func (p *Preferences) SetAutoReply(w http.ResponseWriter, r *http.Request, user portal.User) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	reply := replyInForm(r)
	done := "vacation"

	if r.PostForm.Has("end") {
		stored, err := p.d.Settings.AutoReply(user)
		if err != nil {
			p.refuse(w, r, user, err)
			return
		}
		if !r.PostForm.Has("text") { // otherwise what the user has typed is kept
			reply = stored
		}
		reply = reply.TurnedOff()
		done = "novacation"
	}

	if err := p.d.Settings.SetAutoReply(r.Context(), user, reply); err != nil {
		p.refuse(w, r, user, err)
		return
	}
	confirm(w, r, done)
}

func replyInForm(r *http.Request) mailsettings.AutoReply {
	reply := mailsettings.AutoReply{
		Text:         r.PostFormValue("text"),
		InternalText: r.PostFormValue("colleagues"),
		From:         r.PostFormValue("from"),
		Until:        r.PostFormValue("until"),
	}
	reply.Audience = mailsettings.AudienceInForm(r.PostForm)
	return reply
}

// SetForward changes the forwarding address, or confirms one that a password reset has paused.
func (p *Preferences) SetForward(w http.ResponseWriter, r *http.Request, user portal.User) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	if address := r.PostFormValue("paused"); address != "" {
		if err := p.d.Settings.ConfirmForwarding(r.Context(), user, address); err != nil {
			p.refuse(w, r, user, err)
		} else {
			confirm(w, r, "forward")
		}
		return
	}
	to, keep, done := strings.TrimSpace(r.PostFormValue("to")), r.PostFormValue("keep") != "", "forward"
	if r.PostForm.Has("end") {
		to, keep, done = "", false, "noforward"
	} else if to == "" {
		p.refuse(w, r, user, apitypes.Errorf(apitypes.Usage, "rules.forward", i18n.Text("Enter a forwarding address.")))
		return
	}
	p.setRules(w, r, user, done, apitypes.MailRulesChange{ForwardTo: &to, KeepCopy: &keep})
}

// SetInvitations sets whether invitations from colleagues are also delivered by email.
func (p *Preferences) SetInvitations(w http.ResponseWriter, r *http.Request, user portal.User) {
	if r.URL.Query().Has("hours") {
		p.SetWorkingHours(w, r, user)
		return
	}
	if r.URL.Query().Has(assistantParam) {
		p.setAssistant(w, r, user)
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	only, done := r.PostFormValue("mail") == "", "invitations"
	if only {
		done = "noinvitations"
	}
	p.setRules(w, r, user, done, apitypes.MailRulesChange{CalendarOnly: &only})
}

// SetSignature changes the user's default signature or, if the URL query names an address, the
// signature for that address.
func (p *Preferences) SetSignature(w http.ResponseWriter, r *http.Request, user portal.User) {
	if r.URL.Query().Has("signature") {
		p.d.Signatures.HandleForm(w, r, user)
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	text := r.PostFormValue("signature")
	p.setRules(w, r, user, "signature", apitypes.MailRulesChange{Signature: &text})
}

// SetPassword changes the user's password, which ends all of the user's sessions. It also ends what a thief of the old
// password may have set up, unless the form keeps it: app passwords, external forwarding and public calendar links.
func (p *Preferences) SetPassword(w http.ResponseWriter, r *http.Request, user portal.User) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	password := r.PostFormValue("new")
	if password != r.PostFormValue("again") {
		p.refuse(w, r, user, apitypes.Errorf(apitypes.Usage, "user.password", i18n.Text("The new passwords do not match.")))
		return
	}
	if err := p.changePassword(r, user, r.PostFormValue("old"), password); err != nil {
		p.refuse(w, r, user, err)
		return
	}
	var result struct{ LinksRevoked, LinksRemain, AccessRemains, NeedsAppPassword bool }
	if err := p.endOldAccess(r, user); err != nil {
		p.h.Log.Warn("cannot end app passwords or forwarding after a password change", "user", user.Address, "err", err)
		result.AccessRemains = true
	}
	result.NeedsAppPassword = p.d.Autoconfig.OwnServers(user.Address).NeedsAppPassword
	if r.PostForm.Has("revoke-links") {
		err := p.d.Calendars.RevokeLinks(r.Context(), user)
		if err != nil {
			p.h.Log.Warn("cannot revoke calendar links", "user", user.Address, "err", err)
		}
		result.LinksRevoked, result.LinksRemain = err == nil, err != nil
	}
	p.render(w, r, http.StatusOK, "password.html", layout.Page{Title: i18n.Text("New password"), User: user, Body: result})
}

// endOldAccess ends the app passwords and the external forwarding that the password form does not keep.
func (p *Preferences) endOldAccess(r *http.Request, who portal.User) error {
	ctx := context.WithoutCancel(r.Context())
	who.PasswordVersion++ // the user has just chosen the new password

	err := p.d.Accounts.RevokeAppPasswords(ctx, who.ID, r.PostForm["keep-app"])
	external, _ := p.d.Settings.ExternalForwarding(who)
	for _, address := range external {
		decide := p.d.Settings.EndForwarding
		if slices.Contains(r.PostForm["keep-forward"], address) {
			decide = p.d.Settings.ConfirmForwarding
		}
		err = errors.Join(err, decide(ctx, who, address))
	}
	return err
}

// changePassword verifies the old password, sets the new one, and notifies the user.
func (p *Preferences) changePassword(r *http.Request, who portal.User, old, password string) error {
	check := signin.Request{Name: who.Address, Password: old, Protocol: signin.PasswordCheck, From: portal.ClientAddr(r)}
	switch _, err := p.d.Logins.AuthenticateHTTP(r.Context(), check); {
	case errors.Is(err, portal.ErrBadCredentials), errors.Is(err, passwords.MainPasswordRequired):
		return apitypes.Errorf(apitypes.Denied, "login", "The current password is incorrect.")
	case err != nil:
		return err
	}
	ctx := context.WithoutCancel(r.Context()) // closing the connection must not suppress the message
	// A proposal that fails may still have reached the master. Only a refusal before it is certain.
	if err := p.h.Company.WaitUntilCaughtUp(ctx); err != nil {
		return apitypes.Errorf(apitypes.Unavailable, "mesh.no-master", i18n.Text("Your password was not changed, because the "+
			"company’s other offices are unreachable. Keep using your current password, and try again in a few minutes."))
	}
	_, err := p.d.Accounts.ChangeUser(ctx, apitypes.UserChange{Address: who.Address, Password: &password})
	if x, ok := errors.AsType[*apitypes.Error](err); ok && x.Code == "mesh.no-master" {
		return apitypes.Errorf(x.Kind, x.Code, i18n.Text("The change of your password could not be confirmed. "+
			"Try again in a few minutes. If your current password no longer works then, use the new one."))
	} else if err != nil {
		return err
	}
	l := p.h.Notify.Language(who.Mailbox)
	text := l.T("The password of %s was changed in Settings, from the IP address %s.", who.Address, check.From) + "\n\n" +
		l.T("If you did not change it, contact your administrator immediately.") + "\n"
	if err := p.h.Notify.Send(ctx, who.Address, l.T("Your password was changed"), text); err != nil {
		p.h.Log.Warn("cannot notify user of password change", "user", who.Address, "err", err)
	}
	return nil
}
