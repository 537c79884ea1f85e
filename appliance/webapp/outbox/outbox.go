// Package outbox holds the messages that users send from the webmail until the mail queue has
// accepted them. Once Add has returned, a message leaves exactly once, is taken back by Undo, or
// returns to Drafts with a notice that tells its author why. Schedule does the same for a later time.
//
// The outbox stores its own copy of each message, so nothing that happens in Drafts affects it. It
// neither builds messages nor knows how drafts are stored (see Drafts). DESIGN.md in this directory
// describes the rows, crash recovery, mailbox moves and restores.
package outbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore/access"
	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/transport"
)

const (
	// UndoPeriod is how long a message waits before it is sent, during which its author can undo sending.
	UndoPeriod = 10 * time.Second
	// MaxRecipients is the maximum number of recipients of one message. SMTP submission has the same limit.
	MaxRecipients = 1000
	// MaxWaiting is the maximum number of messages that can wait in one user's outbox, not counting
	// scheduled ones.
	MaxWaiting = 100
)

// Errors returned by Undo, Reschedule and SendScheduledNow.
var (
	// ErrSent means that the message has already been sent, or may have been sent before a restore from backup.
	ErrSent = errors.New("message has already been sent")
	// ErrNotFound means that the outbox has no record of the draft, or that the message is no longer
	// scheduled. Records expire after 8 days.
	ErrNotFound = errors.New("message is not in the outbox")
	// ErrRestorePending means that the message will not be sent, but is not a draft again yet. The
	// outbox keeps trying to restore it.
	ErrRestorePending = errors.New("message was not sent, but its draft is not restored yet")
)

// Refusal is an error that the author can correct, such as an exceeded limit or an unknown recipient.
type Refusal struct {
	// Text is the message for the author, in English; see i18n.Language.Translate.
	Text string
	// IsAboutSize reports that a smaller message may be accepted.
	IsAboutSize bool
	// IsByRule reports that Queue.CheckRules has refused the message, which any part of it may cause.
	IsByRule bool
	// IsMomentary reports that the same message will be accepted in a moment.
	IsMomentary bool
}

// Error returns Text.
func (r *Refusal) Error() string { return r.Text }

// Message describes a message to be sent. It is stored as CBOR.
type Message struct {
	// DraftID identifies the draft. A mailbox's outbox has one entry for each DraftID.
	DraftID string `cbor:"1,keyasint"`
	// Revision is the revision of the draft that is sent.
	Revision uint64 `cbor:"2,keyasint"`
	// MessageID is the Message-ID of the content, without angle brackets.
	MessageID string `cbor:"3,keyasint,omitempty"`
	// Subject names the message in the notice that its author gets if it cannot be sent.
	Subject string `cbor:"4,keyasint,omitempty"`
	// From is the envelope sender.
	From string `cbor:"5,keyasint,omitempty"`
	// To lists the envelope recipients, including those in Cc and Bcc, without duplicates.
	To []string `cbor:"6,keyasint,omitempty"`
	// HasNullSender makes SendNow only check From, as for a read receipt (RFC 8098 section 3).
	HasNullSender bool `cbor:"-"`
	// Answers is the message to mark as answered, or zero.
	Answers access.Ref `cbor:"-"`
	// Forwards lists the messages to mark as forwarded once this one is sent.
	Forwards []access.Ref `cbor:"-"`
	// DraftData is opaque data that the outbox stores and passes back to the methods of Drafts. It
	// is at most rows.MaxValue bytes.
	DraftData []byte `cbor:"-"`
}

// State is the state of a message in the outbox. Its numeric values are stored on disk and must not change.
type State uint8

// A message starts as Waiting and changes its state once.
const (
	// Unknown means that the message was never added, or that its record expired after 8 days.
	Unknown State = iota
	// Waiting means that the message waits for the end of its undo period or for its scheduled time.
	Waiting
	// Sent means that the mail queue has accepted the message.
	Sent
	// Undone means that the author canceled the message before it was sent.
	Undone
	// Failed means that the message could not be sent; see Status.Reason.
	Failed
)

