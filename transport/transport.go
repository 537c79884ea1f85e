// Package transport defines the types for mail in transit: envelopes, messages, legs, their
// results, and the faults reported to SMTP clients.
//
// A message enters through smtpd and is split into legs by route; queue passes each leg to a
// Carrier until its result is final. The package has no behavior of its own and imports only mesh,
// so any transport or mailstore package can import it.
package transport

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"strings"
	"time"

	"posthouse/mesh"
)

// MessageID identifies a message permanently: 128 random bits assigned when it is first accepted. It is unrelated to
// the Message-ID header field. Reports have computed IDs (see ReportID), so a crash never duplicates them.
type MessageID [16]byte

// String returns 32 lower-case hexadecimal digits.
func (m MessageID) String() string { return hex.EncodeToString(m[:]) }

// IsZero reports whether m is unset.
func (m MessageID) IsZero() bool { return m == MessageID{} }

// MarshalText implements encoding.TextMarshaler.
func (m MessageID) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (m *MessageID) UnmarshalText(b []byte) error { return (*mesh.ID)(m).UnmarshalText(b) }

// ReportID returns the deterministic ID of a report of the given kind ("failed", "delayed", …) about one recipient of a
// message.
func ReportID(about MessageID, recipient, kind string) (id MessageID) {
	h := sha256.Sum256(fmt.Appendf(nil, "report\x00%s\x00%s\x00%s", about, recipient, kind))
	copy(id[:], h[:])
	return id
}

// Origin is the way in which a message entered the system.
type Origin uint8

// The origins.
const (
	OriginOutside    Origin = iota + 1 // port 25, not authenticated
	OriginSubmission                   // an authenticated user
	OriginDevice                       // a scanner or printer allowed by a rule
	OriginNode                         // relayed by another node
	OriginLocal                        // generated here: reports and notices
)

var originNames = [...]string{"", "outside", "submission", "device", "node", "local"}

func (o Origin) String() string {
	if int(o) < len(originNames) {
		return originNames[o]
	}
	return fmt.Sprintf("origin(%d)", uint8(o))
}

// BodyType is the BODY= parameter of MAIL FROM (RFC 6152, RFC 3030).
type BodyType string

// The body types; "" means that the client gave none.
const (
	Body7Bit   BodyType = "7BIT"
	Body8Bit   BodyType = "8BITMIME"
	BodyBinary BodyType = "BINARYMIME"
)

// Envelope holds a message's metadata other than its recipients. It is written when the message is first accepted, and
// only a relay amends it afterward. Never reuse a CBOR key.
type Envelope struct {
	ID   MessageID `cbor:"1,keyasint"`
	From string    `cbor:"2,keyasint"` // reverse-path without brackets; "" is the null sender

	Ret        string   `cbor:"3,keyasint,omitempty"` // RFC 3461 section 4.3: "", "FULL" or "HDRS"
	EnvID      string   `cbor:"4,keyasint,omitempty"` // RFC 3461 section 4.4: xtext as given
	Body       BodyType `cbor:"5,keyasint,omitempty"`
	SMTPUTF8   bool     `cbor:"6,keyasint,omitempty"` // RFC 6531: requested by the client
	RequireTLS bool     `cbor:"7,keyasint,omitempty"` // RFC 8689

	Origin     Origin      `cbor:"8,keyasint"`
	ClientAddr string      `cbor:"9,keyasint,omitempty"`  // IP address, no port
	Helo       string      `cbor:"10,keyasint,omitempty"` // as the client gave it
	ClientName string      `cbor:"11,keyasint,omitempty"` // verified reverse name
	TLS        string      `cbor:"12,keyasint,omitempty"` // "TLS1.3 TLS_AES_128_GCM_SHA256"; "" for plain text
	Login      string      `cbor:"13,keyasint,omitempty"` // address of the authenticated user
	EntryNode  mesh.NodeID `cbor:"14,keyasint"`
	EntryTime  time.Time   `cbor:"15,keyasint"` // UTC
	Hops       int         `cbor:"16,keyasint"` // transfers between nodes so far

	// The filter's verdict at the entry node; see Verdict.
	Junk   bool `cbor:"17,keyasint,omitempty"`
	Proven bool `cbor:"18,keyasint,omitempty"`

	// Original is the message that this one is a forwarded copy of, or zero. A mailbox stores only one of the two.
	Original MessageID `cbor:"19,keyasint,omitzero"`
	// List is the address of the mailing list that sends this message to its members, or "".
	List string `cbor:"20,keyasint,omitempty"`
	// Rules has the ID of each company rule that has acted on this message or on its original, followed by a space.
	Rules string `cbor:"21,keyasint,omitempty"`
	// Collected identifies the mailbox at a provider from which the message was fetched, or is "". Its client is unknown,
	// and there is no one to reject it to.
	Collected string `cbor:"22,keyasint,omitempty"`
	// StateIndex is the last change of the domain state that the entry node had applied when a user submitted the message,
	// or 0. CredVersion is that user's at the time.
	StateIndex  uint64 `cbor:"23,keyasint,omitempty"`
	CredVersion uint64 `cbor:"24,keyasint,omitempty"`
	// ReceivedUnix is set for old mail: it is when the provider received a message that was there before its mailbox was
	// collected. IsRead is its state there.
	ReceivedUnix int64 `cbor:"25,keyasint,omitempty"`
	IsRead       bool  `cbor:"26,keyasint,omitempty"`
	// Digest identifies the content of a collected message. It is "" in mail that was queued by or for release 1.4.
	Digest string `cbor:"27,keyasint,omitempty"`
	// MayBeRepeat is set by a home that may have acted on the message before, and lost the record of that in a revert or a
	// restore. The mail that it causes inherits the mark, and starts on hold for external recipients.
	MayBeRepeat bool `cbor:"28,keyasint,omitempty"`
	// Unverified is set by an office that received the message from a branch-only office that may not speak for its sender.
	// The mail that the message causes inherits it.
	Unverified UnverifiedSender `cbor:"29,keyasint,omitzero"`
	// Statement is signed by the office that has relayed the message to a branch-only office, and lets that office forward it.
	Statement string `cbor:"30,keyasint,omitempty"`
}

