// Package filter decides whether a message entering the mesh is accepted, marked as spam,
// quarantined or rejected, before the sending server gets its reply. It queries rspamd once per
// message and acts on the verdict. The built-in checks are SPF, DKIM and DMARC, allowed and blocked
// networks and senders, blocked attachment types, encrypted archives and a per-user limit on external recipients.
//
// intake calls it with the complete message. It stores nothing on disk.
package filter

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"posthouse/transport"
	"posthouse/transport/senderauth"
)

// Deps holds the filter's dependencies. Functions must be safe for concurrent use.
type Deps struct {
	Settings func() *Settings
	// Rspamd is the address:port of rspamd's normal worker.
	Rspamd string
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
	// Host is this node's host name, used as the authserv-id of Authentication-Results.
	Host string
	// Ours reports whether the name in a received Authentication-Results field is one of the company's hosts or domains.
	Ours func(name string) bool
	// CountExternal returns how many addresses outside the company would get a message, with
	// groups and aliases expanded.
	CountExternal func(env *transport.Envelope, rcpts []transport.Recipient) int
	// IsNotSpam reports whether a rule exempts an external message, as if its From address were allowed. It may be nil.
	IsNotSpam func(env *transport.Envelope, rcpts []transport.Recipient, body transport.Body) (bool, error)
	// Resolver serves the sender checks, which also need IsOldServer and Warning. If it is nil, they are skipped.
	Resolver senderauth.Resolver
	// IsOldServer reports whether a client is the server that the company is moving from. An error means that this is unknown.
	IsOldServer func(ctx context.Context, client netip.Addr) (bool, error)
	// Warning returns the subject prefix for TreatWithWarning.
	Warning func() string
	// TreatClaim decides on external mail that claims a company address without proof. It must not block. Nil means TreatAsJunk.
	TreatClaim func(Claim) Treatment
	// IsLearning reports whether other domains' DMARC policies cause only the warning, unless rspamd judges the mail. It may be nil.
	IsLearning func() bool
	// Answered is called with the state of the scanners after each message: nil, ErrScanner, or the reason why rspamd is down.
	Answered func(error)
	Logger   *slog.Logger
}

// Filter implements intake.Filter. It is safe for concurrent use.
type Filter struct {
	d      Deps
	rspamd client
	sent   sent
	// unpacking has an element for each message whose archives are in memory.
	unpacking chan struct{}

	works atomic.Bool // the scanners responded to the last probe
	found atomic.Bool // ClamAV has detected Probe's test file since startup
	blind atomic.Bool // but no longer detects it
}

// New returns a filter. It starts nothing.
func New(d Deps) *Filter {
	return &Filter{d: d, rspamd: newClient(d.Rspamd, d.Dial), unpacking: make(chan struct{}, maxUnpacking)}
}

var (
	errBlocked = rejectf(Spam, "Mail from your network is not accepted")
	errSender  = rejectf(Spam, "Mail from this sender is not accepted")
	errSpam    = rejectf(Spam, "The message was rejected as spam")
	errAgain   = transport.Faultf(451, "4.7.1", "The message was temporarily rejected, try again later")
)

// Check implements intake.Filter.
func (f *Filter) Check(ctx context.Context, env *transport.Envelope, rcpts []transport.Recipient, body transport.Body) (transport.Verdict,
	*transport.Fault) {
	v, fault := f.check(ctx, env, rcpts, body)
	if env.Collected != "" && fault != nil && !fault.Temporary() {
		v = withHold(v, collectedPrefix+fault.Text)
		fault = nil
	}
	log := func(what string, more ...any) {
		f.d.Logger.Info(what, append([]any{"msg_id", env.ID.String(), "client", env.ClientAddr}, more...)...)
	}
	switch {
	case fault != nil:
		log("refused", "code", fault.Code, "text", fault.Text, "err", fault.Cause)
	case v.Quarantine != "":
		log("quarantined", "text", v.Quarantine)
	case v.Junk:
		log("marked as junk")
	}
	return v, fault
}

func (f *Filter) check(ctx context.Context, env *transport.Envelope, rcpts []transport.Recipient, body transport.Body) (v transport.Verdict,
	fault *transport.Fault) {
	s := f.d.Settings()
	sender, hold, fault := f.applyRules(ctx, s, env, rcpts, body)
	if fault != nil {
		return v, fault
	}
	who := env.Login
	if env.Origin == transport.OriginDevice && env.ClientAddr != "" {
		who = env.From // devices do not authenticate
	}
	if who != "" {
		n := f.d.CountExternal(env, rcpts)
		if used, ok := f.sent.add(who, n, s.Hourly, time.Now()); !ok {
			return v, hourlyFault(n, used, s.Hourly)
		}
	}
	if s.On {
		v, fault = f.scan(ctx, s, sender, env, rcpts, body)
	}
	if fault == nil {
		_, fault = f.authenticate(ctx, s, sender, env, body, &v)
	}
	if fault != nil && !fault.Temporary() && sender.oldServerErr != nil { // the client may be the old server
		fault = errAgain
	}
	return withHold(v, hold), fault
}

