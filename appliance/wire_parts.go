package appliance

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"

	"posthouse/appliance/admin/checklist"
	"posthouse/appliance/admin/ui"
	"posthouse/appliance/cluster/updates"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/archiving"
	"posthouse/appliance/mailflow/filtering"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/webapp/manual"
	"posthouse/appliance/webapp/portal"
	"posthouse/appliance/webapp/userdata"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/transport"
)

// makeParts lists the node's capabilities in the order of their start. To add one:
// a package of its own, and a function here or in a file beside this one that
// returns its Part.
func makeParts(n *Node) (parts, error) {
	snoozed := newSnooze(n)
	n.merges = newMergeTarget(n)
	webmail, err := webmailPart(n, n.userData.Portal(), snoozed)
	push, failed := pushPart(n)
	signIns, signInsErr := n.security.history.Part(n.userData.Portal().RequireVerifiedSession)
	contacts, wrong := contactsPart(n, n.userData.Portal())
	feeds, unread := feedsPart(n, n.userData.Portal())
	newcomers, bad := onboardingPart(n)
	oldMail, unseen := oldServerPart(n)
	files, filesErr := filesPart(n)
	listOperations, listPages, listsErr := listParts(n)
	twoFactor, twoFactorErr := twoFactorPart(n)
	appPasswords, appPasswordsErr := appPasswordsPart(n)
	return parts{
		n.status.Part(),
		acknowledgePart(n),
		logsPart(n),
		connectionsPart(n),
		n.disk.Part(),
		n.logo.Part(),
		manual.Part(n.logger("web")),
		settings{n}.part(),
		n.members.part(),
		n.accounts.Part(),
		n.security.credentials.Part(),
		n.security.rules.Part(),
		n.security.factors.Part(),
		n.security.policy.Part(),
		appPasswords,
		signIns,
		n.references.Part(),
		assignmentsPart(n),
		newcomers,
		domainsPart(n),
		n.footers().Part(),
		n.queueAdmin.QueuePart(n.confirmations.QueueDelete),
		companyPart(n),
		n.mailboxes.part(),
		carriers{n}.part(),
		n.space.part(),
		publishPart(n),
		n.elections.secretsPart(),
		n.certs.part(),
		n.certs.given.Part(),
		reconcilePart(n),
		n.merges.Part(),
		switchoverPart(n),
		n.filter.Part(),
		n.lists.Part(),
		mailPart(n),
		pop3Part(n),
		n.queueAdmin.QuarantinePart(n.confirmations.DeleteQuarantined),
		archiving.New(archiving.Deps{Company: company{n.accounts, n}, Offices: offices{n}, Store: store{n},
			Disk: n.env.Disk, DataDir: n.cfg.DataDir, Alerts: n.alerts, Now: n.now,
			Log: n.logger("archive")}).Part(n.confirmations.ChangeArchive),
		n.backups.Part(n.confirmations.ChangeBackup),
		auditPart(n),
		historyPart(n),
		autoconfigPart(n),
		n.userData.PortalPart(func() map[string]http.Handler { return n.catchUp.holdAll(n.parts.forOffices()) }),
		twoFactor,
		n.userData.SendersPart(),
		ssoPart(n),
		n.userData.CalendarsPart(),
		n.directories.Part(),
		n.mailboxes.moves.Part(),
		n.replicas.Part(),
		n.failover.Part(),
		oldMail,
		files,
		n.userData.MailPart(),
		n.security.forwarding.Part(),
		n.userData.Signatures().Part(),
		withOutbox(n, webmail),
		snoozePart(snoozed),
		n.retention.Part(),
		listOperations,
		listPages,
		n.recall.Part(),
		n.resend.Part(),
		push,
		contacts,
		ldapAddressBookPart(n),
		feeds,
		n.sending.part(),
		checklist.New(checklist.Deps{Company: company{n.accounts, n}, HasFilter: n.filter.IsEnabled, BackupKey: n.backups.PublicKey,
			PendingInvitations: n.accounts.InvitedCount, HasTrustedCertificate: settings{n}.trusted, Now: n.now, Log: n.logger("firststeps"),
			CachedDNS: n.sending.known, CheckDNS: func(ctx context.Context) error {
				_, err := n.sending.dns(ctx, apitypes.DNSRequest{Check: true})
				return err
			}}).Part(),
		n.reachability.part(),
		maintenancePart(n),
		updates.New(updates.Deps{Company: company{n.accounts, n}, Offices: offices{n}, ReadFile: n.env.Files.Read,
			WriteFile: func(name string, b []byte) error { return n.env.Files.Write(name, b, 0o600) },
			Dir:       filepath.Dir(n.cfg.ControlSocket), Version: n.version, Status: n.status.Status, Log: n.logger("updates")}).Part(),
		setupPart(n),
	}, errors.Join(err, listsErr, signInsErr, twoFactorErr, failed, wrong, unread, bad, unseen, appPasswordsErr, filesErr)
}

