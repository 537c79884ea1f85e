package appliance

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/connectivity"
	"posthouse/appliance/mailflow/mailinglists"
	"posthouse/appliance/mailflow/sourceip"
	"posthouse/appliance/monitor/alerts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/dkim"
	"posthouse/transport/mtasts"
	"posthouse/transport/route"
	"posthouse/transport/smtpout"
	"posthouse/transport/srs"
)

// sending is what mail needs that leaves the company: signatures, a sender address
// that the outside believes, and DNS records. Its keys and secrets stand in the
// settings: values "dkim.NAME", secrets "dkim.NAME" and "srs", and those below.
type sending struct {
	n        *Node
	policies *mtasts.Finder       // of the domains that we write to
	Line     connectivity.Monitor // the way out
	origin   *sourceip.Selector   // from where mail leaves
	look     chan struct{}        // the keys may have changed, or their records
	checked  atomic.Pointer[dnsCheck]

	mu      sync.Mutex // guards what follows
	keys    *dkim.Keys // as opened last
	version uint64     // of their secret
}

const (
	dkimKey   = "dkim." // + the keys' name
	srsSecret = "srs"

	outboundKey = "outbound." // + the node's id: a mesh.Outbound, a value; absent: through the master

	mtastsMode = "mta-sts" // a mtasts.Mode, a value

	smarthostUser     = "smarthost.user"     // a value
	smarthostPassword = "smarthost.password" // a secret

	collectEvery = 20 * time.Second
)

func newSending(n *Node) *sending {
	from := sourceip.Deps{Host: n.cfg.Host, LocalAddr: n.env.SourceAddr, Resolver: n.env.PublicResolver}
	policies := &http.Transport{DialContext: n.env.DialAbsolute, TLSClientConfig: &tls.Config{Time: n.now}, DisableKeepAlives: true}
	return &sending{n: n, look: make(chan struct{}, 1), origin: sourceip.New(from),
		policies: mtasts.New(mtasts.Deps{LookupTXT: n.env.Resolver.LookupTXT, Transport: policies})}
}

func (s *sending) Part() Part {
	return Part{
		Name:           "sending",
		PublicHandlers: map[string]http.Handler{"GET " + mtasts.Path: http.HandlerFunc(s.servePolicy)},
		Ops:            []api.Route{api.DomainDNS.Handle(s.DNS), api.DKIMKeys.Handle(s.list), api.RotateDKIMKeys.Handle(s.rotate)},
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Values|domain.Nodes) != 0 {
				poke(s.look)
			}
		},
		Run: []func(context.Context) error{s.run, s.watchLine, s.collect},
	}
}

// Conditions are what is wrong with the way to the Internet. waits: mail waits for it.
func (s *sending) Conditions(now time.Time, waits bool, add func(alerts.Condition)) {
	if c, ok := s.origin.Condition(now); ok && s.n.state.Settings().Smarthost == "" {
		c.Severity = min(c.Severity, s.Gravity())
		add(c)
	}
	if waits || s.Line.IsDown() {
		if c, ok := s.Line.Condition(now, s.n.peers.Sender()); ok {
			add(c)
		}
	}
}

// carrier carries mail for a domain to hosts of the Internet, and that for a domain of
// ours to the server that people had before.
func (s *sending) carrier(to string) transport.Carrier {
	was := s.smarthost(to) // first: a change from here on is seen
	c := s.client(to)
	if c == nil {
		return nil
	}
	return smarthostCarrier{movedInCarrier{c, s.n}, s, to, was}
}

// reach finds out whether mail for a domain could leave, and tells line.
func (s *sending) reach(ctx context.Context, domain string) {
	if c := s.client(domain); c != nil {
		c.Reach(ctx, domain)
	}
}

// watchLine has another office send while the Internet does not answer this one.
func (s *sending) watchLine(ctx context.Context) error {
	s.Line.Watch(ctx, s.reach, func() {
		s.n.logger("sending").Info("Internet connectivity changed", "down", s.Line.IsDown())
		s.n.peers.PublishTags()
		poke(s.n.peers.Changed)
	})
	return nil
}

// collect has what a gateway took, and cannot send now, sent by another one: it asks soon
// for what was given back, not at the hour that is due.
func (s *sending) collect(ctx context.Context) error {
	for {
		select {
		case <-time.After(collectEvery):
		case <-ctx.Done():
			return nil
		}
		v := s.n.peers.View.Load()
		if self, _ := v.Member(v.Self); (!self.Gateway || self.Offline) && route.Sender(v) == 0 {
			continue
		}
		for _, m := range v.Members {
			if m.ID != v.Self && m.Offline {
				s.n.queue.Room(transport.Destination{Scope: transport.ScopeGateway, Node: m.ID})
			}
		}
	}
}

