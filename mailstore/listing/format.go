package listing

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"iter"
	"strings"

	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
)

const (
	// formatVersion must change with the layout and with the content of any column, including bulkyFields
	// and the way in which package mime splits a header. Files of another version count as damaged.
	formatVersion = 1
	// blockSize is the number of consecutive UIDs that share a file.
	blockSize = 256
	// maxValueBytes is the size of the largest value that is cached.
	maxValueBytes = 16 << 10

	keyBytes       = 16 + 4 + 4 + 1
	entryHeadBytes = 1 + identityBytes + 2
	identityBytes  = 8 + 4 + 4 + 4
	trailerBytes   = keyBytes + 1 + 4
	maxFileBytes   = blockSize*(entryHeadBytes+maxValueBytes) + trailerBytes
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	be         = binary.BigEndian
)

// column is a kind of value. Each has its own files, so that a pass reads only what it needs.
type column uint8

const (
	columnStructure   column = iota // the stored form of the mime.Structure, with the offsets as served
	columnShortHeader               // the header without bulkyFields
	columnHeader                    // the whole header
	columnCount
)

// bulkyFields are prefixes of the names of trace and signature fields, in lowercase. They make up most of
// a typical header, and mail clients do not list them.
var bulkyFields = [...]string{
	"received", "dkim-signature", "domainkey-signature", "arc-", "authentication-results", "autocrypt", "x-received", "x-google-", "x-gm-",
	"x-microsoft-", "x-ms-exchange-", "x-forefront-", "x-ymail-", "x-sg-", "x-spam-report",
}

// IsInShortHeader reports whether Reader.ShortHeader includes the fields of a name.
func IsInShortHeader[T string | []byte](name T) bool {
next:
	for _, prefix := range &bulkyFields {
		if len(name) < len(prefix) || name[0]|0x20 != prefix[0] {
			continue
		}
		for i := range len(prefix) {
			if c := name[i]; c != prefix[i] && (c < 'A' || c > 'Z' || c+'a'-'A' != prefix[i]) {
				continue next
			}
		}
		return false
	}
	return true
}

func appendShortHeader(dst, header []byte) []byte {
	for f := range mime.Fields(header) {
		if IsInShortHeader(f.Name) {
			dst = append(dst, header[f.Start:f.End]...)
		}
	}
	return dst
}

// folderKey identifies a folder until its UIDVALIDITY is renewed.
type folderKey struct {
	mailbox  mesh.MailboxID
	validity uint32
}

// fileKey identifies the file with one column of one block of a folder.
type fileKey struct {
	folderKey
	block  uint32 // UID ÷ blockSize
	column column
}

func (k fileKey) appendTo(b []byte) []byte {
	return append(be.AppendUint32(be.AppendUint32(append(b, k.mailbox[:]...), k.validity), k.block), byte(k.column))
}

func (k fileKey) name() string { return hex.EncodeToString(k.appendTo(make([]byte, 0, keyBytes))) }

func parseName(name string) (k fileKey, ok bool) {
	b, err := hex.DecodeString(name)
	if err != nil || len(b) != keyBytes || name != strings.ToLower(name) {
		return k, false
	}
	k = fileKey{folderKey{mesh.MailboxID(b), be.Uint32(b[16:])}, be.Uint32(b[20:]), column(b[24])}
	return k, k.column < columnCount
}

// seal appends the trailer to the entries of a file.
func (k fileKey) seal(entries []byte) []byte {
	b := append(k.appendTo(entries), formatVersion)
	return be.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// unseal returns the entries of a file, or nil if it is damaged, of another version or not the file of k.
func (k fileKey) unseal(data []byte) []byte {
	end, sumAt := len(data)-trailerBytes, len(data)-4
	if end < 0 || be.Uint32(data[sumAt:]) != crc32.Checksum(data[:sumAt], castagnoli) ||
		!bytes.Equal(data[end:sumAt], append(k.appendTo(make([]byte, 0, trailerBytes)), formatVersion)) {
		return nil
	}
	return data[:end]
}

// identity binds an entry to the log record of its message. The number of a record alone is not enough,
// because a node that was restored uses numbers again.
type identity [identityBytes]byte

func identityOf(info *mailstore.Info) (id identity) {
	be.PutUint64(id[0:], info.Record)
	be.PutUint32(id[8:], info.RecordCRC)
	be.PutUint32(id[12:], uint32(info.Size))
	be.PutUint32(id[16:], uint32(info.Received.Unix()))
	return id
}

// entry is the encoded value of one message: slot, identity, length, value.
type entry []byte

func appendEntry(b []byte, info *mailstore.Info, value []byte) []byte {
	id := identityOf(info)
	return append(be.AppendUint16(append(append(b, byte(info.UID%blockSize)), id[:]...), uint16(len(value))), value...)
}

// entryAt returns the entry at the start of b, or nil if it is incomplete.
func entryAt(b []byte) entry {
	if len(b) < entryHeadBytes {
		return nil
	}
	size := entryHeadBytes + int(be.Uint16(b[entryHeadBytes-2:]))
	if size > len(b) {
		return nil
	}
	return b[:size:size]
}

// entries iterates over the entries in b from an offset on, with their offsets.
func entries(b []byte, offset int) iter.Seq2[int, entry] {
	return func(yield func(int, entry) bool) {
		for e := entryAt(b[offset:]); e != nil && yield(offset, e); e = entryAt(b[offset:]) {
			offset += len(e)
		}
	}
}

// slot returns the message's UID modulo blockSize.
func (e entry) slot() int          { return int(e[0]) }
func (e entry) identity() identity { return identity(e[1:]) }
func (e entry) value() []byte      { return e[entryHeadBytes:] }
