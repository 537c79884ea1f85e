package appliance

import (
	"context"
	"crypto/rand"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/cluster/maintenance"
	"posthouse/appliance/cluster/membership"
	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/cluster/reachability"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/listener"
	"posthouse/appliance/core/part"
	"posthouse/appliance/data/migration"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/mailflow/callout"
	"posthouse/appliance/mailflow/collect"
	"posthouse/appliance/mailflow/companyrules"
	"posthouse/appliance/mailflow/dnscheck"
	"posthouse/appliance/mailflow/dnsrecords"
	"posthouse/appliance/mailflow/filtering"
	"posthouse/appliance/mailflow/footers"
	"posthouse/appliance/mailflow/freespace"
	"posthouse/appliance/mailflow/localdelivery"
	"posthouse/appliance/mailflow/maildomains"
	"posthouse/appliance/mailflow/mailinglists"
	"posthouse/appliance/mailflow/mailinglists/listadmin"
	"posthouse/appliance/mailflow/officemail"
	"posthouse/appliance/mailflow/outbound"
	"posthouse/appliance/mailflow/queueadmin"
	"posthouse/appliance/mailflow/queuecopies"
	"posthouse/appliance/mailflow/recall"
	"posthouse/appliance/mailflow/relaying"
	"posthouse/appliance/mailflow/reputation"
	"posthouse/appliance/mailflow/resend"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/mailflow/sendercheck"
	"posthouse/appliance/mailflow/signing"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/security/theft"
	"posthouse/appliance/security/withdrawal"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/webapp/listpages"
	"posthouse/appliance/webapp/push"
	"posthouse/mailstore"
	"posthouse/mailstore/delivery"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/relay"
	"posthouse/transport/route"
	"posthouse/transport/smtpd"
	"posthouse/transport/smtpout"
)

func historyDeps(n *Node) tracking.Deps {
	return tracking.Deps{Host: n.host("history"), Users: n.accounts, Audit: n.audit, CompleteOverview: n.timeline.CompleteOverview,
		MessageIDs:      n.queueAdmin.MessageIDs,
		ListQueued:      n.queueAdmin.ListAll,
		ListQuarantined: n.queueAdmin.ListQuarantined}
}

func newFilter(n *Node) *filtering.Filter {
	return filtering.New(n.ungatedHost("filter"), filtering.Deps{CountExternal: n.router.CountExternal, IsNotSpam: n.companyRules.IsNotSpam,
		LookupTXT: n.sending.keys.LookupTXT, ImportHosts: migration.ServerHosts,
		TreatClaim: n.mailSources.Treat, IsLearning: n.mailSources.IsLearning,
		OnReject: func(env *transport.Envelope, rcpts []transport.Recipient, body transport.Body, why *transport.Fault) {
			n.counters.Filtered(why)
			n.history.Add(tracking.RejectedMessageStep(env, rcpts, body, why))
		},
		TrainRemote: func(ctx context.Context, office mesh.NodeID, body []byte) error {
			_, err := n.cluster.Ask(ctx, office, membership.Call{Method: membership.CallLearn, Body: body})
			return err
		}})
}

func newQueueAdmin(n *Node) *queueadmin.Manager {
	return queueadmin.New(n.host("filter"), queueadmin.Deps{Users: n.accounts, Space: n.space, Copies: n.queueCopies,
		IsDestinationOnline: n.cluster.Peers.IsDestinationOnline})
}

func newRecall(n *Node) *recall.Service {
	return recall.New(n.host("recall"), recall.Deps{PrepareMailbox: n.mailboxes.Prepare, PrepareErasure: n.holds.PrepareErasure,
		OnRecalled: func(id transport.MessageID, m *mime.Envelope, to string) {
			n.history.Add(tracking.RecallStep(id, m, to))
		}})
}

// Recall returns the service that recalls messages. It is usable only while the node is running.
func (n *Node) Recall() *recall.Service { return n.recall }

