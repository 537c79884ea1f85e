package appliance

import (
	"context"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"posthouse/appliance/cluster/maintenance"
	"posthouse/appliance/cluster/membership"
	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/cluster/reachability"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/mailflow/archiving"
	"posthouse/appliance/mailflow/callout"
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
	"posthouse/appliance/mailflow/recall"
	"posthouse/appliance/mailflow/relaying"
	"posthouse/appliance/mailflow/resend"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/mailflow/signing"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/monitor/alerts"
	"posthouse/appliance/webapp/listpages"
	"posthouse/appliance/webapp/push"
	"posthouse/mailstore"
	"posthouse/mailstore/delivery"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/intake"
	"posthouse/transport/link"
	"posthouse/transport/queue"
	"posthouse/transport/route"
	"posthouse/transport/smtpd"
)

func newHistory(n *Node) *tracking.History { return tracking.New(n.now) }

func historyPart(n *Node) Part { return n.history.Part(historyDeps(n)) }

func historyDeps(n *Node) tracking.Deps {
	return tracking.Deps{Host: n.host("history"), Records: n.company(), ListQueued: n.queueAdmin.ListAll,
		ListQuarantined: n.queueAdmin.ListQuarantined}
}

func newFilter(n *Node) *filtering.Filter {
	return filtering.New(n.host("filter"), filtering.Deps{CountExternal: n.carriers.router.CountExternal,
		OnReject: func(env *transport.Envelope, rcpts []transport.Recipient, body transport.Body, why *transport.Fault) {
			n.history.Add(tracking.RejectedMessageStep(env, rcpts, body, why))
		},
		TrainRemote: func(ctx context.Context, office mesh.NodeID, body []byte) error {
			_, err := n.cluster.Ask(ctx, office, membership.Call{Method: membership.CallLearn, Body: body})
			return err
		}})
}

func newQueueAdmin(n *Node) *queueadmin.Manager {
	return queueadmin.New(n.host("filter"), queueadmin.Deps{Users: n.accounts, Space: n.space,
		IsDestinationOnline: n.cluster.Peers.IsDestinationOnline})
}

func newCallout(n *Node) *callout.Callout {
	return &callout.Callout{Host: n.cfg.Host, Dial: n.env.DialSearch,
		LookupHost: func(ctx context.Context, host string) ([]netip.Addr, error) {
			return n.env.SearchResolver.LookupNetIP(ctx, "ip", host)
		}}
}

func archivePart(n *Node) Part {
	return archiving.New(n.host("archive")).Part(n.confirmations.ChangeArchive)
}

func (n *Node) footers() *footers.Service { return footers.New(n.host("footers")) }

func newRecall(n *Node) *recall.Service {
	return recall.New(n.host("recall"), recall.Deps{PrepareMailbox: n.mailboxes.Prepare,
		OnRecalled: func(id transport.MessageID, m *mime.Envelope, to string) {
			n.history.Add(tracking.RecallStep(id, m, to))
		}})
}

// Recall returns the service that recalls messages. It is usable only while the node is running.
func (n *Node) Recall() *recall.Service { return n.recall }

func newResend(n *Node) *resend.Service {
	return resend.New(n.host("resend"), resend.Deps{Home: n.carriers.router.Home, Carrier: n.carriers.carrier,
		PrepareMailbox: n.mailboxes.Prepare, BeforeResend: n.recall.WithdrawAgain,
		HasReplicas: func() bool { return replicas.IsEnabled(n.state) },
		IsCurrent:   func() bool { return n.cluster.Elections.StateAge() <= route.CurrentFor },
		Delivered:   func(id transport.MessageID, m mesh.MailboxID) (bool, error) { return n.store.Delivered(id, m) }})
}

func newMailingLists(n *Node) *mailinglists.Service {
	return mailinglists.New(n.host("mailinglists"), mailinglists.Deps{Users: n.accounts, PrepareMailbox: n.mailboxes.Prepare,
		Queue: officemail.ListQueue{Mailer: n.carriers.mailer},
		BaseURL: func() string { // the shared host name leads to reachable offices, and outlives any one of them
			return strings.TrimSuffix(n.cluster.Members.ConsoleURL(&domain.Node{Host: n.state.Settings().ClientName}), "/")
		}})
}

