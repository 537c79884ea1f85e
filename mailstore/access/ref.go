package access

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"strings"
	"time"

	"posthouse/mailstore"
	"posthouse/transport"
)

// StableID identifies a message even after it moves to another folder, mailbox or office. It is
// derived from the message's content and internal date, the only properties that survive a move.
// Copies of a message have the same StableID. The zero value means that none is available.
//
// It consists of the internal date (Unix seconds, 5 bytes), the low 2 bytes of the size, and the
// first 11 bytes of the message's SHA-256. Because it contains the date and size, a message can be
// found without an index and without hashing other messages. StableIDs appear in stored records and
// in URLs, so this layout must not change.
type StableID [18]byte

// stableStamp is the part of a StableID that is known without reading the message.
type stableStamp [stableDateBytes + 2]byte

const stableDateBytes = 5

func stampOf(received time.Time, size int64) stableStamp {
	return stableStamp(binary.BigEndian.AppendUint64(nil, uint64(received.Unix())<<16|uint64(uint16(size)))[1:])
}

func (id StableID) stamp() stableStamp { return stableStamp(id[:]) }

// computeStableID reads a whole message and returns its StableID.
func computeStableID(received time.Time, body transport.Body) (id StableID, err error) {
	r, err := body.Open()
	if err != nil {
		return id, err
	}
	defer r.Close()
	h := sha256.New()
	if _, err := io.Copy(h, r); err != nil {
		return id, err
	}
	stamp := stampOf(received, body.Size())
	copy(id[:], h.Sum(stamp[:]))
	return id, nil
}

// received returns the message's internal date.
func (id StableID) received() time.Time {
	return time.Unix(int64(binary.BigEndian.Uint64(id[:]))>>(64-8*stableDateBytes), 0).UTC()
}

// matches reports whether a message has the date and size that the ID contains.
func (id StableID) matches(info *mailstore.Info) bool {
	return id.stamp() == stampOf(info.Received, info.Size)
}

// IsZero reports whether id is the zero value, which means that no StableID is available.
func (id StableID) IsZero() bool { return id == StableID{} }

// String returns the text form of the ID: 24 characters that are safe to use in URLs.
func (id StableID) String() string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// MarshalText returns the text form of the ID.
func (id StableID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText parses the text form of an ID.
func (id *StableID) UnmarshalText(b []byte) (err error) {
	*id, err = ParseStableID(string(b))
	return err
}

// ParseStableID parses the format produced by StableID.String.
func ParseStableID(s string) (id StableID, err error) {
	if len(s) == base64.RawURLEncoding.EncodedLen(len(id)) {
		if n, err := base64.RawURLEncoding.Decode(id[:], []byte(s)); err == nil && n == len(id) {
			return id, nil
		}
	}
	return StableID{}, fmt.Errorf("invalid stable message ID %q", s)
}

// Ref refers to a message in a URL, a form or a stored record. Unlike an ID, it still finds the
// message after a move; see Resolve.
type Ref struct {
	ID       ID       // where the message was last seen
	StableID StableID // finds the message after a move; zero if unknown, as in a Ref that an older version stored
}

// Ref returns a reference to the message.
func (m *Message) Ref() Ref { return Ref{m.ID, m.StableID} }

// String returns the text form of the Ref, which is safe to use in URLs: the ID, followed by an
// underscore and the StableID if it is known.
func (r Ref) String() string {
	if r.StableID.IsZero() {
		return r.ID.String()
	}
	return r.ID.String() + "_" + r.StableID.String()
}

// MarshalText returns the text form of the Ref.
func (r Ref) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText parses the text form of a Ref.
func (r *Ref) UnmarshalText(b []byte) (err error) { *r, err = ParseRef(string(b)); return err }

// ParseRef parses the format produced by Ref.String or ID.String.
func ParseRef(s string) (r Ref, err error) {
	id, stable, hasStableID := strings.Cut(s, "_")
	if r.ID, err = ParseID(id); err == nil && hasStableID {
		r.StableID, err = ParseStableID(stable)
	}
	if err != nil {
		return Ref{}, err
	}
	return r, nil
}

// Resolve returns the current ID of the message that ref refers to. If the message has several
// copies, Resolve prefers the one that ref names, then one in the same folder, then one in the
// same mailbox, with Junk and Trash last. It returns mailstore.ErrExpunged if the caller can see no
// copy. A Ref without a StableID resolves to its ID, whether or not that message still exists.
func Resolve(ctx context.Context, mail Mail, ref Ref) (ID, error) {
	if ref.StableID.IsZero() {
		return ref.ID, nil
	}
	found, err := mail.Locate(ctx, []Ref{ref})
	if err != nil {
		return ID{}, err
	}
	if len(found[0]) == 0 {
		return ID{}, mailstore.ErrExpunged
	}
	return found[0][0].ID, nil
}
