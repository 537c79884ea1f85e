// Package access reads and changes mail independently of any protocol: folders, search, message
// parts, flags, drafts and change tracking. It implements neither IMAP nor a web interface. The
// IMAP server, the webmail and other front ends are built on it, so they all find the same messages
// and treat them the same way.
//
// The Mail interface represents one user's mail, with one method per operation. Mailbox implements
// it for a mailbox hosted at this office, and Client for one hosted at another office:
//
//	mail, err := store.Mailbox(user.Mailbox)
//	page, err := mail.Search(ctx, "INBOX", access.Query{Text: []string{"kralova"}}, 0, 50)
//	for _, m := range page.Messages {
//		fmt.Println(m.ID, m.Envelope.Subject)
//	}
//	err = mail.SetFlags(ctx, []access.ID{page.Messages[0].ID}, mailstore.FlagsAdd, mailstore.Seen)
//
// A folder is identified by its path or by its special use: `\Drafts`, `\Sent`, `\Junk`, `\Trash`
// or `\Archive`. A missing special-use folder is created when it is needed. Message IDs can be used
// in URLs: they remain valid when a folder is renamed and are never reused. A moved message gets a
// new ID but keeps its StableID. A Ref combines the two, and Resolve finds where its message is now.
//
// Some mail clients flag messages as deleted without removing them. To hide these messages, search
// with Query{WithoutFlags: []mailstore.Flag{mailstore.Deleted}}.
//
// To watch a mailbox, call Wait to get its state (a number that changes whenever a folder or
// message changes), display the mailbox, and call Wait again with that state. Wait returns when the
// mailbox changes, and Changes reports what changed.
//
// Methods return the errors of this package and of mailstore, even for a mailbox at another office.
// UserMessage converts them to user-facing messages.
package access

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"
	"unique"

	"posthouse/mailstore"
	"posthouse/mailstore/labels"
	"posthouse/mailstore/listing"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/recent"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/words"
	"posthouse/mesh"
	"posthouse/transport"
)

