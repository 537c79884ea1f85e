package link

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"

	"posthouse/mesh"
)

// Mark is a point in a node's history. The link only carries marks; the zero value means none.
type Mark struct {
	Seq    uint64 `cbor:"1,keyasint" json:"seq"`
	Random uint64 `cbor:"2,keyasint" json:"random"`
}

const markBytes = 16

// lacks reports whether this node's history does not contain a mark that a peer has seen.
func (e *Endpoint) lacks(seen Mark) bool {
	return seen != Mark{} && e.deps.HasMark != nil && !e.deps.HasMark(seen)
}

func writeLacks(w io.Writer, lacks bool) error {
	b := []byte{0}
	if lacks {
		b[0] = 1
	}
	if _, err := w.Write(b); err != nil {
		return fmt.Errorf("finish hello: %w", err)
	}
	return nil
}

func readLacks(r io.Reader) (bool, error) {
	var b [1]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return false, fmt.Errorf("finish hello: %w", err)
	}
	return b[0] != 0, nil
}

// AnnounceMark passes a mark to a peer's Deps.Marked. It needs a direct connection, and does nothing for an older peer.
func (e *Endpoint) AnnounceMark(ctx context.Context, node mesh.NodeID, m Mark) error {
	var s *session
	e.mu.Lock()
	if p := e.peers[node]; p != nil {
		s = p.current(Control)
	}
	e.mu.Unlock()
	if s == nil {
		return ErrUnreachable
	}
	if s.features&featureCopies == 0 {
		return nil
	}
	b := binary.BigEndian.AppendUint64(nil, m.Seq)
	b = binary.BigEndian.AppendUint64(b, m.Random)
	return s.request(ctx, header{kind: kindMark, class: Control, name: string(b)})
}

// receiveMark handles kindMark.
func (e *Endpoint) receiveMark(c *Conn, h header) {
	defer c.Close()
	b := []byte(h.name)
	if e.deps.Marked != nil {
		e.deps.Marked(c.peer.id, Mark{Seq: binary.BigEndian.Uint64(b), Random: binary.BigEndian.Uint64(b[8:])})
	}
}