func newResend(n *Node) *resend.Service {
	return resend.New(n.host("resend"), resend.Deps{Home: n.router.Home, Carrier: n.carrier,
		PrepareMailbox: n.mailboxes.Prepare, BeforeResend: n.recall.WithdrawAgain, AwaitsRestore: n.mailboxes.AwaitsRestore,
		MayHaveDiverged: func(m mesh.MailboxID) bool { return n.replicas.MayHaveDiverged(m) },
		HasReplicas:     func() bool { return replicas.IsEnabled(n.state) },
		IsCurrent:       func() bool { return n.cluster.Elections.StateAge() <= route.CurrentFor },
		Delivered:       func(id transport.MessageID, m mesh.MailboxID) (bool, error) { return n.store.Mail.Delivered(id, m) }})
}

func newQueueCopies(n *Node) *queuecopies.Service {
	return queuecopies.New(n.host("queuecopies"), queuecopies.Deps{
		Replicas:          replicaSettings{n},
		Trail:             func() queuecopies.Trail { return n.cluster.Recovery.Trail },
		IsCurrent:         func() bool { return n.cluster.Elections.StateAge() <= route.CurrentFor },
		Senders:           n.senderCheck,
		IsStolen:          theft.IsStolen,
		FollowsWithdrawal: withdrawal.FollowsWithdrawal,
		Vet: func(peer mesh.NodeID, env *transport.Envelope, rcpts []transport.Recipient) *transport.Fault {
			return n.relay.Vet(peer, env, rcpts)
		},
	})
}

// replicaSettings implements queuecopies.Replicas.
type replicaSettings struct{ n *Node }

func (r replicaSettings) AreOn() bool                { return replicas.IsEnabled(r.n.state) }
func (r replicaSettings) IsLost(id mesh.NodeID) bool { return replicas.IsLost(r.n.state, id) }

func (r replicaSettings) PlaceOf(id mesh.NodeID) mesh.NodeID {
	return replicas.PlacementOf(r.n.state, id).Office
}

func newMailingLists(n *Node) *mailinglists.Service {
	return mailinglists.New(n.host("mailinglists"), mailinglists.Deps{Users: n.accounts, PrepareMailbox: n.mailboxes.Prepare,
		Queue: officemail.ListQueue{Mailer: n.mailer}, AwaitsRestore: n.mailboxes.AwaitsRestore, MayUse: n.senderCheck.MayUse,
		Forwarding: n.forwardingPolicy(), OnExternalChange: n.security.forwarding.Recheck,
		BaseURL: func() string { // the shared host name leads to reachable offices, and outlives any one of them
			return strings.TrimSuffix(n.cluster.Members.ConsoleURL(&domain.Node{Host: n.state.Settings().ClientName}), "/")
		}})
}

// listParts returns the operations on mailing lists, and the pages for moderators and subscribers.
func listParts(n *Node) (operations, pages Part, err error) {
	h := n.host("mailinglists")
	admin := listadmin.New(h, listadmin.Deps{Lists: n.lists, Users: n.accounts})
	s, err := listpages.New(h, listpages.Deps{Lists: n.lists, Moderation: admin, RequireSession: n.webSignIn.Portal().RequireSession})
	return admin.Part(), s.Part(), err
}

func newSenderCheck(n *Node) *sendercheck.Service {
	h := n.host("relay")
	return sendercheck.New(h, sendercheck.Deps{
		Sign:      n.sign,
		IsStolen:  theft.IsStolen,
		IsAllowed: func(office mesh.NodeID, address string) bool { return n.heldMail.IsAllowed(office, address) },
		Marked:    func(sender transport.UnverifiedSender) { n.heldMail.Marked(sender) },
		Warning:   func() string { return filtering.Warning(h) },
	})
}

func newRelaying(n *Node) *relaying.Service {
	return relaying.New(n.host("relay"), relaying.Deps{Store: n.localDelivery, IsDiskFull: n.space.IsDiskFull,
		IsRolledBack: func(id mesh.NodeID) bool { return n.cluster.Recovery.IsRolledBack(id) }, // the history is opened during startup
		IsTooOld:     n.cluster.Peers.IsTooOld,
		Disk:         n.diskWatch.Context,
		Confirm:      n.cluster.Recovery.ConfirmDelivery,
		Senders:      n.senderCheck,
		CheckAuthor:  n.withdrawals.CheckRelayed,
		BranchLimit:  func() int { return n.filter.BranchLimit() },
		Gateways: func() []mesh.NodeID {
			if n.diskWatch.IsHung() {
				return nil // this office could not record which gateway has a message
			}
			return route.Gateways(n.offices.View(), n.cluster.Peers.Rank)
		},
		IsGateway: func() bool {
			x, ok := n.state.Node(n.record.NodeID)
			return ok && n.sending.Gateway(x) && !n.cluster.Peers.IsRelieved()
		}})
}