// Mail is one user's mail, hosted at this office (Mailbox) or at another (Client). It is safe for
// concurrent use. A slice of IDs may span several folders; messages that no longer exist are
// skipped.
type Mail interface {
	// Folders lists the folders, INBOX first and the rest sorted by name.
	Folders(ctx context.Context) ([]Folder, error)
	// CreateFolder creates a folder and any missing parents.
	CreateFolder(ctx context.Context, name string) error
	// RenameFolder renames a folder and its subfolders.
	RenameFolder(ctx context.Context, from, to string) error
	// DeleteFolder deletes a folder and its messages, but not its subfolders.
	DeleteFolder(ctx context.Context, name string) error
	// ChangeLabel stores a label in the mailbox that has a folder, and returns it; see labels.Set.Prepare. If l.IsDeleted is set,
	// it removes the label from all messages. Folders lists the labels, and SetFlags adds their keywords to messages.
	ChangeLabel(ctx context.Context, folder string, l labels.Label) (labels.Label, error)

	// Search returns the messages in a folder that match q, in q.Order. It omits the first skip
	// matches and returns at most limit messages. The zero Query matches all messages, newest first.
	// If folder is "", Search covers all folders except Junk and Trash.
	Search(ctx context.Context, folder string, q Query, skip, limit int) (Page, error)
	// SearchIDs is like Search but returns only the IDs, folders and flags of the first limit
	// matches, always newest first. It is for operations on many messages.
	SearchIDs(ctx context.Context, folder string, q Query, limit int) ([]Entry, error)
	// Locate finds messages that may have moved, and returns one list of entries for each Ref. If the
	// message has not moved, the list contains only that message. Otherwise it contains all copies that
	// the caller can see (same StableID), in the order that Resolve prefers, and may be empty.
	Locate(ctx context.Context, refs []Ref) ([][]Entry, error)
	// Conversation returns the messages in the same thread as the given message, oldest first.
	// Threads are linked by the message IDs in the headers. The search covers the message's own
	// folder and all other folders except Junk and Trash. A message that is in several folders is
	// returned once, preferably from the same folder as the given message.
	Conversation(ctx context.Context, id ID) ([]Message, error)
	// ConversationSummaries returns a summary of each message's conversation, for message lists.
	// All messages must be in the same folder. A message that no longer exists gets a zero summary.
	ConversationSummaries(ctx context.Context, ids []ID) ([]ConversationSummary, error)
	// Messages returns the messages with the given IDs, in the same order, without their Header and
	// Body fields.
	Messages(ctx context.Context, ids []ID) ([]Message, error)
	// Message returns a message with its header and MIME structure.
	Message(ctx context.Context, id ID) (*Message, error)
	// Open returns the decoded body of a part, as it would be saved to a file; see Part.Number. An
	// empty number selects the whole raw message. For both Open and Text, ctx must remain valid
	// until the body is closed.
	Open(ctx context.Context, id ID, number string) (io.ReadSeekCloser, error)
	// Text returns the body of a text part, converted to UTF-8.
	Text(ctx context.Context, id ID, number string) (io.ReadCloser, error)

	// SetFlags sets, adds or removes flags, including the webmail's internal keywords, such as OriginFlag.
	SetFlags(ctx context.Context, ids []ID, op mailstore.FlagOp, flags ...mailstore.Flag) error
	// Move moves messages to a folder and returns their new IDs.
	Move(ctx context.Context, ids []ID, to string) ([]ID, error)
	// Copy copies messages to a folder and returns the IDs of the copies.
	Copy(ctx context.Context, ids []ID, to string) ([]ID, error)
	// Delete expunges messages. The delete action in a user interface should instead call Move with
	// `\Trash` as the destination.
	Delete(ctx context.Context, ids []ID) error
	// Add appends a message to a folder.
	Add(ctx context.Context, folder string, m NewMessage) (ID, error)
	// SaveDraft stores a draft and atomically removes its previous version, identified by replaces,
	// from the same folder. If replaces is zero or that message no longer exists, nothing is
	// removed. The draft keeps its labels.
	SaveDraft(ctx context.Context, m NewMessage, replaces ID) (ID, error)

	// Changes returns the changes in a folder since a mod-sequence (a change counter, RFC 7162)
	// taken from Changes.ModSeq or Folder.ModSeq. If since is 0, all messages are reported as new.
	Changes(ctx context.Context, folder string, since mailstore.ModSeq) (Changes, error)
	// Wait blocks until a folder or message changes, and returns a fingerprint of the mailbox's new
	// state. seen is the previous call's result; Wait returns as soon as the state differs from it, or
	// immediately if seen is 0. States are never 0 and can only be compared for equality.
	Wait(ctx context.Context, seen uint64) (state uint64, err error)
}

var (
	_ Mail = (*Mailbox)(nil)
	_ Mail = (*Client)(nil)
	_ Mail = (*joined)(nil)
)

// ConversationSummary describes a conversation in a message list.
type ConversationSummary struct {
	Messages int  `json:"Messages"` // number of messages in the whole conversation, excluding drafts
	InFolder []ID `json:"Here"`     // the conversation's messages in the folder being listed, newest first
	Unread   bool `json:"Unread"`   // set if any of the messages listed in InFolder is unread
	// Flagged is set if any of the conversation's messages in the folder being listed is flagged.
	Flagged bool `json:"Flagged"`
	// Refs holds a Ref for each ID in the InFolder field, in the same order.
	Refs []Ref `json:"Refs,omitempty"`
	// HasDraft is set if the conversation contains a draft.
	HasDraft bool `json:"HasDraft,omitempty"`
	// Keywords lists the possible labels of the messages in InFolder.
	Keywords []mailstore.Flag `json:"Keywords,omitempty"`
}

// ID identifies a message in a mailbox. Its text form, such as 1048577-12, is safe to use in URLs.
type ID struct {
	Folder uint32        `cbor:"Folder"` // the folder's UIDVALIDITY, which is never reused within a mailbox
	UID    mailstore.UID `cbor:"UID"`
	// SharedNumber identifies the shared mailbox that contains the message; see Join and
	// MountedMailbox.Number. It is 0 for the user's own mailbox.
	SharedNumber uint32 `cbor:"Box,omitempty"`
}

// String returns the text form of the ID.
func (id ID) String() string {
	if id.SharedNumber != 0 {
		return fmt.Sprintf("%d-%d-%d", id.Folder, id.UID, id.SharedNumber)
	}
	return fmt.Sprintf("%d-%d", id.Folder, id.UID)
}

