package migration

import (
	"context"
	"errors"
	"slices"

	"posthouse/appliance/mailflow/compose"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davfetch"
	"posthouse/mailstore/imapfetch"
)

// Exchange and Kerio Connect offer notes only as IMAP folders, so these are read wherever the calendars come from.

func hasNotes(x imapfetch.LeftOut) bool { return x.HasNotes }

// openNotes returns nil unless the mail import has left out folders of notes, and more than mail is to be imported.
func (d *dependencies) openNotes(ctx context.Context, src imapfetch.Source, leftOut []imapfetch.LeftOut) (*imapfetch.ItemFolders, error) {
	if d.importsOnlyMail(src) || !slices.ContainsFunc(leftOut, hasNotes) {
		return nil, nil
	}
	return d.fetcher().OpenNotes(ctx, src, func(html string) string { return compose.PlainText(html, true) })
}

func (r *runner) importNotes(ctx context.Context, j *job, src imapfetch.Source, out *outcome) error {
	src.Waiting = func(w imapfetch.Wait) { r.setWaiting(j, w.Until, w.Reason) }
	remote, err := r.d.openNotes(ctx, src, out.mail.LeftOut)
	if remote == nil {
		return err
	}
	defer remote.Close()

	options := r.davOptions(j)
	options.Source += " notes"
	options.SkipsRooms = true
	result, err := davfetch.Sync(ctx, remote, r.d.Store.Calendars().NewMigration(j.mailbox), options)
	if errors.Is(err, calendars.ErrRoomImport) {
		return nil
	}
	if wentThrough(err) {
		out.notes = &result
		r.update(func() { j.state.Skipped = withoutFolders(j.state.Skipped, out.mail.LeftOut, hasNotes) })
		out.mail.LeftOut, result.LeftOut = withoutOverlap(out.mail.LeftOut, result.LeftOut, hasNotes)
	}
	return err
}

// surveyNotes counts the notes for a dry run, and removes their folders from leftOut.
func (d *dependencies) surveyNotes(ctx context.Context, src imapfetch.Source, leftOut *[]imapfetch.LeftOut) (davfetch.Inventory, error) {
	remote, err := d.openNotes(ctx, src, *leftOut)
	if remote == nil {
		return davfetch.Inventory{}, err
	}
	defer remote.Close()

	inventory, err := davfetch.Survey(ctx, remote)
	if err == nil {
		*leftOut, inventory.LeftOut = withoutOverlap(*leftOut, inventory.LeftOut, hasNotes)
	}
	return inventory, err
}