// listParts returns the operations on mailing lists, and the pages for moderators and subscribers.
func listParts(n *Node) (operations, pages Part, err error) {
	admin := listadmin.New(n.host("mailinglists"), listadmin.Deps{Lists: n.lists, Users: n.accounts})
	s, err := listpages.New(listpages.Deps{Lists: n.lists, Moderation: admin, Company: n.company(), Offices: offices{n},
		CheckStarted: n.life.CheckStarted, Transport: n.userData.Transport, RequireSession: n.userData.Portal().RequireSession,
		Log: n.logger("mailinglists")})
	if err != nil {
		return Part{}, Part{}, err
	}
	return admin.Part(), s.Part(), nil
}

// carriers holds the components that route mail and carry it to mailboxes, other offices and the Internet.
type carriers struct {
	n      *Node
	router *routing.Router
	mailer *officemail.Mailer
	local  *localdelivery.Store
	*relaying.Service
}

func newCarriers(n *Node) carriers {
	c := carriers{n: n, router: newRouter(n), local: newLocalDelivery(n)}
	c.mailer = officemail.New(n.host("mail"), c.router)
	c.Service = relaying.New(n.host("relay"), relaying.Deps{Store: c.local, IsDiskFull: n.space.IsDiskFull,
		IsRolledBack: func(id mesh.NodeID) bool { return n.cluster.Recovery.IsRolledBack(id) }, // the history is opened during startup
		Gateways:     func() []mesh.NodeID { return route.Gateways(n.cluster.Peers.View.Load(), n.cluster.Peers.Rank) },
		IsGateway: func() bool {
			x, ok := n.state.Node(n.id)
			return ok && n.sending.Gateway(x) && !n.cluster.Peers.IsRelieved()
		}})
	return c
}

// carrier returns the carrier for a destination.
func (c carriers) carrier(d transport.Destination) transport.Carrier {
	switch d.Scope {
	case transport.ScopeLocal:
		return delivery.New(delivery.Config{Name: offices{c.n}.Name, Logger: c.n.logger("delivery")}, c.local)
	case transport.ScopeNode, transport.ScopeGateway:
		if d.Node == 0 {
			return gatewayCarrier{c.n}
		}
		return c.n.relay
	case transport.ScopeOutside:
		return c.n.sending.Carrier(d.Domain)
	}
	return nil
}

// QueueCarrier returns the carrier for the queue, whose mail must not overtake a resend.
func (c carriers) QueueCarrier(d transport.Destination) transport.Carrier {
	if d.Scope == transport.ScopeLocal || d.Scope == transport.ScopeNode {
		return c.n.resend.Ordered(c.carrier(d))
	}
	return c.carrier(d)
}

func newRouter(n *Node) *routing.Router {
	return routing.New(n.host("routing"), routing.Deps{StateAge: n.cluster.Elections.StateAge,
		IsUnreadable: func() bool { return n.cluster.Elections.DataError() != nil },
		IsRevoked:    n.cluster.Peers.IsRevoked, IsPendingMailbox: n.reconciler.IsPendingMailbox, IsMailboxFull: n.space.IsMailboxFull,
		IsPendingAddress: func(a mesh.Address) bool {
			return n.reconciler.IsPendingAddress(a) || merge.IsPendingDomain(n.state, a.Domain)
		},
		CheckMaintenance: func() error {
			if maintenance.IsOn(n.state, n.id) {
				return maintenance.ErrNotAccepting
			}
			return nil
		},
		Verify: func(ctx context.Context, client netip.Addr, host string, port uint16, address string) error {
			return n.callout.Verify(ctx, client, host, port, address)
		},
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
		WaitForMailbox: func(ctx context.Context, m mesh.MailboxID) error {
			if slices.ContainsFunc(n.userData.Rules().ForwardingAddresses(m), n.forwardingPolicy().LeadsOutside) {
				if err := n.cluster.CatchUp.WaitBeforeForwarding(ctx); err != nil {
					return err
				}
			}
			return store{n}.AwaitTakeover(ctx, m)
		},
		OnJunk:     func(a *Arrival) { n.history.Add(tracking.JunkStep(a.Envelope, a.Structure, a.Recipient.Address)) },
		AfterHooks: func(ctx context.Context, d *mailstore.Delivery) error { return n.resend.RecordConsumed(ctx, d) }})
}

