package move

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"posthouse/mailstore/rows"
)

const (
	// oldValueBytes of an old mailbox's rows stay in memory. Further values go to a temporary file.
	oldValueBytes = 64 << 20
	// maxOldKeyBytes bounds the memory for their keys. It allows for about three million rows.
	maxOldKeyBytes = 256 << 20
)

var errOldKeys = errors.New("the names of the mailbox's events, contacts and settings exceed 256 MiB")

// receiveRows reads what sendRows has sent, and passes it to restore.
func (d *Deps) receiveRows(ctx context.Context, c *Conn, restore func(rows.Reader) error) error {
	spool := d.Journal.NewDraft()
	defer spool.Discard()

	old := oldRows{byKey: map[string]oldValue{}}
	var keyBytes, valueBytes int
	add := func(key string, value []byte) error {
		keyBytes += len(key)
		valueBytes += len(value)
		if keyBytes > maxOldKeyBytes {
			return errOldKeys
		}
		if valueBytes <= oldValueBytes || len(value) == 0 {
			old.byKey[key] = oldValue{inMemory: value}
			return nil
		}

		if err := d.Journal.Admit(ctx, int64(len(value))); err != nil {
			return err
		}
		old.byKey[key] = oldValue{offset: spool.Size(), spooledBytes: len(value)}
		_, err := spool.Write(value)
		return err
	}

	var failure error // the other end reads it only after it has written everything
	for {
		var x item
		if err := c.Read(&x); err != nil {
			return err
		}
		if x.Key == "" {
			break
		}
		if failure == nil {
			failure = add(x.Key, x.Value)
		}
	}
	if err := cmp.Or(failure, spool.Seal(ctx)); err != nil {
		return err
	}

	file, err := spool.Open()
	if err != nil {
		return err
	}
	defer file.Close()
	old.spool = file
	return restore(old)
}

// oldRows implements rows.Reader.
type oldRows struct {
	byKey map[string]oldValue
	spool io.ReaderAt
}

type oldValue struct {
	inMemory     []byte
	offset       int64
	spooledBytes int
}

func (o oldRows) Get(key string) ([]byte, error) {
	v := o.byKey[key]
	if v.spooledBytes == 0 {
		return v.inMemory, nil
	}
	value := make([]byte, v.spooledBytes)
	if n, err := o.spool.ReadAt(value, v.offset); n < len(value) {
		return nil, err
	}
	return value, nil
}

func (o oldRows) Scan(prefix string, f func(key string, value []byte) bool) error {
	var keys []string
	for key := range o.byKey {
		if strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)

	for _, key := range keys {
		value, err := o.Get(key)
		if err != nil || !f(key, value) {
			return err
		}
	}
	return nil
}
