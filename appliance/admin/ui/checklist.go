package ui

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// firstStep is a checklist step with its texts and link.
type firstStep struct {
	apitypes.ChecklistStep
	Title, Text  string
	Button, Link string
	SkipLabel    string // label of the button that skips the step
	// ConfirmLabel is the label of the button that leads to the step's confirmation. It is set for steps that
	// cannot be skipped.
	ConfirmLabel string
}

// checklist holds the steps in their order.
type checklist []firstStep

func (s firstStep) isFinished() bool {
	return s.State == apitypes.StepDone || s.State == apitypes.StepSkipped
}

// Open returns the steps that remain.
func (c checklist) Open() []firstStep {
	return slices.DeleteFunc(slices.Clone(c), firstStep.isFinished)
}

// Finished returns the steps that are done or skipped, which the page folds away.
func (c checklist) Finished() []firstStep {
	return slices.DeleteFunc(slices.Clone(c), func(s firstStep) bool { return !s.isFinished() })
}

// stepTexts holds the texts of the steps, by name.
var stepTexts = map[string]firstStep{
	apitypes.StepInternet: {Title: "Connect to the Internet",
		Text:   "Check the line and the router, and exchange a test message with an address outside the company.",
		Button: "Connect§internet", Link: internetPath},
	apitypes.StepUsers: {Title: "Create user accounts",
		Text:   "Import a list or add users one at a time. Users are not affected until mail is routed here.",
		Button: "Add users", Link: "/people/import"},
	apitypes.StepOffice: {Title: "Add the next office",
		Text:   "Add an office before you create its users. Announce it here, and enter this office's host name on its server.",
		Button: "Add office", Link: addOfficePath},
	apitypes.StepElection: {Title: "Make an election possible",
		Text:   "With three master candidates, another office takes over if the master fails.",
		Button: "Choose a master candidate", Link: candidatePath},
	apitypes.StepProtect: {Title: "Protect the company",
		Text:   "Turn on the filter, replicas, backups and the archive before mail is routed here.",
		Button: "Choose protections", Link: protectPath},
	apitypes.StepLocal: {Title: "Let users connect to their own office",
		Text:   "With an entry in each office's local DNS, its users keep their mail while its line is cut.",
		Button: "Show the entries", Link: localDNSPath},
	apitypes.StepBackupKey: {Title: "Store the backup key safely",
		Text:         "Type the key back from its sheet. Backups cannot be restored without it.",
		ConfirmLabel: "Confirm the key", Button: "Replace lost key…", Link: "/backups"},
	apitypes.StepReplicas: {Title: "Keep a current copy at another office",
		Text:   "With replicas, the users of a lost office continue working at another one.",
		Button: "Set up replicas", Link: replicasPath},
	apitypes.StepCertificate: {Title: "Get a certificate that browsers and mail clients trust",
		Text:   "Without a trusted certificate, browsers and mail clients show a security warning for this server.",
		Button: "Set up certificate", Link: certificatePath},
	apitypes.StepDNS: {Title: "Publish the initial DNS records", Text: "The DNS page checks which records can be published now.",
		Button: "View records",
		Link:   "/domain/dns#now"},
	apitypes.StepMailImport: {Title: "Import mail from the old server",
		Text:   "Import mail for all users at once, or let users import their own.",
		Button: "Set up import", Link: oldMailPath},
	apitypes.StepCutover: {Title: "Cutover: route incoming mail to Posthouse", Text: "Start the cutover once all users have a mailbox.",
		Button: "View records",
		Link:   "/domain/dns#change"},
	apitypes.StepPasswords: {Title: "Have all users choose a password", Text: "Each user's welcome letter contains a password setup link.",
		Button: "View users",
		Link:   "/people?sort=state"},
	apitypes.StepFinalImport: {Title: "Import remaining mail from the old server",
		Text:   "Other mail servers can take a day or two to pick up the DNS change.",
		Button: "Import new mail", Link: oldMailPath, SkipLabel: i18n.Text("Mark as done")},
}

