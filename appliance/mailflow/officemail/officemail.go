// Package officemail queues the mail that does not come from a client: the notices that an office writes itself, and
// the messages that rules forward. This mail is routed like any other, but is not filtered.
package officemail

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/users/references/binding"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/plainmail"
)

// Mailer queues mail on behalf of this office. It is safe for concurrent use.
type Mailer struct {
	h          part.Host
	router     *routing.Router
	history    *tracking.History
	limit      HourlyLimit
	isPaused   PauseCheck
	alertUntil map[string]time.Time // the users who have an alert; only resume uses it
}

// New returns a Mailer.
func New(h part.Host, router *routing.Router, history *tracking.History, limit HourlyLimit, isPaused PauseCheck) *Mailer {
	return &Mailer{h, router, history, limit, isPaused, map[string]time.Time{}}
}

// Postmaster returns the sender address of the office's own mail.
func Postmaster(h part.Host) string { return "postmaster@" + cmp.Or(h.Company.Name(), h.Config.Host) }

// Notify sends a notice to a user, or to the postmaster if address is "", and returns the message's ID. It translates
// the English subject and text into the user's language, or else the company's.
func (m *Mailer) Notify(ctx context.Context, address, subject, text string) (transport.MessageID, error) {
	l := m.h.Company.Language()
	if u, ok := m.h.Company.State().Login(address); ok && address != "" {
		l = m.h.Notify.Language(u.Mailbox)
	}
	return m.Write(ctx, l.T("Posthouse at %s", m.h.Config.Name), "", cmp.Or(address, Postmaster(m.h)), l.Translate(subject),
		l.TranslateLines(text))
}

// NotifyOnce is like Notify for a user, but does nothing if this office has already queued a message with the given ID.
func (m *Mailer) NotifyOnce(ctx context.Context, id transport.MessageID, u *domain.User, subject, text string) error {
	l := m.h.Notify.Language(u.Mailbox)
	return m.WriteOnce(ctx, id, l.T("Posthouse at %s", m.h.Config.Name), "", u.Address, l.Translate(subject), l.TranslateLines(text))
}

// NotifyInInbox is like Notify for a user, whose forwarding and rules do not apply to the message.
func (m *Mailer) NotifyInInbox(ctx context.Context, address, subject, text string) error {
	u, exists := m.h.Company.State().Login(address)
	if !exists {
		return fmt.Errorf("notify %s: no such user", address)
	}

	env := &transport.Envelope{EnvID: rules.InboxOnlyID, Body: transport.Body8Bit}
	if _, err := io.ReadFull(m.h.Env.Random, env.ID[:]); err != nil {
		return err
	}

	l := m.h.Notify.Language(u.Mailbox)
	message := m.compose(env.ID, l.T("Posthouse at %s", m.h.Config.Name), u.Address, l.Translate(subject), l.TranslateLines(text))
	return m.submit(ctx, m.intake(true), env, transport.Recipient{Address: u.Address}, bytes.NewReader(message))
}

// Write sends a message from the postmaster, with the given display name, to any address. bounces is the address for
// delivery reports, or "" for none.
func (m *Mailer) Write(ctx context.Context, name, bounces, address, subject, text string) (id transport.MessageID, err error) {
	if _, err := io.ReadFull(m.h.Env.Random, id[:]); err != nil {
		return id, err
	}
	return id, m.WriteOnce(ctx, id, name, bounces, address, subject, text)
}

// WriteOnce is like Write, but does nothing if this office has already queued a message with the given ID.
func (m *Mailer) WriteOnce(ctx context.Context, id transport.MessageID, name, bounces, address, subject, text string) error {
	to, err := mesh.ParseAddress(address)
	if err != nil {
		return err
	}
	message := m.compose(id, name, to.String(), subject, text)
	return m.submit(ctx, m.intake(true), &transport.Envelope{ID: id, From: bounces, Body: transport.Body8Bit},
		transport.Recipient{Address: to.String()}, bytes.NewReader(message))
}

