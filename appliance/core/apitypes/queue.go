package apitypes

import (
	"slices"
	"strings"
	"time"
)

// QueueEntry is a queued message that is waiting for delivery to one destination, such as an office or
// an external domain. It includes only the recipients at that destination.
type QueueEntry struct {
	Office string `json:"at,omitempty"` // name of the office where the message is queued
	// ID identifies the message in that office's queue.
	ID        string `json:"id"`
	MessageID string `json:"message"` // ID that identifies the message at all offices, as shown in a trace
	// OriginalID is set for a forwarded or list copy. It is the ID of the message whose trace includes the copy.
	OriginalID string `json:"original,omitempty"`
	// From is the envelope sender.
	From string `json:"from"`
	// Subject is the message's Subject header. Each office provides it for the 200 oldest messages of a list.
	Subject string `json:"subject,omitempty"`
	// Destination is where the message is going: an office name, an external domain, "local" or "gateway".
	// "local" means the mailboxes at the office that holds the queue. "gateway" means any office that
	// sends mail to the Internet.
	Destination string `json:"destination"`
	// Gateway is the name of the office that has taken the message for sending, if Destination is "gateway". A list of all
	// offices has that office's entries in place of this one, if it lists the message.
	Gateway string `json:"gateway,omitempty"`
	// Size is the size of the message in bytes.
	Size int64 `json:"size"`
	// Accepted is when the message was accepted.
	Accepted time.Time `json:"accepted"`
	// Attempts is the highest number of delivery attempts made for any recipient.
	Attempts       int        `json:"attempts"`
	NextAttempt    *time.Time `json:"next,omitempty"` // time of the next delivery attempt; omitted if none is scheduled
	RetryCondition string     `json:"when,omitempty"` // when delivery will continue, in English, such as "when praha is online"
	Reason         string     `json:"reason"`         // why the message is queued, such as the last server reply
	// Held says why delivery is suspended until an administrator releases or deletes the message: "by an
	// admin" (put on hold) or "undeliverable". With "hourly limit", it also continues by itself when the user's
	// limit allows. It is omitted if the message is not held.
	Held string `json:"held,omitempty"`
	// FullMailboxes lists the addresses of the waiting recipients whose mailboxes are full.
	FullMailboxes []string `json:"full_mailboxes,omitempty"`
	// Recipients lists the queued recipients.
	Recipients []QueueRecipient `json:"recipients"`
}

// CompanyQueue is the combined mail queue of all offices.
type CompanyQueue struct {
	// Entries lists the queued messages. Long queues are truncated.
	Entries     []QueueEntry    `json:"entries"`
	More        []QueueOverflow `json:"more,omitempty"`   // number of unlisted messages for each office and destination
	Unreachable []string        `json:"silent,omitempty"` // names of the offices that did not respond
	// LocalOnly is true if only the responding office's queue is listed. This happens at a branch-only
	// office, which has restricted privileges and is not allowed to query the other offices.
	LocalOnly bool `json:"only_here,omitempty"`
}

// QueueOverflow is the number of queued messages for one destination that are omitted from a
// listing.
type QueueOverflow struct {
	// Office is the name of the office where the messages are queued.
	Office string `json:"at"`
	// Destination is where the messages are going: an office name, an external domain, "local" or
	// "gateway". "local" means the mailboxes at the office that holds the queue. "gateway" means any
	// office that sends mail to the Internet.
	Destination string `json:"destination"`
	// Gateway is the name of the office that has taken the messages for sending, if any.
	Gateway string `json:"gateway,omitempty"`
	// Messages is the number of omitted messages.
	Messages int `json:"messages"`
}

// Unlisted returns the total number of queued messages that Entries omits.
func (q *CompanyQueue) Unlisted() (n int) {
	for _, m := range q.More {
		n += m.Messages
	}
	return n
}

// QueueRecipient is a recipient of a queued message.
type QueueRecipient struct {
	// Address is the recipient's email address.
	Address string `json:"address"`
	// State is "waiting" (queued for delivery), "held" (put on hold by an administrator),
	// "undeliverable" (awaiting an administrator's decision), "quarantined" or "done" (no longer
	// queued).
	State     string `json:"state"`
	LastReply string `json:"last_reply,omitempty"` // reply of the server that last declined the message
}

// QueueSelector selects the entries of one message by ID, all entries for a destination, or the entire
// queue.
type QueueSelector struct {
	Office string `json:"at,omitempty"` // office whose queue to use; default: the office that receives the request
	// ID selects a message, which has an entry for each destination.
	ID string `json:"id,omitempty"`
	// Destination selects all entries for one destination: an office name, an external domain, "local"
	// (mailboxes at the office that holds the queue) or "gateway" (any office that sends mail to the
	// Internet). An office name also selects the external mail that the office has taken as a gateway.
	// With ID, it selects that message's entries for the destination.
	Destination string `json:"destination,omitempty"`
	// Recipients limits the message that ID selects to these addresses.
	Recipients []string `json:"recipients,omitempty"`
	// All selects all entries.
	All bool `json:"all,omitempty"`
}

// SelectsDestination reports whether entries with the given QueueEntry.Destination and QueueEntry.Gateway can match.
func (s QueueSelector) SelectsDestination(name, gateway string) bool {
	isNamed := s.Destination == name || gateway != "" && s.Destination == gateway
	if s.ID != "" {
		return s.Destination == "" || isNamed
	}
	return s.All || isNamed
}

// SelectsRecipient reports whether a recipient of a matching entry is selected.
func (s QueueSelector) SelectsRecipient(address string) bool {
	return len(s.Recipients) == 0 || slices.ContainsFunc(s.Recipients, func(r string) bool { return strings.EqualFold(r, address) })
}