// Status describes the latest attempt to send a draft.
type Status struct {
	// State is the outcome of the attempt so far.
	State State
	// Revision is the revision of the draft that the attempt sends.
	Revision uint64
	Due      time.Time // end of the undo period, or the scheduled time
	// Reason explains why sending failed, in English; see i18n.Language.Translate.
	Reason string
	// IsScheduled is set while the message is Waiting for a time that its author chose.
	IsScheduled bool
}

// AccountState says whether a mailbox's owner may send.
type AccountState int

// AccountState values.
const (
	// Enabled means that the owner may send.
	Enabled AccountState = iota
	// Disabled means that the owner was disabled or offboarded, and may not send.
	Disabled
	// Deleted means that the owner was deleted, and may not send.
	Deleted
)

// Drafts removes and restores the drafts of messages in the outbox. A call is repeated after an error
// or a crash, so both methods must be idempotent. They must not call Add or Undo.
type Drafts interface {
	// Remove deletes the draft of message m. It keeps a draft that has been edited since, that is,
	// one whose revision is higher than m.Revision.
	Remove(ctx context.Context, who portal.User, mail access.Mail, m *Message) error
	// Restore turns the unsent message back into a draft, with the same DraftID and a
	// revision higher than m.Revision. It does nothing if the draft already has such a revision. It
	// must work whether or not Remove has been called. Each call of open returns the message from its start.
	Restore(ctx context.Context, who portal.User, mail access.Mail, m *Message, open func() io.Reader) error
}

// Queue submits messages. Errors that the author may see are of type *transport.Fault.
type Queue interface {
	// Check returns an error if the user may not send a message with the given sender and recipient addresses.
	Check(who portal.User, from, to string) error
	// CountExternal returns how many of the recipients count against the user's hourly limit on
	// external recipients.
	CountExternal(who portal.User, from string, to []string) int
	// CheckHourlyLimit returns an error if n more external recipients would exceed the user's
	// hourly limit. The waiting argument is the number of external recipients of the user's
	// messages that are still in the outbox.
	CheckHourlyLimit(who portal.User, n, waiting int) error
	// CheckSize returns an error if a message exceeds the sender's size limit for external mail.
	CheckSize(who portal.User, from string, to []string, sizeBytes int64) error
	// CheckRules returns a *Refusal if a mail rule or a blocked attachment type is certain to reject a message. Otherwise it
	// returns the result of accept, to which it passes the content.
	CheckRules(ctx context.Context, id transport.MessageID, who portal.User, m *Message, content io.Reader, accept func(io.Reader) error) error
	// Submit queues a message under an ID, as if a mail client had submitted it.
	Submit(ctx context.Context, id transport.MessageID, who portal.User, from string, to []string, content io.Reader) error
	// HasAccepted reports whether the queue has accepted a message with the ID. That includes a message that
	// has been delivered since, and one that was queued although Submit returned an error.
	HasAccepted(ctx context.Context, id transport.MessageID) (bool, error)
	// SavesSentCopy reports whether Submit itself saves a copy in the Sent folder for a message
	// from this address, as it does for a shared mailbox.
	SavesSentCopy(who portal.User, from string) bool
	// Notify sends a notice to the user, unless one with the ID was sent before.
	Notify(ctx context.Context, id transport.MessageID, who portal.User, subject, text string) error
}

// Deps holds what an Outbox needs from other features. All fields are required.
type Deps struct {
	// Queue is the mail queue to which messages are submitted when they are due; see NewQueue.
	Queue Queue
	// Open opens an enabled user's mail, with the shared mailboxes.
	Open func(context.Context, portal.User) (access.Mail, error)
	// OpenOwn opens a mailbox without its owner's shared mailboxes, so it never waits for another office.
	OpenOwn func(context.Context, mesh.MailboxID) (access.Mail, error)
	// Users describes the mailboxes' owners; see UsersOf.
	Users
}

