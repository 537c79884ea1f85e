package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/quic-go/quic-go"

	"posthouse/mesh/panics"
)

// This file exchanges the hellos of a new connection and decides whether to use it.

// refusal is an error whose text is sent to the peer.
type refusal struct{ error }

// ourHello returns this node's hello for a connection of the class.
func (e *Endpoint) ourHello(p *peer, class Class, seq uint64) *hello {
	e.mu.Lock()
	h := &hello{Version: helloVersion, Node: e.self, Class: class, Nonce: e.nonce[:], Seq: seq, Features: allFeatures}
	h.Era = p.era
	h.OwnTwins = e.twinsExcept(p)
	h.IsFenced = p.isFenced()
	h.Proof = e.proofFor(p)
	h.YourProofs = p.proofs()
	e.mu.Unlock()
	if e.deps.Facts != nil {
		f := e.deps.Facts(p.id)
		h.BootCount, h.LogEnd, h.Lineage = f.BootCount, f.LogEnd, f.Lineage
		h.Mark, h.Seen = f.Mark, f.Seen
	}
	return h
}

func writeHello(w io.Writer, h *hello) error {
	b, err := h.encode()
	if err != nil {
		return err
	}
	if _, err := w.Write(b); err != nil {
		return fmt.Errorf("write hello: %w", err)
	}
	return nil
}

// receiveHello reads a peer's hello, and records what it says about twins.
func (e *Endpoint) receiveHello(p *peer, conn *quic.Conn, r io.Reader) (h *hello, err error) {
	err = panics.Catch(e.log, "connection to another office", func() error {
		if h, err = readHello(r); err != nil {
			return err
		}
		if h.Node != p.id {
			return refusal{fmt.Errorf("this key belongs to node %v, not %v", p.id, h.Node)}
		}
		e.observeTwins(p, conn, h)
		return nil
	})
	return h, err
}

