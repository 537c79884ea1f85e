package ui

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// entry is a reference as it appears on a user's page. Its texts are translated.
type entry struct {
	apitypes.Reference
	User        string // address of the user whose page this is
	Text        string
	Link        string // URL of the page about the entry's subject; may be empty
	Detail      string // secondary text; may be empty
	SoleLabel   string // warning that the entry depends on one user; may be empty
	RemoveLabel string
}

// entryList holds the entries of one row of the page.
type entryList []entry

// entryRows holds the rows by the names that person.html uses.
type entryRows map[string]entryList

// visibleEntries is the number of entries that a row shows before "Show more".
const visibleEntries = 5

// First returns the entries that the page shows before the "Show N more" control.
func (l entryList) First() entryList { return l[:min(len(l), visibleEntries)] }

// Rest returns the entries that are hidden until the administrator selects "Show N more".
func (l entryList) Rest() entryList { return l[len(l.First()):] }

// arrangeEntries sorts a user's references into rows. It also returns those that currently forward
// the user's mail out of the company. canOpenGroups is whether the administrator may see the Groups page.
func arrangeEntries(l *i18n.Language, user string, refs []apitypes.Reference, canOpenGroups bool) (rows entryRows, external []entry) {
	rows = entryRows{}
	for _, r := range refs {
		e := entry{Reference: r, User: user, RemoveLabel: l.T("Remove§from a group")}
		describe := e.describeIncoming
		if r.Holder == user {
			describe = e.describeOwn
		}
		row := describe(l)
		if row == "" { // a kind that a newer office reported
			row, e.Text = "other", l.Translate(r.Describe())
		}
		if row == "groups" && canOpenGroups {
			e.Link = groupKind.url(r.Holder)
		}
		if r.ViaGroup {
			e.Detail = joinDetails(e.Detail, l.T("through %s", r.Target))
		}
		if r.Blocked && r.Kind == apitypes.RefSendOnBehalf {
			e.Detail = l.T("blocked, because sending on behalf is off")
		} else if r.Blocked {
			e.Detail = joinDetails(e.Detail, l.T("blocked, because external forwarding is forbidden"))
		}
		rows[row] = append(rows[row], e)
		if r.External && !r.Disabled && !r.Paused && !r.Blocked &&
			(row == "forwarding" || row == "rules" && r.Kind == apitypes.RefRuleForward) {
			external = append(external, e)
		}
	}
	return rows, external
}

// describeOwn sets the texts of a reference that the user holds and returns its row.
func (e *entry) describeOwn(l *i18n.Language) (row string) {
	target := cmp.Or(e.TargetName, e.Target)
	switch e.Kind {
	case apitypes.RefForwarding:
		row, e.Text = "forwarding", e.Target
	case apitypes.RefSuccessor:
		row, e.Text, e.Detail = "forwarding", e.Target, l.T("successor")
	case apitypes.RefPlannedSuccessor:
		row, e.Text, e.Detail = "planned", e.Target, l.T("successor")
	case apitypes.RefRuleForward:
		row, e.Text = "rules", l.T("Rule %s forwards to %s", e.Label, e.Target)
	case apitypes.RefRuleCondition:
		row, e.Text = "rules", l.T("Rule %s has a condition that refers to %s", e.Label, e.Target)
	case apitypes.RefAutoReply:
		row, e.Text = "reply", l.T("Mentions %s", e.Target)
	case apitypes.RefSendAs:
		row, e.Text = "sendAs", e.Target
	case apitypes.RefSendOnBehalf:
		row, e.Text = "assistants", target
	case apitypes.RefSharedMailbox:
		row, e.Text, e.Detail = "members", target, e.access(l)
		e.markSoleMember(l)
	case apitypes.RefFolderShare:
		row, e.Text, e.Detail = "ownFolders", e.Label+": "+target, e.access(l)
	case apitypes.RefCalendarShare:
		row, e.Text, e.Detail = "ownCalendars", e.Label+": "+target, e.access(l)
	case apitypes.RefCalendarLink:
		row, e.Text, e.Detail, e.RemoveLabel = "links", e.Label, l.T("free/busy only"), l.T("Revoke§link")
		if e.ShowsDetails {
			e.Detail = l.T("with event details")
		}
	case apitypes.RefMeeting:
		row, e.Text, e.RemoveLabel = "invitations", e.Label, l.T("Cancel meeting…")
		if e.IsSolelyResponsible {
			row = "meetings"
		}
		if e.Recurring {
			e.Detail = l.T("recurring")
		}
		if e.HasRoom {
			e.Detail = joinDetails(e.Detail, l.T("with a room booking"))
		}
	case apitypes.RefAssignment:
		row, e.Text = "assignees", target
	case apitypes.RefPushDevice:
		row, e.Text = "devices", e.Label
	}
	return row
}