// UnverifiedSender is a sender that a branch-only office has named without the right to do so.
type UnverifiedSender struct {
	// Address is in lower case. It is untrusted text, and need not be a valid address.
	Address string      `cbor:"1,keyasint"`
	Office  mesh.NodeID `cbor:"2,keyasint"`
}

// IsZero reports whether u is unset.
func (u UnverifiedSender) IsZero() bool { return u == UnverifiedSender{} }

// IsOld reports whether the message is old mail, which keeps its date and causes no outgoing mail.
func (e *Envelope) IsOld() bool { return e.ReceivedUnix != 0 }

// Notify is the NOTIFY parameter of RCPT TO, RFC 3461 section 4.1, as a set.
// The zero value means that the client gave none: FAILURE by default.
type Notify uint8

// The members of Notify.
const (
	NotifyNever Notify = 1 << iota
	NotifySuccess
	NotifyFailure
	NotifyDelay
)

// Recipient is one recipient of a message. Before routing, only Address, Notify and ORcpt are set, as the client gave
// them. After routing, there is one Recipient for each mailbox and external address that they resolve to.
type Recipient struct {
	// Mailbox is zero for an external recipient.
	Mailbox mesh.MailboxID `cbor:"1,keyasint"`
	// Address is the forward-path without brackets, valid for mesh.ParseAddress, or the bare "Postmaster" of RFC 5321
	// section 4.1.1.3.
	Address string `cbor:"2,keyasint"`
	Notify  Notify `cbor:"3,keyasint,omitempty"`
	// ORcpt is "type;xtext" as given (RFC 3461 section 4.2), or "".
	ORcpt string `cbor:"4,keyasint,omitempty"`
	// Bounces, if set, receives failure reports instead of Envelope.From. It is the owner of the group through which this
	// recipient was reached.
	Bounces string `cbor:"5,keyasint,omitempty"`
	// Detail is the subaddress ("+tag") that was removed, or "".
	Detail string `cbor:"6,keyasint,omitempty"`
	// Delayed is set if a node that held this recipient earlier has sent the delay report, which is sent only once.
	Delayed bool `cbor:"7,keyasint,omitempty"`
	// IsHidden is set for a recipient that a company rule has added. Its fate must never be shown to the sender.
	IsHidden bool `cbor:"8,keyasint,omitempty"`
}

// Path splits Address into its local part and domain.
func (r *Recipient) Path() mesh.Address {
	at := strings.LastIndexByte(r.Address, '@')
	if at < 0 {
		return mesh.Address{Local: r.Address}
	}
	return mesh.Address{Local: r.Address[:at], Domain: r.Address[at+1:]}
}

// Key identifies the recipient within its message for deduplication: the mailbox ID, or the address if it is external.
func (r *Recipient) Key() string {
	if !r.Mailbox.IsZero() {
		return r.Mailbox.String()
	}
	return r.Address
}

// Body is the immutable stored content of a message: header and body, with CRLF line endings. It is safe for concurrent
// use.
type Body interface {
	Size() int64 // bytes
	// Open returns a reader at the first byte, which the caller closes. Reads are verified: corruption causes an error,
	// never wrong data.
	Open() (BodyReader, error)
}

// BodyReader reads a Body sequentially or at any offset.
type BodyReader interface {
	io.Reader
	io.ReaderAt
	io.Closer
}

// Message is a message in transit.
type Message struct {
	Envelope   Envelope
	Recipients []Recipient
	Body       Body
}

// Scope is the kind of a destination.
type Scope uint8

// The scopes.
const (
	ScopeLocal   Scope = iota + 1 // mailboxes of this node
	ScopeNode                     // the home node of the recipients
	ScopeGateway                  // external, through the best gateway; with Node set, that gateway has accepted the message
	ScopeOutside                  // external, sent by this node as a gateway
)

