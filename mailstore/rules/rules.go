// Package rules applies a user's mail settings at delivery: rules that file, flag or forward
// matching messages (list.go), allowed and blocked senders (senders.go), automatic replies
// (reply.go, vacation.go), muted conversations (muted.go), and forwarding of all mail to another address.
//
// Settings are stored in rows under "rules/" and the mailbox ID, the original ones in CBOR and
// later additions in JSON. The caller does the sending. On any failure the message stays in the
// mailbox: it is omitted only once it has been forwarded, and unreadable settings are treated as
// unset.
package rules

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/mime/display"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

// Rules are a user's forwarding and vacation settings. The zero value stores all mail in the mailbox.
type Rules struct {
	ForwardTo string `cbor:"1,keyasint,omitempty"` // an address, or ""
	KeepCopy  bool   `cbor:"2,keyasint,omitempty"` // of forwarded mail
	Vacation  string `cbor:"3,keyasint,omitempty"` // the text of a reply to everyone, or ""; see Store.AutoReply
	Until     string `cbor:"4,keyasint,omitempty"` // its last day, such as 2027-01-15; "": no end
	// Release 1.6 drops the last two fields when it rewrites the row, so they never describe another forwarding.
	Purpose Purpose `cbor:"5,keyasint,omitempty"`
	// PausedByUpdate is when an update paused the forwarding of an account that was closed before, in Unix seconds, or 0.
	PausedByUpdate int64 `cbor:"6,keyasint,omitempty"`
}

// Person is the owner of a mailbox.
type Person struct {
	Address, Name string
	Zone          func() *time.Location // looks up the time zone of Until
	// Left means that the user has left, so nobody reads the mailbox.
	Left bool
	// RulesPaused makes delivery ignore the list of rules. The vacation reply still applies; for forwarding, see Deps.IsPaused.
	RulesPaused bool
	// HandoverPending means that the user has left, but the stored forwarding may still be the user's own.
	// Mail is then forwarded only to Successor, which is "" if there is none.
	HandoverPending bool
	Successor       string
}

// ErrTooMany means that a user's settings exceed a limit.
var ErrTooMany = errors.New("too many entries")

// ErrBlocked means that the company prevents or holds a forward, so that the user keeps the message. Deps.Send may return it.
var ErrBlocked = errors.New("forwarding to this address is forbidden")

// ErrDelayed means that Deps.Send has queued a message, which waits for the user's hourly limit. The user keeps a copy, so
// that an administrator can delete what waits.
var ErrDelayed = errors.New("the hourly limit delays the message")

// ErrNoRecipient means that an address does not currently accept mail.
var ErrNoRecipient = errors.New("this address does not accept mail")

