package webmail

import (
	"context"
	"net/mail"
	"net/netip"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/signatures"
	"posthouse/appliance/webapp/snooze"
	"posthouse/appliance/webapp/unsubscribe"
	"posthouse/freebusy"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Settings holds the users' mail settings; see mailsettings.Service.
type Settings interface {
	Rules() *rules.Store
	Signatures() *signatures.Service
	Senders(portal.User) []string
	ChangeOwnRules(context.Context, portal.User, apitypes.MailRulesChange) error
}

// Calendars holds the users' calendars and contacts; see calendarserver.Service.
type Calendars interface {
	ContactGroups() *groups.Service
	FindContacts(m mesh.MailboxID, query string, limit int) ([]mail.Address, error)
	Delegation
}

// FolderShares shares folders; see foldershares.Service.
type FolderShares interface {
	Colleagues(user mesh.ID) []*domain.User
	SharedFolders(ctx context.Context, address string) ([]apitypes.SharedFolder, error)
	ShareFolder(context.Context, apitypes.FolderShare) (apitypes.SharedFolder, error)
}

// SentCopies files sent messages at an unreachable home; see sentcopy.Service.
type SentCopies interface {
	SaveSentCopy(ctx context.Context, who portal.User, text []byte) error
}

// Features holds the other features that the webmail of a node uses.
type Features struct {
	Portal     *portal.Portal
	Settings   Settings
	Calendars  Calendars
	Folders    FolderShares
	SentCopies SentCopies
	Sharing    *sharing.Mailboxes
	Outbox     *outbox.Outbox
	Snooze     *snooze.Service
	Recall     Recaller
	// RetentionDays returns after how many days a user's Trash and Junk are emptied, or 0 for never.
	RetentionDays func(*domain.User) (trashDays, junkDays int)
	// SentStatus reports the delivery status of sent messages.
	SentStatus func(context.Context, apitypes.DeliveryReportRequest) (apitypes.DeliveryReport, error)
	// TrackStream is Deps.TrackStream.
	TrackStream func(user mesh.ID, client netip.Addr, disconnect func()) (remove func())
	Unsubscribe *unsubscribe.Service
}

// NewPart returns the webmail of a node, including its outbox. It fails only if a template is invalid.
func NewPart(h part.Host, f Features) (part.Part, error) {
	s, err := New(newDeps(h, f))
	if err != nil {
		return part.Part{}, err
	}
	p := f.Outbox.Part()
	outboxRows := p.MailboxRows
	p.Name, p.Run, p.Calls = "webmail", append(p.Run, s.Run), f.Unsubscribe.Calls()
	p.MailboxRows = func(m mesh.MailboxID) []string { return append(MailboxRows(m), outboxRows(m)...) }
	p.PublicHandlers = f.Portal.RequireSessionsWithFallbacks(s.Pages(), s.Away())
	p.PublicHandlers["GET "+staticPath] = s.Static()
	p.PublicHandlers["GET "+layout.Prefix] = layout.Static()
	p.PublicHandlers["GET "+layout.ManifestPath] = layout.Manifest(h.Company.Name)
	return p, nil
}

func newDeps(h part.Host, f Features) Deps {
	c, calendars := company{h, h.Company.State(), f.Settings, f.Calendars, f.Folders, f.Sharing}, h.Store.Calendars
	return Deps{
		Mail: func(ctx context.Context, who portal.User) (access.Mail, error) {
			return f.Sharing.OpenCombined(ctx, who.ID, who.Mailbox)
		},
		Owners: c.owners, Aliases: c.aliases, Domains: c.domains, Shared: c.shared, Colleagues: c.colleagues, People: c.people, Away: c.away,
		Colleague: c.colleague, Named: c.hasUserNamed, OurHost: c.isOfficeHost, OurAddress: c.isOwnAddress, AutoReply: c.autoReply,
		Senders: f.Settings.Senders, SharedFolders: f.Folders.SharedFolders, ShareFolder: f.Folders.ShareFolder,
		KeepSent: f.SentCopies.SaveSentCopy,
		Rules:    f.Settings.Rules, OwnSignatures: f.Settings.Signatures().Own, Groups: f.Calendars.ContactGroups(),
		Outbox: f.Outbox, Check: f.Outbox.CheckAddresses, Snooze: f.Snooze, Unsubscribe: f.Unsubscribe, Recall: f.Recall,
		TrackStream: f.TrackStream, MaxMessage: h.Company.MaxMessageBytes, Rows: h.Store.Rows, Zone: h.Company.TimeZone, Now: h.Now, Log: h.Log,
		Signature: func(who portal.User) (string, error) { return f.Settings.Rules().Signature(who.Mailbox) },
		SetAutoReply: func(ctx context.Context, who portal.User, r AutoReply) error {
			return f.Settings.ChangeOwnRules(ctx, who,
				apitypes.MailRulesChange{AutoReply: &r.Text, InternalAutoReply: &r.InternalText, From: &r.From, Until: &r.Until})
		},
		Usage: func(who portal.User) (used, quota int64, err error) {
			box, err := h.Store.Mail().Mailbox(who.Mailbox)
			if err != nil {
				return 0, 0, err
			}
			_, used = box.Usage()
			return used, box.Quota(), nil
		},
		RetentionDays: func(address string) (trashDays, junkDays int) {
			if u, ok := c.state.Login(address); ok {
				return f.RetentionDays(u)
			}
			return 0, 0
		},
		Sent: func(ctx context.Context, who portal.User, ms []apitypes.SentMessage) (apitypes.DeliveryReport, error) {
			report, err := f.SentStatus(ctx, apitypes.DeliveryReportRequest{Login: who.Address, Messages: ms})
			return report.WithDisplayNames(c.state.OfficeDisplayName), err
		},
		Delegation: f.Calendars,
		Meeting: func(who portal.User, part []byte) (*schedule.Meeting, error) {
			return calendars().Meeting(who.Mailbox, part)
		},
		Busy: func(who portal.User, w freebusy.Interval) ([]freebusy.Busy, error) {
			return calendars().Busy(who.Mailbox, w)
		},
		Reply: func(ctx context.Context, who portal.User, part []byte, answer, comment string) (string, error) {
			return calendars().Reply(ctx, who.Mailbox, part, answer, comment)
		},
		ApplyToCalendar: func(ctx context.Context, who portal.User, part []byte) (int, func(context.Context) error, error) {
			return calendars().ApplyMessage(ctx, who.Mailbox, part)
		},
		DeleteFromCalendar: func(ctx context.Context, who portal.User, part []byte) (int, func(context.Context) error, error) {
			return calendars().DeleteMessageEvents(ctx, who.Mailbox, part)
		},
	}
}
