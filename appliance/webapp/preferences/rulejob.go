package preferences

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/rulejob"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rules"
)

// The pages for applying a rule to existing mail share their paths with the list of rules.
const (
	jobURL = "/me/rules?job=last"
	// jobWait is how long a form post waits for the job, so that a small folder needs no progress page.
	jobWait = time.Second
)

// jobBody is the data of rulejob.html: either the form that chooses a folder, or a job.
type jobBody struct {
	Rule  ruleLine
	Error string

	RulesHash    string
	Folders      []target
	ReplacesUndo bool // a new job ends the undo of the previous one

	Job    *rulejob.Job
	Source string // the title of the job's folder
}

// isInProgress reports whether a page shows a running job and must refresh itself.
func isInProgress(body any) bool {
	b, ok := body.(jobBody)
	return ok && b.Job != nil && b.Job.IsRunning
}

// appliesToExistingMail reports whether a rule has an action for messages that have already been delivered.
func appliesToExistingMail(r rules.Rule) bool {
	marks := r.Then.Read || r.Then.Flag || r.Then.Label != ""
	return isEditable(r) && (r.Then.Folder != "" || r.Then.Trash || marks)
}

// canApplyIn reports whether rules can be applied in a folder. Moving a scheduled message would cancel it.
func canApplyIn(f access.Folder) bool {
	return !f.NoSelect && f.Use != mailstore.Drafts && f.Name != outbox.ScheduledFolder
}

// serveFolderChoice serves the form that starts a job for the rule with the given index.
func (p *Preferences) serveFolderChoice(w http.ResponseWriter, r *http.Request, user portal.User, code int, index, problem string) {
	l, ctx := i18n.FromRequest(r), r.Context()
	list, _, listErr := p.listed(user)
	previous, jobErr := p.d.Settings.RuleJobs().Status(user.Mailbox)
	lines, linesErr := p.lines(ctx, l, user, list)
	folders, err := p.jobFolders(ctx, l, user)
	if err := errors.Join(listErr, jobErr, linesErr, err); err != nil {
		p.failed(w, r, user, "cannot read user's rules", err, "/me/rules")
		return
	}
	n, err := strconv.Atoi(index)
	if err != nil || n < 0 || n >= len(list) {
		p.rulesPage(w, r, user, http.StatusConflict, rulesBody{Error: l.T(changedMeanwhile)})
		return
	}
	p.renderJob(w, r, user, code, jobBody{Rule: lines[n], Error: problem, RulesHash: hashRules(list), Folders: folders,
		ReplacesUndo: previous != nil && previous.CanUndo()})
}

func (p *Preferences) jobFolders(ctx context.Context, l *i18n.Language, user portal.User) (out []target, err error) {
	mail, err := p.d.Mail.Open(ctx, user.ID, user.Mailbox)
	if err != nil {
		return nil, err
	}
	folders, err := mail.Folders(ctx)
	for _, f := range folders {
		if canApplyIn(f) {
			out = append(out, target{f.Name, l.FolderName(f.Name, string(f.Use))})
		}
	}
	return out, err
}

// serveJob serves the progress, the confirmation or the result of the user's job.
func (p *Preferences) serveJob(w http.ResponseWriter, r *http.Request, user portal.User, code int, problem string) {
	l := i18n.FromRequest(r)
	job, err := p.d.Settings.RuleJobs().Status(user.Mailbox)
	if err == nil && job == nil {
		p.rulesPage(w, r, user, code, rulesBody{Error: problem})
		return
	}
	var lines []ruleLine
	if err == nil {
		lines, err = p.lines(r.Context(), l, user, []rules.Rule{job.Rule})
	}
	if err != nil {
		p.failed(w, r, user, "cannot read the progress of a rule", err, jobURL)
		return
	}
	lines[0].MissingFolder = "" // the job follows a renamed folder, and reports a deleted one itself
	p.renderJob(w, r, user, code, jobBody{Rule: lines[0], Error: problem, Job: job,
		Source: l.FolderName(job.SourceName, string(job.SourceUse))})
}

func (p *Preferences) renderJob(w http.ResponseWriter, r *http.Request, user portal.User, code int, b jobBody) {
	p.render(w, r, code, "rulejob.html", layout.Page{Title: i18n.Text("Apply rule to existing messages"), User: user, Body: b})
}

// startJob handles the form of serveFolderChoice.
func (p *Preferences) startJob(w http.ResponseWriter, r *http.Request, user portal.User, n int, rule rules.Rule) {
	l, name := i18n.FromRequest(r), r.PostFormValue("folder")
	folders, err := p.jobFolders(r.Context(), l, user)
	if err == nil && !slices.ContainsFunc(folders, func(f target) bool { return f.Name == name }) {
		err = mailstore.ErrNoFolder
	}
	if err == nil {
		err = p.d.Settings.RuleJobs().Count(r.Context(), user.Mailbox, rule, name)
	}
	var problem string
	switch {
	case errors.Is(err, mailstore.ErrNoFolder):
		problem = l.T("This folder is no longer available. Choose another one.")
	case errors.Is(err, rulejob.ErrNoTarget):
		problem = l.T("The rule's folder no longer exists. Edit the rule and choose another one.")
	case errors.Is(err, rulejob.ErrNoAction):
		problem = l.T("This rule would not move or mark any message in this folder. Choose another folder or edit the rule.")
	default:
		p.showJobChange(w, r, user, err)
		return
	}
	p.serveFolderChoice(w, r, user, http.StatusUnprocessableEntity, strconv.Itoa(n), problem)
}

// changeJob handles the buttons of serveJob.
func (p *Preferences) changeJob(w http.ResponseWriter, r *http.Request, user portal.User) {
	jobs, ctx := p.d.Settings.RuleJobs(), r.Context()
	id, _ := strconv.ParseInt(r.PostFormValue("job"), 10, 64) // no job has the ID 0
	err := rulejob.ErrOutdated
	switch r.PostFormValue("do") {
	case "confirm":
		err = jobs.Apply(ctx, user.Mailbox, id)
	case "undo":
		err = jobs.Undo(ctx, user.Mailbox, id)
	case "stop":
		jobs.Stop(user.Mailbox)
		err = nil
	case "close":
		if err = jobs.Discard(ctx, user.Mailbox, id); err == nil {
			http.Redirect(w, r, "/me/rules", http.StatusSeeOther)
			return
		}
	}
	p.showJobChange(w, r, user, err)
}

// showJobChange responds to a form post that has changed the job, or has failed with err.
func (p *Preferences) showJobChange(w http.ResponseWriter, r *http.Request, user portal.User, err error) {
	switch l := i18n.FromRequest(r); {
	case errors.Is(err, rulejob.ErrRunning):
		p.serveJob(w, r, user, http.StatusConflict, l.T("A rule is already being applied. Wait for it to finish, or stop it."))
	case errors.Is(err, rulejob.ErrOutdated):
		p.serveJob(w, r, user, http.StatusConflict, l.T(pressAgain))
	case err != nil:
		p.failed(w, r, user, "cannot apply rule to existing messages", err, jobURL)
	default:
		ctx, cancel := context.WithTimeout(r.Context(), jobWait)
		defer cancel()
		p.d.Settings.RuleJobs().Wait(ctx, user.Mailbox)
		http.Redirect(w, r, jobURL, http.StatusSeeOther)
	}
}
