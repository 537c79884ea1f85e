package apitypes

import "time"

// Limits of the removal of messages.
const (
	// MaxRemovalContents is how many different messages one search may find.
	MaxRemovalContents = 500
	// MaxRemovalContentsPerMailbox is how many of them one mailbox may have.
	MaxRemovalContentsPerMailbox = 100
	// RemovalUndoDays is for how many days a removal can be undone.
	RemovalUndoDays = 14
)

// MessageSearch selects messages in all mailboxes and queues. A message must meet all conditions.
type MessageSearch struct {
	// Sender is the whole address in the From header, or "<>" for messages without one. It is required.
	Sender string `json:"sender"`
	// Subject is a part of the subject. Case and accents are ignored.
	Subject string `json:"subject,omitempty"`
	// MessageID is the Message-ID header, with or without its angle brackets.
	MessageID string `json:"message_id,omitempty"`
	// Since is the start of the period in which the messages were received or are dated. The default is 7 days before Until.
	Since time.Time `json:"since,omitzero"`
	// Until is the end of that period. The default is now.
	Until time.Time `json:"until,omitzero"`
}

// RemovalPreview lists the messages that a search has found.
type RemovalPreview struct {
	// Search is the request, with its period filled in. Pass it on in a MessageRemovalRequest.
	Search MessageSearch `json:"search"`
	// Messages has one entry for each content, those with the most copies first.
	Messages []FoundMessage `json:"messages"`
	// Forwards lists the automatic forwards to external addresses of mail with that sender and subject. No removal reaches them.
	Forwards []ForwardedCopy `json:"forwards,omitempty"`
	// Unreachable lists the offices that did not respond. Their copies are not listed, but a removal covers them.
	Unreachable []string `json:"unreachable,omitempty"`
	// Older lists the offices that must be updated before they can search or remove.
	Older []string `json:"older,omitempty"`
}

// FoundMessage is a content that a search has found, with all its copies.
type FoundMessage struct {
	// Content is a hash of the sender, the subject and the body. It selects the message for a removal.
	Content string `json:"content"`
	// Subject is the Subject header.
	Subject string `json:"subject"`
	// Text is the start of the message's text.
	Text string `json:"text"`
	// Attachments lists the names of the first attachments.
	Attachments []string `json:"attachments,omitempty"`
	// IsRemoved is true if a removal already covers all the copies.
	IsRemoved bool `json:"removed,omitempty"`
	// Copies lists who has the message.
	Copies []FoundCopy `json:"copies"`
}

// CopyPlace says where a FoundCopy is.
type CopyPlace string

// The places of a copy.
const (
	InFolder     CopyPlace = "folder"
	InDeleted    CopyPlace = "deleted"
	InQueue      CopyPlace = "queue"
	InQuarantine CopyPlace = "quarantine"
)

// FoundCopy is one recipient's copy of a message.
type FoundCopy struct {
	// Address is that of the mailbox, or of the recipient of a queued message.
	Address string `json:"address"`
	// Office is the name of the office that has the copy.
	Office string `json:"office"`
	// Place is "folder", "deleted" (recoverable), "queue" or "quarantine".
	Place CopyPlace `json:"place"`
	// Folder is the name of the folder, if Place is "folder".
	Folder string `json:"folder,omitempty"`
	// Received is when the copy arrived, by that office's clock.
	Received time.Time `json:"received"`
	// Date is its Date header. The sender can forge it.
	Date time.Time `json:"date,omitzero"`
	// Originals lists the contents that the copy may have had before a mailing list or the filter changed its header.
	// A removal of one of them covers the copy.
	Originals []string `json:"originals,omitempty"`
	// IsRead is true if the copy is marked as read.
	IsRead bool `json:"read,omitempty"`
	// IsAnswered is true if the copy is marked as answered.
	IsAnswered bool `json:"answered,omitempty"`
	// IsForwarded is true if the copy is marked as forwarded, or if the mailbox has forwarded that subject automatically.
	IsForwarded bool `json:"forwarded,omitempty"`
}

// CopyCounts counts the copies of a message.
type CopyCounts struct{ All, Read, Answered, Forwarded int }