// MarshalText returns the text form of the ID.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText parses the text form of an ID.
func (id *ID) UnmarshalText(b []byte) (err error) { *id, err = ParseID(string(b)); return err }

// ParseID parses the format produced by ID.String.
func ParseID(s string) (ID, error) {
	var n [3]uint64
	parts := strings.SplitN(s, "-", len(n))
	err := errors.New("missing UID")
	if len(parts) > 1 {
		err = nil
	}
	for i, x := range parts {
		var wrong error
		n[i], wrong = strconv.ParseUint(x, 10, 32)
		err = errors.Join(err, wrong)
	}
	if err != nil {
		return ID{}, fmt.Errorf("invalid message ID %q", s)
	}
	return ID{uint32(n[0]), mailstore.UID(n[1]), uint32(n[2])}, nil
}

// Folder describes a folder in a folder list.
type Folder struct {
	Name string               `json:"Name"` // path separated by "/", such as "Projects/Bridge"; the inbox is "INBOX"
	Use  mailstore.SpecialUse `json:"Use"`  // special use, such as `\Sent`, or ""
	// Messages is the number of messages in the folder.
	Messages int `json:"Messages"`
	// Unread is the number of unread messages in the folder.
	Unread int   `json:"Unread"`
	Size   int64 `json:"Size"` // bytes
	// ModSeq is the folder's highest mod-sequence (a change counter, RFC 7162), for use with
	// Mail.Changes.
	ModSeq mailstore.ModSeq `json:"Now"`
	// UIDValidity is the folder's IMAP UIDVALIDITY, which also appears in message IDs as ID.Folder.
	UIDValidity uint32 `json:"Validity,omitempty"`
	// UIDNext is the UID that the next message will get.
	UIDNext mailstore.UID `json:"Next,omitempty"`
	// Deleted is the number of messages flagged as deleted.
	Deleted int `json:"Deleted,omitempty"`
	// NoSelect is set if the folder contains only subfolders and cannot be opened.
	NoSelect bool `json:"OnlyName"`
	// Shared is the path of the shared mailbox that contains the folder, such as Shared/info (see
	// MountedMailbox.Name). It is "" for the user's own folders.
	Shared string `json:"Shared,omitempty"`
	// ReadOnly is set if the caller cannot change the folder.
	ReadOnly bool `json:"ReadOnly,omitempty"`
	// HasCondstore is always set by the home. Without it, 1.6 reports no mod-sequence (RFC 7162) for the folder.
	HasCondstore bool `json:"Condstore,omitempty"`
	// Labels holds the mailbox's labels, in its first folder only.
	Labels labels.Set `json:"Labels,omitempty"`
}

// Message describes a message. Header and Body are set only by Mail.Message.
type Message struct {
	ID ID `json:"ID"`
	// StableID identifies the message across moves. It is zero if the message cannot be read.
	StableID StableID         `json:"StableID,omitzero"`
	Folder   string           `json:"Folder"` // folder name
	Flags    []mailstore.Flag `json:"Flags"`
	Size     int64            `json:"Size"`     // bytes
	Received time.Time        `json:"Received"` // the IMAP internal date, in UTC
	// Envelope holds the main header fields, such as the subject, sender and recipients; see mime.Envelope.ForDisplay.
	Envelope       mime.Envelope `json:"Envelope"`
	HasAttachments bool          `json:"Attachments"` // inline images do not count
	// FoundIn is set by Mail.Search if an attachment contains a text of the query.
	FoundIn *DocumentMatch `json:"FoundIn,omitempty"`

	Header []Field `json:"Header"` // all fields, decoded, in their original order
	// Body is the root of the message's MIME structure.
	Body *Part `json:"Body"`
}

// HasFlag reports whether the message has the flag.
func (m *Message) HasFlag(f mailstore.Flag) bool { return HasFlag(m.Flags, f) }

// HasFlag reports whether flags contains want, ignoring case.
func HasFlag(flags []mailstore.Flag, want mailstore.Flag) bool {
	for _, f := range flags {
		if f == want || len(f) == len(want) && strings.EqualFold(string(f), string(want)) {
			return true
		}
	}
	return false
}

// Field is a header field, decoded to UTF-8.
type Field struct {
	Name  string `json:"Name"`
	Value string `json:"Value"`
}