// WriteForReply sends a message from the postmaster, who also gets its delivery reports. A reply goes to replyTo.
func (m *Mailer) WriteForReply(ctx context.Context, id transport.MessageID, address, replyTo, subject, text string) error {
	name := m.h.Company.Language().T("Posthouse at %s", m.h.Config.Name)
	message := m.compose(id, name, address, subject, text, plainmail.Field{Name: "Reply-To", Value: "<" + replyTo + ">"})
	env := &transport.Envelope{ID: id, From: Postmaster(m.h), Body: transport.Body8Bit}
	return m.Submit(ctx, env, transport.Recipient{Address: address}, message)
}

func (m *Mailer) compose(id transport.MessageID, name, to, subject, text string, fields ...plainmail.Field) []byte {
	message := plainmail.Message{FromName: name, From: Postmaster(m.h), To: to, Subject: subject, Text: text, Fields: fields,
		ID: id.String() + "@" + m.h.Config.Host, Date: m.h.Company.Now(), AutoSubmitted: plainmail.AutoGenerated, Allow8Bit: true}
	return message.Bytes()
}

// AlertSender sends a message at once; see outbound.Sender.SendAlert.
type AlertSender interface {
	SendAlert(ctx context.Context, id transport.MessageID, address string, text []byte) error
}

// Alert is Notify for the postmaster. While the closed gate stops the queue, external recipients get it through direct.
func (m *Mailer) Alert(ctx context.Context, direct AlertSender, subject, text string) (id transport.MessageID, err error) {
	postmaster, err := mesh.ParseAddress(Postmaster(m.h))
	if err != nil || m.h.Gate.Check() == nil {
		return m.Notify(ctx, "", subject, text)
	}
	if _, err := io.ReadFull(m.h.Env.Random, id[:]); err != nil {
		return id, err
	}
	l := m.h.Company.Language()
	message := m.compose(id, l.T("Posthouse at %s", m.h.Config.Name), postmaster.String(), l.Translate(subject), l.TranslateLines(text))

	for _, to := range m.h.Company.State().Resolve(postmaster).Recipients {
		if to.Mailbox.IsZero() && direct.SendAlert(ctx, id, to.Address, message) == nil {
			continue
		}
		env := &transport.Envelope{ID: id, Body: transport.Body8Bit}
		err = errors.Join(err, m.submit(ctx, m.intake(false), env, transport.Recipient{Address: to.Address}, bytes.NewReader(message)))
	}
	return id, err
}

// Submit queues a complete message that this office has written. If the recipient is refused, the error is a
// *transport.Fault. The message counts toward the hourly limit of env.Login, like one that the user has written.
func (m *Mailer) Submit(ctx context.Context, env *transport.Envelope, to transport.Recipient, text []byte) error {
	return m.submit(ctx, m.intakeFor(to, false), env, to, bytes.NewReader(text))
}

// intakeFor ignores a repeated ID for an external recipient, as a home or a gateway would. A part repeats a message if the
// office stopped before the part had recorded it as sent. isAutomatic is passed to the HourlyLimit.
func (m *Mailer) intakeFor(to transport.Recipient, isAutomatic bool) routing.Intake {
	address, err := mesh.ParseAddress(to.Address)
	in := m.intake(err == nil && !m.h.Company.State().IsLocalDomain(address.Domain))
	in.Admit = func(user string) bool { return user == "" || m.limit(user, isAutomatic) } // "" is the office itself
	return in
}

func (m *Mailer) intake(once bool) routing.Intake {
	return routing.Intake{Router: m.router, Queue: m.h.Store.Queue(), Once: once, IsAutomatic: true}
}

func (m *Mailer) submit(ctx context.Context, in routing.Intake, env *transport.Envelope, to transport.Recipient, text io.Reader) error {
	draft, structure, err := NewDraft(ctx, m.h.Store.Journal(), text)
	if err != nil {
		return err
	}
	defer draft.Discard()
	env.Origin, env.EntryNode, env.EntryTime = transport.OriginLocal, m.h.Offices.Self(), m.h.Now()
	plan, fault := in.Route(env, []transport.Recipient{to})
	if fault != nil {
		return fault
	}
	_, err = plan.Take(ctx, env, draft, structure, "")
	return err
}