// firstSteps returns the checklist of a new company, or nil if no step is open.
func (s *Server) firstSteps(ctx context.Context) (out []firstStep, err error) {
	l := i18n.FromContext(ctx).WithOfficeNames(s.displayName)
	all, err := api.Checklist.Call(ctx, s.node)
	all = slices.DeleteFunc(all, func(x apitypes.ChecklistStep) bool { return x.PartOf != "" })
	if !slices.ContainsFunc(all, func(x apitypes.ChecklistStep) bool { return x.State == apitypes.StepOpen }) {
		return nil, err
	}
	for _, x := range all {
		step := stepTexts[x.Name]
		step.ChecklistStep, step.Text, step.SkipLabel = x, l.T(step.Text), cmp.Or(step.SkipLabel, i18n.Text("Skip"))
		if x.HasAddedOffice {
			step.SkipLabel = i18n.Text("No more offices")
		}
		if len(x.Offices) > 0 {
			step.Title = l.T("Add %s§offices", strings.Join(x.Offices, ", "))
		}
		step.Button = l.T(step.Button)
		switch {
		case x.Answer != nil:
			step.explain(l)
		case x.Users > 0:
			step.Text = l.Count(x.Users, "%d user has not chosen a password yet.|%d users have not chosen a password yet.") + " " + step.Text
		case x.TotalRecords > 0:
			step.Text = l.T("%d of %d records are correct.", x.ReadyRecords, x.TotalRecords) + " " + step.Text
		case x.State == apitypes.StepUnknown && (x.Name == apitypes.StepDNS || x.Name == apitypes.StepCutover):
			step.Text = l.T("The DNS lookup has not completed yet.") + " " + step.Text
		}
		out = append(out, step)
	}
	return out, err
}

// explain adds the answer that keeps a step open, and leads to its remedy.
func (step *firstStep) explain(l *i18n.Language) {
	office, effect := l.Office(step.AnswerOffice), l.Render(step.Answer.Phrase())
	if step.Name == apitypes.StepLocal {
		step.Text += " " + l.T("If the line of %s is cut: %s", office, effect)
	} else {
		step.Text += " " + l.T("If the machine at %s is destroyed: %s", office, effect)
	}

	if step.Answer.Remedy != nil {
		link := linkToRemedy(l, *step.Answer.Remedy)
		step.Button, step.Link = link.Label, link.URL
	}
}

// putAside hides a step that the company does not want, or shows it again.
func (s *Server) putAside(ctx context.Context, r *http.Request) (done, error) {
	c := apitypes.StepChange{Name: r.PostFormValue("name"), Reopen: r.PostFormValue("back") != ""}
	l := i18n.FromContext(ctx)
	d := done{Back: "/", Message: l.T("“%s” was skipped.", l.T(stepTexts[c.Name].Title))}
	switch {
	case c.Name == apitypes.StepFinalImport:
		d.Message = l.T("Step completed. Keep the old server running for a few more days, because some mail may still arrive there.")
	case c.Name == apitypes.StepBackupKey:
		return done{Back: protectPath, Message: l.T("Type the backup key from its sheet.")}, nil
	case c.Reopen:
		d.Message = l.T("“%s” is back on the checklist.", l.T(stepTexts[c.Name].Title))
	}
	return d, api.ChangeChecklistStep.Do(ctx, s.node, c)
}

// noteOffices saves the offices that a user list names, for the checklist step that adds them.
func (s *Server) noteOffices(ctx context.Context, plan apitypes.UserImportPlan) {
	c := apitypes.StepChange{Name: apitypes.StepOffice}
	for _, o := range plan.Offices {
		if o.Listed != "" {
			c.Offices = append(c.Offices, cmp.Or(o.Match, o.Listed))
		}
	}
	if c.Offices == nil || !api.IsAllowed(apitypes.ActorFromContext(ctx).Role, api.ChangeChecklistStep) {
		return
	}
	if err := api.ChangeChecklistStep.Do(ctx, s.node, c); err != nil {
		s.d.Log.Info("could not save the offices named in a user list", "err", err)
	}
}
