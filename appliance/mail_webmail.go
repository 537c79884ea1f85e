package appliance

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/namesearch"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/compose"
	"posthouse/appliance/webapp/layout"
	"posthouse/appliance/webapp/portal"
	"posthouse/appliance/webapp/snooze"
	"posthouse/appliance/webapp/webmail"
	"posthouse/freebusy"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// webmailPart serves the webmail at every office.
func webmailPart(n *Node, door *portal.Portal, snoozed *snooze.Service) (Part, error) {
	w, lists := n.webmail, newUnsubscribe(n)
	pages, err := webmail.New(webmail.Deps{
		Mail: func(ctx context.Context, p portal.User) (access.Mail, error) {
			return n.sharing.OpenCombined(ctx, p.ID, p.Mailbox)
		},
		Shared: w.shared, SharedFolders: n.userData.SharedFolders, ShareFolder: n.userData.ShareFolder, Colleagues: w.colleagues,
		Senders: w.senders, People: w.people, Colleague: w.colleague, Named: w.named, OurHost: w.ourHost,
		OurAddress: w.ourAddress, Check: w.check, Away: w.away, KeepSent: n.userData.SaveSentCopy,
		Signature:     func(p portal.User) (string, error) { return n.userData.Rules().Signature(p.Mailbox) },
		OwnSignatures: n.userData.Signatures().Own, Groups: n.userData.ContactGroups(),
		Outbox: n.outbox, Snooze: snoozed, Owners: w.owners, Aliases: w.aliases, Domains: w.domains,
		RetentionDays: w.retentionDays,
		Unsubscribe:   lists, Recall: n.recall, AutoReply: w.autoReply, Rules: n.userData.Rules,
		TrackStream: n.trackWebStream,
		SetAutoReply: func(ctx context.Context, p portal.User, r webmail.AutoReply) error {
			return n.userData.SetAutoReply(ctx, p, r.Text, r.InternalText, r.From, r.Until)
		},
		Usage: func(p portal.User) (used, quota int64, err error) {
			box, err := n.store.Mailbox(p.Mailbox)
			if err != nil {
				return 0, 0, err
			}
			_, used = box.Usage()
			return used, box.Quota(), nil
		},
		MaxMessage: n.company().MaxMessageBytes, Rows: func() *rows.Store { return n.rows },
		Zone: n.company().TimeZone, Now: n.now, Log: n.logger("webmail"),
		Meeting: func(p portal.User, part []byte) (*schedule.Meeting, error) {
			return n.Calendars().Meeting(p.Mailbox, part)
		},
		Reply: func(ctx context.Context, p portal.User, part []byte, answer, comment string) (string, error) {
			return n.Calendars().Reply(ctx, p.Mailbox, part, answer, comment)
		},
		ApplyToCalendar: func(ctx context.Context, p portal.User, part []byte) (int, func(context.Context) error, error) {
			return n.Calendars().ApplyMessage(ctx, p.Mailbox, part)
		},
		DeleteFromCalendar: func(ctx context.Context, p portal.User, part []byte) (int, func(context.Context) error, error) {
			return n.Calendars().DeleteMessageEvents(ctx, p.Mailbox, part)
		},
		Sent: func(ctx context.Context, p portal.User, ms []apitypes.SentMessage) (apitypes.DeliveryReport, error) {
			sent, err := n.history.SentStatus(ctx, historyDeps(n), apitypes.DeliveryReportRequest{Login: p.Address, Messages: ms})
			return sent.WithDisplayNames(n.state.OfficeCalled), err
		},
		Busy: func(p portal.User, w freebusy.Interval) ([]freebusy.Busy, error) {
			return n.Calendars().Busy(p.Mailbox, w)
		},
	})
	if err != nil {
		return Part{}, err
	}
	part := Part{Name: "webmail", PublicHandlers: map[string]http.Handler{"GET /webmail/static/": pages.Static(),
		"GET " + layout.Prefix: layout.Static(), "GET " + layout.ManifestPath: layout.Manifest(n.company().Name)},
		Run: []func(context.Context) error{pages.Run}, MailboxRows: webmail.MailboxRows, OfficeHandlers: lists.OfficeHandlers()}
	guard, away := http.NewCrossOriginProtection(), pages.Away()
	for pattern, page := range pages.Pages() {
		h := door.RequireSessionWithFallback(page, away[pattern])
		if strings.HasPrefix(pattern, http.MethodPost) {
			h = guard.Handler(h)
		}
		part.PublicHandlers[pattern] = h
	}
	return part, nil
}

// browserMail implements the webmail's dependencies.
type browserMail struct{ n *Node }

// owners implements webmail.Deps.Owners.
func (w browserMail) owners() (hosted []compose.Owner) {
	for _, u := range w.n.state.Users() {
		if u.Home == w.n.id && !u.Disabled {
			hosted = append(hosted, compose.Owner{User: u.ID, Mailbox: u.Mailbox, Address: u.Address})
		}
	}
	return hosted
}

// autoReply implements webmail.Deps.AutoReply.
func (w browserMail) autoReply(p portal.User) (webmail.AutoReply, error) {
	r, err := w.n.userData.Rules().Get(p.Mailbox)
	if err != nil || r.Vacation == "" {
		return webmail.AutoReply{}, err
	}
	away, err := w.n.userData.Rules().Away(p.Mailbox)
	return webmail.AutoReply{Text: r.Vacation, InternalText: away.Colleagues, From: away.From, Until: r.Until}, err
}

// domains implements webmail.Deps.Domains.
func (w browserMail) domains() (names []string) {
	for _, d := range w.n.state.LocalDomains() {
		names = append(append(names, d.Name), d.Aliases...)
	}
	return names
}