// Forward implements rules.Deps.Send: it queues a user's forward or automatic reply, subject to the company's rules and hourly limit.
func (m *Mailer) Forward(ctx context.Context, env *transport.Envelope, to transport.Recipient, text io.Reader) error {
	plan, err := m.planForward(m.intakeFor(to, true), env, to)
	if err != nil {
		return err
	}
	draft, structure, err := NewDraft(ctx, m.h.Store.Journal(), text)
	if err != nil {
		return err
	}
	defer draft.Discard()
	plan.Forwarder, err = rules.Forwarder(draft)
	if err != nil {
		return err
	}
	env.EntryNode = m.h.Offices.Self()
	_, err = plan.Take(ctx, env, draft, structure, "")
	isReply := env.From == "" && env.Original.IsZero() // a forward is traced as a step of its original
	if err == nil && isReply {
		m.history.Add(tracking.AutomaticReplyStep(env, structure, to.Address))
	}

	isRejected := err != nil && !transport.AsFault(err).Temporary()
	if isRejected || err == nil && plan.IsQuarantined {
		return rules.ErrBlocked
	}
	if err == nil && plan.IsThrottled {
		return rules.ErrDelayed
	}
	return err
}

// Reroute queues a message again, for a recipient whose address now leads elsewhere.
func (m *Mailer) Reroute(ctx context.Context, env *transport.Envelope, to transport.Recipient, text io.Reader) error {
	plan, err := m.planForward(m.intake(false), env, to)
	if err != nil {
		return err
	}
	plan.SkipsRules = true
	return m.enqueue(ctx, plan, env, text)
}

// SendCopy queues a copy of a message that the company's rules have seen. It ignores an ID that it has queued before.
func (m *Mailer) SendCopy(ctx context.Context, env *transport.Envelope, to transport.Recipient, text io.Reader) error {
	plan, err := m.planForward(m.intake(true), env, to)
	if err != nil {
		return err
	}
	plan.SkipsRules = true
	env.EntryTime = m.h.Now()
	return m.enqueue(ctx, plan, env, text)
}

func (m *Mailer) planForward(in routing.Intake, env *transport.Envelope, to transport.Recipient) (*routing.Plan, error) {
	if binding.IsPlaceholder(to.Address) {
		return nil, rules.ErrNoRecipient
	}
	local := *env // the message may leave the company even if it came from outside
	local.Origin, local.EntryNode = transport.OriginLocal, m.h.Offices.Self()
	plan := in.Decide(&local, []transport.Recipient{to})
	if f := plan.Faults[0]; f != nil {
		return nil, fmt.Errorf("%w: %w", rules.ErrNoRecipient, f)
	}
	for _, b := range plan.Bundles {
		for i := range b.Rcpts {
			b.Rcpts[i].Bounces = cmp.Or(b.Rcpts[i].Bounces, to.Bounces)
		}
	}
	return plan, nil
}

func (m *Mailer) enqueue(ctx context.Context, plan *routing.Plan, env *transport.Envelope, text io.Reader) error {
	draft, structure, err := NewDraft(ctx, m.h.Store.Journal(), text)
	if err != nil {
		return err
	}
	defer draft.Discard()
	env.EntryNode = m.h.Offices.Self() // other offices accept only messages that name the relaying office
	_, err = plan.Take(ctx, env, draft, structure, "")
	return err
}

// NewDraft copies a message into a sealed draft, and parses it. If it succeeds, the caller must discard the draft.
func NewDraft(ctx context.Context, j *journal.Journal, text io.Reader) (_ *log.Draft, _ *mime.Structure, err error) {
	draft := j.NewDraft()
	defer func() {
		if err != nil {
			draft.Discard()
		}
	}()
	if _, err := io.Copy(draft, text); err != nil {
		return nil, nil, err
	}
	if err := draft.Seal(ctx); err != nil {
		return nil, nil, err
	}
	r, err := draft.Open()
	if err != nil {
		return nil, nil, err
	}
	defer r.Close()
	structure, err := mime.Parse(r, draft.Size())
	return draft, structure, err
}