// Counts returns the number of copies, and how many of them have each mark.
func (m FoundMessage) Counts() CopyCounts {
	counts := CopyCounts{All: len(m.Copies)}
	for _, c := range m.Copies {
		if c.IsRead {
			counts.Read++
		}
		if c.IsAnswered {
			counts.Answered++
		}
		if c.IsForwarded {
			counts.Forwarded++
		}
	}
	return counts
}

// ForwardedCopy is a copy that a user's forwarding or rule has sent out of the company.
type ForwardedCopy struct {
	// User is the address of the mailbox that forwarded the message.
	User string `json:"user"`
	// To is the external address.
	To string `json:"to"`
}

// MessageRemovalRequest selects previewed messages for removal.
type MessageRemovalRequest struct {
	// Search is RemovalPreview.Search.
	Search MessageSearch `json:"search"`
	// Contents lists the FoundMessage.Content of each message to remove.
	Contents []string `json:"contents"`
}

// MessageRemovalRef names a removal.
type MessageRemovalRef struct {
	// ID is MessageRemoval.ID.
	ID string `json:"id"`
}

// MessageRemoval is an order to remove messages, and what the offices have done about it.
type MessageRemoval struct {
	// ID identifies the removal.
	ID string `json:"id"`
	// At is when the removal was ordered.
	At time.Time `json:"at"`
	// By is the administrator who ordered it.
	By string `json:"by"`
	// Sender is the address in the messages' From header.
	Sender string `json:"sender"`
	// Subject is the start of the first message's subject.
	Subject string `json:"subject"`
	// Contents lists the FoundMessage.Content of the messages.
	Contents []string `json:"contents"`
	// Since is the start of the search's period.
	Since time.Time `json:"since"`
	// IsUndone is true once the undo has been ordered. Confirmed, Pending and Older then refer to the undo.
	IsUndone bool `json:"undone,omitempty"`
	// UndoUntil is the end of the period for an undo. It is omitted if no undo is possible.
	UndoUntil time.Time `json:"undo_until,omitzero"`
	// CanBlock is true if Sender is an external address, which can be added to the blocked senders.
	CanBlock bool `json:"can_block,omitempty"`
	// Confirmed lists the offices that have carried out the order.
	Confirmed []string `json:"confirmed"`
	// Pending lists the offices that have not done so yet. One that is unreachable does when it returns.
	Pending []string `json:"pending"`
	// Older lists the offices that do so only after an update.
	Older []string `json:"older"`
	// Removed is the number of copies that were taken out of folders or intercepted at delivery.
	Removed int `json:"removed"`
	// Held is the number of queued messages whose external recipients are on hold. An undo does not release them.
	Held int `json:"held,omitempty"`
	// Restored is the number of copies that the undo has put back.
	Restored int `json:"restored,omitempty"`
	// Reclaimed lists the mailboxes whose copy was erased before the undo, at most 5,000 for each office.
	Reclaimed []string `json:"reclaimed,omitempty"`
}

// IsComplete reports whether every office has carried out the order.
func (r MessageRemoval) IsComplete() bool { return len(r.Pending)+len(r.Older) == 0 }

// PhishingReport is a user's report of a message.
type PhishingReport struct {
	// At is the time of the report.
	At time.Time `json:"at"`
	// By is the user's address.
	By string `json:"by"`
	// Sender is the address in the message's From header.
	Sender string `json:"sender"`
	// Subject is the start of its subject.
	Subject string `json:"subject"`
	// Received is when the message arrived.
	Received time.Time `json:"received"`
	// Content is the FoundMessage.Content of the message.
	Content string `json:"content"`
	// IsRemoved is true if a removal covers the message.
	IsRemoved bool `json:"removed,omitempty"`
}

// MessageRemovals lists the recent removals and reports, newest first.
type MessageRemovals struct {
	// Removals has those of the last 30 days, and older ones that an office has not confirmed.
	Removals []MessageRemoval `json:"removals"`
	// Reports has the users' reports of the last 14 days.
	Reports []PhishingReport `json:"reports"`
}
