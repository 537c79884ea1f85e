package move

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Receive runs one round at the new home. renew is called to remove a local mailbox that is not a copy of the source.
// In the last round, ready is called once the copy is complete and on disk, before the old home is told.
func Receive(ctx context.Context, d Deps, c *Conn, m mesh.MailboxID, renew, ready func() error) (last bool, err error) {
	var p plan
	if err := c.Read(&p); err != nil {
		return false, err
	}
	in, l, err := d.compare(ctx, m, &p)
	if errors.Is(err, mailstore.ErrOtherCopy) {
		if err = renew(); err == nil {
			in, l, err = d.compare(ctx, m, &p)
		}
	}
	if err != nil {
		return false, errors.Join(err, c.Write(&lack{Error: err.Error()}))
	}
	if err := c.Write(l); err != nil {
		return false, err
	}
	// Until the mailbox is held, its folders and delivery IDs are described at different instants.
	if err = d.take(ctx, c, m, in, &p); err == nil && (p.Last || d.Replica == nil) {
		err = in.Finish(ctx, p.Last)
	}
	if err == nil && p.Last && !p.HasRowPages {
		err = d.checkRows(m, &p)
	}
	if err == nil && p.Last {
		err = ready()
	}
	if err != nil {
		return false, errors.Join(err, c.Write(&answer{Error: err.Error()}))
	}
	return p.Last, c.Write(&answer{})
}

func (d *Deps) compare(ctx context.Context, m mesh.MailboxID, p *plan) (*mailstore.Incoming, *lack, error) {
	if d.Replica != nil && !p.State.Continues(d.Replica) {
		return nil, nil, mailstore.ErrOtherCopy
	}
	here := int64(0)
	if mb, err := d.Store.Mailbox(m); err == nil {
		deleted, err := mb.Deleted()
		if err != nil {
			return nil, nil, err
		}
		_, here = mb.Usage()
		here += deletedBytes(deleted)
	}
	free, err := d.Journal.View().Free()
	if err != nil {
		return nil, nil, err
	}
	if need := p.Bytes + p.DeletedBytes - here; need > 0 && need+need/8 > free {
		return nil, nil, fmt.Errorf("not enough disk space at the destination: the mailbox needs %d MB, and %d MB are free", need>>20+1, free>>20)
	}
	in, err := d.Store.Receive(ctx, m, &p.State, d.Untrusted)
	if err != nil {
		return nil, nil, err
	}
	l := &lack{AcceptsDeleted: true, AcceptsRowPages: p.HasRowPages}
	if l.Deleted, err = in.SyncDeleted(ctx, p.Deleted); err != nil {
		return nil, nil, err
	}
	for _, f := range p.State.Folders {
		uids, err := in.Missing(f.ID)
		if err != nil {
			return nil, nil, err
		}
		if len(uids) > 0 {
			l.Messages = append(l.Messages, lackFolder{Folder: f.ID, UIDs: uids})
		}
	}
	for i, x := range p.Rows {
		if !slices.ContainsFunc(d.RowPrefixes(m), func(p string) bool { return strings.HasPrefix(x.Key, p) }) {
			return nil, nil, fmt.Errorf("a row %.50q does not belong to a mailbox", x.Key)
		}
		v, err := d.Rows.Get(x.Key)
		if err != nil {
			return nil, nil, err
		}
		if !x.Matches(v) {
			l.Rows = append(l.Rows, i)
		}
	}
	return in, l, nil
}

// space returns the rows.Store space for updates at the new home, where nothing else changes the mailbox's rows.
func space(m mesh.MailboxID) string { return "move/" + m.String() }