// client speaks with the hosts that take mail for a domain; nil when it cannot be made.
func (s *sending) client(to string) *smtpout.Carrier {
	n := s.n
	cfg := smtpout.Config{Hostname: n.cfg.Host, Port: uint16(n.cfg.SMTPOutPort)}
	smarthost, sender := n.state.Settings().Smarthost, s.sender
	reached := func(domain string, err error) { n.sending.Line.RecordAttempt(n.now(), smarthost, domain, err) }
	if old := n.domains.unknownTo(to); old != "" {
		host, port := n.domains.server(old)
		cfg.Smarthost = &smtpout.Smarthost{Host: host, Port: port}
		reached = func(domain string, err error) { n.domains.reached(domain, host, err) }
		sender = nil // it is ours too, and sees who wrote
	} else if smarthost != "" {
		host, port, err := domain.ParseSmarthost(smarthost)
		if err != nil {
			n.log.Error("invalid smart host setting", "err", err) // the master has refused such a setting
			return nil
		}
		// RFC 8314 section 3.3
		cfg.Smarthost = &smtpout.Smarthost{Host: host, Port: port, ImplicitTLS: port == 465, User: n.state.Settings().Values[smarthostUser]}
		if cfg.Smarthost.User != "" {
			password, err := n.state.Secret(smarthostPassword)
			if err != nil { // the smarthost refuses us, and the mail waits with that reason
				n.logger("smtpout").Error("cannot read the smart host password", "err", err)
			}
			cfg.Smarthost.Password = string(password)
		}
	}
	names, choose := n.env.Resolver, s.origin.Choose
	if cfg.Smarthost != nil {
		names, choose = n.env.SearchResolver, nil
	}
	c, err := smtpout.New(cfg, smtpout.Deps{Resolver: names, Dial: n.env.Dial, Logger: n.logger("smtpout"), Rand: n.env.Random,
		TLS: &tls.Config{Time: n.now},
		Ready: func() error {
			if err := n.journal.Err(); err != nil {
				return err
			}
			if n.journal.Full() {
				return fmt.Errorf("outgoing mail is queued until disk space is available: %w", transport.ErrNoSpace)
			}
			return nil
		},
		Choose:  choose,
		Reached: reached,
		Edit: func(leg *transport.Leg) (transport.Body, error) {
			if leg.Envelope.List != "" {
				return mailinglists.WithoutUnsubscribe(leg.Body)
			}
			return n.footers().Edit(leg)
		},
		Personal: func(leg *transport.Leg, r *transport.Recipient) []byte {
			return n.lists.UnsubscribeFields(&leg.Envelope, r)
		},
		Sign:   s.signer(),
		Sender: sender,
		Policy: func(ctx context.Context, domain string) func(string) bool {
			if p := s.policies.Policy(ctx, domain); p != nil && p.Mode == mtasts.Enforce {
				return p.Names
			}
			return nil
		},
		OwnName: func(host string) bool { return n.isOffice(strings.TrimSuffix(host, ".")) }})
	if err != nil {
		n.log.Error("cannot create the outgoing SMTP client", "err", err)
		return nil
	}
	return c
}

// Outbound is how the mail of a node's people leaves for the Internet.
func (s *sending) Outbound(id mesh.NodeID) mesh.Outbound {
	if o := s.n.state.Settings().Values[outboundKey+id.String()]; o != "" {
		return mesh.Outbound(o)
	}
	return mesh.OutboundMaster
}

// Gateway reports whether a node hands mail to the Internet: only candidates have the
// keys that it takes.
func (s *sending) Gateway(x *domain.Node) bool {
	return x.Candidate() && s.Outbound(x.ID) != mesh.OutboundNone
}

func (s *sending) SetOutbound(ctx context.Context, x *domain.Node, o mesh.Outbound) error {
	switch o {
	case mesh.OutboundMaster, mesh.OutboundNone:
	case mesh.OutboundDirect:
		if !x.Candidate() {
			return apitypes.Errorf(apitypes.Usage, "outbound.plain",
				"%s is a branch-only office: only master candidates hold the DKIM keys needed to send mail to the Internet.", x.Name)
		}
	default:
		return apitypes.Errorf(apitypes.Usage, "outbound", "The outbound mode must be master, direct or none, not %q.", string(o))
	}
	if o == mesh.OutboundMaster {
		o = "" // forgotten
	}
	_, err := s.n.propose(ctx, &domain.SetSettings{Values: map[string]string{outboundKey + x.ID.String(): string(o)}})
	return err
}

// smarthost tells one way out to a domain, or log-in there, from another.
func (s *sending) smarthost(to string) string {
	x := s.n.state.Settings()
	return fmt.Sprintf("%s %s %s %d", s.n.domains.unknownTo(to), x.Smarthost, x.Values[smarthostUser], x.Secrets[smarthostPassword].Version)
}

// smarthostCarrier stops taking messages when the smart host setting changes. Otherwise a Carry to
// a busy domain could use the old setting for hours.
type smarthostCarrier struct {
	transport.Carrier
	s       *sending
	to, was string
}

