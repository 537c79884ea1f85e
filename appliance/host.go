package appliance

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"posthouse/appliance/core/gate"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/mailstore"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/publish"
	"posthouse/transport/queue"
)

// host returns the part.Host for the feature that appears in the log under the given name.
func (n *Node) host(feature string) part.Host {
	h := n.ungatedHost(feature)
	env := *n.env
	env.Dial = h.Gate.Guard(n.env.Dial)
	h.Env = &env
	return h
}

// ungatedHost is host for a feature that connects to other hosts even while the gate is closed. It reports alerts, only
// reads, or checks the gate itself before each effect.
func (n *Node) ungatedHost(feature string) part.Host {
	return part.Host{Company: n.company, Offices: &n.offices, Store: store{n}, Notify: notifier{n}, Alerts: n.alerts, Lifecycle: &n.life,
		Declared: Declared, Config: n.cfg, Env: n.env, Gate: n.gate(), Clock: n.clock, Log: n.logger(feature), LastStatus: n.lastStatus}
}

// gate returns the node's gate. It looks up its components on each call.
func (n *Node) gate() gate.Gate {
	return gate.Gate{
		Obstacle: func() error { return cmp.Or(n.diskWatch.Err(), n.cluster.CheckMachine()) },
		Confirm:  func(ctx context.Context) error { return n.cluster.Recovery.ConfirmMachine(ctx) },
	}
}

func (n *Node) logger(feature string) *slog.Logger { return n.log.With("part", feature) }

// now returns the wall-clock time in UTC.
func (n *Node) now() time.Time { return n.env.Now().UTC() }

// These adapters implement the interfaces of part.Host, which document their methods. They look up the node's
// components on each call, because features receive their Host before most components exist.
type (
	company struct {
		part.CompanyReader
		n *Node
	}
	store    struct{ n *Node }
	notifier struct{ n *Node }
)

func (c company) CheckCanAdminister() error { return c.n.cluster.CheckCanAdminister() }

func (c company) WaitUntilCaughtUp(ctx context.Context) error {
	return c.n.cluster.Elections.WaitUntilCaughtUp(ctx)
}

func (c company) WaitUntilReady(ctx context.Context) error {
	if err := c.n.life.WaitUntilReady(ctx); err != nil {
		return err
	}
	return c.n.cluster.CatchUp.Wait(ctx)
}

func (c company) Propose(ctx context.Context, b domain.Body) (domain.Result, error) {
	return c.n.cluster.Propose(ctx, b)
}

func (c company) ProposeAs(ctx context.Context, actor string, b domain.Body) (domain.Result, error) {
	return c.n.cluster.ProposeAs(ctx, actor, b)
}

func (c company) Update(ctx context.Context, build func() (domain.Body, error)) (domain.Result, error) {
	return c.n.cluster.Update(ctx, build)
}

func (c company) RecordAudit(ctx context.Context, text string) error {
	return c.RecordAuditAs(ctx, c.ActorName(ctx), text)
}

func (c company) RecordAuditAs(ctx context.Context, actor, text string) error {
	return c.n.audit.Record(ctx, actor, text)
}

func (s store) Journal() *journal.Journal     { return s.n.store.Journal }
func (s store) Mail() *mailstore.Store        { return s.n.store.Mail }
func (s store) Rows() *rows.Store             { return s.n.store.Rows }
func (s store) Calendars() *calendars.Store   { return s.n.calendars.Calendars() }
func (s store) Publisher() *publish.Publisher { return s.n.publisher }
func (s store) Queue() *queue.Queue           { return s.n.queue }

func (m notifier) Language(box mesh.MailboxID) *i18n.Language { return m.n.mailSettings.Language(box) }

// TimeZone implements part.Notifier.
func (m notifier) TimeZone(box mesh.MailboxID) *time.Location { return m.n.calendars.TimeZone(box) }

func (m notifier) Send(ctx context.Context, address, subject, text string) error {
	_, err := m.n.mailer.Notify(ctx, address, subject, text)
	return err
}

func (m notifier) SendToInbox(ctx context.Context, address, subject, text string) error {
	return m.n.mailer.NotifyInInbox(ctx, address, subject, text)
}