// Deps are the dependencies of a Store.
type Deps struct {
	Rows   *rows.Store
	Now    func() time.Time
	Person func(mesh.MailboxID) (Person, bool)
	// Fold normalizes text for comparison. If it is nil, only case is ignored.
	Fold func(string) string
	// HTMLText returns the visible text of an HTML part. If it is nil, the markup counts as text.
	HTMLText func(io.Reader) io.Reader
	// CanonicalAddress returns the canonical form of an address, for comparison. For a user, that is the primary address without a
	// tag.
	CanonicalAddress func(address string) string
	// Colleague reports whether an address is one of the company's.
	Colleague func(address string) bool
	// IsInternal reports whether mail to an address reaches only the company's users. Nil: that of any signed-in sender does.
	IsInternal func(address string) bool
	// IsContact reports whether an address is in a user's address books.
	IsContact func(m mesh.MailboxID, address string) bool
	// Send queues a message and records in env where it was accepted. ErrNoRecipient is a permanent refusal.
	Send func(ctx context.Context, env *transport.Envelope, to transport.Recipient, text io.Reader) error
	// Reply returns the subject of a vacation reply to a message with that subject, in the language of
	// the mailbox's owner. Nil: in English.
	Reply func(m mesh.MailboxID, subject string) string
	// OnForwarded is called for each message that was forwarded to an address. kept reports whether a copy stays in the mailbox.
	OnForwarded func(env *transport.Envelope, st *mime.Structure, by Person, to string, kept bool)
	// IsBlocked, if not nil, reports whether the company forbids forwarding to an address.
	IsBlocked func(address string) bool
	// OnBlocked, if not nil, is called for each message that was not forwarded because of IsBlocked.
	OnBlocked func(env *transport.Envelope, st *mime.Structure, by Person, to string)
	// IsPaused, if not nil, reports whether the forwarding of all mail in a mailbox's settings is paused. For the forwarding
	// of a rule, r holds only the address.
	IsPaused func(m mesh.MailboxID, r Rules) bool
	// OnPaused, if not nil, is called for each message that was not forwarded because of IsPaused.
	OnPaused func(env *transport.Envelope, st *mime.Structure, by Person, to string)
	// NoteAddresses, if not nil, is told the addresses in settings that are being stored. It must not block.
	NoteAddresses func(m mesh.MailboxID, addresses []string)
	// Current returns the address that a stored forwarding address stands for now. Nil: the same one.
	Current func(m mesh.MailboxID, address string) string
	// ChangesSince, if not nil, returns how the addresses in a backup of a mailbox's rows have changed.
	ChangesSince func(backup rows.Reader, m mesh.MailboxID) (AddressChanges, error)
	// ReplyText returns the stored text of an automatic reply as it is sent. Nil: unchanged.
	ReplyText func(m mesh.MailboxID, text string) string
	Log       *slog.Logger
}

// Store holds the rules of a node's users. It is safe for concurrent use.
type Store struct {
	d              Deps
	maxSourceBytes int64 // see ReadBody

	opinions sync.Mutex // held while a list of senders changes

	mu    sync.Mutex
	swept map[mesh.MailboxID]time.Time
	// rows caches the rows that were read, because every delivery needs them. nil means that the row does not exist.
	rows map[string][]byte
}

// New returns a Store. It must be called before the journal of its rows is started.
func New(d Deps) *Store {
	if d.Reply == nil {
		d.Reply = func(_ mesh.MailboxID, subject string) string { return "Automatic reply: " + subject }
	}
	s := &Store{d: d, maxSourceBytes: maxUserSourceBytes, swept: map[mesh.MailboxID]time.Time{}, rows: map[string][]byte{}}
	d.Rows.Watch(allRules, func(key string, value []byte) {
		if strings.HasSuffix(key, setSuffix) {
			s.noteAddresses(key, value)
			s.mu.Lock()
			defer s.mu.Unlock()
			s.rows[key] = value
		}
	})
	return s
}

const (
	// replyInterval is the minimum time between replies to one sender (RFC 3834 section 2, RFC 5230 section 4.2).
	replyInterval = 7 * 24 * time.Hour
	// rememberForwardsFor is how long a forward is remembered, because a delivery may be repeated.
	rememberForwardsFor = 30 * 24 * time.Hour
	// maxReceived is the most Received fields that a forwarded message may have. More indicate a loop through systems
	// that leave no other trace.
	maxReceived = 50
)

const (
	allRules  = "rules/"
	setSuffix = "/set"
)

func prefix(m mesh.MailboxID) string     { return allRules + m.String() + "/" }
func setKey(m mesh.MailboxID) string     { return allRules + m.String() + setSuffix }
func onlyKey(m mesh.MailboxID) string    { return prefix(m) + "calendar-only" + setSuffix }
func signKey(m mesh.MailboxID) string    { return prefix(m) + "signature" + setSuffix }
func langKey(m mesh.MailboxID) string    { return prefix(m) + "language" + setSuffix }
func listKey(m mesh.MailboxID) string    { return prefix(m) + "list" + setSuffix }
func sendersKey(m mesh.MailboxID) string { return prefix(m) + "senders" + setSuffix }
func awayKey(m mesh.MailboxID) string    { return prefix(m) + "away" + setSuffix }
func replyKey(m mesh.MailboxID) string   { return prefix(m) + "reply" + setSuffix }
func toldKey(m mesh.MailboxID) string    { return prefix(m) + "told/" }
func sentKey(m mesh.MailboxID) string    { return prefix(m) + "sent/" }

