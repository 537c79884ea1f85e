// Package recall withdraws a message from the colleagues who have not read it, at any office, and
// leaves a notice in its place. It has no pages; the webmail calls Recall and Status. See DESIGN.md.
package recall

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

const (
	// Window is how long after sending a message its sender can ask to recall it.
	Window = time.Hour
	// MaxPending is the maximum number of unfinished recalls that one sender can have.
	MaxPending = 100
)

// Reasons why no recall takes place.
var (
	// ErrDisabled means that the company does not allow recalls.
	ErrDisabled = errors.New("recall is turned off")
	// ErrNotFound means that no office has a record that this user sent the message.
	ErrNotFound = errors.New("no office has a record that the user sent the message")
	// ErrTooLate means that the message was sent longer ago than Window.
	ErrTooLate = errors.New("the message was sent more than an hour ago")
	// ErrTooMany means that the sender already has MaxPending unfinished recalls.
	ErrTooMany = errors.New("too many pending recalls")
	// ErrUnreachable means that the search for the message was abandoned because an office stayed unreachable.
	ErrUnreachable = errors.New("the office that may have accepted the message stayed unreachable")
	// ErrBusy means that a mailbox is temporarily unavailable, usually because it is moving to another office.
	ErrBusy = errors.New("the mailbox is being moved")
)

// IsOff turns message recall off.
var IsOff = setting.Key[bool]{Name: "recall", Codec: setting.Flag("off"),
	Label: setting.Label{Name: "message recall setting", Sentences: map[string]string{
		"off": "Turned off message recall", "none": "Turned on message recall"}}}

// Declared lists what the package stores.
var Declared = setting.Declare(IsOff, recallRows, submittedRows)

// State is the outcome of a recall for one recipient. The values are stored and sent to other offices.
type State string

// The outcomes of a recall for one recipient. All but Pending are final.
const (
	Recalled    State = "recalled" // a recall notice has replaced the message, or will replace it on arrival
	AlreadyRead State = "read"     // the recipient has read or answered the message
	External    State = "external" // the recipient is outside the company
	Pending     State = "pending"  // an office has not answered yet
	OlderOffice State = "older"    // only in stored recalls: the recipient's office ran a version without recall
	NoCopy      State = "no-copy"  // no copy is stored (the message was just forwarded or applied to a calendar), or the user is deleted
	Disabled    State = "disabled" // the company turned recall off before the recipient's office could be reached
	Failed      State = "failed"   // an office stayed unreachable or is gone, or the delivered copy cannot be identified
)

// precedence orders the states from the best to the worst for the sender. A recipient who got the
// message more than once is reported with the worst.
func (s State) precedence() int {
	return slices.Index([]State{Recalled, NoCopy, Disabled, OlderOffice, Failed, AlreadyRead, Pending}, s)
}

// Recipient is the outcome of a recall for one user or external address.
type Recipient struct {
	Address string // email address; "" for a user who was deleted
	Name    string // the user's display name, or ""
	State   State  // the outcome for this recipient
	Office  string // name of the user's home office or, if State is Pending, of the office that has not answered
}

// Result is the current outcome of a recall.
type Result struct {
	RequestedAt time.Time // when the sender asked for the recall
	// Recipients are sorted by address. Groups and aliases are expanded as they were when the message
	// was sent. The external members of a group appear once, under the group's address.
	Recipients []Recipient
	// WaitingFor names the unreachable offices that may have accepted the message. While it is set,
	// the recipients are unknown.
	WaitingFor []string
	// Err is the reason why a recall failed after it had to wait for unreachable offices (see WaitingFor).
	// It is ErrNotFound, ErrTooLate or ErrUnreachable, or nil if there was no such failure.
	Err error
}

// IsPending reports whether the result can still change.
func (r Result) IsPending() bool {
	return len(r.WaitingFor) > 0 || slices.ContainsFunc(r.Recipients, func(x Recipient) bool { return x.State == Pending })
}

// Deps holds what a Service needs from other features.
type Deps struct {
	// PrepareMailbox makes a mailbox ready for use at this office, creating it if necessary. It returns
	// false if this office does not host the mailbox.
	PrepareMailbox func(context.Context, mesh.MailboxID) (bool, error)
	// PrepareErasure reports whether the message in a log record may be erased now. It may wait a few seconds.
	PrepareErasure func(ctx context.Context, m mesh.MailboxID, record uint64) bool
	// OnRecalled is called after a message has been recalled from one recipient. original holds the
	// recalled message's header fields, and recipient is the user's address. It must not block.
	OnRecalled func(id transport.MessageID, original *mime.Envelope, recipient string)
}

// Service recalls sent messages from their recipients' mailboxes. It handles all three roles that an
// office can have in a recall: hosting the sender, having accepted the message, and hosting a
// recipient. It is safe for concurrent use.
type Service struct {
	h     part.Host
	d     Deps
	locks locks
	wake  task.Signal
	swept time.Time // when retryAndSweep last deleted expired rows
}