// shared implements webmail.Deps.Shared.
func (w browserMail) shared(p portal.User) (all []webmail.SharedMailbox) {
	for _, b := range sharing.AccessibleMailboxes(w.n.state, p.ID) {
		x := webmail.SharedMailbox{MountedMailbox: w.n.sharing.Attachable(p.ID, b), Address: b.Address, Title: cmp.Or(b.User.Name, b.Name),
			DisplayName: b.User.Name, IsList: accounts.IsList(b.User)}
		if b.Permission == sharing.ReadWrite {
			for _, u := range sharing.Participants(w.n.state, b.User) {
				if u.Permission == sharing.ReadWrite {
					x.Members = append(x.Members, webmail.Person{Name: accounts.DisplayName(u.User), Address: u.Address})
				}
			}
		}
		all = append(all, x)
	}
	return all
}

// away implements webmail.Deps.Away.
func (w browserMail) away(p portal.User) (office string, since time.Time) {
	if m, _ := w.n.peers.View.Load().Member(p.Home); m.State == mesh.Unreachable || m.State == mesh.Left {
		return w.n.state.OfficeName(p.Home), m.Since
	}
	return w.n.state.OfficeName(p.Home), w.n.now() // it has not been noticed yet
}

// aliases implements webmail.Deps.Aliases.
func (w browserMail) aliases(p portal.User) []string {
	u, ok := w.n.state.User(p.ID)
	if !ok {
		return nil
	}
	return slices.Concat(u.Aliases, w.n.state.AliasesOf(p.ID))
}

func (w browserMail) senders(p portal.User) []string {
	u, ok := w.n.state.User(p.ID)
	if !ok {
		return []string{p.Address}
	}
	all := slices.Concat([]string{u.Address}, u.Aliases, w.n.state.AliasesOf(u.ID), u.SendAs)
	for _, b := range sharing.AccessibleMailboxes(w.n.state, u.ID) {
		all = append(all, b.Address)
	}
	var out []string
	for _, x := range all {
		if a, err := mesh.ParseAddress(x); err == nil && !slices.Contains(out, x) && sharing.CanSendFrom(w.n.state, u.ID, a) {
			out = append(out, x)
		}
	}
	return out
}

// people finds colleagues, rooms and groups, and the user's contacts.
func (w browserMail) people(_ context.Context, p portal.User, find string, most int) (out []webmail.Person) {
	add := func(name, address, place string) {
		if namesearch.Matches(name, find) || find != "" && strings.HasPrefix(access.Fold(address), access.Fold(find)) {
			out = append(out, webmail.Person{Name: cmp.Or(name, address), Address: address, Place: place})
		}
	}
	for _, u := range w.n.state.Users() {
		if !u.Disabled {
			add(accounts.DisplayName(u), u.Address, strings.TrimPrefix(u.Attributes[accounts.JobTitleAttribute]+", "+w.n.state.OfficeName(u.Home),
				", "))
		}
	}
	for _, g := range w.n.state.Groups() {
		add(g.Name, g.Address, "")
	}
	slices.SortFunc(out, func(a, b webmail.Person) int { return strings.Compare(access.Fold(a.Name), access.Fold(b.Name)) })
	out = out[:min(most, len(out))]
	own, err := w.n.userData.FindContacts(p.Mailbox, find, most)
	if err != nil {
		w.n.logger("webmail").Warn("cannot search the user's address books", "user", p.Address, "err", err)
	}
	for _, x := range own {
		out = append(out, webmail.Person{Name: cmp.Or(x.Name, x.Address), Address: x.Address})
	}
	return out
}

// colleagues implements webmail.Deps.Colleagues.
func (w browserMail) colleagues(p portal.User) (out []webmail.Person) {
	for _, u := range w.n.userData.Colleagues(p.ID) {
		out = append(out, webmail.Person{Name: accounts.DisplayName(u), Address: u.Address})
	}
	for _, g := range w.n.state.Groups() {
		out = append(out, webmail.Person{Name: cmp.Or(g.Name, g.Address), Address: g.Address})
	}
	return out
}

// colleague implements webmail.Deps.Colleague.
func (w browserMail) colleague(address string) (name, office string, ok bool) {
	a, err := mesh.ParseAddress(address)
	if err != nil || !w.n.state.IsLocalDomain(a.Domain) {
		return "", "", false
	}
	u, ok := w.n.state.Login(address)
	if !ok {
		return "", "", false
	}
	return accounts.DisplayName(u), w.n.state.OfficeName(u.Home), true
}

func (w browserMail) ourAddress(address string) bool {
	a, err := mesh.ParseAddress(address)
	return err == nil && w.n.state.IsLocalDomain(a.Domain)
}

func (w browserMail) named(name string) bool {
	return slices.ContainsFunc(w.n.state.Users(),
		func(u *domain.User) bool { return u.Name != "" && access.Fold(u.Name) == access.Fold(name) })
}

func (w browserMail) ourHost(host string) bool {
	return slices.ContainsFunc(w.n.state.Members(), func(x *domain.Node) bool { return strings.EqualFold(x.Host, host) })
}

// check implements webmail.Deps.Check.
func (w browserMail) check(_ context.Context, p portal.User, from, to string) error {
	return outboxQueue{n: w.n}.Check(p, from, to)
}

// retentionDays implements webmail.Deps.RetentionDays.
func (w browserMail) retentionDays(address string) (trashDays, junkDays int) {
	if u, ok := w.n.state.Login(address); ok {
		return w.n.retention.Days(u)
	}
	return 0, 0
}