// take stores the items that arrive until the end of the round.
func (d *Deps) take(ctx context.Context, c *Conn, m mesh.MailboxID, in *mailstore.Incoming, p *plan) error {
	var batch []mailstore.Copied
	var deleted []mailstore.CopiedDeleted
	size := int64(0)
	values, valued := map[string][]byte{}, 0
	drop := func() {
		for _, x := range batch {
			x.Draft.Discard()
		}
		for _, x := range deleted {
			x.Draft.Discard()
		}
		batch, deleted, size = nil, nil, 0
	}
	defer drop()
	write := func() (err error) {
		if len(batch) > 0 {
			err = in.Add(ctx, batch)
		}
		if len(deleted) > 0 && err == nil {
			err = in.AddDeleted(ctx, deleted)
		}
		drop()
		if len(values) > 0 && err == nil {
			err = d.Rows.Update(ctx, space(m), func(t *rows.Tx) error {
				for k, v := range values {
					t.Put(k, v)
				}
				return nil
			})
			values, valued = map[string][]byte{}, 0
		}
		return err
	}
	named := map[string]bool{}
	for _, x := range p.Rows {
		named[x.Key] = true
	}
	for {
		var x item
		if err := c.Read(&x); err != nil {
			return err
		}
		switch {
		case x.Key != "":
			if !named[x.Key] {
				return fmt.Errorf("a row %.50q was not announced", x.Key)
			}
			values[x.Key] = x.Value
			valued += len(x.Value) + len(x.Key)
		case x.Deleted != nil:
			msg, err := d.message(ctx, c.r, &x)
			if err != nil {
				return err
			}
			deleted = append(deleted, mailstore.CopiedDeleted{Key: x.Deleted, Flags: x.Flags, Received: msg.Received, Draft: msg.Draft,
				Structure: msg.Structure})
			size += x.Size
		case x.UID != 0:
			msg, err := d.message(ctx, c.r, &x)
			if err != nil {
				return err
			}
			batch = append(batch, msg)
			size += x.Size
		default:
			if err := write(); err != nil {
				return err
			}
			if p.HasRowPages {
				return d.takeRowPages(ctx, c, m, p.Last)
			}
			return d.Rows.DeleteAll(ctx, space(m), d.RowPrefixes(m), named)
		}
		if len(batch)+len(deleted) >= batchMessages || size >= batchBytes || valued >= batchRows {
			if err := write(); err != nil {
				return err
			}
		}
	}
}

// message reads a message's body, and parses it instead of trusting the peer's structure.
func (d *Deps) message(ctx context.Context, from io.Reader, x *item) (out mailstore.Copied, err error) {
	draft := d.Journal.NewDraft()
	defer func() {
		if err != nil {
			draft.Discard()
		}
	}()
	if x.Size < 0 {
		return out, errors.New("a message of negative size")
	}
	if _, err := io.CopyN(draft, from, x.Size); err != nil {
		return out, err
	}
	if err := draft.Seal(ctx); err != nil {
		return out, err
	}
	r, err := draft.Open()
	if err != nil {
		return out, err
	}
	defer r.Close()
	st, err := mime.Parse(r, draft.Size())
	received := time.Unix(x.Received, 0)
	return mailstore.Copied{Folder: x.Folder, UID: x.UID, Received: received, Draft: draft, Structure: st, Origin: x.Origin}, err
}

var errRowsMissing = errors.New("calendars or rules are missing from the copy")

// takeRowPages makes the local rows match those that the source lists in pages.
func (d *Deps) takeRowPages(ctx context.Context, c *Conn, m mesh.MailboxID, isLast bool) error {
	values, size := map[string][]byte{}, 0
	write := func(t *rows.Tx) error {
		for key, value := range values {
			if value == nil {
				t.Delete(key)
			} else {
				t.Put(key, value)
			}
		}
		clear(values)
		size = 0
		return nil
	}

	var writeErr error
	isExact, err := d.Rows.ReceivePages(c, d.RowPrefixes(m), func(key string, value []byte) bool {
		values[key] = value
		size += len(key) + len(value)
		if size >= batchRows {
			writeErr = d.Rows.Update(ctx, space(m), write)
		}
		return writeErr == nil
	})
	if err = cmp.Or(writeErr, err); err != nil {
		return err
	}
	if isLast && !isExact {
		return errRowsMissing
	}
	return d.Rows.Update(ctx, space(m), write)
}

// checkRows checks that the local rows match the plan.
func (d *Deps) checkRows(m mesh.MailboxID, p *plan) error {
	here, err := d.Rows.AppendNames(nil, d.RowPrefixes(m)...)
	if err != nil {
		return err
	}
	if !slices.EqualFunc(here, p.Rows, func(a, b rows.Name) bool { return a.Key == b.Key && bytes.Equal(a.Sum, b.Sum) }) {
		return errRowsMissing
	}
	return nil
}