// peerOf returns the peer that owns a connection's key.
func (e *Endpoint) peerOf(conn *quic.Conn) (*peer, error) {
	key, err := e.deps.Identity.Peer(conn.ConnectionState().TLS)
	if err != nil {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.byKey[key]
	if p == nil {
		return nil, ErrNotAdmitted // revoked between the handshake and now
	}
	return p, nil
}

// closeWithReason closes a connection with the code that corresponds to err.
func closeWithReason(conn *quic.Conn, err error) {
	var r refusal
	switch {
	case errors.As(err, &r):
		text := r.Error()
		conn.CloseWithError(codeRefused, text[:min(len(text), 200)])
	case errors.Is(err, errConfirmed):
		conn.CloseWithError(codeConfirmed, "")
	case errors.Is(err, ErrNotAdmitted):
		conn.CloseWithError(codeRevoked, "not admitted")
	case errors.Is(err, errWrongNode):
		conn.CloseWithError(codeDuplicate, "not whom we look for")
	case errors.Is(err, ErrClosed):
		conn.CloseWithError(codeBye, "")
	default:
		conn.CloseWithError(codeProtocol, "no proper hello")
	}
}

// acceptMesh exchanges hellos on an incoming connection and establishes it.
func (e *Endpoint) acceptMesh(ctx context.Context, conn *quic.Conn) {
	err := e.greetIncoming(ctx, conn)
	if err == nil {
		return
	}
	level := slog.LevelDebug // the client disconnected, is not a node, or is a twin that was logged when it was found
	isRefused := errors.As(err, new(refusal)) && !errors.Is(err, errTwins)
	if isRefused || errors.Is(err, ErrNotAdmitted) {
		level = slog.LevelInfo
	}
	e.log.Log(ctx, level, "connection refused", "addr", conn.RemoteAddr().String(), "err", err)
	closeWithReason(conn, err)
}

func (e *Endpoint) greetIncoming(ctx context.Context, conn *quic.Conn) error {
	p, err := e.peerOf(conn)
	if err != nil {
		return err
	}
	defer e.holdEra(p)()
	limited, cancel := context.WithTimeout(ctx, headerWait)
	defer cancel()
	st, err := conn.AcceptStream(limited)
	if err != nil {
		return fmt.Errorf("wait for hello: %w", err)
	}
	defer limitHello(ctx, st)()
	theirs, err := e.receiveHello(p, conn, st)
	if err != nil {
		return err
	}
	ours := e.ourHello(p, theirs.Class, 0)
	if ours.refuses() || theirs.refuses() {
		return e.answerTwin(p, conn, st, ours, theirs)
	}
	ours.Lacks = e.lacks(theirs.Seen)
	s := e.newSession(p, conn, theirs, p.id, theirs.Seq)
	// The peer uses the connection as soon as it has our hello. Its streams wait in QUIC until they are accepted.
	if err := writeHello(st, ours); err != nil {
		return err
	}
	st.Close()
	if ours.Seen != (Mark{}) {
		if theirs.Lacks, err = readLacks(st); err != nil {
			return err
		}
	}
	return e.admit(ctx, s, ours, theirs)
}

// limitHello makes the hello's stream fail after headerWait, or when ctx ends before stop is called.
func limitHello(ctx context.Context, st *quic.Stream) (stop func() bool) {
	st.SetDeadline(time.Now().Add(headerWait))
	return context.AfterFunc(ctx, func() { st.SetDeadline(time.Unix(1, 0)) })
}

// greet exchanges hellos on an outgoing connection and establishes it.
func (e *Endpoint) greet(ctx context.Context, conn *quic.Conn, want *peer, class Class) (*session, error) {
	s, err := e.tryGreet(ctx, conn, want, class)
	if err != nil {
		closeWithReason(conn, err)
	}
	return s, wireError(err) // in TLS 1.3, the peer's rejection of our key arrives only now
}

func (e *Endpoint) tryGreet(ctx context.Context, conn *quic.Conn, want *peer, class Class) (*session, error) {
	p, err := e.peerOf(conn)
	if err != nil {
		return nil, err
	}
	e.mu.Lock()
	useless := p != want && (p.up || class != Control)
	e.mu.Unlock()
	if useless {
		return nil, errWrongNode
	}
	defer e.holdEra(p)()
	ours := e.ourHello(p, class, e.seq.Add(1))
	ours.YourTwins = e.twinsSeenFrom(p, conn)
	st, err := conn.OpenStream()
	if err != nil {
		return nil, fmt.Errorf("open hello: %w", err)
	}
	defer limitHello(ctx, st)()
	if err := writeHello(st, ours); err != nil {
		return nil, err
	}
	theirs, err := e.receiveHello(p, conn, st)
	if err != nil {
		return nil, err
	}
	if theirs.Class != class {
		return nil, errors.New("peer answered for another class")
	}
	if ours.refuses() || theirs.refuses() {
		return nil, e.takeTwinMessage(p, theirs.Message)
	}
	s := e.newSession(p, conn, theirs, ours.Node, ours.Seq)
	if theirs.Seen != (Mark{}) {
		if err := writeLacks(st, e.lacks(theirs.Seen)); err != nil {
			return nil, err
		}
	}
	st.Close()
	return s, e.admit(ctx, s, ours, theirs)
}

// admit establishes a connection whose hellos are complete, unless it leads to a second machine or Deps.Meet refuses it.
func (e *Endpoint) admit(ctx context.Context, s *session, ours, theirs *hello) error {
	p := s.peer
	e.awaitWitness(ctx, s)
	select {
	case p.admitting <- struct{}{}:
		defer func() { <-p.admitting }()
	case <-s.conn.Context().Done():
		return context.Cause(s.conn.Context())
	case <-ctx.Done():
		return ErrClosed
	}
	defer e.endProbe(p)
	if err := e.checkSingle(ctx, s); err != nil {
		return err
	}
	if e.deps.Meet == nil {
		return e.establish(s)
	}
	facts := Facts{BootCount: theirs.BootCount, LogEnd: theirs.LogEnd, Lineage: theirs.Lineage, Mark: theirs.Mark, Boot: s.nonce}
	if theirs.Lacks {
		facts.Lacks = ours.Seen
	}
	err := panics.Catch(e.log, "connection to another office", func() error {
		if err := e.deps.Meet(p.id, facts); err != nil {
			return refusal{err}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return e.establish(s)
}