// Destination is the next hop of a leg, and the key of its queue.
type Destination struct {
	Scope  Scope       `cbor:"1,keyasint"`
	Node   mesh.NodeID `cbor:"2,keyasint,omitempty"` // for ScopeNode, and for ScopeGateway once accepted
	Domain string      `cbor:"3,keyasint,omitempty"` // for ScopeOutside: domain key
}

// String returns the destination as operators see it: "local", "node:0123456789abcdef", "gateway",
// "gateway:0123456789abcdef" or "example.net".
func (d Destination) String() string {
	switch d.Scope {
	case ScopeLocal:
		return "local"
	case ScopeNode:
		return "node:" + d.Node.String()
	case ScopeGateway:
		if d.Node != 0 {
			return "gateway:" + d.Node.String()
		}
		return "gateway"
	case ScopeOutside:
		return d.Domain
	}
	return "nowhere"
}

// Bundle holds the recipients of a message that share a destination, in their original order.
type Bundle struct {
	Dest  Destination
	Rcpts []Recipient
}

// Leg is one message on its way to one destination, with its pending recipients. Carriers must not modify it.
type Leg struct {
	// Seq is the log sequence number of the message's acceptance, and orders the legs of a destination. Seq and Dest
	// together identify the leg on this node.
	Seq      uint64
	Dest     Destination
	Envelope Envelope
	Rcpts    []Recipient // pending recipients, in their original order
	Body     Body
	Attempts int       // completed attempts so far
	Accepted time.Time // when this node accepted it, by its own clock
	// Lane is below Lanes. A carrier keeps the order of the legs within a lane, and may send lanes side by side.
	Lane int
	// WasReleased is true if someone has released the leg from a hold or the quarantine.
	WasReleased bool
}

// The queue divides the mail for another office among lanes by size. It starts a leg only while its lane has fewer than
// LaneLegs legs and LaneBytes bytes without a result. The leg's own size does not count, so that a large message is on
// its way while the previous one is committed.
const (
	Lanes     = 4
	LaneLegs  = 64
	LaneBytes = 8 << 20
)

// Outcome classifies the result of one attempt for one recipient.
type Outcome uint8

// The outcomes. Delivered, Relayed and Failed are final.
const (
	Delivered Outcome = iota + 1 // stored in the mailbox and synced
	Relayed                      // accepted by the next system
	Deferred                     // temporary failure
	Failed                       // permanent failure
	Moved                        // the node is not the home, or does not know the message; reroute
	Taken                        // accepted by a gateway, which reports the final outcome on request
)

var outcomeNames = [...]string{"", "delivered", "relayed", "deferred", "failed", "moved", "taken"}

func (o Outcome) String() string {
	if int(o) < len(outcomeNames) {
		return outcomeNames[o]
	}
	return fmt.Sprintf("outcome(%d)", uint8(o))
}

// Final reports whether no further attempt follows.
func (o Outcome) Final() bool { return o == Delivered || o == Relayed || o == Failed }

// Result is the result of one attempt for one recipient.
type Result struct {
	Outcome Outcome `cbor:"1,keyasint"`
	Code    int     `cbor:"2,keyasint,omitempty"` // SMTP reply code; 0 when there was no reply
	// Enhanced is an RFC 3463 code such as "4.2.2", or "".
	Enhanced string `cbor:"3,keyasint,omitempty"`
	// Text is the remote server's reply or our own explanation, as one printable line.
	Text string `cbor:"4,keyasint,omitempty"`
	// By is the host or node that reported the result.
	By string `cbor:"5,keyasint,omitempty"`
	// With Moved, Home is the mailbox's home according to the responding node, and Version is the version of that
	// information. With Taken, Home is the gateway. With Deferred, it is the gateway that has not answered an offer.
	Home    mesh.NodeID `cbor:"6,keyasint,omitempty"`
	Version uint64      `cbor:"7,keyasint,omitempty"`
	// DSN is set, only with Relayed, if the next system has taken over sending reports (RFC 3461 section 5.2.2).
	DSN bool `cbor:"8,keyasint,omitempty"`
}

// Carrier moves the legs of one destination to their next hop. Packages delivery, relay and smtpout implement it.
type Carrier interface {
	// Carry pulls legs from src in order and reports their results to it in any order. It returns nil when src has no
	// more, or the reason if ctx ends or the destination is unreachable. Unfinished legs then become pending again, in
	// their original order.
	// At most one Carry runs per destination at a time. If Carry panics, or returns an error that wraps
	// panics.ErrRecovered, the unfinished legs are deferred instead.
	Carry(ctx context.Context, dest Destination, src Source) error
}

// Source supplies the legs of one destination to a Carrier. It is safe for concurrent use.
type Source interface {
	// Next returns the next due leg. It waits until ctx ends or the destination has been idle for too long. io.EOF means
	// that no leg is due: the carrier finishes its legs and returns. A destination with lanes is not idle while a leg
	// has no result, so its carrier must not hold results back until io.EOF.
	Next(ctx context.Context) (*Leg, error)
	// Finish reports one Result for each of leg.Rcpts, in their order.
	Finish(leg *Leg, results []Result)
}
