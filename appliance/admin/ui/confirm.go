package ui

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// A destructive action first shows its operation's confirmation. That page submits the original form again, with the answer in
// confirmField.

const (
	confirmField   = "confirm"
	successorField = "hand_over_to" // the answer to "Who takes over?"
	saidField      = "said"         // in the query of a page that shows the result of an action
	typedField     = "typed"        // in the query of a page whose form is refilled with the submitted values; see forms.js
)

// inquiry holds the state of an action's confirmation.
type inquiry struct {
	form   url.Values // the submitted form
	answer []string   // empty until the confirmation is answered
	person bool       // false for a script, which is not asked
	called func(office string) string
	done   string // the success message of the last accepted confirmation

	server    *Server
	successor string   // the user who takes over, as entered; may be empty
	handovers []string // sentences that report the completed handovers
}

// withFlag returns the URL page with a parameter such as typedField added to its query.
func withFlag(page, field string) string {
	to, err := url.Parse(page)
	if err != nil {
		return page
	}
	query := to.Query()
	query.Set(field, "yes")
	to.RawQuery = query.Encode()
	return to.String()
}

// question is the error that an action returns when it needs confirmation first.
type question struct {
	apitypes.Confirmation
	Problem string // why the answer was rejected
	Back    string
	form    url.Values // replaces the submitted form, if the action has added to it
}

// Error returns the confirmation text. It makes a confirmation an error value, so that a form handler
// can return it as its error result.
func (q *question) Error() string { return q.Text }

// pressed reports whether a form comes from a browser, which identifies its origin. A script that sends the same fields is not
// prompted, as with the API.
func pressed(r *http.Request) bool {
	return r.Header.Get("Sec-Fetch-Site") != "" || r.Header.Get("Origin") != ""
}

// confirming returns a context in which destructive operations require confirmation.
func (q *inquiry) confirming(ctx context.Context) context.Context {
	if !q.person {
		return ctx
	}
	q.form.Del(confirmField)
	q.form.Del(successorField)
	return api.WithConfirmer(ctx, func(asked apitypes.Confirmation) error {
		switch {
		case len(q.answer) == 0:
			return &question{Confirmation: asked}
		case asked.RequiredInput != "" && !slices.ContainsFunc([]string{asked.RequiredInput, q.called(asked.RequiredInput)},
			func(want string) bool {
				return strings.EqualFold(strings.TrimSpace(q.answer[0]), want)
			}):
			return &question{Confirmation: asked, Problem: i18n.FromContext(ctx).T("The text you entered does not match %s. No changes were made.",
				q.called(asked.RequiredInput))}
		}
		q.done = i18n.FromContext(ctx).WithOfficeNames(q.called).Render(asked.SuccessPhrase())
		return q.handOver(ctx, asked)
	})
}

// handOver transfers a user's responsibilities if an accepted confirmation offered that and a
// successor was entered. On failure, it returns the confirmation again, with the reason.
func (q *inquiry) handOver(ctx context.Context, asked apitypes.Confirmation) error {
	if asked.HandoverFrom == "" || q.successor == "" {
		return nil
	}
	transferred, err := api.HandOver.Call(ctx, q.server.node, apitypes.Handover{From: asked.HandoverFrom, To: q.successor})
	if err != nil {
		e, l := q.server.explain(err), i18n.FromContext(ctx)
		return &question{Confirmation: asked, Problem: strings.TrimSpace(l.Render(e.TextPhrase()) + " " + l.Render(e.NextPhrase()))}
	}
	if len(transferred.References) > 0 {
		q.handovers = append(q.handovers, "The responsibilities of "+asked.HandoverFrom+" were transferred to "+q.successor+".")
	}
	for _, office := range transferred.Unreachable {
		if note := "Responsibilities at the office " + office + " could not be checked."; !slices.Contains(q.handovers, note) {
			q.handovers = append(q.handovers, note)
		}
	}
	return nil
}

// withHandovers puts the results of the handovers before a message.
func (q *inquiry) withHandovers(message string) string {
	return strings.TrimSpace(strings.Join(q.handovers, " ") + " " + message)
}

// say stores a message for the session's next page, and returns that page's URL.
func (s *Server) say(r *http.Request, page, text, warning string) string {
	s.withSession(r, func(x *session) {
		x.said = text
		x.warning = warning
		page = withFlag(page, saidField)
	})
	return page
}

// said returns and clears the message and the warning that say stored.
func (s *Server) said(r *http.Request) (text, warning string) {
	s.withSession(r, func(x *session) {
		text, x.said = x.said, ""
		warning, x.warning = x.warning, ""
	})
	return text, warning
}
