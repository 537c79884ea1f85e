package calendarserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/clientnames"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/takeover"
	"posthouse/appliance/core/task"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/listimport"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/calendar"
	"posthouse/appliance/webapp/roombookings"
	"posthouse/freebusy"
	"posthouse/mailstore"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davd"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/filter"
	"posthouse/transport/queue"
)

// ClientPaths lists the patterns of Part.PublicHandlers that calendar clients use.
var ClientPaths = []string{
	davd.Prefix, "/.well-known/caldav", "/.well-known/carddav", "PROPFIND /{$}", "OPTIONS /{$}",
	"GET /freebusy/{file}", "GET /freebusy/{secret}/{file}",
}

// Part returns the calendar feature, for registration with the node. The feature serves
// calendars and contacts, books rooms and publishes free/busy information.
func (p *Service) Part() part.Part {
	dav := p.d.Portal.RequireAuth(p.serveDAV)
	toRoot := http.RedirectHandler(davd.Prefix, http.StatusMovedPermanently) // RFC 6764 section 5
	hours := part.PreferenceRule(hoursKey)
	hours.Finish = func(ctx context.Context, m mesh.MailboxID, _ []string) error {
		return p.calendars.RecomputeBusyTimes(ctx, m)
	}
	out := part.Part{
		Name:     "calendars",
		Securing: &part.Securing{List: p.listForSecuring, Restore: p.restoreAfterSecuring},
		Ops: []api.Route{
			api.FreeBusy.Handle(p.freeBusy),
			api.ShareCalendar.Handle(api.RouteToHome(api.ShareCalendar, p.h.Offices, func(r apitypes.CalendarShare) string { return r.Owner },
				api.NoResult(p.shareCalendarAsAdmin))),
		},
		PublicHandlers: map[string]http.Handler{
			davd.Prefix: dav, "/.well-known/caldav": toRoot, "/.well-known/carddav": toRoot,
			"PROPFIND /{$}": dav, "OPTIONS /{$}": dav, // some clients query the root
			"GET /freebusy/{file}":             http.HandlerFunc(p.servePlainURL),
			"GET /freebusy/{secret}/{file}":    http.HandlerFunc(p.serveSecretURL),
			"GET " + linkPath + "{who}/{file}": http.HandlerFunc(p.serveLink),
			"GET /plan":                        p.d.Portal.RequireSessionWithFallback(p.pages.ServeFindTime, p.pages.ServeFindTime),
			"GET /plan/rooms":                  p.d.Portal.RequireSessionWithFallback(p.pages.ServeRooms, p.pages.ServeRooms),
			"GET /plan/plan.css":               p.pages.StyleSheetHandler(),
		},
		Calls: []peer.Endpoint{transferProbe.Handle(p.h.Offices, serveTransferProbe),
			copyStateCall.Handle(p.h.Offices, p.serveCopyState), copyReplyCall.Handle(p.h.Offices, p.serveCopyReply),
			actionCall.Handle(p.h.Offices, p.serveAction), proposedTimesCall.Handle(p.h.Offices, p.serveProposedTimes)},
		MailboxRows:   func(m mesh.MailboxID) []string { return []string{calendars.RowPrefix(m), hoursKey(m)} },
		References:    p.calendarReferences(),
		Conditions:    p.alertRefusedClients,
		RegisterData:  p.openCalendars,
		OnArrival:     p.arrived,
		HandoverRules: []part.HandoverRule{hours},
		OnTakeover: func(ctx context.Context, m mesh.MailboxID, r *takeover.Record) error {
			return p.calendars.TakeOver(ctx, m, r.Version, r.Position.Epoch != 0)
		},
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Users|domain.Homes) != 0 {
				p.republish.Notify()
			}
			if c.Parts&(domain.Users|domain.Groups|domain.Homes) != 0 {
				p.members.changed.Notify()
			}
		},
		Run: []func(context.Context) error{func(ctx context.Context) error { return p.calendars.Run(ctx) }, p.files.Run},
		Tasks: []task.Task{
			{Name: "free/busy publication", Wake: &p.republish, Step: p.publish},
			{Name: "free/busy renewal", Step: p.renewBusyTimes()},
			{Name: "calendars of shared mailboxes", Wake: &p.members.changed, Step: task.Every(task.UntilWoken, p.members.update)},
		},
	}
	withoutReplica := map[string]portal.Page{
		"GET " + calendar.Path: func(w http.ResponseWriter, r *http.Request, _ portal.User) {
			http.Redirect(w, r, "/plan", http.StatusSeeOther)
		},
	}
	fallbacks := p.d.Outage.Fallbacks(p.calendarPages.ReplicaPages(), withoutReplica)
	maps.Copy(out.PublicHandlers, p.d.Portal.RequireSessionsWithFallbacks(p.files.AddTo(p.calendarPages.Pages()), fallbacks))
	out.PublicHandlers["GET "+calendar.Path+"/static/"] = p.calendarPages.Static()
	return out
}