// query returns rspamd's answer. If the sender is allowed, it drops an action that only the spam score has caused.
func (f *Filter) query(ctx context.Context, s *Settings, sender *claimedSender, env *transport.Envelope, rcpts []transport.Recipient,
	body transport.Body) (a *answer, isAllowed bool, err error) {
	q := request{env: env, rcpts: rcpts, body: body, host: f.d.Host, virusesOnly: s.skipsSpamCheck(env), hasNoClient: sender.isCollected,
		runAllRules: s.Senders.claimsAllowed(*sender), junkScore: s.JunkScore, spamScore: s.SpamScore, timeouts: f.timeouts()}
	a, err = f.rspamd.ask(ctx, &q)
	sender.isScanned = err == nil
	mayWaivePolicy := sender.isOldServer || sender.companyAddress != ""
	if err == nil && mayWaivePolicy && (a.has("DMARC_POLICY_REJECT") || a.has("DMARC_POLICY_QUARANTINE")) {
		sender.isPolicyWaived, q.hasNoClient = true, true
		a, err = f.rspamd.ask(ctx, &q)
	}
	if err != nil || a.virus() != "" {
		return a, false, err
	}

	isAllowed = s.Senders.provesAllowed(*sender, a)
	isRejected := a.Action == "reject"
	if isRejected && sender.isOldServer && !isAllowed { // the old server would send a bounce, probably to a forged address
		a.Action = "quarantine"
	}

	if s.SkipsViruses {
		delete(a.Symbols, failureSymbol)
		a.hasSkippedClamAV = hasAttachment(body)
	}

	// A rejection can end the scan early, so the answer does not prove that ClamAV has run. That matters if the message can
	// still reach a user.
	isReleasable := (s.quarantinesSpam(env) || sender.isOldServer) && hasAttachment(body)
	if isRejected && !s.SkipsViruses && (isAllowed || isReleasable) {
		q.virusesOnly = true
		scanned, err := f.rspamd.ask(ctx, &q)
		if err != nil || scanned.virus() != "" {
			return scanned, false, err
		}
		if scanned.Action == "reject" { // rspamd runs no rule at all for the spam test string
			a.hasSkippedClamAV = isReleasable
			return a, false, nil
		}
		maps.Copy(a.Symbols, scanned.Symbols)
	}

	if isAllowed && slices.Contains([]string{"reject", "add header", "rewrite subject"}, a.Action) {
		a.Action = "no action"
	}
	return a, isAllowed, nil
}

// CheckHourlyLimit returns the fault with which Check would refuse a user's message to n external
// recipients once the user's waiting messages, which have that many in total, have been sent. It
// counts nothing against the limit, but a refused user is listed by Over.
func (f *Filter) CheckHourlyLimit(login string, n, waiting int) *transport.Fault {
	limit := f.d.Settings().Hourly
	if used, ok := f.sent.check(login, n, waiting, limit, time.Now()); !ok {
		return hourlyFault(n, used, limit)
	}
	return nil
}

func hourlyFault(n, used, limit int) *transport.Fault {
	if n > limit { // no retry can succeed
		return transport.Faultf(550, "5.7.1", "The message has %d external recipients, and the limit is %d per user per hour", n, limit)
	}
	return transport.Faultf(450, "4.7.1",
		"You have sent mail to %d external recipients within an hour, and the limit is %d; try again later", used, limit)
}

func (s *Settings) allows(env *transport.Envelope) bool {
	client, _ := netip.ParseAddr(env.ClientAddr)
	return contains(s.Allowed, client)
}

// skipsSpamCheck reports whether mail with this envelope is scanned only for viruses.
func (s *Settings) skipsSpamCheck(env *transport.Envelope) bool {
	return env.Origin != transport.OriginOutside || s.allows(env)
}

// quarantinesSpam reports whether definite spam with this envelope is quarantined instead of rejected.
func (s *Settings) quarantinesSpam(env *transport.Envelope) bool {
	return env.Origin == transport.OriginOutside && (s.Quarantine || env.Collected != "")
}

// applyRules applies the rules that need no rspamd. hold is the reason to quarantine the message, or "".
// sender is never nil, but is zero unless the message is external.
func (f *Filter) applyRules(ctx context.Context, s *Settings, env *transport.Envelope, rcpts []transport.Recipient,
	body transport.Body) (sender *claimedSender, hold string, fault *transport.Fault) {
	sender = &claimedSender{}
	isExternal := env.Origin == transport.OriginOutside
	client, _ := netip.ParseAddr(env.ClientAddr)
	if isExternal && contains(s.Blocked, client) && !s.allows(env) {
		return sender, "", errBlocked
	}
	var err error
	if isExternal && s.On && f.d.IsNotSpam != nil {
		if sender.isExempt, err = f.d.IsNotSpam(env, rcpts, body); err != nil {
			return sender, "", transport.AsFault(err)
		}
	}
	if isExternal {
		if err = f.readClaimedSender(ctx, sender, env, body); err != nil {
			return sender, "", transport.AsFault(err)
		}
		if len(s.Senders) > 0 && s.Senders.blocks(*sender) && !isForPostmaster(rcpts) {
			return sender, "", errSender
		}
	}
	hold, fault = f.checkAttachments(ctx, s, isExternal, body)
	return sender, hold, fault
}