// describeIncoming sets the texts of a reference that points at the user and returns its row.
func (e *entry) describeIncoming(l *i18n.Language) (row string) {
	holder := cmp.Or(e.HolderName, e.Holder)
	switch e.Kind {
	case apitypes.RefForwarding:
		row, e.Text, e.Detail = "receives", l.T("Mail for %s", holder), l.T("forwarded§mail")
	case apitypes.RefSuccessor:
		row, e.Text, e.Detail = "receives", l.T("Mail for %s", holder), l.T("as successor")
	case apitypes.RefPlannedSuccessor:
		row, e.Text, e.Detail = "receives", l.T("Mail for %s", holder), l.T("after that user leaves the company")
	case apitypes.RefRuleForward:
		row, e.Text, e.Detail = "receives", l.T("Mail for %s", holder), l.T("forwarded by rule %s", e.Label)
	case apitypes.RefGroupOwner:
		row, e.Text = "receives", l.T("Bounce messages for %s", e.Holder)
	case apitypes.RefCatchAll:
		row, e.Text = "receives", l.T("Mail for unknown addresses in %s", e.Label)
	case apitypes.RefPostmaster:
		row, e.Text = "receives", l.T("Mail for the postmaster")
	case apitypes.RefRuleCondition:
		row, e.Text, e.Detail = "mentions", holder, l.T("rule %s", e.Label)
	case apitypes.RefAutoReply:
		row, e.Text, e.Detail = "mentions", holder, l.T("automatic reply")
	case apitypes.RefSendAs:
		row, e.Text = "senders", holder
	case apitypes.RefSendOnBehalf:
		row, e.Text = "managers", holder
	case apitypes.RefSendingDevice:
		row, e.Text, e.Detail = "senders", e.Label, l.T("printer or scanner")
	case apitypes.RefAlias:
		row, e.Text = "aliases", e.Holder
	case apitypes.RefGroupMember:
		row, e.Text = "groups", e.Holder
		e.markSoleMember(l)
	case apitypes.RefSharedMailbox:
		row, e.Text, e.Detail = "mailboxes", e.Holder, e.access(l)
		e.markSoleMember(l)
	case apitypes.RefFolderShare:
		row, e.Text, e.Detail = "folders", holder+": "+e.Label, e.access(l)
	case apitypes.RefCalendarShare:
		row, e.Text, e.Detail = "calendars", holder+": "+e.Label, e.access(l)
	case apitypes.RefAssignment:
		row, e.Text = "assignments", e.Holder
	}
	return row
}

func (e *entry) access(l *i18n.Language) string {
	if e.CanWrite {
		return l.T("Can edit")
	}
	return l.T("Can view")
}

func (e *entry) markSoleMember(l *i18n.Language) {
	if e.IsSolelyResponsible && !e.Disabled {
		e.SoleLabel = l.T("Only member")
	}
}

func joinDetails(first, second string) string {
	if first == "" {
		return second
	}
	return first + " · " + second
}

func referenceKey(r *http.Request) apitypes.ReferenceKey {
	return apitypes.ReferenceKey{Kind: apitypes.ReferenceKind(r.PostFormValue("kind")), Holder: r.PostFormValue("holder"),
		ID: r.PostFormValue("id")}
}

func (s *Server) removeReference(ctx context.Context, r *http.Request) (done, error) {
	return done{Back: person(r.PostFormValue("address"))}, api.RemoveReference.Do(ctx, s.node, referenceKey(r))
}

func (s *Server) transferReference(ctx context.Context, r *http.Request) (done, error) {
	transfer := apitypes.ReferenceTransfer{ReferenceKey: referenceKey(r), To: strings.TrimSpace(r.PostFormValue("to"))}
	return done{Back: person(r.PostFormValue("address")), Message: "The entry was transferred."},
		api.TransferReference.Do(ctx, s.node, transfer)
}