// Carry implements transport.Carrier: it delivers the messages from src to the destination d. It stops
// taking messages from src when the smart host setting changes.
func (c smarthostCarrier) Carry(ctx context.Context, d transport.Destination, src transport.Source) error {
	pull, end := context.WithCancel(ctx)
	defer end()
	look := func(domain.Change) {
		if c.s.smarthost(c.to) != c.was {
			end()
		}
	}
	defer c.s.n.state.Watch(look)()
	look(domain.Change{})
	return c.Carrier.Carry(ctx, d, endingSource{src, pull})
}

// endingSource is a transport.Source that has no more messages once pull is done.
type endingSource struct {
	transport.Source
	pull context.Context
}

// Next implements transport.Source: it returns the next queued message. It returns io.EOF once the
// carrier has been told to stop taking messages, for example because the smart host setting changed.
func (s endingSource) Next(ctx context.Context) (*transport.Leg, error) {
	if s.pull.Err() != nil { // or a leg that is ready could win against it
		return nil, io.EOF
	}
	next, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.pull, func() { cancel(io.EOF) })()
	leg, err := s.Source.Next(next)
	if err != nil && ctx.Err() == nil && s.pull.Err() != nil {
		err = io.EOF
	}
	return leg, err
}

// Change adds to a change of the settings what concerns sending.
func (s *sending) Change(r apitypes.SettingsChange, c *domain.SetSettings) error {
	if err := s.changeSmarthost(r, c); err != nil || r.MTASTS == nil {
		return err
	}
	m := mtasts.Mode(*r.MTASTS)
	if m != mtasts.Enforce && m != mtasts.Testing && m != mtasts.None {
		return apitypes.Errorf(apitypes.Usage, "mta-sts", "The MTA-STS mode must be enforce, testing or none, not %q.", string(m))
	}
	if c.Values == nil {
		c.Values = map[string]string{}
	}
	c.Values[mtastsMode] = string(m)
	return nil
}

// changeSmarthost adds who logs in at the smarthost.
func (s *sending) changeSmarthost(r apitypes.SettingsChange, c *domain.SetSettings) error {
	if r.Smarthost == nil && r.SmarthostUser == nil && r.SmarthostPassword == nil {
		return nil
	}
	if r.SmarthostUser == nil && r.SmarthostPassword == nil && *r.Smarthost == s.n.state.Settings().Smarthost {
		return nil // the same host: who logs in there stays
	}
	user, password := r.SmarthostUser, r.SmarthostPassword
	if user == nil && r.Smarthost == nil { // another password
		old := s.n.state.Settings().Values[smarthostUser]
		user = &old
	}
	if user == nil || *user == "" {
		if password != nil {
			return apitypes.Errorf(apitypes.Usage, "smarthost.user", "A smart host password requires a user name.")
		}
		c.Values, c.Secrets = map[string]string{smarthostUser: ""}, map[string]*domain.Sealed{smarthostPassword: nil}
		return nil
	}
	if password == nil || *password == "" {
		return apitypes.Errorf(apitypes.Usage, "smarthost.password", "A smart host user name requires a password.")
	}
	if r.Smarthost == nil && s.n.state.Settings().Smarthost == "" {
		return apitypes.Errorf(apitypes.Usage, "smarthost.none", "No smart host is configured, so its credentials cannot be set.")
	}
	box, err := s.n.state.SealSecret(smarthostPassword, []byte(*password))
	c.Values, c.Secrets = map[string]string{smarthostUser: *user}, map[string]*domain.Sealed{smarthostPassword: box}
	return err
}

// sender is the envelope sender under which mail leaves for a recipient: always an
// address of ours, which leads bounces to whoever is to hear of them. SPF would refuse
// mail that comes from us in the name of somebody else's domain.
func (s *sending) sender(env *transport.Envelope, r *transport.Recipient) string {
	if env.From == "" {
		return "" // a report makes no report
	}
	from := env.From
	if r.Bounces != "" {
		from = r.Bounces
	}
	a, err := mesh.ParseAddress(from)
	if err != nil || s.n.state.IsLocalDomain(a.Domain) {
		return from
	}
	secret, err := s.n.state.Secret(srsSecret)
	if len(secret) == 0 || err != nil {
		s.n.logger("smtpout").Warn("no SRS secret; forwarding with the original envelope sender", "msg_id", env.ID, "err", err)
		return from
	}
	return srs.Forward(secret, s.n.now(), a, s.n.state.LocalDomains()[0].Name)
}

// bounced resolves an address that sender has made: it leads outside, and takes
// reports alone. A plain member cannot read it.
func (s *sending) bounced(a mesh.Address) (route.Resolution, bool) {
	if !srs.Is(a) || !s.n.state.IsLocalDomain(a.Domain) {
		return route.Resolution{}, false
	}
	secret, err := s.n.state.Secret(srsSecret)
	if len(secret) == 0 || err != nil {
		return route.Resolution{Kind: route.Found, Elsewhere: true}, true
	}
	to, ok := srs.Back(secret, s.n.now(), a)
	if !ok || s.n.state.IsLocalDomain(to.Domain) {
		return route.Resolution{}, false
	}
	return route.Resolution{Kind: route.Found, Targets: []route.Target{{Recipient: transport.Recipient{Address: to.String()}}},
		ReportsOnly: true}, true
}