// act converts rspamd's response to a verdict or a rejection.
func (f *Filter) act(s *Settings, env *transport.Envelope, a *answer) (transport.Verdict, *transport.Fault) {
	v, fault := f.actOnAction(s, env, a)
	switch {
	case fault != nil:
		return v, fault
	case a.exceedsLimits():
		return holdUnscanned(env, v, reasonScanLimits)
	case a.hasSkippedClamAV && v.Quarantine != "":
		v.Quarantine = unscannedPrefix + v.Quarantine
	}
	return v, nil
}

// actOnAction is the part of act that does not depend on whether ClamAV has scanned everything.
func (f *Filter) actOnAction(s *Settings, env *transport.Envelope, a *answer) (v transport.Verdict, fault *transport.Fault) {
	switch a.Action {
	case "add header", "rewrite subject":
		v.Junk = true
		v.Header = append(v.Header, a.status())
	case "soft reject":
		return v, errAgain
	case "quarantine", "discard":
		v.Quarantine = a.reason()
	case "reject":
		if virus := a.virus(); virus != "" {
			return v, rejectf(Virus, "The message contains a virus: %s", virus)
		}
		if a.has("DMARC_POLICY_REJECT") {
			return v, errDMARC
		}
		if !s.quarantinesSpam(env) {
			return v, errSpam
		}
		v.Quarantine = a.reason()
	}
	if v.Quarantine != "" {
		v.Header = append(v.Header, a.status())
	}
	return v, nil
}

// Learn trains rspamd with a message that a user has marked as spam or not spam. rspamd's controller must listen one
// port above Deps.Rspamd, as it does by default.
func (f *Filter) Learn(ctx context.Context, spam bool, text []byte) error {
	return f.rspamd.learn(ctx, spam, text)
}

// UsersOverLimit returns the users who have hit the limit on external recipients in their current hour.
func (f *Filter) UsersOverLimit() []string { return f.sent.over(time.Now()) }

// Assessment explains the verdict on a message to administrators. Action is "" if rspamd has not judged it.
type Assessment struct {
	Outcome  string // what would happen to the message
	Action   string
	Score    float64
	Required float64 // score at which rspamd rejects
	Symbols  []Symbol
	Results  string // the Authentication-Results field, or ""
}

// Assess reports what would happen to a message. While scanning is on, it needs rspamd unless a built-in rule rejects the message.
func (f *Filter) Assess(ctx context.Context, env *transport.Envelope, rcpts []transport.Recipient, body transport.Body) (*Assessment,
	error) {
	s := f.d.Settings()
	sender, hold, fault := f.applyRules(ctx, s, env, rcpts, body)
	if fault != nil {
		return &Assessment{Outcome: describe(transport.Verdict{}, fault, false)}, nil
	}

	a, isAllowed := &answer{}, false
	if s.On {
		var err error
		if a, isAllowed, err = f.query(ctx, s, sender, env, rcpts, body); err != nil {
			return nil, err
		}
	}
	v, scanFault := f.act(s, env, a)
	sender.isTest = true
	results, fault := f.authenticate(ctx, s, sender, env, body, &v)
	return &Assessment{Outcome: describe(withHold(v, hold), cmp.Or(scanFault, fault), isAllowed), Action: a.Action, Score: a.Score,
		Required: a.Required, Symbols: a.sorted(), Results: results}, nil
}

// describe completes the sentence "The message would be …".
func describe(v transport.Verdict, fault *transport.Fault, isAllowed bool) string {
	switch {
	case fault != nil:
		return "rejected: " + fault.Text
	case v.Quarantine != "":
		return "quarantined: " + DisplayReason(v.Quarantine)
	case v.Junk && slices.Contains(v.Header, UnverifiedLine):
		return "delivered to the Junk folder, because nothing authenticates the company address in From"
	case v.Junk:
		return "delivered to the Junk folder"
	case slices.Contains(v.Header, UnverifiedLine):
		return "delivered with a warning, because nothing authenticates the company address in From"
	case slices.Contains(v.Header, namedLine):
		return "delivered with a warning, because the name of the external sender contains a company address"
	case v.SubjectPrefix != "":
		return "delivered with a warning, because it fails DMARC while the mail sources are being learned"
	case isAllowed:
		return "delivered, because the sender is allowed and authenticated"
	}
	return "delivered"
}

func contains(networks []netip.Prefix, a netip.Addr) bool {
	for _, p := range networks {
		if p.Contains(a.Unmap()) {
			return true
		}
	}
	return false
}
