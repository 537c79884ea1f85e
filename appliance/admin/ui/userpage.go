package ui

import (
	"cmp"
	"context"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/references/binding"
)

// userView is the data of the page about one user.
type userView struct {
	apitypes.UserDetails
	Initials  string
	Moves     []*apitypes.Move
	Settings  *apitypes.MailRules // nil if the home office did not respond
	Rules     apitypes.RuleSummary
	AutoReply string // the default reply to senders after the user has left
	Mail      handedOn
	// ReplyHasEnded is true if the last day of the automatic reply is in the past.
	ReplyHasEnded bool

	Devices *deviceCard
	Replica *replicaStatus // of all mailboxes at the home; nil if replicas are off or their state is unknown

	Entries      entryRows
	Warnings     []entry  // entries that send the user's mail out of the company
	PlainAliases []string // aliases that are not among the entries
	Unchecked    []string // offices whose entries are missing
}

// Messages returns the number of messages in the user's mailbox. It converts MessageCount, which must
// not be nil, to the int that the "count" template function needs.
func (v *userView) Messages() int { return int(*v.MessageCount) }

// LacksReplica reports whether the mailbox has no complete replica. Replica must not be nil.
func (v *userView) LacksReplica() bool { return slices.Contains(v.Replica.Incomplete, v.Address) }

// GroupOptions returns an HTML <option> element for each group that the user can join. The HTML is
// built in Go because a template loop is too slow for a company with many groups.
func (v *userView) GroupOptions() template.HTML {
	var b strings.Builder
	for _, address := range v.JoinableGroups {
		b.WriteString("<option>" + template.HTMLEscapeString(address) + "</option>")
	}
	return template.HTML(b.String())
}

// userPage shows everything about one user. It never lists all users or group members, so its cost
// does not grow with the company.
func (s *Server) userPage(ctx context.Context, x *frame, r *http.Request) error {
	u, err := api.UserDetails.Call(ctx, s.node, r.FormValue("address"))
	if err != nil {
		return err
	}
	x.Title, x.Page, x.file, x.Command, x.JSON = u.Address, "people", "person", "posthouse user show "+u.Address, "/api/v1/users"
	if p := u.PendingOffboarding; p != nil && u.OffboardedAt.IsZero() {
		u.SharedWith, u.DeleteOn = p.Members, p.DeleteOn
	}
	v := &userView{UserDetails: u, Initials: initials(u.Name, u.Address), AutoReply: s.hasLeft(&u.User, "…")}

	// Each call may wait for an office that has stopped responding, so they run concurrently.
	var (
		wg                sync.WaitGroup
		list              apitypes.ReferenceList
		listErr, movesErr error
	)
	homeCtx, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
	defer cancel()
	wg.Go(func() { v.Settings = s.mailRules(homeCtx, &u.User) })
	wg.Go(func() { v.Rules = s.ruleSummary(homeCtx, &u.User) })
	wg.Go(func() { v.Devices = s.loadDeviceCard(ctx, u.Address) })
	wg.Go(func() { v.Replica = s.overviewReplicas(ctx, x).Of(u.Home) })
	wg.Go(func() { v.Moves, movesErr = s.moves(ctx, u.Address) })
	wg.Go(func() { list, listErr = api.References.Call(ctx, s.node, apitypes.ReferenceQuery{User: u.Address}) })
	wg.Wait()
	if movesErr != nil {
		return movesErr
	}
	if listErr != nil { // the rest of the page is still needed, for example to disable the account
		s.d.Log.Warn("cannot list a user's references", "user", u.Address, "err", listErr)
		for _, m := range x.Status.Members {
			list.Unreachable = append(list.Unreachable, m.Name)
		}
	}

	v.Mail = s.handedOn(&u.User, v.Settings)
	if binding.IsPlaceholder(v.Mail.ForwardTo) {
		v.Mail.ForwardTo = ""
	}
	v.ReplyHasEnded = v.Settings != nil && v.Settings.Until != "" && v.Settings.Until < time.Now().In(s.timeZone()).Format(time.DateOnly)
	v.Entries, v.Warnings = arrangeEntries(i18n.FromContext(ctx), u.Address, list.References, x.Can().Company)
	v.Unchecked = list.Unreachable
	v.PlainAliases = slices.DeleteFunc(slices.Clone(u.Aliases), func(alias string) bool {
		return slices.ContainsFunc(v.Entries["aliases"], func(e entry) bool { return e.Text == alias })
	})
	x.Body = v
	return nil
}

// initials returns up to two capital letters for a user's avatar.
func initials(name, address string) string {
	var letters []rune
	for _, word := range strings.Fields(cmp.Or(name, address)) {
		letters = append(letters[:min(len(letters), 1)], unicode.ToUpper([]rune(word)[0]))
	}
	return string(letters)
}
