package link

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"posthouse/mesh"
)

// Mark is a point in a node's history. The link only carries marks; the zero value means none.
type Mark struct {
	Seq    uint64 `cbor:"1,keyasint" json:"seq"`
	Random uint64 `cbor:"2,keyasint" json:"random"`
}

const markBytes = 16

func (m Mark) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, m.Seq)
	return binary.BigEndian.AppendUint64(b, m.Random)
}

func decodeMark(b []byte) Mark {
	return Mark{Seq: binary.BigEndian.Uint64(b), Random: binary.BigEndian.Uint64(b[8:])}
}

func readMark(r io.Reader) (Mark, error) {
	b := make([]byte, markBytes)
	_, err := io.ReadFull(r, b)
	return decodeMark(b), err
}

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
		return fmt.Errorf("confirm a mark: %w", err)
	}
	return nil
}

func readLacks(r io.Reader) (bool, error) {
	var b [1]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return false, fmt.Errorf("confirm a mark: %w", err)
	}
	return b[0] != 0, nil
}

// AnnounceMark passes a mark to a peer's Deps.Marked. It needs a direct connection.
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

	c, err := s.openStream(ctx, header{kind: kindMark, class: Control, name: string(m.encode())})
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, c.Reset)()
	return e.proveHistory(c, m)
}

// proveHistory names the connection's previous mark. A peer that has another one asks for that instead; see checkHistory.
func (e *Endpoint) proveHistory(c *Conn, next Mark) error {
	e.mu.Lock()
	previous := c.s.sentMark
	c.s.sentMark = next
	e.mu.Unlock()
	if _, err := c.Write(previous.encode()); err != nil {
		return err
	}

	asked, err := readMark(c)
	if err == io.EOF {
		return nil
	}
	if err != nil {
		return err
	}
	if err := writeLacks(c, e.lacks(asked)); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, io.LimitReader(c, 1))
	return err
}

// receiveMark handles kindMark.
func (e *Endpoint) receiveMark(c *Conn, h header) {
	defer c.Close()
	if !e.checkHistory(c) {
		c.Reset()
		return
	}

	m := decodeMark([]byte(h.name))
	e.mu.Lock()
	if m.Seq > c.s.receivedMark.Seq {
		c.s.receivedMark = m
	}
	e.mu.Unlock()

	if e.deps.Marked != nil {
		e.deps.Marked(c.peer.id, m)
	}
}

// checkHistory reports whether the peer still has the last mark that it announced on this connection. A connection can outlast the
// revert of a machine with its memory. It is then closed, so that the next hello reveals the fork.
func (e *Endpoint) checkHistory(c *Conn) bool {
	c.st.SetReadDeadline(time.Now().Add(headerWait))
	previous, err := readMark(c)
	if err != nil {
		return false
	}

	e.mu.Lock()
	received := c.s.receivedMark
	e.mu.Unlock()
	if received == previous {
		return true
	}

	// An announcement may also have been lost or overtaken.
	if _, err := c.Write(received.encode()); err != nil {
		return false
	}
	lacks, err := readLacks(c)
	if lacks {
		c.s.conn.CloseWithError(codeBye, "an announced mark is missing")
	}
	return err == nil && !lacks
}
