package imapfetch

import (
	"context"

	"posthouse/mailstore"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Mailbox is Add for tests that need only the progress.
func (f *Fetcher) Mailbox(ctx context.Context, src Source, to *mailstore.Mailbox, report func(Progress)) error {
	_, err := f.Add(ctx, src, to, report)
	return err
}

// Forget deletes all import state of a mailbox. A later run recognizes existing messages by their content.
func (f *Fetcher) Forget(ctx context.Context, m mesh.MailboxID) error {
	return f.d.Rows.Update(ctx, space(m), func(t *rows.Tx) error {
		return t.Scan(space(m), func(k string, _ []byte) bool { t.Delete(k); return true })
	})
}
