package migration

import (
	"context"
	"embed"
	"errors"
	"net/http"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore/imapfetch"
	"posthouse/mesh"
)

//go:embed pages
var pages embed.FS

const (
	maxFormBytes = 16 << 10
	// A user may try maxAttempts passwords per attemptWindow, because servers block an address that sends many wrong ones.
	maxAttempts   = 10
	attemptWindow = time.Hour
)

// failureTexts tells users why their own import ended early, and what to do.
var failureTexts = map[string]string{
	apitypes.ImportLoginFailed: i18n.Text("The old server rejected the user name or password. Enter them again."),
	apitypes.ImportUnreachable: i18n.Text("The old server is unreachable. Try again later."),
	apitypes.ImportUntrusted:   i18n.Text("The old server’s certificate could not be verified. Contact your administrator."),
	apitypes.ImportMailboxFull: i18n.Text("Your mailbox is full. Ask your administrator to increase your quota, then start the import again."),
	apitypes.ImportInterrupted: i18n.Text("Your office’s server was restarted. Enter your password for the old server again to resume " +
		"the import."),
}

// userPage is the data of the page where users follow or start their own import.
type userPage struct {
	Host            string // the old server's host; empty if none is set
	DAVURL          string // where calendars and contacts come from; empty if they are not imported
	AcceptsPassword bool   // false for a provider that needs the application credential
	Login           string
	State           *apitypes.ImportState  // nil if no import was ever started
	Report          *apitypes.ImportReport // nil while there are no counts
	Error           string                 // why the form was rejected, or why the last import failed
	Details         string                 // technical error text from either server
}

// Running reports whether an import is running, in which case the page refreshes itself.
func (p userPage) Running() bool { return p.State != nil && p.State.Running }

// IsNightly reports whether an administrator's import repeats every night.
func (p userPage) IsNightly() bool { return p.State != nil && p.State.IsNightly }

// StartedByUser reports whether the last import counts as the user's own: it is not nightly, and it
// signed in with the user's password instead of a master account. Users may stop only such imports.
func (p userPage) StartedByUser() bool {
	return p.State != nil && p.State.MasterAccount == "" && !p.State.IsNightly
}

// IsInterrupted reports whether the last import was interrupted by a restart.
func (p userPage) IsInterrupted() bool {
	return p.State != nil && p.State.Reason == apitypes.ImportInterrupted
}

// IsCanceled reports whether the last import was stopped manually.
func (p userPage) IsCanceled() bool {
	return p.State != nil && p.State.Reason == apitypes.ImportCanceled
}

// LeftOut returns the number of items that were not imported.
func (p userPage) LeftOut() int { return len(p.Report.LeftOut) + p.Report.Omitted }

// DeletedFolder returns the name of the local folder to which the import moves messages that have since
// been deleted on the old server.
func (userPage) DeletedFolder() string { return imapfetch.DeletedFolder }

// setReport adds the user's most recent run.
func (p *userPage) setReport(l *i18n.Language, report apitypes.ImportReport) {
	state := report.State
	p.State, p.Login = &state, state.Login
	if report.AtSource != (apitypes.ImportCounts{}) || len(report.LeftOut) > 0 {
		p.Report = &report
	}
	switch text, isKnown := failureTexts[state.Reason]; {
	case state.Error == "" || p.Error != "" || p.IsCanceled():
	case state.Reason == apitypes.ImportDeletions:
		p.Error = l.T("Many items were deleted on the old server. They are kept here until your administrator decides whether to delete them.")
	case state.IsNightly: // the advice about passwords and restarting does not apply
		p.Error, p.Details = l.T("The last import was incomplete. It will be repeated automatically."), l.Translate(state.Error)
	case !p.AcceptsPassword:
		p.Error = l.Translate(state.Error)
	case state.Reason == apitypes.ImportInterrupted || state.Reason == apitypes.ImportMailboxFull:
		p.Error = l.T(text)
	case isKnown:
		p.Error, p.Details = l.T(text), l.Translate(state.Error)
	default:
		p.Error = l.T("Some messages could not be imported. Start the import again; no duplicates will be created.")
		p.Details = l.Translate(state.Error)
	}
}