// New returns a Service. Pending recalls are retried only while the node runs the task in Service.Part.
func New(h part.Host, d Deps) *Service {
	return &Service{h: h, d: d, locks: locks{held: map[lockKey]chan struct{}{}}}
}

// Part returns the handlers for other offices, the hooks and the background task that the node
// registers for recalls.
func (s *Service) Part() part.Part {
	status := statusCall.Handle(s.h.Offices, s.serveStatus)
	return part.Part{
		Name:        "recall",
		Securing:    part.NothingToSecure("a recall sends nothing and gives no access"),
		Calls:       []peer.Endpoint{s.endpoint(findPath), s.endpoint(relayPath), s.endpoint(withdrawPath), status},
		Tasks:       []task.Task{{Name: "message recall", Wake: &s.wake, Step: s.retryAndSweep}},
		MailboxRows: func(m mesh.MailboxID) []string { return []string{rowPrefix(m)} },
		HandoverRules: []part.HandoverRule{{Prefix: recallsPrefix, Apply: acceptRecall,
			Finish: func(context.Context, mesh.MailboxID, []string) error { s.wake.Notify(); return nil }}},
		OnPeerUp: func(mesh.NodeID) { s.wake.Notify() },
		OnChange: func(c domain.Change) {
			if c.Parts&domain.Moves != 0 {
				s.wake.Notify()
			}
		},
	}
}

// IsEnabled reports whether the company allows recalls.
func (s *Service) IsEnabled() bool {
	return !IsOff.Get(s.h.Company.State())
}

// user returns the owner of a mailbox, unless the user is unknown or deleted.
func (s *Service) user(m mesh.MailboxID) (*domain.User, bool) {
	u, ok := s.h.Company.State().UserByMailbox(m)
	return u, ok && u.Deleted == 0
}

func (s *Service) hostedMailboxes() (hosted []mesh.MailboxID) {
	for _, u := range s.h.Company.State().Users() {
		if u.Home == s.h.Offices.Self() {
			hosted = append(hosted, u.Mailbox)
		}
	}
	return hosted
}

// Recall withdraws a sent message from its recipients. sender is the mailbox of the user who sent it,
// and messageID is its Message-ID. Recall must be called at that user's home office, and waits a few
// seconds at most for other offices. A repeated call returns the stored result. If it returns one of
// this package's errors, nothing was withdrawn.
func (s *Service) Recall(ctx context.Context, sender mesh.MailboxID, messageID string) (Result, error) {
	key := messageKey(sender, messageID)
	r, err := s.loadRecall(sender, key)
	if err == nil && r == nil {
		r, err = s.begin(ctx, sender, key)
	}
	if err != nil {
		return Result{}, err
	}
	defer s.wake.Notify()
	if err := s.withdrawPending(ctx, sender, key, r, pageTimeout); err != nil {
		s.h.Log.Info("cannot store the result of a recall; will retry", "mailbox", sender.String(), "err", err)
	}
	result, _, err := s.Status(sender, messageID)
	return result, err
}

// Status returns the stored result of an earlier Recall, without contacting other offices.
// wasRequested is false if no recall of the message is on record.
func (s *Service) Status(sender mesh.MailboxID, messageID string) (result Result, wasRequested bool, err error) {
	r, err := s.loadRecall(sender, messageKey(sender, messageID))
	if r == nil {
		return Result{}, false, err
	}
	return s.resultOf(r), true, nil
}

func (s *Service) resultOf(r *recall) Result {
	result := Result{RequestedAt: time.Unix(r.RequestedAt, 0), Err: r.Failure.err()}
	for _, office := range r.Unanswered {
		result.WaitingFor = append(result.WaitingFor, s.h.Company.State().OfficeName(office))
	}
	users := map[mesh.MailboxID]Recipient{}
	for _, x := range r.Submissions {
		for _, address := range x.External {
			result.Recipients = append(result.Recipients, Recipient{Address: address, State: External})
		}
		for _, m := range x.Mailboxes {
			if other, ok := users[m]; !ok || x.state(m).precedence() > other.State.precedence() {
				users[m] = s.describe(x, m)
			}
		}
	}
	for _, x := range users {
		result.Recipients = append(result.Recipients, x)
	}
	slices.SortFunc(result.Recipients, func(a, b Recipient) int {
		return cmp.Or(strings.Compare(strings.ToLower(a.Address), strings.ToLower(b.Address)), cmp.Compare(a.State, b.State))
	})
	result.Recipients = slices.CompactFunc(result.Recipients, func(a, b Recipient) bool { return a == b && a.State == External })
	return result
}

func (s *Service) describe(x *submission, m mesh.MailboxID) Recipient {
	u, ok := s.user(m)
	if !ok {
		return Recipient{State: x.state(m)}
	}
	office := u.Home
	if x.state(m) == Pending && !s.mayWithdraw(s.h.Offices.Self(), x.Origin) && !s.h.Offices.IsReachable(x.Origin) {
		office = x.Origin
	}
	return Recipient{Address: u.Address, Name: u.Name, State: x.state(m), Office: s.h.Company.State().OfficeName(office)}
}