// canAcceptMail reports whether this office would take a message from the Internet now. It has no conditions of its own: it
// asks the checks behind the SMTP server's replies and the status.
func (n *Node) canAcceptMail() bool {
	if n.life.CheckReady() != nil || n.router.CheckOpenToInternet() != nil {
		return false
	}

	isListening := !listener.IsClosed(n.alerts.Conditions(), listener.SMTP)
	canStore := n.store.Journal.Err() == nil && !n.store.Journal.Full()
	return isListening && canStore && !n.filter.IsRefusingMail()
}

// carrier returns the carrier for a destination.
func (n *Node) carrier(d transport.Destination) transport.Carrier {
	switch d.Scope {
	case transport.ScopeLocal:
		return delivery.New(delivery.Config{Name: n.offices.Name, Logger: n.logger("delivery")}, n.localDelivery)
	case transport.ScopeNode, transport.ScopeGateway:
		if d.Node == 0 {
			return gatewayCarrier{n.host("maintenance"), n.relay}
		}
		return n.relay
	case transport.ScopeOutside:
		return n.sending.Carrier(d.Domain)
	}
	return nil
}

// queueCarrier returns the carrier for the queue, whose mail must not overtake a resend.
func (n *Node) queueCarrier(d transport.Destination) transport.Carrier {
	c := n.carrier(d)
	switch {
	case c == nil, d.Scope == transport.ScopeGateway && d.Node != 0: // the gateway has the mail already
		return c
	case d.Scope == transport.ScopeLocal || d.Scope == transport.ScopeNode:
		c = n.resend.Ordered(c)
	}
	return n.removals.Guard(n.withdrawals.Guard(c))
}

// permitExternal implements smtpout.Deps.Permit.
func (n *Node) permitExternal(ctx context.Context, leg *transport.Leg) error {
	if err := n.withdrawals.Permit(ctx, leg); err != nil {
		return err
	}
	return n.returnedMail.Permit(ctx, leg)
}

// gatewayCarrier passes external mail to a gateway until an office gives up that role.
type gatewayCarrier struct {
	h     part.Host
	relay *relay.Relay
}

func (c gatewayCarrier) Carry(ctx context.Context, d transport.Destination, src transport.Source) error {
	return maintenance.UntilRelieved(ctx, c.h, func(pull context.Context) error {
		return c.relay.Carry(ctx, d, routing.EndingSource{Source: src, Until: pull})
	})
}

func newRouter(n *Node) *routing.Router {
	verifier := &callout.Callout{
		Probe: func(ctx context.Context, host string, port uint16, sender, recipient string) *smtpout.Refusal {
			return n.sending.ProbeOldServer(ctx, host, port, sender, recipient)
		},
		LookupHost: func(ctx context.Context, host string) ([]netip.Addr, error) {
			return n.env.SearchResolver.LookupNetIP(ctx, "ip", host)
		}}
	return routing.New(n.host("routing"), routing.Deps{
		ApplyRules: func(m *routing.Message) error { return n.companyRules.Apply(m) },
		StateAge: func() time.Duration {
			age := n.cluster.Elections.StateAge()
			if n.reconciler.AwaitsReports() { // a branch may have users that the state lacks
				return max(age, 2*route.CurrentFor)
			}
			return age
		},
		IsUnreadable: func() bool { return n.cluster.Elections.DataError() != nil },
		IsRevoked:    n.cluster.Peers.IsRevoked, IsPendingMailbox: n.reconciler.IsPendingMailbox, IsMailboxFull: n.space.IsMailboxFull,
		Outbound: func(id mesh.NodeID) mesh.Outbound { return n.sending.Outbound(id) },
		IsPendingAddress: func(a mesh.Address) bool {
			return n.reconciler.IsPendingAddress(a) || merge.IsPendingDomain(n.state, a.Domain)
		},
		CheckMaintenance: func() error {
			if maintenance.IsOn(n.state, n.record.NodeID) {
				return maintenance.ErrNotAccepting
			}
			return nil
		},
		Verify: verifier.Verify, CheckDisk: n.diskWatch.Err, Stamp: n.withdrawals.Stamp, OnQueued: n.history.Routed,
		OnReject: func(s *smtpd.Session, from, to string, why *transport.Fault) {
			n.history.Add(tracking.RejectedRecipientStep(s.ID, from, to, s.Remote.String(), why))
		}})
}