// historyPart remembers what happened lately, at this office and as all offices know it.
func historyPart(n *Node) Part {
	return n.history.Part(historyDeps(n))
}

func historyDeps(n *Node) tracking.Deps {
	return tracking.Deps{Company: company{n.accounts, n}, Offices: offices{n}, Store: store{n},
		ListQueued: n.queueAdmin.ListAll, ListQuarantined: n.queueAdmin.ListQuarantined}
}

// newUserData has what people with a mailbox set for themselves, and their pages.
func newUserData(n *Node) (*userdata.Service, error) {
	return userdata.New(userdata.Deps{Company: company{n.accounts, n}, Offices: offices{n}, Store: store{n},
		ConserveMemory: n.env.ConserveMemory,
		Sign:           n.sign, Authenticate: n.logins.httpLogin, FindUser: n.directories.UserByLogin, OnAuthenticated: ui.MarkAuthenticated,
		Gate:           n.security.gate,
		SubmitMessage:  n.post,
		ForwardMessage: n.sendOn, Addresses: n.references.Tracker(), Senders: browserMail{n}.senders,
		OnForwarded: func(env *transport.Envelope, st *mime.Structure, by rules.Person, to string, kept bool) {
			n.history.Add(tracking.ForwardStep(env, st, by.Address, to, kept))
		},
		IsForwardingBlocked: n.forwardingPolicy().Blocks,
		OnForwardingBlocked: func(env *transport.Envelope, st *mime.Structure, by rules.Person, to string) {
			n.history.Add(tracking.BlockedForwardStep(env, st, by.Address, to))
		},
		OpenMail: func(ctx context.Context, p portal.User) (access.Mail, error) {
			return n.OpenMailbox(ctx, p.ID, p.Mailbox)
		},
		ListQuarantined: func(ctx context.Context, p portal.User) ([]apitypes.QuarantinedMessage, []string, error) {
			return n.queueAdmin.ListUserQuarantine(ctx, p.Mailbox, func(id mesh.NodeID) http.RoundTripper { return n.userData.Transport(id, p.Address) })
		},
		ReleaseQuarantined: func(ctx context.Context, p portal.User, office, id string) error {
			return n.queueAdmin.ReleaseForUser(ctx, p.Mailbox, p.Address, office, id,
				func(id mesh.NodeID) http.RoundTripper { return n.userData.Transport(id, p.Address) })
		},
		NotifyUser: func(ctx context.Context, person, subject, text string) error {
			return tell(ctx, n, person, subject, text)
		},
		Servers:       settings{n}.ownMailServers,
		IsCompanyHost: n.ourHost, LogoURL: n.logo.URL, Now: n.now, NewLogger: n.logger})
}

// newFilter has mail from outside, and to there, checked.
func newFilter(n *Node) *filtering.Filter {
	return filtering.New(filtering.Deps{Company: company{n.accounts, n}, Offices: offices{n}, Store: store{n},
		RspamdAddr: n.cfg.Rspamd, FileExists: n.env.IsInstalled, Host: n.cfg.Host, Dial: n.env.Dial, IsOwnHost: n.ourHost,
		Alerts: n.alerts,
		Log:    n.logger("filter"),
		ReportState: func(state string) error {
			if n.env.IsInstalled == nil || !n.env.IsInstalled("/usr/lib/posthouse/control-clamav") {
				return nil // not installed from the package
			}
			return n.env.Files.Write(filepath.Join(filepath.Dir(n.cfg.ControlSocket), "filter-state"), []byte(state+"\n"), 0o600)
		},
		CountExternal: func(env *transport.Envelope, rcpts []transport.Recipient) int {
			l := lookup{n}
			return l.outside(l.routing().Decide(env, rcpts))
		},
		OnReject: func(env *transport.Envelope, rcpts []transport.Recipient, body transport.Body, why *transport.Fault) {
			n.history.Add(tracking.RejectedMessageStep(env, rcpts, body, why))
		},
		TrainRemote: func(ctx context.Context, office mesh.NodeID, body []byte) error {
			_, err := n.ask(ctx, office, call{Method: callLearn, Body: body})
			return err
		}})
}

// poke lets who waits at c look again. It does not wait.
func poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
