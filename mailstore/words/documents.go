package words

import (
	"bytes"
	"compress/flate"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"slices"

	"posthouse/mailstore/kv"
	"posthouse/mesh"
)

const (
	keyDocuments = 'R'
	keyText      = 'T'

	// maxDocumentWords replaces maxWords, which an ordinary spreadsheet exceeds.
	maxDocumentWords = 100_000
	textRowBytes     = 64 << 10
)

// Digest is the SHA-256 of a file.
type Digest [sha256.Size]byte

// Document is an attachment whose text is stored.
type Document struct {
	Name   string
	Digest Digest
}

// Documents stores the text of attachments, and has a word index for it with its own segments and position. One goroutine
// may modify it while another modifies the main index.
type Documents struct{ *Index }

// Documents returns the index of attachments. It is closed together with x.
func (x *Index) Documents() Documents {
	return Documents{&Index{database: x.database, isForDocuments: true, YieldCPU: func(context.Context) {}}}
}

// NewBatch returns an empty batch for the words of attachments.
func (Documents) NewBatch() *Batch {
	b := NewBatch()
	b.maxWords = maxDocumentWords
	return b
}

func textKey(file Digest, row ...byte) []byte { return slices.Concat([]byte{keyText}, file[:], row) }

// PutText stores the text of a file, which may be empty and must be smaller than 15 MiB.
func (d Documents) PutText(ctx context.Context, file Digest, text []byte) error {
	var packed bytes.Buffer
	z, _ := flate.NewWriter(&packed, flate.DefaultCompression) // the level is valid, and a Buffer never fails
	z.Write(text)
	z.Close()

	var b kv.Batch
	for row := range slices.Chunk(packed.Bytes(), textRowBytes) {
		b.Put(textKey(file, byte(b.Len())), row)
	}
	return d.apply(ctx, &b)
}

// Text returns the text of a file, and whether it is stored.
func (d Documents) Text(file Digest) (text []byte, ok bool, err error) {
	var packed bytes.Buffer
	err = d.scan(textKey(file), func(_, row []byte) bool {
		packed.Write(row)
		return true
	})
	if err != nil || packed.Len() == 0 {
		return nil, false, err
	}

	text, err = io.ReadAll(flate.NewReader(&packed))
	return text, err == nil, nil // an interrupted removal leaves only some of the rows
}

// PutList stores the documents of a message, after their texts. The list may be empty.
func (d Documents) PutList(ctx context.Context, m mesh.MailboxID, record uint64, list []Document) error {
	row := []byte{}
	for _, document := range list {
		row = append(row, document.Digest[:]...)
		row = binary.AppendUvarint(row, uint64(len(document.Name)))
		row = append(row, document.Name...)
	}

	var b kv.Batch
	b.Put(numberedKey(keyDocuments, m, record), row)
	return d.apply(ctx, &b)
}

// List returns the documents of a message, and whether a list is stored.
func (d Documents) List(m mesh.MailboxID, record uint64) (list []Document, ok bool, err error) {
	row, ok, err := d.get(numberedKey(keyDocuments, m, record))
	return parseDocuments(row), ok, err
}

func parseDocuments(row []byte) (list []Document) {
	r := reader{b: row}
	for len(r.b) > sha256.Size {
		digest := Digest(r.bytes(sha256.Size))
		name := r.bytes(r.uint())
		list = append(list, Document{string(name), digest})
	}
	return list
}

// ListedFrom returns the records, from first on, for which a mailbox has a list. It must follow a successful query.
func (d Documents) ListedFrom(m mesh.MailboxID, first uint64) (map[uint64]bool, error) {
	records := map[uint64]bool{}
	err := d.v.Scan(mailboxKey(keyDocuments, m), numberedKey(keyDocuments, m, first), func(key, _ []byte) bool {
		records[binary.BigEndian.Uint64(key[17:])] = true
		return true
	})
	return records, err
}

// Clean removes the words, lists and texts of all messages but those that recordsOf returns, in ascending order.
func (d Documents) Clean(ctx context.Context, recordsOf func(mesh.MailboxID) ([]uint64, error)) error {
	if err := d.RetainAll(ctx, recordsOf); err != nil {
		return err
	}

	var mailbox mesh.MailboxID
	var live []uint64
	isUsed := map[Digest]bool{}
	err := d.rewriteRows(ctx, keyDocuments, func(b *kv.Batch, key, row []byte) (err error) {
		if m := mesh.MailboxID(key[1:17]); m != mailbox {
			mailbox = m
			live, err = recordsOf(m)
		}
		if _, isLive := slices.BinarySearch(live, binary.BigEndian.Uint64(key[17:])); !isLive {
			b.Delete(key)
			return err
		}

		for _, document := range parseDocuments(row) {
			isUsed[document.Digest] = true
		}
		return err
	})
	if err != nil {
		return err
	}

	return d.rewriteRows(ctx, keyText, func(b *kv.Batch, key, _ []byte) error {
		if !isUsed[Digest(key[1:])] {
			b.Delete(key)
		}
		return nil
	})
}

// Clear removes everything. It first sets the position to 0, so a caller that finds that position must call it again.
func (d Documents) Clear(ctx context.Context) error {
	position, err := d.Position()
	if err == nil && position > 0 {
		err = d.setPosition(0)
	}
	if err != nil {
		return err
	}
	return d.Clean(ctx, func(mesh.MailboxID) ([]uint64, error) { return nil, nil })
}