// openCalendars creates the calendar store and its DAV server.
func (p *Service) openCalendars() {
	p.calendars = calendars.New(calendars.Deps{
		Now: p.h.Now, TrustedNow: p.h.TrustedNow, RoomZone: p.h.Company.TimeZone,
		Rows: p.h.Store.Rows(), Log: p.h.Log, Person: p.person, Ours: p.isCompanyAddress, Send: p.send,
		Waits: p.explainDelay, Words: func(address string) calendars.Words { return p.languageOf(address) }, Main: p.mainAddress,
		Changed: p.busyChanged, Room: p.roomName, CannotName: p.cannotName, Users: calendarUsers{p}, UpdateAddresses: p.d.Addresses.Update,
		Members: p.groupMembers, OtherRooms: p.otherRooms, AwaitTakeover: p.d.Mailboxes.AwaitTakeover, IsResource: p.isResource,
		BookMigrated: p.d.Rooms.BookMigrated, ComparisonDue: p.d.Rooms.CompareSoon, Delegate: p.delegateAddress,
		ConvertWinmail: p.d.ConvertWinmail, IsHeld: p.d.IsHeld, Transfers: p.d.Transfers,
		SharesRestored: func() { p.members.restored.Store(true); p.members.changed.Notify() },
		RemovedSince: func(backup rows.Reader, m mesh.MailboxID) (calendars.Replacements, error) {
			changes, err := p.d.Addresses.ChangesSince(backup, m)
			return changes.Removed, err
		},
	})
	p.calendars.WatchAddresses(p.d.Addresses.Note)
	p.watchHours()
	p.dav = davd.New(davd.Deps{
		Store: p.calendars, Now: p.h.Now, Log: p.h.Log, SplitName: listimport.SplitName,
		Find: func(address string) (davd.Principal, bool) {
			if u, ok := binding.FindOwner(p.state, address); ok {
				return p.principal(u), true
			}
			return davd.Principal{}, false
		},
		By: func(m mesh.MailboxID) (davd.Principal, bool) {
			if u, ok := p.state.UserByMailbox(m); ok {
				return p.principal(u), true
			}
			return davd.Principal{}, false
		},
		All: p.principals, FreeBusy: func(m mesh.MailboxID, w freebusy.Interval) davd.FreeBusy {
			b := p.busyTimes(m, w)
			return davd.FreeBusy{Busy: b.Busy, Until: b.Until}
		},
		Shared: p.shared, Elsewhere: p.proxyToOwner, IsMember: p.isSharedMailboxMember,
		AddressVersion: func(m mesh.MailboxID) uint32 { return accounts.EpochOffset(p.state, m, "") },
	})
}

func (p *Service) isCompanyAddress(address string) bool {
	a, err := mesh.ParseAddress(address)
	return err == nil && p.state.IsLocalDomain(a.Domain)
}

// personOf describes a user of any office, without the settings that only the home needs.
func (p *Service) personOf(u *domain.User) calendars.Person {
	return calendars.Person{Mailbox: u.Mailbox, Address: strings.ToLower(u.Address), Name: accounts.DisplayName(u),
		Zone: p.TimeZone(u.Mailbox), Mine: binding.IsAddressOf(p.state, u)}
}

