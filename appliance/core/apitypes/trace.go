package apitypes

import (
	"slices"
	"time"
)

// Limits of a message trace.
const (
	MaxTraceMatches = 100 // messages per office
	MaxTraceDays    = 30
)

// TraceRequest searches the delivery history of all offices. A message must meet all given conditions, and at least one is required.
// Words match in part, ignoring case and accents. A whole address matches only that address.
type TraceRequest struct {
	// Text holds the words to find in the senders, recipients, subject or message ID.
	Text string `json:"text"`
	Days int    `json:"days,omitempty"` // number of past days to search; default 3, at most 30
	// Since is the start of the period to search, at most 30 days ago. It overrides Days.
	Since time.Time `json:"since,omitzero"`
	// Sender holds the words to find in the envelope sender, or in the address or name in the From header.
	Sender string `json:"sender,omitempty"`
	// Recipient holds the words to find in the address or name of one recipient.
	Recipient string `json:"recipient,omitempty"`
	// Status selects the messages that are now "delivered", "waiting", "rejected", "failed", "quarantined" or "junk" for any recipient.
	Status TraceStatus `json:"status,omitempty"`
	// Office selects the mail from or to the users of the office with this name.
	Office string `json:"office,omitempty"`
	// DelayedUntil selects the mail that was accepted between Since and this time and had to wait, as in an outage of Office.
	DelayedUntil time.Time `json:"delayed_until,omitzero"`
}

// TraceStatus is where a message is for one recipient.
type TraceStatus string

// The values of TraceStatus.
const (
	TraceDelivered   TraceStatus = "delivered" // to a mailbox, a forwarding address or an external server
	TraceWaiting     TraceStatus = "waiting"
	TraceRejected    TraceStatus = "rejected" // permanently or temporarily
	TraceFailed      TraceStatus = "failed"   // accepted, and then bounced or deleted
	TraceQuarantined TraceStatus = "quarantined"
	TraceJunk        TraceStatus = "junk"
)

// Trace is the delivery history of the messages that match a TraceRequest, collected from all
// offices.
type Trace struct {
	// Messages lists the matching messages, newest first.
	Messages    []TracedMessage `json:"messages"`
	Unreachable []string        `json:"silent,omitempty"` // names of the offices that did not respond
	// Outdated is never set. It remains for programs that read it.
	Outdated []string  `json:"outdated,omitempty"`
	Since    time.Time `json:"since,omitzero"` // start of the period that was searched
	// IsLimited is true if an office has more than 100 matches and returned only the newest.
	IsLimited bool `json:"limited,omitempty"`
	// LocalOnly is true if only the responding office was searched, because it is branch-only.
	LocalOnly bool `json:"only_here,omitempty"`
}

// TraceSelection names messages in the delivery history.
type TraceSelection struct {
	IDs   []string  `json:"ids"`   // the IDs that Posthouse assigned to the messages
	Since time.Time `json:"since"` // start of the period in which they were found
}

// TracedMessage is a message and its delivery history, including that of its forwarded and list copies.
type TracedMessage struct {
	// ID is the ID that Posthouse assigned to the message. It is the same at all offices.
	ID string `json:"id"`
	// From is the envelope sender.
	From string `json:"from"`
	// Author is the first address in the From header, which mail clients show. The sender can forge it.
	Author string `json:"author,omitempty"`
	// AuthorName is the display name of Author.
	AuthorName string `json:"author_name,omitempty"`
	// Subject is the message's Subject header.
	Subject string `json:"subject"`
	// Steps lists the delivery events of the message.
	Steps []TraceStep `json:"steps"`
}

// TraceStep is one event in the delivery of a message.
type TraceStep struct {
	// At is the time of the event. For "waits" and "in quarantine", which are listed last, it is when the message was accepted.
	At time.Time `json:"at"`
	// Office is the name of the office that recorded the event.
	Office string `json:"office"`
	// Action is what happened to the message. On arrival, it is "accepted", "refused" (permanently
	// rejected), "put off" (temporarily rejected) or "in quarantine". In transit, it is "waits" (still
	// queued), "deferred" (to be retried), "taken" (handed to an office that sends mail to the Internet)
	// or "moved" (rerouted because the mailbox is at another office). The outcome is "delivered",
	// "delivered into Junk", "relayed" (accepted by the next server), "failed" or "undeliverable"
	// (awaiting an administrator's decision). Forwarding is reported as "sent on" or "not forwarded"
	// (external forwarding is forbidden). A message can also be "released" or "deleted" by an
	// administrator, or "recalled" by the sender. A removal records "removed by an administrator", and its undo
	// "put back by an administrator". "matched a mail rule" has the name of a company rule as its
	// detail. Clients should tolerate other values.
	Action string `json:"what"`
	// To lists the recipients that the event applies to.
	To []string `json:"to,omitempty"`
	// By names the other party in the event. For an incoming message, it is the user or client that
	// submitted it. For a delivery, it is the receiving office or server. For a forwarded message, it is
	// the forwarding address.
	By string `json:"by,omitempty"`
	// Detail is the other server's reply or the reason for the event. If Action is "accepted", it is the
	// Message-ID header instead.
	Detail string `json:"said,omitempty"`
	// Folder names the folder that the recipient's rules chose for a delivered message, if they chose one.
	Folder string `json:"folder,omitempty"`
	// IsCopy is true if the event concerns a copy that was forwarded, or sent by a mailing list.
	IsCopy bool `json:"copy,omitempty"`
}

// Status returns where the step leaves the message, or "" if no TraceStatus describes that.
func (s TraceStep) Status() TraceStatus {
	switch s.Action {
	case "delivered", "relayed", "sent on":
		return TraceDelivered
	case "waits":
		return TraceWaiting
	case "refused", "put off":
		return TraceRejected
	case "failed", "deleted":
		return TraceFailed
	case "in quarantine":
		return TraceQuarantined
	case "delivered into Junk":
		return TraceJunk
	}
	return ""
}

// Outcome returns what has become of the message: the latest step for each recipient. Steps with
// the action "accepted" are ignored. Recipients with the same outcome share one step, even if they
// are at different offices.
func (m TracedMessage) Outcome() (out []TraceStep) {
	last := map[string]int{}
	for i, s := range m.Steps {
		if s.Action == "accepted" {
			continue
		}
		for _, a := range s.To {
			last[a] = i
		}
	}
	for i, s := range m.Steps {
		for _, a := range s.To {
			if n, ok := last[a]; !ok || n != i {
				continue
			}
			delete(last, a) // a step may name somebody twice
			x := TraceStep{Action: s.Action, Folder: s.Folder}
			switch {
			case s.Action == "sent on":
				x.By = s.By
			case s.Status() == TraceWaiting || s.Status() == TraceQuarantined:
				x.Office, x.Detail = s.Office, s.Detail
			case s.Status() != TraceDelivered:
				x.Detail = s.Detail
			}
			k := slices.IndexFunc(out, func(o TraceStep) bool {
				return o.Action == x.Action && o.By == x.By && o.Office == x.Office && o.Detail == x.Detail && o.Folder == x.Folder
			})
			if k < 0 {
				k, out = len(out), append(out, x)
			}
			out[k].To = append(out[k].To, a)
		}
	}
	return out
}