func newSpace(n *Node) *freespace.Tracker {
	return freespace.New(n.host("notice"), freespace.Deps{
		OnPeerHasRoom: func(id mesh.NodeID) { n.relay.PeerUp(id) }, // the relay does not dial a full disk
		OnDiskChange: func(isFull bool) {
			if n.storage.showStore(); isFull {
				n.resend.OnDiskFull()
			}
		}})
}

func newDomains(n *Node) *maildomains.Domains {
	return maildomains.New(n.host("domains"), maildomains.Deps{HasFooter: footers.IsSet, FooterRemoval: footers.Removal,
		CurrentAddress: func(a string) string { return n.accounts.TargetAddress(n.accounts.ResolveTarget(a)) }})
}

func domainsPart(n *Node) Part {
	return n.domains.Part(n.confirmations.ChangeDomain, n.confirmations.DeleteDomain)
}

// sending holds what mail needs to leave the company: the SMTP client, DKIM keys and DNS records.
type sending struct {
	*outbound.Sender
	*dnscheck.Checker
	keys *signing.Keys
}

func newSending(n *Node) *sending {
	s := &sending{keys: signing.New(n.host("sending"), signing.Deps{DomainKeys: merge.DomainKeys, PrivateDomainKeys: new(merge.Signers).Keys,
		RemoveDomainKeys: merge.RemoveDomainKeys, AddSecrets: push.AddVAPIDKey})}
	footer := n.footers()
	s.Sender = outbound.New(n.host("smtpout"), outbound.Deps{Sign: s.keys.Sign, Forward: n.carriers.mailer.Forward,
		IsPendingDomain: merge.IsPendingDomain, OtherGateway: n.cluster.Peers.Sender,
		MaxSeverity: func() alerts.Severity { return s.MaxSeverity() },
		Edit: func(leg *transport.Leg) (transport.Body, error) {
			if leg.Envelope.List != "" {
				return mailinglists.WithoutUnsubscribe(leg.Body)
			}
			return footer.Edit(leg)
		},
		Personal: func(leg *transport.Leg, r *transport.Recipient) []byte {
			return n.lists.UnsubscribeFields(&leg.Envelope, r)
		},
		OnLineChange: func() {
			n.logger("sending").Info("Internet connectivity changed", "down", s.Line.IsDown())
			n.cluster.Peers.PublishTags()
			n.cluster.Peers.NotifyChanged()
		}})
	s.Checker = dnscheck.New(n.host("sending"), dnscheck.Deps{Keys: s.keys, Policy: s.Policy, FetchPolicy: s.Policies.Fetch,
		Peers: func() []link.PeerInfo { return n.cluster.Link.Peers() },
		Describe: func(x *domain.Node, d *dnsrecords.Server) {
			tested, _ := n.reachability.Of(x.ID)
			d.SendsOutbound, d.ForceMX = s.Gateway(x), n.reachability.KeepsMX(x)
			d.SMTPPortClosed, d.MeshPortClosed = tested.Mail == reachability.Unreachable, tested.Join == reachability.Unreachable
		},
		Responds: func(ctx context.Context, x *domain.Node, a netip.Addr) bool {
			port, _ := strconv.ParseUint(n.cluster.Peers.MeshPort(x.ID), 10, 16)
			return n.reachability.Prober.Responds(ctx, x.ID, x.Host, netip.AddrPortFrom(a, uint16(port)))
		}})
	return s
}

// Part combines the three components' parts.
func (s *sending) Part() Part {
	p, keys := s.Sender.Part(), s.keys.Part()
	p.Ops, p.Tasks, p.OnChange = append(s.Checker.Part().Ops, keys.Ops...), append(p.Tasks, keys.Tasks...), keys.OnChange
	return p
}