// person implements calendars.Deps.Person.
func (p *Service) person(m mesh.MailboxID) (calendars.Person, bool) {
	u, ok := p.state.UserByMailbox(m)
	if !ok || u.Deleted != 0 || u.Home != p.h.Offices.Self() {
		return calendars.Person{}, false
	}
	x := p.personOf(u)
	var err error
	if x.Silent, err = p.d.Settings.Rules().CalendarOnly(m); err != nil {
		p.h.Log.Warn("cannot read user's invitation preference", "user", x.Address, "err", err)
	}
	if r, ok := accounts.RoomOf(u); ok {
		x.Room = &r.Room
		x.Room.Hours = freebusy.Office(x.Zone)
		if r.Group != "" {
			x.MayBook = func(a string) bool { return p.isMember(a, r.Group) }
		}
	}
	return x, true
}

// mainAddress implements calendars.Deps.Main.
func (p *Service) mainAddress(address string) string {
	if u, ok := binding.FindOwner(p.state, address); ok {
		return strings.ToLower(u.Address)
	}
	return address
}

// roomName implements calendars.Deps.Room. Equipment, such as a car, is not a location.
func (p *Service) roomName(address string) string {
	if u, ok := binding.FindOwner(p.state, address); ok {
		if r, ok := accounts.RoomOf(u); ok && r.Type == "ROOM" {
			return accounts.DisplayName(u)
		}
	}
	return ""
}

// isMember reports whether an address belongs to a member of a group, including its nested groups.
func (p *Service) isMember(address, group string) bool {
	who, ok := binding.FindOwner(p.state, address)
	g, err := mesh.ParseAddress(group)
	return ok && err == nil && slices.ContainsFunc(p.state.Resolve(g).Recipients, func(r domain.Recipient) bool { return r.User == who.ID })
}

func (p *Service) principal(u *domain.User) davd.Principal {
	return p.principalWith(u, p.state.AliasesOf(u.ID))
}

func (p *Service) principalWith(u *domain.User, aliases []string) davd.Principal {
	x := davd.Principal{Address: strings.ToLower(u.Address), Name: accounts.DisplayName(u), Mailbox: u.Mailbox, Type: "INDIVIDUAL",
		Hidden:  accounts.HiddenAttribute.Of(u) != "" || u.Disabled && sharing.OffboardedAttribute.Of(u) != "",
		Company: p.h.Company.Name(), Office: p.state.OfficeName(u.Home),
		Title: accounts.JobTitleAttribute.Of(u), Phone: accounts.PhoneAttribute.Of(u),
		Mobile: accounts.MobileAttribute.Of(u), Place: accounts.LocationAttribute.Of(u)}
	for _, a := range slices.Concat(u.Aliases, aliases) {
		x.Emails = append(x.Emails, strings.ToLower(a))
	}
	for _, a := range append([]string{x.Address}, x.Emails...) {
		local, name, _ := strings.Cut(a, "@")
		if d, ok := p.state.LocalDomain(name); ok {
			for _, other := range d.Names() {
				if mesh.DomainKey(other) != mesh.DomainKey(name) {
					x.Also = append(x.Also, local+"@"+strings.ToLower(other))
				}
			}
		}
	}
	if r, ok := accounts.RoomOf(u); ok {
		x.Type = r.Type
		if r.Capacity > 0 {
			x.Location = fmt.Sprintf("Seats %d", r.Capacity)
		}
	}
	return x
}

// AddressList returns the company's users, rooms and groups sorted by name, omitting hidden ones.
func (p *Service) AddressList() []davd.Principal {
	return slices.DeleteFunc(p.principals(), func(x davd.Principal) bool { return x.Hidden })
}