// Get returns a user's settings.
func (s *Store) Get(m mesh.MailboxID) (Rules, error) {
	b, err := s.row(setKey(m))
	if err != nil || b == nil {
		return Rules{}, err
	}
	var r Rules
	if err := cbor.Unmarshal(b, &r); err != nil {
		return Rules{}, fmt.Errorf("%w: mailbox %s: %w", ErrUnreadable, m, err)
	}
	return r, nil
}

func (s *Store) row(key string) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b, known := s.rows[key]
	if known {
		return b, nil
	}
	b, err := s.d.Rows.Get(key)
	if err == nil {
		s.rows[key] = b
	}
	return b, err
}

// Set replaces a user's settings. After a change of the vacation reply, every sender gets it again.
func (s *Store) Set(ctx context.Context, m mesh.MailboxID, r Rules) error {
	return s.set(ctx, m, r, false)
}

// SetBeforeRestore is like Set, but also stores the zero value, so that Restore does not replace it.
func (s *Store) SetBeforeRestore(ctx context.Context, m mesh.MailboxID, r Rules) error {
	return s.set(ctx, m, r, true)
}

func (s *Store) set(ctx context.Context, m mesh.MailboxID, r Rules, storesZero bool) error {
	return s.d.Rows.Update(ctx, prefix(m), func(t *rows.Tx) error {
		if old, _ := s.Get(m); old.Vacation != r.Vacation || old.Until != r.Until { // unreadable settings count as unset
			if err := forgetReplies(t, m); err != nil {
				return err
			}
		}
		reply, err := t.Get(replyKey(m))
		if err != nil {
			return err
		}
		if r == (Rules{}) && !storesZero && reply == nil { // see SetAutoReply
			t.Delete(setKey(m))
			return nil
		}
		b, err := cbor.Marshal(&r)
		t.Put(setKey(m), b)
		return err
	})
}

// CalendarOnly reports whether a user wants no mail about events that are in the calendar anyway. It is not a field of
// Rules, because older versions would drop it when they rewrite that row.
func (s *Store) CalendarOnly(m mesh.MailboxID) (bool, error) {
	b, err := s.row(onlyKey(m))
	return b != nil, err
}

// SetCalendarOnly changes the result of CalendarOnly.
func (s *Store) SetCalendarOnly(ctx context.Context, m mesh.MailboxID, only bool) error {
	return s.d.Rows.Update(ctx, prefix(m), func(t *rows.Tx) error {
		if only {
			t.Put(onlyKey(m), []byte{1})
		} else {
			t.Delete(onlyKey(m))
		}
		return nil
	})
}

// Signature returns a user's signature for the webmail. Like CalendarOnly, it has its own row.
func (s *Store) Signature(m mesh.MailboxID) (string, error) {
	b, err := s.row(signKey(m))
	return string(b), err
}

// SetSignature sets the signature; "" removes it.
func (s *Store) SetSignature(ctx context.Context, m mesh.MailboxID, text string) error {
	return s.d.Rows.Update(ctx, prefix(m), func(t *rows.Tx) error {
		if text == "" {
			t.Delete(signKey(m))
		} else {
			t.Put(signKey(m), []byte(text))
		}
		return nil
	})
}

// Language returns the code of a user's chosen language, or "" to follow the browser.
func (s *Store) Language(m mesh.MailboxID) (string, error) {
	b, err := s.row(langKey(m))
	return string(b), err
}

// SetLanguage changes the result of Language.
func (s *Store) SetLanguage(ctx context.Context, m mesh.MailboxID, code string) error {
	return s.d.Rows.Update(ctx, prefix(m), func(t *rows.Tx) error {
		if code == "" {
			t.Delete(langKey(m))
		} else {
			t.Put(langKey(m), []byte(code))
		}
		return nil
	})
}

// settings are all of a user's settings for incoming mail.
type settings struct {
	Rules
	reply    AutoReply
	list     []Rule
	isPaused bool // see Deps.IsPaused
}

