package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"posthouse/mailstore/rows"
)

// rowBatchBytes bounds a transaction of listed rows. The changed rows of a round are always one transaction.
const rowBatchBytes = 1 << 20

// checkRows refuses rows that do not belong to the mailbox.
func (in *incoming) checkRows(d Deps) error {
	if len(in.Rows)+len(in.RowList) == 0 {
		return nil
	}
	prefixes := d.RowPrefixes(in.Mailbox)
	isForeign := func(key string) bool {
		return !slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	}
	if slices.ContainsFunc(in.Rows, func(r row) bool { return isForeign(r.Key) }) ||
		slices.ContainsFunc(in.RowList, func(r rows.Name) bool { return isForeign(r.Key) }) {
		return errors.New("a row does not belong to the mailbox")
	}
	return nil
}

func (in *incoming) changedKeys() map[string]bool {
	keys := make(map[string]bool, len(in.Rows))
	for _, r := range in.Rows {
		keys[r.Key] = true
	}
	return keys
}

// findMissingRows returns the indexes of the listed rows that differ here and are not among the changed ones.
func (in *incoming) findMissingRows(d Deps) (missing []int, err error) {
	isChanged := in.changedKeys()
	for i, name := range in.RowList {
		value, err := d.Rows.Get(name.Key)
		if err != nil {
			return nil, err
		}
		if !isChanged[name.Key] && !name.Matches(value) {
			missing = append(missing, i)
		}
	}
	in.repaired = len(missing)
	return missing, nil
}

// receiveRows reads the missing rows. It returns only errors of the connection.
func (c *Conn) receiveRows(ctx context.Context, d Deps, in *incoming) error {
	for _, i := range in.missingRows {
		var r row
		if err := readFrame(c.r, &r); err != nil {
			return unexpected(err)
		}
		if r.Key != in.RowList[i].Key {
			return fmt.Errorf("row %.50q was not requested", r.Key)
		}
		in.queueRow(ctx, d, r)
	}
	return nil
}

// receiveRowPages makes the rows match those that the home lists in pages. After an error, the connection is unusable.
func (c *Conn) receiveRowPages(ctx context.Context, d Deps, in *incoming) error {
	_, err := d.Rows.ReceivePages(rowStream{c}, d.RowPrefixes(in.Mailbox), func(key string, value []byte) bool {
		in.repaired++
		in.queueRow(ctx, d, row{Key: key, Value: value})
		return in.err == nil
	})
	in.writeRows(ctx, d)
	return err
}

func (in *incoming) queueRow(ctx context.Context, d Deps, r row) {
	in.rowValues = append(in.rowValues, r)
	if in.rowBytes += len(r.Key) + len(r.Value); in.rowBytes >= rowBatchBytes {
		in.writeRows(ctx, d)
	}
}

// finishRows deletes the rows that the list lacks, and applies the changed ones.
func (in *incoming) finishRows(ctx context.Context, d Deps) {
	if in.ListsRows && in.err == nil {
		isWanted := in.changedKeys()
		for _, name := range in.RowList {
			isWanted[name.Key] = true
		}
		var present []rows.Name
		present, in.err = d.Rows.AppendNames(nil, d.RowPrefixes(in.Mailbox)...)
		for _, name := range present {
			if !isWanted[name.Key] {
				in.repaired++
				in.queueRow(ctx, d, row{Key: name.Key})
			}
		}
	}
	in.rowValues = append(in.rowValues, in.Rows...)
	in.writeRows(ctx, d)
}

func (in *incoming) writeRows(ctx context.Context, d Deps) {
	values := in.rowValues
	if in.rowValues, in.rowBytes = nil, 0; in.err != nil || len(values) == 0 {
		return
	}
	needed := 0
	for _, r := range values {
		needed += len(r.Value)
	}
	if in.err = checkRoom(d, int64(needed)); in.err != nil {
		return
	}
	// The mailbox's own spaces are held while it is a replica. A move uses this space too.
	in.err = d.Rows.Update(ctx, "move/"+in.Mailbox.String(), func(t *rows.Tx) error {
		for _, r := range values {
			if r.Value == nil {
				t.Delete(r.Key)
			} else {
				t.Put(r.Key, r.Value)
			}
		}
		return nil
	})
}