// principals returns all users, rooms and groups, sorted by name.
func (p *Service) principals() (out []davd.Principal) {
	aliases := map[mesh.ID][]string{}
	for _, a := range p.state.Aliases() {
		if len(a.Targets) == 1 {
			aliases[a.Targets[0].ID] = append(aliases[a.Targets[0].ID], a.Address)
		}
	}
	for _, u := range p.state.Users() {
		out = append(out, p.principalWith(u, aliases[u.ID]))
	}
	for _, g := range p.state.Groups() {
		address := strings.ToLower(g.Address)
		out = append(out, davd.Principal{Address: address, Name: cmp.Or(g.Name, address), Type: "GROUP"})
	}
	slices.SortStableFunc(out, func(a, b davd.Principal) int { return strings.Compare(a.Name+a.Address, b.Name+b.Address) })
	return out
}

func (p *Service) serveDAV(w http.ResponseWriter, r *http.Request, who portal.User) {
	u, ok := p.state.User(who.ID)
	if !ok || p.h.Lifecycle.CheckStarted() != nil || p.d.Mailboxes.AwaitTakeover(r.Context(), u.Mailbox) != nil {
		w.Header().Set("Retry-After", "5")
		http.Error(w, "This office is starting.", http.StatusServiceUnavailable)
		return
	}
	principal := p.principal(u)
	principal.Origin = p.branchOrigin(u, r.Host)
	p.dav.ServeHTTP(w, r.WithContext(davd.As(r.Context(), principal)))
}

// branchOrigin returns the origin of the branch's name that a user is given, if the request was for the shared host name. The SRV
// records can name only that one, and a client that stayed there would lose its calendars while the branch's line is cut.
func (p *Service) branchOrigin(u *domain.User, host string) string {
	requested := url.URL{Host: host}
	if !strings.EqualFold(requested.Hostname(), p.state.Settings().ClientName) {
		return ""
	}
	name, ok := clientnames.Of(p.state, u.Home)
	if !ok || !name.IsInUse {
		return ""
	}
	if port := requested.Port(); port != "" {
		return "https://" + name.Host + ":" + port
	}
	return "https://" + name.Host
}

// send implements calendars.Deps.Send. It submits the message as ordinary mail from a local user. The calendar shows a failure,
// so no bounce is requested.
func (p *Service) send(ctx context.Context, m calendars.Mail) error {
	to, err := mesh.ParseAddress(m.To)
	if err != nil {
		p.calendars.Note(m.ID, calendars.NoSuchPerson)
		return nil
	}
	env := &transport.Envelope{ID: m.ID, From: m.From, Login: m.From, Body: transport.Body7Bit}
	if sender, ok := p.state.Login(m.From); ok && p.isCompanyAddress(m.To) {
		env.EnvID = calendarSenderPrefix + sender.ID.String()
	}
	err = p.d.Mailer.Submit(ctx, env, transport.Recipient{Address: to.String(), Notify: transport.NotifyNever}, m.Text)
	_, refused := errors.AsType[*transport.Fault](err)
	switch {
	case refused && p.state.Resolve(to).Kind == domain.Unknown:
		p.calendars.Note(m.ID, calendars.NoSuchPerson)
		return nil
	case isPermanentFault(err):
		p.h.Log.Info("invitation rejected", "msg_id", m.ID.String(), "rcpt", m.To, "err", err)
		p.calendars.Note(m.ID, calendars.Undelivered)
		return nil
	}
	return err
}

// isPermanentFault reports whether err's chain has a permanent fault. The fault for an oversized group is wrapped in a temporary
// one.
func isPermanentFault(err error) bool {
	for f, ok := errors.AsType[*transport.Fault](err); ok; f, ok = errors.AsType[*transport.Fault](f.Cause) {
		if !f.Temporary() {
			return true
		}
	}
	return false
}

// RecordDelivery notes in the organizer's calendar whether a meeting message, such as an invitation,
// was delivered, was relayed or has failed. The argument is the mail queue's event for that message.
func (p *Service) RecordDelivery(e queue.Event) {
	switch {
	case e.IsHidden:
	case e.Result.Outcome == transport.Delivered:
		p.calendars.Note(e.ID, calendars.Delivered)
	case e.Result.Outcome == transport.Relayed:
		p.calendars.Note(e.ID, calendars.Sent)
	case e.Result.Outcome == transport.Failed:
		p.calendars.Note(e.ID, calendars.Undelivered)
	}
}

