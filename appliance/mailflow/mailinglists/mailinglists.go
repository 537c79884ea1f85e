// Package mailinglists implements mailing lists: their settings, members and subscriptions, the posting
// policy and moderation, distribution with list header fields (RFC 2369, RFC 2919, RFC 8058), and bounces.
//
// A list is a mailbox with a home office. Lists, Find, FindByToken, Create, Change and UnsubscribeFields
// work at any office. The methods that take a List need its rows, and return ErrNotHome elsewhere. The
// package checks no roles: that is up to the operations and pages that call it. See DESIGN.md.
package mailinglists

import (
	"context"
	"io"
	"sync/atomic"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/mailstore/recent"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// URL paths of the web pages that a mailing list's messages link to.
const (
	ConfirmPath     = "/lists/confirm/"     // confirms a subscription; followed by a token
	UnsubscribePath = "/lists/unsubscribe/" // unsubscribes a member; followed by a token; accepts one-click POSTs (RFC 8058)
	SubscribePath   = "/lists/subscribe/"   // the form for subscribing; followed by the list's address
	ModerationPath  = "/me/lists"           // where moderators approve and reject held posts
)

// Users checks and resolves the names of users and groups.
type Users interface {
	// CheckNewMailbox returns an error if the caller may not create a mailbox with this address at
	// the given home office.
	CheckNewMailbox(ctx context.Context, address string, home mesh.NodeID) error
	// MergeColleagues applies the changes between base and edited, which name users and groups, to current. With a nil base,
	// edited replaces current. It refuses rooms, shared mailboxes and external addresses.
	MergeColleagues(base, edited []string, current []mesh.ID) ([]mesh.ID, error)
	// ResolveNames replaces each name of a user or group with its address, and returns addresses unchanged.
	ResolveNames(names []string) ([]string, error)
	// ResolveTarget converts an address to a domain.Target. The Target holds an ID if the address belongs
	// to one of the company's users or groups, and the address itself otherwise.
	ResolveTarget(address string) domain.Target
}

// Queue submits a list's posts and notices for delivery.
type Queue interface {
	// Check returns the reason why mail to an address would be refused, or nil.
	Check(address string) *transport.Fault
	// Send queues one message for the recipients in to. It skips the list's own mailbox and any recipient
	// that Check refuses. It does nothing if no recipient remains, or if this office has already accepted
	// env.ID. Bounces for the members of a group or alias go to env.From.
	Send(ctx context.Context, list mesh.MailboxID, env *transport.Envelope, to []transport.Recipient, text io.Reader) error
	// HasAccepted reports whether Send has stored a message with this ID at this office.
	HasAccepted(context.Context, transport.MessageID) (bool, error)
}

// Deps holds what a Service needs from other features.
type Deps struct {
	Users      Users
	Queue      Queue
	Forwarding Forwarding
	// OnExternalChange is called when the result of IsExternal may have changed. It must not block.
	OnExternalChange func()
	// PrepareMailbox completes any pending creation or failover of a mailbox. It returns false if this office does not host it.
	PrepareMailbox func(context.Context, mesh.MailboxID) (bool, error)
	// AwaitsRestore reports whether a local mailbox may be empty only because its backup has not been restored yet.
	AwaitsRestore func(context.Context, mesh.MailboxID) bool
	// MayUse reports whether other offices accept a sender from this office.
	MayUse func(address string) bool
	// BaseURL returns the URL, without a final slash, of the company's web pages.
	BaseURL func() string
}

// Service runs the mailing lists of one office. It is safe for concurrent use.
type Service struct {
	h     part.Host
	d     Deps
	state *domain.Machine
	dmarc recent.Cache[string, dmarcResult]

	membersChanged task.Signal
	hasNewRows     atomic.Bool
}

// New returns a Service. It handles mail once Service.Part is registered with the node.
func New(h part.Host, d Deps) *Service { return &Service{h: h, d: d, state: h.Company.State()} }

// Part returns the delivery hook and the background tasks. The node must register them after the
// spam filter's hook, which marks junk.
func (s *Service) Part() part.Part {
	return part.Part{Name: "mailinglists",
		Securing:  part.NothingToSecure("the rows are a list's, and posts are queued mail"),
		OnArrival: s.arrive, HandoverRules: s.handoverRules(),
		Tasks: []task.Task{{Name: "mailing list cleanup", Step: task.Every(day, s.cleanUpAll)},
			{Name: "mailing list publication", Wake: &s.membersChanged, Step: s.publishExternal}},
		RegisterData: s.watchMembers,
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Values|domain.Users|domain.Homes|domain.Groups|domain.Aliases|domain.Domains) != 0 {
				s.membersChanged.Notify()
			}
		},
		MailboxRows: func(m mesh.MailboxID) []string { return []string{RowPrefix(m)} }}
}

// language returns the language for mail to an address.
func (s *Service) language(address string) *i18n.Language {
	if u, ok := s.state.Login(address); ok {
		return s.h.Notify.Language(u.Mailbox)
	}
	return s.h.Company.Language()
}

// Errors that callers tell apart with errors.Is.
var (
	// ErrNotHome means that the list is hosted at another office or is being moved.
	ErrNotHome error = &apitypes.Error{Kind: apitypes.Unavailable, Code: "list.moved",
		Text: "The mailing list is moving to another office. Try again in a moment."}
	// ErrInvalidToken means that a confirmation or unsubscribe token is malformed, expired or already used.
	ErrInvalidToken error = &apitypes.Error{Kind: apitypes.NotFound, Code: "list.token",
		Text: "This link has expired or was already used."}
	// ErrNotHeld means that a post is no longer waiting for a moderator.
	ErrNotHeld error = &apitypes.Error{Kind: apitypes.NotFound, Code: "list.post",
		Text: "This post is no longer awaiting approval. Another moderator may have handled it."}
	// ErrAlreadySent means that a post cannot be rejected because it was already sent to the members.
	ErrAlreadySent error = &apitypes.Error{Kind: apitypes.Conflict, Code: "list.sent",
		Text: "This post was already approved and sent."}
	// ErrTooManyRequests means that the list has reached a rate limit on subscription requests.
	ErrTooManyRequests error = &apitypes.Error{Kind: apitypes.Unavailable, Code: "list.requests",
		Text: "This mailing list has received too many subscription requests. Try again later."}
)