// Transitional.
type (
	space        = freespace.Tracker
	domains      = *maildomains.Domains
	endingSource = routing.EndingSource
	lookup       struct{ n *Node }
	recallRouter struct {
		intake.Router
		n *Node
	}
	recipients struct{ lookup }
	senders    struct{ lookup }
	custody    struct {
		lookup
		queue *queue.Queue
		once  bool
	}
)

// Transitional.
const smarthostUser = outbound.SmarthostUserKey

// Transitional.
var errRevoked, errUnread, documented = routing.ErrRevoked, routing.ErrUnreadable, dnscheck.Unassigned

// Transitional.
func newLookup(n *Node) lookup { return lookup{n} }
func (c carriers) BuildRelay() { c.n.relay = c.Open() }
func (st settings) inside() *apitypes.LocalDNSRecord {
	return dnscheck.LocalRecord(st.n.host("sending"))
}
func (n *Node) address(listen string) (netip.Addr, error) {
	return dnscheck.LocalAddress(n.env, listen)
}
func (n *Node) ourHost(name string) bool                 { return routing.IsCompanyHost(n.state, name) }
func (n *Node) isOffice(name string) bool                { return routing.IsOfficeHost(n.state, name) }
func (l lookup) Routing() route.State                    { return l.n.carriers.router.Routing() }
func (l lookup) Resolve(a mesh.Address) route.Resolution { return l.n.carriers.router.Resolve(a) }
func (l lookup) ErrHome(id mesh.NodeID, err error) error { return l.n.carriers.router.ErrHome(id, err) }
func (l lookup) MayWrite(user string, a mesh.Address) bool {
	return l.n.carriers.router.CanSendAs(user, a)
}

func (l lookup) Next(r *transport.Recipient) (transport.Destination, bool) {
	return l.n.carriers.router.Next(r)
}
func (l lookup) ResolveReport(env *transport.Envelope, to string) []transport.Bundle {
	return l.n.carriers.router.ResolveReport(env, to)
}
func (r recipients) Check(ctx context.Context, s *smtpd.Session, to transport.Recipient) error {
	return routing.Recipients{Router: r.n.carriers.router}.Check(ctx, s, to)
}
func (r senders) Check(ctx context.Context, s *smtpd.Session, from mesh.Address, p smtpd.MailParams) (transport.Origin, error) {
	return routing.Senders{Router: r.n.carriers.router}.Check(ctx, s, from, p)
}
func (r recallRouter) Route(env *transport.Envelope, rcpts []transport.Recipient) (intake.Plan, *transport.Fault) {
	return r.n.recall.WrapRouter(r.Router, r.n.carriers.router).Route(env, rcpts)
}
func (c custody) Route(env *transport.Envelope, rcpts []transport.Recipient) (intake.Plan, *transport.Fault) {
	return routing.Intake{Router: c.n.carriers.router, Queue: c.queue, Once: c.once}.Route(env, rcpts)
}
func (n *Node) deliveryHome(m mesh.MailboxID) (mesh.NodeID, uint64, bool) {
	return routing.DeliveryHome(n.state, m)
}
func (n *Node) post(ctx context.Context, env *transport.Envelope, to transport.Recipient, text []byte) error {
	return n.carriers.mailer.Submit(ctx, env, to, text)
}
func (n *Node) sendOn(ctx context.Context, env *transport.Envelope, to transport.Recipient, text io.Reader) error {
	return n.carriers.mailer.Forward(ctx, env, to, text)
}
func tell(ctx context.Context, n *Node, to, subject, text string) error {
	_, err := letter(ctx, n, to, subject, text)
	return err
}
func letter(ctx context.Context, n *Node, to, subject, text string) (transport.MessageID, error) {
	return n.carriers.mailer.Notify(ctx, to, subject, text)
}
func write(ctx context.Context, n *Node, name, bounces, to, subject, text string) (transport.MessageID, error) {
	return n.carriers.mailer.Write(ctx, name, bounces, to, subject, text)
}
func writeOnce(ctx context.Context, n *Node, id transport.MessageID, name, bounces, to, subject, text string) error {
	return n.carriers.mailer.WriteOnce(ctx, id, name, bounces, to, subject, text)
}
