// Package mailstore stores mailboxes: their folders, UIDs, flags, modification sequences and change
// feed. It uses no IMAP types, so that the IMAP server, mailbox moves and other protocols can all
// build on it.
//
// Every change is first written to the message log; see mailstore/journal.
package mailstore

import (
	"errors"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/transport"
)

// UID identifies a message in a folder. UIDs only increase (RFC 9051 section 2.3.1.1).
type UID uint32

// ModSeq is the modification sequence of RFC 7162: one counter per folder,
// which grows with each change in it.
type ModSeq uint64

// Flag is an IMAP system flag such as `\Seen`, or a keyword. Flags are case-insensitive. `\Recent` is not supported.
type Flag string

// The system flags that are stored.
const (
	Seen     Flag = `\Seen`
	Answered Flag = `\Answered`
	Flagged  Flag = `\Flagged`
	Deleted  Flag = `\Deleted`
	Draft    Flag = `\Draft`
)

// SpecialUse is a folder's attribute of RFC 6154, such as `\Sent`, or "".
type SpecialUse string

// The special uses of the standard folders.
const (
	Drafts  SpecialUse = `\Drafts`
	Sent    SpecialUse = `\Sent`
	Junk    SpecialUse = `\Junk`
	Trash   SpecialUse = `\Trash`
	Archive SpecialUse = `\Archive`
)

// Errors that sessions distinguish.
var (
	ErrNoMailbox = errors.New("mailbox not found at this office")
	ErrNoFolder  = errors.New("no such folder")
	ErrExists    = errors.New("folder exists")
	ErrHasInbox  = errors.New("INBOX cannot be deleted")
	ErrName      = errors.New("folder name not allowed")
	ErrQuota     = errors.New("over quota")
	ErrNotHome   = errors.New("mailbox is not hosted at this office")
	ErrTooMany   = errors.New("too many folders or keywords")
	ErrExpunged  = errors.New("message was expunged")
)

// FolderInfo describes a folder without opening it.
type FolderInfo struct {
	Name       string // NFC path with "/" between levels; "INBOX" is in upper case
	Use        SpecialUse
	Subscribed bool
	NoSelect   bool // not a folder, only a parent or a subscribed name
	Children   bool
}

// Status is the state of a folder at one ModSeq.
type Status struct {
	Name          string
	UIDValidity   uint32
	UIDNext       UID
	Messages      uint32
	Unseen        uint32 // messages without \Seen
	Deleted       uint32 // messages with \Deleted
	Size          int64  // bytes
	HighestModSeq ModSeq
}

// Info is an immutable snapshot of what is known about a message without reading its log record.
type Info struct {
	UID UID
	// RecordCRC is the checksum of the record. It tells apart records that have the same number, as
	// after a restore.
	RecordCRC uint32
	ModSeq    ModSeq
	Flags     []Flag    // system flags first, then keywords; must not be modified
	Size      int64     // bytes
	Received  time.Time // internal date: UTC, whole seconds
	// Record is the sequence of the log record that holds the message. Copies share it.
	Record uint64
}

// Changes is what happened in a folder after a ModSeq.
type Changes struct {
	Status   Status
	Expunged []UID  // in ascending order
	Changed  []Info // new messages and those with changed flags, in ascending UID order
	New      []UID  // the new messages in Changed
	// Forgotten means that since is older than the expunge history. Expunged is then empty and Changed is still
	// correct; the caller must use List to find the expunged messages.
	Forgotten bool
}

// Message is one message's stored structure and body.
type Message struct {
	Info      Info
	Structure *mime.Structure // must not be modified
	Body      transport.Body
}

// AppendMessage is a message for Append. Draft is sealed, and Structure is its parsed form.
type AppendMessage struct {
	Draft     *log.Draft
	Structure *mime.Structure
	Flags     []Flag
	Received  time.Time // zero: now
	// AllowsExcess is as in FlagChange. A message that alone has more than MaxKeywords is still refused.
	AllowsExcess bool
}

// FlagOp says how SetFlags combines the given flags with the existing ones.
type FlagOp uint8

// The flag operations. The numbers are stored.
const (
	FlagsSet FlagOp = iota + 1
	FlagsAdd
	FlagsRemove
)

// CopyResult pairs source and new UIDs (RFC 4315 COPYUID).
type CopyResult struct {
	UIDValidity uint32
	Source      []UID
	Dest        []UID
}

// Limits of a mailbox.
const (
	MaxFolders         = 2000      // of a mailbox
	MaxKeywords        = 59        // of a message, and that users can set in a folder; messages bring theirs along
	MaxKeyword         = 128       // bytes
	MaxName            = 1000      // bytes of a folder's name
	MaxLevels          = 50        // of a folder's name
	MaxSubscribedBytes = 256 << 10 // of all subscribed names of a mailbox
	maxRuns            = 8192      // runs of expunged UIDs that a folder remembers
	perRecord          = 4096      // messages that one record changes
	copiesPerRecord    = 512       // mailboxes in one DELIVER record
	renewStep          = 1 << 20   // what Renew adds to every UIDVALIDITY
	keptDays           = 100       // days for which a delivery is remembered
	laterDays          = 30        // days with deliveries that must follow a day before it is purged
	purgesPerRecord    = 16        // deliveries that one record purges
)
