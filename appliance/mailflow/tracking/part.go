package tracking

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// Users provides user counts and permission checks.
type Users interface {
	// UserCounts returns the number of users hosted at each office.
	UserCounts() map[mesh.NodeID]int
	// ManagesUsers reports whether the caller administers at least one of the given users (some)
	// and whether the caller administers every one of them (all).
	ManagesUsers(ctx context.Context, users ...string) (some, all bool)
}

// Audit provides the audit log.
type Audit interface {
	// VisibleEvents returns the audit events for changes made locally at each office, limited to
	// those that the caller may see.
	VisibleEvents(ctx context.Context) ([]apitypes.Event, error)
	// Details describes what a command changed in the company configuration.
	Details(domain.Entry) []string
}

// Deps holds the dependencies of the tracking operations.
type Deps struct {
	part.Host
	Users Users
	Audit Audit
	// CompleteOverview adds the stored history of the offices to an overview.
	CompleteOverview func(context.Context, *apitypes.Overview) error
	// ListQueued returns the queued messages at all offices. It is needed because no step records
	// that a message is waiting in a queue.
	ListQueued func(context.Context) (apitypes.CompanyQueue, error)
	// ListQuarantined returns the quarantined messages at all offices.
	ListQuarantined func(context.Context) (apitypes.CompanyQuarantine, error)
	// MessageIDs returns the set of messages that are in this office's quarantine, or else in its queue.
	MessageIDs func(ctx context.Context, isQuarantined bool) (map[string]bool, error)
}

// tracing implements the overview and message tracing.
type tracing struct {
	Deps
	h *History
}

// Part returns the API operations and background tasks that the node registers for the overview and
// message tracing.
func (h *History) Part(d Deps) part.Part {
	tr := tracing{d, h}
	return part.Part{
		Name: "history",
		Ops: []api.Route{api.Overview.Handle(tr.overview), api.Trace.Handle(tr.trace), api.OfficeTrace.Handle(tr.here),
			api.OfficeTraceMatches.Handle(tr.matchesHere), api.OfficeTraceSteps.Handle(tr.stepsHere), api.OfficeSentStatus.Handle(tr.sentHere)},
		Run: []func(context.Context) error{h.Run},
	}
}

// maxMessageID bounds a stored Message-ID, which a sender may make as long as a header.
const maxMessageID = 250

// Passed records an "accepted" step in a message's history. Package intake calls it when a message has
// passed its checks and this office has accepted it.
func (h *History) Passed(m transport.Passed) {
	s := Step{MessageID: m.Envelope.ID.String(), Action: accepted, From: m.Envelope.From, Subject: m.Subject, To: m.Recipients,
		Author: m.Author, AuthorName: m.AuthorName, By: cmp.Or(m.Envelope.Login, m.Envelope.ClientName, m.Envelope.ClientAddr)}
	if m.MessageID != "" && len(m.MessageID) <= maxMessageID {
		s.Detail = "<" + m.MessageID + ">"
	}
	h.Add(s)
}

// shownEvents is how many events an overview has.
const shownEvents = 200

// quiet are the routine commands that nodes issue themselves. The overview omits them.
var quiet = []domain.Kind{domain.KindReportVersion, domain.KindReseal, domain.KindRenewNode, domain.KindFinalize}

// overview implements api.Overview.
func (tr tracing) overview(ctx context.Context) (apitypes.Overview, error) {
	o := apitypes.Overview{Delivered: tr.h.HourlyCounts("delivered", 24), Refused: tr.h.HourlyCounts("refused", 24),
		Events: []apitypes.Event{}, Offices: []apitypes.OfficeAvailability{}}
	people := tr.Users.UserCounts()
	for _, x := range tr.Company.State().Members() {
		o.Offices = append(o.Offices, apitypes.OfficeAvailability{Name: x.Name, Users: people[x.ID]})
	}
	if err := tr.CompleteOverview(ctx, &o); err != nil {
		return o, err
	}
	actions, err := tr.Audit.VisibleEvents(ctx)
	if err != nil {
		return o, err
	}
	o.Events = append(o.Events, actions...)
	index, _ := tr.Company.State().Applied()
	changes, _ := tr.Company.State().CommandsSince(index - min(index, 10*shownEvents))
	if apitypes.ActorFromContext(ctx).Role == apitypes.OfficeAdmin {
		changes = nil // they name users of all offices
	}
	many := 1
	for _, e := range changes {
		text := DescribeCommand(tr.Company.State(), e)
		if text == "" || tr.Declared.IsConfidential(e.Text) {
			continue
		}
		x := apitypes.Event{At: e.At.Std(), Text: text, By: e.Actor, Details: tr.Audit.Details(e)}
		if k := len(o.Events) - 1; k >= 0 && o.Events[k].By == x.By && strings.HasPrefix(x.By, "directory ") { // hundreds at once
			many++
			x.Text, x.Details = fmt.Sprintf("%d changes to users and groups", many), nil
			o.Events[k] = x
			continue
		}
		many = 1
		o.Events = append(o.Events, x)
	}
	slices.SortStableFunc(o.Events, func(a, b apitypes.Event) int { return b.At.Compare(a.At) })
	o.Events = o.Events[:min(len(o.Events), shownEvents)]
	return o, nil
}

// DescribeCommand returns the text of a command for the overview and the audit log, or "" if it was refused or is routine.
func DescribeCommand(state *domain.Machine, e domain.Entry) string {
	if e.Res.Code != domain.OK || e.Text == "" || strings.HasPrefix(e.Text, "changed nothing ") ||
		strings.HasPrefix(e.Text, "changed firststeps") || slices.Contains(quiet, e.Kind) ||
		domain.IsSystemActor(e.Actor) && e.Kind != domain.KindSetHome {
		return ""
	}
	return sentenceCase(strings.TrimSuffix(DescribeChange(e.Text, state.NodeName(e.Via)), " by "+e.Actor)) // the actor is shown separately
}

func sentenceCase(s string) string {
	if first, _, _ := strings.Cut(s, " "); strings.Contains(first, "@") {
		return s
	}
	return strings.ToUpper(s[:1]) + s[1:]
}
