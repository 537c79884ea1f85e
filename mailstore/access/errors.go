package access

import (
	"errors"

	"posthouse/mailstore"
	"posthouse/mailstore/labels"
	"posthouse/transport"
)

// Errors returned by this package, in addition to those of mailstore.
var (
	// ErrNoPart means that the message has no MIME part with the requested number.
	ErrNoPart = errors.New("no such message part")
	// ErrUnknownEncoding means that a part cannot be decoded because its Content-Transfer-Encoding
	// is not supported.
	ErrUnknownEncoding = errors.New("unknown content transfer encoding")
	// ErrEmptyMessage means that a message to be stored has no content.
	ErrEmptyMessage = errors.New("message is empty")
	// ErrTooManyKeys means that a Query has more than 500 criteria (search keys, in IMAP terms), counting
	// nested queries.
	ErrTooManyKeys = errors.New("too many search keys")
	// ErrForbidden means that the caller lacks permission for the mailbox or operation, as when a user
	// tries to change a folder that was shared read-only.
	ErrForbidden = errors.New("mailbox access denied")

	errSeek        = errors.New("seek to a negative position")
	errUnsupported = errors.New("unsupported request")
)

// codeUnsupported reports a request that the office's version does not support.
const codeUnsupported = "new"

// knownErrors are the errors that a user can act on. Their codes identify them between offices and
// must not change.
var knownErrors = []struct {
	err        error
	code, text string
}{
	{mailstore.ErrNoFolder, "no-folder", "No such folder."},
	{mailstore.ErrExists, "folder-exists", "A folder with this name already exists."},
	{mailstore.ErrHasInbox, "inbox", "INBOX cannot be deleted."},
	{mailstore.ErrName, "folder-name", "This folder name is not allowed."},
	{mailstore.ErrQuota, "full", "The mailbox is full. Delete some messages and try again."},
	{mailstore.ErrTooMany, "too-many", "There are too many folders, or too many different tags in one folder."},
	{mailstore.ErrNotHome, "moved", "The mailbox has moved to another office. Try again."},
	{mailstore.ErrNoMailbox, "no-mailbox", "The mailbox is not hosted at this office. Try again."},
	{mailstore.ErrExpunged, "gone", "The message no longer exists."},
	{transport.ErrNoSpace, "no-space", "The server is out of disk space. Delete messages that you do not need, or try again later."},
	{ErrNoPart, "no-part", "This part of the message does not exist."},
	{ErrUnknownEncoding, "encoding", "This part of the message uses an unsupported encoding. Download the whole message instead."},
	{ErrEmptyMessage, "empty", "An empty message cannot be saved."},
	{ErrForbidden, "forbidden", "You do not have permission to do that in this mailbox."},
	{errUnsupported, codeUnsupported, "This office runs an older version and must be updated first."},
	{ErrTooManyKeys, "keys", "The search has too many terms."},
	{labels.ErrInvalid, "label", "This label name is not allowed."},
	{labels.ErrExists, "label-exists", "A label with this name already exists."},
	{labels.ErrTooMany, "labels", "The mailbox has too many labels."},
}

// UserMessage returns a user-facing message for err, or "" if the error should only be logged.
func UserMessage(err error) string {
	if o, ok := errors.AsType[*officeError](err); ok {
		return o.text
	}
	for _, x := range knownErrors {
		if errors.Is(err, x.err) {
			return x.text
		}
	}
	return ""
}