// Outbox holds the waiting messages of all users hosted at this office. It is safe for concurrent use.
type Outbox struct {
	h       part.Host
	d       Deps
	drafts  Drafts
	rescan  task.Signal
	retimed task.Signal   // wakes timetableTask
	senders chan struct{} // holds a token for each scheduled message that is being submitted

	mu        sync.Mutex
	locks     map[entryID]chan struct{} // closed on unlock
	workers   map[entryID]*task.Signal  // wakes the entry's worker
	draining  map[mesh.MailboxID]int
	timetable map[mesh.MailboxID]map[string]slot  // by entry name; no inner map is empty
	spawn     func(id entryID, wake *task.Signal) // starts a worker; nil unless Run is running
	isStopped bool
}

// New returns an Outbox. Call Attach before any other method.
func New(h part.Host, d Deps) *Outbox {
	return &Outbox{h: h, d: d, locks: map[entryID]chan struct{}{}, workers: map[entryID]*task.Signal{}, draining: map[mesh.MailboxID]int{},
		timetable: map[mesh.MailboxID]map[string]slot{}, senders: make(chan struct{}, maxSenders)}
}

// Attach connects the outbox to the store of drafts.
func (o *Outbox) Attach(d Drafts) { o.drafts = d }

// Add checks the limits, stores a message durably and removes its draft. The message is sent when
// UndoPeriod has passed. content is the complete message, including the Bcc field.
//
// If the draft is already waiting or sent, or if this revision was undone or has failed, Add stores
// nothing and returns the existing status. A limit, a refused address or a rule's rejection is returned as a *Refusal.
func (o *Outbox) Add(ctx context.Context, who portal.User, m Message, content io.Reader) (Status, error) {
	return o.add(ctx, who, m, content, func(*entry) error { return nil })
}

// add implements Add and Schedule. adjust may change a new entry before it is stored.
func (o *Outbox) add(ctx context.Context, who portal.User, m Message, content io.Reader, adjust func(*entry) error) (Status, error) {
	id := newEntryID(who.Mailbox, m.DraftID)
	unlock, err := o.lock(ctx, id)
	if err != nil {
		return Status{}, err
	}
	defer unlock()
	e, err := o.load(id)
	if err != nil {
		return Status{}, err
	}
	if e == nil || (e.State == Undone || e.State == Failed) && m.Revision > e.Message.Revision {
		if err := o.check(who, &m); err != nil {
			return Status{}, err
		}
		// The queue remembers longer than the outbox, and would drop the message silently.
		if isAccepted, err := o.d.Queue.HasAccepted(ctx, id.queueID(m.Revision)); err != nil {
			return Status{}, err
		} else if isAccepted {
			return Status{}, asRefusal(errAlreadySent)
		}
		earlier := e
		if e, err = o.newEntry(who, m, o.h.Now().Add(UndoPeriod)); err != nil {
			return Status{}, err
		}
		if err := adjust(e); err != nil {
			return Status{}, err
		}
		if earlier != nil && !e.IsScheduled { // writeScheduled also removes earlier copies
			e.Tasks |= earlier.Tasks & removeScheduled
		}
		if err := o.storeIfAllowed(ctx, who, e, o.limitSize(content)); err != nil {
			return Status{}, err
		}
		o.track(e)
		if err := o.showOrWithdraw(ctx, who, e); err != nil {
			return Status{}, err
		}
	}
	if e.State == Waiting {
		defer o.wake(id)
		// The draft must also disappear if the browser has stopped waiting.
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
		defer cancel()
		if err := o.perform(limited, who, e, removeDraft); err != nil {
			o.h.Log.Warn("cannot remove draft of waiting message; will retry", "mailbox", who.Mailbox.String(), "err", err)
		}
	}
	return e.status(), nil
}

// SendNow checks the limits and sends a message at once, without an undo period. It is for a user
// whose home office is unreachable, so it stores nothing in the outbox and saves no copy in Sent. If
// this office has already sent this revision of the draft, it sends nothing and isRepeat is true.
func (o *Outbox) SendNow(ctx context.Context, who portal.User, m Message, content io.Reader) (isRepeat bool, err error) {
	id := newEntryID(who.Mailbox, m.DraftID)
	unlock, err := o.lock(ctx, id)
	if err != nil {
		return false, err
	}
	defer unlock()
	queueID := id.queueID(m.Revision)
	if isRepeat, err = o.d.Queue.HasAccepted(ctx, queueID); err != nil || isRepeat {
		return isRepeat, err
	}
	if err := o.check(who, &m); err != nil {
		return false, err
	}
	if m.HasNullSender {
		m.From = ""
	}
	return false, asRefusal(o.d.Queue.Submit(ctx, queueID, who, m.From, m.To, o.limitSize(content)))
}