func newLocalDelivery(n *Node) *localdelivery.Store {
	return localdelivery.New(n.host("delivery"), localdelivery.Deps{Parts: func() []Part { return n.parts },
		PrepareMailbox: func(ctx context.Context, m mesh.MailboxID) (bool, error) { return n.mailboxes.Prepare(ctx, m) },
		Start: func(ctx context.Context, d *mailstore.Delivery,
			hooks func(context.Context, *mailstore.Delivery) error) (*mailstore.Pending, error) {
			return n.recall.StartDelivery(ctx, d, hooks)
		},
		ForwardsOutside: func(m mesh.MailboxID) bool {
			return slices.ContainsFunc(n.mailSettings.Rules().ForwardingAddresses(m), n.forwardingPolicy().LeadsOutside)
		},
		WaitBeforeForwarding: n.cluster.CatchUp.WaitBeforeForwarding,
		WaitForMailbox:       func(ctx context.Context, m mesh.MailboxID) error { return n.mailboxes.AwaitTakeover(ctx, m) },
		Deferral:             func(m mesh.MailboxID) (*transport.Fault, error) { return n.mailboxes.Restores.Deferral(m) },
		OnFiled:              func(a *part.Arrival) { n.history.Add(tracking.FiledStep(a)) },
		AfterHooks: func(ctx context.Context, d *mailstore.Delivery) error {
			if err := collect.RecordConsumed(ctx, n.store.Rows, d); err != nil {
				return err
			}
			return n.resend.RecordConsumed(ctx, d)
		}})
}

func newSpace(n *Node) *freespace.Tracker {
	return freespace.New(n.host("notice"), freespace.Deps{
		OnPeerHasRoom: func(id mesh.NodeID) { n.relay.PeerUp(id) }, // the relay does not dial a full disk
		OnDiskChange: func(isFull bool) {
			if n.store.UpdateAlerts(); isFull {
				n.resend.OnDiskFull()
			}
		}})
}

func newDomains(n *Node) *maildomains.Domains {
	return maildomains.New(n.host("domains"), maildomains.Deps{HasFooter: footers.IsSet,
		CurrentAddress: func(a string) string { return n.accounts.TargetAddress(n.accounts.ResolveTarget(a)) }})
}

// sending holds what mail needs to leave the company: the SMTP client, DKIM keys and DNS records.
type sending struct {
	*outbound.Sender
	*dnscheck.Checker
	keys       *signing.Keys
	reputation *reputation.Monitor
}

// addMissingKeys implements signing.Deps.AddSecrets.
func addMissingKeys(state *domain.Machine, c *domain.SetSettings) error {
	if !autoconfig.FreeBusyKey.IsStored(state) {
		autoconfig.FreeBusyKey.MustPut(c.Values, rand.Text())
	}
	return push.AddVAPIDKey(state, c)
}

