package compose

import (
	"context"
	"io"
	"log/slog"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// AddToFolder stores a draft, with copies of its files, in a folder as an ordinary message that is
// marked as read. It fails with a *MissingFilesError, or with a *TooLargeError if the message
// exceeds maxBytes.
func AddToFolder(
	ctx context.Context, log *slog.Logger, mail access.Mail, folder string, d *Draft, date time.Time, maxBytes int64,
) (id access.ID, err error) {
	stored, err := openSources(ctx, mail, d.Files)
	if err != nil {
		return id, err
	}
	defer stored.close()
	if err := missingFilesError(stored.missing); err != nil {
		return id, err
	}
	e := &encoder{draft: d, date: date, uploads: stored.next, mayAttach: len(d.Attachments()) > 0, maxBytes: maxBytes}
	err = pipe(log, e.encode, func(message io.Reader) (err error) {
		id, err = mail.Add(ctx, folder, access.NewMessage{Content: message, Flags: []mailstore.Flag{mailstore.Seen}})
		return err
	})
	return id, err
}