// NewSpool returns room for the content of SendNow, which is in a file if it is large.
func (o *Outbox) NewSpool() *log.Draft { return o.h.Store.Journal().NewDraft() }

var errSentElsewhere = transport.Faultf(554, "5.3.0", "You have already sent this message while your office was unreachable.")

// NoteSentElsewhere records that another office has sent a draft by SendNow, so that a repeated request sends nothing here.
// If that request has arrived first, its message returns to Drafts, because it may have been edited.
func (o *Outbox) NoteSentElsewhere(ctx context.Context, m mesh.MailboxID, draftID string) error {
	id := newEntryID(m, draftID)
	unlock, err := o.lock(ctx, id)
	if err != nil {
		return err
	}
	defer unlock()
	e, err := o.load(id)
	if err != nil {
		return err
	}
	if e == nil || e.isFinished() && e.State != Sent {
		return o.save(ctx, &entry{id: id, State: Sent, DueMs: o.h.Now().UnixMilli()})
	}

	who, isHosted := o.d.User(m)
	if !isHosted {
		return nil
	}
	defer o.wake(id)
	if err := o.reconcile(ctx, who, e); err != nil || e.State != Waiting {
		return err
	}
	return o.setFailed(ctx, e, errSentElsewhere)
}

// Undo cancels a waiting or scheduled message and restores its draft. If it returns nil or
// ErrRestorePending, the message will never be sent. It can be repeated.
func (o *Outbox) Undo(ctx context.Context, who portal.User, draftID string) error {
	if status, _ := o.Status(who.Mailbox, draftID); status.State == Sent {
		return ErrSent // without the lock, which a task may hold while it waits for another office
	}
	id := newEntryID(who.Mailbox, draftID)
	unlock, err := o.lock(ctx, id)
	if err != nil {
		return err
	}
	defer unlock()
	e, err := o.load(id)
	if err != nil {
		return err
	} else if e == nil || e.IsCopyRemoved {
		return ErrNotFound
	}
	defer o.wake(id)
	if err := o.reconcile(ctx, who, e); err != nil {
		return err
	}
	if e.State == Waiting {
		o.endWait(e, Undone, restoreDraft)
		if err := o.save(ctx, e); err != nil {
			return err
		}
	}
	if e.State == Sent || e.MayHaveLeft {
		return ErrSent
	}
	if err := o.perform(ctx, who, e, removeScheduled); err != nil {
		o.h.Log.Warn("cannot process outbox entry; will retry", "mailbox", who.Mailbox.String(), "err", err)
	}
	if err := o.perform(ctx, who, e, restoreDraft); err != nil {
		return fmt.Errorf("%w: %w", ErrRestorePending, err)
	}
	return nil
}

// Status returns the status of the latest attempt to send a draft. Its State is Unknown if there is none.
func (o *Outbox) Status(mailbox mesh.MailboxID, draftID string) (Status, error) {
	e, err := o.load(newEntryID(mailbox, draftID))
	if e == nil {
		return Status{}, err
	}
	return e.status(), nil
}

// Recipients returns the addresses of the latest attempt to send a draft, as long as the outbox has them.
func (o *Outbox) Recipients(mailbox mesh.MailboxID, draftID string) ([]string, error) {
	e, err := o.load(newEntryID(mailbox, draftID))
	if e == nil {
		return nil, err
	}
	return e.Message.To, nil
}

// lock waits until no other goroutine works on an entry.
func (o *Outbox) lock(ctx context.Context, id entryID) (unlock func(), err error) {
	for {
		o.mu.Lock()
		released, isLocked := o.locks[id]
		if !isLocked {
			released = make(chan struct{})
			o.locks[id] = released
		}
		o.mu.Unlock()
		if !isLocked {
			return func() {
				o.mu.Lock()
				defer o.mu.Unlock()
				delete(o.locks, id)
				close(released)
			}, nil
		}
		select {
		case <-released:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