func newSending(n *Node) *sending {
	s := &sending{keys: signing.New(n.host("sending"), signing.Deps{DomainKeys: merge.DomainKeys, PrivateDomainKeys: new(merge.Signers).Keys,
		RemoveDomainKeys: merge.RemoveDomainKeys, AddSecrets: addMissingKeys, IsConfirmed: dnscheck.IsConfirmed})}
	s.reputation = reputation.New(n.host("reputation"), reputation.Deps{IsGateway: func(x *domain.Node) bool { return s.Gateway(x) },
		SendsDirectly: func() bool { return s.SendsDirectly() }})
	footer := footers.New(n.host("footers"))
	s.Sender = outbound.New(n.ungatedHost("smtpout"), outbound.Deps{Sign: s.keys.Sign, Forward: n.mailer.Reroute,
		IsPendingDomain: merge.IsPendingDomain, OtherGateway: n.cluster.Peers.Sender, OnReply: s.reputation.Observe,
		Permit:       n.permitExternal,
		MaxSeverity:  func() alerts.Severity { return s.MaxSeverity() },
		OnTestPassed: func() { n.internetMail.RecordConnection(true) },
		Edit: func(leg *transport.Leg) (transport.Body, error) {
			if leg.Envelope.List != "" {
				return mailinglists.WithoutUnsubscribe(leg.Body)
			}
			return footer.Edit(leg)
		},
		Personal: func(leg *transport.Leg, r *transport.Recipient) []byte {
			return n.lists.UnsubscribeFields(&leg.Envelope, r)
		},
		EditPersonal: func(env *transport.Envelope, r *transport.Recipient, post transport.Body) (transport.Body, error) {
			return n.lists.WithUnsubscribeFooter(env, r, post)
		},
		OnLineChange: func() {
			n.logger("sending").Info("Internet connectivity changed", "down", s.Line.IsDown())
			n.cluster.Peers.PublishTags()
			n.cluster.Peers.NotifyChanged()
		}})
	s.Checker = dnscheck.New(n.ungatedHost("sending"), dnscheck.Deps{Keys: s.keys, Policy: s.Policy, FetchPolicy: s.Policies.Fetch,
		Peers:              func() []link.PeerInfo { return n.cluster.Link.Peers() },
		OldServers:         func() []string { return migration.ServerHosts(n.state) },
		RefreshBranchNames: func(ctx context.Context) { n.branchNames.Refresh(ctx) },
		Describe: func(x *domain.Node, d *dnsrecords.Server) {
			tested, _ := n.reachability.Of(x.ID)
			d.SendsOutbound = s.Gateway(x) || n.state.IsRelay(x.ID) // a relay server needs its records before it starts
			d.ForceMX = n.reachability.KeepsMX(x)
			d.SMTPPortClosed, d.MeshPortClosed = tested.Mail == reachability.Unreachable, tested.Join == reachability.Unreachable
		},
		Responds: func(ctx context.Context, x *domain.Node, a netip.Addr) bool {
			port, _ := strconv.ParseUint(n.cluster.Peers.MeshPort(x.ID), 10, 16)
			return n.reachability.Prober.Responds(ctx, x.ID, x.Host, netip.AddrPortFrom(a, uint16(port)))
		}})
	return s
}

func newCompanyRules(n *Node) *companyrules.Service {
	return companyrules.New(n.host("filter"), companyrules.Deps{Routing: n.router.Routing, SendCopy: n.mailer.SendCopy,
		IsForwardingBlocked: n.forwardingPolicy().Blocks, Trace: func(s tracking.Step) { n.history.Add(s) }})
}

func collectPart(n *Node) Part {
	return collect.New(n.host("collect"), collect.Deps{QueuedMessages: n.queueAdmin.QueuedMessages,
		IsDiskFull: func(id mesh.NodeID) bool {
			if id == n.record.NodeID {
				return n.space.DiskFull.Load()
			}
			return n.space.IsDiskFull(id)
		},
		Accept: func(ctx context.Context, env *transport.Envelope, to transport.Recipient, text io.Reader) (isQuarantined bool, err error) {
			onAccept := func(env *transport.Envelope, bundles []transport.Bundle, quarantine string) {
				isQuarantined = quarantine != ""
				n.counters.Accepted(env, bundles, quarantine)
			}
			in := newIntake(n, routing.Intake{Router: n.router, Queue: n.queue, OnAccept: onAccept})
			_, err = in.Accept(ctx, env, []transport.Recipient{to}, text)
			return isQuarantined, err
		},
		IsLive: func(ctx context.Context, m mesh.MailboxID) (bool, error) {
			if isHere, err := n.mailboxes.Prepare(ctx, m); !isHere || err != nil {
				return false, err
			}
			if err := n.mailboxes.AwaitTakeover(ctx, m); err != nil {
				return false, err
			}
			deferral, err := n.mailboxes.Restores.Deferral(m)
			return deferral == nil && !n.store.Mail.Held(m), err
		}}).Part()
}