// settings reads a user's settings, omitting those that are unreadable.
func (s *Store) settings(m mesh.MailboxID) (a settings, err error) {
	var errs [3]error
	a.Rules, errs[0] = s.Get(m)
	a.reply, errs[1] = s.AutoReply(m)
	a.list, errs[2] = s.List(m)
	for _, e := range errs {
		if errors.Is(e, ErrUnreadable) {
			s.d.Log.Warn("mail is put into the inbox as if nothing was asked for", "err", e)
		} else if e != nil {
			err = e
		}
	}
	return a, err
}

// ForwardingAddresses returns the addresses that a mailbox's forwarding and rules send mail to.
func (s *Store) ForwardingAddresses(m mesh.MailboxID) []string {
	r, _ := s.Get(m) // Arrived reports the errors
	list, _ := s.List(m)
	all := []string{r.ForwardTo}
	for _, rule := range list {
		all = append(all, rule.Then.Forward)
	}
	return slices.DeleteFunc(all, func(a string) bool { return a == "" })
}

// InboxOnlyID is the Envelope.EnvID of an office's notice to which no settings apply, because an intruder may have made them.
const InboxOnlyID = "posthouse-inbox-only"

// Arrived applies a user's settings to a message that is about to be delivered, and sets place. Junk, and mail that a
// rule deletes, is neither forwarded nor answered; only a colleague who receives a departed user's mail also gets the
// junk, as junk. Nothing is sent twice if the message is delivered again. An error defers the message.
func (s *Store) Arrived(ctx context.Context, m mesh.MailboxID, env *transport.Envelope, st *mime.Structure, body transport.Body,
	place *mailstore.Place) error {
	if env.Origin == transport.OriginLocal && env.EnvID == InboxOnlyID {
		return nil
	}

	r, err := s.settings(m)
	if err != nil {
		return err
	}
	p, ok := s.d.Person(m)
	if ok && place.Use == "" { // a rule's folder takes precedence
		isMuted, err := s.isMutedReply(m, p, &st.Envelope, body)
		if err != nil {
			return err
		}
		if isMuted {
			place.Use = mailstore.Archive
		}
	}

	isUnset := r.Rules == (Rules{}) && len(r.list) == 0 && !r.reply.IsEnabled()
	if isUnset && !p.HandoverPending {
		return nil
	}
	if p.HandoverPending && s.d.CanonicalAddress(r.ForwardTo) != s.d.CanonicalAddress(p.Successor) {
		r.ForwardTo, r.KeepCopy = p.Successor, true
	}
	junk := place.Use == mailstore.Junk
	if !ok || junk && !(p.Left && r.ForwardTo != "" && s.d.Colleague(r.ForwardTo)) {
		return nil
	}
	if junk || p.RulesPaused {
		r.list = nil
	}
	r.isPaused = !p.HandoverPending && s.d.IsPaused != nil && s.d.IsPaused(m, r.Rules)
	hasAttachments := len(r.list) > 0 && display.HasAttachments(st, func() (display.ReaderAtCloser, error) { return body.Open() })
	letter := Message{Envelope: st.Envelope, Size: body.Size(), Files: hasAttachments, Outside: env.Origin == transport.OriginOutside}
	if err := s.readContent(&letter, r.list, st, body); err != nil {
		return err
	}
	o := s.Decide(r.list, &letter)
	now := s.d.Now()
	mayReply := !o.Trash && !junk && r.reply.IsOn(now.In(p.Zone()).Format(time.DateOnly))
	forwards := s.forwards(m, &r, &o)
	if env.IsOld() {
		if o.Trash && len(forwards) > 0 { // the user expected to read the message at the other address
			o.Trash = false
		}
		o.place(place)
		return nil
	}
	text := ""
	if mayReply || len(forwards) > 0 {
		h, err := Header(body)
		if err != nil {
			return err
		}
		if mayReply && s.wantsAnswer(p, env, st, h) {
			text = s.replyText(m, r.reply, env)
		}
		forwards = slices.DeleteFunc(forwards, func(f forward) bool { return s.loops(p, f.to, st, h) })
	}
	elsewhere := false
	if text != "" || len(forwards) > 0 {
		if err := s.d.Rows.Update(ctx, prefix(m), func(t *rows.Tx) error {
			if text != "" {
				if err := s.answer(ctx, t, m, p, text, env, st); err != nil {
					s.d.Log.Warn("a vacation reply is not sent", "user", p.Address, "msg_id", env.ID, "err", err)
				}
			}
			for _, f := range forwards {
				alone, err := s.forward(ctx, t, m, p, f, env, st, body)
				if errors.Is(err, ErrBlocked) {
					if o.Trash { // the user expected to read the message at the other address
						o.Trash, o.Read = false, false
					}
				} else if err != nil {
					return err
				}
				elsewhere = elsewhere || alone
			}
			return s.sweep(t, m, now)
		}); err != nil {
			return err
		}
	}
	o.place(place)
	place.Done = place.Done || elsewhere
	return nil
}