// arrived is the delivery hook. It stores an invitation in the calendar before the message can be read, and consumes the
// generated messages that nobody needs to read. The sender checks at entry determine who has sent external mail.
func (p *Service) arrived(ctx context.Context, a *part.Arrival) (err error) {
	if a.Envelope.Junk || a.Use == mailstore.Junk || !a.Envelope.Unverified.IsZero() {
		return nil // spam and forgeries must not add events
	}
	from := calendars.Sender{Address: strings.ToLower(a.Envelope.From), MessageURL: p.d.MessagePath(&a.Structure.Envelope, p.h.Now())}
	from.Is = func(x string) bool { return strings.EqualFold(x, from.Address) }
	from.IsGenerated = isGenerated(a.Envelope)
	who, isCalendar := p.schedulingSender(a.Envelope)
	known := who != nil
	if isCalendar {
		from.Address, from.IsCalendar = strings.ToLower(who.Address), true
	}
	if known {
		from.Is = binding.IsAddressOf(p.state, who)
	}
	from.Proven = func(header []byte) []string {
		return filter.Proven(a.Envelope, a.Structure.Envelope.From, header, p.isCompanyHost)
	}
	a.Done, err = p.calendars.Arrived(ctx, a.Recipient.Mailbox, a.Structure, a.Body, from, known)
	if room, ok := p.state.UserByMailbox(a.Recipient.Mailbox); ok && err == nil && isCalendar && roombookings.IsResource(room) &&
		a.Envelope.EntryNode != who.Home && slices.Contains(who.Before, a.Envelope.EntryNode) {
		// A former home may send a change that the organizer's calendar lacks, even after its handover.
		return p.calendars.RequestComparison(ctx, room.Mailbox)
	}
	return err
}

// maxInvited limits the size of a group whose members are invited individually. A larger group gets one message.
const maxInvited = 500

// groupMembers implements calendars.Deps.Members.
func (p *Service) groupMembers(address string) (out []calendars.Member) {
	a, err := mesh.ParseAddress(address)
	if err != nil {
		return nil
	}
	r := p.state.Resolve(a)
	if r.Kind != domain.Inside || !r.Expanded || len(r.Recipients) > maxInvited {
		return nil
	}
	for _, x := range r.Recipients {
		m := calendars.Member{Address: strings.ToLower(x.Address), Name: x.Address}
		if u, ok := p.state.User(x.User); ok {
			m.Name = accounts.DisplayName(u)
		}
		out = append(out, m)
	}
	return out
}

// cannotName implements calendars.Deps.CannotName. Other offices trust a branch-only office only for its own users.
func (p *Service) cannotName(address string) string {
	if u, ok := binding.FindOwner(p.state, address); ok && (u.Home == p.h.Offices.Self() || p.h.Offices.IsCandidate(p.h.Offices.Self())) {
		return ""
	}
	return fmt.Sprintf("%s, which hosts this calendar, cannot send invitations on behalf of %s. "+
		"Create the meeting in your own calendar, or make this calendar's owner the organizer.", p.state.OfficeName(p.h.Offices.Self()), address)
}

// languageOf returns the language for mail to an address. Only a user's home office knows the user's choice.
func (p *Service) languageOf(address string) *i18n.Language {
	if u, ok := binding.FindOwner(p.state, address); ok && u.Home == p.h.Offices.Self() {
		return p.h.Notify.Language(u.Mailbox)
	}
	return p.h.Company.Language()
}

// explainDelay explains to an organizer why a room cannot reply now, or returns "".
func (p *Service) explainDelay(organizer, address string) string {
	u, ok := roombookings.FindResource(p.state, address)
	if !ok || p.h.Offices.IsOnline(u.Home) {
		return ""
	}
	const text = i18n.Text("%s is hosted at the office %s, which is currently unreachable. Your request is queued " +
		"and will be answered as soon as the connection is restored.")
	return p.languageOf(organizer).T(text, accounts.DisplayName(u), p.state.OfficeName(u.Home))
}