// userRoutes returns the handlers of the page.
func (o *Importer) userRoutes() map[string]portal.Page {
	return map[string]portal.Page{
		"GET " + apitypes.MailImportPath:            o.showPage,
		"POST " + apitypes.MailImportPath + "/copy": o.startOwnImport,
		"POST " + apitypes.MailImportPath + "/stop": o.stopOwnImport,
	}
}

func (o *Importer) showPage(w http.ResponseWriter, r *http.Request, who portal.User) {
	problem := ""
	if r.URL.Query().Has(portal.NotSavedParam) {
		problem = i18n.FromRequest(r).T("The action was not completed. Try again.")
	}
	o.renderPage(w, r, who, http.StatusOK, problem)
}

func (o *Importer) renderPage(w http.ResponseWriter, r *http.Request, who portal.User, code int, problem string) {
	l, s := i18n.FromRequest(r), o.d.settings()
	_, host, _ := strings.Cut(s.From, "://")
	page := userPage{Host: host, DAVURL: s.DAVURL, AcceptsPassword: !s.needsApplication, Login: source(s.OldServer, who.Address).Login,
		Error: problem}
	if u, ok := o.d.Company.State().User(who.ID); ok {
		report, err := o.runner.report(u)
		if err != nil {
			o.d.Log.Error("could not read mail import progress", "user", who.Address, "err", err)
		}
		if page.Login = s.login(u); report.State.User != "" {
			page.setReport(l, report)
		}
	}
	if r.PostForm.Has("login") {
		page.Login = r.PostForm.Get("login")
	}
	if err := o.pages.Render(w, r, code, "mine.html", layout.Page{Title: l.T("Email import"), Section: "settings", User: who,
		Body: page}); err != nil {
		o.d.Log.Error("render page", "page", "mine", "err", err)
		http.Error(w, l.T("Something went wrong. Try again in a moment."), http.StatusInternalServerError)
	}
}

// startOwnImport imports the signed-in user's data from the server that an administrator has saved.
func (o *Importer) startOwnImport(w http.ResponseWriter, r *http.Request, who portal.User) {
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	l, s := i18n.FromRequest(r), o.d.server()
	err := errNoServer()
	switch {
	case s.From == "":
	case r.PostFormValue("password") == "":
		err = apitypes.Errorf(apitypes.Usage, "oldserver.mine", "Enter your password for the old server.")
	case !o.countAttempt(who.Mailbox):
		err = apitypes.Errorf(apitypes.Denied, "oldserver.tries", "Too many attempts. Try again in an hour.")
	default:
		err = o.runner.begin(r.Context(), apitypes.ImportRequest{User: who.Address, From: s.From, Fingerprint: s.Fingerprint,
			Login: strings.TrimSpace(r.PostFormValue("login")), Password: r.PostFormValue("password")})
	}
	if err == nil {
		http.Redirect(w, r, apitypes.MailImportPath, http.StatusSeeOther)
		return
	}
	text := l.T("Something went wrong. Try again in a moment.")
	if e, ok := errors.AsType[*apitypes.Error](err); ok {
		text = l.Render(e.TextPhrase())
	} else {
		o.d.Log.Warn("could not start mail import", "user", who.Address, "err", err)
	}
	o.renderPage(w, r, who, http.StatusUnprocessableEntity, text)
}

// stopOwnImport cancels an import that uses the user's own password. An administrator's import continues.
func (o *Importer) stopOwnImport(w http.ResponseWriter, r *http.Request, who portal.User) {
	ctx, cancel := context.WithTimeout(r.Context(), api.OfficeTimeout)
	defer cancel()
	o.runner.cancel(ctx, func(j *job) bool { return j.mailbox == who.Mailbox && j.usesOwnPassword() })
	http.Redirect(w, r, apitypes.MailImportPath, http.StatusSeeOther)
}

// countAttempt records an attempt to start an import, and reports whether it is within the limit.
func (o *Importer) countAttempt(m mesh.MailboxID) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := o.d.Now()
	if now.Sub(o.since) > attemptWindow {
		o.since, o.tries = now, map[mesh.MailboxID]int{}
	}
	o.tries[m]++
	return o.tries[m] <= maxAttempts
}