// place says where a message goes. Mail for a folder that is gone goes to the inbox.
func (o *Outcome) place(p *mailstore.Place) {
	if o.Folder != "" {
		p.Folders = []string{o.Folder}
	}
	if o.Trash {
		p.Use = mailstore.Trash
	}
	if o.Read {
		p.Flags = append(p.Flags, mailstore.Seen)
	}
	if o.Flag {
		p.Flags = append(p.Flags, mailstore.Flagged)
	}
	p.Flags = append(p.Flags, o.Labels...)
}

// forward is an address to which a message is forwarded.
type forward struct {
	to       string
	keep     bool   // a copy in the mailbox
	key      string // suffix, after the message ID, of the row that records the forward
	isPaused bool
}

// forwards lists the addresses from the forwarding setting and from the rules.
func (s *Store) forwards(m mesh.MailboxID, r *settings, o *Outcome) (all []forward) {
	if o.Trash {
		r.ForwardTo = ""
	}
	if r.ForwardTo != "" {
		all = append(all, forward{to: r.ForwardTo, keep: r.KeepCopy, isPaused: r.isPaused})
	}
	for _, to := range o.Forwards {
		if r.ForwardTo == "" || s.d.CanonicalAddress(to) != s.d.CanonicalAddress(r.ForwardTo) {
			isPaused := s.d.IsPaused != nil && s.d.IsPaused(m, Rules{ForwardTo: to})
			all = append(all, forward{to: to, keep: true, key: "/" + strings.ToLower(to), isPaused: isPaused})
		}
	}
	return all
}

// Header returns the header of a message.
func Header(body transport.Body) ([]byte, error) {
	r, err := body.Open()
	if err != nil {
		return nil, fmt.Errorf("read a message for the rules: %w", err)
	}
	defer r.Close()
	h, _, err := mime.ReadHeader(r, body.Size())
	return h, err
}

// derivedID returns a deterministic ID for a message that is sent in response to another.
func derivedID(what string, about transport.MessageID, m mesh.MailboxID) (id transport.MessageID) {
	h := sha256.Sum256([]byte(what + "\x00" + about.String() + "\x00" + m.String()))
	copy(id[:], h[:])
	return id
}

// recent reports whether a row has a time that is younger than limit.
func recent(v []byte, now time.Time, limit time.Duration) bool {
	return len(v) == 8 && now.Sub(time.Unix(int64(binary.BigEndian.Uint64(v)), 0)).Abs() < limit
}

func stamp(now time.Time) []byte { return binary.BigEndian.AppendUint64(nil, uint64(now.Unix())) }