// Page is one page of search results.
type Page struct {
	Messages []Message `json:"Messages"`
	HasMore  bool      `json:"More"` // more results follow this page
	// Total is the number of matches, including skipped ones. It is provided only if HasMore is
	// set, and is 0 if counting would take too long.
	Total int `json:"All,omitempty"`
	// Order is the order of the results. It is NewestFirst if the home does not know the order of the query.
	Order Order `json:"Order,omitempty"`
	// DocumentGap is set if the text of some attachments was not searched.
	DocumentGap DocumentGap `json:"DocumentGap,omitempty"`
}

// Changes lists the changes in a folder since an earlier value of its change counter (the
// mod-sequence, RFC 7162).
type Changes struct {
	ModSeq mailstore.ModSeq `json:"Now"` // the folder's current change counter; pass it to the next Mail.Changes call
	// New lists the messages that were added to the folder.
	New     []ID `json:"New"`
	Changed []ID `json:"Changed"` // messages whose flags changed
	// Expunged lists the messages that were deleted or moved out of the folder.
	Expunged []ID `json:"Gone"`
	// NeedsResync is set if the caller must list the whole folder again. This happens if the since
	// argument of Mail.Changes is too old to determine which messages were expunged.
	NeedsResync bool `json:"Again"`
}

// NewMessage is a message to be stored.
type NewMessage struct {
	Content io.Reader // header and body, stored byte for byte
	// Size is the length of Content in bytes, or 0 if unknown. If the actual length differs,
	// nothing is stored.
	Size     int64
	Flags    []mailstore.Flag // initial IMAP flags and keywords
	Received time.Time        // the IMAP internal date; zero means now
}

// Deps holds the dependencies of a Store.
type Deps struct {
	// OpenMailbox opens a mailbox hosted at this office; see mailstore.Store.Mailbox.
	OpenMailbox func(mesh.MailboxID) (*mailstore.Mailbox, error)
	// NewDraft returns a writer that stores the content of a new message in the journal; see
	// journal.Journal.NewDraft. "Draft" means uncommitted data, not a message in Drafts.
	NewDraft func() *log.Draft
	// WaitForSpace waits until the journal can accept size more bytes, and fails if the disk is too full;
	// see journal.Journal.Admit.
	WaitForSpace func(ctx context.Context, size int64) error
	// Index is the full-text and thread index. If it is nil, searches read every message, and
	// conversations include only recent messages.
	Index *words.Index
	// Documents lets Query.Text match the text of attachments. It may be nil.
	Documents *DocumentIndexer
	// Listings caches the MIME structures and headers that IMAP clients request for every message of
	// a folder. It may be nil.
	Listings *listing.Cache
	// Marks lets the Store keep the webmail's internal keywords (see MarkDeps) in a key-value store.
	// If it is nil, they are ordinary IMAP keywords.
	Marks *MarkDeps
	// LabelRows holds the names and colors of labels. If it is nil, they cannot be changed.
	LabelRows *rows.Store
	// OnJunkMove is called for messages that a user moves into Junk (spam is true), or from Junk to
	// a folder other than Trash, for up to 50 messages per move. It must not block, and may be nil.
	OnJunkMove func(m mesh.MailboxID, spam bool, text transport.Body)
}

// Store opens the mailboxes hosted at this office.
type Store struct {
	d       Deps
	buffers sync.Pool // of *[textBuffer]byte

	// Values derived from log records, which never change, by the number of the record.
	stableIDs   recent.Cache[uint64, StableID]
	links       recent.Cache[uint64, words.Links]
	attachments recent.Cache[uint64, bool]
	senders     recent.Cache[uint64, unique.Handle[string]] // see sortName
	recipients  recent.Cache[uint64, unique.Handle[string]]

	markCleaner *markCleaner // nil without Deps.Marks
}

// New returns a Store, which opens the mailboxes hosted at this office.
func New(d Deps) *Store {
	s := &Store{d: d}
	s.senders.Generation = nameGeneration
	s.recipients.Generation = nameGeneration
	if d.Marks != nil {
		s.markCleaner = newMarkCleaner(d.Marks.Mail)
	}
	return s
}

// Mailbox opens the mailbox with the given ID.
func (s *Store) Mailbox(id mesh.MailboxID) (*Mailbox, error) {
	mb, err := s.d.OpenMailbox(id)
	if err != nil {
		return nil, err
	}
	return &Mailbox{Box: mb, s: s}, nil
}