// sweep removes expired records of forwards and replies, once a day, and on every call while more than a batch is left.
func (s *Store) sweep(t *rows.Tx, m mesh.MailboxID, now time.Time) error {
	s.mu.Lock()
	due := now.Sub(s.swept[m]).Abs() > 24*time.Hour
	s.mu.Unlock()
	if !due {
		return nil
	}

	expired := 0
	for key, limit := range map[string]time.Duration{toldKey(m): replyInterval, sentKey(m): rememberForwardsFor} {
		if err := t.Scan(key, func(key string, v []byte) bool {
			if !recent(v, now, limit) {
				t.Delete(key)
				expired++
			}
			return expired < rows.BatchRows
		}); err != nil || expired == rows.BatchRows {
			return err
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.swept[m] = now
	return nil
}

// traceField lists the users who have forwarded a message (RFC 9228).
const traceField = "Delivered-To"

// Forwarder returns the user who is forwarding a message that Deps.Send has received, or "" for an automatic reply.
func Forwarder(body transport.Body) (string, error) {
	header, err := Header(body)
	firstLine, _, _ := strings.Cut(string(header), "\r\n")
	if address, ok := strings.CutPrefix(firstLine, traceField+": "); ok {
		return address, err
	}
	return "", err
}

// loops reports whether forwarding would cause a loop, as when the user or the recipient has forwarded the message
// before.
func (s *Store) loops(p Person, to string, st *mime.Structure, h []byte) bool {
	me, next := s.d.CanonicalAddress(p.Address), s.d.CanonicalAddress(to)
	if me == next || st.Received > maxReceived {
		return true
	}
	for f := range mime.Fields(h) {
		if f.Is(traceField) || f.Is("X-Sieve-Redirected-From") {
			if who := s.d.CanonicalAddress(strings.Trim(strings.TrimSpace(string(f.Value)), "<>")); who == me || who == next {
				return true
			}
		}
	}
	return false
}

// forward forwards a message, keeping its sender. If delivery fails, the user gets a report with the full message,
// because there may be no other copy.
func (s *Store) forward(ctx context.Context, t *rows.Tx, m mesh.MailboxID, p Person, f forward, env *transport.Envelope,
	st *mime.Structure, body transport.Body) (elsewhere bool, err error) {
	report := env.From == ""                                  // its failure would not be reported, so keep a copy
	elsewhere = !f.keep && !report && env.Unverified.IsZero() // a gateway would hold the only copy
	key := sentKey(m) + env.ID.String() + f.key
	if done, err := t.Get(key); err != nil || done != nil {
		return elsewhere, err
	}
	if s.d.Current != nil { // the address may have changed since the rules were read
		f.to = s.d.Current(m, f.to)
	}
	if f.isPaused {
		if s.d.OnPaused != nil {
			s.d.OnPaused(env, st, p, f.to)
		}
		return false, ErrBlocked
	}
	if s.d.IsBlocked != nil && s.d.IsBlocked(f.to) {
		if s.d.OnBlocked != nil {
			s.d.OnBlocked(env, st, p, f.to)
		}
		return false, ErrBlocked
	}
	text, err := body.Open()
	if err != nil {
		return false, fmt.Errorf("read a message to send it on: %w", err)
	}
	defer text.Close()
	e := *env
	e.ID, e.Hops, e.Ret, e.EnvID = derivedID("forward"+f.key, env.ID, m), 0, "FULL", ""
	if e.Original.IsZero() {
		e.Original = env.ID
	}
	to := transport.Recipient{Address: f.to, Bounces: p.Address}
	if report {
		e.Origin, e.Proven, to.Bounces, to.Notify = transport.OriginOutside, true, "", transport.NotifyNever
	}
	err = s.d.Send(ctx, &e, to, io.MultiReader(strings.NewReader(traceField+": "+p.Address+"\r\n"), text))
	if errors.Is(err, ErrNoRecipient) {
		s.d.Log.Warn("a message is not sent on, and stays in the mailbox", "user", p.Address, "to", f.to, "msg_id", env.ID, "err", err)
		return false, nil
	}
	if errors.Is(err, ErrDelayed) {
		elsewhere = false
	} else if err != nil {
		return false, fmt.Errorf("send a message on to %s: %w", f.to, err)
	}
	t.Put(key, stamp(s.d.Now()))
	if s.d.OnForwarded != nil {
		s.d.OnForwarded(env, st, p, f.to, !elsewhere)
	}
	return elsewhere, nil
}
